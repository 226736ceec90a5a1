"""How each kind of model is fitted, described and evaluated."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from sklearn.cluster import KMeans
from sklearn.metrics import adjusted_rand_score, silhouette_score

from training import measures, networks, segments, store
from training.config import Model
from training.table import Table, TableError

# The number of further clusterings, which show how much the segments depend on the seed.
OTHER_SEEDS = 3
# The feature whose values grow beyond the training range as time goes by: the time away, without a limit.
AWAY = "log_away"


@dataclass(frozen=True)
class Evaluation:
    """How a model does on the test rows.

    Attributes:
        figures: the measures for `model.yaml`.
        predicted: predictions for the test rows, [n], of the `model` and of simpler ones.
    """

    figures: dict[str, float]
    predicted: dict[str, NDArray[np.floating]]


def fit(model: Model, train: Table, validate: Table, folder: Path, seed: int) -> dict[str, float]:
    """Fits a model and writes it as a SavedModel into a new folder.

    Returns:
        Figures of the training.

    Raises:
        TableError: if the rows are too few.
    """
    tensors, held_out = train.tensors(model.inputs), validate.tensors(model.inputs)
    if model.kind == "segment":
        scale = segments.scale(train.long_horizon)
        return _cluster(model, scale, tensors["features"], held_out["features"], folder, seed)
    labels, labels_held_out = train.labels[model.label], validate.labels[model.label]
    networks.seed_all(seed)
    network = networks.forecast(tensors)
    if model.kind == "amount":
        rows = (tensors, np.log1p(labels)), (held_out, np.log1p(labels_held_out))
        networks.start_at(network, float(np.median(rows[0][1])))
        # The median of the logarithms is the logarithm of the median amount; the mean is not.
        facts = {"epochs": networks.fit(network, model.schedule, *rows, seed, loss="mean_absolute_error")}
        network = networks.amounts(network)
    else:
        facts = {"epochs": networks.fit(network, model.schedule, (tensors, labels), (held_out, labels_held_out), seed)}
        facts["calibration_slope"] = networks.calibrate(network, held_out, labels_held_out)
        if AWAY in model.inputs:
            features = [name for name in model.inputs if name != "sequence"]
            network = networks.extrapolate(network, features.index(AWAY), train.columns((AWAY,))[:, 0], labels)
        network = networks.probabilities(network)
    store.export(network, folder)
    store.check_export(folder, network, held_out)
    return facts


def _cluster(
    model: Model,
    scale: segments.Scale,
    x: NDArray[np.float32],
    x_validate: NDArray[np.float32],
    folder: Path,
    seed: int,
) -> dict[str, float]:
    mean, spread = x.mean(axis=0, dtype=np.float64), x.std(axis=0, dtype=np.float64)
    spread[spread == 0] = 1
    standard, standard_validate = (x - mean) / spread, (x_validate - mean) / spread
    if len(np.unique(standard, axis=0)) < model.segments:
        raise TableError(f"{model.name}: fewer different rows than {model.segments} segments")
    clusters = [KMeans(model.segments, n_init=5, random_state=seed + i).fit(standard) for i in range(1 + OTHER_SEEDS)]
    found = clusters[0].cluster_centers_
    network = networks.segmentation(x, found[segments.order(found * spread + mean, scale)])
    store.export(network, folder)
    store.check_export(folder, network, {"features": x_validate})
    group = store.score(folder, {"features": x_validate}).astype(int)
    rows = np.random.default_rng(seed).permutation(len(group))[:5000]
    return {
        # Its cost grows with the square of the rows.
        "silhouette": float(silhouette_score(standard_validate[rows], group[rows]))
        if len(set(group[rows])) > 1
        else 0.0,
        "ari_between_seeds": float(
            np.mean([adjusted_rand_score(group, c.predict(standard_validate)) for c in clusters[1:]])
        ),
    }


def segments_of(model: Model, folder: Path, train: Table) -> list[segments.Segment]:
    """Returns the segments of a fitted segmentation with names and descriptions, none for other models."""
    if model.kind != "segment":
        return []
    x = train.columns(model.inputs)
    group = store.score(folder, {"features": x}).astype(int)
    centroids = np.array([x[group == i].mean(axis=0) for i in range(model.segments)])
    names = segments.names(centroids, x.std(axis=0), segments.scale(train.long_horizon))
    return [
        segments.Segment(i, name, segments.describe(centroid, train.take(group == i), np.mean(group == i)))
        for i, (name, centroid) in enumerate(zip(names, centroids, strict=True))
    ]


def evaluate(model: Model, folder: Path, train: Table, validate: Table, test: Table) -> Evaluation:
    """Evaluates a fitted model and simpler ones on the test rows."""
    outcomes = test.labels[model.label]
    predicted = {"model": store.predict(folder, model.label, train, test)}
    figures = measures.figures(model.kind, outcomes, predicted["model"])
    if model.kind == "segment":
        return Evaluation(figures, predicted)

    def numbers(rows: Table) -> NDArray[np.float32]:
        return np.hstack([part.reshape(len(rows), -1) for part in rows.tensors(model.inputs).values()])

    learn, held_out = ((numbers(rows), rows.labels[model.label]) for rows in (train, validate))
    predicted |= measures.baselines(model.kind, learn, held_out, numbers(test))
    for name in ("lightgbm", "logistic", "single"):
        for key, value in measures.figures(model.kind, outcomes, predicted[name]).items():
            if key not in ("rows", "base_rate"):
                figures[f"{name}_{key}"] = value
    if model.kind == "probability":
        keys = ("auc_above_lightgbm", "auc_above_lightgbm_low", "auc_above_lightgbm_high")
        apart = measures.auc_difference(test.customer, outcomes, predicted["model"], predicted["lightgbm"])
        figures |= dict(zip(keys, apart, strict=True))
    return Evaluation(figures, predicted)
