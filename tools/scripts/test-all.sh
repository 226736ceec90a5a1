#!/usr/bin/env bash
# Runs suites of slow tests; make test-all calls it. A suite should take at most 15 minutes on two cores
# with warm caches; split one that takes longer. Together they run every test of every package.
#
#	tools/scripts/test-all.sh [list | SUITE…]
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

# Each line has a suite's name, its Go packages, and a description. The suite "core" gets every package
# that no other line names, so a new package needs no entry.
table='
core       |                                          | fold, actors, ownership, stores, API: long random histories
rabbitmq   | ./internal/rabbitmq/... ./deploy/local/... | the log on RabbitMQ: killed brokers, trimming, alarms
node       | ./node                                   | one node: repeated kill -9, full disks, slow brokers
cluster    | ./node/clustertest                       | several nodes: hand-overs, rolling upgrades, fail-over
leases     |                                          | leases on a machine that is overloaded for ten minutes
chaos      | ./node/chaos                             | 20 rounds of random faults under load
recovery   | ./node/recoverytest                      | six disasters, three brokers and PgBouncer, on current servers
models     | ./inference/... ./internal/learning/... ./cmd/footfall-node | roll-outs, object stores, the inference protocol
retraining |                                          | a year of a shop whose models are trained and replaced by themselves
training   |                                          | the Python tests with full training runs
commands   | ./cmd/footfall/...                       | the command line, backups, and the SQL of the guides in Spark
warehouse  | ./internal/warehouse/... ./internal/rebuild ./internal/api/console | crashes of the writer, rebuilds, reports and their pages, and features in Spark
tasks      |                                          | weekly tasks in Chromium, on the demo and an imported shop, with axe-core
trackers   | ./internal/trackers/...                  | all tracker SDKs against a node
docs       | ./docs/...                               | examples, recipes, and the scaling guide against a cluster
gameday    |                                          | the game day against a cluster
grafana    | ./deploy/grafana/...                     | every dashboard query against a cluster
deploy     |                                          | a release, and the chart in a Kubernetes API server
python     | ./python                                 | the installed Python client: its types, TLS, an object store and its guide
notebooks  |                                          | every notebook against the demo
bench      | ./tools/bench                            | a small run of every benchmark
race       |                                          | the quick tests of actors, stores, inference and API with the race detector
race-node  |                                          | the quick tests of nodes, clusters and RabbitMQ with the race detector
'

# column N [SUITE] prints a column of the table, for one suite or for all.
column() { awk -F ' *[|] *' -v n="$1" -v suite="${2-}" 'NF && (suite == "" || $1 == suite) { print $n }' <<<"$table"; }

go_test() (
	eval "$(tools/scripts/env.sh)"
	FOOTFALL_BUILT=1 GOGC=400 go test -vet=off -count 1 -timeout 30m "$@"
)

# shellcheck disable=SC2046 # package lists are split into words
run_suite() {
	export FOOTFALL_HEAVY=1
	case $1 in
	core) go_test $(comm -23 <(go list ./... | sort) <(go list $(column 2) | sort)) ;;
	cluster) go_test -skip TestLeasesOnBusyMachine $(column 2 cluster) ;;
	leases) go_test -run TestLeasesOnBusyMachine $(column 2 cluster) ;;
	chaos) FOOTFALL_CHAOS_ROUNDS=20 go_test $(column 2 chaos) ;;
	recovery) tools/scripts/conda.sh rabbitmq-server postgresql seaweedfs && tools/scripts/servers.sh pgbouncer && go_test $(column 2 recovery) ;;
	models) make oip-client && tools/scripts/conda.sh seaweedfs && go_test -skip TestModelsFollowCustomers $(column 2 models) ;;
	bench) tools/scripts/conda.sh seaweedfs && go_test $(column 2 bench) ;;
	retraining) go_test -run TestModelsFollowCustomers ./cmd/footfall-node ;;
	training) make lab test-python ;;
	commands) make spark && go_test $(column 2 commands) ;;
	warehouse) make spark tea-tasting && tools/scripts/axe.sh && go_test -skip TestWeeklyTasks $(column 2 warehouse) ;;
	tasks) tools/scripts/axe.sh && go_test -run TestWeeklyTasks ./internal/api/console ;;
	trackers) make tracker-sdks-all && go_test $(column 2 trackers) ;;
	docs) tools/scripts/servers.sh maven && go_test -skip TestGameDay $(column 2 docs) ;;
	gameday) go_test -run TestGameDay ./docs ;;
	deploy) make test-deploy ;;
	python) make python-client && tools/scripts/conda.sh seaweedfs && go_test $(column 2 python) ;;
	notebooks) make notebooks ;;
	# The packages with goroutines of their own. The race detector cannot check TensorFlow's C code.
	race) FOOTFALL_HEAVY='' go_test -race ./actors ./actors/{audiences/registry,limiter,telemetry} ./cluster ./client ./store/... \
		./inference ./inference/{oip,service} ./internal/api/{.,lists,routing} ./internal/{delivery,trackers,uploads,warehouse,warehouse/copies} ;;
	race-node) FOOTFALL_HEAVY='' go_test -race ./node ./node/clustertest ./internal/rabbitmq ;;
	*) go_test $(column 2 "$1") ;;
	esac
}

if [ "${1-}" = list ]; then
	awk -F ' *[|] *' 'NF { printf "  %-10s %s\n", $1, $3 }' <<<"$table"
	exit
fi

# shellcheck disable=SC2046
[ $# -gt 0 ] || set -- $(column 1)
for suite; do
	[ -n "$(column 1 "$suite")" ] || die "there is no suite $suite: choose from $(column 1 | xargs)"
done

failed=()
for suite; do
	say "suite $suite: $(column 3 "$suite")"
	start=$SECONDS result=passed
	(run_suite "$suite") || { result=FAILED && failed+=("$suite"); }
	say "suite $suite $result in $((SECONDS - start)) s"
done
[ "${#failed[@]}" -eq 0 ] || die "failed suites: ${failed[*]}; repeat them with make test-all SUITE=\"${failed[*]}\""
