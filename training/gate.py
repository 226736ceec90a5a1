"""The gate: decides whether a new version of a model is better than the serving one.

Both score the newest weeks with known outcomes. The rows of one customer are correlated, so a bootstrap over
customers estimates how much of the difference is chance. A first version has to beat the best single feature. The
ranker always has to beat the formula, too.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from training import measures, ranking
from training.config import Gate, Model
from training.table import Table


@dataclass(frozen=True)
class Decision:
    """Whether a version is accepted, and why."""

    accepted: bool
    reason: str


def decide(
    model: Model, test: Table, new: NDArray[np.floating], old: NDArray[np.floating], rival: str, gate: Gate, seed: int
) -> Decision:
    """Compares two predictions for the same rows.

    Args:
        model: the model.
        test: the rows, with known labels.
        new: predictions of the new version, [n].
        old: predictions of the serving version or of another rival, [n].
        rival: name of `old`, for the reason.
        gate: number of draws, and the minimum improvement.
        seed: seed of the draws.
    """
    outcomes = test.labels[model.label]
    losses = [measures.losses(model.kind, outcomes, predicted) for predicted in (new, old)]
    measure = "absolute error" if model.kind == "amount" else "log-loss"
    compared = f"{measure} {losses[0].mean():.4f}, {rival} {losses[1].mean():.4f}"
    rows = f"{len(test):,} rows of {_period(test)}"
    return _judge(test.customer, losses[1] - losses[0], losses[1].mean(), compared, rows, gate, seed)


def decide_ranking(
    test: Table, new: NDArray[np.float64], old: NDArray[np.float64], rival: str, gate: Gate, seed: int
) -> Decision:
    """Compares the NDCG@10 of two orders of the same candidates, [cases]. See :func:`decide` for the arguments."""
    compared = f"NDCG@10 {new.mean():.4f}, {rival} {old.mean():.4f}"
    cases = f"{len(new):,} lists of {_period(test)}"
    return _judge(test.customer[ranking.starts(test)], new - old, old.mean(), compared, cases, gate, seed)


def _judge(
    customers: NDArray[np.int32],
    gains: NDArray[np.float64],
    before: float,
    compared: str,
    rows: str,
    gate: Gate,
    seed: int,
) -> Decision:
    mean, low, high = measures.interval(customers, gains, gate.draws, seed)
    min_gain = gate.min_gain * before
    if low <= 0:
        verdict = "not certainly above 0"
    elif mean < min_gain:
        verdict = f"above 0, but not worth a new version, which takes {min_gain:.4f}"
    else:
        verdict = "above 0"
    return Decision(
        accepted=bool(low > 0 and mean >= min_gain),  # numpy.bool_ is not JSON serializable
        reason=f"{compared}: improvement {mean:.4f} [{low:.4f}, {high:.4f}], {verdict}, on {rows}",
    )


def _period(rows: Table) -> str:
    return f"{rows.date(rows.day.min())} to {rows.date(rows.day.max())}"
