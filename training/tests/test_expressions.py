"""Tests of the features that expressions define."""

from __future__ import annotations

import json
from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest
import yaml

from training import config, expressions
from training.table import Table, TableError, of_arrow

CONFIGURED = {"features.opens_30d": "page_views", "features.age": {"expression": "held", "missing": 0.123456789}}


@pytest.fixture(scope="module")
def own(export: pa.Table, rows: Table) -> Table:
    """The small table with two configured features, of which one is constant, and one of a serving version."""
    defined = {
        "opens_30d": {"expression": "page_views", "missing": -1},
        "age": {"expression": "held", "missing": 0.12345679},
        "champion_2": {"expression": "spend", "missing": -1},
    }
    for name in defined:
        export = export.append_column(name, pa.array(np.arange(len(rows)) * (name != "age")))
    metadata = {"footfall.features": ",".join((*rows.names, *defined)), "footfall.expressions": json.dumps(defined)}
    return of_arrow(export.replace_schema_metadata(metadata))


def test_patterns_choose_the_configured_features(own: Table, rows: Table) -> None:
    assert own.resolve(("*",)) == (*rows.names, "opens_30d", "age")
    assert own.labels.keys() == rows.labels.keys(), "opens_30d is no label"


def test_useless_and_outdated_features_are_refused(own: Table) -> None:
    settings = config.load(changes=CONFIGURED)
    expressions.check(settings, "churn_risk", ("overdue", "opens_30d"), own)
    with pytest.raises(TableError, match=r'age is 0 in all training rows.*add "!age" to models\.churn_risk\.inputs'):
        expressions.check(settings, "churn_risk", ("age",), own)
    with pytest.raises(TableError, match=r"features\.age is newer than the table"):
        expressions.check(config.load(changes={"features.age": "spend"}), "churn_risk", ("overdue",), own)


def test_a_serving_version_keeps_its_definitions(own: Table, rows: Table, tmp_path: Path) -> None:
    document = {"version": 3, "expressions": {"opens_30d": "spend", "views": {"expression": "page_views"}}}
    (tmp_path / "model.yaml").write_text(yaml.safe_dump(document))
    needed = expressions.write_needed(config.load(changes=CONFIGURED), [tmp_path, tmp_path / "none"], tmp_path)
    assert {name: f["expression"] for name, f in yaml.safe_load(needed.read_text())["features"].items()} == {
        "opens_30d": "page_views",
        "age": "held",
        "champion_2": "spend",
    }
    inputs = ("overdue", "opens_30d", "views")
    assert expressions.columns(document, inputs, own) == ("overdue", "champion_2", "opens_30d")
    with pytest.raises(TableError, match="version 3 reads spend, which the table lacks"):
        expressions.columns(document, inputs, rows)
