/*
title: What rises and falls
description: >-
  Departments, categories, brands or products in four weeks, against the four weeks before and the same weeks of last year.
  Those that gained or lost the most money come first.
position: 20
parameters:
  - {name: by, type: choice, description: what the rows are, values: [department, product, brand, category]}
  - {name: date, type: date, description: the last day of the four weeks, default: yesterday, value: $today - 1, max: $today}
  - name: year_ago
    type: date
    description: the last day of the four weeks of last year; change it for holidays that move
    default: 364 days before the date, the same day of the week
    value: $date - 364
    max: $date - 56
  - {name: rows, type: integer, description: the number of rows, value: 20, min: 1, max: 200}
columns:
  - {name: product, title: ID, type: text, identifies: product}
  - {name: product_name, title: Product, type: text, main: true}
  - {name: department, title: Department, type: text, main: {{ne .by "product"}}}
  - {name: brand, title: Brand, type: text, main: true}
  - {name: category, title: Category, type: text, main: true}
  - {name: spend, title: Net sales, type: money, main: true}
  - {name: spend_change, title: Change, type: money, main: true}
  - {name: spend_change_year, title: Change in a year, type: money, optional: true}
  - {name: orders, title: Orders, type: count}
  - {name: orders_change, title: Change, type: count}
  - {name: customers, title: Customers, type: count}
  - {name: customers_change, title: Change, type: count}
  - {name: status, title: Status, type: text}
  - {name: causes, title: Stopped or started, type: count}
  - {name: causes_spend, title: Their net sales, type: money}
  - {name: where, title: Rule, type: where}
chart: {kind: bar, labels: {{.by}}{{if eq .by "product"}}_name{{end}}, values: [spend_change, spend, orders_change, customers_change]}
gauges: {row: department, values: [spend, spend_change, spend_change_year]}
*/

-- The periods are 0 (these four weeks), 1 (the four weeks before) and 2 (last year).
CREATE MACRO period_of(day) AS CASE WHEN day > $date - 28 THEN 0 WHEN day > $date - 56 THEN 1 ELSE 2 END;
CREATE MACRO period_end(period) AS CASE period WHEN 0 THEN $date WHEN 1 THEN $date - 28 ELSE $year_ago END;
CREATE MACRO period_text(period) AS (period_end(period) - 27) || ' to ' || period_end(period);

-- Two plain ranges of days let DuckDB skip the files between them.
CREATE VIEW trend_orders AS
SELECT *, period_of(day) AS period FROM (
  FROM valid_orders WHERE day BETWEEN $date - 55 AND $date UNION ALL FROM valid_orders WHERE day BETWEEN $year_ago - 27 AND $year_ago
);
CREATE VIEW trend_lines AS
SELECT *, period_of(day) AS period FROM (
  FROM item_lines WHERE day BETWEEN $date - 55 AND $date UNION ALL FROM item_lines WHERE day BETWEEN $year_ago - 27 AND $year_ago
);

CREATE TABLE node_weeks AS SELECT DISTINCT period, (period_end(period) - day) // 7 AS week FROM trend_orders;

-- A period is compared only if its first week has orders. Otherwise the history may begin within it,
-- and a comparison would show a rise that there was not.
CREATE TABLE compared AS
SELECT count(*) FILTER (period = 1) > 0 AS with_before, count(*) FILTER (period = 2) > 0 AS with_year FROM node_weeks WHERE week = 3;

-- The first pass finds the rows with the largest change, or with the largest spend if nothing is compared.
CREATE TABLE node_changes AS
SELECT item, sum(CASE WHEN period = 0 THEN net_sales WHEN period = 1 AND with_before THEN -net_sales ELSE 0 END) AS change
FROM trend_lines CROSS JOIN compared GROUP BY item;

CREATE TABLE shown AS
SELECT item, CASE WHEN with_before THEN abs(sum(change)) ELSE sum(change) END AS size
FROM node_changes CROSS JOIN compared GROUP BY item, with_before ORDER BY size DESC, item LIMIT $rows;

