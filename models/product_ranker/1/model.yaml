# The contract of this model: its inputs, its outputs and its evaluation. The training writes it.
# evaluation has measures on weeks after the training data, also for simpler models on the same rows.
name: product_ranker
version: 1
description: Orders a customer's products by their expected part in the next basket, if that comes within 28 days.
signature: serve
inputs:
  - name: candidates
    tensor: candidates
    shape: [-1, 26]
    features:
      - log_purchases
      - log_decayed_14
      - log_decayed_56
      - log_decayed_224
      - visit_share
      - visit_share_4
      - visit_share_16
      - mean_gain
      - gain_16
      - gain_64
      - log_days_since_last
      - log_days_since_first
      - log_visits_since_last
      - log_purchase_gap
      - log_visits
      - log_decayed_visits
      - log_days_away
      - log_basket_size
      - log_last_basket_size
      - log_purchases_per_product
      - log_recent
      - log_popular
      - log_growth
      - log_buyers
      - log_popular_per_buyer
      - repeat_rate
outputs:
  - name: next_basket_28d
    tensor: output_0
    shape: [-1, 1]
    kind: relevance
bins:
  log_purchases:
    edges: [0.6931472, 1.0986123]
    shares: [0.545582, 0.210285, 0.244134]
  log_decayed_14:
    edges: [0.09761835, 0.30273327, 0.5348]
    shares: [0.2526, 0.257064, 0.242779, 0.247557]
  log_decayed_56:
    edges: [0.50962806, 0.63899827, 0.85632426]
    shares: [0.254379, 0.252917, 0.242704, 0.25]
  log_decayed_224:
    edges: [0.6507636, 0.6885163, 1.0771078]
    shares: [0.252977, 0.249248, 0.247879, 0.249896]
  visit_share:
    edges: [0.055555556, 0.09090909, 0.16666667]
    shares: [0.259157, 0.241475, 0.275212, 0.224156]
  visit_share_4:
    edges: [0.06306904, 0.12613808, 0.19326904]
    shares: [0.250629, 0.252402, 0.25022, 0.246749]
  visit_share_16:
    edges: [0.063556604, 0.099493325, 0.16717464]
    shares: [0.250737, 0.249263, 0.25, 0.25]
  mean_gain:
    edges: [0.22009176, 0.2529427]
    shares: [0.646088, 0.120944, 0.232968]
  gain_16:
    edges: [0.015709015, 0.02461588, 0.042073116]
    shares: [0.250035, 0.250374, 0.252278, 0.247312]
  gain_64:
    edges: [0.0143326055, 0.023663593, 0.041928556]
    shares: [0.25, 0.250941, 0.249059, 0.25]
  log_days_since_last:
    edges: [2.3025851, 3.218876, 3.912023]
    shares: [0.251296, 0.260929, 0.241907, 0.245868]
  log_days_since_first:
    edges: [3.0445225, 3.9318256, 4.644391]
    shares: [0.251491, 0.25343, 0.248117, 0.246962]
  log_visits_since_last:
    edges: [0.6931472, 1.3862944, 2.0794415]
    shares: [0.335984, 0.2172, 0.232067, 0.214748]
  log_purchase_gap:
    edges: [0.0, 3.1849742]
    shares: [0.545582, 0.204453, 0.249966]
  log_visits:
    edges: [2.3025851, 2.944439, 3.5263605]
    shares: [0.251027, 0.261001, 0.244248, 0.243723]
  log_decayed_visits:
    edges: [1.8228048, 2.3058362, 2.7595103]
    shares: [0.250004, 0.250019, 0.249996, 0.249981]
  log_days_away:
    edges: [0.6931472, 1.3862944, 2.1972246]
    shares: [0.363487, 0.175029, 0.229029, 0.232455]
  log_basket_size:
    edges: [2.1812243, 2.535459, 2.8829367]
    shares: [0.250325, 0.249759, 0.24996, 0.249956]
  log_last_basket_size:
    edges: [1.3862944, 2.1972246, 2.9957323]
    shares: [0.266372, 0.238431, 0.253007, 0.24219]
  log_purchases_per_product:
    edges: [0.76070535, 0.82360005, 0.91282797]
    shares: [0.250057, 0.250134, 0.24985, 0.249959]
  log_recent:
    edges: [0.6931472, 1.609438, 2.6390574]
    shares: [0.312352, 0.235906, 0.205282, 0.24646]
  log_popular:
    edges: [1.7917595, 2.8332133, 4.0073333]
    shares: [0.258136, 0.255647, 0.237045, 0.249172]
  log_growth:
    edges: [-0.3184537, -0.02353051, 0.19671026]
    shares: [0.263184, 0.236959, 0.251887, 0.24797]
  log_buyers:
    edges: [2.8332133, 3.871201, 5.0172796]
    shares: [0.260989, 0.243315, 0.246625, 0.249071]
  log_popular_per_buyer:
    edges: [-1.9218127, -1.4342338, -0.9718605]
    shares: [0.250985, 0.249117, 0.249982, 0.249915]
  repeat_rate:
    edges: [0.16091955, 0.23788546, 0.33333334]
    shares: [0.250023, 0.250019, 0.259215, 0.240742]
data:
  source: completejourney, sha256:7b8aa74688b37522ef2ef6f0623dd8b394636655c60cfc9adae18f0dff96c80b
  digest: sha256:d01fec810a7e9e090489f3ccc1de394420906964370c7bc9029ea7a401a63567
  rows: 733016
  days: [29, 246]
evaluation:
  ndcg: 0.23242
  formula_ndcg: 0.22214
  cases: 18196
  first_day: 281
  last_day: 337
  epochs: 4
trained_with:
  keras: 3.15.1
  tensorflow: 2.21.0
  seed: 7
  code: dev
created: 2026-12-26T19:50:09Z
files: sha256:acfa1471492b1f81883e73f9f44f3c5375e6b2a69ddb58095586857e0dbcfbc9
