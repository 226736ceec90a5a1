#!/usr/bin/env bash
# Installs Python packages that only some tests need into environments of their own, below .tools:
#
#	tools/scripts/python-tools.sh oip-client    Triton's client of the Open Inference Protocol
#	tools/scripts/python-tools.sh trackers      SDKs of trackers, which make tracker-sdks installs
#	tools/scripts/python-tools.sh tea-tasting   the library with which a test compares the report lift
#	tools/scripts/python-tools.sh spark         PySpark, which needs Java, too
#	tools/scripts/python-tools.sh client        the Python client, its dependencies, mypy and pytest
#	tools/scripts/python-tools.sh lab           JupyterLab, Matplotlib, MLflow and DVC; it also sees the packages of .venv and of the checkout
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$root"

name=${1-}
case $name in
oip-client) title="a client of the Open Inference Protocol (60 MB" lock=training/requirements-oip.txt build=() ;;
trackers) title="SDKs of trackers for Python (20 MB" lock=training/requirements-trackers.txt build=() ;;
tea-tasting) title="tea-tasting (350 MB" lock=training/requirements-tea.txt build=() ;;
client) title="the dependencies of the Python client (150 MB" lock=training/requirements-client.txt build=() ;;
# There is no wheel of PySpark.
spark) title="PySpark (450 MB" lock=training/requirements-spark.txt build=(--no-binary=pyspark) ;;
# There is no wheel of antlr4-python3-runtime.
lab) title="JupyterLab, Matplotlib, MLflow and DVC (500 MB" lock=training/requirements-lab.txt build=(--no-binary=antlr4-python3-runtime) ;;
*) die "tools/scripts/python-tools.sh: ${name:-no name} is unknown: use oip-client, trackers, client, tea-tasting, spark or lab" ;;
esac
dir=.tools/$name

install() {
	say "installing $title, once)"
	# The same interpreter as .venv, and its pip: a second one takes half of the time.
	.venv/bin/python -m venv --without-pip "$dir"
	.venv/bin/python -m pip --python "$dir/bin/python" install --quiet --disable-pip-version-check --no-input \
		--require-hashes --only-binary=:all: "${build[@]}" --no-deps --requirement "$lock" >&2 ||
		die "pip could not install $lock (see above): check the network and the disk, then run the same command again"
}

install_once "$dir" "$lock" bin/python

case $name in
# pip also checks that the environment meets the client's dependencies.
client) .venv/bin/python -m pip --python "$dir/bin/python" install --quiet --disable-pip-version-check --no-index --no-build-isolation ./python >&2 ;;
lab)
	shared=$(.venv/bin/python -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
	printf '%s\n' "$shared" "$root/python/src" "$root" >"$(echo "$dir"/lib/python*/site-packages)/venv.pth"
	;;
esac
