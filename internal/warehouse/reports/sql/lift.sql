/*
title: Did the campaign work?
description: >-
  The extra spend and the extra buyers of a campaign: its treated customers against its holdout. The range allows a look every day.
  A campaign without a holdout shows only its reach and redemptions.
example: --campaign winback
position: 75
parameters:
  - {name: campaign, type: text, description: the name or campaign_id, default: a list of all campaigns}
columns:
{{- if .campaign}}
  - {name: measure, title: Measure, type: text, main: true}
  - {name: treated, title: Treated, type: number, main: true, optional: true}
  - {name: held_out, title: Held out, type: number, main: true, optional: true}
  - {name: difference, title: Extra, type: number, main: true, optional: true}
  - {name: low, title: At least, type: number, optional: true}
  - {name: high, title: At most, type: number, optional: true}
  - {name: lift, title: Lift, type: share, optional: true}
  - {name: lift_low, title: Lowest lift, type: share, optional: true}
  - {name: lift_high, title: Highest lift, type: share, optional: true}
  - {name: verdict, title: Verdict, type: text}
{{- else}}
  - {name: campaign, title: Campaign, type: text, main: true}
  - {name: first_day, title: First received, type: date}
  - {name: last_day, title: Last received, type: date}
  - {name: reached, title: Reached, type: count, main: true}
  - {name: held_out, title: Held out, type: count}
  - {name: redeemers, title: Redeemed a coupon, type: count, main: true}
  - {name: redemptions, title: Redemptions, type: count}
  - {name: redemption_rate, title: Redemption rate, type: share}
{{- end}}
*/

-- The receipts and redemptions that no later correction, void or erasure has replaced.
CREATE VIEW campaign_events AS
SELECT customer_id, campaign_id, kind, time FROM events e
ANTI JOIN (
  SELECT customer_id, event_id, coalesce(void_kind, kind) AS kind, log_offset, log_index FROM events
  WHERE kind IN ('campaign_received', 'coupon_redeemed', 'void') AND result = CASE kind WHEN 'void' THEN 'applied' ELSE 'corrected' END
) r ON r.customer_id = e.customer_id AND r.event_id = e.event_id AND r.kind = e.kind
  AND r.log_offset * 16777216 + r.log_index > e.log_offset * 16777216 + e.log_index
ANTI JOIN (SELECT customer_id, log_offset, log_index FROM events WHERE kind = 'erase' AND result = 'applied') x
  ON x.customer_id = e.customer_id AND x.log_offset * 16777216 + x.log_index > e.log_offset * 16777216 + e.log_index
WHERE kind IN ('campaign_received', 'coupon_redeemed') AND result IN ('applied', 'corrected')
  AND {{if .campaign}}campaign_id = $campaign{{else}}campaign_id IS NOT NULL{{end}};

CREATE TABLE node_reach AS
SELECT campaign_id, kind, count(DISTINCT customer_id) AS customers, count(*) AS times,
  CAST(min(time) AS DATE) AS first_day, CAST(max(time) AS DATE) AS last_day
FROM campaign_events GROUP BY campaign_id, kind;

CREATE TABLE reach AS
SELECT campaign_id,
  min(first_day) FILTER (kind = 'campaign_received') AS first_day, max(last_day) FILTER (kind = 'campaign_received') AS last_day,
  coalesce(sum(customers) FILTER (kind = 'campaign_received'), 0) AS reached,
  coalesce(sum(customers) FILTER (kind = 'coupon_redeemed'), 0) AS redeemers,
  coalesce(sum(times) FILTER (kind = 'coupon_redeemed'), 0) AS redemptions
FROM (FROM node_reach UNION ALL BY NAME SELECT campaign_id FROM campaigns {{- if .campaign}} WHERE campaign_id = $campaign{{end}})
GROUP BY campaign_id;

{{if not .campaign -}}

CREATE TABLE node_holdouts AS
SELECT campaign_id, count(*) AS customers FROM valid_assignments WHERE campaign_group = 'held_out' GROUP BY campaign_id;