-- The second pass adds up each buyer, then all of them. Guests count in spend and orders, but are no customers.
CREATE TABLE node_sums AS
WITH by_order AS (
  SELECT 'item' AS kind, item, customer_id, period, sum(net_sales) AS spend FROM trend_lines SEMI JOIN shown USING (item)
  GROUP BY item, customer_id, period, order_key
  UNION ALL SELECT 'all', '', customer_id, period, net_sales FROM trend_orders
),
by_buyer AS (
  SELECT kind, item, customer_id,
    sum(spend) FILTER (period = 0) AS now, sum(spend) FILTER (period = 1) AS before, sum(spend) FILTER (period = 2) AS year,
    count(*) FILTER (period = 0) AS orders_now, count(*) FILTER (period = 1) AS orders_before, count(*) FILTER (period = 2) AS orders_year
  FROM by_order GROUP BY kind, item, customer_id
)
SELECT kind, item, is_customer(customer_id) AS are_customers, orders_now > 0 AS buy_now, orders_before > 0 AS bought_before, count(*) AS buyers,
  sum(now) AS now, sum(before) AS before, sum(year) AS year,
  CAST(sum(orders_now) AS BIGINT) AS orders_now, CAST(sum(orders_before) AS BIGINT) AS orders_before, CAST(sum(orders_year) AS BIGINT) AS orders_year
FROM by_buyer GROUP BY ALL;

CREATE TABLE node_departments AS
SELECT item, department, count(*) AS lines FROM item_lines
WHERE day BETWEEN $date - 55 AND $date AND item IN (SELECT item FROM shown) GROUP BY ALL;

CREATE MACRO total(value, condition) AS coalesce(sum(value) FILTER (condition), 0);

CREATE TABLE report_rows AS
WITH sums AS (
  SELECT kind, item, total(now, true) AS spend, total(now, true) - total(before, true) AS change, total(year, true) AS spend_year,
    sum(orders_now) AS orders, sum(orders_before) AS orders_then, sum(orders_year) > 0 AS sold_last_year,
    total(buyers, are_customers AND buy_now) AS customers, total(buyers, are_customers AND bought_before) AS customers_then,
    total(buyers, are_customers AND bought_before AND NOT buy_now) AS stopped, total(before, are_customers AND NOT buy_now) AS stopped_spend,
    total(buyers, are_customers AND buy_now AND NOT bought_before) AS started, total(now, are_customers AND NOT bought_before) AS started_spend
  FROM node_sums GROUP BY kind, item
),
described AS (
  SELECT *, CASE WHEN kind = 'all' THEN 'all' WHEN item = '' THEN 'no ' || $by END AS label,
    CASE WHEN kind = 'item' AND with_before THEN nullif(CASE WHEN change < 0 THEN stopped ELSE started END, 0) END AS causes,
    item_orders(item) || days_filter($date - 27, $date) || '.days()' AS days_now,
    item_orders(item) || days_filter($date - 55, $date - 28) || '.days()' AS days_before
  FROM sums CROSS JOIN compared LEFT JOIN shown USING (item)
)
SELECT
{{- if eq .by "product"}}
  nullif(item, '') AS product, coalesce(label, name_of_product(item)) AS product_name,
  (SELECT nullif(department, '') FROM node_departments d WHERE d.item = described.item AND kind = 'item'
    GROUP BY department ORDER BY sum(lines) DESC, department LIMIT 1) AS department,
{{- else}}
  coalesce(label, item) AS {{.by}},
{{- end}}
  spend, CASE WHEN with_before THEN change END AS spend_change, CASE WHEN with_year THEN spend - spend_year END AS spend_change_year,
  orders, CASE WHEN with_before THEN orders - orders_then END AS orders_change,
  customers, CASE WHEN with_before THEN customers - customers_then END AS customers_change,
  CASE WHEN NOT with_before THEN NULL
    WHEN orders = 0 AND orders_then > 0 THEN 'gone'
    WHEN orders > 0 AND orders_then = 0 THEN CASE WHEN sold_last_year THEN 'back' ELSE 'new' END END AS status,
  causes, CASE WHEN causes IS NULL THEN NULL WHEN change < 0 THEN -stopped_spend ELSE started_spend END AS causes_spend,
  CASE WHEN causes IS NULL THEN NULL WHEN change < 0 THEN days_before || ' > 0 && ' || days_now || ' == 0'
    ELSE days_now || ' > 0 && ' || days_before || ' == 0' END AS "where"
