# Two healthy nodes under load: a shard moves, a node restarts, a third one is removed gracefully, a few events are invalid
# or late, shards write checkpoints every ten seconds, and retention trims the log. No alert may fire.
rule_files: [../rules/alerts.yml, ../rules/recording.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      # n2 is down for half a minute; n1 owns shard 2 meanwhile.
      - {series: 'up{cluster="production",job="footfall",instance="n1"}', values: '1x480'}
      - {series: 'up{cluster="production",job="footfall",instance="n2"}', values: '1x200 0 1x279'}
      - {series: 'footfall_ready{cluster="production",instance="n1"}', values: '1x480'}
      - {series: 'footfall_ready{cluster="production",instance="n2"}', values: '1x200 stale 0 1x278'}
      - {series: 'footfall_build_info{cluster="production",instance="n1",version="v1",go="go1.26"}', values: '1x480'}
      - {series: 'footfall_build_info{cluster="production",instance="n2",version="v1",go="go1.26"}', values: '1x200 stale 1x279'}
      # n3 hands over its shards for five minutes and ends. Its target stays for an hour.
      - {series: 'up{cluster="production",job="footfall",instance="n3"}', values: '1x105 0x60 stale'}
      - {series: 'footfall_ready{cluster="production",instance="n3"}', values: '1x100 0x4 stale'}
      - {series: 'footfall_draining{cluster="production",instance="n3"}', values: '0x100 1x4 stale'}
      - {series: 'footfall_cluster_members{cluster="production",instance="n1",state="active"}', values: '3x100 2x99 1 2x279'}
      - {series: 'footfall_cluster_members{cluster="production",instance="n1",state="draining"}', values: '0x100 1x4 0x375'}
      - {series: 'footfall_cluster_members{cluster="production",instance="n1",state="stopped"}', values: '0x105 1x374'}
      - {series: 'footfall_cluster_members{cluster="production",instance="n1",state="missing"}', values: '0x480'}
      - {series: 'footfall_cluster_shards{cluster="production",instance="n1",state="active"}', values: '1x200 2 1x279'}
      - {series: 'footfall_cluster_shards{cluster="production",instance="n1",state="idle"}', values: '1x200 0 1x279'}
      - {series: 'footfall_cluster_shards{cluster="production",instance="n1",state="failed"}', values: '0x480'}
      - {series: 'footfall_shard_owned{cluster="production",instance="n1",shard="1"}', values: '1x480'}
      - {series: 'footfall_shard_owned{cluster="production",instance="n1",shard="2"}', values: '_x201 1 stale'}
      - {series: 'footfall_shard_owned{cluster="production",instance="n2",shard="2"}', values: '1x200 stale 1x279'}
      - {series: 'footfall_cluster_lease_lapses_total{cluster="production",instance="n1"}', values: '0x480'}
      - {series: 'footfall_api_panics_total{cluster="production",instance="n1"}', values: '0x480'}
      - {series: 'process_resident_memory_bytes{cluster="production",job="footfall",instance="n1"}', values: '1500000000x480'}
      - {series: 'footfall_memory_limit_bytes{cluster="production",job="footfall",instance="n1"}', values: '2000000000x480'}
      # Of a thousand events per minute ten are invalid.
      - {series: 'footfall_shard_events_total{cluster="production",instance="n1",shard="1"}', values: '0+1000x480'}
      - {series: 'footfall_shard_lag_messages{cluster="production",instance="n1",shard="1"}', values: '0 5 20 3 0 1500 200 0x473'}
      - {series: 'footfall_shard_last_checkpoint_timestamp_seconds{cluster="production",instance="n1",shard="1"}', values: '0+60x480'}
      - {series: 'footfall_shard_dead_letters_total{cluster="production",instance="n1",shard="1"}', values: '3x480'}
      - {series: 'footfall_bridge_rejected_total{cluster="production",instance="n1",reason="time"}', values: '1x480'}
      - {series: 'footfall_events_rejected_total{cluster="production",instance="n1",reason="time"}', values: '0+10x480'}
      - {series: 'footfall_log_headroom_messages{cluster="production",instance="n1",shard="1"}', values: '0+1000x240 210000+1000x239'}
      - {series: 'footfall_log_retention_errors_total{cluster="production",instance="n1"}', values: '0x480'}
      # Broker and store.
      - {series: 'footfall_rabbitmq_connected{cluster="production",instance="n1",connection="log-0"}', values: '1x480'}
      - {series: 'footfall_rabbitmq_blocked{cluster="production",instance="n1",connection="log-0"}', values: '0x480'}
      - {series: 'footfall_rabbitmq_nacked_total{cluster="production",instance="n1",publisher="log"}', values: '0x480'}
      - {series: 'footfall_rabbitmq_returned_total{cluster="production",instance="n1",publisher="log"}', values: '0x480'}
      - {series: 'footfall_rabbitmq_lost_total{cluster="production",instance="n1",publisher="log"}', values: '2x480'}
      - {series: 'footfall_bridge_restarts_total{cluster="production",instance="n1"}', values: '1x480'}
      - {series: 'footfall_events_applied_total{cluster="production",instance="n1",kind="purchase"}', values: '0+1000x480'}
      - {series: 'footfall_auth_reload_failures_total{cluster="production",instance="n1",file="tls"}', values: '1x480'}
      - {series: 'footfall_auth_refused_total{cluster="production",instance="n1",transport="http",reason="unknown"}', values: '0+1x480'}
      - {series: 'footfall_tls_certificate_expiry_timestamp_seconds{cluster="production",instance="n1"}', values: '7776000x480'}
      - {series: 'footfall_tls_certificate_expiry_timestamp_seconds{cluster="production",instance="n2"}', values: '0x480'}
      - {series: 'footfall_store_up{cluster="production",instance="n1",database="0"}', values: '1x480'}
      - {series: 'footfall_store_connections{cluster="production",instance="n1",database="0",pool="shards",state="busy"}', values: '3x480'}
      - {series: 'footfall_store_connections_limit{cluster="production",instance="n1",database="0",pool="shards"}', values: '8x480'}
      - {series: 'footfall_store_failures_total{cluster="production",instance="n1",database="0"}', values: '1x480'}
      - {series: 'footfall_store_regressions_total{cluster="production",instance="n1",database="0"}', values: '0x480'}
      - {series: 'footfall_disk_refused_writes_total{cluster="production",instance="n1",room="log"}', values: '0x480'}
      - {series: 'footfall_disk_failed{cluster="production",instance="n1",room="log"}', values: '0x480'}
      # Models, whose inputs are like the training data.
      - {series: 'footfall_inference_device_up{cluster="production",instance="n1",device="CPU:0"}', values: '1x480'}
      - {series: 'footfall_shard_unscored_customers{cluster="production",instance="n1",shard="1"}', values: '10x480'}
      - {series: 'footfall_shard_customers{cluster="production",instance="n1",shard="1",state="resident"}', values: '1000x480'}
      - {series: 'footfall_inference_errors_total{cluster="production",instance="n1",model="churn_risk",version="1",device="CPU:0",reason="run"}', values: '0x480'}
      - {series: 'footfall_model_input_total{cluster="production",instance="n1",model="churn_risk",feature="overdue",bin="0"}', values: '0+45x480'}
      - {series: 'footfall_model_input_total{cluster="production",instance="n1",model="churn_risk",feature="overdue",bin="1"}', values: '0+55x480'}
      - {series: 'footfall_model_input_share{cluster="production",instance="n1",model="churn_risk",feature="overdue",bin="0"}', values: '0.5x480'}
      - {series: 'footfall_model_input_share{cluster="production",instance="n1",model="churn_risk",feature="overdue",bin="1"}', values: '0.5x480'}
      - {series: 'footfall_model_rollbacks_total{cluster="production",instance="n1",model="churn_risk",reason="asked"}', values: '0x200 1x279'}
      - {series: 'footfall_model_load_failures_total{cluster="production",instance="n1",model="churn_risk"}', values: '1x480'}
      - {series: 'footfall_models_watch_errors_total{cluster="production",instance="n1",what="registry"}', values: '1x480'}
      # Audiences: an import keeps the shard busy for three minutes. One destination is slow for a moment, one is paused.
      - {series: 'footfall_shard_undecided_seconds{cluster="production",instance="n1",shard="1"}', values: '0.3x100 5 70 80 0.3x377'}
      - {series: 'footfall_shard_due_lag_seconds{cluster="production",instance="n1",shard="1"}', values: '8x480'}
      - {series: 'footfall_audiences_invalid{cluster="production",instance="n1",source="file"}', values: '0x480'}
      - {series: 'footfall_destination_oldest_seconds{cluster="production",instance="n1",destination="crm"}', values: '0x100 60 120 0x377'}
      - {series: 'footfall_destination_paused{cluster="production",instance="n1",destination="crm"}', values: '0x480'}
      - {series: 'footfall_destination_oldest_seconds{cluster="production",instance="n1",destination="mail"}', values: '0+60x480'}
      - {series: 'footfall_destination_paused{cluster="production",instance="n1",destination="mail"}', values: '1x480'}
      - {series: 'footfall_destination_failed_calls{cluster="production",instance="n1",destination="crm"}', values: '0x200 1 1 0x277'}
      - {series: 'footfall_destination_lost_transitions_total{cluster="production",instance="n1",destination="crm"}', values: '3x480'}
      # The warehouse waits for an import to end.
      - {series: 'footfall_warehouse_late_seconds{cluster="production",instance="n1"}', values: '0x100 60 600 1200 0x377'}
      # One query in a thousand is slow.
      - {series: 'footfall_query_seconds_bucket{cluster="production",instance="n1",method="GetCustomer",where="owner",le="0.1"}', values: '0+999x480'}
      - {series: 'footfall_query_seconds_count{cluster="production",instance="n1",method="GetCustomer",where="owner"}', values: '0+1000x480'}
    promql_expr_test:
      # ALERTS also has pending alerts: for the restarted node, and for a shard and a destination that lag for a moment.
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: []}
      - {expr: 'count(count_over_time(ALERTS{alertstate="firing"}[8h]))', eval_time: 480m, exp_samples: []}
      - expr: 'count by (cluster, alertname) (count_over_time(ALERTS{alertstate="pending"}[8h]))'
        eval_time: 480m
        exp_samples:
          - {labels: '{cluster="production",alertname="FootfallCallsSetAside"}', value: 1}
          - {labels: '{cluster="production",alertname="FootfallDecisionsBehind"}', value: 1}
          - {labels: '{cluster="production",alertname="FootfallLagGrowing"}', value: 1}
          - {labels: '{cluster="production",alertname="FootfallNodeNotReady"}', value: 1}
      # Recorded values: (.45 - .5) * ln(.45 / .5) + (.55 - .5) * ln(.55 / .5), and so on.
      - expr: 'round(footfall:model_input:psi1d * 1e6)'
        eval_time: 470m
        exp_samples: [{labels: '{cluster="production",model="churn_risk",feature="overdue"}', value: 10034}]
      - expr: 'round(footfall:model_input:psi1h * 1e6)'
        eval_time: 470m
        exp_samples: [{labels: '{cluster="production",model="churn_risk",feature="overdue"}', value: 10034}]
      - {expr: 'footfall:shards:count', eval_time: 100m, exp_samples: [{labels: 'footfall:shards:count{cluster="production"}', value: 2}]}
      - {expr: 'footfall:shards_active:count', eval_time: 100m, exp_samples: [{labels: 'footfall:shards_active:count{cluster="production"}', value: 2}]}
      - {expr: 'round(footfall:events_rejected:ratio_rate5m * 1e4)', eval_time: 100m, exp_samples: [{labels: '{cluster="production"}', value: 99}]}
      - {expr: 'round(footfall:queries_slow:ratio_rate6h * 1e4)', eval_time: 470m, exp_samples: [{labels: '{cluster="production"}', value: 10}]}
