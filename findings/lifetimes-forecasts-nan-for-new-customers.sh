#!/usr/bin/env bash
# Guess:   Once lifetimes has fitted a BG/NBD model, it forecasts a number of orders for every customer in the data.
# Truth:   If the fitted a + b is below 1, customers without a repeat order get NaN. For them the formula's hypergeometric term
#          is negative, and lifetimes takes its logarithm. The only sign is a RuntimeWarning from NumPy about "log".
# Matters: a + b < 1 means that customers either leave at once or stay for long, as at the demo's grocer. pandas skips NaN in
#          sums, so the shop's forecast looks plausible but leaves out every one-time buyer. The formula without the logarithm
#          agrees with the simulation.
# Source:  measured here; the formula is equation 10 of Fader, Hardie and Lee, Marketing Science 24(2), 2005.
set -euo pipefail
command -v python3 >/dev/null || { echo "needs python3 with venv" >&2; exit 2; }
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile \
	lifetimes==0.11.3 numpy==2.4.6 pandas==3.1.1 scipy==1.17.1 setuptools==80.9.0

"$dir/venv/bin/python" -W ignore - <<'PYTHON'
import sys

import lifetimes
import numpy as np
import pandas as pd
from scipy.special import hyp2f1

# Customers who follow the model exactly: known for 30 days, then observed for 180 more.
KNOWN, AHEAD = 30, 180
random = np.random.default_rng(1)
rows = []
for _ in range(20_000):
    rate, leaves = random.gamma(1.0, 1 / 10), random.beta(0.1, 0.5)
    times, now = [], random.exponential(1 / rate)
    while now < KNOWN + AHEAD:
        times.append(now)
        if random.random() < leaves:
            break
        now += random.exponential(1 / rate)
    past = [time for time in times if time <= KNOWN]
    rows.append((len(past), max(past, default=0.0), KNOWN, len(times) - len(past)))
shop = pd.DataFrame(rows, columns=["frequency", "recency", "T", "later"])

model = lifetimes.BetaGeoFitter().fit(shop["frequency"], shop["recency"], shop["T"])
r, alpha, a, b = model.params_[["r", "alpha", "a", "b"]]
forecast = model.predict(AHEAD, shop["frequency"], shop["recency"], shop["T"])
once = shop["frequency"] == 0
term = hyp2f1(r, b, a + b - 1, AHEAD / (alpha + KNOWN + AHEAD))
formula = (a + b - 1) / (a - 1) * (1 - ((alpha + KNOWN) / (alpha + KNOWN + AHEAD)) ** r * term)
happened = shop.loc[once, "later"].mean()

print(f"lifetimes {lifetimes.__version__}: a + b = {a + b:.2f}, {once.sum()} of {len(shop)} customers have no repeat order")
print(f"NaN forecasts: {forecast[once].isna().sum()} among them, {forecast[~once].isna().sum()} among the others")
print(f"their orders in {AHEAD} days: {happened:.2f} each; the formula without the logarithm gives {formula:.2f}")
if a + b >= 1 or abs(formula / happened - 1) > 0.1:
    sys.exit("CHANGED: the fit no longer finds the simulated shop")
if not forecast[once].isna().all() or forecast[~once].isna().any():
    sys.exit("CHANGED: customers without a repeat order get a forecast")
PYTHON
echo "as described"
