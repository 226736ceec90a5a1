"""Tests of the committed models: they are complete, and as good as documented."""

from __future__ import annotations

from pathlib import Path

import numpy as np
import pytest
import yaml

from training import config, store

MODELS = Path(__file__).parents[2] / "models"
# (measure, relation, bound) on the test weeks.
PROMISES = {
    "purchase_prediction": [("auc", ">=", 0.83), ("log_loss", "<=", 0.503), ("auc_above_lightgbm", ">=", -0.005)],
    "purchase_sequence": [("auc", ">=", 0.828), ("auc_above_lightgbm", ">=", -0.005)],
    "churn_risk": [("auc", ">=", 0.878), ("average_precision", ">=", 0.59), ("auc_above_lightgbm", ">=", -0.005)],
    "redemption": [("auc", ">=", 0.83), ("auc_above_lightgbm", ">=", -0.005)],
    "next_order_value": [("absolute_error", "<=", 23.5)],
    "customer_segmentation": [("ari_between_seeds", ">=", 0.8)],
    "product_ranker": [("ndcg", ">=", 0.229)],
}


NAMES = sorted(PROMISES)


def document(name: str) -> dict:
    return yaml.safe_load((MODELS / name / "1" / "model.yaml").read_text())


def test_every_model_is_there() -> None:
    assert sorted(folder.name for folder in MODELS.iterdir()) == NAMES == sorted(config.load().models)


@pytest.mark.parametrize("name", NAMES)
def test_the_evaluation_is_good_enough(name: str) -> None:
    evaluation = document(name)["evaluation"]
    for measure, relation, bound in PROMISES[name]:
        value = evaluation[measure]
        assert value >= bound if relation == ">=" else value <= bound, f"{measure} is {value}"


@pytest.mark.parametrize("name", NAMES)
def test_scores_match_the_contract(name: str) -> None:
    contract = document(name)
    random = np.random.default_rng(11)
    tensors = {i["name"]: random.uniform(0, 20, (300, *i["shape"][1:])) for i in contract["inputs"]}
    answers = store.score(MODELS / name / "1", tensors)
    assert answers.dtype == np.float32
    assert len(np.unique(answers)) > 1
    if contract["outputs"][0]["kind"] in ("probability", "relevance"):
        assert ((answers > 0) & (answers < 1)).all()
    elif contract["outputs"][0]["kind"] == "amount":
        assert (answers >= 0).all()
    else:
        assert set(answers) <= {float(s["id"]) for s in contract["segments"]}


def left(name: str, days: int) -> dict[str, np.ndarray]:
    """Returns the inputs of a model for a customer who came once a week for a year and left this many days ago."""
    features = {
        "recency_days": min(days, 84),
        "gap_ewma": 7,
        "overdue": min(days / 7, 20),
        "gap_ends_7": 3 * 7 / (3 * (days + 7)),
        "gap_ends_28": 3 * 28 / (3 * (days + 28)),
        "log_away": np.log1p(days),
        "log_known": np.log1p(days + 357),
        "log_shopping_days": np.log1p(52),
        "campaign_age": 84,
        "redemption_age": 84,
    } | {f"visit_rate_{n}": 0.14 * 0.5 ** (days / n) for n in (3, 7, 14, 28, 56, 112)}
    rows = {}
    for part in document(name)["inputs"]:
        if part["name"] == "features":
            rows["features"] = np.array([[features.get(f, 0) for f in part["features"]]])
        else:
            rows["sequence"] = np.array([[[min(days + 7 * i, 84), 7, 3.6, 4, 0.1] for i in reversed(range(10))]])
    return rows


@pytest.mark.parametrize("name", ["purchase_prediction", "purchase_sequence", "redemption"])
def test_customers_who_left_years_ago_do_not_come_back(name: str) -> None:
    one, three, ten = (store.score(MODELS / name / "1", left(name, days))[0] for days in (365, 1200, 3650))
    assert one < 0.1
    assert three < 0.035
    assert ten < 0.015


def test_customers_who_left_years_ago_stay_away() -> None:
    scores = [store.score(MODELS / "churn_risk" / "1", left("churn_risk", days))[0] for days in (365, 1200, 3650)]
    assert 0.75 < scores[0] < scores[1] < scores[2]
    assert scores[1] > 0.93


def test_models_are_trained_on_complete_journey() -> None:
    assert all(document(name)["data"]["source"].startswith("completejourney, sha256:") for name in NAMES)


def test_the_ranker_has_seen_no_order_of_the_benchmark() -> None:
    assert document("product_ranker")["data"]["days"][1] + 28 < 281


def test_models_are_small() -> None:
    assert sum(f.stat().st_size for f in MODELS.rglob("*") if f.is_file()) < 2 << 20
