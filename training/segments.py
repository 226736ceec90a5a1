"""Names and descriptions of customer segments, for people in marketing.

K-means numbers its clusters at random. This module orders them by activity and names them by rules, so that a similar
segment gets the same name after each training.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from training.table import Table, horizon

# The values of features by name.
Values = dict[str, float]
# A name, a condition on the centroid, and a description.
Rule = tuple[str, Callable[[Values], bool], str]


@dataclass(frozen=True)
class Scale:
    """What segments consist of and how they are named, which depends on how often a shop's customers buy.

    Attributes:
        features: the inputs of the model, in order.
        visits: the feature that orders segments.
        away: the feature that orders segments with equal visits.
        rules: the first rule whose condition is true names a segment.
        contrasts: a feature, and adjectives for high and low values. Two segments with the same name get the
            adjectives of the feature in which they differ most. The first one is the spend.
        habits: describes the medians of a segment.
    """

    features: tuple[str, ...]
    visits: str
    away: str
    rules: tuple[Rule, ...]
    contrasts: tuple[tuple[str, str, str], ...]
    habits: Callable[[Values], str]

    def by_name(self, row: NDArray[np.floating]) -> Values:
        """Returns the values of a row [features] by name."""
        return dict(zip(self.features, row.tolist(), strict=True))

    def rule(self, centroid: NDArray[np.floating]) -> Rule:
        """Returns the rule that names a centroid [features]."""
        values = self.by_name(centroid)
        return next(rule for rule in self.rules if rule[1](values))


def _weekly_habits(f: Values) -> str:
    if f["recency_days"] >= 83.5:
        return "no purchase in the last twelve weeks."
    return (
        f"last seen {_days(f['recency_days'])} ago, {_count(f['visit_days_84'], 'shopping day')} in twelve weeks, "
        f"usually {_days(f['gap_ewma'])} apart, {_money(np.expm1(f['log_spend_84']))} spent in that time."
    )


def _yearly_habits(f: Values) -> str:
    apart = f", usually {_days(np.expm1(f['log_usual_gap']))} apart" if f["log_usual_gap"] else ""
    return (
        f"last seen {_days(np.expm1(f['log_away']))} ago, {_count(np.expm1(f['log_shopping_days']), 'shopping day')} "
        f"so far{apart}, {_money(np.expm1(f['log_day_spend']))} spent on each."
    )


# The features of shops whose customers buy within weeks. They cover 84 days.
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

WEEKLY = Scale(
    features=FEATURES,
    visits="visit_days_84",
    away="recency_days",
    rules=(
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
    ),
    contrasts=(
        ("log_spend_84", "high-spending", "low-spending"),
        ("discount_share_84", "bargain-seeking", "full-price"),
        ("departments_28", "all-round", "few-aisle"),
    ),
    habits=_weekly_habits,
)


def scale(long_horizon: int) -> Scale:
    """Returns the scale of a shop with a long horizon in days."""
    if long_horizon <= 28:
        return WEEKLY

    def away(f: Values) -> float:
        """Returns the time since the last purchase, in horizons."""
        return np.expm1(f["log_away"]) / long_horizon

    def once(f: Values) -> bool:
        return np.expm1(f["log_shopping_days"]) < 1.5

    return Scale(
        features=("log_away", "log_shopping_days", "visit_days_365", "log_usual_gap", "log_day_spend"),
        visits="visit_days_365",
        away="log_away",
        rules=(
            ("new customers", lambda f: once(f) and away(f) < 0.25, "Have bought for the first time lately."),
            ("one-time buyers", once, "Have bought once."),
            ("lapsed", lambda f: away(f) >= 2, f"Have not come for {_days(2 * long_horizon)} or more."),
            ("lapsing", lambda f: away(f) >= 0.75, "Have not come for a long time; many are about to be lost."),
            ("regulars", lambda f: np.expm1(f["log_shopping_days"]) >= 4, "Come again and again."),
            ("occasional shoppers", lambda f: True, "Have come a few times."),
        ),
        contrasts=(
            ("log_day_spend", "high-spending", "low-spending"),
            ("visit_days_365", "frequent", "infrequent"),
            ("log_away", "long-absent", "recent"),
        ),
        habits=_yearly_habits,
    )


@dataclass(frozen=True)
class Segment:
    """A segment: its number in the model's output, its name and its description."""

    id: int
    name: str
    description: str


def order(centroids: NDArray[np.floating], scale: Scale = WEEKLY) -> NDArray[np.intp]:
    """Returns the indices that sort centroids [k, features], in the features' units, the most active first."""
    visits = centroids[:, scale.features.index(scale.visits)]
    away = centroids[:, scale.features.index(scale.away)]
    return np.lexsort((away, -visits))


def names(centroids: NDArray[np.floating], spread: NDArray[np.floating], scale: Scale = WEEKLY) -> list[str]:
    """Returns a unique name for each centroid.

    Args:
        centroids: [k, features], in the features' units.
        spread: standard deviations of the features, [features], which make their differences comparable.
        scale: the shop's scale.
    """
    plain = [scale.rule(c)[0] for c in centroids]
    unique = list(plain)
    for name in set(plain):
        group = [i for i, other in enumerate(plain) if other == name]
        if len(group) == 2:
            difference = (centroids[group[0]] - centroids[group[1]]) / np.maximum(spread, 1e-9)
            unique[group[0]], unique[group[1]] = _distinguish(name, scale.by_name(difference), scale)
        elif len(group) > 2:
            spend = scale.features.index(scale.contrasts[0][0])
            by_spend = sorted(group, key=lambda i: (-centroids[i, spend], i))
            for place, i in enumerate(by_spend, start=1):
                unique[i] = f"{name} {place}"
    return unique


def _distinguish(name: str, difference: Values, scale: Scale) -> tuple[str, str]:
    feature, high, low = max(scale.contrasts, key=lambda contrast: abs(difference[contrast[0]]))
    return (f"{high} {name}", f"{low} {name}") if difference[feature] >= 0 else (f"{low} {name}", f"{high} {name}")


def describe(centroid: NDArray[np.floating], rows: Table, share: float) -> str:
    """Describes a segment with the medians of its customers.

    Args:
        centroid: centroid of the segment, [features], in the features' units.
        rows: snapshots of the segment, at least one.
        share: share of all customers, from 0 to 1.
    """
    own = scale(rows.long_horizon)
    typical = own.by_name(np.median(rows.columns(own.features), axis=0))
    parts = [own.rule(centroid)[2], f"{share:.0%} of customers;", own.habits(typical)]
    for kind, words in (("purchase", "buy within"), ("churn", "stay away for")):
        label = rows.label(kind)
        known = rows.labels[label][~np.isnan(rows.labels[label])]
        if len(known):
            period = "a week" if horizon(label) == 7 else f"{horizon(label)} days"
            parts.append(f"{known.mean():.0%} {words} {period}.")
    return " ".join(parts)


def _days(days: float) -> str:
    return _count(max(days, 1), "day") if days < 28 else _count(days / 7, "week")


def _count(number: float, thing: str) -> str:
    rounded = round(number)
    return f"{rounded} {thing}" if rounded == 1 else f"{rounded} {thing}s"


def _money(amount: float) -> str:
    """Rounds an amount to two digits. It has no currency, since that depends on the data."""
    step = 10 ** max(0, len(str(int(amount))) - 2)
    return f"{round(amount / step) * step:,}"
