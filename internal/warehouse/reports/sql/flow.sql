/*
title: Flow between groups
description: >-
  Who has become better or worse since another date? The report compares the groups of report rfm on two days. The money is what
  the customers of a row had spent in the year before the first day: this is at stake if they leave.
position: 40
parameters:
  - {name: to, type: date, description: the second of the two days, default: yesterday, value: $today - 1, max: $today}
  - {name: from, type: date, description: the first of the two days, default: 28 days before the second one, value: $to - 28, max: $to - 1}
columns:
  - {name: from, title: "On {{.from}}", type: text, main: true}
  - {name: to, title: "On {{.to}}", type: text, main: true}
  - {name: customers, title: Customers, type: count, main: true}
  - {name: spend, title: Spend in the year before, type: money}
  - {name: where, title: Rule, type: where}
grid: {rows: from, columns: to, cells: [customers, spend]}
gauges: {row: from, column: to, values: [customers, spend]}
*/

-- shared/rfm.sql has the groups. The limits of the second day apply to both days.
CREATE TABLE report_rows AS
WITH areas AS (
  SELECT position, name, rfm_area(recency_limits, frequency_limits, first_r, last_r, first_f, last_f) AS a
  FROM rfm_groups CROSS JOIN rfm_limits
),
origins AS (
  SELECT 0 AS origin, 'Not yet customers' AS origin_name, rfm_shopping_days_until($from) || ' == 0' AS origin_rule
  UNION ALL
  SELECT position, name, rfm_where(a, $from) FROM areas
),
moves AS (
  SELECT coalesce(e.position, 0) AS origin, g.position, sum(customers) AS n, sum(spend) AS spent
  FROM rfm_cells
  JOIN rfm_groups g ON r BETWEEN g.first_r AND g.last_r AND f BETWEEN g.first_f AND g.last_f
  LEFT JOIN rfm_groups e ON earlier_r BETWEEN e.first_r AND e.last_r AND earlier_f BETWEEN e.first_f AND e.last_f
  GROUP BY 1, 2
)
SELECT origin_name AS "from", name AS "to", coalesce(n, 0) AS customers, coalesce(spent, 0) AS spend,
  origin_rule || ' && ' || rfm_where(a, $to) AS "where"
FROM origins CROSS JOIN areas LEFT JOIN moves USING (origin, position) ORDER BY origin, position;

CREATE TABLE report_notes AS
SELECT unnest([
  format('{:,} customers have been away for longer than on {}. They had spent {:,} {} in the year before: this is at stake.',
    CAST(sum(customers) AS BIGINT), CAST($from AS VARCHAR), CAST(trunc(sum(spend)) AS BIGINT), coalesce($currency, '')),
  missing_orders_note($to, true)
]) AS note
FROM rfm_cells WHERE r > earlier_r;
