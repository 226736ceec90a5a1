package grafana

var byFeature = variable{name: "feature", label: "Feature", about: "Feature whose distribution is compared with the training data", query: `label_values(footfall_model_input_share{model=~"$model"}, feature)`, single: true}

// dataQuality is the dashboard for teams that send events or use the data.
func dataQuality() board {
	return board{
		uid: "footfall-data-quality", title: "Footfall / Data quality", from: "now-6h",
		about:     "Quality of the events: valid, complete, on time, not repeated, and similar to the training data of the models.",
		variables: []variable{byNode, byShard, byModel, byFeature},
		rows:      []row{qualityGlance(), feedsRow(), trackersRow(), refusedRow(), driftRow()},
	}
}

func qualityGlance() row {
	return open("At a glance",
		figure("Rejected", "Share of the events sent over HTTP or gRPC that are invalid. The publisher gets the reason for each. Normal: 0.", unitShare,
			q(`footfall:events_rejected:ratio_rate5m`, "rejected")).wide(5).limits(0.01, 0.05).runbook("FootfallRejectedRatioHigh"),
		figure("Repeated", "Share of the events that changed nothing, because they were known. Publishers cause some when they repeat events after a failure.", unitShare,
			q(`sum(rate(footfall_event_results_total{result="repeated"}[5m])) / clamp_min(sum(rate(footfall_event_results_total[5m])), 1e-9)`, "repeated")).
			wide(5).limits(0.05, 0.5),
		figure("Dead letters, 24 h", "Events of the last 24 hours that could not be folded. Normal: 0.", unitShort,
			q(`sum(increase(footfall_shard_dead_letters_total[1d])) + (sum(increase(footfall_bridge_rejected_total[1d])) or `+zero+`)`, "dead")).
			wide(5).anyIsOdd().digits(0).runbook("FootfallDeadLetters"),
		figure("Since the last purchase", "Time since the last purchase was folded.", unitSeconds,
			q(`time() - max(footfall_events_last_applied_timestamp_seconds{kind="purchase"})`, "ago")).wide(5).limits(1800, 7200).runbook("FootfallNoFeed", "FootfallFeedMissing"),
		figure("Largest drift", "Highest population stability index of all model inputs, over a day. Above 0.1 the distribution has shifted, above 0.25 it is a different population.", "none",
			q(`max(footfall:model_input:psi1d{model=~"$model"})`, "psi")).wide(4).digits(2).limits(0.1, 0.25),
	)
}

func feedsRow() row {
	return open("Feeds",
		series("Events by kind", "Folded events. If a kind stops, a feed is missing.", unitEvents,
			q(`sum by (kind) (rate(footfall_events_applied_total{instance=~"$node"}[$__rate_interval]))`, "{{kind}}")).wide(12).runbook("FootfallNoFeed", "FootfallFeedMissing"),
		ranks("Since the last event", "Time since the last event of each kind was folded. Normal: seconds for purchases, up to weeks for campaigns.", unitSeconds,
			q(`sort_desc(time() - max by (kind) (footfall_events_last_applied_timestamp_seconds{instance=~"$node"}))`, "{{kind}}")).wide(6),
		ranks("Age of the newest event", "Age of the newest event of each kind, by its own timestamp. In a replay of old data this is the age of that data.", unitSeconds,
			q(`sort_desc(time() - max by (kind) (footfall_events_newest_timestamp_seconds{instance=~"$node"}))`, "{{kind}}")).wide(6),
	)
}

func trackersRow() row {
	return folded("Trackers of the shop",
		series("Calls, by use", "What trackers send: calls that Footfall uses, does not use, or refuses. If used calls become unused, the shop has renamed its events: 'footfall trackers' lists all names.", unitCalls,
			q(`sum by (use) (rate(footfall_tracker_calls_total{instance=~"$node"}[$__rate_interval]))`, "{{use}}")).stacked().wide(12),
		series("Requests, by result", "Refused requests are lost: 'footfall trackers' has their reasons. Unavailable ones come again.", unitCalls,
			q(`sum by (result) (rate(footfall_tracker_requests_total{instance=~"$node"}[$__rate_interval]))`, "{{result}}")).stacked().wide(12),
	)
}

