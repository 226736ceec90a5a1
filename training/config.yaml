# The models to train, and their data. Options of `python -m training` and of `footfall train` replace single values:
# --set splits.test_weeks=8. README.md explains the keys; unknown keys are errors.

# A source of `footfall features`: a data set, a file of events, a warehouse, node for the running node's warehouse; or a table
# that it has written, as a file (.parquet) or a folder of parts.
source: completejourney
rows: 500000            # of larger shops, only some weeks and customers are used
seed: 7

splits:
  test_weeks: 4         # the newest weeks with known outcomes, on which old and new models are compared
  min_customers: 100
  min_outcomes: 50      # rows with, and without, the event
  churn_periods: 2.8    # history for churn over more than 28 days; with less, the nodes' own fit is better calibrated

gate:
  draws: 200            # bootstrap samples of the customers; the improvement's 95% interval must be above 0
  min_gain: 0.005       # and its mean must be at least this share of the old error

mlflow:
  tracking_uri: sqlite:///data/mlflow.db   # or the address of a server, such as http://mlflow:5000; empty: no records
  experiment: footfall

# Your own features: expressions over orders, custom events and attributes (docs/guides/add-a-feature.md). The pattern "*" includes them.
features:
  # spend_in_year: orders.within(days(365)).spend()
  # age: {expression: double(attributes.age), description: age in years, missing: -1}

# The periods follow the shop: the label purchase has its short horizon, the others have its long one. {days} is the period.
models:
  purchase_prediction:
    description: Probability that a customer buys within the {days} days that follow.
    label: purchase
    inputs: ["*", "!campaign*", "!redemption*"]
    schedule: {epochs: 12, rate: 0.002, decay: 0.05}

  purchase_sequence:
    description: Probability that a customer buys within the {days} days that follow, from the last ten shopping days.
    label: purchase
    inputs: [sequence, log_away, log_known, log_shopping_days]
    schedule: {epochs: 8, rate: 0.004, decay: 0.02, batch: 1024}

  churn_risk:
    description: Probability that a customer buys nothing within the {days} days that follow.
    label: churn
    inputs: ["*", "!campaign*", "!redemption*"]
    schedule: {epochs: 12, rate: 0.002, decay: 0.05}

  redemption:
    description: Probability that a customer for whom a campaign runs redeems a coupon within the {days} days that follow.
    label: redeem
    schedule: {epochs: 15, rate: 0.001, decay: 0.2, batch: 128}

  next_order_value:
    description: What a customer pays for the next order, if it comes within {days} days. Half of these orders cost more.
    kind: amount
    label: next_order
    inputs: [sequence, "*", "!campaign*", "!redemption*"]
    schedule: {epochs: 8, rate: 0.004, decay: 0.02, batch: 1024}

  customer_segmentation:
    description: Which group of customers with similar shopping habits a customer is in, the most active first.
    kind: segment
    label: purchase

  # It scores products, not customers, and has to beat the formula that orders recommendations without it.
  product_ranker:
    description: Orders a customer's products by their expected part in the next basket, if that comes within {days} days.
    kind: relevance
    label: next_basket
    schedule: {epochs: 4, rate: 0.005, decay: 0.02, batch: 4096}
