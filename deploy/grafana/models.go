package grafana

// modelBehaviour is the dashboard for people who train models or operate them.
func modelBehaviour() board {
	return board{
		uid: "footfall-models", title: "Footfall / Model behaviour", from: "now-3h",
		about:     "The models: throughput, latency, roll-outs, devices and quality.",
		variables: []variable{byNode, byModel, byVersion},
		rows:      []row{modelsGlance(), scoringRow(), timesRow(), rolloutRow(), devicesRow(), goodnessRow(), protocolRow()},
	}
}

const rowsOf = `footfall_inference_rows_total{instance=~"$node",model=~"$model",version=~"$version"}`

func modelsGlance() row {
	return open("At a glance",
		figure("Rows", "Rows scored per second by all models. Each model scores each changed customer.", unitRows,
			q(`sum(rate(`+rowsOf+`[$__rate_interval]))`, "rows")).wide(4).digits(0),
		figure("Run, p99", "99% of the runs of a model over a batch took less time.", unitSeconds,
			q(`histogram_quantile(0.99, sum by (le) (rate(footfall_inference_seconds_bucket{instance=~"$node",model=~"$model"}[$__rate_interval])))`, "p99")).wide(4).limits(0.1, 1),
		figure("Waiting for scores", "Share of the customers whose latest state has no scores yet. Normal: near 0, and higher for a while after the end of a day.", unitShare,
			q(`footfall:shard_unscored:ratio`, "waiting")).wide(4).limits(0.05, 0.1).runbook("FootfallScoringLag"),
		figure("Devices out of service", "Devices that do not score at the moment. Normal: 0.", "none",
			q(`sum(1 - footfall_inference_device_up{instance=~"$node"})`, "out")).wide(4).anyIsWrong().runbook("FootfallInferenceDeviceOut"),
		figure("Errors, 1 h", "Requests of the last hour for which a model returned no valid values. Normal: 0.", "none",
			q(`sum(increase(footfall_inference_errors_total{instance=~"$node",model=~"$model",version=~"$version"}[1h]))`, "errors")).
			wide(4).digits(0).anyIsWrong().runbook("FootfallInferenceErrors"),
		figure("Versions", "Serving versions of all models. During a roll-out there are more versions than models.", "none",
			q(`count(count by (model, version) (footfall_inference_rows_total{instance=~"$node",model=~"$model"}))`, "versions")).wide(4),
	)
}

func scoringRow() row {
	return open("Throughput",
		series("Rows, by model and version", "Rows scored. All models score the same customers, so their lines coincide.", unitRows,
			q(`sum by (model, version) (rate(`+rowsOf+`[$__rate_interval]))`, "{{model}} {{version}}")),
		series("Rows, by device", "Rows scored by each device of each node. Normal: equal for equal devices.", unitRows,
			q(`sum by (instance, device) (rate(`+rowsOf+`[$__rate_interval]))`, "{{instance}} {{device}}")).stacked(),
		series("Waiting for scores, by node", "Customers whose latest state has no scores yet, by node. Folding does not wait for scores.", unitShort,
			q(`sum by (instance) (footfall_shard_unscored_customers{instance=~"$node"})`, "{{instance}}")).stacked().runbook("FootfallScoringLag"),
	)
}

func timesRow() row {
	return open("Latency",
		series("Time of a run", "99% of the runs over a batch take less time, by model.", unitSeconds,
			q(`histogram_quantile(0.99, sum by (model, le) (rate(footfall_inference_seconds_bucket{instance=~"$node",model=~"$model"}[$__rate_interval])))`, "{{model}} p99")),
		spread("Rows of a batch", "Distribution of batch sizes. Large batches give more throughput, small ones lower latency.", unitShort,
			q(`sum by (le) (increase(footfall_inference_batch_rows_bucket{instance=~"$node",model=~"$model"}[$__rate_interval]))`, "{{le}}")),
		series("Queue", "Rows that wait for a batch, by device. A full queue refuses rows, and shards offer them again later.", unitShort,
			q(`sum by (instance, device) (footfall_inference_queue_rows{instance=~"$node"})`, "{{instance}} {{device}}"),
			q(`sum(rate(footfall_inference_refused_rows_total{instance=~"$node"}[$__rate_interval]))`, "refused per second")).runbook("FootfallScoringLag"),
	)
}

func rolloutRow() row {
	// A measure of the version that is compared with the champion; without such a version, 0 with
	// the legend "no trial".
	trial := func(measure string) string {
		return `max by (model, version) (footfall_model_trial{instance=~"$node",model=~"$model",measure="` + measure + `"})
  or on () label_replace(label_replace(` + zero + `, "model", "no", "", ""), "version", "trial", "", "")`
	}
	return open("Roll-out",
		series("Customers, by version", "Share of the customers that each version scores as champion, canary or shadow. Scores of a shadow are only compared, never served.", unitShare,
			q(`max by (model, version, part) (footfall_model_rollout_share{instance=~"$node",model=~"$model",version=~"$version"})`, "{{model}} {{version}} {{part}}")).upTo(1),
		series("Difference from the champion", "Mean absolute difference between the scores of a canary or shadow and the champion's, for the same customers.", "none",
			q(trial("absolute_difference"), "{{model}} {{version}}")).digits(3),
		series("Rollbacks", "Rollbacks by reason, and versions that could not be loaded. The reason asked is a rollback by an operator. Normal: none.", "none",
			q(`sum by (model, reason) (increase(footfall_model_rollbacks_total{instance=~"$node",model=~"$model"}[$__rate_interval])) or `+zero, "{{model}} {{reason}}"),
			q(`sum by (model) (increase(footfall_model_load_failures_total{instance=~"$node",model=~"$model"}[$__rate_interval])) or `+zero, "{{model}} not loaded")).
			asBars().runbook("FootfallRolloutRolledBack", "FootfallModelLoadFailing"),
	)
}

