"""Tests of the measures, with scikit-learn and values computed by hand."""

from __future__ import annotations

import numpy as np
import pytest
from sklearn.calibration import calibration_curve
from sklearn.metrics import roc_auc_score

from training import measures
from training.splits import Split


@pytest.mark.parametrize("bins", [10, 15])
def test_calibration_error_matches_the_calibration_curve(bins: int) -> None:
    random = np.random.default_rng(3)
    predicted = random.beta(0.6, 0.9, 5000)
    outcomes = (random.random(5000) < predicted**1.3).astype(np.int8)
    true, mean = calibration_curve(outcomes, predicted, n_bins=bins, strategy="uniform")
    sizes = np.histogram(predicted, np.linspace(0, 1, bins + 1))[0]
    want = np.sum(np.abs(true - mean) * sizes[sizes > 0]) / 5000
    assert measures.calibration_error(outcomes, predicted, bins) == pytest.approx(want, abs=1e-9)
    assert want > 0.02


def test_calibration_error_by_hand() -> None:
    outcomes = np.array([0, 1, 1, 1], dtype=np.int8)
    # The first of two bins has a mean prediction of .2 and a mean outcome of .5. The second one, which includes 1, has
    # .9 and 1.
    predicted = np.array([0.1, 0.3, 0.8, 1.0])
    assert measures.calibration_error(outcomes, predicted, 2) == pytest.approx(0.5 * 0.3 + 0.5 * 0.1)


def test_measures_by_hand() -> None:
    outcomes = np.array([1, 0, 1, 0], dtype=np.int8)
    predicted = np.array([0.9, 0.6, 0.6, 0.1], dtype=np.float32)
    m = measures.of_probabilities(outcomes, predicted)
    # Three of four pairs are in the right order, and one is a tie.
    assert m["auc"] == pytest.approx(3.5 / 4)
    assert m["average_precision"] == pytest.approx(0.5 * 1 + 0.5 * 2 / 3)
    assert m["log_loss"] == pytest.approx(-np.log([0.9, 0.4, 0.6, 0.9]).mean(), abs=1e-6)
    assert (m["base_rate"], m["rows"]) == (0.5, 4)


def test_baselines_predict_outcomes(parts: Split) -> None:
    train, validate = ((rows.features, rows.labels["purchase_7d"]) for rows in (parts.train, parts.validate))
    predicted = measures.baselines("probability", train, validate, parts.test.features)
    outcomes = parts.test.labels["purchase_7d"]
    assert sorted(predicted) == ["lightgbm", "logistic", "single"]
    for name, values in predicted.items():
        assert measures.figures("probability", outcomes, values)["auc"] > 0.75, name


def test_baselines_predict_amounts() -> None:
    random = np.random.default_rng(8)
    numbers = random.normal(size=(3000, 3)).astype(np.float32)
    amounts = np.exp(3 + numbers[:, 1] + 0.1 * numbers[:, 2] + 0.2 * random.normal(size=3000))
    train, validate = (numbers[:2000], amounts[:2000]), (numbers[2000:2500], amounts[2000:2500])
    predicted = measures.baselines("amount", train, validate, numbers[2500:])
    constant = np.abs(amounts[2500:] - np.median(amounts)).mean()
    for name, values in predicted.items():
        assert (values >= 0).all()
        assert measures.figures("amount", amounts[2500:], values)["absolute_error"] < constant / 2, name


def test_the_difference_of_auc_draws_customers() -> None:
    random = np.random.default_rng(6)
    customers = np.repeat(np.arange(200), 5)
    outcomes = random.integers(0, 2, 1000).astype(float)
    new, old = ((outcomes + random.normal(size=1000) * noise).round(1) for noise in (1, 2))
    difference, low, high = measures.auc_difference(customers, outcomes, new, old)
    assert difference == pytest.approx(roc_auc_score(outcomes, new) - roc_auc_score(outcomes, old), abs=1e-9)
    assert 0 < low < difference < high
    assert measures.auc_difference(customers, outcomes, new, new) == (0, 0, 0)


def test_shift_by_hand() -> None:
    new, old = np.array([0.1, 1.0, 1.0]), np.array([0.1, 0.1, 1.0])
    # Two of 20 bins differ: 1.5 and 2.5 of 13 rows.
    assert measures.shift(new, old) == pytest.approx(2 * (1 / 13) * np.log(2.5 / 1.5))
    assert measures.shift(old, old) == 0


def test_losses_by_hand() -> None:
    np.testing.assert_allclose(
        measures.losses("probability", np.array([1.0, 0]), np.array([0.9, 0.6])), -np.log([0.9, 0.4])
    )
    np.testing.assert_allclose(measures.losses("amount", np.array([10.0, 0]), np.array([12, 1])), [2, 1])


def test_the_interval_draws_customers() -> None:
    random = np.random.default_rng(5)
    # Each of 400 customers has 25 equal rows, so the mean varies as much as the mean of 400 values.
    values = np.repeat(random.normal(size=400), 25)
    mean, low, high = measures.interval(np.repeat(np.arange(400), 25), values, draws=1000)
    assert low < mean < high
    assert (high - low) / 2 == pytest.approx(1.96 * values.std() / 20, rel=0.1)
