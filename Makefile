# All commands to build, run and test Footfall, for people and for CI. Every target first installs what
# it needs; except for apt packages, everything stays in the checkout. Longer steps are in
# tools/scripts. `make help` lists the everyday targets (##); the others have a plain comment.
#
# Variables, on the command line or in the environment:
#   DATA="FILE…"       run: load your own orders; MAP=NAME|FILE: their column mapping
#   ONCE=1             run: exit after the summary
#   NODE=HOST:PORT     train: gRPC address of a node of the shop (127.0.0.1:8081)
#   SOURCE=FILE        train: other training data; MODELS=DIR: output folder (data/models)
#   TENSORFLOW=gpu     setup: use the TensorFlow wheel for NVIDIA GPUs
#   PYTHON=...         setup: Python interpreter
#   LINT=0             test: skip the linters
#   SUITE="NAME…"      test-all: run only these suites; SUITE=list lists them
#   BENCH="NAME…"      bench: benchmarks and flags, such as BENCH="shop --customers 1000000"
#   FUZZTIME=30s       fuzz: time for each target
#   ROUNDS=20 SEED=... chaos: number of rounds; seed of a run to repeat
#   ONLY=...           chaos: only faults whose names contain this
#   LOGS=...           chaos, soak: folder for the nodes' logs
#   SOAK=30m           soak: duration
#   NODES=3            cluster: number of nodes
#   SECURE=1           cluster: with TLS, tokens and gossip keys
#   DEVICE=CPU:1       gpu-check: check this device instead of every GPU
#   CLUSTER_DIR=...    cluster: data folder to keep between runs (default: a temporary folder)
#   RABBITMQ_DIR=...   rabbitmq: the same
#   POSTGRES_DIR=...   postgres: the same
#   KEY=release.key    release, publish: private key that signs the release

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules --no-print-directory

# Targets run sequentially, also with make -j: the tests use all cores. Only `test` runs two at once.
ifndef PARALLEL
.NOTPARALLEL:
endif

# Variables for the scripts.
export TENSORFLOW ?= cpu
export PYTHON KEY REGISTRY
export PATH := $(CURDIR)/.tools/bin:$(PATH)
# tools/scripts/goflags.sh explains the flags.
export GOFLAGS := $(shell tools/scripts/goflags.sh)

VERSION  := $(shell tools/scripts/version.sh)
LDFLAGS  := -w -X main.version=$(VERSION)
FUZZTIME ?= 30s

# WITH_ENV sets the environment that `make env` prints. Every Go command uses it, so that each package
# is compiled once.
WITH_ENV = eval "$$(tools/scripts/env.sh)" &&
# GO_TEST also tells tests that the binaries are built and all prerequisites are installed. The random
# tests have small heaps and much garbage, so a higher GOGC saves a third of their time.
GO_TEST = $(WITH_ENV) FOOTFALL_BUILT=1 GOGC=400 go test -vet=off -timeout 20m

# PROGRESS prints a line every minute while a long command runs.
PROGRESS = tools/scripts/progress.sh
FIRST    = (several minutes the first time, later seconds)

# --- For users ----------------------------------------------------------------------------------------

.PHONY: help
help:
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-10s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@echo "The Makefile describes all variables and further targets."

.PHONY: run
run: build ## run a demo shop, or your own orders (DATA=orders.csv), until Ctrl-C (ONCE=1: until the summary)
	@exec bin/footfall demo $(DATA) $(if $(MAP),--map "$(MAP)") $(if $(filter-out 0,$(ONCE)),--once)

# A higher GOGC saves the compiler a part of its CPU time.
.PHONY: build
build: setup ## build both binaries into bin/
	@$(WITH_ENV) GOGC=400 $(PROGRESS) "building bin/footfall and bin/footfall-node $(FIRST)" \
		go build -ldflags "$(LDFLAGS)" -o bin/ ./cmd/footfall ./cmd/footfall-node

# Builds only the command line.
.PHONY: build-cli
build-cli: setup
	@$(WITH_ENV) $(PROGRESS) "building bin/footfall $(FIRST)" go build -ldflags "$(LDFLAGS)" -o bin/ ./cmd/footfall

# Installs the Python packages and TensorFlow into .venv.
.PHONY: setup
setup:
	@tools/scripts/setup.sh

# Prints the environment for plain go commands: eval "$(make -s env)"
.PHONY: env
env: setup
	@tools/scripts/env.sh

.PHONY: train
train: build-cli ## train all models from a running shop (NODE=HOST:PORT) and publish the better ones; from a file: SOURCE=FILE
	@bin/footfall train $(if $(NODE),--node "$(NODE)") $(if $(SOURCE),--source "$(SOURCE)" --out "$(or $(MODELS),data/models)")

.PHONY: lab
lab: setup ## install JupyterLab, Matplotlib, MLflow and DVC into .tools/lab
	@tools/scripts/python-tools.sh lab