CREATE TABLE report_rows AS
WITH holdouts AS (SELECT campaign_id, sum(customers) AS held_out FROM node_holdouts GROUP BY campaign_id)
SELECT campaign_id AS campaign, first_day, last_day, reached, coalesce(held_out, 0) AS held_out, redeemers, redemptions,
  redeemers / nullif(reached, 0) AS redemption_rate
FROM reach LEFT JOIN holdouts USING (campaign_id) ORDER BY first_day DESC NULLS FIRST, campaign_id;

CREATE TABLE report_notes AS
SELECT CASE WHEN EXISTS (FROM reach) THEN 'Reach and redemptions do not say whether a campaign worked. Choose one with a holdout to see its effect.'
  ELSE 'There are no campaigns yet. Start one, or publish the campaign_received events of another tool.' END AS note;

{{- else -}}

-- One row. A window is finished when its last day has ended, and the warehouse has that day's orders.
CREATE TABLE experiment AS
SELECT max(holdout) AS holdout, CAST(max(window_days) AS INTEGER) AS window_days, coalesce(max(simulated_effect), 0) AS simulated_effect,
  coalesce(bool_or(admitting), false) AS admitting, least(CAST($today AS TIMESTAMPTZ), $stale_since) AS known_until
FROM campaigns WHERE campaign_id = $campaign;

CREATE VIEW entries AS
SELECT customer_id, campaign_group, time AS entered, time + to_days(window_days) AS window_end, window_end <= known_until AS finished
FROM valid_assignments CROSS JOIN experiment WHERE campaign_id = $campaign;

CREATE TABLE node_entries AS
SELECT campaign_group, finished, CAST(entered AS DATE) AS day, count(*) AS customers, max(window_end) AS last_end FROM entries GROUP BY ALL;

-- One row. Until half of the windows are finished, the report is interim: it compares all customers
-- by their orders so far. The customers of the first window_days are the planned number, because
-- that number is fixed by the time the first window is finished.
CREATE TABLE sizes AS
WITH totals AS (
  SELECT coalesce(sum(customers) FILTER (campaign_group = 'treated'), 0) AS treated,
    coalesce(sum(customers) FILTER (campaign_group = 'held_out'), 0) AS held_out,
    coalesce(sum(customers) FILTER (campaign_group = 'treated' AND NOT finished), 0) AS treated_unfinished,
    coalesce(sum(customers) FILTER (campaign_group = 'held_out' AND NOT finished), 0) AS held_out_unfinished,
    coalesce(sum(customers) FILTER (campaign_group = 'merged'), 0) AS merged,
    sum(customers) FILTER (campaign_group <> 'merged' AND day < (SELECT min(day) FROM node_entries) + window_days) AS planned,
    CAST(max(last_end) - INTERVAL 1 MICROSECOND AS DATE) AS last_day
  FROM node_entries CROSS JOIN experiment
)
SELECT totals.*, treated + held_out AS assigned, treated_unfinished + held_out_unfinished AS unfinished, 2 * unfinished > assigned AS interim,
  coalesce(holdout > 0, false) AS has_holdout,
  -- Chance gives such a mismatch in fewer than 1 of 10,000 looks.
  has_holdout AND abs(binomial_z(held_out, assigned, holdout)) > 4 AS mismatch
FROM totals CROSS JOIN experiment;

-- y is the spend of the window's orders, less their refunds. x is the money that had moved before
-- the entry: a later refund of an earlier order may be an effect of the campaign.
CREATE VIEW payments AS
SELECT customer_id, time, amount AS paid, CASE WHEN counts THEN spend END AS spend FROM placed_orders
UNION ALL SELECT customer_id, time, held - amount, NULL FROM valid_refunds;

CREATE VIEW outcomes_of_entries AS
WITH compared AS (
  SELECT customer_id, campaign_group = 'treated' AS is_treated, entered, window_end, entered - to_days(lift_history_days()) AS history_start
  FROM entries CROSS JOIN sizes WHERE campaign_group <> 'merged' AND has_holdout AND (finished OR interim)
),
spent AS (
  SELECT is_treated, sum(spend) FILTER (time >= entered) AS spent_after, sum(paid) FILTER (time < entered) AS paid_before
  FROM compared c LEFT JOIN payments p ON p.customer_id = c.customer_id AND time >= history_start AND time < window_end
  GROUP BY c.customer_id, is_treated
)
SELECT is_treated, spent_after IS NOT NULL AS bought, CAST(greatest(paid_before, 0) AS DOUBLE) AS x,
  CAST(coalesce(spent_after, 0) AS DOUBLE) * CASE WHEN is_treated THEN 1 + simulated_effect ELSE 1 END AS y
