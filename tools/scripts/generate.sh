#!/usr/bin/env bash
# Generates code from messages/proto with buf. With --check it changes nothing, and fails if the committed code is out
# of date.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

# generated lists the generated files below the folder $1.
generated() { (cd "$1" && find messages \( -name '*.pb.go' -o -name '*.pb.gw.go' -o -name '*.swagger.json' \) | sort); }

out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
.venv/bin/buf generate --output "$out"

# vtproto OPTIONS FILE… generates reflection-free encoders for some files. They are large, so only the messages on hot
# paths get them.
vtproto() {
	local options=$1 paths=()
	shift
	for file; do paths+=(--path "messages/proto/$file"); done
	.venv/bin/buf generate --output "$out" "${paths[@]}" --template \
		'{"version": "v2", "plugins": [{"local": ["go", "tool", "protoc-gen-go-vtproto"], "out": ".", "opt": "module=footfall,'"$options"'"}]}'
}
pools=$(printf ',pool=footfall/messages/footfallv1.%s' Event EventBatch Purchase Line)
vtproto "features=marshal+unmarshal+unmarshal_unsafe+size+pool$pools" footfall/v1/{event,control}.proto
vtproto "features=marshal+unmarshal+unmarshal_unsafe+size" footfall/v1/import.proto
vtproto "features=marshal+unmarshal+size" footfall/v1/{checkpoint,ingest,query,recommend,transition}.proto inference

# Generated files without a source.
stale=$(comm -23 <(generated .) <(generated "$out"))

if [ "${1:-}" != --check ]; then
	[ -z "$stale" ] || xargs rm -- <<<"$stale"
	cp -R "$out/." .
	exit 0
fi

wrong=${stale//$'\n'/ }
for file in $(generated "$out"); do
	cmp -s "$file" "$out/$file" || wrong="$wrong $file"
done
[ -z "$wrong" ] || die "generated code is out of date: run make generate and commit ${wrong# }"
