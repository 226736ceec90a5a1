#!/usr/bin/env bash
# Runs the tests of the module deploy/check: they check images, compose and the Helm chart without a container engine or
# a cluster. With FOOTFALL_HEAVY=1 they also build a release, and install the chart in an API server of Kubernetes.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

# Debian has no packages of Kubernetes' servers.
if [ -n "${FOOTFALL_HEAVY:-}" ] && have micromamba; then
	kubernetes=$root/.tools/kubernetes
	[ -x "$kubernetes/bin/kube-apiserver" ] ||
		micromamba create --yes --quiet --prefix "$kubernetes" --channel conda-forge kubernetes-server=1.34 kubernetes-client=1.34 etcd=3.4 >&2
	export FOOTFALL_KUBERNETES=$kubernetes/bin
fi

say "go test: images, compose and the Helm chart"
cd deploy/check
FOOTFALL_HADOLINT="$root/.venv/bin/hadolint" \
	go test -vet=off -timeout "$([ -n "${FOOTFALL_HEAVY:-}" ] && echo 60m || echo 15m)" ./...

# The linter needs Node.js and Java, so only the slow tests run it. Later versions need Node.js 22.
if [ -n "${FOOTFALL_HEAVY:-}" ] && have npx && have java; then
	say "npm-groovy-lint: Jenkinsfile"
	npx --yes npm-groovy-lint@15.2.1 --failon warning --noserver "$root/Jenkinsfile"
fi
