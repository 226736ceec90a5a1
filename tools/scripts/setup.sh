#!/usr/bin/env bash
# Installs what a build needs beside Go: Python's packages into .venv, and links by which the linker finds TensorFlow's
# C library in its wheel. Except for packages of apt, everything is inside the checkout.
#
# .venv/ready records what was installed: the digest of the lock file, and the path. It is written last. After an
# interruption, a move of the checkout or a change of the requirements it does not match, and the set-up starts again.
#
# TENSORFLOW=cpu|gpu chooses the wheel, PYTHON the interpreter.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

case ${TENSORFLOW:-cpu} in
cpu) lock=training/requirements.txt ;;
gpu) lock=training/requirements-gpu.txt ;;
*) die "TENSORFLOW=$TENSORFLOW is unknown: use cpu or gpu" ;;
esac

# --- Requirements of the machine ------------------------------------------------------------------------------------------

platform="$(uname -s) $(uname -m)"
[ "$platform" = "Linux x86_64" ] ||
	die "TensorFlow's C library comes from its wheel for Linux x86_64, and this is $platform: build in a Linux x86_64 container or virtual machine"

have go || die "Go is missing: install Go $(sed -n 's/^go //p' go.mod) or newer and put it on PATH"
# Inside the module, go compares its version with go.mod and downloads a newer one if it may.
problem=$(go list -m 2>&1) ||
	die "this Go cannot build the module (${problem%%$'\n'*}): install Go $(sed -n 's/^go //p' go.mod) or newer"

cc=$(go env CC)
have "${cc%% *}" || apt_install gcc libc6-dev || true
have "${cc%% *}" ||
	die "a C compiler is missing ($cc): install one (Debian, Ubuntu: apt-get install gcc libc6-dev), or set CC"

# --- Python and its packages ----------------------------------------------------------------------------------------------

key=$(printf '%s %s' "$(sha256sum <"$lock")" "$root" | sha256sum | cut -d' ' -f1)

# ready reports whether .venv matches the lock file and this path, has a working Python, and has the version of $PYTHON
# if that is set.
ready() {
	[ "$(cat .venv/ready 2>/dev/null)" = "$key" ] && [ -x .venv/bin/python ] &&
		{ [ -z "${PYTHON:-}" ] || [ "$("$PYTHON" -V)" = "$(.venv/bin/python -V)" ]; }
}

ready && exit 0

# Only one set-up of a checkout runs at a time. A second one then finds .venv ready.
mkdir -p .tools
exec 9>.tools/setup.lock
flock 9
ready && exit 0

python=$(tools/scripts/python.sh)

need_gb=3
[ "$lock" = training/requirements.txt ] || need_gb=12
rm -rf .venv bin/footfall-node # the binary holds the path of the previous .venv
free_gb=$(($(df -Pk . | awk 'NR == 2 { print $4 }') / 1024 / 1024))
[ "$free_gb" -ge "$need_gb" ] ||
	die "TensorFlow needs $need_gb GB of free disk and $root has $free_gb: free some, or clone to another disk"

# Debian has venv in a separate package.
if ! "$python" -c 'import ensurepip, venv' 2>/dev/null; then
	package="python$("$python" -c 'import sys; print("%d.%d" % sys.version_info[:2])')-venv"
	apt_install "$package" || true
	"$python" -c 'import ensurepip, venv' 2>/dev/null ||
		die "$python lacks the module venv: install it (Debian, Ubuntu: apt-get install $package), or name another Python: make PYTHON=/path/to/python3.12"
fi

say "setting up .venv from $lock (about half a minute beyond the download of 300 MB, once)"
"$python" -m venv .venv
# Only wheels, with the hashes of the lock file. The lock file is complete, so --no-deps skips the resolver.
# Python compiles the few modules that are used on their first import; compiling all of them takes minutes.
.venv/bin/python -m pip install --quiet --disable-pip-version-check --no-input \
	--require-hashes --only-binary=:all: --no-deps --no-compile --requirement "$lock" >&2 ||
	die "pip could not install $lock (see above): check the network and the disk, then run the same command again"

# --- The C library --------------------------------------------------------------------------------------------------------

# Go's binding links with -ltensorflow, but the wheel has two libraries with other names. A linker script named
# libtensorflow.so refers to both. Binaries find them in the wheel through their run path, so that the libraries also
# find theirs, such as CUDA's.
#
# The linker gets stub libraries with only the 600 functions of the C API. The real ones export half a million C++
# symbols, which cost GNU ld half a minute for every binary and test.
wheel=$(.venv/bin/python -c 'import importlib.util; print(importlib.util.find_spec("tensorflow").submodule_search_locations[0])')
mkdir -p .venv/tensorflow/lib
libraries=(libtensorflow_cc.so.2 libtensorflow_framework.so.2)
for library in "${libraries[@]}"; do
	[ -e "$wheel/$library" ] || die "the TensorFlow wheel of $lock has no $library: choose another version of TensorFlow"
	nm --dynamic --defined-only --no-sort "$wheel/$library" |
		awk '$3 ~ /^TFE?_/ { sub(/@.*/, "", $3); print "void " $3 "(void) {}" }' |
		$cc -shared -fPIC -x c - -Wl,-soname,"$library" -o ".venv/tensorflow/lib/$library"
done
printf 'INPUT(%s)\n' "${libraries[*]}" >.venv/tensorflow/lib/libtensorflow.so
ln -sfn "$wheel/include" .venv/tensorflow/include
printf '%s\n' "$wheel" >.venv/tensorflow/wheel

sync .venv/tensorflow/wheel
printf '%s\n' "$key" >.venv/ready
say "set-up done"
