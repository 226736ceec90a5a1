#!/usr/bin/env bash
# Runs golangci-lint on a copy of the checkout at a fixed path, so that all checkouts of a user share one cache. A cold
# cache costs nine minutes of CPU time.
#
# In place, checkouts cannot share the cache: golangci-lint finds cached issues by a file's content, but stores them with
# absolute paths. Exclusions and nolint comments would then be matched against another checkout.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

dir=${XDG_CACHE_HOME:-$HOME/.cache}/footfall/lint
mkdir -p "$dir"
exec 9>"$dir/lock"
flock 9

rm -rf "$dir/source"
mkdir "$dir/source"
git -c safe.directory="$root" ls-files -z --cached --others --exclude-standard |
	tar --create --null --files-from - --ignore-failed-read --warning=no-failed-read | tar --extract --directory "$dir/source"
cd "$dir/source"

# Go's build cache has the same problem: with -trimpath, it returns the cgo output of the checkout that compiled it
# first, whose line directives point there. A comment gives the copy its own cache entries.
grep --recursive --files-with-matches --line-regexp --include '*.go' 'import "C"' . | while read -r file; do
	printf '\n// Copied for the linter.\n' >>"$file"
done

GOLANGCI_LINT_CACHE=$dir/cache golangci-lint run ./...
