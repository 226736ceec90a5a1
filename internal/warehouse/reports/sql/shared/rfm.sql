-- The groups of the reports rfm and flow. rfm has the parameter date; flow has from and to.

CREATE MACRO rfm_last_day() AS coalesce($date, $to);

-- The groups cover each cell of the grid once, with their first and last bands. Band 0 of recency
-- has the latest buyers, and band 0 of frequency the customers with one shopping day.
CREATE VIEW rfm_groups AS SELECT * FROM (VALUES
  (1, 'Champions', 0, 0, 3, 4, 'Thank them: early access and good service, not discounts.'),
  (2, 'Loyal customers', 1, 1, 3, 4, 'Show them what goes with their usual purchases.'),
  (3, 'Potential loyalists', 0, 1, 1, 2, 'Give them a reason for the next order, such as a loyalty programme.'),
  (4, 'New customers', 0, 1, 0, 0, 'Welcome them, and make the second order easy.'),
  (5, 'Need attention', 2, 2, 2, 4, 'Remind them now: they used to come back sooner.'),
  (6, 'About to sleep', 2, 2, 0, 1, 'Show them what is new or popular.'),
  (7, 'At risk', 3, 3, 2, 4, 'Win them back with a personal offer: they came often.'),
  (8, 'Can''t lose them', 4, 4, 3, 4, 'Call or write personally, and ask what went wrong: they were among the best.'),
  (9, 'Hibernating', 3, 3, 0, 1, 'Try one good offer, then write less often.'),
  (10, 'Lost', 4, 4, 0, 2, 'Spend nothing on them, or try one last offer.')
) AS t(position, name, first_r, last_r, first_f, last_f, advice);

-- The limits of the bands are numbers that people like to read. The default limits apply until a
-- customer has come back.
CREATE MACRO rfm_round_days() AS [1, 2, 3, 5, 7, 10, 14, 21, 28, 42, 60, 90, 120, 180, 270, 365, 540, 730, 1095, 1460, 1825, 2555, 3000];
CREATE MACRO rfm_round_times() AS [3, 4, 5, 6, 8, 10, 12, 15, 20, 25, 30, 40, 50, 60, 75, 100, 125, 150, 200, 250, 300, 400, 500, 750, 1000, 2000, 3000];
CREATE MACRO rfm_default_limits() AS [30, 90, 180, 365];

-- Replaces a number between two possible limits by the lowest such number, which is in the same band.
-- This bounds the rows of node_rfm. DuckDB computes the lookup list only once.
CREATE MACRO rfm_coarse(n, limits) AS list_transform(range(3002), lambda x:
  CASE WHEN x IN limits THEN x ELSE list_max(list_filter([-1] || limits, lambda l: l < x)) + 1 END
)[CASE WHEN n > 3000 THEN 3001 ELSE n END + 1];
CREATE MACRO rfm_coarse_recency(days) AS rfm_coarse(days, rfm_round_days() || rfm_default_limits());
CREATE MACRO rfm_coarse_frequency(days) AS rfm_coarse(days, [1, 2] || rfm_round_times());

