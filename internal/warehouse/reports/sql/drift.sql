/*
title: What customers do differently
description: >-
  Do customers come, spend and save as in the weeks before, and do all data still arrive? Models have learned from the weeks before.
position: 70
parameters:
  - {name: date, type: date, description: the last day of the week that is compared, default: yesterday, value: $today - 1, max: $today}
columns:
  - {name: feature, title: What, type: text, main: true}
  - {name: state, title: State, type: text, main: true}
  - {name: change, title: Change, type: share, main: true}
  - {name: since, title: Since, type: date}
  - {name: psi, title: Stability index, type: number}
  - {name: limit, title: Limit, type: number}
end_of_day: true
gauges: {row: feature, values: [psi, limit, change]}
*/

-- A week is compared with the usual weeks before it: eight, and at least four. A change that lasts
-- for 84 days has become normal. So the report reads 84 days and nine weeks. Days are numbered, and
-- 0 is $date. Package learning/monitor warns of the states drift and missing.
CREATE TABLE node_counts AS
SELECT feature, value, CAST(day - $date AS INTEGER) AS day, CAST(sum(count) AS BIGINT) AS n
FROM distributions WHERE day BETWEEN $date - 146 AND $date GROUP BY 1, 2, 3;

CREATE TABLE counts AS SELECT feature, value, day, CAST(sum(n) AS BIGINT) AS n FROM node_counts WHERE n > 0 GROUP BY 1, 2, 3;

