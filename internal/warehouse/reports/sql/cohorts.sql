/*
title: Cohorts
description: >-
  How many new customers come back, and what are they worth? A cohort has the customers with their first order in the same month.
  The report shows which share of them has bought in each month since, and what they spent.
position: 50
parameters:
  - {name: date, type: date, description: the last day of the report, default: yesterday, value: $today - 1, max: $today}
  - {name: months, type: integer, description: the number of cohorts, value: 13, min: 1, max: 120}
columns:
  - {name: cohort, title: First order, type: text, main: true}
  - {name: months, title: Months since, type: count, main: true}
  - {name: customers, title: Customers, type: count}
  - {name: share, title: Share of the cohort, type: share, main: true}
  - {name: spend, title: Spend, type: money}
  - {name: spend_each, title: Spend per customer of the cohort, type: money}
  - {name: where, title: Rule, type: where}
grid: {rows: cohort, columns: months, cells: [share, customers, spend_each, spend]}
gauges: {row: cohort, column: months, values: [share]}
*/

CREATE TABLE node_months AS
WITH first_orders AS (
  SELECT customer_id, start_of('month', min(day)) AS cohort FROM customer_orders WHERE day <= $date GROUP BY customer_id
  HAVING cohort > start_of('month', $date) - to_months($months)
)
SELECT cohort, start_of('month', day) AS month, count(DISTINCT customer_id) AS customers, sum(spend) AS spend
FROM valid_orders JOIN first_orders USING (customer_id)
WHERE day <= $date AND day >= start_of('month', $date) - to_months($months)
GROUP BY ALL;

CREATE TABLE report_rows AS
WITH sums AS (SELECT cohort, month, sum(customers) AS customers, sum(spend) AS spend FROM node_months GROUP BY ALL),
cells AS (
  SELECT cohort, customers AS size, CAST(unnest(generate_series(cohort, $date, INTERVAL 1 MONTH)) AS DATE) AS month
  FROM sums WHERE month = cohort
)
SELECT strftime(c.cohort, '%Y-%m') AS cohort, date_diff('month', c.cohort, c.month) AS months,
  coalesce(s.customers, 0) AS customers, coalesce(s.customers, 0) / size AS share,
  coalesce(s.spend, 0) AS spend, cents(coalesce(s.spend, 0) / size) AS spend_each,
  'first_shopping_day >= ' || quoted(c.cohort) || ' && first_shopping_day <= ' || quoted(least(last_day(c.cohort), $date))
    || ' && orders' || days_filter(c.month, least(last_day(c.month), $date)) || '.count() > 0' AS "where"
FROM cells c LEFT JOIN sums s ON s.cohort = c.cohort AND s.month = c.month
ORDER BY c.cohort, c.month;

CREATE TABLE report_notes AS
SELECT unnest([
  CASE WHEN $date < last_day($date) THEN 'The last number of each row is for a month that has only the days up to ' || $date || '.' END,
  missing_orders_note($date, true)
]) AS note;
