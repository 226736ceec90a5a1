#!/usr/bin/env bash
# Builds both binaries with the TensorFlow library that tensorflow.sh has extracted. They contain Go's list of modules,
# from which scanners make a bill of materials, but no debug symbols. /out/licenses gets the licences of these modules.
#
#	build.sh VERSION /tensorflow /out
#
# At run time the node finds the library in ../lib/tensorflow, seen from its own folder, as in the archive of a release,
# or in /opt/footfall/lib/tensorflow, as in an image.
set -euo pipefail
version=$1 tensorflow=$2 out=$3
run_path='$ORIGIN/../lib/tensorflow:/opt/footfall/lib/tensorflow'

mkdir -p "$out/bin" "$out/licenses"
GOFLAGS=$(tools/scripts/goflags.sh)
export GOFLAGS
ldflags="-s -w -X main.version=$version"

# The linker finds libraries of the library by LD_LIBRARY_PATH. Why no flags: see tools/scripts/env.sh.
CGO_ENABLED=1 C_INCLUDE_PATH=$tensorflow/include LIBRARY_PATH=$tensorflow/link:$tensorflow/lib/tensorflow \
	LD_LIBRARY_PATH=$tensorflow/lib/tensorflow LD_RUN_PATH=$run_path \
	go build -ldflags "$ldflags" -o "$out/bin/" ./cmd/footfall ./cmd/footfall-node

{
	printf 'go %s\n' "$(go env GOROOT)"
	CGO_ENABLED=1 go list -deps -f '{{with .Module}}{{with .Version}}{{$.Module.Path}}@{{.}} {{$.Module.Dir}}{{end}}{{end}}' ./cmd/footfall ./cmd/footfall-node
} | sort -u | while read -r module dir; do
	find "$dir" -maxdepth 1 -type f -iregex '.*/\(licen[cs]e\|notice\|copying\|copyright\)[^/]*' | while read -r file; do
		install -D -m 644 "$file" "$out/licenses/$module/${file##*/}"
	done
done
