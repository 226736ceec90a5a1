"""The configuration of the training, ``training/config.yaml``.

Loading checks every key and value, before any data is read. This module does not import Keras, so errors come at once.
"""

from __future__ import annotations

import ctypes
import datetime
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError, ValidationInfo, field_validator, model_validator

DEFAULT = Path(__file__).with_name("config.yaml")
# It begins the names of the exported features that only a serving version reads.
CHAMPION_PREFIX = "champion_"
# The name under which nodes use a model to order recommendations.
RANKER = "product_ranker"


class ConfigError(ValueError):
    """An error in the configuration. Its text is one line, which names the key."""


class _Section(BaseModel):
    """A part of the configuration: without unknown keys, and read-only."""

    model_config = ConfigDict(extra="forbid", frozen=True, allow_inf_nan=False)


class Feature(_Section):
    """A feature that an expression defines; just the expression may stand for it.

    Attributes:
        expression: a number, duration or condition in the language of docs/reference/expressions.md.
        description: meaning of the value, for explanations, such as "e-mails opened in the last 30 days".
        missing: the value if the result is missing.
    """

    expression: str
    description: str | None = None
    missing: float = -1

    @model_validator(mode="before")
    @classmethod
    def _expand(cls, value: Any) -> Any:  # noqa: ANN401 - a validator gets any value
        return {"expression": value} if isinstance(value, str) else value

    @property
    def key(self) -> tuple[str, float]:
        """The parts that determine the values; these have 32 bits."""
        return self.expression, ctypes.c_float(self.missing).value


class Schedule(_Section):
    """The parameters of fitting with AdamW, whose learning rate decreases to 0 along a cosine.

    Fitting keeps the weights of the epoch with the lowest validation loss. It ends after `patience` epochs without a
    lower one.
    """

    epochs: int = Field(12, ge=1)
    rate: float = Field(1e-3, gt=0)
    decay: float = Field(0.0, ge=0)
    batch: int = Field(512, ge=1)
    patience: int = Field(6, ge=1)


class Model(_Section):
    """A model to train.

    Attributes:
        name: its key in `models`, and the name under which nodes serve it.
        description: meaning of the output, in a sentence; `{days}` stands for the label's period.
        kind: kind of the output: a probability, an amount of money, a segment, or the relevance of a product.
        label: the outcome that it predicts: `purchase` within the shop's short horizon; `churn`, `redeem` or
            `next_order` within its long one; or a column such as `churn_91d`. Segments are measured by how well they
            predict it. The ranker has `next_basket`.
        inputs: `sequence` for the last ten shopping days, names of features, patterns such as `visit_rate_*`, and names
            with a leading `!` to leave out. By default all features. Segments and the ranker have fixed
            inputs.
        schedule: how the network is fitted.
        segments: number of segments.
    """

    name: str
    description: str
    kind: Literal["probability", "amount", "segment", "relevance"] = "probability"
    label: str = Field(pattern=r"^(purchase|churn|redeem|next_order|next_basket|.+_\d+d)$")
    inputs: tuple[str, ...] = Field(("*",), min_length=1)
    schedule: Schedule = Schedule()
    segments: int = Field(5, ge=2)

    @field_validator("kind")
    @classmethod
    def _check_ranker(cls, kind: str, info: ValidationInfo) -> str:
        if (kind == "relevance") != (info.data.get("name") == RANKER):
            raise ValueError(f"does not fit: the model {RANKER}, and no other, has the kind relevance")
        return kind


class Splits(_Section):
    """How the history is split; see :mod:`training.splits`.

    Attributes:
        through: the last day of the history to use, to train as of a past day; by default all of it.
        test_weeks: number of the newest weeks with known outcomes on which models are compared; for periods of
            more than 28 days, at least the weeks of one period.
        min_customers: minimum number of training customers.
        min_outcomes: minimum number of positive and of negative rows, in the training and the test set.
        churn_periods: minimum history for a churn label of more than 28 days, in periods of the label. With less, the
            model is worse calibrated than the nodes' own fit, which it would replace as `return_probability`.
    """

    through: datetime.date | None = None
    test_weeks: int = Field(4, ge=1)
    min_customers: int = Field(100, ge=2)
    min_outcomes: int = Field(50, ge=1)
    churn_periods: float = Field(2.8, gt=0)


class Gate(_Section):
    """When a new version is better than the serving one; see :mod:`training.gate`.

    Attributes:
        draws: number of bootstrap samples of the test customers.
        min_gain: minimum improvement that justifies a new version, as a share of the old error. A few more weeks of the
            same history already improve a model by a tenth of a percent.
    """

    draws: int = Field(200, ge=20)
    min_gain: float = Field(0.005, ge=0, lt=1)


