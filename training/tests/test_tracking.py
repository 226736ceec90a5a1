"""Tests of the records in MLflow, which is in an environment of its own."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from training import config, tracking
from training.pipeline import Result

LAB = Path(__file__).parents[2] / ".tools" / "lab" / "bin" / "python"

RECORD = """
import sys
from pathlib import Path
import mlflow
from training import config, tracking
from training.pipeline import Result

uri = "sqlite:///data/mlflow.db"
settings = config.load(changes={"mlflow.tracking_uri": uri})
result = Result("churn_risk", True, ["better"], None, {"auc": .88}, {"auc": .87}, {"rows": 5})
tracking.record(settings, settings.models["churn_risk"], result, Path(sys.argv[1]))
(run,) = mlflow.search_runs(experiment_names=["footfall"], output_format="list")
assert run.data.metrics == {"auc": .88, "champion_auc": .87}, run.data.metrics
assert run.data.params["schedule.epochs"], run.data.params
assert run.data.tags["accepted"] == "True" and run.data.tags["data.rows"] == "5", run.data.tags
assert [f.path for f in mlflow.artifacts.list_artifacts(run_id=run.info.run_id)] == ["model"]
"""


def test_training_works_without_mlflow(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    settings = config.load()
    tracking.record(settings, settings.models["churn_risk"], Result("churn_risk", accepted=True, reasons=[]), tmp_path)
    assert not list(tmp_path.iterdir())


@pytest.mark.skipif(os.environ.get("FOOTFALL_HEAVY") != "1", reason="it needs MLflow: make test-all SUITE=training")
def test_a_training_becomes_a_run(tmp_path: Path) -> None:
    (tmp_path / "model").mkdir()
    (tmp_path / "model" / "model.yaml").write_text("name: churn_risk\n")
    command = [LAB, "-c", RECORD, tmp_path / "model"]
    environment = {"PYTHONPATH": str(Path(__file__).parents[2]), "PATH": "/usr/bin:/bin"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    # Everything is below the folder of the database.
    assert sorted(p.name for p in tmp_path.iterdir()) == ["data", "model"]
