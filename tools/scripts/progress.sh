#!/usr/bin/env bash
# Runs a command that is mostly quick. If it takes longer, it says what is going on, and then once a minute.
#
#	tools/scripts/progress.sh "building both binaries (about five minutes on two cores; later builds take seconds)" go build …
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
what=$1
shift

# A pipe that nothing is written to: reading it waits without a child process that would outlive this one.
exec {silence}<> <(:)
report() {
	read -rt 5 -u "$silence" || say "$what"
	while :; do read -rt 60 -u "$silence" || say "still ${what%% (*}, for $((SECONDS / 60)) min"; done
}
report &
trap 'kill $! 2>/dev/null || true' EXIT
"$@"
