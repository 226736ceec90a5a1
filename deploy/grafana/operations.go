package grafana

// The colours of series that appear in several panels.
var (
	memberColors = map[string]string{"active": blue, "joining": sky, "draining": orange, "stopped": grey, "drained": purple, "disconnected": vermilion, "missing": vermilion}
	whereColors  = map[string]string{"owner": blue, "forwarded": orange}
	pairColors   = map[string]string{"p50": blue, "p99": orange}
)

// quantiles returns queries for the p50 and the p99 of a histogram.
func quantiles(metric, selector string) []query {
	at := func(p string) string {
		return `histogram_quantile(` + p + `, sum by (le) (rate(` + metric + `_bucket{` + selector + `}[$__rate_interval])))`
	}
	return []query{q(at("0.5"), "p50"), q(at("0.99"), "p99")}
}

// operations is the dashboard for operators of the cluster.
func operations() board {
	return board{
		uid: "footfall-operations", title: "Footfall / Operations", from: "now-1h",
		about:     "Health and load of the cluster: nodes, shards, events, queries, log and store.",
		variables: []variable{byNode, byShard},
		rows: []row{
			atAGlance(),
			clusterRow(),
			shardsRow(),
			eventsRow(),
			queriesRow(),
			rabbitRow(),
			storeRow(),
			nodesRow(),
			everyShard(),
			logsRow(),
		},
	}
}

func atAGlance() row {
	return open("At a glance",
		figure("Nodes ready", "Nodes that report ready at /readyz. Normal: all.", "none",
			q(`sum(footfall_ready)`, "ready")).atLeast(1).runbook("FootfallNodeDown", "FootfallNodeNotReady"),
		figure("Shards without owner", "Shards that no node serves. Queries for their customers wait. Normal: 0, except for a few seconds after a crash.", "none",
			q(`footfall:shards:count - footfall:shards_active:count`, "without")).anyIsWrong().runbook("FootfallShardUnowned"),
		figure("Events", "Events folded per second, over all nodes.", unitEvents,
			q(`sum(rate(footfall_events_applied_total{instance=~"$node"}[$__rate_interval]))`, "applied")).digits(0),
		figure("Lag", "Messages in the log that are not folded yet. Normal: near 0. After a restart and during a replay it is higher and decreases.", unitShort,
			q(`sum(footfall_shard_lag_messages{shard=~"$shard"})`, "lag")).limits(1000, 100000).runbook("FootfallLagGrowing"),
		figure("Oldest checkpoint", "Age of the oldest checkpoint of all shards. Shards without new events write none, so a high value alone is no problem.", unitSeconds,
			q(`max(time() - max by (shard) (footfall_shard_last_checkpoint_timestamp_seconds{shard=~"$shard"}))`, "age")).runbook("FootfallCheckpointOld"),
		figure("Queries, p99", "99% of the queries of a customer took less time. Objective: 100 ms.", unitSeconds,
			q(`histogram_quantile(0.99, sum by (le) (rate(footfall_query_seconds_bucket{instance=~"$node"}[$__rate_interval])))`, "p99")).
			limits(0.1, 0.5).runbook("FootfallQueriesSlow", "FootfallQueriesSlowing"),
		figure("Dead letters, 24 h", "Events of the last 24 hours that could not be folded. Normal: 0.", unitShort,
			q(`sum(increase(footfall_shard_dead_letters_total[1d])) + (sum(increase(footfall_bridge_rejected_total[1d])) or `+zero+`)`, "dead")).
			anyIsOdd().digits(0).runbook("FootfallDeadLetters"),
		figure("Alerts", "Number of firing alerts. The panel below lists them. Normal: 0.", "none",
			q(`count(ALERTS{alertstate="firing",alertname=~"Footfall.*"}) or `+zero, "firing")).anyIsWrong(),
		timeline("Firing alerts", "Firing alerts over time. Click one to open its runbook.",
			[]state{{"0", "none", well}, {"1", "info", sky}, {"2", "warning", watch}, {"3", "critical", wrong}},
			// The highest severity of each alert; while there is none, one line that says so.
			q(`max by (alertname) (
  3 * (ALERTS{alertstate="firing",alertname=~"Footfall.*",severity="critical"})
  or 2 * (ALERTS{alertstate="firing",alertname=~"Footfall.*",severity="warning"})
  or (ALERTS{alertstate="firing",alertname=~"Footfall.*",severity="info"})
  or on () label_replace(`+zero+`, "alertname", "no alert", "", ""))`, "{{alertname}}")).
			wide(24).tall(6).opens("Runbook", "${runbooks}/${__field.labels.alertname}"),
	)
}

