#!/usr/bin/env bash
# Prints the Python interpreter for the set-up: $PYTHON if it is set, or else the first of the usual names with a
# suitable version. TensorFlow has wheels for 3.11 to 3.13.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"

# find_python prints the first suitable interpreter, and sets found to the versions of the others.
find_python() {
	found=
	local python version
	for python in ${PYTHON:-python3 python3.13 python3.12 python3.11}; do
		# A command may exist and still not run, such as the shim of a version manager.
		version=$("$python" -c 'import sys; print("%d.%d" % sys.version_info[:2])' 2>/dev/null) || continue
		case $version in
		3.11 | 3.12 | 3.13)
			command -v "$python"
			return
			;;
		esac
		found="$found $python is $version,"
	done
	return 1
}

find_python && exit
[ -n "${PYTHON:-}$found" ] || { apt_install python3 python3-venv && find_python && exit; } || true

hint='install one (Debian, Ubuntu: apt-get install python3 python3-venv) or name it: make PYTHON=/path/to/python3.12'
[ -z "$found" ] || die "Python 3.11, 3.12 or 3.13 is needed, but${found%,}: $hint"
die "Python 3.11, 3.12 or 3.13 is needed and ${PYTHON:-python3} was not found: $hint"