FROM spent CROSS JOIN experiment;

-- The first pass finds the caps. Its rows are the distinct amounts, so the percentiles are exact.
CREATE TABLE node_amounts AS
SELECT variable, amount, count(*) AS customers
FROM (SELECT unnest(['y', 'x']) AS variable, unnest([y, x]) AS amount FROM outcomes_of_entries) WHERE amount > 0 GROUP BY ALL;

CREATE VIEW lift_amounts AS FROM node_amounts;
CREATE TABLE caps AS FROM lift_percentiles;

CREATE TABLE node_sums AS
WITH capped AS (SELECT is_treated, bought, y AS full_y, least(y, y_cap) AS y, least(x, x_cap) AS x FROM outcomes_of_entries CROSS JOIN caps)
SELECT is_treated, count(*) AS n, count(*) FILTER (bought) AS buyers, count(*) FILTER (full_y > y) AS over_cap, fsum(full_y) AS full_y,
  fsum(x) AS x, fsum(y) AS y, fsum(x * x) AS xx, fsum(x * y) AS xy, fsum(y * y) AS yy
FROM capped GROUP BY is_treated;

CREATE TABLE sums AS SELECT is_treated, sum(CAST(COLUMNS(* EXCLUDE is_treated) AS DOUBLE)) FROM node_sums GROUP BY is_treated;

CREATE VIEW lift_sums AS
SELECT 'spend' AS measure, is_treated AS treated, planned, n, x, y, xx, xy, yy FROM sums CROSS JOIN sizes
UNION ALL SELECT 'buyers', is_treated, planned, n, 0, 100 * buyers, 0, 0, 100 * 100 * buyers FROM sums CROSS JOIN sizes;

CREATE TABLE effects AS SELECT e.* FROM lift_estimates e CROSS JOIN sizes WHERE NOT mismatch;

-- One row. Spend alone decides: two chances to say "It worked" would double the false ones.
CREATE TABLE conclusion AS
SELECT e.* EXCLUDE verdict, CASE WHEN NOT has_holdout THEN 'No holdout' WHEN mismatch THEN 'Not valid' ELSE coalesce(verdict, 'Cannot tell yet') END AS verdict
FROM sizes LEFT JOIN effects e ON measure = 'spend';

CREATE TABLE report_errors AS
SELECT 'campaign' AS field, 'there is no campaign ' || quoted($campaign) || ', and no event has this campaign_id: leave the campaign out to list all' AS reason
WHERE NOT EXISTS (FROM reach);

CREATE TABLE report_rows AS
WITH counts AS (
  SELECT 5 AS position, 'customers' AS measure, treated - CASE WHEN interim THEN 0 ELSE treated_unfinished END AS treated,
    held_out - CASE WHEN interim THEN 0 ELSE held_out_unfinished END AS held_out
  FROM sizes WHERE has_holdout
  UNION ALL SELECT 6, 'period not over', treated_unfinished, held_out_unfinished FROM sizes WHERE has_holdout AND assigned > 0
  UNION ALL SELECT 7, 'merged across groups', merged, NULL FROM sizes WHERE merged > 0
  UNION ALL SELECT 8, 'reached', reached, NULL FROM reach
  UNION ALL SELECT 9, 'redeemed a coupon', redeemers, NULL FROM reach
  UNION ALL SELECT 10, 'redemptions', redemptions, NULL FROM reach
),
measures AS (
  SELECT * REPLACE (CASE measure WHEN 'spend' THEN 'spend per customer' ELSE 'buyers per 100' END AS measure), CASE measure WHEN 'spend' THEN 1 ELSE 2 END AS position FROM effects
  UNION ALL BY NAME
  SELECT 3 AS position, 'extra spend' AS measure, round(n1 * difference) AS difference, round(n1 * low) AS low, round(n1 * high) AS high
  FROM effects WHERE measure = 'spend'
  UNION ALL BY NAME
  SELECT 4 AS position, 'extra buyers' AS measure, round(n1 * difference / 100) AS difference, round(n1 * low / 100) AS low, round(n1 * high / 100) AS high
  FROM effects WHERE measure = 'buyers'
  UNION ALL BY NAME FROM counts
)
SELECT measure, treated, held_out, difference, low, high, lift, lift_low, lift_high,
  CASE WHEN position = min(position) OVER () THEN (SELECT verdict FROM conclusion) ELSE verdict END AS verdict
