#!/usr/bin/env bash
# Prints the version of this checkout: 1.2.3 at the tag v1.2.3, and 0.0.0-dev.gCOMMIT everywhere else, with .dirty if files
# have changed. It is valid for Semantic Versioning, which Helm requires, and as the tag of an image.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Containers often have a checkout of another owner, for which git asks for this setting.
git() { command git -c "safe.directory=$PWD" "$@"; }

commit=$(git rev-parse --short=9 HEAD 2>/dev/null) || {
	echo 0.0.0-dev
	exit
}
dirty=$(git status --porcelain --untracked-files=no)
if [ -z "$dirty" ] && tag=$(git describe --exact-match --tags --match 'v[0-9]*.[0-9]*.[0-9]*' 2>/dev/null); then
	echo "${tag#v}"
else
	echo "0.0.0-dev.g$commit${dirty:+.dirty}"
fi
