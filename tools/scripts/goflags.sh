#!/usr/bin/env bash
# Prints GOFLAGS for every build of Footfall: the caller's flags, then ours. Development, tests, images and
# releases use the same flags, so that they share one build cache.
set -euo pipefail

flags=(
	# Otherwise Go calls git, which fails in containers whose checkout has another owner.
	-buildvcs=false
	# Builds do not depend on the path of the checkout.
	-trimpath
	# Drops the gRPC transport from Google's storage client. Footfall uses its HTTP transport.
	-tags=disable_grpc_modules
	# Only debuggers need DWARF, and they build their own binary. Stack traces and profiles work without it.
	-gcflags=all=-dwarf=false
)
current=$(go env GOFLAGS 2>/dev/null || true)
for flag in "${flags[@]}"; do
	[[ " $current " == *" $flag "* ]] || current="$current $flag"
done
echo "${current# }"
