"""Tests of the ranker, with a small table of candidates."""

from __future__ import annotations

import datetime
import os
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from sklearn.metrics import ndcg_score

from training import config, contract, pipeline, ranking, table

LABEL = "next_basket_28d"
CUSTOMERS, PRODUCTS = 60, 16


def candidates(products: int = PRODUCTS) -> pa.Table:
    """Makes cases whose next basket follows the feature `liked`, of which the formula's order knows nothing."""
    random = np.random.default_rng(1)
    day, customer, product = (a.ravel() for a in np.mgrid[36:141:7, :CUSTOMERS, :PRODUCTS])
    liked = random.random(len(day))
    bought = (random.random(len(day)) < liked**4).reshape(-1, PRODUCTS)
    ideal = np.r_[1, np.cumsum(1 / np.log2(np.arange(2, 12)))][np.minimum(bought.sum(axis=1), 10)]
    columns = {
        "customer_id": customer.astype(str),
        "day": day,
        "date": [str(datetime.date(2020, 1, 1) + datetime.timedelta(days=int(d) - 1)) for d in day],
        "product_id": product.astype(str),
        "liked": liked,
        LABEL: (bought / ideal[:, None]).ravel(),
    }
    metadata = {"footfall.features": "liked", "footfall.days": "170", "footfall.products": str(products)}
    return pa.table(columns, metadata=metadata)


def test_ndcg_equals_that_of_scikit_learn() -> None:
    rows = table.of_arrow(candidates())
    bought = (rows.labels[LABEL] > 0).reshape(-1, PRODUCTS)
    liked, formula = rows.features[:, 0], np.tile(-np.arange(PRODUCTS), (len(bought), 1))
    want = ndcg_score(bought, liked.reshape(-1, PRODUCTS), k=10)
    assert ranking.ndcg(rows, LABEL, liked).mean() == pytest.approx(want)
    assert ranking.ndcg(rows, LABEL).mean() == pytest.approx(ndcg_score(bought, formula, k=10))
    assert (ranking.ndcg(rows, LABEL, np.zeros(len(rows))) == ranking.ndcg(rows, LABEL)).all()


@pytest.mark.skipif(os.environ.get("FOOTFALL_HEAVY") != "1", reason="it trains: make test-all SUITE=training")
def test_the_ranker_has_to_beat_the_formula_and_the_serving_version(tmp_path: Path) -> None:
    schedule = {"epochs": 1, "rate": 0.02}
    settings = config.load(changes={"splits.min_customers": 20, "models.product_ranker.schedule": schedule})
    model, rows = settings.models[config.RANKER], table.of_arrow(candidates())
    pipeline.train(settings, model, rows, tmp_path)
    first = pipeline.package(pipeline.evaluate(settings, model, rows, tmp_path, None), tmp_path, tmp_path / "out")
    assert first.accepted, first.reasons
    assert first.evaluation["ndcg"] > first.evaluation["formula_ndcg"] + 0.2
    document = contract.read(first.folder)
    assert (document["inputs"][0]["name"], document["outputs"][0]["kind"]) == ("candidates", "relevance")

    again = pipeline.evaluate(settings, model, rows, tmp_path, first.folder)
    assert not again.accepted
    assert "version 1" in again.reasons[1]

    # Now the formula's order is perfect.
    perfect = candidates().sort_by([("day", "ascending"), ("customer_id", "ascending"), (LABEL, "descending")])
    assert not pipeline.evaluate(settings, model, table.of_arrow(perfect), tmp_path, None).accepted


@pytest.mark.parametrize(
    ("products", "reason"),
    [(0, "the orders name no products"), (1, "only one product"), (9, "no customer has bought products on two days")],
)
def test_shops_without_candidates_are_skipped(products: int, reason: str, tmp_path: Path) -> None:
    pq.write_table(candidates(products).slice(0, 0), tmp_path / "candidates.parquet")
    with pytest.raises(table.TableError, match=f"skipped, because .*{reason}"):
        table.read_candidates(tmp_path / "candidates.parquet")


def test_only_the_ranker_has_its_kind() -> None:
    with pytest.raises(config.ConfigError, match=r"models\.churn_risk\.kind: 'relevance' does not fit"):
        config.load(changes={"models.churn_risk.kind": "relevance"})