class MLflow(_Section):
    """Where experiments are recorded; see :mod:`training.tracking`.

    Attributes:
        tracking_uri: a local database, or the address of a server; empty: nowhere.
        experiment: name of the experiment.
    """

    tracking_uri: str | None = "sqlite:///data/mlflow.db"
    experiment: str = "footfall"


class Config(_Section):
    """The whole configuration.

    Attributes:
        source: the training data: a source of `footfall features`, such as `node`, or a table that it has written: a
            file (.parquet), or a folder with its parts.
        candidates: the rows of the ranker if the source is a table: a file of `footfall features --candidates`.
        timezone: time zone of a file, by default UTC.
        currency: currency of a file, by default USD.
        footfall: path of the footfall binary, which exports the features.
        rows: approximate maximum number of rows; of larger shops, only some customers are used.
        seed: seed of all random numbers.
        splits: how the history is split.
        gate: when a new version is accepted.
        mlflow: where experiments are recorded.
        features: the expression features by name.
        models: the models by name.
    """

    source: str = "completejourney"
    candidates: Path | None = None
    timezone: str | None = None
    currency: str | None = None
    footfall: Path = Path("bin/footfall")
    rows: int = Field(500_000, ge=1)
    seed: int = Field(7, ge=0, lt=2**31)
    splits: Splits = Splits()
    gate: Gate = Gate()
    mlflow: MLflow = MLflow()
    features: dict[str, Feature] = {}
    models: dict[str, Model] = Field(min_length=1)

    @field_validator("features", mode="before")
    @classmethod
    def _check_features(cls, features: Any) -> Any:  # noqa: ANN401 - a validator gets any value
        if isinstance(features, dict) and any(str(name).startswith(CHAMPION_PREFIX) for name in features):
            raise ValueError(f"has a name that begins with {CHAMPION_PREFIX}, which is reserved: choose another one")
        return features or {}

    @model_validator(mode="before")
    @classmethod
    def _name_models(cls, values: Any) -> Any:  # noqa: ANN401 - a validator gets any value
        models = values.get("models") if isinstance(values, dict) else None
        if isinstance(models, dict):
            named = {key: {"name": key, **model} if isinstance(model, dict) else model for key, model in models.items()}
            return {**values, "models": named}
        return values

    def choose(self, names: list[str]) -> list[Model]:
        """Returns the models with these names, or all without names.

        Raises:
            ConfigError: if there is no model with a name.
        """
        for name in names:
            if name not in self.models:
                raise ConfigError(f"{name} is not a model of the configuration, which has {', '.join(self.models)}")
        return [self.models[name] for name in names or self.models]


def load(path: Path = DEFAULT, changes: Mapping[str, Any] | None = None) -> Config:
    """Reads a configuration.

    Args:
        path: the file.
        changes: values that override the file, by dotted key, such as `splits.test_weeks`.

    Raises:
        ConfigError: if the file cannot be read, or a key or a value is wrong.
    """
    try:
        values = yaml.safe_load(path.read_text(encoding="utf-8"))
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from None
    except yaml.YAMLError as error:
        raise ConfigError(f"{path}: {' '.join(str(error).split())}") from None
    if not isinstance(values, dict):
        raise ConfigError(f"{path}: is not a mapping of keys to values")
    for key, value in (changes or {}).items():
        _set(values, key, value)
    try:
        return Config.model_validate(values)
    except ValidationError as error:
        raise ConfigError(f"{path}: {'; '.join(_describe(detail) for detail in error.errors())}") from None


def _set(values: dict[str, Any], key: str, value: Any) -> None:  # noqa: ANN401 - any value of YAML
    *parents, last = key.split(".")
    for i, parent in enumerate(parents):
        if values.get(parent) is None:
            values[parent] = {}
        values = values[parent]
        if not isinstance(values, dict):
            raise ConfigError(f"{key}: {'.'.join(parents[: i + 1])} is a single value, without keys")
    values[last] = value


def _describe(error: Mapping[str, Any]) -> str:
    key = ".".join(str(part) for part in error["loc"])
    if error["type"] == "extra_forbidden":
        return f"{key} is not a key of the configuration"
    if error["type"] == "missing":
        return f"{key} is missing"
    reason = error["msg"].removeprefix("Input ").removeprefix("Value error, ")
    return f"{key}: {error['input']!r} {reason}"