FROM measures ORDER BY position;

CREATE MACRO change_text(share) AS CASE WHEN share > 0 THEN '+' ELSE '' END || percent_text(share);

CREATE TABLE report_notes AS
WITH removed AS (SELECT sum(over_cap) AS over_cap, 1 - sum(y) / sum(full_y) AS cut_share FROM sums)
SELECT unnest([
  verdict || ': ' || CASE
    WHEN NOT has_holdout THEN 'reach and redemptions do not show what the campaign earned, because many of its customers would have bought anyway. Hold some customers out next time.'
    WHEN mismatch THEN percent_text(s.held_out / assigned) || ' of the customers are held out instead of ' || percent_text(holdout)
      || ', which is no coincidence. The groups may not be comparable, so no effect is shown. Look for many erased or merged customers.'
    WHEN assigned = 0 THEN 'nobody has been assigned to a group so far.'
    WHEN least(coalesce(n1, 0), coalesce(n0, 0)) < lift_min_group() THEN 'each group needs at least ' || lift_min_group() || ' customers.'
    WHEN low IS NULL AND conclusion.treated = 0 THEN 'neither group has spent anything since the assignment.'
    WHEN low IS NULL THEN 'the customers'' spend does not differ so far.'
    ELSE 'a treated customer spent ' || money_text(abs(difference)) || CASE WHEN difference < 0 THEN ' less' ELSE ' more' END
      || ' than a held-out one' || CASE WHEN interim THEN ' so far' ELSE '' END || coalesce(' (' || change_text(lift) || ')', '')
      || CASE WHEN verdict = 'Cannot tell yet' THEN ', which may be chance' ELSE '' END || '. The true effect is between '
      || coalesce(change_text(lift_low) || ' and ' || change_text(lift_high), money_text(low) || ' and ' || money_text(high)) || ', with 95% confidence.'
  END,
  CASE WHEN simulated_effect <> 0 THEN 'Simulated: this report changes the spend of the treated by ' || change_text(simulated_effect) || '. The effect is not real.' END,
  CASE
    WHEN NOT has_holdout OR assigned = 0 THEN NULL
    WHEN interim THEN 'This is an interim result. Orders count for ' || window_days || ' days after a customer''s assignment, for the latest customers until '
      || last_day || '. An early gain may be orders that only came sooner.'
    WHEN unfinished > 0 THEN 'Left out, because their ' || window_days || ' days are not over: ' || format('{:,} of ', CAST(unfinished AS BIGINT)) || count_text(assigned, 'customer') || '.'
    WHEN NOT admitting THEN 'Every customer''s ' || window_days || ' days are over. Only late orders and refunds can still change the result.'
      || CASE WHEN verdict = 'Cannot tell yet' THEN ' To see a smaller effect, take a larger audience or holdout next time.' ELSE '' END
  END,
  CASE WHEN merged > 0 THEN 'Left out, because their IDs were in both groups and have been merged: ' || count_text(merged, 'customer') || '.' END,
  CASE WHEN difference IS NOT NULL THEN 'Spend is after refunds, and adjusted for what each customer spent in the ' || lift_history_days() || ' days before.'
    || CASE WHEN over_cap > 0 THEN ' It counts up to ' || money_text(y_cap) || ' for each customer, so that a few large orders do not decide. That cuts the spend of '
      || count_text(over_cap, 'customer') || ', and ' || percent_text(cut_share) || ' of the total.' ELSE '' END
  END,
  CASE WHEN has_holdout AND assigned > 0 THEN missing_orders_note(least(last_day + 1, $today), false) END
]) AS note
FROM conclusion CROSS JOIN sizes s CROSS JOIN experiment CROSS JOIN caps CROSS JOIN removed;

{{- end}}
