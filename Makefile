# All commands to build, run and test Footfall, for people and for CI. Every target first installs what it needs; except
# for packages of apt, that stays in the checkout. Longer steps are in tools/scripts/.
#
# Variables, on the command line or in the environment:
#   DATA="FILE…"       run: load your own orders; MAP=NAME|FILE: what their columns mean (docs/import.md)
#   ONCE=1             run: end after the summary
#   NODE=HOST:PORT     train: gRPC address of a node of the shop (127.0.0.1:8081)
#   SOURCE=FILE        train: other data to learn from; MODELS=DIR: folder for the models (data/models)
#   TENSORFLOW=gpu     setup: use the TensorFlow wheel for NVIDIA GPUs
#   PYTHON=...         setup: Python interpreter
#   LINT=0             test: skip the linters
#   FUZZTIME=30s       fuzz: time for each target
#   ROUNDS=20 SEED=... chaos: number of rounds; seed of a run to repeat
#   ONLY=...           chaos: only faults whose names contain this
#   LOGS=...           chaos, soak: folder for the nodes' logs
#   SOAK=30m           soak: duration
#   NODES=3            cluster: number of nodes
#   SECURE=1           cluster: with TLS, tokens and gossip keys
#   DEVICE=CPU:1       gpu-check: check this device instead of every GPU
#   CLUSTER_DIR=...    cluster: folder for data that the next run finds again (default: a temporary folder)
#   KEY=release.key    release, publish: private key that signs the release
#   RABBITMQ_DIR=...   rabbitmq: the same
#   POSTGRES_DIR=...   postgres: the same

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules --no-print-directory

# Variables for the scripts.
export TENSORFLOW ?= cpu
export PYTHON KEY REGISTRY
export PATH := $(CURDIR)/.tools/bin:$(PATH)
# Without -buildvcs=false Go calls git, which fails in many containers because the checkout has another owner. VERSION
# replaces its result. With -trimpath, all checkouts and the release build share one build cache. The tag drops the gRPC
# transport from Google's storage client; Footfall uses its HTTP transport. Only debuggers need DWARF, and they build
# their own binary; stack traces and profiles work without it.
GO_FLAGS := -buildvcs=false -trimpath -tags=disable_grpc_modules -gcflags=all=-dwarf=false
export GOFLAGS := $(strip $(filter-out $(GO_FLAGS),$(shell go env GOFLAGS 2>/dev/null)) $(GO_FLAGS))

VERSION  := $(shell tools/scripts/version.sh)
LDFLAGS  := -w -X main.version=$(VERSION)
FUZZTIME ?= 30s

# Recipes that link TensorFlow start with this: it sets the environment that `make env` prints.
WITH_ENV = eval "$$(tools/scripts/env.sh)" &&

# Long builds say what they do.
PATIENTLY = tools/scripts/patiently.sh
FIRST     = (the first time takes about four minutes on two cores, later seconds)

# These tools are built from source. The others are in .venv (training/requirements-common.in) or in go.mod (go tool).
GOLANGCI_LINT = golangci-lint github.com/golangci/golangci-lint/v2/cmd/golangci-lint v2.15.0
ACTIONLINT    = actionlint github.com/rhysd/actionlint/cmd/actionlint v1.7.12

# --- For users ------------------------------------------------------------------------------------------------------------

.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: run
run: build ## run one node with a year of real purchases, or your own orders (DATA=orders.csv), until Ctrl-C (ONCE=1: until the summary)
	@exec bin/footfall demo $(DATA) $(if $(MAP),--map "$(MAP)") $(if $(filter-out 0,$(ONCE)),--once)

.PHONY: build
build: build-cli ## build both binaries into bin/
	@$(WITH_ENV) $(PATIENTLY) "building bin/footfall-node $(FIRST)" go build -ldflags "$(LDFLAGS)" -o bin/footfall-node ./cmd/footfall-node

.PHONY: build-cli
build-cli: setup ## build only the command line, bin/footfall
	@$(WITH_ENV) $(PATIENTLY) "building bin/footfall $(FIRST)" go build -ldflags "$(LDFLAGS)" -o bin/footfall ./cmd/footfall

.PHONY: setup
setup: ## install Python packages and TensorFlow into .venv (other targets do that if they need it)
	@tools/scripts/setup.sh

.PHONY: env
env: setup ## print the environment for plain go commands: eval "$(make -s env)"
	@tools/scripts/env.sh

.PHONY: train
train: build-cli ## train all models from the warehouse of a running shop (NODE=HOST:PORT), and publish those that are better; from other data (SOURCE=FILE) into data/models
	@bin/footfall train $(if $(NODE),--node "$(NODE)") $(if $(SOURCE),--source "$(SOURCE)" --out "$(or $(MODELS),data/models)")

.PHONY: lab
lab: setup ## install JupyterLab, Matplotlib, MLflow and DVC into .tools/lab, for notebooks and experiments
	@tools/scripts/python-tools.sh lab

