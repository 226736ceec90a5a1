"""Features that users define by expressions: which ones a training needs, and where a table has them.

Python evaluates no expression. ``footfall features`` does, with the code that serves, and writes the definitions into
the table. From there they go into ``model.yaml``.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml
from pydantic import ValidationError

from training.config import CHAMPION_PREFIX, Config, Feature
from training.table import Table, TableError


def of_contract(document: Mapping[str, Any]) -> dict[str, Feature]:
    """Returns the expression features of a ``model.yaml`` by name."""
    return {name: Feature.model_validate(value) for name, value in document.get("expressions", {}).items()}


def as_document(features: Mapping[str, Feature]) -> dict[str, Any]:
    """Returns features as YAML files have them."""
    return {name: feature.model_dump(exclude_none=True) for name, feature in features.items()}


def write_needed(config: Config, champions: Iterable[Path], work: Path) -> Path:
    """Writes the features to export, for ``footfall features --config``, and returns the file.

    A new version is compared with the serving one on the same rows. So beside the configured features, the export needs
    the features of serving versions that the configuration has changed or dropped.

    Args:
        config: the configuration.
        champions: folders of the serving versions.
        work: the working folder.
    """
    needed = dict(config.features)
    for folder in champions:
        # The evaluation reports a contract that cannot be read.
        with contextlib.suppress(OSError, yaml.YAMLError, AttributeError, ValidationError):
            for feature in of_contract(yaml.safe_load((folder / "model.yaml").read_text(encoding="utf-8"))).values():
                if _find(needed, feature) is None:
                    needed[f"{CHAMPION_PREFIX}{len(needed)}"] = feature
    work.mkdir(parents=True, exist_ok=True)
    path = work / "expressions.yaml"
    path.write_text(yaml.safe_dump({"features": as_document(needed)}, sort_keys=False), encoding="utf-8")
    return path


def check(config: Config, model: str, inputs: tuple[str, ...], train: Table) -> None:
    """Checks the expression features of a table for a model with some inputs.

    Raises:
        TableError: if the table lacks a configured feature, or if an input has only one value.
    """
    for name, feature in config.features.items():
        if name not in train.expressions or train.expressions[name].key != feature.key:
            raise TableError(f"features.{name} is newer than the table: export it again with footfall features")
    for name in inputs:
        if (feature := train.expressions.get(name)) is None:
            continue
        if (values := train.columns((name,))).min() == values.max():
            raise TableError(
                f"{name} is {values.min():g} in all training rows, which end on {train.date(train.day.max())}: "
                f"check the names in {feature.expression}, send its earlier events, "
                f'or add "!{name}" to models.{model}.inputs'
            )


def columns(document: Mapping[str, Any], inputs: tuple[str, ...], rows: Table) -> tuple[str, ...]:
    """Returns the columns of a table for the inputs of a contract, whose features may have other names there.

    Raises:
        TableError: if the table lacks an expression of the contract.
    """
    found = {}
    for name, feature in of_contract(document).items():
        found[name] = _find(rows.expressions, feature)
        if found[name] is None:
            raise TableError(
                f"version {document['version']} reads {feature.expression}, which the table lacks: "
                "let the training export the features, or export them with this one under features"
            )
    return tuple(found.get(name, name) for name in inputs)


def _find(features: Mapping[str, Feature], wanted: Feature) -> str | None:
    return next((name for name, feature in features.items() if feature.key == wanted.key), None)
