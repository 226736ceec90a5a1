/*
title: Customers won and lost
description: >-
  Which store, product, brand, category or department wins or loses customers? The report compares its buyers in a period with those in
  the period before, and shows how many bought it again. The clearest gains and losses come first.
position: 22
parameters:
  - {name: product, type: text, description: only this product ID}
  - {name: brand, type: text, description: only this brand}
  - {name: category, type: text, description: only this category}
  - {name: department, type: text, description: only this department}
  - {name: store, type: text, description: only this store}
  - name: by
    type: choice
    description: what the rows are
    values: [store, product, brand, category, department]
    default: the kind of thing that was given, else store
    value: coalesce(focus_dimension(), 'store')
  - {name: to, type: date, description: the last day of the period, default: yesterday, value: $today - 1, max: $today}
  - name: from
    type: date
    description: the first day of the period
    default: 4, 13, 26 or 52 weeks, by how often customers order
    value: $to + 1 - fitting_days(2, 2, $to)
    min: $to - 3652
    max: $to
  - {name: rows, type: integer, description: the number of rows, value: 20, min: 1, max: 1000}
columns:
  - {name: product, title: ID, type: text, identifies: product}
  - {name: product_name, title: Product, type: text, main: true}
  - {name: brand, title: Brand, type: text, main: true, identifies: brand}
  - {name: category, title: Category, type: text, main: true, identifies: category}
  - {name: department, title: Department, type: text, main: true, identifies: department}
  - {name: store, title: Store, type: text, main: true, identifies: store}
  - {name: customers, title: Customers, type: count}
  - {name: where, title: Rule, type: where}
  - {name: customers_before, title: Before, type: count, compares: customers}
  - {name: where_before, title: Rule for before, type: where}
  - {name: won, title: Won, type: count, main: true}
  - {name: where_won, title: Rule for won, type: where}
  - {name: kept, title: Kept, type: count}
  - {name: where_kept, title: Rule for kept, type: where}
  - {name: lost, title: Lost, type: count, main: true}
  - {name: where_lost, title: Rule for lost, type: where}
  - {name: retention, title: Retention, type: share}
  - {name: status, title: Beyond chance, type: text}
  - {name: repeat_customers, title: Bought again, type: count}
  - {name: where_repeat, title: Rule for bought again, type: where}
  - {name: repeat_rate, title: Repeat rate, type: share}
chart: {kind: bar, labels: {{.by}}{{if eq .by "product"}}_name{{end}}, values: [lost, won, kept, retention, repeat_rate, customers]}
*/

CREATE TABLE node_buyers AS
WITH by_buyer AS (
  SELECT item, customer_id, min(day) < $from AS before, max(day) >= $from AS now, min(day) FILTER (day >= $from) < max(day) AS again
  FROM item_purchases WHERE in_focus AND day BETWEEN previous_from() AND $to GROUP BY item, customer_id
)
SELECT item, count(*) FILTER (now AND NOT before) AS won, count(*) FILTER (now AND before) AS kept, count(*) FILTER (NOT now) AS lost,
  count(*) FILTER (again) AS again
FROM by_buyer WHERE is_customer(customer_id) GROUP BY item;

CREATE TABLE buyer_sums AS
SELECT item, CAST(sum(COLUMNS('won|kept|lost|again')) AS INTEGER) FROM node_buyers GROUP BY item;

-- If nothing has changed, a customer is as likely to be won as to be lost (McNemar's test). The rows that differ
-- from that come first, by their change; the others follow by size.
CREATE TABLE shown AS
WITH tested AS (
  SELECT *, compared AND abs(binomial_z(won, won + lost, 0.5)) > z AS clear
  FROM buyer_sums CROSS JOIN (SELECT z_limit(2 * count(*)) AS z FROM buyer_sums) CROSS JOIN (SELECT history_covers(previous_from()) AS compared)
)
SELECT *, CASE WHEN clear THEN abs(won - lost) ELSE 0 END AS change, won + kept + CASE WHEN compared THEN lost ELSE 0 END AS size
FROM tested WHERE size > 0 ORDER BY change DESC, size DESC, item LIMIT $rows;

CREATE TABLE report_rows AS
WITH described AS (
  SELECT *, 'orders' || focus_filter_with($by, item) || this_period() || '.days()' AS days_now,
    CASE WHEN compared THEN 'orders' || focus_filter_with($by, item) || previous_period() || '.days()' END AS days_before
  FROM shown
)
SELECT {{if eq .by "product"}}nullif(item, '') AS product, name_of_product(item) AS product_name{{else}}nullif(item, '') AS {{.by}}{{end}},
  won + kept AS customers, days_now || ' > 0' AS "where",
  CASE WHEN compared THEN kept + lost END AS customers_before, days_before || ' > 0' AS where_before,
  CASE WHEN compared THEN won END AS won, days_now || ' > 0 && ' || days_before || ' == 0' AS where_won,
  CASE WHEN compared THEN kept END AS kept, days_now || ' > 0 && ' || days_before || ' > 0' AS where_kept,
  CASE WHEN compared THEN lost END AS lost, days_now || ' == 0 && ' || days_before || ' > 0' AS where_lost,
  CASE WHEN compared THEN kept / (kept + lost) END AS retention,
  CASE WHEN clear THEN CASE WHEN won > lost THEN 'gains' ELSE 'loses' END END AS status,
  again AS repeat_customers, days_now || ' > 1' AS where_repeat, again / (won + kept) AS repeat_rate
FROM described ORDER BY change DESC, size DESC, item;

CREATE TABLE report_notes AS
FROM focus_notes UNION ALL
SELECT unnest([
  $from || ' to ' || $to || CASE WHEN history_covers(previous_from())
    THEN ', compared with the ' || ($to - $from + 1) || ' days before. Won customers bought only in this period, lost ones only in the one before.'
    ELSE '.' END || ' The repeat rate is the share who bought on at least two days of this period.',
  CASE WHEN $to - $from < 363 AND EXISTS (FROM shown WHERE clear) THEN 'Gains and losses may be seasonal.' END,
  late_history_note(), short_period_note(), missing_orders_note($to, true), catalogue_note(),
  (SELECT 'The table has ' || $rows || ' of ' || count(*) || ' ' || plural_of_by() || '.' FROM buyer_sums
    WHERE won + kept > 0 OR history_covers(previous_from()) HAVING count(*) > $rows)
]);
