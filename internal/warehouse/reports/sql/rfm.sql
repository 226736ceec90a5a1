/*
title: RFM groups
description: >-
  Who are the best customers, who is new, and who is about to leave? The report divides all customers by the days since
  their last purchase and by the number of their shopping days, and names ten groups. The limits follow the rhythm of the
  shop's own customers. The money is what they have spent in the year before the date.
position: 30
parameters:
  - {name: date, type: date, description: the end of this day counts, default: yesterday, value: $today - 1, max: $today}
  - {name: by, type: choice, description: "group: one row for each group; cell: the grid", values: [group, cell]}
columns:
  - {name: recency, title: Last purchase, type: text, main: true}
  - {name: frequency, title: Shopping days, type: text, main: true}
  - {name: group, title: Group, type: text, main: {{eq .by "group"}}}
  - {name: customers, title: Customers, type: count, main: true}
  - {name: share, title: Share, type: share}
  - {name: spend, title: Spend in a year, type: money, main: {{eq .by "group"}}}
  - {name: spend_share, title: Share of spend, type: share}
  - {name: advice, title: What to do, type: text}
  - {name: where, title: Rule for that day, type: where}
  - {name: audience, title: Audience, type: where}
{{- if eq .by "cell"}}
grid: {rows: recency, columns: frequency, cells: [customers, share, spend, spend_share, group]}
{{- else}}
chart: {kind: bar, labels: group, values: [customers, spend]}
{{- end}}
gauges: {row: group, values: [customers, spend]}
*/

-- The bands of each row. shared/rfm.sql has the groups and their limits.
CREATE VIEW row_bands AS
{{- if eq .by "cell"}}
SELECT 5 * r + f AS position, name, advice, r AS first_r, r AS last_r, f AS first_f, f AS last_f
FROM rfm_groups, generate_series(first_r, last_r) AS rs(r), generate_series(first_f, last_f) AS fs(f);
{{- else}}
SELECT * FROM rfm_groups;
{{- end}}

CREATE TABLE report_rows AS
WITH sums AS (
  SELECT position, coalesce(sum(customers), 0) AS n, coalesce(sum(spend), 0) AS spent
  FROM row_bands LEFT JOIN rfm_cells ON r BETWEEN first_r AND last_r AND f BETWEEN first_f AND last_f GROUP BY position
),
areas AS (
  SELECT position, name, advice, rfm_area(recency_limits, frequency_limits, first_r, last_r, first_f, last_f) AS a
  FROM row_bands CROSS JOIN rfm_limits
)
SELECT
{{- if eq .by "cell"}}
  CASE
    WHEN a.over_days IS NULL THEN 'within ' || a.within_days || ' days'
    WHEN a.within_days IS NULL THEN 'over ' || a.over_days || ' days ago'
    ELSE a.over_days + 1 || ' to ' || a.within_days || ' days ago'
  END AS recency,
  a.min_times || CASE
    WHEN a.under_times IS NULL THEN ' or more'
    WHEN a.under_times = a.min_times + 1 THEN ''
    ELSE ' to ' || a.under_times - 1
  END AS frequency,
{{- end}}
  name AS "group", n AS customers, n / nullif(sum(n) OVER (), 0) AS share, spent AS spend, spent / nullif(sum(spent) OVER (), 0) AS spend_share,
  {{if eq .by "group"}}advice, {{end}}rfm_where(a, $date) AS "where", rfm_audience(a) AS audience
FROM sums JOIN areas USING (position) ORDER BY position;

CREATE TABLE report_notes AS SELECT missing_orders_note($date, true) AS note;
