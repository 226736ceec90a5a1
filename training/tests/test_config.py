"""Tests of the configuration."""

from __future__ import annotations

from pathlib import Path

import pytest

from training import config
from training.config import ConfigError


def test_the_default_is_valid() -> None:
    settings = config.load()
    assert settings.source == "completejourney"
    assert [m.name for m in settings.choose([])] == list(settings.models)
    assert settings.choose(["churn_risk"])[0].label == "churn"


def test_single_values_can_be_replaced() -> None:
    settings = config.load(
        changes={
            "seed": 8,
            "mlflow.tracking_uri": None,
            "models.churn_risk.schedule.epochs": 3,
            "splits.through": "2017-10-15",
        }
    )
    assert (settings.seed, settings.models["churn_risk"].schedule.epochs) == (8, 3)
    assert str(settings.splits.through) == "2017-10-15"


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"sead": 7}, "sead is not a key of the configuration"),
        (
            {"models.churn_risk.schedule.epochs": "many"},
            "models.churn_risk.schedule.epochs: 'many' should be a valid integer",
        ),
        ({"gate.draws": 1}, "gate.draws: 1 should be greater than or equal to 20"),
        ({"models.new": {"description": "x"}}, "models.new.label is missing"),
        ({"models.churn_risk.label": "leave"}, "models.churn_risk.label: 'leave'"),
        ({"models": {}}, "models: {}"),
        ({"seed.x": 1}, "seed.x: seed is a single value, without keys"),
    ],
)
def test_errors_name_the_key(changes: dict[str, object], message: str) -> None:
    with pytest.raises(ConfigError) as error:
        config.load(changes=changes)
    assert message in str(error.value)
    assert "\n" not in str(error.value)


def test_errors_of_the_file_name_it(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"none.yaml: No such file"):
        config.load(tmp_path / "none.yaml")
    (tmp_path / "broken.yaml").write_text("a: [")
    with pytest.raises(ConfigError, match=r"broken.yaml: while parsing"):
        config.load(tmp_path / "broken.yaml")
    (tmp_path / "list.yaml").write_text("- a")
    with pytest.raises(ConfigError, match=r"list.yaml: is not a mapping"):
        config.load(tmp_path / "list.yaml")


def test_unknown_models_are_refused() -> None:
    with pytest.raises(ConfigError, match="churn is not a model of the configuration, which has purchase_prediction"):
        config.load().choose(["churn"])
