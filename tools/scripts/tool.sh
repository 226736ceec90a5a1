#!/usr/bin/env bash
# Installs a pinned version of a Go tool into .tools/bin, unless it is there already. With micromamba it takes
# conda-forge's build, which saves minutes; otherwise it builds the tool from source.
#
#	tools/scripts/tool.sh buf github.com/bufbuild/buf/cmd/buf v1.75.0
#
# The file .tools/NAME@VERSION is created after the binary, so that an interrupted installation is repeated, and a new
# version replaces the old.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
name=$1 package=$2 version=$3
tools=$root/.tools
stamp=$tools/$name@$version

installed() { [ -e "$stamp" ] && [ -x "$tools/bin/$name" ]; }

installed && exit 0
mkdir -p "$tools/bin"
exec 9>"$tools/$name.lock"
flock 9
installed && exit 0

say "installing $name $version (once)"
rm -f "$tools/$name@"*
if have micromamba && rm -rf "$tools/$name" &&
	micromamba create --yes --quiet --prefix "$tools/$name" --channel conda-forge "$name=${version#v}" >/dev/null 2>&1; then
	ln -sfn "../$name/bin/$name" "$tools/bin/$name"
	touch "$stamp"
	exit
fi
rm -f "$tools/bin/$name"
# Outside the module, so that its requirements do not affect the tool, and without the flags that link TensorFlow.
(cd "$tools" && CGO_ENABLED=0 GOFLAGS=-mod=mod GOBIN="$tools/bin" go install "$package@$version") ||
	die "$name $version could not be installed (see above): check the network, then run the same command again"
touch "$stamp"
