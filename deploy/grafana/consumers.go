package grafana

// consumerInsights is the dashboard for marketing and sales: it shows customers, not machines.
func consumerInsights() board {
	return board{
		uid: "footfall-consumers", title: "Footfall / Consumer insights", from: "now-24h",
		about:     "The customers: their segments, forecasts, purchases and activity.",
		variables: []variable{byAudience, byModel},
		rows:      []row{consumersGlance(), audiencesRow(), segmentsRow(), expectedRow(), salesRow(), reportsRow(), doingRow(), decisionsRow(), destinationsRow()},
	}
}

var byAudience = variable{name: "audience", label: "Audience", about: "Audiences in the row of that name", query: "label_values(footfall_audience_customers, audience)"}

func consumersGlance() row {
	return open("At a glance",
		figure("Customers", "Customers with at least one event.", unitShort,
			q(`sum(footfall_shard_customers)`, "customers")).wide(4),
		figure("Active, 28 days", "Share of the customers with an event in the last 28 days. In a replay the days come from the replayed data.", unitShare,
			q(`sum(footfall_recency_customers{days=~"1|2-7|8-28"}) / clamp_min(sum(footfall_recency_customers), 1)`, "active")).wide(4).upTo(1),
		figure("At risk", "Share of the customers with a churn_risk above 0.7, who will probably not buy within the period of that model.", unitShare,
			q(`sum(footfall_score_customers{model="churn_risk",bin=~"0.8|0.9|1.0"}) / clamp_min(sum(footfall_score_customers{model="churn_risk"}), 1)`, "at risk")).wide(4).upTo(1),
		figure("Expected soon", "Customers with a purchase_prediction above 0.5, who will probably buy within the period of that model.", unitShort,
			q(`sum(footfall_score_customers{model="purchase_prediction",bin=~"0.6|0.7|0.8|0.9|1.0"})`, "expected")).wide(4),
		figure("Purchases per hour", "Purchases per hour. Refunds are not deducted.", unitGrouped,
			q(`sum(rate(footfall_events_applied_total{kind="purchase"}[$__rate_interval])) * 3600`, "purchases")).wide(4).digits(0),
		figure("Sales per hour", "Sales per hour in the cluster's currency, after discounts. Refunds are not deducted.", unitGrouped,
			q(`sum(rate(footfall_sales_total[$__rate_interval])) * 3600`, "sales")).wide(4).digits(0),
	)
}

// moved returns the number of customers that entered or left audiences within a duration, by
// labels. A series begins with the first of them, often with thousands at once: after an import, or
// a new rule. increase would miss them.
func moved(selector, labels, within string) string {
	all := `footfall_audience_transitions_total{audience=~"$audience"` + selector + `}`
	return `sum by (` + labels + `) ((max_over_time(` + all + `[` + within + `]) unless ` + all + ` offset ` + within + `) or increase(` + all + `[` + within + `]))`
}

func audiencesRow() row {
	return open("Audiences",
		ranks("Customers, by audience", "Number of customers in each audience now, for the fifteen largest. A customer can be in several.", unitShort,
			q(`topk(15, sum by (audience) (footfall_audience_customers{audience=~"$audience"}))`, "{{audience}}")).tall(10),
		series("Sizes of the audiences", "Number of customers in each audience over time, for the ten largest.", unitShort,
			q(`topk(10, sum by (audience) (footfall_audience_customers{audience=~"$audience"}))`, "{{audience}}")).wide(16).tall(10),
		series("Entered and left", "Customers that entered or left the chosen audiences.", unitShort,
			q(moved("", "change", "$__rate_interval"), "{{change}}")).asBars().digits(0).colored(map[string]string{"entered": blue, "left": orange}),
		ranks("Entered, by cause", "Customers that entered in the chosen time range, by cause: an event, time that passed, a new or changed rule, an import, a correction, or merged IDs.",
			unitShort, q(`sort_desc(`+moved(`,change="entered"`, "cause", "$__range")+`)`, "{{cause}}")).digits(0),
		ranks("Left, by cause", "Customers that left in the chosen time range, by cause. erase: the customer was erased.", unitShort,
			q(`sort_desc(`+moved(`,change="left"`, "cause", "$__range")+`)`, "{{cause}}")).digits(0),
	)
}

