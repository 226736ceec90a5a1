"""The gate: decides whether a new version of a model is better than the serving one.

Both score the newest weeks with known outcomes. The rows of one customer are correlated, so a bootstrap over
customers estimates how much of the difference is chance. A first version has to beat the best single feature.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from training import measures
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
    mean, low, high = measures.interval(test.customer, losses[1] - losses[0], gate.draws, seed)
    min_gain = gate.min_gain * losses[1].mean()
    if low <= 0:
        verdict = "not certainly above 0"
    elif mean < min_gain:
        verdict = f"above 0, but not worth a new version, which takes {min_gain:.4f}"
    else:
        verdict = "above 0"
    measure = "absolute error" if model.kind == "amount" else "log-loss"
    return Decision(
        accepted=bool(low > 0 and mean >= min_gain),  # numpy.bool_ is not JSON serializable
        reason=f"{measure} {losses[0].mean():.4f}, {rival} {losses[1].mean():.4f}: improvement {mean:.4f} "
        f"[{low:.4f}, {high:.4f}], {verdict}, on {len(test):,} rows of "
        f"{test.date(test.day.min())} to {test.date(test.day.max())}",
    )