.PHONY: notebooks
notebooks: build lab ## execute all notebooks in training/notebooks, with the demonstration or the shop of the node in FOOTFALL_NODE
	@TF_CPP_MIN_LOG_LEVEL=2 .tools/lab/bin/python training/notebooks/run.py

# The stages of CI for models, in order: Jenkinsfile, .gitlab-ci.yml and .github/workflows/models.yml call them. The first
# stage is test-python.
.PHONY: models-train
models-train: build-cli ## CI of models: train them from the warehouse of the node in FOOTFALL_NODE, or from SOURCE
	@tools/scripts/models.sh train

.PHONY: models-evaluate
models-evaluate: build-cli ## CI of models: compare them with the serving versions
	@tools/scripts/models.sh evaluate

.PHONY: models-gate
models-gate: setup ## CI of models: keep the versions that are better
	@tools/scripts/models.sh gate

.PHONY: models-publish
models-publish: build-cli ## CI of models: publish these versions
	@tools/scripts/models.sh publish

.PHONY: models-deploy
models-deploy: build-cli ## CI of models: let them serve a share of the customers
	@tools/scripts/models.sh deploy

.PHONY: bench
bench: build ## run the benchmarks; results also go to tools/bench/results.json
	@bin/footfall bench --results tools/bench/results.json