-- The kinds of events that no longer come; else the publishers; else the departments. They have
-- stopped suddenly, unlike a season that fades, and have been away more than twice as long as ever
-- before, although 20 events should have come meanwhile.
CREATE TABLE silent_feeds AS
WITH feed_days AS (
  SELECT *, list_position(['kind', 'publisher', 'department'], feature) AS level,
    day - lag(day) OVER (PARTITION BY feature, value ORDER BY day) - 1 AS gap,
    max(day) OVER (PARTITION BY feature, value) AS last_day, least(8, (last_day + 147) // 7) AS weeks
  FROM counts WHERE level IS NOT NULL
),
feeds AS (
  SELECT level, feature, value, last_day, min(day) AS first_day, greatest(1, max(gap)) AS longest_gap,
    sum(n) FILTER (day > last_day - 7) AS last_week, sum(n) FILTER (day > last_day - 7 * weeks) // nullif(weeks, 0) AS usual_week
  FROM feed_days GROUP BY level, feature, value, last_day, weeks
)
SELECT feature || ' ' || value AS feature, last_day + 1 AS since FROM feeds
WHERE last_day - first_day >= 28 AND -last_day > 2 * longest_gap AND -last_day <= 84
  AND 2 * last_week >= usual_week AND usual_week * -last_day >= 7 * 20
QUALIFY level = min(level) OVER ();

-- The habits that are compared. min_limit is above the population stability index (psi) of every
-- unchanged week of a grocer.
CREATE TABLE habits AS
SELECT habit, feature, CAST(min_limit AS DOUBLE) AS min_limit, min(day) AS first_day, count(DISTINCT value) AS value_count
FROM (VALUES (1, 'visits', .0075), (2, 'spend', .03), (3, 'discounts', .05), (4, 'departments', .03)) AS t(habit, feature, min_limit)
JOIN counts USING (feature) GROUP BY habit, feature, min_limit;

-- How often each value came up in the week that ends on each day. A missing value has no number.
CREATE TABLE weeks AS
WITH habit_values AS (SELECT DISTINCT habit, feature, value FROM habits JOIN counts USING (feature))
SELECT habit, TRY_CAST(value AS INTEGER) AS number, day,
  CAST(sum(coalesce(n, 0)) OVER (PARTITION BY habit, value ORDER BY day ROWS 6 PRECEDING) AS BIGINT) AS n
FROM habit_values CROSS JOIN (SELECT CAST(range AS INTEGER) AS day FROM range(-146, 1)) LEFT JOIN counts USING (feature, value, day);

-- An anchor is a day on which a week can be compared with the usual weeks before it.
CREATE TABLE anchors AS
SELECT habit, CAST(unnest(range(first_day + 34, 1)) AS INTEGER) AS anchor, first_day FROM habits;

-- The usual counts of each anchor, in bins that end at their deciles. A value on an edge belongs to
-- the bin above. In variant 1 to 8 that usual week is left out, and in variant -1 the missing values.
CREATE TABLE baselines AS
WITH usual_weeks AS (
  SELECT habit, anchor, k, number, n FROM anchors CROSS JOIN range(1, 9) AS t(k) JOIN weeks USING (habit)
  WHERE day = anchor - 7 * k AND day - 6 >= first_day
),
usual AS (SELECT habit, anchor, number, CAST(sum(n) AS BIGINT) AS n FROM usual_weeks GROUP BY 1, 2, 3),
variants AS (
  SELECT habit, anchor, 0 AS variant, number, n FROM usual
  UNION ALL
  SELECT habit, anchor, -1, number, n FROM usual WHERE number IS NOT NULL
  UNION ALL
  SELECT u.habit, u.anchor, k, u.number, u.n - w.n
  FROM usual_weeks w JOIN usual u ON u.habit = w.habit AND u.anchor = w.anchor AND u.number IS NOT DISTINCT FROM w.number
),
running AS (
  SELECT *, sum(n) OVER (PARTITION BY habit, anchor, variant ORDER BY number NULLS FIRST) AS reached FROM variants
),
totals AS (
  SELECT habit, anchor, variant, sum(n) AS total, min(reached) FILTER (reached > 0) AS first_reached FROM running GROUP BY 1, 2, 3
)
SELECT habit, anchor, CAST(variant AS INTEGER) AS variant, number, n,
  CAST(least(9, 10 * greatest(reached, first_reached) // nullif(total, 0)) AS INTEGER) AS bin
FROM running JOIN totals USING (habit, anchor, variant);

-- A bin's part of the psi. An empty bin has a large weight, but not an infinite one.
CREATE MACRO bin_share(n, total) AS greatest(n / nullif(total, 0), 1e-4);
CREATE MACRO psi_term(p, q) AS (q - p) * ln(q / p);

-- The psi of the weeks that each baseline is compared with: variant 0 with those until the change
-- would be normal, -1 with the last week, and the others with the week that they leave out.
CREATE TABLE comparisons AS
WITH pairs AS (
  SELECT *, unnest(CASE variant WHEN 0 THEN range(anchor, least(anchor + 78, 0) + 1) WHEN -1 THEN [0] ELSE [anchor - 7 * variant] END) AS day
  FROM baselines
),
bins AS (
  SELECT p.habit, anchor, variant, CAST(p.day AS INTEGER) AS day, bin, CAST(sum(p.n) AS DOUBLE) AS usual, CAST(sum(w.n) AS DOUBLE) AS week
  FROM pairs p JOIN weeks w ON w.habit = p.habit AND w.day = p.day AND w.number IS NOT DISTINCT FROM p.number
  GROUP BY 1, 2, 3, 4, 5
),
totals AS (SELECT habit, anchor, variant, day, sum(usual) AS usual_total, sum(week) AS week_total FROM bins GROUP BY 1, 2, 3, 4)
SELECT habit, anchor, variant, day, usual_total, week_total,
  CASE WHEN usual_total * week_total = 0 THEN 0 ELSE
    CAST(sum(CAST(psi_term(bin_share(usual, usual_total), bin_share(week, week_total)) AS DECIMAL(18, 12))) AS DOUBLE)
  END AS psi
FROM bins JOIN totals USING (habit, anchor, variant, day) GROUP BY habit, anchor, variant, day, usual_total, week_total;

-- A change must exceed twice the largest psi among the usual weeks, and three times the psi that two
-- samples of the same customers have on average.
CREATE TABLE limits AS
SELECT habit, anchor, greatest(
  min_limit,
  2 * max(psi) FILTER (variant > 0),
  3 * (least(value_count, 10) - 1) * max(1 / greatest(1, usual_total) + 1 / greatest(1, week_total)) FILTER (variant = 0 AND day = anchor)
) AS psi_limit
FROM comparisons JOIN habits USING (habit) GROUP BY habit, anchor, min_limit, value_count;

-- The anchor that holds on the last day. The anchor follows the days, but stays while the weeks
-- differ from its usual ones, until the change ends or has become normal.
CREATE TABLE last_anchors AS
WITH RECURSIVE steps AS MATERIALIZED (
  SELECT habit, anchor, coalesce(min(day) FILTER (psi <= psi_limit), anchor + 78) + 1 AS next_anchor
  FROM comparisons JOIN limits USING (habit, anchor) WHERE variant = 0 GROUP BY habit, anchor
),
walk AS (
  SELECT habit, min(anchor) AS anchor FROM steps GROUP BY habit
  UNION ALL
  SELECT habit, next_anchor FROM walk JOIN steps USING (habit, anchor) WHERE next_anchor <= 0
)
SELECT habit, max(anchor) AS anchor FROM walk GROUP BY habit;

-- The mean of a habit, such that ratios make sense: the values of spend are fifths of a logarithm.
CREATE MACRO habit_mean(feature, mean) AS CASE feature WHEN 'spend' THEN exp(mean / 5) ELSE mean END;

-- Data are missing if most of a change is that values are missing. A change that began after a feed
-- fell silent is unclear: without a publisher's events, customers only seem to do something else.
CREATE TABLE report_rows AS
WITH usual_means AS (
  SELECT habit, sum(coalesce(number, 0) * n) / nullif(sum(n), 0) AS usual_mean
  FROM baselines JOIN last_anchors USING (habit, anchor) WHERE variant = 0 GROUP BY habit
),
week_means AS (SELECT habit, sum(coalesce(number, 0) * n) / nullif(sum(n), 0) AS week_mean FROM weeks WHERE day = 0 GROUP BY habit),
verdicts AS (
  SELECT habit, anchor, psi_limit, max(psi) FILTER (variant = 0) AS psi, coalesce(max(psi) FILTER (variant = -1), 0) AS psi_of_known
  FROM comparisons JOIN last_anchors USING (habit, anchor) JOIN limits USING (habit, anchor) WHERE day = 0 GROUP BY habit, anchor, psi_limit
),
judged AS (SELECT *, psi > psi_limit AND NOT EXISTS (SELECT 1 FROM silent_feeds WHERE since <= anchor) AS changed FROM verdicts)
SELECT * EXCLUDE (habit) FROM (
  SELECT 0 AS habit, feature, 'missing' AS state, -1.0 AS change, $date + since AS since, NULL AS psi, NULL AS "limit" FROM silent_feeds
  UNION ALL
  SELECT habit, feature, CASE WHEN NOT changed THEN CASE WHEN psi > psi_limit THEN 'unclear' ELSE 'usual' END
    WHEN psi_of_known < psi / 2 THEN 'missing' ELSE 'drift' END,
    habit_mean(feature, week_mean) / nullif(habit_mean(feature, usual_mean), 0) - 1, CASE WHEN changed THEN $date + anchor - 6 END, psi, psi_limit
  FROM judged JOIN habits USING (habit) JOIN usual_means USING (habit) JOIN week_means USING (habit)
) ORDER BY habit, feature;

CREATE TABLE report_notes AS SELECT 'The report begins after 5 weeks of orders.' AS note FROM report_rows HAVING count(*) = 0
UNION ALL SELECT DISTINCT 'A change is unclear while data are missing: customers may only seem to do something else.' FROM report_rows WHERE state = 'unclear';