func refusedRow() row {
	return open("Rejected, late and repeated events, dead letters",
		series("Rejected, by field", "Events that the API rejected, by invalid field.", unitEvents,
			q(`sum by (reason) (rate(footfall_events_rejected_total{instance=~"$node"}[$__rate_interval]))`, "{{reason}}")).
			stacked().wide(12).runbook("FootfallRejectedRatioHigh"),
		series("Late, by days", "Events of a day that had already ended, by days since then. They count on their own day.", unitEvents,
			q(`sum by (days) (rate(footfall_late_events_total{instance=~"$node"}[$__rate_interval]))`, "{{days}} days")).wide(12),
		series("Not simply applied, by result", "Events that were repeated, corrected others, wait for their order, or were refused.", unitEvents,
			q(`sum by (result) (rate(footfall_event_results_total{instance=~"$node",result!="applied"}[$__rate_interval]))`, "{{result}}")).stacked(),
		series("Dead letters, by shard", "Events in the log that could not be folded, for the five shards with the highest values. Normal: none.", "none",
			q(`topk(5, sum by (shard) (increase(footfall_shard_dead_letters_total{shard=~"$shard"}[$__rate_interval])))`, "shard {{shard}}")).
			asBars().runbook("FootfallDeadLetters"),
		series("Dead letters without a shard", "Events and messages that were published without a shard and could not be moved to one, by reason. Normal: none.", "none",
			q(`sum by (reason) (increase(footfall_bridge_rejected_total{instance=~"$node"}[$__rate_interval]))`, "{{reason}}")).asBars().runbook("FootfallDeadLetters"),
	)
}

func driftRow() row {
	return open("Drift of model inputs",
		ranks("Change of customers", "How much the last seven days differ from the weeks before, as a share of the difference that is still usual. Above 100% customers have changed. Values are by days of the log.", unitShare,
			q(`sort_desc(`+inReport("drift", "psi", "")+` / `+inReport("drift", "limit", "")+`)`, "{{row}}")).wide(12).limits(0.8, 1).runbook("FootfallInputDrift", "FootfallDataMissing"),
		series("By how much", "Change of the mean against the weeks before: how often customers come, what they spend on a shopping day, their discounts, and from how many departments they buy.", unitShare,
			q(inReport("drift", "change", ""), "{{row}}")).wide(12).runbook("FootfallInputDrift", "FootfallDataMissing"),
		ranks("Drift, over a day", "Population stability index of each feature, compared with the training data. Normal: below 0.1. Above 0.25 it is a different population.", "none",
			q(`sort_desc(max by (feature) (footfall:model_input:psi1d{model=~"$model"}))`, "{{feature}}")).digits(2).tall(10).limits(0.1, 0.25),
		series("Drift, over an hour", "The same over an hour. It covers mostly customers with recent events, so it is higher during the day. Watch its changes.", "none",
			q(`max by (feature) (footfall:model_input:psi1h{model=~"$model"})`, "{{feature}}")).tall(10).limits(0.1, 0.25).digits(2),
		bins("Distribution of $feature", "Share of the values in each bin, now and in the training data. Each bin has about a tenth of the training data.", unitShare, "bin",
			q(`avg by (bin) (footfall:model_input:share1d{model=~"$model",feature="$feature"})`, "now"),
			q(`avg by (bin) (footfall:model_input_expected:share{model=~"$model",feature="$feature"})`, "training")).wide(8).tall(10).
			transform("joinByField", map[string]any{"byField": "bin", "mode": "outer"}).without("Time", "Time 1", "Time 2").
			column("Value #A", "now", "").column("Value #B", "training", ""),
	)
}
