#!/usr/bin/env bash
# Installs axe-core into .tools/axe. The console's slow tests check every page's accessibility with it.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

from=internal/api/console/testdata/axe dir=.tools/axe
install() {
	say "installing axe-core, once"
	mkdir -p "$dir"
	cp "$from"/package*.json "$dir"
	(cd "$dir" && npm ci --ignore-scripts --no-audit --no-fund --loglevel error >/dev/null) ||
		die "npm could not install $from/package-lock.json (see above): check the network, then run the same command again"
}
tools/scripts/servers.sh node
install_once "$dir" "$from/package-lock.json" node_modules
