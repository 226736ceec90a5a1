#!/usr/bin/env bash
# The stages of CI for models: tools/scripts/models.sh train|evaluate|gate|publish|deploy. They pass files in build/training.
#
# FOOTFALL_NODE names a node of the shop; SOURCE is other data to learn from.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

work=build/training
python=.venv/bin/python
published=$work/published.json

# champions prints the names of the models that have a serving version.
champions() {
	bin/footfall models --output json | "$python" -c 'import json, sys
for model in json.load(sys.stdin).get("models", []):
    if any(version["state"] == "serving" for version in model["versions"]):
        print(model["name"])'
}

case ${1-} in
train)
	# New versions have to beat the serving ones, if there is a node. The export needs their features, too.
	rm -rf "$work/champions"
	[ -z "${FOOTFALL_NODE:-}" ] || for name in $(champions); do
		bin/footfall models download "$name" --out "$work/champions/$name/1" >&2
	done
	"$python" -m training features --source "${SOURCE:-node}" --champions "$work/champions"
	"$python" -m training train
	;;
evaluate)
	"$python" -m training evaluate --champions "$work/champions"
	;;
gate)
	rm -rf "$work/accepted"
	"$python" -m training package --out "$work/accepted"
	;;
publish)
	shopt -s nullglob
	folders=("$work"/accepted/*/*)
	[ ${#folders[@]} -gt 0 ] || { say "no model was accepted" && exit 0; }
	bin/footfall models publish --output json "${folders[@]}" | tee "$published"
	;;
deploy)
	[ -s "$published" ] || { say "no model was published" && exit 0; }
	# Nodes may have started the canary already: models.canary.
	"$python" -c 'import json, sys; [print(m["model"], m["version"]) for m in json.load(sys.stdin) if not m.get("canary")]' <"$published" |
		while read -r name version; do bin/footfall models canary "$name" "$version"; done
	;;
*) die "tools/scripts/models.sh: ${1:-no stage} is unknown: use train, evaluate, gate, publish or deploy" ;;
esac
