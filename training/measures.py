"""Measures of predictions, and simpler models to compare them with."""

from __future__ import annotations

from collections.abc import Iterator

import lightgbm
import numpy as np
from numpy.typing import NDArray
from sklearn.linear_model import LinearRegression, LogisticRegression
from sklearn.metrics import average_precision_score, log_loss, roc_auc_score
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler

from training.runtime import THREADS

# The number of equally wide bins for `ece`, the same as in the nodes' quality report.
ECE_BINS = 10


def calibration_error(outcomes: NDArray[np.floating], predicted: NDArray[np.floating], bins: int = ECE_BINS) -> float:
    """Returns the expected calibration error: the mean over rows of the gap between predictions and outcomes in a bin.

    Args:
        outcomes: 0 or 1, [n].
        predicted: probabilities, [n].
        bins: number of equally wide bins of [0, 1]; the last includes 1.
    """
    which = np.minimum((predicted * bins).astype(int), bins - 1)
    gaps = np.bincount(which, weights=predicted - outcomes, minlength=bins)
    return float(np.abs(gaps).sum() / len(outcomes))


def of_probabilities(outcomes: NDArray[np.floating], predicted: NDArray[np.floating]) -> dict[str, float]:
    """Returns AUC, average precision, log-loss, calibration error, base rate and number of rows.

    Args:
        outcomes: 0 or 1, [n]; both must occur.
        predicted: probabilities, [n].
    """
    predicted = np.asarray(predicted, dtype=np.float64)
    return {
        "auc": float(roc_auc_score(outcomes, predicted)),
        "average_precision": float(average_precision_score(outcomes, predicted)),
        "log_loss": float(log_loss(outcomes, predicted)),
        "ece": calibration_error(outcomes, predicted),
        "base_rate": float(np.mean(outcomes)),
        "rows": len(outcomes),
    }


def figures(kind: str, outcomes: NDArray[np.floating], predicted: NDArray[np.floating]) -> dict[str, float]:
    """Returns the measures of predictions, [n], for a kind of output."""
    if kind == "amount":
        return {"absolute_error": float(np.abs(outcomes - predicted).mean()), "rows": len(outcomes)}
    return of_probabilities(outcomes, predicted)


def losses(kind: str, outcomes: NDArray[np.floating], predicted: NDArray[np.floating]) -> NDArray[np.float64]:
    """Returns the loss of each prediction, [n]: the absolute error of an amount, otherwise the log-loss."""
    predicted = np.asarray(predicted, dtype=np.float64)
    if kind == "amount":
        return np.abs(outcomes - predicted)
    return -np.log(np.clip(np.where(outcomes == 1, predicted, 1 - predicted), 1e-7, 1))


def interval(
    customers: NDArray[np.int32], values: NDArray[np.float64], draws: int = 200, seed: int = 0
) -> tuple[float, float, float]:
    """Returns the mean of the values [n], and its 95% interval from a bootstrap over customers, not rows."""
    means = [weights @ values / weights.sum() for weights in _draw(customers, draws, seed)]
    return float(values.mean()), *_interval(means)


def shift(new: NDArray[np.floating], old: NDArray[np.floating], bins: int = 20) -> float:
    """Returns the population stability index of probabilities against older ones, as nodes compute it for a canary.

    Half a row is added to each bin, so that empty bins are finite.
    """
    counts = [np.bincount(np.minimum(p * bins, bins - 1).astype(int), minlength=bins) + 0.5 for p in (new, old)]
    p, q = (count / count.sum() for count in counts)
    return float(np.sum((p - q) * np.log(p / q)))


