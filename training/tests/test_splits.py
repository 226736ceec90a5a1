"""Tests of the splits by time, and of refusals."""

from __future__ import annotations

import dataclasses
import datetime

import numpy as np
import pytest

from training import config
from training.config import Splits
from training.splits import split
from training.table import Table, TableError
from training.tests.conftest import SPLITS

MODELS = config.load().models


def history(days: int, customers: int = 300, long: int = 28) -> Table:
    """Makes weekly snapshots of a history of some days, whose labels are random."""
    random = np.random.default_rng(1)
    sundays = np.arange(7, days + 1, 7, dtype=np.int32)
    day = np.repeat(sundays, customers)
    return Table(
        customer=np.tile(np.arange(customers, dtype=np.int32), len(sundays)),
        ids=np.array([f"{i:05}" for i in range(customers)], dtype=object),
        day=day,
        names=("x",),
        features=np.zeros((len(day), 1), dtype=np.float32),
        sequence=np.zeros((len(day), 10, 5), dtype=np.float32),
        labels={
            "purchase_7d": np.where(day + 7 <= days, random.random(len(day)) < 0.5, np.nan),
            f"churn_{long}d": np.where(day + long <= days, random.random(len(day)) < 0.2, np.nan),
        },
        first=datetime.date(2026, 1, 5),
        days=days,
    )


@pytest.mark.parametrize("days", [180, 365, 3 * 365])
@pytest.mark.parametrize(("name", "horizon"), [("purchase_prediction", 7), ("churn_risk", 28)])
def test_all_of_the_history_is_used(days: int, name: str, horizon: int) -> None:
    rows = history(days)
    parts = split(rows, MODELS[name], Splits())
    # The test has the newest four weeks with known outcomes, and no label of a training row reaches into it.
    newest = (days - horizon) // 7 * 7
    assert sorted(set(parts.test.day)) == [newest - 21, newest - 14, newest - 7, newest]
    assert parts.train.day.max() == newest - 21 - horizon
    assert parts.train.day.min() == 35
    # Customers of the validation are not in the training, but in the same weeks.
    assert not set(parts.train.customer) & set(parts.validate.customer)
    assert set(parts.train.day) == set(parts.validate.day)
    assert len(parts.validate) / len(parts.train) == pytest.approx(0.11, abs=0.04)


@pytest.mark.parametrize(("name", "needed"), [("purchase_prediction", 98), ("churn_risk", 140)])
def test_a_short_history_is_refused_until_it_suffices(name: str, needed: int) -> None:
    with pytest.raises(TableError) as error:
        split(history(40), MODELS[name], Splits())
    label = history(40).label(MODELS[name].label)
    assert str(error.value) == (
        f"40 days are too few for {label}, which is known after {label[-3:-1].strip('_')} days: "
        f"training needs {needed} days of history; import older orders or wait until {history(40).date(needed)}"
    )
    assert len(split(history(needed), MODELS[name], Splits()).train)


@pytest.mark.parametrize(("days", "long"), [(546, 182), (328, 182), (1095, 364)])
def test_long_periods_are_tested_on_other_customers(days: int, long: int) -> None:
    options = Splits(churn_periods=1)
    parts = split(history(days, long=long), MODELS["churn_risk"], options)
    newest = (days - long) // 7 * 7
    assert (parts.train.day.min(), parts.train.day.max(), parts.test.day.max()) == (35, newest, newest)
    assert parts.test.day.min() == max(35, newest - long + 7)
    tested = set(parts.test.customer)
    assert len(tested) / 300 == pytest.approx(0.2, abs=0.05)
    assert not tested & (set(parts.train.customer) | set(parts.validate.customer))
    # An earlier version has not learned from them either.
    assert not tested & set(split(history(2 * long, long=long), MODELS["churn_risk"], options).train.customer)


@pytest.mark.parametrize("days", [100, 327])
def test_long_periods_need_a_long_history(days: int) -> None:
    with pytest.raises(TableError) as error:
        split(history(days, long=182), MODELS["churn_risk"], Splits(churn_periods=1))
    assert str(error.value) == (
        f"{days} days are too few for churn_182d, which is known after 182 days: training needs 328 days of history; "
        "import older orders or wait until 2026-11-28, "
        "or set shorter horizons (forecasts.cycle_days, forecasts.horizon_days)"
    )


def test_churn_needs_a_longer_history_to_be_calibrated() -> None:
    with pytest.raises(TableError, match="training needs 510 days of history"):
        split(history(509, long=182), MODELS["churn_risk"], Splits())
    assert len(split(history(510, long=182), MODELS["churn_risk"], Splits()).train)


def test_a_history_can_end_earlier() -> None:
    # Day 180 is 3 July.
    rows = history(400)
    parts = split(rows, MODELS["churn_risk"], Splits(through=datetime.date(2026, 7, 3)))
    want = split(history(180), MODELS["churn_risk"], Splits())
    for got, part in ((parts.train, want.train), (parts.test, want.test)):
        assert sorted(set(got.day)) == sorted(set(part.day))


def test_few_customers_and_outcomes_are_refused() -> None:
    rows = history(400, customers=60)
    with pytest.raises(TableError, match=r"5. customers are too few to learn churn_28d from: training needs 100"):
        split(rows, MODELS["churn_risk"], Splits())
    rows = history(400)
    rare = dataclasses.replace(rows, labels={"churn_28d": np.where(rows.customer == 7, 1.0, 0.0)})
    with pytest.raises(TableError, match=r"churn_28d is true in .. of the .* rows to learn from: it takes 50"):
        split(rare, MODELS["churn_risk"], Splits())
    # Coupons are redeemed only in shops with campaigns.
    never = dataclasses.replace(rows, labels={"churn_28d": np.full(len(rows), np.nan)})
    with pytest.raises(TableError, match=r"churn_28d is unknown for all customers in 400 days"):
        split(never, MODELS["churn_risk"], Splits())
    with pytest.raises(TableError, match="the table has no label purchase, only churn_28d: export it again"):
        split(rare, MODELS["purchase_prediction"], Splits())


def test_complete_journey_has_fixed_test_weeks(rows: Table) -> None:
    named = dataclasses.replace(rows, source="completejourney, sha256:1")
    parts = split(named, MODELS["churn_risk"], SPLITS)
    assert (parts.test.day.min(), parts.test.day.max()) == (288, 337)
    assert (parts.train.day.min(), parts.train.day.max()) == (85, 260)
