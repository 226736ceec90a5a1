"""The contract of a model, ``model.yaml``: its inputs, its outputs and its evaluation.

Nodes reject contracts with missing or unknown keys.
"""

from __future__ import annotations

import os
import subprocess
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import numpy as np
import yaml
from numpy.typing import NDArray

from training import expressions
from training.config import Model
from training.runtime import keras, tf
from training.segments import Segment
from training.table import CANDIDATES, SEQUENCE, Table, TableError

SIGNATURE = "serve"
BINS = 10
# The ranker has many features, and each bin is two series of metrics on every node.
CANDIDATE_BINS = 4


@dataclass(frozen=True)
class Bins:
    """The distribution of a feature in the training rows, with which nodes detect drift.

    Bin i has the values v with edges[i-1] < v <= edges[i], compared as float32. The first bin has no lower bound, and
    the last no upper.
    """

    edges: list[float]
    shares: list[float]


def bins(values: NDArray[np.floating], count: int = BINS) -> Bins | None:
    """Returns quantile bins of a feature's values [n], fewer if quantiles are equal; None instead of a single bin."""
    values = values.astype(np.float32)
    quantiles = np.quantile(values, np.arange(1, count) / count, method="inverted_cdf")
    # An edge at the largest value would leave the last bin empty.
    edges = np.unique(quantiles[quantiles < values.max()])
    if len(edges) == 0:
        return None
    counts = np.bincount(np.searchsorted(edges, values, side="left"), minlength=len(edges) + 1)
    return Bins(edges=[_shortest(e) for e in edges], shares=[round(float(c), 6) for c in counts / len(values)])


def describe(
    model: Model, saved: Path, train: Table, facts: dict[str, float], segments: list[Segment], seed: int
) -> dict[str, Any]:
    """Returns the document for a new SavedModel; publishing adds its version and the digest of its files.

    Args:
        model: the model, with the names of its inputs.
        saved: folder of the SavedModel.
        train: the training rows.
        facts: figures of the training, for `evaluation`.
        segments: the segments, if the output is one.
        seed: seed of the training.

    Raises:
        ValueError: if the SavedModel's signature does not have exactly these inputs and one output.
    """
    values = train.tensors(model.inputs)
    columns = {"sequence": SEQUENCE, "features": tuple(name for name in model.inputs if name != "sequence")}
    columns[CANDIDATES] = train.names
    tensors = _signature(saved)
    if set(tensors.inputs) != set(values) or len(tensors.outputs) != 1:
        raise ValueError(
            f"{model.name}: signature {SIGNATURE} takes {list(tensors.inputs)} and answers "
            f"{list(tensors.outputs)}, not {list(values)} and one value"
        )
    output, output_shape = next(iter(tensors.outputs.items()))
    by_column = {
        column: rows[:, -1, i] if name == "sequence" else rows[:, i]
        for name, rows in values.items()
        for i, column in enumerate(columns[name])
    }
    spread = {
        column: bins(rows, CANDIDATE_BINS if CANDIDATES in tensors.inputs else BINS)
        for column, rows in by_column.items()
    }
    # Explanations compare a customer with the median. The bins lack it if most rows have the largest value.
    baseline = {
        column: _shortest(rows.max()) for column, rows in by_column.items() if (rows == rows.max()).mean() > 0.5
    }
    document: dict[str, Any] = {
        "name": model.name,
        "version": 1,
        "description": model.description,
        "signature": SIGNATURE,
        "inputs": [
            {"name": name, "tensor": name, "shape": tensors.inputs[name], "features": list(columns[name])}
            for name in values
        ],
        "outputs": [
            {
                "name": "segment" if model.kind == "segment" else model.label,
                "tensor": output,
                "shape": output_shape,
                "kind": model.kind,
            }
        ],
    }
    if defined := {name: train.expressions[name] for name in model.inputs if name in train.expressions}:
        document["expressions"] = expressions.as_document(defined)
    if baseline:
        document["baseline"] = baseline
    if segments:
        document["segments"] = [asdict(s) for s in segments]
    return document | {
        "bins": {column: asdict(b) for column, b in spread.items() if b},
        "data": {
            "source": train.source,
            "digest": train.fingerprint(),
            "rows": len(train),
            "days": [int(train.day.min()), int(train.day.max())],
        },
        "evaluation": facts,
        "trained_with": {"keras": keras.__version__, "tensorflow": tf.__version__, "seed": seed, "code": _code()},
        "created": datetime.now(UTC),
    }


