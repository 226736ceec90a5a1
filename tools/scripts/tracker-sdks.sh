#!/usr/bin/env bash
# Installs the SDKs of trackers for a test (internal/trackers/sdktest), each language into a folder of its own:
#
#	tools/scripts/tracker-sdks.sh python node     .tools/trackers, .tools/trackers-node
#	tools/scripts/tracker-sdks.sh browser java    .tools/trackers-browser, .tools/trackers-java
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

for language; do
	from=internal/trackers/sdktest/$language dir=.tools/trackers-$language
	case $language in
	python) tools/scripts/python-tools.sh trackers ;;
	node | browser)
		install() {
			say "installing SDKs of trackers for JavaScript ($language), once"
			mkdir -p "$dir"
			cp "$from"/package*.json "$dir"
			(cd "$dir" && npm ci --ignore-scripts --no-audit --no-fund --loglevel error >/dev/null) ||
				die "npm could not install $from/package-lock.json (see above): check the network, then run the same command again"
		}
		tools/scripts/servers.sh node
		install_once "$dir" "$from/package-lock.json" node_modules
		;;
	java)
		install() {
			say "installing SDKs of trackers for Java, once"
			mkdir -p "$dir"
			cp "$from/pom.xml" "$dir"
			mvn -q -B -f "$dir/pom.xml" dependency:copy-dependencies >&2 ||
				die "Maven could not install $from/pom.xml (see above): check the network, then run the same command again"
		}
		tools/scripts/servers.sh maven
		install_once "$dir" "$from/pom.xml" lib
		;;
	*) die "tools/scripts/tracker-sdks.sh: $language is unknown: use python, node, browser or java" ;;
	esac
done
