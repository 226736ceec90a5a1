# The contract of a model: models/<name>/<version>/model.yaml, beside saved_model.pb and variables/.
# Keys are required unless their comment says optional. Unknown keys are errors. The schema is ../model.schema.json.

# Equal to the names of the two parent directories. Versions are whole numbers from 1.
name: purchase_prediction
version: 1
description: Probability that a customer buys within the seven days that follow.

# Optional, "serve" by default: the signature of the SavedModel to run.
signature: serve

# The inputs.
inputs:
  # features: any features of docs/reference/models.md in any order; or sequence: the last ten shopping days.
  # The model product_ranker, and no other, has the input candidates instead, and an output of the kind relevance.
  - name: features
    # The key of the input in the signature.
    tensor: features
    # [-1, number of features], or [-1, 10, 5] for sequence; -1 means the rows.
    shape: [-1, 10]
    # The names of the last dimension, in order. For sequence: age_days, gap_days, log_spend, departments, discount_share.
    features:
      - recency_days
      - visit_days_7
      - visit_days_28
      - visit_days_84
      - log_spend_28
      - log_spend_84
      - gap_ewma
      - overdue
      - departments_28
      - discount_share_84

# Required for features of the inputs that are not built in: their expressions (docs/guides/add-a-feature.md).
# expressions:
#   emails_opened:
#     expression: custom("Email Opened").within(days(30)).count()
#     # Optional: what explanations call the value.
#     description: e-mails opened in the last 30 days
#     # Optional, -1 by default: the value if the result is missing.
#     missing: -1

# The output: exactly one, with one value per row.
outputs:
  - name: purchase_7d
    # The key of the output in the signature.
    tensor: output_0
    # [-1, 1] or [-1].
    shape: [-1, 1]
    # probability: float32 from 0 to 1; amount: money in the cluster's currency, float32 of at least 0; or segment: float32, int32 or int64 with the
    # id of a segment below.
    kind: probability

# Required for an output of kind segment, else not allowed: the meaning of each id.
# segments:
#   - id: 0
#     name: loyal
#     description: Come every few days and spend the most.

# Optional, per feature: the distribution of the training rows, to detect drift.
#   edges:  inner bounds, strictly increasing; bin i has edges[i-1] < value <= edges[i], the last bin all higher values
#           (numpy.searchsorted(edges, value, side="left")). Use quantiles without duplicates. At most 31.
#   shares: the share of the training rows in each bin: one more than edges; their sum is 1 (to a thousandth).
# For a sequence, only the newest day (the last row) counts.
bins:
  recency_days:
    edges: [0.97, 1.9, 3.1, 4.8, 6.2, 9.0, 14.3, 25.0, 51.0]
    shares: [0.1, 0.1, 0.1, 0.1, 0.1, 0.1, 0.1, 0.1, 0.1, 0.1]
  visit_days_7:
    edges: [0, 1, 2, 3]
    shares: [0.42, 0.27, 0.16, 0.09, 0.06]

# Optional, per feature: the value with which explanations of a score compare the customer's value. The default is the median of the
# training rows according to bins; a model with a feature that has neither can't be explained. For a sequence it is the newest day; the
# earlier days are the same, each gap_days older.
# baseline:
#   overdue: 0.63

# The training data.
data:
  source: completejourney
  # The digest of the training rows, with the name of its algorithm.
  digest: sha256:0f343b0931126a20f133d67c2b018a3b5d1f9a1e1ed2d41a4c9c5b2f4f4d1f8b
  rows: 54318
  # The first and the last day of the training rows; day 1 is 2017-01-01.
  days: [84, 238]

# The quality on the test data, by measure: names in snake case (auc, average_precision, log_loss, ece, silhouette, rows, ...), finite numbers.
evaluation:
  auc: 0.8285
  log_loss: 0.5053
  ece: 0.0131

trained_with:
  keras: 3.12.0
  tensorflow: 2.21.0
  seed: 7
  code: 1.2.0

# UTC, RFC 3339.
created: 2026-01-31T12:00:00Z

# Optional in a directory, required in an object store: the digest of all other files, so that incomplete versions are not loaded. It is
# sha256: with the output of this command in the directory of the version:
#   find . -type f ! -name model.yaml ! -path '*/.*' -printf '%P\n' | LC_ALL=C sort | xargs sha256sum | sha256sum
# files: sha256:5f70bf18a086007016e948b04aed3b82103a36bea41755b6cddfaf10ace3c6ef
