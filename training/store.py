"""SavedModels, and the folder of models, ``<name>/<version>/``, into which complete versions are published."""

from __future__ import annotations

import hashlib
import os
import shutil
import tempfile
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from training import contract, expressions, networks
from training.runtime import keras, tf
from training.table import Table

# The largest difference allowed between the scores of an exported graph and of its network, relative to scores above 1.
TOLERANCE = 1e-6


def export(network: keras.Model, folder: Path) -> None:
    """Writes a network as a SavedModel into a new folder."""
    network.export(str(folder), format="tf_saved_model", verbose=False)
    # The folder is always empty, and git does not keep empty folders.
    shutil.rmtree(folder / "assets", ignore_errors=True)


def score(saved: Path, tensors: dict[str, NDArray[np.floating]], batch: int = 4096) -> NDArray[np.float32]:
    """Returns the scores of a SavedModel, as float32 [n], using its signature as nodes do.

    Args:
        saved: folder of the SavedModel.
        tensors: the inputs by name, each [n, ...].
        batch: number of rows to score at once.
    """
    served = tf.saved_model.load(str(saved)).signatures[contract.SIGNATURE]
    (answer,) = served.structured_outputs
    rows = len(next(iter(tensors.values())))
    parts = []
    for i in range(0, rows, batch):
        inputs = {name: tf.constant(values[i : i + batch], dtype=tf.float32) for name, values in tensors.items()}
        parts.append(served(**inputs)[answer].numpy().reshape(-1))
    return np.concatenate(parts)


def predict(version: Path, label: str, train: Table, rows: Table) -> NDArray[np.floating]:
    """Returns the predictions of a version for a label, [n].

    Segments predict the mean label of their training rows.

    Args:
        version: folder with a SavedModel and its contract.
        label: the label.
        train: the training rows, with known labels.
        rows: the rows to score.

    Raises:
        TableError: if the contract cannot be read, or if the rows lack a feature.
    """
    document = contract.read(version)
    inputs = expressions.columns(document, contract.inputs(document), rows)
    scores = score(version, rows.tensors(inputs))
    if document["outputs"][0]["kind"] != "segment":
        return scores
    group = score(version, train.tensors(inputs)).astype(int)
    size = max(group.max(), int(scores.max())) + 1
    mean = train.labels[label].mean()
    # A segment without training rows has the mean of all.
    rates = (np.bincount(group, train.labels[label], size) + mean) / (np.bincount(group, minlength=size) + 1)
    return rates[scores.astype(int)]


def check_export(saved: Path, network: keras.Model, tensors: dict[str, NDArray[np.floating]]) -> None:
    """Compares a SavedModel with the network that it was exported from.

    Raises:
        ValueError: if a score differs by more than TOLERANCE.
    """
    want = networks.answer(network, tensors)[:, 0]
    # Amounts have as many digits as probabilities, but are larger.
    apart = float(np.max(np.abs(score(saved, tensors) - want) / np.maximum(1, np.abs(want))))
    if not apart <= TOLERANCE:
        raise ValueError(f"{saved}: the export differs from the network by {apart:.2g}, more than {TOLERANCE:.0e}")


def next_version(models: Path, name: str) -> int:
    """Returns the number after a model's highest version."""
    folder = models / name
    numbers = [int(v.name) for v in folder.iterdir() if v.name.isdecimal()] if folder.is_dir() else []
    return max(numbers, default=0) + 1


def digest(folder: Path) -> str:
    """Returns the digest for the key ``files`` in model.yaml: of the output of sha256sum for all other files.

    Returns:
        "sha256:" and 64 hexadecimal digits.
    """
    paths = sorted(p.relative_to(folder).as_posix() for p in folder.rglob("*") if p.is_file())
    kept = [p for p in paths if p != "model.yaml" and not any(part.startswith(".") for part in p.split("/"))]
    lines = "".join(f"{hashlib.sha256((folder / p).read_bytes()).hexdigest()}  {p}\n" for p in kept)
    return "sha256:" + hashlib.sha256(lines.encode()).hexdigest()


def publish(trained: Path, evaluation: dict[str, float], models: Path, version: int | None = None) -> Path:
    """Copies a trained model with its contract into a folder of models, as a complete version.

    Args:
        trained: folder of the SavedModel and its contract.
        evaluation: its measures.
        models: folder of the models.
        version: number of the version, which replaces an existing one; by default the next one.

    Returns:
        The version's folder.
    """
    document = contract.read(trained)
    home = models / document["name"]
    home.mkdir(parents=True, exist_ok=True)
    version = version or next_version(models, document["name"])
    place = home / str(version)
    with tempfile.TemporaryDirectory(prefix=".draft-", dir=home) as scratch:
        draft = Path(scratch) / "new"
        shutil.copytree(trained, draft)
        # The contract has the digest of all other files: nodes do not load an incomplete copy.
        contract.write(draft, document | {"version": version, "evaluation": evaluation, "files": digest(draft)})
        for path in [*draft.rglob("*"), draft]:
            path.chmod(0o755 if path.is_dir() else 0o644)
        if place.exists():
            # A folder cannot replace another one in one step, so the version is missing for a moment.
            place.rename(Path(scratch) / "old")
        draft.rename(place)
    os.sync()
    return place
