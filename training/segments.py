"""Names and descriptions of customer segments, for people in marketing.

K-means numbers its clusters at random. This module orders them by activity and names them by rules, so that a similar
segment gets the same name after each training.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from training.table import Table

# The features that segments consist of, in order.
FEATURES = (
    "recency_days",
    "visit_days_7",
    "visit_days_28",
    "visit_days_84",
    "log_spend_28",
    "log_spend_84",
    "gap_ewma",
    "overdue",
    "departments_28",
    "discount_share_84",
)

# Each rule has a name, a condition on the centroid, and a description. The first one whose condition is true names the
# segment.
RULES = (
    ("lapsed", lambda f: f["recency_days"] >= 56, "Have not come for two months or more."),
    (
        "lapsing",
        lambda f: f["recency_days"] >= 21 or f["visit_days_28"] < 1,
        "Have not come for some weeks; many are about to be lost.",
    ),
    ("frequent regulars", lambda f: f["visit_days_84"] >= 24, "Come twice a week or more."),
    ("weekly regulars", lambda f: f["visit_days_84"] >= 12, "Come once or twice a week."),
    ("occasional shoppers", lambda f: f["visit_days_84"] >= 4, "Come a few times a month at most."),
    ("rare shoppers", lambda f: True, "Come now and then."),
)

# Two segments with the same name get the adjectives of the feature in which they differ most.
CONTRASTS = (
    ("log_spend_84", "high-spending", "low-spending"),
    ("discount_share_84", "bargain-seeking", "full-price"),
    ("departments_28", "all-round", "few-aisle"),
)


@dataclass(frozen=True)
class Segment:
    """A segment: its number in the model's output, its name and its description."""

    id: int
    name: str
    description: str


def order(centroids: NDArray[np.floating]) -> NDArray[np.intp]:
    """Returns the indices that sort centroids [k, 10], in the features' units, by activity, the most active first."""
    visits = centroids[:, FEATURES.index("visit_days_84")]
    recency = centroids[:, FEATURES.index("recency_days")]
    return np.lexsort((recency, -visits))


def names(centroids: NDArray[np.floating], scale: NDArray[np.floating]) -> list[str]:
    """Returns a unique name for each centroid.

    Args:
        centroids: [k, 10], in the features' units.
        scale: standard deviations of the features, [10], which make their differences comparable.
    """
    plain = [_rule(c)[0] for c in centroids]
    unique = list(plain)
    for name in set(plain):
        group = [i for i, other in enumerate(plain) if other == name]
        if len(group) == 2:
            unique[group[0]], unique[group[1]] = _distinguish(name, centroids[group[0]], centroids[group[1]], scale)
        elif len(group) > 2:
            spend = FEATURES.index("log_spend_84")
            by_spend = sorted(group, key=lambda i: (-centroids[i, spend], i))
            for place, i in enumerate(by_spend, start=1):
                unique[i] = f"{name} {place}"
    return unique


def _distinguish(
    name: str, one: NDArray[np.floating], other: NDArray[np.floating], scale: NDArray[np.floating]
) -> tuple[str, str]:
    def difference(contrast: tuple[str, str, str]) -> float:
        i = FEATURES.index(contrast[0])
        return float(abs(one[i] - other[i]) / max(scale[i], 1e-9))

    feature, high, low = max(CONTRASTS, key=difference)
    i = FEATURES.index(feature)
    return (f"{high} {name}", f"{low} {name}") if one[i] >= other[i] else (f"{low} {name}", f"{high} {name}")


def describe(centroid: NDArray[np.floating], rows: Table, share: float) -> str:
    """Describes a segment with the medians of its customers.

    Args:
        centroid: centroid of the segment, [10], in the features' units.
        rows: snapshots of the segment, at least one.
        share: share of all customers, from 0 to 1.
    """
    typical = _by_name(np.median(rows.columns(FEATURES), axis=0))
    parts = [_rule(centroid)[2], f"{share:.0%} of customers;"]
    if typical["recency_days"] >= 83.5:
        parts.append("no purchase in the last twelve weeks.")
    else:
        parts.append(
            f"last seen {_days(typical['recency_days'])} ago, "
            f"{_count(typical['visit_days_84'], 'shopping day')} in twelve weeks, usually "
            f"{_days(typical['gap_ewma'])} apart, {_money(np.expm1(typical['log_spend_84']))} spent in that time."
        )
    for label, words in (("purchase_7d", "buy within a week"), ("churn_28d", "stay away for the next four weeks")):
        known = rows.labels[label][~np.isnan(rows.labels[label])]
        if len(known):
            parts.append(f"{known.mean():.0%} {words}.")
    return " ".join(parts)


def _rule(centroid: NDArray[np.floating]) -> tuple[str, Callable[[dict[str, float]], bool], str]:
    features = _by_name(centroid)
    return next(rule for rule in RULES if rule[1](features))


def _by_name(row: NDArray[np.floating]) -> dict[str, float]:
    return dict(zip(FEATURES, row.tolist(), strict=True))


def _days(days: float) -> str:
    return _count(max(days, 1), "day") if days < 28 else _count(days / 7, "week")


def _count(number: float, thing: str) -> str:
    rounded = round(number)
    return f"{rounded} {thing}" if rounded == 1 else f"{rounded} {thing}s"


def _money(amount: float) -> str:
    """Rounds an amount to two digits. It has no currency, since that depends on the data."""
    step = 10 ** max(0, len(str(int(amount))) - 2)
    return f"{round(amount / step) * step:,}"