func devicesRow() row {
	return open("Devices",
		timeline("In service", "Whether each device scores. Other nodes that score for this one count as devices, with their names.", upOrOut("in service", "out"),
			q(`footfall_inference_device_up{instance=~"$node"}`, "{{instance}} {{device}}")).runbook("FootfallInferenceDeviceOut"),
		series("Device failures", "How often a device was taken out of service, because its runs failed or hung, or because it could not load a version. Normal: none.", "none",
			q(`sum by (device, reason) (increase(footfall_inference_device_failures_total{instance=~"$node"}[$__rate_interval]))`, "{{device}} {{reason}}")).
			asBars().runbook("FootfallInferenceDeviceOut"),
		series("Rows scored by another device", "Rows that were repeated on another device after a failure, and rows that other nodes scored.", unitRows,
			q(`sum(rate(footfall_inference_retried_rows_total{instance=~"$node"}[$__rate_interval]))`, "repeated"),
			q(`sum(rate(footfall_inference_remote_rows_total{instance=~"$node"}[$__rate_interval])) or `+zero, "by another node")),
	)
}

func goodnessRow() row {
	of := func(value, period string) string {
		return inReport("quality", value, `,row=~"($model) .*",column="`+period+`"`)
	}
	return open("Quality",
		series("Ranking, by week", "AUC of the scores of a week, measured by what customers did. The newest outcomes of churn are four weeks old; until then there is an estimate, which holds if the scores still fit. Differences below the range of chance mean nothing: the report quality has it.", "none",
			q(of("auc", "week"), "{{row}}"), q(of("auc", "estimate"), "{{row}} estimated")).digits(3),
		series("Log-loss of four weeks", "Log-loss of the scores of four weeks, and the part of it that right scores would avoid. Normal: hardly any is avoidable.", "none",
			q(of("log_loss", "four weeks"), "{{row}}"), q(of("avoidable_loss", "four weeks"), "{{row}} avoidable")).digits(3).runbook("FootfallModelWorse"),
		series("Score and outcome", "Mean difference between scores and outcomes of four weeks, over ten parts of the range. Normal: below 0.03.", unitShare,
			q(of("calibration_error", "four weeks"), "{{row}}")).runbook("FootfallModelWorse"),
		series("Order of recommendations", "NDCG@10 of the product ranker over four weeks, and of the formula that orders products without it. Normal: the ranker is at least as good.", "none",
			q(of("ndcg", "four weeks"), "{{row}}"), q(of("formula_ndcg", "four weeks"), "{{row}}, the formula")).digits(3).runbook("FootfallModelWorse"),
		series("Training waits", "How long the oldest request to train models has had no result. Normal: below an hour.", unitSeconds,
			q(`max(footfall_training_waiting_seconds)`, "waiting")).runbook("FootfallTrainingWaiting"),
		series("Scores above one half", "Share of the customers with a score above 0.5, by model. Normal: it changes slowly. A jump during a roll-out comes from the new version.", unitShare,
			q(`sum by (model) (footfall_score_customers{instance=~"$node",model=~"$model",bin=~"0.6|0.7|0.8|0.9|1.0"})
  / sum by (model) (footfall_score_customers{instance=~"$node",model=~"$model"})`, "{{model}}")).upTo(1),
		rows("Evaluation", "Measures from each version's model.yaml, on data that it was not trained on. Higher is better, except for log-loss and ECE.", "none",
			q(`label_join(max by (model, version, measure) (footfall_model_quality{model=~"$model",version=~"$version",measure=~"auc|average_precision|log_loss|ece|base_rate"}), "name", " ", "model", "version")`, "value")).
			wide(24).tall(8).digits(3).
			transform("groupingToMatrix", map[string]any{"columnField": "measure", "rowField": "name", "valueField": "Value"}).
			column(`name\measure`, "Model", ""),
	)
}

func protocolRow() row {
	return folded("Open Inference Protocol",
		series("Calls", "Calls of other programs over the Open Inference Protocol, by status.", unitCalls,
			q(`sum by (call, code) (rate(footfall_oip_requests_total{instance=~"$node"}[$__rate_interval]))`, "{{call}} {{code}}")).wide(12),
		series("Time of an infer call", "99% of the calls take less time, including encoding.", unitSeconds,
			q(`histogram_quantile(0.99, sum by (transport, le) (rate(footfall_oip_infer_seconds_bucket{instance=~"$node"}[$__rate_interval])))`, "{{transport}} p99")).wide(12),
	)
}
