"""Tests of the networks, compared with NumPy."""

from __future__ import annotations

import os

import numpy as np
import pytest
from sklearn.cluster import KMeans

from training import networks
from training.runtime import keras, seed_all


def test_ramps_rise_between_quantiles() -> None:
    random = np.random.default_rng(4)
    values = np.column_stack([random.gamma(1, 20, 3000), random.poisson(2, 3000)]).astype(np.float32)
    kernel, bias = networks.quantile_ramps(values, ramps=8)
    probe = np.column_stack([np.linspace(-10, 200, 500), np.linspace(-1, 20, 500)]).astype(np.float32)
    got = np.clip(probe @ kernel + bias, 0, 1)
    want = []
    for f in range(2):
        edges = np.unique(np.quantile(values[:, f], np.linspace(0, 1, 9)))
        want += [np.interp(probe[:, f], edges[i : i + 2], [0, 1]) for i in range(len(edges) - 1)]
    np.testing.assert_allclose(got, np.column_stack(want), atol=1e-5)


def test_a_constant_feature_has_no_ramp() -> None:
    kernel, bias = networks.quantile_ramps(np.column_stack([np.arange(100.0), np.full(100, 3.0)]))
    assert kernel.shape == (2, networks.RAMPS)
    assert not kernel[1].any()
    assert np.isfinite(bias).all()


def test_almost_equal_quantiles_have_no_ramp() -> None:
    # Decayed counts of customers who left long ago: the weight between them would be infinite as float32.
    values = np.concatenate([np.zeros(500), np.full(500, 1e-42), np.linspace(0.1, 1, 1000)])[:, None]
    kernel, bias = networks.quantile_ramps(values.astype(np.float32))
    assert np.isfinite(kernel).all()
    assert np.isfinite(bias).all()


def tensors(rows: int, seed: int) -> networks.Tensors:
    random = np.random.default_rng(seed)
    return {
        "sequence": random.gamma(1, 50, (rows, 10, 5)).astype(np.float32),
        "features": random.gamma(1, 50, (rows, 7)).astype(np.float32),
    }


@pytest.mark.parametrize("names", [["features"], ["sequence"], ["sequence", "features"]])
def test_scaling_is_part_of_the_network(names: list[str]) -> None:
    rows = {name: tensors(500, seed=5)[name] for name in names}
    seed_all(1)
    one = networks.forecast(rows)
    seed_all(1)
    # A network for the same rows in other units gives the same results.
    scaled = {name: values * np.float32(8) for name, values in rows.items()}
    other = networks.forecast(scaled)
    np.testing.assert_allclose(networks.answer(one, rows), networks.answer(other, scaled), rtol=1e-4, atol=1e-4)


def test_extreme_inputs_count_as_the_largest_of_the_training_rows() -> None:
    rows = tensors(500, seed=5)
    network = networks.forecast(rows)
    largest = {name: values.max(axis=0, keepdims=True) for name, values in rows.items()}
    # The quantiles of a sequence cover all its days.
    largest["sequence"] = np.broadcast_to(largest["sequence"].max(axis=1, keepdims=True), (1, 10, 5))
    extreme = {name: values * np.float32(1e6) for name, values in largest.items()}
    np.testing.assert_allclose(networks.answer(network, extreme), networks.answer(network, largest), rtol=1e-4)


def test_only_time_away_is_extrapolated() -> None:
    random = np.random.default_rng(9)
    features = random.uniform(0, 5, (4000, 3)).astype(np.float32)
    outcomes = (random.random(4000) < 1 / (1 + np.exp(features[:, 1]))).astype(np.float64)
    network = networks.forecast({"features": features})
    wider = networks.extrapolate(network, 1, features[:, 1], outcomes)
    usual = {"features": features[features[:, 1] < np.quantile(features[:, 1], 0.98)]}
    np.testing.assert_array_equal(networks.answer(wider, usual), networks.answer(network, usual))

    def probe(*values: float) -> float:
        return networks.answer(wider, {"features": np.array([values], dtype=np.float32)})[0, 0]

    assert probe(99, 5, 99) == pytest.approx(probe(5, 5, 5), abs=1e-3)
    # The outcome becomes rarer with the time away: after ten times as long, the odds are a tenth.
    assert probe(5, 7 + np.log(10), 5) - probe(5, 7, 5) == pytest.approx(-np.log(10), abs=1e-3)


@pytest.mark.skipif(os.environ.get("FOOTFALL_HEAVY") != "1", reason="it trains: make test-all SUITE=training")
def test_fitting_is_repeatable_and_learns() -> None:
    random = np.random.default_rng(6)
    features = random.normal(size=(600, 10)).astype(np.float32)
    outcomes = (features[:, 0] + 0.3 * random.normal(size=600) > 0).astype(np.int8)

    def fitted() -> np.ndarray:
        seed_all(2)
        learn, held_out = {"features": features[:400]}, {"features": features[400:]}
        network = networks.forecast(learn)
        schedule = networks.Schedule(epochs=8, rate=1e-2, batch=64)
        networks.fit(network, schedule, (learn, outcomes[:400]), (held_out, outcomes[400:]), seed=2)
        return networks.answer(network, held_out, batch=77)[:, 0]

    first, second = fitted(), fitted()
    np.testing.assert_array_equal(first, second)
    assert ((first > 0) == outcomes[400:]).mean() > 0.85


def test_amounts_are_never_negative() -> None:
    entry = keras.Input((1,), name="features")
    network = networks.amounts(keras.Model(entry, keras.layers.Identity()(entry)))
    logarithms = np.log1p(np.array([[-0.5], [0], [12.5], [1e6]])).astype(np.float32)
    got = networks.answer(network, {"features": logarithms})
    np.testing.assert_allclose(got[:, 0], [0, 0, 12.5, 1e6], rtol=1e-4)


def test_calibration_finds_the_slope() -> None:
    random = np.random.default_rng(7)
    entry = keras.Input((10,), name="features")
    network = keras.Model(entry, keras.layers.Dense(1, name="logit")(entry))
    kernel = np.zeros((10, 1), dtype=np.float32)
    kernel[0] = 3.0
    network.get_layer("logit").set_weights([kernel, np.array([0.6], dtype=np.float32)])
    features = random.normal(size=(20000, 10)).astype(np.float32)
    logits = features[:, 0] * 1.5 + 0.3  # half of the network's logits
    outcomes = (random.random(20000) < 1 / (1 + np.exp(-logits))).astype(np.int8)
    slope = networks.calibrate(network, {"features": features}, outcomes)
    assert slope == pytest.approx(0.5, abs=0.03)
    np.testing.assert_allclose(
        networks.answer(network, {"features": features[:100]})[:, 0],
        slope * (features[:100, 0] * 3 + 0.6),
        rtol=1e-4,
        atol=1e-5,
    )


def test_segmentation_matches_k_means() -> None:
    random = np.random.default_rng(8)
    features = (random.normal(size=(2000, 10)) * np.arange(1, 11) + 5).astype(np.float32)
    standard = (features - features.mean(axis=0, dtype=np.float64)) / features.std(axis=0, dtype=np.float64)
    found = KMeans(5, n_init=1, random_state=0).fit(standard)
    network = networks.segmentation(features, found.cluster_centers_)
    got = networks.answer(network, {"features": features})
    assert got.dtype == np.float32
    assert got.shape == (2000, 1)
    # With single precision, rows half-way between two centroids may get the other one.
    assert (got[:, 0] == found.labels_).mean() > 0.999
