#!/usr/bin/env bash
# Resolves training/requirements*.in into the lock files beside them, with a hash for every file that pip may install.
# The locks are valid for CPython 3.11 to 3.13 on Linux, and work with any mirror of PyPI. `make lock` runs this; `make
# setup` only installs the committed locks.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root/training"

uv_version=0.13.9
uv=$root/.tools/uv-$uv_version

[ -x "$uv/bin/uv" ] || {
	python=$("$root/tools/scripts/python.sh")
	"$python" -m venv --clear "$uv"
	"$uv/bin/pip" install --quiet "uv==$uv_version"
}

# compile INPUT OUTPUT [CONSTRAINTS [OPTION…]] resolves INPUT into OUTPUT.
compile() {
	say "resolving $1"
	{
		echo "# Made by \`make lock\` from $1: edit that, not this."
		"$uv/bin/uv" pip compile "$1" --quiet --universal --python-version 3.11 \
			--generate-hashes --no-header --no-emit-index-url --no-emit-find-links \
			${3:+--constraints "$3"} "${@:4}" --upgrade
	} >"$2.part"
	mv "$2.part" "$2"
}

compile requirements.in requirements.txt
compile requirements-gpu.in requirements-gpu.txt requirements.txt
compile requirements-oip.in requirements-oip.txt
compile requirements-trackers.in requirements-trackers.txt
compile requirements-client.in requirements-client.txt requirements.txt
compile requirements-tea.in requirements-tea.txt requirements.txt
compile requirements-spark.in requirements-spark.txt
# Its environment also sees the packages of requirements.txt, so they are left out.
mapfile -t shared < <(sed -n '/;/d; s/^\([A-Za-z0-9._-]*\)==.*/--no-emit-package=\1/p' requirements.txt)
compile requirements-lab.in requirements-lab.txt requirements.txt "${shared[@]}"
