"""Tests of fitting and evaluating single models, with a small table."""

from __future__ import annotations

import dataclasses
import os
from pathlib import Path

import numpy as np
import pytest

from training import catalog, config, contract, store
from training.config import Model
from training.splits import Split, split
from training.table import Table
from training.tests.conftest import SPLITS

QUICK = {"schedule": config.Schedule(epochs=3, rate=1e-2, batch=128)}


@pytest.fixture(scope="module")
def wider(rows: Table) -> Table:
    """The small table with the time away, and with next orders that depend on what customers spend."""
    away = np.log1p(rows.features[:, :1])
    spend = np.expm1(rows.columns(("log_spend_84",))[:, 0].astype(np.float64)) / 20
    orders = np.where(rows.labels["churn_28d"] == 0, spend + 1, np.nan)
    return dataclasses.replace(
        rows,
        names=(*rows.names, "log_away"),
        features=np.hstack([rows.features, away]),
        labels={**rows.labels, "next_order_28d": orders},
    )


def fitted(model: Model, table: Table, folder: Path) -> tuple[Split, catalog.Evaluation]:
    parts = split(table, model, SPLITS)
    facts = catalog.fit(model, parts.train, parts.validate, folder, seed=3)
    contract.write(folder, contract.describe(model, folder, parts.train, facts, [], seed=3))
    return parts, catalog.evaluate(model, folder, parts.train, parts.validate, parts.test)


@pytest.mark.skipif(os.environ.get("FOOTFALL_HEAVY") != "1", reason="it trains for long: make test-all SUITE=training")
def test_a_probability_falls_with_the_time_away_for_years(wider: Table, tmp_path: Path) -> None:
    model = Model(name="m", description="x", label="purchase_7d", inputs=("sequence", *wider.names), **QUICK)
    parts, evaluation = fitted(model, wider, tmp_path / "m")
    assert evaluation.figures["auc"] > 0.75
    low, high = (evaluation.figures[f"auc_above_lightgbm_{end}"] for end in ("low", "high"))
    assert low <= evaluation.figures["auc_above_lightgbm"] <= high

    lapsed = parts.train.take(parts.train.columns(("recency_days",))[:, 0] >= 84)
    tensors = {name: np.repeat(rows[:1], 3, axis=0) for name, rows in lapsed.tensors(model.inputs).items()}
    tensors["features"][:, -1] = np.log1p([365, 1200, 3650])
    one, three, ten = store.score(tmp_path / "m", tensors)
    odds = [p / (1 - p) for p in (one, three, ten)]
    assert odds[0] / odds[1] == pytest.approx(1201 / 366, rel=0.01)
    assert odds[0] / odds[2] == pytest.approx(3651 / 366, rel=0.01)


@pytest.mark.skipif(os.environ.get("FOOTFALL_HEAVY") != "1", reason="it trains: make test-all SUITE=training")
def test_an_amount_is_compared_by_absolute_error(wider: Table, tmp_path: Path) -> None:
    model = Model(name="m", description="x", kind="amount", label="next_order_28d", inputs=("log_spend_*",), **QUICK)
    model = model.model_copy(update={"inputs": wider.resolve(model.inputs)})
    parts, evaluation = fitted(model, wider, tmp_path / "m")
    outcomes = parts.test.labels["next_order_28d"]
    constant = np.abs(outcomes - np.median(outcomes)).mean()
    assert evaluation.figures["absolute_error"] < constant / 2
    assert {"lightgbm_absolute_error", "logistic_absolute_error", "single_absolute_error"} < evaluation.figures.keys()
    assert (evaluation.predicted["model"] >= 0).all()
