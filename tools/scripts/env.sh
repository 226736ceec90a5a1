#!/usr/bin/env bash
# Prints the environment that `go build`, `go test` and editors need to link TensorFlow, as shell exports:
#
#	eval "$(make -s env)"
#
# The compiler and the linker read where the library is. Flags for Go would do the same, but they belong to the key of every package in Go's cache:
# the build of an image, which has other paths, would compile all of them again.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
tensorflow=$root/.venv/tensorflow

[ -e "$root/.venv/ready" ] || die ".venv is missing or incomplete: run make setup"
wheel=$(cat "$tensorflow/wheel")

printf 'export CGO_ENABLED=1\n'
printf 'export GOFLAGS=%q\n' "$("$root/tools/scripts/goflags.sh")"
printf 'export C_INCLUDE_PATH=%q\n' "$tensorflow/include"
printf 'export LIBRARY_PATH=%q\n' "$tensorflow/lib"
printf 'export LD_RUN_PATH=%q\n' "$wheel"
# Python with the locked packages, for Go tests that compare results with it.
printf 'export FOOTFALL_PYTHON=%q\n' "$root/.venv/bin/python"
# Python with a client of the Open Inference Protocol, if `make oip-client` has installed it.
[ ! -e "$root/.tools/oip-client/ready" ] || printf 'export FOOTFALL_OIP_PYTHON=%q\n' "$root/.tools/oip-client/bin/python"
# Python with the SDKs of trackers, if `make tracker-sdks` has installed them.
[ ! -e "$root/.tools/trackers/ready" ] || printf 'export FOOTFALL_TRACKERS_PYTHON=%q\n' "$root/.tools/trackers/bin/python"
# The same for PySpark and `make spark`.
[ ! -e "$root/.tools/spark/ready" ] || printf 'export FOOTFALL_SPARK_PYTHON=%q\n' "$root/.tools/spark/bin/python"
# The same for tea-tasting and `make tea-tasting`.
[ ! -e "$root/.tools/tea-tasting/ready" ] || printf 'export FOOTFALL_TEA_PYTHON=%q\n' "$root/.tools/tea-tasting/bin/python"