-- Two histograms from one pass over the orders. Rows with a gap have the days between shopping days;
-- each customer's gaps weigh a million together. The other rows count customers by recency and
-- frequency, on the last day and on $from. spend covers the year until the earlier of these days.
-- An age is a number of days before the last day.
CREATE TABLE node_rfm AS
WITH histories AS (
  SELECT list_sort(list(CAST(rfm_last_day() - day AS INTEGER))) AS order_ages,
    sum(spend) FILTER (coalesce($from, rfm_last_day()) - day BETWEEN 0 AND 364) AS spend
  FROM customer_orders GROUP BY customer_id
),
visits AS MATERIALIZED (
  SELECT list_filter(order_ages, lambda age, i: age >= 0 AND age IS DISTINCT FROM order_ages[i - 1]) AS ages, spend
  FROM histories
),
gaps AS (SELECT unnest(ages[2:]) - unnest(ages[:-2]) AS gap, len(ages) - 1 AS n FROM visits WHERE len(ages) > 1),
standings AS (
  SELECT ages, spend, CASE WHEN $from IS NOT NULL THEN list_filter(ages, lambda age: age >= $to - $from) END AS earlier_ages
  FROM visits WHERE len(ages) > 0
)
SELECT least(gap, 3000) AS gap, CAST(sum(1000000 // n) AS BIGINT) AS weight FROM gaps GROUP BY 1
UNION ALL BY NAME
SELECT rfm_coarse_recency(ages[1]) AS recency, rfm_coarse_frequency(len(ages)) AS frequency,
  rfm_coarse_recency(earlier_ages[1] - ($to - $from)) AS earlier_recency,
  rfm_coarse_frequency(nullif(len(earlier_ages), 0)) AS earlier_frequency,
  count(*) AS customers, coalesce(sum(spend), 0) AS spend
FROM standings GROUP BY 1, 2, 3, 4;

-- The limits that fit the shop's customers on the last day. recency_limits has the maximum days since
-- the last purchase of bands 0 to 3: most customers come back within the first, and hardly anybody
-- after the fourth. frequency_limits has the minimum shopping days of bands 1 to 4: it divides repeat
-- customers into quarters. Each limit is the next round number from a quantile on, and all differ.
CREATE TABLE rfm_limits AS
WITH axes(axis, shares, round_numbers) AS (
  VALUES ('recency', [55, 75, 85, 95], rfm_round_days()), ('frequency', [25, 50, 75], rfm_round_times())
),
histograms AS (
  SELECT 'recency' AS axis, gap AS n, sum(weight) AS weight FROM node_rfm WHERE gap IS NOT NULL GROUP BY gap
  UNION ALL
  SELECT 'frequency', frequency, sum(customers) FROM node_rfm WHERE frequency > 1 GROUP BY frequency
),
running AS (
  SELECT axis, n, sum(weight) OVER (PARTITION BY axis ORDER BY n) AS reached, sum(weight) OVER (PARTITION BY axis) AS total FROM histograms
),
quantiles AS (
  SELECT axis, k, min(n) AS n FROM running JOIN axes USING (axis), range(1, 5) AS t(k)
  WHERE 100 * reached >= shares[k] * total GROUP BY axis, k
),
rounded AS (
  SELECT axis, k, round_numbers[k + max(
    least(len(list_filter(round_numbers, lambda x: x < n)) + 1 - k, len(round_numbers) - len(shares))
  ) OVER (PARTITION BY axis ORDER BY k)] AS n
  FROM quantiles JOIN axes USING (axis)
)
SELECT coalesce(list(n ORDER BY k) FILTER (axis = 'recency'), rfm_default_limits()) AS recency_limits,
  [2] || coalesce(list(n ORDER BY k) FILTER (axis = 'frequency'), rfm_default_limits()[:3]) AS frequency_limits
FROM rounded;

-- The customers by their bands: r and f on the last day, earlier_r and earlier_f on $from. The
-- earlier bands are NULL for customers who had not bought yet.
CREATE TABLE rfm_cells AS
SELECT len(list_filter(recency_limits, lambda x: x < recency)) AS r, len(list_filter(frequency_limits, lambda x: x <= frequency)) AS f,
  CASE WHEN earlier_frequency > 0 THEN len(list_filter(recency_limits, lambda x: x < earlier_recency)) END AS earlier_r,
  CASE WHEN earlier_frequency > 0 THEN len(list_filter(frequency_limits, lambda x: x <= earlier_frequency)) END AS earlier_f,
  sum(customers) AS customers, sum(spend) AS spend
FROM node_rfm CROSS JOIN rfm_limits WHERE gap IS NULL GROUP BY 1, 2, 3, 4;

-- The bounds of some bands: the last purchase is over over_days and within within_days ago, and
-- there are at least min_times and under under_times shopping days. NULL is no bound.
CREATE MACRO rfm_area(recency_limits, frequency_limits, first_r, last_r, first_f, last_f) AS {
  over_days: recency_limits[first_r], within_days: recency_limits[last_r + 1],
  min_times: coalesce(frequency_limits[first_f], 1), under_times: frequency_limits[last_f + 1]
};

CREATE MACRO rfm_frequency_rule(a, days) AS CASE
  WHEN a['under_times'] = 2 THEN days || ' == 1'
  ELSE concat_ws(' && ', days || ' >= ' || a['min_times'], days || ' < ' || a['under_times'])
END;
CREATE MACRO rfm_shopping_days_until(until) AS 'orders' || days_filter('1970-01-01', until) || '.days()';

-- The expression for the customers who were in an area on a day, and the rule for the customers who are in
-- it at any time.
CREATE MACRO rfm_where(a, until) AS concat_ws(' && ',
  'orders' || days_filter(until - a['over_days'], until) || '.count() == 0',
  'orders' || days_filter(until - a['within_days'], until) || '.count() > 0',
  rfm_frequency_rule(a, rfm_shopping_days_until(until))
);
CREATE MACRO rfm_audience(a) AS concat_ws(' && ',
  'since(purchase) > days(' || a['over_days'] || ')',
  'since(purchase) <= days(' || a['within_days'] || ')',
  rfm_frequency_rule(a, 'shopping_days')
);