func segmentsRow() row {
	return open("Segments",
		ranks("Customers, by segment", "Number of customers in each segment. The model customer_segmentation assigns them.", unitShort,
			q(`sort_desc(sum by (segment) (footfall_segment_customers))`, "{{segment}}")),
		series("Shares of the segments", "Share of each segment over time. If one shrinks while another grows, customers move between them.", unitShort,
			q(`sum by (segment) (footfall_segment_customers)`, "{{segment}}")).shares(),
		series("Since the last event", "Customers by days since their last event. Growth of the groups with more days means that customers leave.", unitShort,
			q(`sum by (days) (footfall_recency_customers)`, "{{days}} days")).stacked().
			colored(map[string]string{"1 days": blue, "2-7 days": sky, "8-28 days": green, "29-84 days": orange, "85- days": vermilion}),
	)
}

func expectedRow() row {
	return open("Forecasts",
		bins("Purchase within a week", "Number of customers by the probability that purchase_prediction gives them, in tenths.", unitShort, "bin",
			q(`sum by (bin) (footfall_score_customers{model="purchase_prediction"})`, "customers")).wide(8).without("Time").column("Value", "customers", ""),
		bins("No purchase within four weeks", "Number of customers by the probability that churn_risk gives them, in tenths. Customers on the right will probably be lost.", unitShort, "bin",
			q(`sum by (bin) (footfall_score_customers{model="churn_risk"})`, "customers")).wide(8).without("Time").column("Value", "customers", ""),
		spread("Scores over time", "Number of customers by score of the chosen models, in tenths. A shift means that customers behave differently, or that a new version serves.", "none",
			q(`sum by (bin) (footfall_score_customers{model=~"$model"})`, "{{bin}}")),
	)
}

func salesRow() row {
	return open("Sales",
		ranks("Sales, by department", "Sales in the chosen time range, in the cluster's currency, for the fifteen departments with the highest sales.", unitShort,
			q(`topk(15, sum by (department) (increase(footfall_sales_total[$__range])))`, "{{department}}")).tall(10),
		series("Sales over time, by department", "Sales per hour, for the ten departments with the highest sales.", unitHourly,
			q(`topk(10, sum by (department) (rate(footfall_sales_total[$__rate_interval])) * 3600)`, "{{department}}")).wide(16).tall(10),
	)
}

// inReport returns a number of a report. The node that exports reports may change, and then there
// are both for some minutes.
func inReport(report, value, where string) string {
	return `max by (row, column) (footfall_report_cell{report="` + report + `",value="` + value + `"` + where + `})`
}

func reportsRow() row {
	const hourly = " Reports cover whole days, until yesterday. The console has them in full."
	return open("Reports",
		ranks("Customers, by RFM group", "Number of customers in each group by recency, frequency and money."+hourly, unitShort,
			q(`sort_desc(`+inReport("rfm", "customers", "")+`)`, "{{row}}")).tall(10),
		ranks("Money, by RFM group", "What the customers of each group have spent in the last year, in the cluster's currency."+hourly, unitShort,
			q(`sort_desc(`+inReport("rfm", "spend", "")+`)`, "{{row}}")).tall(10),
		ranks("Changes between RFM groups", "The largest moves between groups in four weeks, by what these customers had spent in the year before."+hourly, unitShort,
			q(`topk(10, `+inReport("flow", "spend", "")+`)`, "{{row}} → {{column}}")).tall(10),
		bins("Customers who come back", "Share of new customers who buy again, by months since their first order: the mean of the last cohorts."+hourly, unitShare, "column",
			q(`avg by (column) (footfall_report_cell{report="cohorts",value="share",column!="00"})`, "share")).wide(8).tall(10).without("Time").column("Value", "come back", ""),
		ranks("What rises and falls", "Departments whose sales have changed the most in four weeks, compared with the four weeks before, in the cluster's currency."+hourly, unitShort,
			q(`sort_desc(`+inReport("trends", "spend_change", `,row!="all"`)+`)`, "{{row}}")).tall(10).signed(),
		ranks("Bought together", "Departments that are in one order more often than chance explains: how many times as often."+hourly, unitShort,
			q(`sort_desc(`+inReport("together", "lift", "")+`)`, "{{row}} + {{column}}")).tall(10).digits(1),
		ranks("Expected in the next year", "Expected spend of all customers, by what to expect of each: from this amount on. The best customers are few, and matter most."+hourly, unitShort,
			q(`sort_desc(`+inReport("value", "spend", "")+`)`, "from {{row}}")).tall(10),
		ranks("Age of the reports", "The numbers lack the events that were accepted in this time. They are computed at the end of each day and after an import, so over a day means that the warehouse is behind.", unitSeconds,
			q(`sort_desc(min by (report) (footfall_report_age_seconds))`, "{{report}}")).tall(10),
	)
}