FROM described ORDER BY kind <> 'all', size DESC, item;

-- The days before which people buy more, as far as a rule gives them. Easter follows the algorithm of
-- Meeus, Jones and Butcher, and Black Friday is the day after the fourth Thursday of November.
CREATE VIEW holidays AS
WITH years AS (
  SELECT CAST(range AS INTEGER) AS y, y % 19 AS a, y // 100 AS b, y % 100 AS c,
    (19 * a + b - b // 4 - (b - (b + 8) // 25 + 1) // 3 + 15) % 30 AS h, (32 + 2 * (b % 4) + 2 * (c // 4) - h - c % 4) % 7 AS l
  FROM range(year($year_ago - 27), year($date) + 1)
)
SELECT 1 AS position, 'Easter Sunday' AS name, make_date(y, 3, 22) + (h + l - 7 * ((a + 11 * h + 22 * l) // 451)) AS day FROM years
UNION ALL SELECT 2, 'Black Friday', make_date(y, 11, 23) + CAST((12 - isodow(make_date(y, 11, 23))) % 7 AS INTEGER) FROM years
UNION ALL SELECT 3, 'Christmas Eve', make_date(y, 12, 24) FROM years;

-- The notes say what is compared, and what would mislead: weeks without orders, and holidays of only one period.
CREATE TABLE report_notes AS
WITH empty_weeks AS (
  SELECT period_end(period) - 7 * week AS last_day, last_day + CAST(7 * row_number() OVER (ORDER BY last_day DESC) AS INTEGER) AS run
  FROM (VALUES (0), (1), (2)) p(period) CROSS JOIN (VALUES (0), (1), (2), (3)) w(week) CROSS JOIN compared ANTI JOIN node_weeks USING (period, week)
  WHERE CASE period WHEN 1 THEN with_before WHEN 2 THEN with_year ELSE true END
),
holiday_days AS (
  SELECT position, name, max(day) FILTER (day BETWEEN $date - 27 AND $date) AS now, max(day) FILTER (day BETWEEN $year_ago - 27 AND $year_ago) AS last_year
  FROM holidays GROUP BY position, name
),
notes(topic, position, note) AS (
  SELECT 1, 0, period_text(0) || coalesce(', compared with ' || nullif(concat_ws(' and with ',
    CASE WHEN with_before THEN 'the four weeks before' END, CASE WHEN with_year THEN period_text(2) END), ''), '') || '.'
  FROM compared
  UNION ALL SELECT 2, 0, 'The history begins too late to compare with ' || nullif(concat_ws(' or with ',
    CASE WHEN NOT with_before THEN 'the four weeks before' END, CASE WHEN NOT with_year THEN period_text(2) END), '') || '.'
  FROM compared
  UNION ALL SELECT 3, $date - max(last_day), 'There are no orders from ' || (min(last_day) - 6) || ' to ' || max(last_day) || '.'
  FROM empty_weeks GROUP BY run
  UNION ALL SELECT 4, position, name || ' (' || coalesce(now, last_year) || ') is in '
    || CASE WHEN now IS NULL THEN 'the four weeks of last year, but not in these' ELSE 'these four weeks, but not in the same weeks of last year' END
    || '. Set year_ago to compare other weeks.'
  FROM holiday_days CROSS JOIN compared WHERE with_year AND (now IS NULL) <> (last_year IS NULL)
  UNION ALL SELECT 5, 0, catalogue_note()
)
SELECT note FROM notes ORDER BY topic, position;
