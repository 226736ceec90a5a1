#!/usr/bin/env bash
# Runs every fuzz target for $FUZZTIME, one after the other. Go writes an input that fails into the package's
# testdata/fuzz, and every later `go test` runs it again: commit it with the fix.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

targets=$(grep -rEo --include='*_test.go' --exclude-dir='.?*' '^func Fuzz[A-Za-z0-9_]*' . | sed 's/:func / /' | sort)
[ -n "$targets" ] || die "there are no fuzz targets"
failed=
while read -r file target; do
	package=$(dirname "$file")
	say "fuzzing $target in $package for ${FUZZTIME:-30s}"
	go test -run '^$' -fuzz "^$target\$" -fuzztime "${FUZZTIME:-30s}" "$package" || failed="$failed $target"
done <<<"$targets"
[ -z "$failed" ] || die "failed:$failed"