def write(folder: Path, document: dict[str, Any]) -> None:
    """Writes a document as ``model.yaml`` into the folder of its SavedModel."""
    document = document | {"evaluation": {key: _figure(value) for key, value in document["evaluation"].items()}}
    text = yaml.dump(document, Dumper=_Dumper, sort_keys=False, width=120, allow_unicode=True)
    (folder / "model.yaml").write_text(HEADER + text, encoding="utf-8")


def inputs(document: dict[str, Any]) -> tuple[str, ...]:
    """Returns the inputs of a contract, as :meth:`training.table.Table.tensors` takes them."""
    names = tuple(part["name"] for part in document["inputs"] if part["name"] in ("sequence", CANDIDATES))
    return names + tuple(n for part in document["inputs"] if part["name"] == "features" for n in part["features"])


def read(folder: Path) -> dict[str, Any]:
    """Reads the ``model.yaml`` of a version.

    Raises:
        TableError: if there is none, or if it is not a contract.
    """
    path = folder / "model.yaml"
    try:
        document = yaml.safe_load(path.read_text(encoding="utf-8"))
        inputs(document), document["outputs"][0]["kind"]
    except OSError as error:
        raise TableError(f"{path}: {error.strerror}") from None
    except (yaml.YAMLError, TypeError, LookupError):
        raise TableError(f"{path}: not the contract of a model: copy the version again") from None
    return document


HEADER = """\
# The contract of this model: its inputs, its outputs and its evaluation. The training writes it.
# evaluation has measures on weeks after the training data, also for simpler models on the same rows.
"""


@dataclass(frozen=True)
class _Tensors:
    """Keys and shapes of a signature; the number of rows is -1."""

    inputs: dict[str, list[int]]
    outputs: dict[str, list[int]]


def _signature(saved: Path) -> _Tensors:
    signature = tf.saved_model.load(str(saved)).signatures[SIGNATURE]
    _, inputs = signature.structured_input_signature

    def shapes(tensors: dict[str, Any]) -> dict[str, list[int]]:
        return {key: [-1 if n is None else n for n in tensors[key].shape] for key in sorted(tensors)}

    return _Tensors(inputs=shapes(inputs), outputs=shapes(signature.structured_outputs))


def _shortest(value: np.float32) -> float:
    """Returns the shortest decimal that is read back as the same float32."""
    return float(str(value))


def _figure(value: float) -> float | int:
    return value if isinstance(value, int) else round(float(value), 5)


def _code() -> str:
    """Returns the version of this code, from the checkout or from the program that has started the training."""
    script = Path(__file__).parents[1] / "tools" / "scripts" / "version.sh"
    if version := os.environ.get("FOOTFALL_VERSION"):
        return version
    return (
        subprocess.run([script], capture_output=True, text=True, check=True).stdout.strip()
        if script.exists()
        else "unknown"
    )


class _Dumper(yaml.SafeDumper):
    """Indents lists below their key, and writes lists of numbers on one line."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        super().increase_indent(flow, False)


def _sequence(dumper: yaml.SafeDumper, values: list[Any]) -> yaml.Node:
    numbers = all(isinstance(value, int | float) for value in values)
    return dumper.represent_sequence("tag:yaml.org,2002:seq", values, flow_style=numbers)


_Dumper.add_representer(list, _sequence)
_Dumper.add_representer(
    datetime, lambda d, t: d.represent_scalar("tag:yaml.org,2002:timestamp", t.strftime("%Y-%m-%dT%H:%M:%SZ"))
)