.PHONY: notebooks
notebooks: build lab ## execute training/notebooks against the demo, or against the node in FOOTFALL_URL and FOOTFALL_NODE
	@TF_CPP_MIN_LOG_LEVEL=2 .tools/lab/bin/python training/notebooks/run.py

# The CI stages for models, in order, after test-python. Jenkinsfile, .gitlab-ci.yml and
# .github/workflows/models.yml call them; tools/scripts/models.sh describes them.
.PHONY: models-train models-evaluate models-gate models-publish models-deploy
models-train models-evaluate models-publish models-deploy: build-cli
	@tools/scripts/models.sh $(@:models-%=%)
models-gate: setup
	@tools/scripts/models.sh gate

.PHONY: bench
bench: build ## run the benchmarks (BENCH="shop ingest" for some, BENCH=--help for a list)
	@$(WITH_ENV) go build -ldflags -w -o build/bench ./tools/bench
	@$(WITH_ENV) exec build/bench $(BENCH)

# On a machine with a GPU this installs the TensorFlow wheel for GPUs.
.PHONY: gpu-check
gpu-check: TENSORFLOW = $(if $(wildcard /proc/driver/nvidia/gpus/*),gpu,cpu)
gpu-check: build ## check that every model gives the CPU's scores on every GPU, and measure its throughput
	@exec bin/footfall-node gpu-check $(if $(DEVICE),--device "$(DEVICE)")

.PHONY: cluster
cluster: build build-cluster rabbitmq-install postgres-install ## run three nodes with RabbitMQ, PostgreSQL and Prometheus until Ctrl-C
	@tools/scripts/servers.sh prometheus || echo "footfall: starting the cluster without Prometheus" >&2
	@exec build/cluster run $(if $(filter-out 0,$(SECURE)),--secure) $(if $(CLUSTER_DIR),--dir "$(CLUSTER_DIR)") $(if $(NODES),--nodes $(NODES))

.PHONY: build-cluster
build-cluster: setup
	@$(WITH_ENV) $(PROGRESS) "building build/cluster" go build -ldflags -w -o build/cluster ./deploy/local/cluster

# Runs a separate RabbitMQ broker on free ports until Ctrl-C.
.PHONY: rabbitmq
rabbitmq: rabbitmq-install
	@go build -ldflags -w -o build/rabbitmq ./deploy/local/rabbitmq
	@exec build/rabbitmq $(if $(RABBITMQ_DIR),--dir "$(RABBITMQ_DIR)")

# Runs a separate PostgreSQL server on a free port until Ctrl-C.
.PHONY: postgres
postgres: postgres-install
	@go build -ldflags -w -o build/postgres ./deploy/local/postgres
	@exec build/postgres $(if $(POSTGRES_DIR),--dir "$(POSTGRES_DIR)")

# Each installs a program with apt if it is missing. Servers do not start by themselves.
.PHONY: rabbitmq-install postgres-install prometheus-install chromium-install
rabbitmq-install postgres-install prometheus-install chromium-install:
	@tools/scripts/servers.sh $(@:%-install=%)

.PHONY: release
release: setup ## build binaries, image, chart and checksums into build/release/VERSION (KEY=release.key signs them)
	@tools/scripts/release.sh

# Pushes the image and the chart of that release to REGISTRY (KEY=release.key signs them).
.PHONY: publish
publish:
	@tools/scripts/publish.sh

.PHONY: clean
clean: ## remove build results (not data/, .venv/ and .tools/)
	@rm -rf bin build
	@find . -name .git -prune -o -name .venv -prune -o -name __pycache__ -type d -exec rm -rf {} +

# --- For contributors ---------------------------------------------------------------------------------

.PHONY: test
test: test-prerequisites ## run the quick tests and all checks, as CI does (LINT=0: without the linters)
	@$(MAKE) --jobs 2 --keep-going PARALLEL=1 --assume-old test-prerequisites test-go test-checks
	@echo "footfall: all tests passed (make test-all runs the slow ones, too)" >&2

# Runs beside test-go, and prints its output in one piece at the end.
.PHONY: test-checks
test-checks:
	@out=$$($(MAKE) --keep-going PARALLEL= --assume-old build test-python test-deploy generate-check tidy-check \
		$(if $(filter 0,$(LINT)),,lint) 2>&1) || status=$$?; echo "$$out"; exit $${status:-0}

.PHONY: test-all
test-all: test-prerequisites ## run the slow tests, in suites of at most 15 minutes (SUITE=NAME runs one, SUITE=list lists them)
	@tools/scripts/test-all.sh $(SUITE)

.PHONY: test-prerequisites
test-prerequisites: build build-cluster rabbitmq-install postgres-install prometheus-install chromium-install tracker-sdks

# Many test binaries wait for servers and timers, so more of them run at once than there are cores, and
# the longest start first.
LONG_PACKAGES = ./node/clustertest ./node ./docs/examples ./internal/rabbitmq
.PHONY: test-go
test-go: test-prerequisites
	@echo "footfall: Go tests (each package reports when it is done)" >&2
	@mkdir -p build
	@$(GO_TEST) -p 4 $(LONG_PACKAGES) ./... 2>&1 | tee build/test-go.log || \
		{ echo "footfall: the first failures (all are in build/test-go.log):"; grep -m 4 -A 12 -e '^ *--- FAIL' -e '^panic' build/test-go.log | cut -c -240; exit 1; }

.PHONY: test-python
test-python: build
	@tools/scripts/test-python.sh

# Checks images, compose and the Helm chart.
.PHONY: test-deploy
test-deploy: setup
	@tools/scripts/test-deploy.sh

# Injects faults into the nodes, network and servers of a cluster under load.
.PHONY: chaos
chaos: setup rabbitmq-install postgres-install
	@$(WITH_ENV) FOOTFALL_HEAVY=1 FOOTFALL_CHAOS_ROUNDS=$(or $(ROUNDS),20) FOOTFALL_CHAOS_SEED=$(SEED) FOOTFALL_CHAOS_LOGS=$(abspath $(LOGS)) FOOTFALL_CHAOS_ONLY="$(ONLY)" \
		go test -count 1 -timeout 24h -v -run 'TestChaos|TestPromises' ./node/chaos

# Restarts the nodes of a cluster under load for half an hour, and checks memory and events.
.PHONY: soak
soak: setup rabbitmq-install postgres-install
	@$(WITH_ENV) FOOTFALL_SOAK=$(or $(SOAK),30m) FOOTFALL_CHAOS_SEED=$(SEED) FOOTFALL_CHAOS_LOGS=$(if $(LOGS),$(abspath $(LOGS))) \
		go test -count 1 -timeout 24h -v -run TestSoak ./node/chaos

# Runs every fuzz target for FUZZTIME.
.PHONY: fuzz
fuzz: setup
	@$(WITH_ENV) FUZZTIME=$(FUZZTIME) tools/scripts/fuzz.sh

# Installs a client of the Open Inference Protocol, for a test.
.PHONY: oip-client
oip-client: setup
	@tools/scripts/python-tools.sh oip-client

# Installs tea-tasting, with which a slow test compares the report lift.
.PHONY: tea-tasting
tea-tasting: setup
	@tools/scripts/python-tools.sh tea-tasting

# Installs the Python client with pip into an environment without TensorFlow, for its slow tests.
.PHONY: python-client
python-client: setup
	@tools/scripts/python-tools.sh client

# Installs the SDKs of Segment, RudderStack and Snowplow for Python and Node.js, for a test.
.PHONY: tracker-sdks
tracker-sdks: setup
	@tools/scripts/tracker-sdks.sh python node

# The same for browsers and Java, too.
.PHONY: tracker-sdks-all
tracker-sdks-all: tracker-sdks
	@tools/scripts/tracker-sdks.sh browser java

# Installs PySpark, and Java if it is missing, for tests of the warehouse.
.PHONY: spark
spark: setup
	@tools/scripts/servers.sh java
	@tools/scripts/python-tools.sh spark

.PHONY: lint
lint: setup linters ## run the linters, which also check the import directions between packages
	@echo "footfall: linters" >&2
	@$(WITH_ENV) tools/scripts/lint-go.sh
	@.venv/bin/buf lint
	@actionlint .github/workflows/*.yml
	@.venv/bin/check-jsonschema --quiet --builtin-schema vendor.gitlab-ci --data-transform gitlab-ci .gitlab-ci.yml
	@.venv/bin/ruff check training python

.PHONY: fmt
fmt: setup linters ## format Go, protobuf and Python
	@golangci-lint fmt ./...
	@.venv/bin/buf format --write
	@.venv/bin/ruff format training python

# The other tools are in .venv (training/requirements-common.in) or in go.mod (go tool).
.PHONY: linters
linters:
	@tools/scripts/tool.sh golangci-lint github.com/golangci/golangci-lint/v2/cmd/golangci-lint v2.12.2
	@tools/scripts/tool.sh actionlint github.com/rhysd/actionlint/cmd/actionlint v1.7.12

.PHONY: generate
generate: setup ## generate code from messages/proto, the dashboards, and docs/reference
	@$(WITH_ENV) tools/scripts/generate.sh
	@$(WITH_ENV) go run ./deploy/grafana/generate
	@$(WITH_ENV) go test ./docs -run TestReference -rewrite
	@$(WITH_ENV) go test ./python -run TestViews -rewrite

.PHONY: generate-check
generate-check: setup
	@echo "footfall: comparing the generated code with its sources" >&2
	@$(WITH_ENV) tools/scripts/generate.sh --check

.PHONY: tidy-check
tidy-check:
	@{ for dir in . deploy/check internal/trackers/sdktest/go; do (cd $$dir && go mod tidy -diff) || exit; done; } || { echo "footfall: go.mod or go.sum is not tidy; run go mod tidy and commit" >&2; exit 1; }

# Resolves training/requirements*.in into the pinned requirements*.txt.
.PHONY: lock
lock:
	@tools/scripts/lock.sh
