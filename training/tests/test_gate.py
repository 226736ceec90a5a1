"""Tests of the gate."""

from __future__ import annotations

import numpy as np
import pytest

from training import config, gate, pipeline
from training.splits import Split


@pytest.mark.parametrize(
    ("by", "accepted", "reason"),
    [
        (0.1, True, "above 0, on"),
        (0.001, False, "not worth a new version, which takes 0.0035"),
        (-0.1, False, "not certainly above 0"),
    ],
)
def test_a_version_must_be_better_by_something_that_matters(
    parts: Split, by: float, accepted: bool, reason: str
) -> None:
    settings = config.load()
    outcomes = parts.test.labels["purchase_7d"]
    old = np.full(len(outcomes), 0.5)
    new = old + by * (outcomes - 0.5)
    model = pipeline.bind(settings.models["purchase_prediction"], parts.test)
    decision = gate.decide(model, parts.test, new, old, "version 1", settings.gate, 1)
    assert decision.accepted is accepted  # a bool of NumPy would break the JSON of the results
    assert reason in decision.reason