func doingRow() row {
	return open("Activity",
		series("Purchases and refunds", "Purchases and refunds per hour.", unitHourly,
			q(`sum by (kind) (rate(footfall_events_applied_total{kind=~"purchase|refund"}[$__rate_interval])) * 3600`, "{{kind}}")).
			colored(map[string]string{"purchase": blue, "refund": orange}),
		series("Browsing", "Page views per hour, and products added to carts or removed from them.", unitHourly,
			q(`sum by (kind) (rate(footfall_events_applied_total{kind=~"page_view|cart_add|cart_remove"}[$__rate_interval])) * 3600`, "{{kind}}")).
			colored(map[string]string{"page_view": grey, "cart_add": blue, "cart_remove": orange}),
		series("Campaigns", "Campaigns received and coupons redeemed, per hour. Customers usually redeem coupons days after the campaign.", unitHourly,
			q(`sum by (kind) (rate(footfall_events_applied_total{kind=~"campaign_received|coupon_redeemed"}[$__rate_interval])) * 3600`, "{{kind}}")).
			colored(map[string]string{"campaign_received": purple, "coupon_redeemed": green}),
	)
}

func decisionsRow() row {
	return open("Decisions about audiences",
		series("Undecided customers", "Customers that have changed and have not been compared with the audiences since. Normal: few, and more during an import.", unitShort,
			q(`sum(footfall_shard_undecided_customers)`, "undecided")).runbook("FootfallDecisionsBehind"),
		series("Delay of decisions", "After an event: how long the first undecided customer has waited; normal: below 1 s. After time has passed: how late the last customers were found; normal: below 20 s. In a replay, the second is in the time of the replayed data.",
			unitSeconds, q(`max(footfall_shard_undecided_seconds)`, "after an event"), q(`max(footfall_shard_due_lag_seconds)`, "after time has passed")).
			runbook("FootfallDecisionsBehind"),
		series("Invalid definitions", "Definitions of audiences with an error, in the file or saved. The last valid ones stay in force. Normal: 0.", "none",
			q(`max by (source) (footfall_audiences_invalid)`, "{{source}}")).digits(0).runbook("FootfallAudienceInvalid"),
	)
}

func destinationsRow() row {
	return open("Destinations",
		series("Waiting transitions", "Customers that entered or left an audience, which the destination has not received yet. Normal: near 0, except while it is paused.", unitShort,
			q(`sum by (destination) (footfall_destination_waiting_transitions)`, "{{destination}}")).runbook("FootfallDestinationBehind"),
		series("Age of the oldest", "How long the oldest of them has waited. What waits for longer than audiences.retention is lost to the destination.", unitSeconds,
			q(`max by (destination) (footfall_destination_oldest_seconds)`, "{{destination}}")).runbook("FootfallDestinationBehind"),
		series("Calls, by result", "Calls per second. accepted: the destination has it. failed: repeated later. refused: set aside.", unitCalls,
			q(`sum by (destination, result) (rate(footfall_destination_calls_total[$__rate_interval]))`, "{{destination}}: {{result}}")),
		ranks("Calls set aside", "Calls that the destination refused. They wait until you send them again. Normal: 0.", unitShort,
			q(`sort_desc(sum by (destination) (footfall_destination_failed_calls))`, "{{destination}}")).wide(8).anyIsOdd().runbook("FootfallCallsSetAside"),
		ranks("Lost transitions", "Transitions that were deleted in the chosen time range, before the destination had received them. Normal: 0.", unitShort,
			q(`sort_desc(sum by (destination) (increase(footfall_destination_lost_transitions_total[$__range])))`, "{{destination}}")).
			wide(8).anyIsWrong().digits(0).runbook("FootfallTransitionsLost"),
		ranks("Suppressed entries", "Entries that were not sent in the chosen time range. no_consent: the customer did not consent to the destination's purpose. erased, merged: the ID ended before the entry was sent.", unitShort,
			q(`sort_desc(sum by (destination, reason) (increase(footfall_destination_suppressed_entries_total[$__range])))`, "{{destination}}: {{reason}}")).
			wide(8).digits(0),
	)
}
