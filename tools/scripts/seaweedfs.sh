#!/usr/bin/env bash
# Installs SeaweedFS, the S3 server of the slow tests, from conda-forge into .tools/seaweedfs, unless weed is on the PATH.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
dir=$root/.tools/seaweedfs

install() {
	have micromamba || die "SeaweedFS is missing: install micromamba, or put the program weed on the PATH"
	say "installing SeaweedFS (once)"
	micromamba create --yes --quiet --prefix "$dir" --override-channels --channel conda-forge seaweedfs=4.18 >&2
}

have weed || install_once "$dir" "$0" bin/weed