func clusterRow() row {
	return open("Cluster",
		series("Members", "Members by state. Normal: all are active, and a node that stops is draining for a moment. stopped: it shut down gracefully. drained: it is kept out. missing: it crashed or hangs.",
			"none", q(`max by (state) (footfall_cluster_members{instance=~"$node"})`, "{{state}}")).
			stacked().colored(memberColors).runbook("FootfallNodeDown", "FootfallMemberFlapping"),
		series("Shards by node", "Shards that each node serves, and those that no node serves, for example since a lease has lapsed. Normal: the numbers differ by one at most, and all are served.", "none",
			q(`sum by (instance) (footfall_shard_owned{instance=~"$node",shard=~"$shard"})`, "{{instance}}"),
			q(`footfall:shards:count - footfall:shards_active:count`, "not served")).stacked().colored(map[string]string{"not served": vermilion}).runbook("FootfallShardUnowned"),
		timeline("Ready", "Whether each node is ready for requests. The reasons are at the node's /readyz.", upOrOut("ready", "not ready"),
			q(`footfall_ready{instance=~"$node"}`, "{{instance}}")).runbook("FootfallNodeNotReady").
			opens("Only this node, with its logs", "/d/footfall-operations?var-cluster=${cluster}&var-node=${__field.labels.instance}&${__url_time_range}"),
		series("Hand-overs", "Shards that a node has taken over. Normal: none, except when nodes join, leave or restart.", "none",
			q(`sum by (instance) (increase(footfall_handoff_seconds_count{instance=~"$node"}[$__rate_interval]))`, "{{instance}}")).asBars().digits(0),
		figure("Hand-over, p99", "Time from acquiring a shard until it was active: 99% took less, in the chosen time range. Normal: below 3 s.", unitSeconds,
			q(`histogram_quantile(0.99, sum by (le) (increase(footfall_handoff_seconds_bucket{instance=~"$node"}[$__range])))`, "p99")).
			wide(4).tall(8).limits(3, 30),
		series("Lost ownership", "Shards that another node has taken, attempts to acquire a shard that another node owns, and expired leases. Normal: none, except during hand-overs.", "none",
			q(`sum(increase(footfall_cluster_drops_total{instance=~"$node"}[$__rate_interval]))`, "taken by another"),
			q(`sum(increase(footfall_cluster_refusals_total{instance=~"$node"}[$__rate_interval]))`, "acquisition refused"),
			q(`sum(increase(footfall_cluster_lease_lapses_total{instance=~"$node"}[$__rate_interval]))`, "lease expired")).
			wide(12).asBars().runbook("FootfallLeaseLapsed", "FootfallShardOwnedTwice"),
	)
}

