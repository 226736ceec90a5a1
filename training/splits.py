"""Splits of a history for training and for comparing models, and refusals of histories that are too short or too small.

The newest weeks with known outcomes are the test: on them a new version is compared with the serving one. Models learn
from all weeks before, except the weeks whose outcomes overlap the test. A tenth of the customers is held out to
choose the epoch and to calibrate, so that no week is lost for that.

With a period of months, the overlapping weeks would be the newer half of the history. Then a fifth of the customers,
always the same ones, is the test, and models learn from all weeks of the others.
"""

from __future__ import annotations

import math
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
# Labels with a longer period, in days, are tested on a share of the customers instead of on later weeks.
MAX_GAP = 28
TESTED = 0.2
# Their rows must span this share of a period, or the model has seen nobody who was away for long.
MIN_SPAN = 0.8

# The test weeks of Complete Journey are fixed, so that results stay comparable: Sundays from 15 October to 17 December
# 2017.
COMPLETE_JOURNEY = (288, 351)
# The ranker's begin a week earlier, so that it has seen no order of the days on which recommendations are benchmarked.
COMPLETE_JOURNEY_RANKER = (280, 351)


@dataclass(frozen=True)
class Split:
    """Training rows, validation rows (held-out customers in the same weeks), and test rows (of the newest weeks)."""

    train: Table
    validate: Table
    test: Table


def split(table: Table, model: Model, options: Splits) -> Split:
    """Splits the rows whose label is known.

    Raises:
        TableError: if the history is too short, or has too few customers or outcomes. It names the requirement.
    """
    label = table.label(model.label)
    days = horizon(label)
    known = ~np.isnan(table.labels[label])
    end = table.days
    if options.through:
        end = min(end, (options.through - table.first).days + 1)
        known &= table.day + days <= end

    if end > days + 7 and not known.any():
        raise TableError(f"{label} is unknown for all customers in {end} days: nothing can be learned from them")

    number = draw(table.ids, "hold out")[table.customer]
    last = int(table.day[known].max(initial=0))
    learn = known & (table.day > WARM_UP)
    if days > MAX_GAP:
        needed = days + max(math.ceil(MIN_SPAN * days), WARM_UP + 7 * MIN_WEEKS)
        if label.startswith("churn_"):
            needed = max(needed, math.ceil(options.churn_periods * days))
        enough = end >= needed
        test = learn & (number >= 1 - TESTED) & (table.day > last - max(days, 7 * options.test_weeks))
        learn &= number < 1 - TESTED
    else:
        first = last - 7 * (options.test_weeks - 1)
        if table.source.startswith("completejourney") and not options.through:
            first, last = COMPLETE_JOURNEY_RANKER if model.kind == "relevance" else COMPLETE_JOURNEY
        test = known & (table.day >= first) & (table.day <= last)
        learn &= table.day <= first - days
        needed = WARM_UP + 7 * MIN_WEEKS + days + 7 * options.test_weeks + days
        enough = len(np.unique(table.day[learn] // 7)) >= MIN_WEEKS
    if not enough:
        shorter = ", or set shorter horizons (forecasts.cycle_days, forecasts.horizon_days)" if days > MAX_GAP else ""
        raise TableError(
            f"{end} days are too few for {label}, which is known after {days} days: "
            f"training needs {needed} days of history; import older orders or wait until {table.date(needed)}{shorter}"
        )

    held_out = number < HELD_OUT
    result = Split(train=table.take(learn & ~held_out), validate=table.take(learn & held_out), test=table.take(test))
    _check(result, model.model_copy(update={"label": label}), options)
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
            counts = [("true", np.count_nonzero(outcomes > 0)), ("false", np.count_nonzero(outcomes == 0))]
        for value, count in counts:
            if count < minimum:
                raise TableError(
                    f"{model.label} is {value} in {count} of the {len(rows):,} rows to {purpose}: it takes {minimum}"
                )
