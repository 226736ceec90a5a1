#!/usr/bin/env bash
# Pushes the image and the chart that `make release` has built to REGISTRY, signed with KEY. On GitHub it also creates the
# release with its files, if GH_TOKEN is set.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

version=$(tools/scripts/version.sh)
out=$root/build/release/$version
[ -e "$out/SHA256SUMS" ] || die "build/release/$version does not exist: run make release first"
case $version in 0.0.0-dev*) die "$version is no release: set a tag like v1.2.3 on a commit, and run make release" ;; esac
[ -n "${REGISTRY:-}" ] || die "REGISTRY is not set: name where images go, such as REGISTRY=ghcr.io/example"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
key=
[ -z "${KEY:-}" ] || key=$(signing_key "$work")
say "pushing image and chart to $REGISTRY"
(cd deploy/check && go run ./release -out "$out" -version "$version" -registry "${REGISTRY,,}" -key "$key")

if [ -n "${GH_TOKEN:-}" ]; then
	tools/scripts/tool.sh gh github.com/cli/cli/v2/cmd/gh v2.98.0
	.tools/bin/gh release create "v$version" --verify-tag --title "$version" --notes-file "$out/NOTES.md" "$out"/*
fi
