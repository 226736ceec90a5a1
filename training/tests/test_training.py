"""Tests of the stages and of the command, with a small table."""

from __future__ import annotations

import dataclasses
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from training import __main__ as command
from training import config, contract, pipeline, store
from training.splits import split
from training.table import Table

# Few epochs, and limits that fit the small table.
QUICK = {
    "splits.min_customers": 20,
    "splits.min_outcomes": 5,
    **{f"models.{name}.schedule": {"epochs": 2, "rate": 1e-2, "batch": 128} for name in config.load().models},
}


@pytest.fixture(scope="module")
def source(export: pa.Table, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The small table as a file."""
    path = tmp_path_factory.mktemp("source") / "features.parquet"
    pq.write_table(export, path)
    return path


def test_models_are_trained_compared_and_written(source: Path, rows: Table, tmp_path: Path) -> None:
    settings = config.load(changes={**QUICK, "source": str(source)})
    lines: list[str] = []
    names = ["purchase_prediction", "customer_segmentation"]
    results = list(pipeline.run(settings, names, {}, tmp_path, lines.append))
    assert [r.model for r in results] == names
    assert lines[1].startswith("3,280 rows of 80 customers from 2017-03-26 to")
    for result in results:
        assert result.evaluation["auc"] > 0.7, result.model
        assert result.champion is None
        assert (result.folder is not None) == result.accepted
    accepted = next(r for r in results if r.accepted)
    document = contract.read(accepted.folder)
    assert document["evaluation"]["first_day"] == 337
    # The evaluation matches the scores of the written model on the test rows.
    model = pipeline.bind(settings.models[accepted.model], rows)
    parts = split(rows, model, settings.splits)
    scores = store.predict(accepted.folder, model.label, parts.train, parts.test)
    outcomes = parts.test.labels[model.label]
    loss = -np.mean(np.log(np.where(outcomes == 1, scores, 1 - scores)))
    assert document["evaluation"]["log_loss"] == pytest.approx(loss, abs=1e-4)

    # The same model again is not better than itself.
    (again,) = pipeline.run(settings, [model.name], {model.name: accepted.folder}, tmp_path, lines.append)
    assert (again.accepted, again.folder) == (False, None)
    assert again.champion["log_loss"] == pytest.approx(again.evaluation["log_loss"], abs=1e-6)
    assert "version 1" in again.reasons[0]

    # After the horizon has changed, the serving version answers another question.
    document["outputs"][0]["name"] = "purchase_56d"
    contract.write(accepted.folder, document)
    (again,) = pipeline.run(settings, [model.name], {model.name: accepted.folder}, tmp_path, lines.append)
    assert (again.accepted, again.champion, again.label) == (True, None, "purchase_7d")
    assert again.reasons[1] == "version 1 predicts purchase_56d, not purchase_7d, so it is no rival"


def test_models_follow_the_horizons(rows: Table) -> None:
    names = ("visit_rate_7", "visit_days_84", "visit_days_365", "log_away", "opens_365")
    slow = dataclasses.replace(rows, names=names, labels={"purchase_56d": rows.day, "churn_182d": rows.day})
    model = config.load().models["churn_risk"]
    bound = pipeline.bind(model, slow)
    assert (bound.label, bound.inputs) == ("churn_182d", names[1:])
    assert bound.description == "Probability that a customer buys nothing within the 182 days that follow."
    bound = pipeline.bind(model, dataclasses.replace(rows, names=names))
    assert (bound.label, bound.inputs) == ("churn_28d", ("visit_rate_7", "visit_days_84", "log_away", "opens_365"))
    assert slow.resolve(("visit_rate_7",)) == ("visit_rate_7",), "a feature that is named is always used"


def test_a_model_that_cannot_be_trained_does_not_stop_the_others(source: Path, tmp_path: Path) -> None:
    changes = {"models.redemption": {"description": "x", "label": "redeem_28d"}, **QUICK, "source": str(source)}
    settings = config.load(changes=changes)
    results = list(pipeline.run(settings, ["redemption", "customer_segmentation"], {}, tmp_path, lambda _: None))
    assert [r.model for r in results] == ["redemption", "customer_segmentation"]
    assert not results[0].accepted
    assert results[0].evaluation == {}
    assert results[1].evaluation


def test_stages_run_one_at_a_time(source: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    options = ["customer_segmentation", "--work", str(tmp_path / "work"), "--out", str(tmp_path / "models")]
    options += [text for key, value in QUICK.items() for text in ("--set", f"{key}={value}")]
    assert command.main(["evaluate", *options]) == 1
    assert "features.parquet: there is no such file" in capsys.readouterr().err
    (tmp_path / "work").mkdir()
    (tmp_path / "work" / "features.parquet").symlink_to(source)
    assert command.main(["package", *options]) == 1
    assert "run python -m training evaluate customer_segmentation" in capsys.readouterr().out
    for stage in ("train", "evaluate", "package", "package"):
        assert command.main([stage, *options]) == 0, stage
    assert "customer_segmentation: written to" in capsys.readouterr().out
    assert sorted(command.newest(tmp_path / "models")) == ["customer_segmentation"]
    assert command.newest(tmp_path / "models")["customer_segmentation"].name == "2"


def test_errors_of_the_command_have_one_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    for argv, message in (
        (["--source", "none.parquet"], "none.parquet: there is no such file"),
        (["--set", "footfall=bin/none"], "bin/none is missing: run make build"),
        (["--set", "footfall=/bin/false"], "/bin/false features completejourney --out build/training/features.parquet"),
        (["--set", "sead=1"], f"{config.DEFAULT}: sead is not a key of the configuration"),
        (["all", "churn"], "churn is not a model of the configuration"),
    ):
        assert command.main(argv) == 1
        error = capsys.readouterr().err
        assert error.startswith(f"training: {message}")
        assert error.count("\n") == 1
    with pytest.raises(SystemExit, match="2"):
        command.main(["--version", "0"])
