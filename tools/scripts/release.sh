#!/usr/bin/env bash
# Builds everything that users install into build/release/VERSION, with checksums, and signs these with KEY, a private key
# in PEM format. docs/operate/install.md shows how to make a key, and how to verify a release.
#
# PLATFORMS are the systems for which it builds the command line alone.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"
GOFLAGS=$(tools/scripts/goflags.sh)
export GOFLAGS

version=$(tools/scripts/version.sh)
out=$root/build/release/$version
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

section=$version
case $version in
0.0.0-dev*)
	section=Unreleased
	say "this commit has no tag like v1.2.3, or files have changed: the release is marked as $version"
	;;
esac
awk -v title="$section" '/^## / { on = $2 == title || $2 == "[" title "]"; next } on' CHANGELOG.md | sed '/./,$!d' >"$work/NOTES.md"
[ -s "$work/NOTES.md" ] ||
	die "CHANGELOG.md has no section '## $section', which becomes the release notes: add it, commit, and move the tag"
have openssl || apt_install openssl || die "openssl is missing, which signs the release: install it"
key=
[ -z "${KEY:-}" ] || key=$(signing_key "$work")
[ -z "$key" ] || openssl pkey -in "$key" -pubout -out "$work/release.pub" 2>/dev/null ||
	die "KEY names no private key in PEM format: docs/operate/install.md shows how to make one"

rm -rf "$out"
mkdir -p "$out"
mv "$work/NOTES.md" "$out"
say "building release $version (some minutes; the first time more)"
(
	cd deploy/check
	# The packages of this module do not link TensorFlow.
	go run ./release -top "$root" -out "$out" -version "$version" \
		-platforms "${PLATFORMS-linux/arm64 darwin/arm64}" \
		-created "$(git -c "safe.directory=$root" log -1 --format=%ct 2>/dev/null || echo 0)"
)

cd "$out"
sha256sum -- * >SHA256SUMS
if [ -n "$key" ]; then
	openssl dgst -sha256 -sign "$key" -out SHA256SUMS.sig SHA256SUMS
	mv "$work/release.pub" .
	say "release $version is in build/release/$version, signed"
else
	say "release $version is in build/release/$version, not signed (KEY=release.key signs it)"
fi