func shardsRow() row {
	return open("Shards and customers",
		series("Lag, by shard", "Messages in the log that are not folded yet, for the ten shards with the highest values. Normal: near 0.", unitShort,
			q(`topk(10, sum by (shard) (footfall_shard_lag_messages{shard=~"$shard"}))`, "shard {{shard}}")).runbook("FootfallLagGrowing"),
		ranks("Busiest shards", "Share of a core that folding takes, for the ten busiest shards. Normal: similar for all. A shard far above the others has a customer with very many events.", unitShare,
			q(`topk(10, sum by (shard) (rate(footfall_shard_apply_seconds_total{shard=~"$shard"}[$__rate_interval])))`, "shard {{shard}}")).limits(0.5, 0.9),
		series("Age of checkpoints", "Age of the latest checkpoint, for the ten shards with the oldest. Normal: up to three minutes, and more for shards without new events.", unitSeconds,
			q(`topk(10, time() - max by (shard) (footfall_shard_last_checkpoint_timestamp_seconds{shard=~"$shard"}))`, "shard {{shard}}")).
			runbook("FootfallCheckpointOld"),
		series("Customers", "Customers in memory (resident) and only in the store (passivated). If many are passivated, shards often wait for the store: raise memory.limit.", unitShort,
			q(`sum by (state) (footfall_shard_customers{instance=~"$node",shard=~"$shard"})`, "{{state}}")).
			stacked().colored(map[string]string{"resident": blue, "passivated": orange}),
		series("Memory of customers", "Memory of the resident customers of each node, and their budget: what the other parts leave of memory.limit.", unitBytes,
			q(`sum by (instance) (footfall_shard_resident_bytes{instance=~"$node",shard=~"$shard"})`, "{{instance}}"),
			q(`footfall_memory_customers_budget_bytes{instance=~"$node"}`, "{{instance}} budget")),
		series("Headroom of the log", "Messages between the start of the log and the checkpoint, for the ten shards with the lowest values. At 0 retention removes messages that are not folded, and the shard fails with log_gap.",
			unitShort, q(`bottomk(10, footfall_log_headroom_messages{shard=~"$shard"})`, "shard {{shard}}")).runbook("FootfallLogHeadroomLow", "FootfallShardFailed"),
		series("Warehouse late", "How long events have waited for the warehouse although they were due. Normal: seconds, and up to an hour after an import.", unitSeconds,
			q(`max by (instance) (footfall_warehouse_late_seconds{instance=~"$node"})`, "{{instance}}")).limits(1800, 3600).runbook("FootfallWarehouseBehind"),
	)
}

func eventsRow() row {
	return open("Events",
		series("Applied, by kind", "Events folded per second, by kind of event.", unitEvents,
			q(`sum by (kind) (rate(footfall_events_applied_total{instance=~"$node"}[$__rate_interval]))`, "{{kind}}")).stacked(),
		series("Time to append", "Time from the arrival of a request until its events are durable in the log. Normal: milliseconds. It depends on the disk or the broker.", unitSeconds,
			quantiles("footfall_append_seconds", `instance=~"$node"`)...).colored(pairColors).runbook("FootfallBrokerBlocked", "FootfallDiskRefusesWrites"),
		series("Oldest event without a shard", "How long the oldest event in the queue footfall.unsharded has waited to be moved to its shard. Normal: below a second.", unitSeconds,
			q(`max(footfall_bridge_oldest_seconds)`, "waits")).limits(10, 60).runbook("FootfallUnshardedWaiting"),
	)
}

func queriesRow() row {
	return open("Queries",
		series("Queries", "Queries of customers: answered by the node that received them (owner), or forwarded to the owner. With N nodes behind a load balancer, 1 in N needs no forwarding.", unitCalls,
			q(`sum by (where) (rate(footfall_query_seconds_count{instance=~"$node"}[$__rate_interval]))`, "{{where}}")).stacked().colored(whereColors),
		series("Time of a query", "50% and 99% of the queries take less time. Objective: 99% within 100 ms.", unitSeconds,
			quantiles("footfall_query_seconds", `instance=~"$node"`)...).limits(0.1, 0.5).colored(pairColors),
		series("Burn rate of the error budget", "How fast slow queries use up the error budget of 1%, over one hour and six. Above 1 it does not last for the month. Alerts fire at 6 and 14.4.", "none",
			q(`footfall:queries_slow:ratio_rate1h / 0.01`, "1 h"), q(`footfall:queries_slow:ratio_rate6h / 0.01`, "6 h")).
			limits(1, 6).runbook("FootfallQueriesSlow", "FootfallQueriesSlowing"),
	)
}

