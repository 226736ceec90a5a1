"""Fixtures: an artificial table from which models can learn."""

from __future__ import annotations

import datetime

import numpy as np
import pyarrow as pa
import pytest

from training import config
from training.segments import FEATURES
from training.splits import Split, split
from training.table import SEQUENCE_DAYS, Table, of_arrow

LABELS = {"purchase_7d": 7, "churn_28d": 28, "redeem_28d": 28}


def arrow(customers: int = 80, seed: int = 1) -> pa.Table:
    """Makes an export of weekly snapshots for the days of Complete Journey, as an Arrow table.

    There are five kinds of customers, from frequent to lapsed, on which the labels depend. Labels are null if the year
    ends before they are known.
    """
    random = np.random.default_rng(seed)
    days = np.arange(85, 366, 7)
    columns: dict[str, list] = {name: [] for name in ("customer_id", "day", "date", *FEATURES, "sequence", *LABELS)}
    for day in days:
        for customer in range(customers):
            kind = customer % 5
            rate = (0.5, 0.2, 0.1, 0.03, 0.005)[kind]
            visits = random.binomial(84, rate)
            recency = min(84.0, random.exponential(1 / rate))
            gap = min(84.0, 1 / rate * random.uniform(0.8, 1.2))
            features = (
                recency,
                float(random.binomial(7, rate)),
                visits / 3,
                float(visits),
                np.log1p(visits * 10.0),
                np.log1p(visits * 30.0),
                gap,
                min(20.0, recency / gap),
                float(min(visits, random.integers(1, 12))),
                random.uniform(0, 0.4),
            )
            columns["customer_id"].append(str(customer))
            columns["day"].append(day)
            columns["date"].append(str(datetime.date(2017, 1, 1) + datetime.timedelta(days=int(day) - 1)))
            for name, value in zip(FEATURES, features, strict=True):
                columns[name].append(value)
            ages = np.sort(random.uniform(0, 84, SEQUENCE_DAYS))[::-1] * (1 - rate)
            sequence = np.column_stack([ages, np.full(10, gap), np.full(10, 3.0), np.full(10, 4.0), np.full(10, 0.1)])
            columns["sequence"].append(sequence.reshape(-1).tolist())
            buys = random.random() < 1 - (1 - rate) ** 7
            columns["purchase_7d"].append(bool(buys) if day + 7 <= 365 else None)
            columns["churn_28d"].append(bool(random.random() < (1 - rate) ** 28) if day + 28 <= 365 else None)
            columns["redeem_28d"].append(None)
    types = {"customer_id": pa.string(), "day": pa.int32(), "date": pa.string(), "sequence": pa.list_(pa.float64())}
    types |= dict.fromkeys(LABELS, pa.bool_()) | dict.fromkeys(FEATURES, pa.float64())
    return pa.table({name: pa.array(values, type=types[name]) for name, values in columns.items()})


@pytest.fixture(scope="session")
def export() -> pa.Table:
    """An export as an Arrow table."""
    return arrow()


@pytest.fixture(scope="session")
def rows(export: pa.Table) -> Table:
    """The export as a Table."""
    return of_arrow(export)


# The artificial table is small.
SPLITS = config.Splits(min_customers=20, min_outcomes=5)


@pytest.fixture(scope="session")
def parts(rows: Table) -> Split:
    """The rows for training, validation and test."""
    return split(rows, config.load().models["purchase_prediction"], SPLITS)
