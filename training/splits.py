"""Splits of a history for training and for comparing models, and refusals of histories that are too short or too small.

The newest weeks with known outcomes are the test: on them a new version is compared with the serving one. Models learn
from all weeks before, except the weeks whose outcomes overlap the test. A tenth of the customers is held out to
choose the epoch and to calibrate, so that no week is lost for that.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from training.config import Model, Splits
from training.table import Table, TableError, draw, horizon

# The first rows have too little history. Dropping all 84 days that many features cover makes models
# worse: by .002 of log-loss for churn with 240 days of Complete Journey, and by .03 with 150.
WARM_UP = 28
# The minimum number of training weeks.
MIN_WEEKS = 4
# The share of the customers that is held out.
HELD_OUT = 0.1

# The test weeks of Complete Journey are fixed, so that results stay comparable: Sundays from 15 October to 17 December
# 2017.
COMPLETE_JOURNEY = (288, 351)


@dataclass(frozen=True)
class Split:
    """Training rows, validation rows (held-out customers in the same weeks), and test rows (the newest weeks)."""

    train: Table
    validate: Table
    test: Table


def split(table: Table, model: Model, options: Splits) -> Split:
    """Splits the rows whose label is known.

    Raises:
        TableError: if the history is too short, or has too few customers or outcomes. It names the requirement.
    """
    if model.label not in table.labels:
        raise TableError(f"the table has no label {model.label}: export it again with footfall features")
    days = horizon(model.label)
    known = ~np.isnan(table.labels[model.label])
    end = table.days
    if options.through:
        end = min(end, (options.through - table.first).days + 1)
        known &= table.day + days <= end

    if end > days and not known.any():
        raise TableError(f"{model.label} is unknown for all customers in {end} days: nothing can be learned from them")

    if table.source.startswith("completejourney") and not options.through:
        first, last = COMPLETE_JOURNEY
    else:
        last = int(table.day[known].max(initial=0))
        first = last - 7 * (options.test_weeks - 1)
    earlier = known & (table.day > WARM_UP) & (table.day <= first - days)
    if len(np.unique(table.day[earlier] // 7)) < MIN_WEEKS:
        needed = WARM_UP + 7 * MIN_WEEKS + days + 7 * options.test_weeks + days
        raise TableError(
            f"{end} days are too few for {model.label}, which is known after {days} days: "
            f"training needs {needed} days of history"
        )

    held_out = (draw(table.ids, "hold out") < HELD_OUT)[table.customer]
    result = Split(
        train=table.take(earlier & ~held_out),
        validate=table.take(earlier & held_out),
        test=table.take(known & (table.day >= first) & (table.day <= last)),
    )
    _check(result, model, options)
    return result


def _check(result: Split, model: Model, options: Splits) -> None:
    customers = len(np.unique(result.train.customer))
    if customers < options.min_customers:
        raise TableError(
            f"{customers} customers are too few to learn {model.label} from: training needs {options.min_customers}"
        )
    for rows, minimum, purpose in (
        (result.train, options.min_outcomes, "learn from"),
        (result.validate, 1, "calibrate with"),
        (result.test, options.min_outcomes, "compare models on"),
    ):
        outcomes = rows.labels[model.label]
        counts = [("known", len(rows))]
        if model.kind != "amount":
            counts = [("true", np.count_nonzero(outcomes == 1)), ("false", np.count_nonzero(outcomes == 0))]
        for value, count in counts:
            if count < minimum:
                raise TableError(
                    f"{model.label} is {value} in {count} of the {len(rows):,} rows to {purpose}: it takes {minimum}"
                )