def auc_difference(
    customers: NDArray[np.int32],
    outcomes: NDArray[np.floating],
    new: NDArray[np.floating],
    old: NDArray[np.floating],
    draws: int = 200,
    seed: int = 0,
) -> tuple[float, float, float]:
    """Returns by how much the AUC of new predictions [n] is above the AUC of old ones, and its 95% interval.

    Customers are resampled as in :func:`interval`.
    """
    ranks = [np.unique(predicted, return_inverse=True)[1] for predicted in (new, old)]

    def difference(weights: NDArray[np.float64]) -> float:
        return _auc(ranks[0], outcomes, weights) - _auc(ranks[1], outcomes, weights)

    drawn = [difference(weights) for weights in _draw(customers, draws, seed)]
    return difference(np.ones(len(outcomes))), *_interval(drawn)


def _draw(customers: NDArray[np.int32], draws: int, seed: int) -> Iterator[NDArray[np.float64]]:
    """Yields how often each row is drawn, [n], if as many customers as there are are drawn with replacement."""
    unique, customers = np.unique(customers, return_inverse=True)
    random = np.random.default_rng(seed)
    for _ in range(draws):
        drawn = np.bincount(random.integers(len(unique), size=len(unique)), minlength=len(unique))
        yield drawn[customers].astype(np.float64)


def _interval(drawn: list[float]) -> tuple[float, float]:
    low, high = np.nanquantile(drawn, [0.025, 0.975])
    return float(low), float(high)


def _auc(ranks: NDArray[np.intp], outcomes: NDArray[np.floating], weights: NDArray[np.float64]) -> float:
    """Returns the AUC of weighted rows; scikit-learn would sort them again for each draw."""
    true, false = np.bincount(ranks, weights * outcomes), np.bincount(ranks, weights * (1 - outcomes))
    pairs = true.sum() * false.sum()
    return float(true @ (np.cumsum(false) - false / 2) / pairs) if pairs else np.nan


# Numbers [n, d] and labels [n] for simpler models.
Rows = tuple[NDArray[np.float32], NDArray[np.float64]]


def baselines(kind: str, train: Rows, validate: Rows, test: NDArray[np.float32]) -> dict[str, NDArray[np.float64]]:
    """Returns the predictions of simpler models for the numbers [n, d] of the test rows.

    - `lightgbm`: boosted trees, the best that these numbers usually allow;
    - `logistic`: a logistic regression, or a linear one of the logarithm of an amount;
    - `single`: the same on the one number that predicts the validation rows best.
    """
    numbers, labels = train

    def linear(columns: slice, rows: NDArray[np.float32]) -> NDArray[np.float64]:
        if kind == "amount":
            model = make_pipeline(StandardScaler(), LinearRegression()).fit(numbers[:, columns], np.log1p(labels))
            return np.expm1(np.clip(model.predict(rows[:, columns]), 0, np.log1p(labels.max())))
        model = make_pipeline(StandardScaler(), LogisticRegression(max_iter=1000)).fit(numbers[:, columns], labels)
        return model.predict_proba(rows[:, columns])[:, 1]

    def loss(column: int) -> float:
        return losses(kind, validate[1], linear(slice(column, column + 1), validate[0])).mean()

    best = min(range(test.shape[1]), key=loss)
    return {
        "lightgbm": _lightgbm(kind, train, validate, test),
        "logistic": linear(slice(None), test),
        "single": linear(slice(best, best + 1), test),
    }


def _lightgbm(kind: str, train: Rows, validate: Rows, test: NDArray[np.float32]) -> NDArray[np.float64]:
    parameters = {
        "objective": "regression_l1" if kind == "amount" else "binary",
        "learning_rate": 0.05,
        "num_leaves": 15,
        "min_child_samples": 100,
        "lambda_l2": 5,
        "feature_fraction": 0.5,
        "bagging_fraction": 0.7,
        "bagging_freq": 1,
        "num_threads": THREADS,
        "seed": 1,
        "verbose": -1,
    }
    rows = lightgbm.Dataset(*train)
    stop = lightgbm.early_stopping(30, verbose=False)
    return lightgbm.train(parameters, rows, 500, [rows.create_valid(*validate)], callbacks=[stop]).predict(test)
