"""Tests of the contracts."""

from __future__ import annotations

import dataclasses
import re
from pathlib import Path

import numpy as np
import pytest
import yaml

from training import config, contract, networks, store
from training.contract import bins
from training.segments import FEATURES, Segment
from training.table import Table, TableError


def test_shares_match_the_written_edges() -> None:
    values = np.random.default_rng(9).gamma(0.7, 20, 4321)
    b = bins(values)
    assert len(b.edges) == 9
    assert sum(b.shares) == pytest.approx(1, abs=1e-5)
    assert max(b.shares) - min(b.shares) < 0.001
    # Nodes compute the bin as the number of edges below the value, both as float32.
    edges = np.array(b.edges, dtype=np.float32)
    counted = np.bincount([(edges < v).sum() for v in values.astype(np.float32)], minlength=10) / len(values)
    np.testing.assert_allclose(counted, b.shares, atol=1e-6)


def test_few_different_values_give_fewer_bins() -> None:
    b = bins(np.repeat([0.0, 1.0, 2.0], [700, 200, 100]))
    assert b.edges == [0.0, 1.0]
    assert b.shares == [0.7, 0.2, 0.1]
    assert bins(np.full(50, 3.0)) is None


def test_edges_are_read_back_as_the_same_float32() -> None:
    b = bins(np.random.default_rng(10).normal(size=1000))
    again = yaml.safe_load(yaml.safe_dump(b.edges))
    np.testing.assert_array_equal(np.float32(again), np.float32(b.edges))
    assert all(len(str(e)) < 14 for e in b.edges)


MODEL = config.Model(
    name="customer_segmentation", description="Which one: a or b.", kind="segment", label="purchase_7d", inputs=FEATURES
)


@pytest.fixture(scope="module")
def saved(rows: Table, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("saved") / "model"
    store.export(networks.segmentation(rows.features, np.eye(10)[:2]), folder)
    segments = [Segment(0, "a", "As: many."), Segment(1, "b", "Bs.")]
    facts = {"silhouette": 0.123456789, "rows": 10}
    contract.write(folder, contract.describe(MODEL, folder, rows, facts, segments, seed=7))
    return folder


def test_the_contract_has_all_keys(rows: Table, saved: Path) -> None:
    document = contract.read(saved)
    assert list(document) == [
        "name",
        "version",
        "description",
        "signature",
        "inputs",
        "outputs",
        "segments",
        "bins",
        "data",
        "evaluation",
        "trained_with",
        "created",
    ]
    assert document["inputs"] == [
        {"name": "features", "tensor": "features", "shape": [-1, 10], "features": list(FEATURES)}
    ]
    assert document["outputs"] == [{"name": "segment", "tensor": "output_0", "shape": [-1, 1], "kind": "segment"}]
    assert document["segments"][0] == {"id": 0, "name": "a", "description": "As: many."}
    assert set(document["bins"]) == set(FEATURES)
    assert document["data"]["digest"] == rows.fingerprint()
    assert document["data"]["rows"] == len(rows)
    assert document["data"]["days"] == [85, 365]
    assert document["evaluation"] == {"silhouette": 0.12346, "rows": 10}
    assert contract.inputs(document) == FEATURES
    text = (saved / "model.yaml").read_text()
    assert "shape: [-1, 10]\n" in text
    assert re.search(r"\ncreated: \d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ\n", text)


def test_a_feature_without_bins_has_a_baseline(rows: Table, saved: Path) -> None:
    features = rows.features.copy()
    features[:, FEATURES.index("departments_28")] = 1
    document = contract.describe(MODEL, saved, dataclasses.replace(rows, features=features), {}, [], seed=7)
    assert "departments_28" not in document["bins"]
    assert document["baseline"] == {"departments_28": 1}


def test_a_graph_with_another_input_is_rejected(rows: Table, saved: Path) -> None:
    sequence = MODEL.model_copy(update={"inputs": ("sequence",)})
    with pytest.raises(ValueError, match=r"takes \['features'\] and answers \['output_0'\], not \['sequence'\]"):
        contract.describe(sequence, saved, rows, {}, [], seed=7)


def test_a_missing_or_broken_contract_is_named(tmp_path: Path) -> None:
    with pytest.raises(TableError, match=r"model.yaml: No such file"):
        contract.read(tmp_path)
    (tmp_path / "model.yaml").write_text("name: x\n")
    with pytest.raises(TableError, match=r"model.yaml: not the contract of a model"):
        contract.read(tmp_path)


@pytest.mark.parametrize(
    "path", sorted((Path(__file__).parents[2] / "models").glob("*/*")), ids=lambda p: p.parent.name
)
def test_contracts_of_older_versions_are_read(path: Path) -> None:
    assert contract.inputs(contract.read(path))
