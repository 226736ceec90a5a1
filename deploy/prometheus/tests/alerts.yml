# promtool test rules deploy/prometheus/tests/*.yml
#
# Each alert fires in time, with the right text, and not before.
rule_files: [../rules/alerts.yml, ../rules/recording.yml]
evaluation_interval: 1m
tests:
  # n1 crashes, and Kubernetes removes its target. n3 has shut down gracefully; its target stays.
  - interval: 1m
    input_series:
      - {series: 'up{cluster="staging",job="footfall",instance="n1"}', values: '1x4 stale'}
      - {series: 'up{cluster="staging",job="footfall",instance="n2"}', values: '1x24'}
      - {series: 'up{cluster="staging",job="footfall",instance="n3"}', values: '0x24'}
      - {series: 'footfall_cluster_member_missing{cluster="staging",instance="n2",member="n1"}', values: '_x4 1x20'}
    alert_rule_test:
      - {alertname: FootfallClusterDown, eval_time: 20m, exp_alerts: []}
      - {alertname: FootfallNodeDown, eval_time: 4m, exp_alerts: []}
      - alertname: FootfallNodeDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: "staging", member: "n1", severity: "critical"}
            exp_annotations:
              summary: 'staging: n1 is missing'
              description: >-
                n1 left the cluster without a graceful shutdown, more than a minute ago: its process has crashed or hangs, or its
                machine is unreachable. The other nodes serve its shards.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallNodeDown

  # All nodes stop answering, and the targets of another cluster vanish.
  - interval: 1m
    input_series:
      - {series: 'up{cluster="staging",job="footfall",instance="n1"}', values: '1x4 0x20'}
      - {series: 'up{cluster="staging",job="footfall",instance="n2"}', values: '1x4 0x20'}
      - {series: 'up{cluster="trial",job="footfall",instance="n1"}', values: '1x4 stale'}
    alert_rule_test:
      - {alertname: FootfallClusterDown, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallClusterDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "critical"}
            exp_annotations:
              summary: 'staging: no node answers'
              description: >-
                Prometheus has reached no node of staging for a minute. Queries fail, and publishers must repeat their events.
                Start the nodes; if they run, check network, certificates and the token of Prometheus.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallClusterDown
          - exp_labels: {cluster: "trial", severity: "critical"}
            exp_annotations:
              summary: 'trial: no node answers'
              description: >-
                Prometheus has reached no node of trial for a minute. Queries fail, and publishers must repeat their events.
                Start the nodes; if they run, check network, certificates and the token of Prometheus.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallClusterDown

  # n1 is not ready from the fifth minute on.
  - interval: 1m
    input_series:
      - {series: 'footfall_ready{cluster="staging",instance="n1"}', values: '1x4 0x20'}
      - {series: 'footfall_ready{cluster="staging",instance="n2"}', values: '1x24'}
    alert_rule_test:
      - {alertname: FootfallNodeNotReady, eval_time: 6m, exp_alerts: []}
      - alertname: FootfallNodeNotReady
        eval_time: 7m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "warning"}
            exp_annotations:
              summary: 'staging: n1 is not ready'
              description: >-
                n1 answers, but its /readyz returns 503 for two minutes. The response lists the reasons.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallNodeNotReady

  # One of three members crashes and returns repeatedly.
  - interval: 1m
    input_series:
      - {series: 'footfall_cluster_members{cluster="staging",instance="n1",state="missing"}', values: '0x5 1 0 1 0 1 0 1 0 1 0 1 0'}
    alert_rule_test:
      - {alertname: FootfallMemberFlapping, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallMemberFlapping
        eval_time: 16m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning"}
            exp_annotations:
              summary: 'staging: members are lost and return repeatedly'
              description: >-
                Within ten minutes members have been lost or have returned 10 times, without a graceful shutdown. Shards move
                each time.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallMemberFlapping

  # One lease expires.
  - interval: 1m
    input_series:
      - {series: 'footfall_cluster_lease_lapses_total{cluster="staging",instance="n1"}', values: '0x5 1x20'}
    alert_rule_test:
      - {alertname: FootfallLeaseLapsed, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallLeaseLapsed
        eval_time: 7m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "warning"}
            exp_annotations:
              summary: 'staging: n1 lost its lease'
              description: >-
                The lease of n1 expired before the node renewed it. Queries for its shards waited until then.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallLeaseLapsed

  # n1 uses 99% of memory.limit. n2 is full of customers, which is normal.
  - interval: 1m
    input_series:
      - {series: 'process_resident_memory_bytes{cluster="staging",job="footfall",instance="n1"}', values: '1980000000x30'}
      - {series: 'footfall_memory_limit_bytes{cluster="staging",job="footfall",instance="n1"}', values: '2000000000x30'}
      - {series: 'process_resident_memory_bytes{cluster="staging",job="footfall",instance="n2"}', values: '1900000000x30'}
      - {series: 'footfall_memory_limit_bytes{cluster="staging",job="footfall",instance="n2"}', values: '2000000000x30'}
    alert_rule_test:
      - {alertname: FootfallMemoryNearLimit, eval_time: 9m, exp_alerts: []}
      - alertname: FootfallMemoryNearLimit
        eval_time: 11m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", job: "footfall", severity: "warning"}
            exp_annotations:
              summary: 'staging: n1 is close to its memory limit'
              description: >-
                n1 has used 1.844GiB for ten minutes, more than 98% of memory.limit. Evicting customers has not helped,
                and the kernel may kill the process.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallMemoryNearLimit

  # One call panics.
  - interval: 1m
    input_series:
      - {series: 'footfall_api_panics_total{cluster="staging",instance="n1"}', values: '0x5 1x20'}
    alert_rule_test:
      - {alertname: FootfallAPIPanic, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallAPIPanic
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "warning"}
            exp_annotations:
              summary: 'staging: calls to n1 panic'
              description: >-
                Panics within 15 minutes: 1. The node goes on. Each panic is a bug; its stack is in the log of n1.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallAPIPanic

  # An upgrade stopped half-way.
  - interval: 1m
    input_series:
      - {series: 'footfall_build_info{cluster="staging",instance="n1",version="v1",go="go1.26"}', values: '1x90'}
      - {series: 'footfall_build_info{cluster="staging",instance="n2",version="v2",go="go1.26"}', values: '1x90'}
    alert_rule_test:
      - {alertname: FootfallVersionsDiffer, eval_time: 50m, exp_alerts: []}
      - alertname: FootfallVersionsDiffer
        eval_time: 61m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "info"}
            exp_annotations:
              summary: 'staging: nodes run different versions'
              description: >-
                2 versions have been running at the same time for an hour. That is normal during an upgrade only.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallVersionsDiffer

  # n1 has lost two of four shards, and no node takes over.
  - interval: 1m
    input_series:
      - {series: 'footfall_cluster_shards{cluster="staging",instance="n1",state="idle"}', values: '0x9 2x20'}
      - {series: 'footfall_cluster_shards{cluster="staging",instance="n1",state="active"}', values: '4x9 2x20'}
      - {series: 'footfall_shard_owned{cluster="staging",instance="n1",shard="0"}', values: '1x60'}
      - {series: 'footfall_shard_owned{cluster="staging",instance="n1",shard="1"}', values: '1x60'}
      - {series: 'footfall_shard_owned{cluster="staging",instance="n1",shard="2"}', values: '1x9 stale'}
      - {series: 'footfall_shard_owned{cluster="staging",instance="n1",shard="3"}', values: '1x9 0x20'}
    alert_rule_test:
      - {alertname: FootfallShardUnowned, eval_time: 9m, exp_alerts: []}
      - alertname: FootfallShardUnowned
        eval_time: 12m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "critical"}
            exp_annotations:
              summary: 'staging: some shards are not served'
              description: >-
                Shards that no node has served for a minute: 2. Their events are accepted and wait in the log. Queries
                for their customers fail at their deadline.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallShardUnowned

  # n1 and n2 serve shard 1.
  - interval: 1m
    input_series:
      - {series: 'footfall_shard_owned{cluster="staging",instance="n1",shard="0"}', values: '1x60'}
      - {series: 'footfall_shard_owned{cluster="staging",instance="n1",shard="1"}', values: '1x60'}
      - {series: 'footfall_shard_owned{cluster="staging",instance="n2",shard="1"}', values: '_x5 1x20'}
    alert_rule_test:
      - {alertname: FootfallShardOwnedTwice, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallShardOwnedTwice
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "critical", shard: "1"}
            exp_annotations:
              summary: 'staging: shard 1 is served by 2 nodes'
              description: >-
                Two nodes report that they serve shard 1. The store accepts writes of the newer epoch only, but the
                older owner may still answer queries.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallShardOwnedTwice

  # One shard cannot be opened.
  - interval: 1m
    input_series:
      - {series: 'footfall_cluster_shards{cluster="staging",instance="n1",state="failed"}', values: '0x5 1x20'}
      - {series: 'footfall_cluster_shards{cluster="staging",instance="n1",state="active"}', values: '4x5 3x20'}
    alert_rule_test:
      - {alertname: FootfallShardFailed, eval_time: 6m, exp_alerts: []}
      - alertname: FootfallShardFailed
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "critical"}
            exp_annotations:
              summary: 'staging: shards of n1 have failed'
              description: >-
                Shards that cannot be opened: 1. The errors log_gap, log_regressed (the log has lost or replaced
                messages after the checkpoint) and corrupt need a person. The node retries after all others every two
                seconds.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallShardFailed

  # The lag of shard 3 grows by 500 per minute; the lag of shard 4 is large and shrinks.
  - interval: 1m
    input_series:
      - {series: 'footfall_shard_lag_messages{cluster="staging",instance="n1",shard="3"}', values: '0+500x40'}
      - {series: 'footfall_shard_lag_messages{cluster="staging",instance="n1",shard="4"}', values: '90000-500x40'}
    alert_rule_test:
      - {alertname: FootfallLagGrowing, eval_time: 9m, exp_alerts: []}
      - alertname: FootfallLagGrowing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning", shard: "3"}
            exp_annotations:
              summary: 'staging: shard 3 falls behind'
              description: >-
                12.5k messages of shard 3 are not folded yet, and their number has been growing for ten minutes. Answers
                about its customers are out of date.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallLagGrowing

  # Shard 3 gets events and writes no checkpoint; shard 4 gets no events.
  - interval: 1m
    input_series:
      - {series: 'footfall_shard_last_checkpoint_timestamp_seconds{cluster="staging",instance="n1",shard="3"}', values: '0x30'}
      - {series: 'footfall_shard_events_total{cluster="staging",instance="n1",shard="3"}', values: '0+60x30'}
      - {series: 'footfall_shard_last_checkpoint_timestamp_seconds{cluster="staging",instance="n1",shard="4"}', values: '0x30'}
      - {series: 'footfall_shard_events_total{cluster="staging",instance="n1",shard="4"}', values: '7x30'}
    alert_rule_test:
      - {alertname: FootfallCheckpointOld, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallCheckpointOld
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning", shard: "3"}
            exp_annotations:
              summary: 'staging: the checkpoint of shard 3 is 10m 0s old'
              description: >-
                Shard 3 folds events but has not written a checkpoint for 10m 0s. No event is lost, but recovery after a
                crash takes longer, and the log must keep these events.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallCheckpointOld

  # A shard has stopped 40,000 messages behind, while retention trims the log.
  - interval: 1m
    input_series:
      - {series: 'footfall_log_headroom_messages{cluster="staging",instance="n1",shard="3"}', values: '80000-1000x80'}
      - {series: 'footfall_shard_lag_messages{cluster="staging",instance="n1",shard="3"}', values: '40000x80'}
    alert_rule_test:
      - {alertname: FootfallLogHeadroomLow, eval_time: 60m, exp_alerts: []}
      - alertname: FootfallLogHeadroomLow
        eval_time: 75m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "critical", shard: "3"}
            exp_annotations:
              summary: 'staging: retention is about to remove unfolded events of shard 3'
              description: >-
                Retention trims the log of shard 3 faster than the shard folds it: 40k messages behind. If it passes the
                checkpoint, the shard fails with log_gap, and the removed events are lost.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallLogHeadroomLow

  # Two events could not be folded, and the bridge has rejected none.
  - interval: 1m
    input_series:
      - {series: 'footfall_shard_dead_letters_total{cluster="staging",instance="n1",shard="3"}', values: '0x5 2x30'}
      - {series: 'footfall_bridge_rejected_total{cluster="staging",instance="n1",reason="time"}', values: '0x30'}
    alert_rule_test:
      - {alertname: FootfallDeadLetters, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallDeadLetters
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning"}
            exp_annotations:
              summary: 'staging: events became dead letters'
              description: >-
                Events that could not be folded within 15 minutes: 2. They are kept as dead letters, with the invalid
                field and the reason.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallDeadLetters

  # A shard of n1 decides nothing any more. Another one is not active yet.
  - interval: 1m
    input_series:
      - {series: 'footfall_shard_undecided_seconds{cluster="staging",instance="n1",shard="3"}', values: '0x4 0+60x20'}
      - {series: 'footfall_shard_owned{cluster="staging",instance="n1",shard="3"}', values: '1x30'}
      - {series: 'footfall_shard_undecided_seconds{cluster="staging",instance="n2",shard="4"}', values: '0+60x30'}
      - {series: 'footfall_shard_owned{cluster="staging",instance="n2",shard="4"}', values: '0x30'}
    alert_rule_test:
      - {alertname: FootfallDecisionsBehind, eval_time: 11m, exp_alerts: []}
      - alertname: FootfallDecisionsBehind
        eval_time: 12m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning", instance: "n1"}
            exp_annotations:
              summary: 'staging: n1 does not keep audiences up to date'
              description: >-
                A customer of n1 that has changed has waited for 7m 0s to be compared with the audiences. Normal is one
                second. Customers enter and leave late.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallDecisionsBehind

  # The file of both nodes has an error.
  - interval: 1m
    input_series:
      - {series: 'footfall_audiences_invalid{cluster="staging",instance="n1",source="file"}', values: '0x4 1x20'}
      - {series: 'footfall_audiences_invalid{cluster="staging",instance="n2",source="file"}', values: '0x4 1x20'}
      - {series: 'footfall_audiences_invalid{cluster="staging",instance="n1",source="saved"}', values: '0x30'}
    alert_rule_test:
      - {alertname: FootfallAudienceInvalid, eval_time: 9m, exp_alerts: []}
      - alertname: FootfallAudienceInvalid
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning", source: "file"}
            exp_annotations:
              summary: 'staging: definitions of audiences have an error (file)'
              description: >-
                Invalid definitions: 1. The last valid ones stay in force. A node that starts with an invalid file moves
                no customer.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallAudienceInvalid

  # A node can't write the warehouse.
  - interval: 1m
    input_series:
      - {series: 'footfall_warehouse_late_seconds{cluster="staging",instance="n1"}', values: '0+60x60'}
      - {series: 'footfall_warehouse_late_seconds{cluster="staging",instance="n2"}', values: '0x60'}
    alert_rule_test:
      - {alertname: FootfallWarehouseBehind, eval_time: 34m, exp_alerts: []}
      - alertname: FootfallWarehouseBehind
        eval_time: 40m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning", instance: "n1"}
            exp_annotations:
              summary: 'staging: the warehouse of n1 is not up to date'
              description: >-
                Events have waited for 40m 0s after they were due in the warehouse. Reports lack them. They are lost to
                the warehouse when the log deletes them.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallWarehouseBehind

  # A destination does not answer; another one is paused.
  - interval: 1m
    input_series:
      - {series: 'footfall_destination_oldest_seconds{cluster="staging",instance="n1",destination="crm"}', values: '0+60x20'}
      - {series: 'footfall_destination_paused{cluster="staging",instance="n1",destination="crm"}', values: '0x20'}
      - {series: 'footfall_destination_oldest_seconds{cluster="staging",instance="n1",destination="mail"}', values: '0+60x20'}
      - {series: 'footfall_destination_paused{cluster="staging",instance="n1",destination="mail"}', values: '1x20'}
    alert_rule_test:
      - {alertname: FootfallDestinationBehind, eval_time: 8m, exp_alerts: []}
      - alertname: FootfallDestinationBehind
        eval_time: 12m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning", destination: "crm"}
            exp_annotations:
              summary: 'staging: transitions wait for crm'
              description: >-
                The oldest transition for crm has waited for 12m 0s. It is lost to the destination after
                audiences.retention.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallDestinationBehind

  # A destination has refused calls of shards of two nodes.
  - interval: 1m
    input_series:
      - {series: 'footfall_destination_failed_calls{cluster="staging",instance="n1",destination="crm"}', values: '0x4 2x20'}
      - {series: 'footfall_destination_failed_calls{cluster="staging",instance="n2",destination="crm"}', values: '0x4 1x20'}
      - {series: 'footfall_destination_failed_calls{cluster="staging",instance="n1",destination="mail"}', values: '0x30'}
    alert_rule_test:
      - {alertname: FootfallCallsSetAside, eval_time: 9m, exp_alerts: []}
      - alertname: FootfallCallsSetAside
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning", destination: "crm"}
            exp_annotations:
              summary: 'staging: crm has refused calls'
              description: >-
                Calls that are set aside: 3. crm does not know that these customers have entered or left an audience. They
                wait until you send them again, and are lost after audiences.retention.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallCallsSetAside

  # A destination was away for longer than audiences.retention.
  - interval: 1m
    input_series:
      - {series: 'footfall_destination_lost_transitions_total{cluster="staging",instance="n1",destination="crm"}', values: '0x69 60x60'}
      - {series: 'footfall_destination_lost_transitions_total{cluster="staging",instance="n1",destination="mail"}', values: '7x130'}
    alert_rule_test:
      - {alertname: FootfallTransitionsLost, eval_time: 69m, exp_alerts: []}
      - alertname: FootfallTransitionsLost
        eval_time: 80m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning", destination: "crm"}
            exp_annotations:
              summary: 'staging: crm has lost transitions'
              description: >-
                Transitions that were deleted within an hour, before crm had received them: 60. They had waited for longer
                than audiences.retention.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallTransitionsLost

  # One event in ten is invalid.
  - interval: 1m
    input_series:
      - {series: 'footfall_events_rejected_total{cluster="staging",instance="n1",reason="time"}', values: '0+60x40'}
      - {series: 'footfall_events_applied_total{cluster="staging",instance="n1",kind="page_view"}', values: '0+540x40'}
    alert_rule_test:
      - {alertname: FootfallRejectedRatioHigh, eval_time: 9m, exp_alerts: []}
      - alertname: FootfallRejectedRatioHigh
        eval_time: 20m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning"}
            exp_annotations:
              summary: 'staging: 10% of the events are rejected'
              description: >-
                For ten minutes more than 5% of the events that publishers send have been invalid. The API rejects them,
                and returns the field and the reason.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallRejectedRatioHigh

  # The second of three connections is down.
  - interval: 1m
    input_series:
      - {series: 'footfall_rabbitmq_connected{cluster="staging",instance="n1",connection="log-0"}', values: '1x20'}
      - {series: 'footfall_rabbitmq_connected{cluster="staging",instance="n1",connection="log-1"}', values: '1x5 0x20'}
    alert_rule_test:
      - {alertname: FootfallBrokerAway, eval_time: 6m, exp_alerts: []}
      - alertname: FootfallBrokerAway
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "critical"}
            exp_annotations:
              summary: 'staging: n1 has no connection to RabbitMQ'
              description: >-
                A connection of n1 to the broker has been down for a minute. The node answers publishers with 503.
                Members that reach the log take its shards; if none does, they go on answering queries here.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallBrokerAway

  # The broker has an alarm.
  - interval: 1m
    input_series:
      - {series: 'footfall_rabbitmq_blocked{cluster="staging",instance="n1",connection="log-0"}', values: '0x5 1x20'}
    alert_rule_test:
      - {alertname: FootfallBrokerBlocked, eval_time: 6m, exp_alerts: []}
      - alertname: FootfallBrokerBlocked
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "critical"}
            exp_annotations:
              summary: 'staging: RabbitMQ blocks n1'
              description: >-
                The broker has a memory or disk alarm and has blocked n1 for a minute. The node answers publishers with
                429.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallBrokerBlocked

  # The broker refuses messages.
  - interval: 1m
    input_series:
      - {series: 'footfall_rabbitmq_nacked_total{cluster="staging",instance="n1",publisher="log"}', values: '0+3x30'}
      - {series: 'footfall_rabbitmq_returned_total{cluster="staging",instance="n1",publisher="log"}', values: '0x30'}
      - {series: 'footfall_rabbitmq_lost_total{cluster="staging",instance="n1",publisher="log"}', values: '0x30'}
    alert_rule_test:
      - {alertname: FootfallPublishFailing, eval_time: 4m, exp_alerts: []}
      - alertname: FootfallPublishFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", publisher: "log", severity: "warning"}
            exp_annotations:
              summary: 'staging: messages of n1 are not confirmed'
              description: >-
                Within ten minutes the broker has refused or not routed 30 messages of the publisher log, or their
                connection was lost. The node has repeated them, or returned an error to its callers.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallPublishFailing

  # No queue is bound for the transitions of n1. The broker refuses the transitions of n2.
  - interval: 1m
    input_series:
      - {series: 'footfall_rabbitmq_nacked_total{cluster="staging",instance="n1",publisher="transitions"}', values: '0x30'}
      - {series: 'footfall_rabbitmq_returned_total{cluster="staging",instance="n1",publisher="transitions"}', values: '0+50x30'}
      - {series: 'footfall_rabbitmq_lost_total{cluster="staging",instance="n1",publisher="transitions"}', values: '0x30'}
      - {series: 'footfall_rabbitmq_nacked_total{cluster="staging",instance="n2",publisher="transitions"}', values: '0+1x30'}
      - {series: 'footfall_rabbitmq_returned_total{cluster="staging",instance="n2",publisher="transitions"}', values: '0+50x30'}
      - {series: 'footfall_rabbitmq_lost_total{cluster="staging",instance="n2",publisher="transitions"}', values: '0x30'}
    alert_rule_test:
      - alertname: FootfallPublishFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n2", publisher: "transitions", severity: "warning"}
            exp_annotations:
              summary: 'staging: messages of n2 are not confirmed'
              description: >-
                Within ten minutes the broker has refused or not routed 10 messages of the publisher transitions, or their
                connection was lost. The node has repeated them, or returned an error to its callers.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallPublishFailing

  # Broker b2 lacks replicas and b3 is down. n2 reaches no broker, which is another alert.
  - interval: 1m
    input_series:
      - {series: 'footfall_rabbitmq_connected{cluster="staging",instance="n1",connection="publish"}', values: '1x10'}
      - {series: 'footfall_rabbitmq_connected{cluster="staging",instance="n2",connection="publish"}', values: '0x10'}
      - {series: 'footfall_rabbitmq_broker_up{cluster="staging",instance="n1",broker="b1:5672"}', values: '1x10'}
      - {series: 'footfall_rabbitmq_broker_up{cluster="staging",instance="n2",broker="b1:5672"}', values: '0x10'}
      - {series: 'footfall_rabbitmq_broker_up{cluster="staging",instance="n1",broker="b3:5672"}', values: '0x10'}
      - {series: 'footfall_rabbitmq_missing_replicas{cluster="staging",instance="n1",broker="b1:5672"}', values: '0x10'}
      - {series: 'footfall_rabbitmq_missing_replicas{cluster="staging",instance="n1",broker="b2:5672"}', values: '11x10'}
    alert_rule_test:
      - {alertname: FootfallBrokerDown, eval_time: 4m, exp_alerts: []}
      - {alertname: FootfallReplicasMissing, eval_time: 4m, exp_alerts: []}
      - alertname: FootfallBrokerDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: "staging", broker: "b3:5672", severity: "warning"}
            exp_annotations:
              summary: 'staging: the broker at b3:5672 is not available'
              description: >-
                Nodes have been unable to use this broker for five minutes, and work with the others. The loss of a further
                broker may stop the log.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallBrokerDown
      - alertname: FootfallReplicasMissing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: "staging", broker: "b2:5672", severity: "warning"}
            exp_annotations:
              summary: 'staging: the broker at b2:5672 lacks replicas'
              description: >-
                Streams and quorum queues without a replica on this broker: 11. The loss of one broker may stop the
                log or lose events. 'footfall cluster' prints the command that adds the replicas.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallReplicasMissing

  # The bridge restarts every minute.
  - interval: 1m
    input_series:
      - {series: 'footfall_bridge_restarts_total{cluster="staging",instance="n1"}', values: '0x5 1+1x20'}
      - {series: 'footfall_bridge_restarts_total{cluster="staging",instance="n2"}', values: '1x30'}
    alert_rule_test:
      - {alertname: FootfallBridgeFailing, eval_time: 6m, exp_alerts: []}
      - alertname: FootfallBridgeFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "warning"}
            exp_annotations:
              summary: 'staging: the bridge of n1 restarts repeatedly'
              description: >-
                Restarts within ten minutes: 10. Events that were published without a shard wait in the queue
                footfall.unsharded, unless another node moves them.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallBridgeFailing

  # The tokens file is invalid.
  - interval: 1m
    input_series:
      - {series: 'footfall_auth_reload_failures_total{cluster="staging",instance="n1",file="tokens"}', values: '0x5 1x20'}
      - {series: 'footfall_auth_reload_failures_total{cluster="staging",instance="n1",file="tls"}', values: '0x30'}
    alert_rule_test:
      - {alertname: FootfallSecretReloadFailed, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallSecretReloadFailed
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: "staging", file: "tokens", instance: "n1", severity: "warning"}
            exp_annotations:
              summary: 'staging: n1 cannot use its new tokens file'
              description: >-
                The tokens file of n1 has changed and is invalid. The node keeps using the previous content. Its log
                says what is wrong.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallSecretReloadFailed

  # The certificate of n1 expires in thirteen days; n2 has none.
  - interval: 1m
    input_series:
      - {series: 'footfall_tls_certificate_expiry_timestamp_seconds{cluster="staging",instance="n1"}', values: '1123200x20'}
      - {series: 'footfall_tls_certificate_expiry_timestamp_seconds{cluster="staging",instance="n2"}', values: '0x20'}
    alert_rule_test:
      - {alertname: FootfallCertificateExpiring, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallCertificateExpiring
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "warning"}
            exp_annotations:
              summary: 'staging: the certificate of n1 expires in 12d 23h 50m 0s'
              description: >-
                After that, clients and other nodes refuse to connect to n1. Replace the file; the node reads it again
                by itself.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallCertificateExpiring

  # Two calls per second use expired tokens.
  - interval: 1m
    input_series:
      - {series: 'footfall_auth_refused_total{cluster="staging",instance="n1",transport="http",reason="unknown"}', values: '0+120x30'}
      - {series: 'footfall_auth_refused_total{cluster="staging",instance="n1",transport="http",reason="role"}', values: '0+6x30'}
    alert_rule_test:
      - {alertname: FootfallCallersRefused, eval_time: 10m, exp_alerts: []}
      - alertname: FootfallCallersRefused
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", reason: "unknown", severity: "warning"}
            exp_annotations:
              summary: 'staging: n1 refuses calls (unknown)'
              description: >-
                For ten minutes the node has refused more than one call per second, for the reason unknown: a client
                uses an old token or certificate, or an attacker tries to get in.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallCallersRefused

  # n1 does not reach the second of two databases.
  - interval: 1m
    input_series:
      - {series: 'footfall_store_up{cluster="staging",instance="n1",database="0"}', values: '1x20'}
      - {series: 'footfall_store_up{cluster="staging",instance="n1",database="1"}', values: '1x5 0x20'}
    alert_rule_test:
      - {alertname: FootfallStoreAway, eval_time: 6m, exp_alerts: []}
      - alertname: FootfallStoreAway
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: "staging", database: "1", instance: "n1", severity: "critical"}
            exp_annotations:
              summary: 'staging: n1 does not reach database 1'
              description: >-
                Calls of n1 to database 1 of store.url have failed for a minute. Events are accepted and wait in the
                log. Leases expire, so queries wait, too.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallStoreAway

  # Eight of eight connections are busy.
  - interval: 1m
    input_series:
      - {series: 'footfall_store_connections{cluster="staging",instance="n1",database="0",pool="shards",state="busy"}', values: '8x30'}
      - {series: 'footfall_store_connections{cluster="staging",instance="n1",database="0",pool="shards",state="idle"}', values: '0x30'}
      - {series: 'footfall_store_connections_limit{cluster="staging",instance="n1",database="0",pool="shards"}', values: '8x30'}
    alert_rule_test:
      - {alertname: FootfallStorePoolExhausted, eval_time: 9m, exp_alerts: []}
      - alertname: FootfallStorePoolExhausted
        eval_time: 12m
        exp_alerts:
          - exp_labels: {cluster: "staging", database: "0", instance: "n1", pool: "shards", severity: "warning"}
            exp_annotations:
              summary: 'staging: n1 uses nearly all its connections to database 0'
              description: >-
                100% of the connections of pool shards have been busy for ten minutes. Checkpoints and reads wait for a
                connection.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallStorePoolExhausted

  # Calls fail after all attempts.
  - interval: 1m
    input_series:
      - {series: 'footfall_store_failures_total{cluster="staging",instance="n1",database="0"}', values: '0+1x30'}
    alert_rule_test:
      - {alertname: FootfallStoreCallsFailing, eval_time: 4m, exp_alerts: []}
      - alertname: FootfallStoreCallsFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels: {cluster: "staging", database: "0", instance: "n1", severity: "warning"}
            exp_annotations:
              summary: 'staging: calls to database 0 fail'
              description: >-
                10 calls of n1 to database 0 have failed within ten minutes, after several attempts.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallStoreCallsFailing

  # A failover has lost writes of shards on two nodes.
  - interval: 1m
    input_series:
      - {series: 'footfall_store_regressions_total{cluster="staging",instance="n1",database="0"}', values: '0x5 8x80'}
      - {series: 'footfall_store_regressions_total{cluster="staging",instance="n2",database="0"}', values: '0x5 7x80'}
    alert_rule_test:
      - {alertname: FootfallStoreRegressed, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallStoreRegressed
        eval_time: 7m
        exp_alerts:
          - exp_labels: {cluster: "staging", database: "0", severity: "critical"}
            exp_annotations:
              summary: 'staging: database 0 has lost committed writes'
              description: >-
                Database 0 went back in time, as after a failover to a lagging replica. The shards replay their logs, so no
                event is lost. Without a warehouse, recent changes to audiences and roll-outs are undone.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallStoreRegressed
      - {alertname: FootfallStoreRegressed, eval_time: 70m, exp_alerts: []}

  # The disk is nearly full.
  - interval: 1m
    input_series:
      - {series: 'footfall_disk_refused_writes_total{cluster="staging",instance="n1",room="store"}', values: '0x5 10+10x20'}
      - {series: 'footfall_disk_failed{cluster="staging",instance="n1",room="store"}', values: '0x30'}
    alert_rule_test:
      - {alertname: FootfallDiskRefusesWrites, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallDiskRefusesWrites
        eval_time: 9m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", room: "store", severity: "critical"}
            exp_annotations:
              summary: 'staging: n1 refuses writes to the store'
              description: >-
                The node refuses writes to its store: less than disk.reserve is free on the disk, or a write has failed.
                It answers publishers with 503, and still answers queries.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallDiskRefusesWrites

  # A write has failed.
  - interval: 1m
    input_series:
      - {series: 'footfall_disk_refused_writes_total{cluster="staging",instance="n1",room="log"}', values: '0x30'}
      - {series: 'footfall_disk_failed{cluster="staging",instance="n1",room="log"}', values: '0x5 1x20'}
    alert_rule_test:
      - {alertname: FootfallDiskRefusesWrites, eval_time: 6m, exp_alerts: []}
      - alertname: FootfallDiskRefusesWrites
        eval_time: 9m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", room: "log", severity: "critical"}
            exp_annotations:
              summary: 'staging: n1 refuses writes to the log'
              description: >-
                The node refuses writes to its log: less than disk.reserve is free on the disk, or a write has failed.
                It answers publishers with 503, and still answers queries.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallDiskRefusesWrites

  # Trimming fails for one shard every minute.
  - interval: 1m
    input_series:
      - {series: 'footfall_log_retention_errors_total{cluster="staging",instance="n1"}', values: '0+1x60'}
    alert_rule_test:
      - {alertname: FootfallRetentionFailing, eval_time: 14m, exp_alerts: []}
      - alertname: FootfallRetentionFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "warning"}
            exp_annotations:
              summary: 'staging: n1 cannot trim its log'
              description: >-
                The node could not trim the logs of some shards for half an hour, so they grow. It retries every minute.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallRetentionFailing

  # The second GPU fails.
  - interval: 1m
    input_series:
      - {series: 'footfall_inference_device_up{cluster="staging",instance="n1",device="GPU:0"}', values: '1x30'}
      - {series: 'footfall_inference_device_up{cluster="staging",instance="n1",device="GPU:1"}', values: '1x5 0x20'}
    alert_rule_test:
      - {alertname: FootfallInferenceDeviceOut, eval_time: 9m, exp_alerts: []}
      - alertname: FootfallInferenceDeviceOut
        eval_time: 12m
        exp_alerts:
          - exp_labels: {cluster: "staging", device: "GPU:1", instance: "n1", severity: "warning"}
            exp_annotations:
              summary: 'staging: device GPU:1 of n1 is out of service'
              description: >-
                GPU:1 of n1 has not scored for five minutes: its runs fail or hang, or it cannot load a model. Other
                devices do its work.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallInferenceDeviceOut

  # A fifth of the customers wait for scores.
  - interval: 1m
    input_series:
      - {series: 'footfall_shard_unscored_customers{cluster="staging",instance="n1",shard="3"}', values: '200x40'}
      - {series: 'footfall_shard_customers{cluster="staging",instance="n1",shard="3",state="resident"}', values: '600x40'}
      - {series: 'footfall_shard_customers{cluster="staging",instance="n1",shard="3",state="passivated"}', values: '400x40'}
    alert_rule_test:
      - {alertname: FootfallScoringLag, eval_time: 14m, exp_alerts: []}
      - alertname: FootfallScoringLag
        eval_time: 20m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning"}
            exp_annotations:
              summary: 'staging: 20% of the customers wait for scores'
              description: >-
                For 15 minutes the latest state of more than a tenth of all customers has had no scores. Queries return
                their older scores.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallScoringLag

  # A fifth of the customers wait for the next round, and get their scores in time.
  - interval: 1m
    input_series:
      - {series: 'footfall_shard_unscored_customers{cluster="staging",instance="n1",shard="3"}', values: '200x40'}
      - {series: 'footfall_shard_customers{cluster="staging",instance="n1",shard="3",state="resident"}', values: '1000x40'}
      - {series: 'footfall_score_delay_seconds_bucket{cluster="staging",instance="n1",le="1.5"}', values: '0+24000x40'}
      - {series: 'footfall_score_delay_seconds_count{cluster="staging",instance="n1"}', values: '0+24000x40'}
    alert_rule_test:
      - {alertname: FootfallScoringLag, eval_time: 20m, exp_alerts: []}

  # Scores are no numbers.
  - interval: 1m
    input_series:
      - {series: 'footfall_inference_errors_total{cluster="staging",instance="n1",model="churn_risk",version="2",device="CPU:0",reason="value"}', values: '0+1x30'}
      - {series: 'footfall_inference_errors_total{cluster="staging",instance="n1",model="churn_risk",version="1",device="CPU:0",reason="value"}', values: '0x30'}
    alert_rule_test:
      - {alertname: FootfallInferenceErrors, eval_time: 4m, exp_alerts: []}
      - alertname: FootfallInferenceErrors
        eval_time: 12m
        exp_alerts:
          - exp_labels: {cluster: "staging", model: "churn_risk", severity: "warning", version: "2"}
            exp_annotations:
              summary: 'staging: model churn_risk 2 returns errors'
              description: >-
                10 requests to churn_risk 2 have failed within ten minutes. The label reason says why. run: TensorFlow
                returned an error. value: a score was no finite number.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallInferenceErrors

  # One roll-back by the nodes, and one by an operator.
  - interval: 1m
    input_series:
      - {series: 'footfall_model_rollbacks_total{cluster="staging",instance="n1",model="churn_risk",reason="latency"}', values: '0x5 1x20'}
      - {series: 'footfall_model_rollbacks_total{cluster="staging",instance="n1",model="churn_risk",reason="asked"}', values: '0x5 1x20'}
    alert_rule_test:
      - {alertname: FootfallRolloutRolledBack, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallRolloutRolledBack
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: "staging", model: "churn_risk", reason: "latency", severity: "warning"}
            exp_annotations:
              summary: 'staging: A version of churn_risk was rolled back (latency)'
              description: >-
                The nodes have rolled back a canary or shadow of churn_risk, for the reason latency. The champion scores
                all customers.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallRolloutRolledBack

  # The first rollback of a node begins its series.
  - interval: 1m
    input_series:
      - {series: 'footfall_model_rollbacks_total{cluster="staging",instance="n1",model="churn_risk",reason="load"}', values: '_x5 1x70'}
    alert_rule_test:
      - alertname: FootfallRolloutRolledBack
        eval_time: 8m
        exp_alerts:
          - exp_labels: {cluster: "staging", model: "churn_risk", reason: "load", severity: "warning"}
            exp_annotations:
              summary: 'staging: A version of churn_risk was rolled back (load)'
              description: >-
                The nodes have rolled back a canary or shadow of churn_risk, for the reason load. The champion scores
                all customers.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallRolloutRolledBack
      - {alertname: FootfallRolloutRolledBack, eval_time: 70m, exp_alerts: []}

  # The warehouse of n1 fails from the first scrape on. n2 recovers, and n3 has lost its store.
  - interval: 1m
    input_series:
      - {series: 'footfall_part_failing{cluster="staging",instance="n1",part="warehouse"}', values: '1x10'}
      - {series: 'footfall_part_failing{cluster="staging",instance="n1",part="retention"}', values: '1x10'}
      - {series: 'footfall_part_failing{cluster="staging",instance="n1",part="audiences"}', values: '1x10'}
      - {series: 'footfall_audiences_invalid{cluster="staging",instance="n1",source="file"}', values: '1x10'}
      - {series: 'footfall_part_failing{cluster="staging",instance="n1",part="models"}', values: '0x10'}
      - {series: 'footfall_part_failing{cluster="staging",instance="n2",part="warehouse"}', values: '1x3 0x6'}
      - {series: 'footfall_part_failing{cluster="staging",instance="n3",part="warehouse"}', values: '1x10'}
      - {series: 'footfall_store_up{cluster="staging",instance="n3",database="0"}', values: '0x10'}
    alert_rule_test:
      - {alertname: FootfallPartFailing, eval_time: 4m, exp_alerts: []}
      - alertname: FootfallPartFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", part: "warehouse", severity: "warning"}
            exp_annotations:
              summary: 'staging: background work of n1 fails (warehouse)'
              description: >-
                The part warehouse of n1 has failed for five minutes. The node stays ready and retries. The notes of
                its /readyz have the error.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallPartFailing

  # A version is broken.
  - interval: 1m
    input_series:
      - {series: 'footfall_model_load_failures_total{cluster="staging",instance="n1",model="churn_risk"}', values: '0x5 1x20'}
      - {series: 'footfall_model_load_failures_total{cluster="staging",instance="n2",model="churn_risk"}', values: '0x5 1x20'}
    alert_rule_test:
      - {alertname: FootfallModelLoadFailing, eval_time: 8m, exp_alerts: []}
      - alertname: FootfallModelLoadFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {cluster: "staging", model: "churn_risk", severity: "warning"}
            exp_annotations:
              summary: 'staging: A version of churn_risk cannot be loaded'
              description: >-
                A version of churn_risk could not be loaded, or failed its test rows. The previous version goes on
                serving.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallModelLoadFailing

  # The monitor has found something.
  - interval: 1m
    input_series:
      - {series: 'footfall_model_findings{cluster="staging",instance="n1",model="churn_risk",version="2",kind="drift",feature="spend"}', values: '1x60'}
      - {series: 'footfall_model_findings{cluster="staging",instance="n1",model="redemption",version="1",kind="drift",feature="spend"}', values: '1x60'}
      - {series: 'footfall_model_findings{cluster="staging",instance="n1",model="churn_risk",version="2",kind="feed",feature="publisher shop"}', values: '1x60'}
      - {series: 'footfall_model_findings{cluster="staging",instance="n1",model="churn_risk",version="2",kind="quality",feature=""}', values: '1x60'}
    alert_rule_test:
      - {alertname: FootfallInputDrift, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallInputDrift
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: "staging", feature: "spend", severity: "warning"}
            exp_annotations:
              summary: 'staging: customers have changed (spend)'
              description: >-
                In the last seven days customers did something else than in the weeks before: spend. The models have learned from the
                weeks before, so their scores may be wrong.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallInputDrift
      - {alertname: FootfallDataMissing, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallDataMissing
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: "staging", feature: "publisher shop", severity: "warning"}
            exp_annotations:
              summary: 'staging: data are missing (publisher shop)'
              description: >-
                Something that has always come does not arrive, or without its values: publisher shop. Scores, audiences and reports are
                wrong as long as it is missing.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallDataMissing
      - {alertname: FootfallModelWorse, eval_time: 5m, exp_alerts: []}
      - alertname: FootfallModelWorse
        eval_time: 15m
        exp_alerts:
          - exp_labels: {cluster: "staging", model: "churn_risk", version: "2", severity: "warning"}
            exp_annotations:
              summary: 'staging: the scores of churn_risk no longer fit'
              description: >-
                What customers did in four weeks differs from the scores of churn_risk 2 by much more than chance.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallModelWorse

  # There is no worker.
  - interval: 1m
    input_series:
      - {series: 'footfall_training_waiting_seconds{cluster="staging",instance="n1"}', values: '0+60x500'}
      - {series: 'footfall_training_waiting_seconds{cluster="staging",instance="n2"}', values: '0x500'}
    alert_rule_test:
      - {alertname: FootfallTrainingWaiting, eval_time: 6h, exp_alerts: []}
      - alertname: FootfallTrainingWaiting
        eval_time: 8h
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning"}
            exp_annotations:
              summary: 'staging: no worker trains models'
              description: >-
                A request to train models has had no result for 8h 0m 0s. The current models keep serving.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallTrainingWaiting

  # The object store is unavailable.
  - interval: 1m
    input_series:
      - {series: 'footfall_models_watch_errors_total{cluster="staging",instance="n1",what="registry"}', values: '0+2x40'}
      - {series: 'footfall_models_watch_errors_total{cluster="staging",instance="n1",what="store"}', values: '1x40'}
    alert_rule_test:
      - {alertname: FootfallModelsUnwatched, eval_time: 9m, exp_alerts: []}
      - alertname: FootfallModelsUnwatched
        eval_time: 20m
        exp_alerts:
          - exp_labels: {cluster: "staging", instance: "n1", severity: "warning", what: "registry"}
            exp_annotations:
              summary: 'staging: n1 does not see changes of models (registry)'
              description: >-
                n1 cannot read the registry of models. It keeps serving the versions that it has, without new versions
                and roll-outs.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallModelsUnwatched

  # The node that moves events without a shard hangs.
  - interval: 1m
    input_series:
      - {series: 'footfall_bridge_oldest_seconds{cluster="staging",instance="n1"}', values: '0x4 0+60x20'}
    alert_rule_test:
      - {alertname: FootfallUnshardedWaiting, eval_time: 6m, exp_alerts: []}
      - alertname: FootfallUnshardedWaiting
        eval_time: 9m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning"}
            exp_annotations:
              summary: 'staging: events without a shard wait'
              description: >-
                The oldest event in the queue footfall.unsharded has waited for 4m 0s to be moved to its shard. Normal is
                below a second.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallUnshardedWaiting

  # A fifth of the queries is slow.
  - interval: 1m
    input_series:
      - {series: 'footfall_query_seconds_bucket{cluster="staging",instance="n1",method="GetCustomer",where="owner",le="0.1"}', values: '0+800x120'}
      - {series: 'footfall_query_seconds_count{cluster="staging",instance="n1",method="GetCustomer",where="owner"}', values: '0+1000x120'}
    alert_rule_test:
      - {alertname: FootfallQueriesSlow, eval_time: 1m, exp_alerts: []}
      - alertname: FootfallQueriesSlow
        eval_time: 70m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "critical"}
            exp_annotations:
              summary: 'staging: 20% of the queries take longer than 100 ms'
              description: >-
                At this rate slow queries use up the month's error budget (1%) within two days.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallQueriesSlow

  # A tenth of the queries is slow.
  - interval: 1m
    input_series:
      - {series: 'footfall_query_seconds_bucket{cluster="staging",instance="n1",method="GetCustomer",where="owner",le="0.1"}', values: '0+900x480'}
      - {series: 'footfall_query_seconds_count{cluster="staging",instance="n1",method="GetCustomer",where="owner"}', values: '0+1000x480'}
    alert_rule_test:
      - {alertname: FootfallQueriesSlowing, eval_time: 10m, exp_alerts: []}
      - alertname: FootfallQueriesSlowing
        eval_time: 60m
        exp_alerts:
          - exp_labels: {cluster: "staging", severity: "warning"}
            exp_annotations:
              summary: 'staging: 10% of the queries take longer than 100 ms'
              description: >-
                At this rate slow queries use up the month's error budget (1%) within five days.
              runbook_url: http://127.0.0.1:8080/runbooks/FootfallQueriesSlowing
