#!/usr/bin/env bash
# Runs the Go tests.
#
#	tools/scripts/test-go.sh        one quick case of each kind, for `make test`
#	tools/scripts/test-go.sh all    the packages that do not link TensorFlow with the race detector, which cannot check its C code; then all
#	                          tests, also the slow ones (FOOTFALL_HEAVY=1: repeated kills, long histories, millions of rows)
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

fail() { die "Go tests failed (the lines that begin with --- FAIL, above)"; }

if [ "${1-}" != all ]; then
	say "Go tests (each package reports when it is done)"
	go test -timeout 15m ./... || fail
	exit
fi

binding=github.com/galeone/tensorflow/tensorflow/go
mapfile -t pure < <(go list -test -f '{{.ImportPath}} {{join .Deps " "}} ' ./... | awk -v binding=" $binding " '
	$1 ~ /\.test$/ && !index($0, binding) { sub(/\.test$/, "", $1); print $1 }')
[ "${#pure[@]}" -gt 0 ] || die "there are no Go tests"

failed=
say "Go tests with the race detector: ${#pure[@]} packages"
env -u FOOTFALL_HEAVY go test -race -timeout 15m "${pure[@]}" || failed=1
say "all Go tests, also the slow ones"
FOOTFALL_HEAVY=1 go test -timeout 60m ./... || failed=1
[ -z "$failed" ] || fail