func rabbitRow() row {
	return folded("RabbitMQ",
		timeline("Connected", "Whether all connections of each node to the broker are up.", upOrOut("connected", "away"),
			q(`min by (instance) (footfall_rabbitmq_connected{instance=~"$node"})`, "{{instance}}")).runbook("FootfallBrokerAway"),
		timeline("Blocked", "Whether the broker accepts messages from each node. It blocks publishers while it has a memory or disk alarm.",
			[]state{{"0", "accepts", well}, {"1", "blocked", wrong}},
			q(`max by (instance) (footfall_rabbitmq_blocked{instance=~"$node"})`, "{{instance}}")).runbook("FootfallBrokerBlocked"),
		timeline("Brokers", "Whether all nodes can use each broker of log.url. Nodes check that at least once a minute.", upOrOut("up", "down"),
			q(`min by (broker) (footfall_rabbitmq_broker_up{instance=~"$node"})`, "{{broker}}")).runbook("FootfallBrokerDown"),
		series("Missing replicas", "Streams and quorum queues that need a replica on each broker and have none. Normal: 0.", "none",
			q(`max by (broker) (footfall_rabbitmq_missing_replicas{instance=~"$node"})`, "{{broker}}")).runbook("FootfallReplicasMissing"),
		series("Published and read", "Messages that the broker has confirmed to nodes, and messages that the shards have read.", unitMessage,
			q(`sum(rate(footfall_rabbitmq_published_total{instance=~"$node"}[$__rate_interval]))`, "published"),
			q(`sum(rate(footfall_rabbitmq_deliveries_total{instance=~"$node"}[$__rate_interval]))`, "read")),
		series("Time to confirm", "Time from sending a message to the broker's confirm. Normal: milliseconds.", unitSeconds,
			quantiles("footfall_rabbitmq_confirm_seconds", `instance=~"$node"`)...).colored(pairColors),
		series("Not confirmed", "Messages that the broker refused or could not route, and messages without an answer because the connection was lost. Normal: none.", "none",
			q(`sum(increase(footfall_rabbitmq_nacked_total{instance=~"$node"}[$__rate_interval]))`, "refused"),
			q(`sum(increase(footfall_rabbitmq_returned_total{instance=~"$node",publisher!="transitions"}[$__rate_interval]))`, "not routed"),
			q(`sum(increase(footfall_rabbitmq_lost_total{instance=~"$node"}[$__rate_interval]))`, "lost")).asBars().runbook("FootfallPublishFailing"),
		series("Events without a shard", "Events that were published without a shard, and that the bridge has moved to their shards.", unitEvents,
			q(`sum(rate(footfall_bridge_events_total{instance=~"$node"}[$__rate_interval]))`, "moved")).runbook("FootfallBridgeFailing"),
	)
}

func storeRow() row {
	return folded("PostgreSQL",
		timeline("Available", "Whether the last call of each node to each database succeeded.", upOrOut("available", "unavailable"),
			q(`footfall_store_up{instance=~"$node"}`, "{{instance}}, database {{database}}")).runbook("FootfallStoreAway"),
		series("Connections to the database", "Busy connections of all nodes, and their limit.", "none",
			q(`sum by (pool) (footfall_store_connections{instance=~"$node",state="busy"})`, "{{pool}}: busy"),
			q(`sum by (pool) (footfall_store_connections_limit{instance=~"$node"})`, "{{pool}}: limit")).runbook("FootfallStorePoolExhausted"),
		series("Time of a call", "Time of each attempt of a call to the database.", unitSeconds, quantiles("footfall_store_call_seconds", `instance=~"$node"`)...).colored(pairColors),
		series("Customers written", "Customers in committed checkpoints. One database can write some ten thousand per second.", "suffix:customers/s",
			q(`sum by (instance) (rate(footfall_store_customers_total{instance=~"$node"}[$__rate_interval]))`, "{{instance}}")).stacked(),
		series("Errors", "Failed attempts by reason, and calls that failed after all attempts. Normal: none, or few conflicts.", "none",
			q(`sum by (reason) (increase(footfall_store_errors_total{instance=~"$node"}[$__rate_interval]))`, "{{reason}}"),
			q(`sum(increase(footfall_store_failures_total{instance=~"$node"}[$__rate_interval]))`, "failed calls")).asBars().wide(16).runbook("FootfallStoreCallsFailing"),
	)
}

