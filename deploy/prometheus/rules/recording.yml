# Expressions that several dashboards and alerts use. Names are level:metric:operation, with the window last.
#
# One Prometheus may watch several clusters, whose nodes, shards and models have the same names: each expression keeps the
# label cluster.
groups:
  - name: footfall-shards
    rules:
      # The number of shards. A single node without a cluster has no footfall_cluster_shards, but owns all shards.
      - record: footfall:shards:count
        expr: max by (cluster) (sum by (cluster, instance) (footfall_cluster_shards)) or count by (cluster) (count by (cluster, shard) (footfall_shard_owned))
      # The number of shards that have an owner.
      - record: footfall:shards_active:count
        expr: sum by (cluster) (max by (cluster, shard) (footfall_shard_owned)) or 0 * footfall:shards:count
      - record: footfall:shard_lag_messages:sum
        expr: sum by (cluster) (footfall_shard_lag_messages)
      - record: footfall:shard_unscored:ratio
        expr: sum by (cluster) (footfall_shard_unscored_customers) / clamp_min(sum by (cluster) (footfall_shard_customers), 1)

  - name: footfall-events
    rules:
      # From the counter by kind: a shard's own counters continue from its checkpoint, and so can decrease after a
      # crash.
      - record: footfall:events_applied:rate5m
        expr: sum by (cluster) (rate(footfall_events_applied_total[5m]))
      - record: footfall:events_rejected:rate5m
        expr: sum by (cluster, reason) (rate(footfall_events_rejected_total[5m]))
      # The share of all events sent to the API that it rejected.
      - record: footfall:events_rejected:ratio_rate5m
        expr: sum by (cluster) (footfall:events_rejected:rate5m) / clamp_min(sum by (cluster) (footfall:events_rejected:rate5m) + footfall:events_applied:rate5m, 1e-9)
      # Events that could not be folded, or could not be moved to a shard.
      - record: footfall:dead_letters:increase15m
        expr: sum by (cluster) (increase(footfall_shard_dead_letters_total[15m]) or increase(footfall_bridge_rejected_total[15m]))

  # Objective: 99% of the queries of one customer are answered within 100 ms. These are the ratios of slower ones. 100
  # ms must be a bucket of footfall_query_seconds.
  - name: footfall-slo
    rules:
      # Alerts about ratios need enough queries.
      - record: footfall:queries:increase1h
        expr: sum by (cluster) (increase(footfall_query_seconds_count{method="GetCustomer"}[1h]))
      - record: footfall:queries_slow:ratio_rate5m
        expr: >-
          1 - sum by (cluster) (rate(footfall_query_seconds_bucket{method="GetCustomer",le="0.1"}[5m]))
          / sum by (cluster) (rate(footfall_query_seconds_count{method="GetCustomer"}[5m]))
      - record: footfall:queries_slow:ratio_rate30m
        expr: >-
          1 - sum by (cluster) (rate(footfall_query_seconds_bucket{method="GetCustomer",le="0.1"}[30m]))
          / sum by (cluster) (rate(footfall_query_seconds_count{method="GetCustomer"}[30m]))
      - record: footfall:queries_slow:ratio_rate1h
        expr: >-
          1 - sum by (cluster) (rate(footfall_query_seconds_bucket{method="GetCustomer",le="0.1"}[1h]))
          / sum by (cluster) (rate(footfall_query_seconds_count{method="GetCustomer"}[1h]))
      - record: footfall:queries_slow:ratio_rate6h
        expr: >-
          1 - sum by (cluster) (rate(footfall_query_seconds_bucket{method="GetCustomer",le="0.1"}[6h]))
          / sum by (cluster) (rate(footfall_query_seconds_count{method="GetCustomer"}[6h]))

  # The population stability index compares a model's inputs with its training data: the sum over bins of (now - then) *
  # ln(now / then), over all nodes. A share counts as at least a ten-thousandth, so that an empty bin has a large weight
  # but not an infinite one. Features with fewer than 500 values are left out.
  #
  # A day has every customer at least once, as the training data does. An hour has mostly customers with recent events.
  - name: footfall-drift
    interval: 30s
    rules:
      - record: footfall:model_input_expected:share
        expr: clamp_min(max by (cluster, model, feature, bin) (footfall_model_input_share), 1e-4)
      - record: footfall:model_input:increase1h
        expr: sum by (cluster, model, feature, bin) (increase(footfall_model_input_total[1h]))
      - record: footfall:model_input:share1h
        expr: >-
          clamp_min(footfall:model_input:increase1h / on (cluster, model, feature) group_left ()
          (sum by (cluster, model, feature) (footfall:model_input:increase1h) > 500), 1e-4)
      - record: footfall:model_input:psi1h
        expr: >-
          sum by (cluster, model, feature) ((footfall:model_input:share1h - footfall:model_input_expected:share)
          * ln(footfall:model_input:share1h / footfall:model_input_expected:share))
      - record: footfall:model_input:increase1d
        expr: sum by (cluster, model, feature, bin) (increase(footfall_model_input_total[1d]))
      - record: footfall:model_input:share1d
        expr: >-
          clamp_min(footfall:model_input:increase1d / on (cluster, model, feature) group_left ()
          (sum by (cluster, model, feature) (footfall:model_input:increase1d) > 500), 1e-4)
      - record: footfall:model_input:psi1d
        expr: >-
          sum by (cluster, model, feature) ((footfall:model_input:share1d - footfall:model_input_expected:share)
          * ln(footfall:model_input:share1d / footfall:model_input_expected:share))
