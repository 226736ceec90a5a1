# Each alert has a runbook in docs/operate/runbooks. Severity: critical needs a person at once, warning during working hours,
# info is only shown. The tests in tests/ check that each alert fires in time, and that none fires on a healthy cluster.
groups:
  - name: footfall-nodes
    rules:
      # By gossip, not by up: Kubernetes removes the target of a dead pod, and a node that has shut down gracefully is not missing.
      - alert: FootfallNodeDown
        expr: max by (cluster, member) (footfall_cluster_member_missing) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.member }} is missing'
          description: >-
            {{ $labels.member }} left the cluster without a graceful shutdown, more than a minute ago: its process has crashed or
            hangs, or its machine is unreachable. The other nodes serve its shards.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallNodeDown
      # The second part finds a cluster whose targets have vanished.
      - alert: FootfallClusterDown
        expr: >-
          (max by (cluster) (up{job=~".*footfall.*"}) or 0 * max by (cluster) (last_over_time(up{job=~".*footfall.*"}[1h]))) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: no node answers'
          description: >-
            Prometheus has reached no node of {{ $labels.cluster }} for a minute. Queries fail, and publishers must repeat
            their events. Start the nodes; if they run, check network, certificates and the token of Prometheus.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallClusterDown
      - alert: FootfallNodeNotReady
        expr: footfall_ready == 0 unless footfall_draining == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} is not ready'
          description: >-
            {{ $labels.instance }} answers, but its /readyz returns 503 for two minutes. The response lists the reasons.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallNodeNotReady
      # The failures that are left out have alerts of their own, and nearly all parts fail without the store.
      - alert: FootfallPartFailing
        expr: >-
          max by (cluster, instance, part) (footfall_part_failing{part!~"bridge|model_watch|retention"}) == 1
          unless on (cluster, instance, part) (footfall_part_failing{part="audiences"} and on (cluster, instance) footfall_audiences_invalid > 0)
          unless on (cluster, instance) ALERTS{alertname="FootfallStoreAway",alertstate="firing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: background work of {{ $labels.instance }} fails ({{ $labels.part }})'
          description: >-
            The part {{ $labels.part }} of {{ $labels.instance }} has failed for five minutes. The node stays ready and
            retries. The notes of its /readyz have the error.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallPartFailing
      # Graceful restarts do not count. Each loss and each return is a change.
      - alert: FootfallMemberFlapping
        expr: max by (cluster) (changes(footfall_cluster_members{state="missing"}[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: members are lost and return repeatedly'
          description: >-
            Within ten minutes members have been lost or have returned {{ $value | humanize }} times, without a graceful shutdown.
            Shards move each time.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallMemberFlapping
      - alert: FootfallLeaseLapsed
        expr: increase(footfall_cluster_lease_lapses_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} lost its lease'
          description: >-
            The lease of {{ $labels.instance }} expired before the node renewed it. Queries for its shards waited until
            then.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallLeaseLapsed
      - alert: FootfallMemoryNearLimit
        expr: >-
          process_resident_memory_bytes{job=~".*footfall.*"} > 0.98 * footfall_memory_limit_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} is close to its memory limit'
          description: >-
            {{ $labels.instance }} has used {{ $value | humanize1024 }}B for ten minutes, more than 98% of memory.limit.
            Evicting customers has not helped, and the kernel may kill the process.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallMemoryNearLimit
      - alert: FootfallAPIPanic
        expr: increase(footfall_api_panics_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: calls to {{ $labels.instance }} panic'
          description: >-
            Panics within 15 minutes: {{ $value | humanize }}. The node goes on. Each panic is a bug; its stack is in
            the log of {{ $labels.instance }}.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallAPIPanic
      - alert: FootfallVersionsDiffer
        expr: count by (cluster) (count by (cluster, version) (footfall_build_info)) > 1
        for: 1h
        labels: {severity: info}
        annotations:
          summary: '{{ $labels.cluster }}: nodes run different versions'
          description: >-
            {{ $value }} versions have been running at the same time for an hour. That is normal during an upgrade only.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallVersionsDiffer

  - name: footfall-shards
    rules:
      - alert: FootfallShardUnowned
        expr: 'footfall:shards:count - footfall:shards_active:count > 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: some shards are not served'
          description: >-
            Shards that no node has served for a minute: {{ $value }}. Their events are accepted and wait in the log.
            Queries for their customers fail at their deadline.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallShardUnowned
      - alert: FootfallShardOwnedTwice
        expr: sum by (cluster, shard) (footfall_shard_owned) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: shard {{ $labels.shard }} is served by {{ $value }} nodes'
          description: >-
            Two nodes report that they serve shard {{ $labels.shard }}. The store accepts writes of the newer epoch
            only, but the older owner may still answer queries.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallShardOwnedTwice
      - alert: FootfallShardFailed
        expr: 'sum by (cluster, instance) (footfall_cluster_shards{state="failed"}) > 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: shards of {{ $labels.instance }} have failed'
          description: >-
            Shards that cannot be opened: {{ $value }}. The errors log_gap, log_regressed (the log has lost or replaced
            messages after the checkpoint) and corrupt need a person. The node retries after all others every two
            seconds.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallShardFailed
      - alert: FootfallLagGrowing
        expr: >-
          (sum by (cluster, shard) (footfall_shard_lag_messages) > 1000)
          and (deriv((sum by (cluster, shard) (footfall_shard_lag_messages))[10m:1m]) > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: shard {{ $labels.shard }} falls behind'
          description: >-
            {{ $value | humanize }} messages of shard {{ $labels.shard }} are not folded yet, and their number has been
            growing for ten minutes. Answers about its customers are out of date.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallLagGrowing
      - alert: FootfallCheckpointOld
        expr: >-
          (time() - max by (cluster, shard) (footfall_shard_last_checkpoint_timestamp_seconds) > 300)
          and (sum by (cluster, shard) (increase(footfall_shard_events_total[5m])) > 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: the checkpoint of shard {{ $labels.shard }} is {{ $value | humanizeDuration }} old'
          description: >-
            Shard {{ $labels.shard }} folds events but has not written a checkpoint for {{ $value | humanizeDuration
            }}. No event is lost, but recovery after a crash takes longer, and the log must keep these events.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallCheckpointOld
      - alert: FootfallLogHeadroomLow
        expr: >-
          (footfall_shard_lag_messages > 3 * footfall_log_headroom_messages)
          and (delta(footfall_log_headroom_messages[1h]) < 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: retention is about to remove unfolded events of shard {{ $labels.shard }}'
          description: >-
            Retention trims the log of shard {{ $labels.shard }} faster than the shard folds it: {{ $value | humanize }}
            messages behind. If it passes the checkpoint, the shard fails with log_gap, and the removed events are lost.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallLogHeadroomLow
      - alert: FootfallDeadLetters
        expr: 'footfall:dead_letters:increase15m > 0'
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: events became dead letters'
          description: >-
            Events that could not be folded within 15 minutes: {{ $value | humanize }}. They are kept as dead letters,
            with the invalid field and the reason.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallDeadLetters

  - name: footfall-audiences
    rules:
      - alert: FootfallDecisionsBehind
        expr: >-
          max by (cluster, instance) (footfall_shard_undecided_seconds and on (cluster, instance, shard) footfall_shard_owned == 1) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} does not keep audiences up to date'
          description: >-
            A customer of {{ $labels.instance }} that has changed has waited for {{ $value | humanizeDuration }} to be
            compared with the audiences. Normal is one second. Customers enter and leave late.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallDecisionsBehind
      - alert: FootfallAudienceInvalid
        expr: max by (cluster, source) (footfall_audiences_invalid) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: definitions of audiences have an error ({{ $labels.source }})'
          description: >-
            Invalid definitions: {{ $value }}. The last valid ones stay in force. A node that starts with an invalid file
            moves no customer.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallAudienceInvalid

  - name: footfall-destinations
    rules:
      - alert: FootfallDestinationBehind
        expr: >-
          max by (cluster, destination) (footfall_destination_oldest_seconds and on (cluster, destination, instance) footfall_destination_paused == 0) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: transitions wait for {{ $labels.destination }}'
          description: >-
            The oldest transition for {{ $labels.destination }} has waited for {{ $value | humanizeDuration }}. It is lost
            to the destination after audiences.retention.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallDestinationBehind
      - alert: FootfallCallsSetAside
        expr: sum by (cluster, destination) (footfall_destination_failed_calls) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.destination }} has refused calls'
          description: >-
            Calls that are set aside: {{ $value }}. {{ $labels.destination }} does not know that these customers have
            entered or left an audience. They wait until you send them again, and are lost after audiences.retention.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallCallsSetAside
      - alert: FootfallTransitionsLost
        expr: sum by (cluster, destination) (increase(footfall_destination_lost_transitions_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.destination }} has lost transitions'
          description: >-
            Transitions that were deleted within an hour, before {{ $labels.destination }} had received them: {{ $value |
            humanize }}. They had waited for longer than audiences.retention.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallTransitionsLost

  - name: footfall-events
    rules:
      - alert: FootfallWarehouseBehind
        expr: max by (cluster, instance) (footfall_warehouse_late_seconds) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: the warehouse of {{ $labels.instance }} is not up to date'
          description: >-
            Events have waited for {{ $value | humanizeDuration }} after they were due in the warehouse. Reports lack
            them. They are lost to the warehouse when the log deletes them.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallWarehouseBehind
      - alert: FootfallRejectedRatioHigh
        expr: 'footfall:events_rejected:ratio_rate5m > 0.05'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $value | humanizePercentage }} of the events are rejected'
          description: >-
            For ten minutes more than 5% of the events that publishers send have been invalid. The API rejects them, and
            returns the field and the reason.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallRejectedRatioHigh
      - alert: FootfallNoFeed
        expr: >-
          (sum by (cluster) (increase(footfall_events_applied_total[30m])) == 0)
          and (sum by (cluster) (increase(footfall_events_applied_total[30m] offset 1d)) > 20)
          unless (sum by (cluster) (increase(footfall_events_applied_total[30m] offset 1w)) == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: no event for half an hour'
          description: >-
            No event has been applied for 30 minutes, though there were more than 20 at this time yesterday. Publishers
            have stopped, or cannot reach the log.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallNoFeed
      - alert: FootfallBrokerAway
        expr: min by (cluster, instance) (footfall_rabbitmq_connected) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} has no connection to RabbitMQ'
          description: >-
            A connection of {{ $labels.instance }} to the broker has been down for a minute. The node answers publishers
            with 503. Members that reach the log take its shards; if none does, they go on answering queries here.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallBrokerAway
      - alert: FootfallBrokerBlocked
        expr: max by (cluster, instance) (footfall_rabbitmq_blocked) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: RabbitMQ blocks {{ $labels.instance }}'
          description: >-
            The broker has a memory or disk alarm and has blocked {{ $labels.instance }} for a minute. The node answers
            publishers with 429.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallBrokerBlocked
      - alert: FootfallBrokerDown
        expr: >-
          min by (cluster, broker) (footfall_rabbitmq_broker_up == 0 and on (cluster, instance) footfall_rabbitmq_connected == 1) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: the broker at {{ $labels.broker }} is not available'
          description: >-
            Nodes have been unable to use this broker for five minutes, and work with the others. The loss of a further
            broker may stop the log.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallBrokerDown
      - alert: FootfallReplicasMissing
        expr: max by (cluster, broker) (footfall_rabbitmq_missing_replicas) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: the broker at {{ $labels.broker }} lacks replicas'
          description: >-
            Streams and quorum queues without a replica on this broker: {{ $value }}. The loss of one broker may stop the
            log or lose events. 'footfall cluster' prints the command that adds the replicas.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallReplicasMissing
      # A transition that no queue is bound for is returned, too. That is no failure.
      - alert: FootfallPublishFailing
        expr: >-
          sum by (cluster, instance, publisher) (
            increase(footfall_rabbitmq_nacked_total[10m]) + increase(footfall_rabbitmq_lost_total[10m])
            + (increase(footfall_rabbitmq_returned_total{publisher!="transitions"}[10m]) or 0 * footfall_rabbitmq_returned_total)
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: messages of {{ $labels.instance }} are not confirmed'
          description: >-
            Within ten minutes the broker has refused or not routed {{ $value | humanize }} messages of the publisher {{
            $labels.publisher }}, or their connection was lost. The node has repeated them, or returned an error to its
            callers.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallPublishFailing
      - alert: FootfallBridgeFailing
        expr: sum by (cluster, instance) (increase(footfall_bridge_restarts_total[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: the bridge of {{ $labels.instance }} restarts repeatedly'
          description: >-
            Restarts within ten minutes: {{ $value | humanize }}. Events that were published without a shard wait in the
            queue footfall.unsharded, unless another node moves them.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallBridgeFailing
      - alert: FootfallUnshardedWaiting
        expr: max by (cluster) (footfall_bridge_oldest_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: events without a shard wait'
          description: >-
            The oldest event in the queue footfall.unsharded has waited for {{ $value | humanizeDuration }} to be moved to its
            shard. Normal is below a second.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallUnshardedWaiting
      - alert: FootfallFeedMissing
        expr: >-
          (sum by (cluster, kind) (increase(footfall_events_applied_total{kind=~"purchase|page_view|cart_add"}[2h])) == 0)
          and (sum by (cluster, kind) (increase(footfall_events_applied_total{kind=~"purchase|page_view|cart_add"}[2h] offset 1d)) > 20)
          unless (sum by (cluster, kind) (increase(footfall_events_applied_total{kind=~"purchase|page_view|cart_add"}[2h] offset 1w)) == 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: no {{ $labels.kind }} for two hours'
          description: >-
            There has been no event of the kind {{ $labels.kind }} for two hours, though there were more than 20 at this time
            yesterday. This feed is missing.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallFeedMissing

  - name: footfall-store
    rules:
      - alert: FootfallStoreAway
        expr: footfall_store_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} does not reach database {{ $labels.database }}'
          description: >-
            Calls of {{ $labels.instance }} to database {{ $labels.database }} of store.url have failed for a minute.
            Events are accepted and wait in the log. Leases expire, so queries wait, too.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallStoreAway
      - alert: FootfallStorePoolExhausted
        expr: >-
          sum by (cluster, instance, database, pool) (footfall_store_connections{state="busy"})
          / sum by (cluster, instance, database, pool) (footfall_store_connections_limit) > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} uses nearly all its connections to database {{ $labels.database }}'
          description: >-
            {{ $value | humanizePercentage }} of the connections of pool {{ $labels.pool }} have been busy for ten
            minutes. Checkpoints and reads wait for a connection.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallStorePoolExhausted
      - alert: FootfallStoreCallsFailing
        expr: increase(footfall_store_failures_total[10m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: calls to database {{ $labels.database }} fail'
          description: >-
            {{ $value | humanize }} calls of {{ $labels.instance }} to database {{ $labels.database }} have failed
            within ten minutes, after several attempts.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallStoreCallsFailing
      - alert: FootfallStoreRegressed
        expr: sum by (cluster, database) (increase(footfall_store_regressions_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: database {{ $labels.database }} has lost committed writes'
          description: >-
            Database {{ $labels.database }} went back in time, as after a failover to a lagging replica. The shards replay
            their logs, so no event is lost. Without a warehouse, recent changes to audiences and roll-outs are undone.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallStoreRegressed
      - alert: FootfallDiskRefusesWrites
        expr: >-
          (max by (cluster, instance, room) (footfall_disk_failed) == 1)
          or (max by (cluster, instance, room) (increase(footfall_disk_refused_writes_total[5m])) > 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} refuses writes to the {{ $labels.room }}'
          description: >-
            The node refuses writes to its {{ $labels.room }}: less than disk.reserve is free on the disk, or a write has
            failed. It answers publishers with 503, and still answers queries.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallDiskRefusesWrites
      # From kube-state-metrics, whose series have no cluster.name. Without such a job there is no alert.
      - alert: FootfallBackupOld
        expr: >-
          time() - max by (cluster, namespace, cronjob) (kube_cronjob_status_last_successful_time{cronjob=~".*footfall.*-backup"}
          or kube_cronjob_created{cronjob=~".*footfall.*-backup"}) > 2 * 86400
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.namespace }}: {{ $labels.cronjob }} has not succeeded for {{ $value | humanizeDuration }}'
          description: >-
            The last backup that {{ $labels.cronjob }} has written and checked is older than two days.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallBackupOld
      - alert: FootfallRetentionFailing
        expr: increase(footfall_log_retention_errors_total[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} cannot trim its log'
          description: >-
            The node could not trim the logs of some shards for half an hour, so they grow. It retries every minute.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallRetentionFailing

  - name: footfall-models
    rules:
      - alert: FootfallInferenceDeviceOut
        expr: footfall_inference_device_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: device {{ $labels.device }} of {{ $labels.instance }} is out of service'
          description: >-
            {{ $labels.device }} of {{ $labels.instance }} has not scored for five minutes: its runs fail or hang, or it
            cannot load a model. Other devices do its work.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallInferenceDeviceOut
      - alert: FootfallScoringLag
        expr: >-
          footfall:shard_unscored:ratio > 0.1
          unless on (cluster)
          sum by (cluster) (rate(footfall_score_delay_seconds_bucket{le="1.5"}[5m]))
          / sum by (cluster) (rate(footfall_score_delay_seconds_count[5m])) > 0.99
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $value | humanizePercentage }} of the customers wait for scores'
          description: >-
            For 15 minutes the latest state of more than a tenth of all customers has had no scores. Queries return their
            older scores.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallScoringLag
      - alert: FootfallInferenceErrors
        expr: sum by (cluster, model, version) (increase(footfall_inference_errors_total[10m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: model {{ $labels.model }} {{ $labels.version }} returns errors'
          description: >-
            {{ $value | humanize }} requests to {{ $labels.model }} {{ $labels.version }} have failed within ten minutes.
            The label reason says why. run: TensorFlow returned an error. value: a score was no finite number.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallInferenceErrors
      # A series begins with the first rollback, which increase() does not see.
      - alert: FootfallRolloutRolledBack
        expr: >-
          sum by (cluster, model, reason) (increase(footfall_model_rollbacks_total{reason!="asked"}[1h]) > 0
          or (footfall_model_rollbacks_total{reason!="asked"} unless last_over_time(footfall_model_rollbacks_total[1h] offset 1h))) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: A version of {{ $labels.model }} was rolled back ({{ $labels.reason }})'
          description: >-
            The nodes have rolled back a canary or shadow of {{ $labels.model }}, for the reason {{ $labels.reason }}.
            The champion scores all customers.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallRolloutRolledBack
      - alert: FootfallModelLoadFailing
        expr: sum by (cluster, model) (increase(footfall_model_load_failures_total[15m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: A version of {{ $labels.model }} cannot be loaded'
          description: >-
            A version of {{ $labels.model }} could not be loaded, or failed its test rows. The previous version goes on
            serving.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallModelLoadFailing
      - alert: FootfallModelsUnwatched
        expr: sum by (cluster, instance, what) (increase(footfall_models_watch_errors_total[15m])) > 3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} does not see changes of models ({{ $labels.what }})'
          description: >-
            {{ $labels.instance }} cannot read the {{ $labels.what }} of models. It keeps serving the versions that it
            has, without new versions and roll-outs.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallModelsUnwatched
      # One node of a cluster finds these at the end of each day, and keeps them until the next one.
      - alert: FootfallInputDrift
        expr: max by (cluster, feature) (footfall_model_findings{kind="drift"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: customers have changed ({{ $labels.feature }})'
          description: >-
            In the last seven days customers did something else than in the weeks before: {{ $labels.feature }}. The models have
            learned from the weeks before, so their scores may be wrong.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallInputDrift
      - alert: FootfallDataMissing
        expr: max by (cluster, feature) (footfall_model_findings{kind="feed"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: data are missing ({{ $labels.feature }})'
          description: >-
            Something that has always come does not arrive, or without its values: {{ $labels.feature }}. Scores, audiences and
            reports are wrong as long as it is missing.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallDataMissing
      - alert: FootfallModelWorse
        expr: max by (cluster, model, version) (footfall_model_findings{kind="quality"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: the scores of {{ $labels.model }} no longer fit'
          description: >-
            What customers did in four weeks differs from the scores of {{ $labels.model }} {{ $labels.version }} by much more than
            chance.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallModelWorse
      - alert: FootfallTrainingWaiting
        expr: max by (cluster) (footfall_training_waiting_seconds) > 21600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: no worker trains models'
          description: >-
            A request to train models has had no result for {{ $value | humanizeDuration }}. The current models keep serving.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallTrainingWaiting

  - name: footfall-access
    rules:
      - alert: FootfallSecretReloadFailed
        expr: increase(footfall_auth_reload_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} cannot use its new {{ $labels.file }} file'
          description: >-
            The {{ $labels.file }} file of {{ $labels.instance }} has changed and is invalid. The node keeps using the
            previous content. Its log says what is wrong.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallSecretReloadFailed
      - alert: FootfallCertificateExpiring
        expr: '(footfall_tls_certificate_expiry_timestamp_seconds > 0) - time() < 14 * 86400'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: the certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: >-
            After that, clients and other nodes refuse to connect to {{ $labels.instance }}. Replace the file; the node
            reads it again by itself.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallCertificateExpiring
      - alert: FootfallCallersRefused
        expr: sum by (cluster, instance, reason) (rate(footfall_auth_refused_total[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.instance }} refuses calls ({{ $labels.reason }})'
          description: >-
            For ten minutes the node has refused more than one call per second, for the reason {{ $labels.reason }}: a
            client uses an old token or certificate, or an attacker tries to get in.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallCallersRefused

  - name: footfall-slo
    rules:
      - alert: FootfallQueriesSlow
        expr: '(footfall:queries_slow:ratio_rate5m > 14.4 * 0.01) and (footfall:queries_slow:ratio_rate1h > 14.4 * 0.01) and (footfall:queries:increase1h > 100)'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $value | humanizePercentage }} of the queries take longer than 100 ms'
          description: >-
            At this rate slow queries use up the month's error budget (1%) within two days.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallQueriesSlow
      - alert: FootfallQueriesSlowing
        expr: '(footfall:queries_slow:ratio_rate30m > 6 * 0.01) and (footfall:queries_slow:ratio_rate6h > 6 * 0.01)'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: {{ $value | humanizePercentage }} of the queries take longer than 100 ms'
          description: >-
            At this rate slow queries use up the month's error budget (1%) within five days.
          runbook_url: http://127.0.0.1:8080/runbooks/FootfallQueriesSlowing
