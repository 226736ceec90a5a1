#!/usr/bin/env bash
# Runs the linter, the formatter's check and the tests of the Python code.
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

[ -d training ] || exit 0
say "Python: ruff and pytest"
.venv/bin/ruff check training python
.venv/bin/ruff format --check training python
PYTHONPATH=python/src .venv/bin/python -m pytest -q python || die "tests of the Python client failed (above)"
TF_CPP_MIN_LOG_LEVEL=2 .venv/bin/python -m pytest -q training || die "Python tests failed (above)"
