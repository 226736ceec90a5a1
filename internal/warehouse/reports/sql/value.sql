/*
title: What customers will be worth
description: How much will customers buy in the next 365 days? The best come first.
position: 60
columns:
  - {name: from, title: Expected spend from, type: money, main: true}
  - {name: customers, title: Customers, type: count, main: true}
  - {name: customers_share, title: Of all, type: share}
  - {name: orders, title: Expected orders, type: number}
  - {name: spend, title: Expected spend, type: money, main: true}
  - {name: spend_share, title: Of all, type: share}
  - {name: last_year, title: Spend in the last 365 days, type: money}
  - {name: where, title: Rule, type: where}
chart: {kind: bar, labels: from, values: [spend, last_year, customers]}
gauges: {row: from, values: [customers, spend]}
*/

-- Rounds a whole amount down to two digits, 1,234 to 1,200, so that expressions get round numbers.
CREATE MACRO two_digits(n) AS n - n % CAST(10 ** greatest(0, length(CAST(n AS VARCHAR)) - 2) AS BIGINT);

-- The customers by their expected spend. The functions expected_orders and expected_day_spend are in
-- forecast.go. They return NULL until the model is fitted, and are called once for equal arguments.
CREATE TABLE node_steps AS
WITH visits AS (
  SELECT customer_id, day, sum(spend) AS paid
  FROM customer_orders WHERE expected_orders(1, 0, 0) IS NOT NULL GROUP BY customer_id, day
),
buyers AS MATERIALIZED (
  SELECT count(*) AS shopping_days, max(day) - min(day) AS span, $today - min(day) AS age,
    CAST(10000 * (sum(paid) - arg_min(paid, day)) AS BIGINT) AS later_spend, coalesce(sum(paid) FILTER (day > $today - 365), 0) AS last_year
  FROM visits GROUP BY customer_id
),
order_forecasts AS MATERIALIZED (
  SELECT shopping_days, span, age, expected_orders(shopping_days, span, age) AS next_orders FROM buyers GROUP BY shopping_days, span, age
),
spend_forecasts AS MATERIALIZED (
  SELECT shopping_days, later_spend, expected_day_spend(shopping_days, later_spend) AS day_spend FROM buyers GROUP BY shopping_days, later_spend
),
forecasts AS (
  SELECT next_orders, next_orders * day_spend AS next_spend, CAST(floor(next_spend) AS BIGINT) AS whole, last_year
  -- With inner joins, DuckDB would first join the two forecasts by shopping_days alone.
  FROM buyers LEFT JOIN order_forecasts USING (shopping_days, span, age) LEFT JOIN spend_forecasts USING (shopping_days, later_spend)
)
SELECT two_digits(whole) AS step, count(*) AS customers, sum(CAST(next_orders AS DECIMAL(18, 3))) AS next_orders,
  sum(cents(next_spend)) AS next_spend, sum(last_year) AS last_year
FROM forecasts GROUP BY 1;

-- A row ends with the step that reaches the best 1, 5, 10, 20 or 50 percent of the customers.
CREATE TABLE report_rows AS
WITH ranked AS (
  SELECT *, sum(customers) OVER (ORDER BY step DESC) - sum(customers) OVER (PARTITION BY step) AS better, sum(customers) OVER () AS total
  FROM node_steps
),
bands AS (
  SELECT min(step) AS lowest, sum(customers) AS n, sum(next_orders) AS next_orders, sum(next_spend) AS next_spend, sum(last_year) AS last_year
  FROM ranked GROUP BY len(list_filter([1, 5, 10, 20, 50], lambda p: p * total <= 100 * better))
),
bounded AS (SELECT *, lag(lowest) OVER (ORDER BY lowest DESC) AS below FROM bands)
SELECT lowest AS "from", n AS customers, n / sum(n) OVER () AS customers_share, round(next_orders) AS orders,
  next_spend AS spend, coalesce(next_spend / nullif(sum(next_spend) OVER (), 0), 0) AS spend_share, last_year,
  concat_ws(' && ',
    CASE WHEN lowest = 0 AND below > 0 THEN 'purchases > 0' ELSE 'expected_spend >= ' || lowest END, 'expected_spend < ' || below
  ) AS "where"
FROM bounded ORDER BY lowest DESC;

CREATE TABLE report_notes AS
SELECT unnest([
  CASE WHEN count(*) = 0 THEN 'Forecasts begin a few seconds after 100 customers have come back.' END,
  missing_orders_note($today, false)
]) AS note
FROM report_rows;