func nodesRow() row {
	const node = `{job=~".*footfall.*",instance=~"$node"}`
	return folded("Nodes",
		series("Failing parts", "Background work whose last attempt has failed, by part: the number of nodes. Their /readyz has the error. Normal: 0.", "none",
			q(`sum by (part) (footfall_part_failing{instance=~"$node"}) > 0 or on () `+zero, "{{part}}")).stacked().wide(24).runbook("FootfallPartFailing"),
		series("CPU", "CPU time that each node uses, in cores.", unitCores, q(`rate(process_cpu_seconds_total`+node+`[$__rate_interval])`, "{{instance}}")),
		series("Memory", "Resident memory of each node, including TensorFlow and reports, and its memory.limit.", unitBytes,
			q(`process_resident_memory_bytes`+node, "{{instance}}"), q(`footfall_memory_limit_bytes{instance=~"$node"}`, "{{instance}} limit")).runbook("FootfallMemoryNearLimit"),
		series("Gossip", "Health score of each node's gossip. Normal: 0. It rises if the node's CPU is busy or the network loses packets.", "none",
			q(`footfall_gossip_health_score{instance=~"$node"}`, "{{instance}}")).limits(2, 4).runbook("FootfallMemberFlapping"),
		series("Connections", "Open connections of clients and other nodes, by listener.", "none", q(`sum by (listener) (footfall_connections{instance=~"$node"})`, "{{listener}}")).stacked(),
		series("Refused calls", "Calls and handshakes that failed authentication or authorization, by reason, and calls above a client's rate limit. Normal: none.", "suffix:/s",
			q(`sum by (reason) (rate(footfall_auth_refused_total{instance=~"$node"}[$__rate_interval]))`, "{{reason}}"),
			q(`sum(rate(footfall_requests_limited_total{instance=~"$node"}[$__rate_interval]))`, "rate limit")).stacked().wide(16).runbook("FootfallCallersRefused"),
	)
}

func logsRow() row {
	return folded("Logs",
		messages("Errors and warnings of all nodes", "Log lines of the chosen nodes, newest first. An error needs a person. This needs a collector: see Logs in docs/operate/troubleshoot.md.",
			"* | unpack_json | filter cluster:=\"$cluster\" node:~\"^${node:regex}$\" level:in(WARN, ERROR)"),
	)
}

func everyShard() row {
	return folded("All shards",
		rows("Shards", "Owner, epoch, customers, lag and load of each shard. Click a column to sort by it.", "none",
			q(`max by (shard, instance) (footfall_shard_epoch{instance=~"$node",shard=~"$shard"})`, "epoch"),
			q(`sum by (shard, instance) (footfall_shard_customers{instance=~"$node",shard=~"$shard"})`, "customers"),
			q(`sum by (shard, instance) (footfall_shard_lag_messages{instance=~"$node",shard=~"$shard"})`, "lag"),
			q(`sum by (shard, instance) (rate(footfall_shard_events_total{instance=~"$node",shard=~"$shard"}[$__rate_interval]))`, "events"),
			q(`sum by (shard, instance) (rate(footfall_shard_apply_seconds_total{instance=~"$node",shard=~"$shard"}[$__rate_interval]))`, "busy")).
			transform("merge", map[string]any{}).without("Time").
			column("shard", "Shard", "").column("instance", "Node", "").column("Value #A", "Epoch", "none").column("Value #B", "Customers", unitShort).
			column("Value #C", "Lag", unitShort).column("Value #D", "Events", unitEvents).column("Value #E", "Share of a core", unitShare),
	)
}
