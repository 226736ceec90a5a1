"""The ranker, which orders the products that a customer may buy again.

A row is a candidate: one of a customer's products at the end of a Sunday. The consecutive rows of one customer and day
are a case, in the order of the formula that serves without a model. The label is 0 unless the customer's next basket
has the product; then it is the NDCG@10 of that hit alone in first place, which is larger for a small basket. Ordering
by the expected label therefore maximises the expected NDCG@10.
"""

from __future__ import annotations

from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from training import contract, networks, store
from training.config import Model
from training.table import CANDIDATES, Table

# The number of products by which a list is judged.
LIST_LENGTH = 10
# A small shop gets smaller batches than the schedule has, so that an epoch takes this many steps.
MIN_STEPS, MIN_BATCH = 250, 32
# The number of rows from which the quantiles of the features are taken.
QUANTILE_ROWS = 250_000


def starts(rows: Table) -> NDArray[np.intp]:
    """Returns the first row of each case, [cases]."""
    return np.flatnonzero(np.r_[True, (np.diff(rows.customer) != 0) | (np.diff(rows.day) != 0)])


def ndcg(rows: Table, label: str, scores: NDArray[np.floating] | None = None) -> NDArray[np.float64]:
    """Returns the NDCG@10 of each case, [cases], in the order of scores [n], or else in the formula's order.

    Equal scores keep the formula's order, as on nodes.
    """
    first = starts(rows)
    case = np.repeat(np.arange(len(first)), np.diff(first, append=len(rows)))
    position = np.arange(len(rows)) - first[case]
    gains = rows.labels[label] if scores is None else rows.labels[label][np.lexsort((-scores, case))]
    return np.bincount(case, gains * (position < LIST_LENGTH) / np.log2(position + 2))


def fit(model: Model, train: Table, validate: Table, folder: Path, seed: int) -> dict[str, float]:
    """Fits the ranker and writes it as a SavedModel into a new folder; returns figures of the training."""
    tensors, held_out = train.tensors(model.inputs), validate.tensors(model.inputs)
    networks.seed_all(seed)
    drawn = np.random.default_rng(seed).permutation(len(train))[:QUANTILE_ROWS]
    network = networks.forecast({CANDIDATES: tensors[CANDIDATES][drawn]}, dropout=0.1)
    batch = min(model.schedule.batch, max(MIN_BATCH, len(train) // MIN_STEPS))
    rows = (tensors, train.labels[model.label]), (held_out, validate.labels[model.label])
    epochs = networks.fit(network, model.schedule.model_copy(update={"batch": batch}), *rows, seed)
    network = networks.probabilities(network)
    store.export(network, folder)
    store.check_export(folder, network, held_out)
    return {"epochs": epochs}


def score(version: Path, rows: Table) -> NDArray[np.float32]:
    """Returns the scores of a version of the ranker, [n].

    Raises:
        TableError: if the contract cannot be read, or if the rows lack a feature.
    """
    names = tuple(contract.read(version)["inputs"][0]["features"])
    return store.score(version, {CANDIDATES: rows.columns(names)})