# On a machine with a GPU this installs the TensorFlow wheel for GPUs.
.PHONY: gpu-check
gpu-check: TENSORFLOW = $(if $(wildcard /proc/driver/nvidia/gpus/*),gpu,cpu)
gpu-check: build ## prove that every model runs on the GPUs with the processor's scores, and how fast (DEVICE=CPU:1: on another device)
	@exec bin/footfall-node gpu-check $(if $(DEVICE),--device "$(DEVICE)")

.PHONY: cluster
cluster: build rabbitmq-install postgres-install ## run three nodes with RabbitMQ, PostgreSQL and Prometheus until Ctrl-C, to practise outages (build/cluster --help)
	@tools/scripts/servers.sh prometheus || echo "footfall: starting the cluster without Prometheus" >&2
	@$(WITH_ENV) $(PATIENTLY) "building build/cluster" go build -o build/cluster ./deploy/local/cluster
	@exec build/cluster run $(if $(filter-out 0,$(SECURE)),--secure) $(if $(CLUSTER_DIR),--dir "$(CLUSTER_DIR)") $(if $(NODES),--nodes $(NODES))

.PHONY: rabbitmq
rabbitmq: rabbitmq-install ## run a separate RabbitMQ broker on free ports, until Ctrl-C
	@$(WITH_ENV) go build -o build/rabbitmq ./deploy/local/rabbitmq
	@exec build/rabbitmq $(if $(RABBITMQ_DIR),--dir "$(RABBITMQ_DIR)")

.PHONY: rabbitmq-install
rabbitmq-install: ## install RabbitMQ if it is missing; it does not start by itself
	@tools/scripts/servers.sh rabbitmq

.PHONY: postgres
postgres: postgres-install ## run a separate PostgreSQL server on a free port, until Ctrl-C
	@$(WITH_ENV) go build -o build/postgres ./deploy/local/postgres
	@exec build/postgres $(if $(POSTGRES_DIR),--dir "$(POSTGRES_DIR)")

.PHONY: postgres-install
postgres-install: ## install PostgreSQL if it is missing; it does not start by itself
	@tools/scripts/servers.sh postgres

.PHONY: prometheus-install
prometheus-install: ## install Prometheus if it is missing; it does not start by itself
	@tools/scripts/servers.sh prometheus

.PHONY: chromium-install
chromium-install: ## install Chromium without a window if no Chrome is there; a test uses the console with it
	@tools/scripts/servers.sh chromium

.PHONY: release
release: setup ## build binaries, image, chart and their checksums into build/release/VERSION (KEY=release.key signs them)
	@tools/scripts/release.sh

.PHONY: publish
publish: ## push the image and the chart of that release to REGISTRY, such as ghcr.io/example (KEY=release.key signs them)
	@tools/scripts/publish.sh

.PHONY: clean
clean: ## remove the results of builds (not data/, .venv/ and .tools/)
	@rm -rf bin build
	@find . -name .git -prune -o -name .venv -prune -o -name __pycache__ -type d -exec rm -rf {} +

# --- For contributors -----------------------------------------------------------------------------------------------------

# The tests come first, and the linters last, since they take longest to install.
.PHONY: test
test: build test-go test-python test-deploy generate-check tidy-check $(if $(filter 0,$(LINT)),,lint) ## run one quick case of each kind of test, and all checks, as CI does (LINT=0: without the linters)
	@echo "footfall: all tests passed (make test-all runs the slow ones, too)" >&2

.PHONY: test-all
test-all: build ## run every test: make test, the race detector, slow tests, and 20 rounds of faults (takes more than an hour)
	@FOOTFALL_HEAVY=1 $(MAKE) test-go-all test-python generate-check tidy-check chaos lint
	@FOOTFALL_HEAVY=1 $(MAKE) test-deploy
	@$(MAKE) notebooks
	@echo "footfall: every test passed" >&2

.PHONY: test-go-all
test-go-all: setup rabbitmq-install postgres-install prometheus-install chromium-install oip-client tracker-sdks-all spark
	@$(WITH_ENV) tools/scripts/test-go.sh all

# Targets run one after the other, also with make -j: the tests use all cores.
.NOTPARALLEL:

.PHONY: test-go
test-go: setup rabbitmq-install postgres-install prometheus-install chromium-install tracker-sdks ## run only the quick Go tests
	@$(WITH_ENV) tools/scripts/test-go.sh

.PHONY: chaos
chaos: setup rabbitmq-install postgres-install ## inject faults into nodes, network and servers of a cluster under load (ROUNDS=20, SEED=, ONLY=, LOGS=)
	@$(WITH_ENV) FOOTFALL_HEAVY=1 FOOTFALL_CHAOS_ROUNDS=$(or $(ROUNDS),20) FOOTFALL_CHAOS_SEED=$(SEED) FOOTFALL_CHAOS_LOGS=$(abspath $(LOGS)) FOOTFALL_CHAOS_ONLY="$(ONLY)" \
		go test -count 1 -timeout 24h -v -run 'TestChaos|TestPromises' ./node/chaos

.PHONY: soak
soak: setup rabbitmq-install postgres-install ## restart nodes of a cluster under load for half an hour, and check memory and events (SOAK=30m)
	@$(WITH_ENV) FOOTFALL_SOAK=$(or $(SOAK),30m) FOOTFALL_CHAOS_SEED=$(SEED) FOOTFALL_CHAOS_LOGS=$(if $(LOGS),$(abspath $(LOGS))) \
		go test -count 1 -timeout 24h -v -run TestSoak ./node/chaos

.PHONY: oip-client
oip-client: setup ## install a client of the Open Inference Protocol, for a test
	@tools/scripts/python-tools.sh oip-client

.PHONY: tracker-sdks
tracker-sdks: setup ## install the SDKs of Segment, RudderStack and Snowplow for Python and Node.js, for a test
	@tools/scripts/tracker-sdks.sh python node

.PHONY: tracker-sdks-all
tracker-sdks-all: tracker-sdks ## the same also for web pages and Java
	@tools/scripts/tracker-sdks.sh browser java

.PHONY: spark
spark: setup ## install PySpark, and Java if it is missing, for tests of the warehouse
	@tools/scripts/servers.sh java
	@tools/scripts/python-tools.sh spark

.PHONY: test-python
test-python: build ## run only the Python tests
	@tools/scripts/test-python.sh

.PHONY: test-deploy
test-deploy: setup ## run only the checks of images, compose and the Helm chart
	@tools/scripts/test-deploy.sh

.PHONY: fuzz
fuzz: setup ## run every fuzz target for FUZZTIME (30s)
	@$(WITH_ENV) FUZZTIME=$(FUZZTIME) tools/scripts/fuzz.sh

.PHONY: lint
lint: setup tool-golangci-lint tool-actionlint ## run the linters, which also check the import directions between packages
	@echo "footfall: linters" >&2
	@$(WITH_ENV) golangci-lint run ./...
	@.venv/bin/buf lint
	@actionlint .github/workflows/*.yml
	@.venv/bin/check-jsonschema --quiet --builtin-schema vendor.gitlab-ci --data-transform gitlab-ci .gitlab-ci.yml
	@[ ! -d training ] || .venv/bin/ruff check training

.PHONY: fmt
fmt: setup tool-golangci-lint ## format Go, protobuf and Python
	@golangci-lint fmt ./...
	@.venv/bin/buf format --write
	@[ ! -d training ] || .venv/bin/ruff format training

.PHONY: generate
generate: setup ## generate code from messages/proto
	@tools/scripts/generate.sh

.PHONY: generate-check
generate-check: setup ## fail if the committed generated code is out of date
	@echo "footfall: comparing the generated code with its sources" >&2
	@tools/scripts/generate.sh --check

.PHONY: dashboards
dashboards: ## generate Grafana's dashboards (make test checks that they are up to date)
	@go run ./deploy/grafana/generate

.PHONY: tidy-check
tidy-check: ## fail if go.mod or go.sum is not tidy
	@{ for dir in . deploy/check internal/trackers/sdktest/go; do (cd $$dir && go mod tidy -diff) || exit; done; } || { echo "footfall: go.mod or go.sum is not tidy; run go mod tidy and commit" >&2; exit 1; }

.PHONY: lock
lock: ## resolve training/requirements*.in into the pinned requirements*.txt
	@tools/scripts/lock.sh

.PHONY: tool-golangci-lint
tool-golangci-lint:
	@tools/scripts/tool.sh $(GOLANGCI_LINT)

.PHONY: tool-actionlint
tool-actionlint:
	@tools/scripts/tool.sh $(ACTIONLINT)
