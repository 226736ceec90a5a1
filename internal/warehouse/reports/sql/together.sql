/*
title: What is bought together
description: >-
  Pairs of departments, categories, brands or products that are in one order more often than chance explains, or what is bought with
  one of them. Those with the most orders beyond chance come first.
position: 24
parameters:
  - {name: product, type: text, description: show what is bought with this product ID}
  - {name: brand, type: text, description: show what is bought with this brand}
  - {name: category, type: text, description: show what is bought with this category}
  - {name: department, type: text, description: show what is bought with this department}
  - {name: store, type: text, description: only the orders of this store}
  - name: by
    type: choice
    description: what the pairs consist of
    values: [department, product, brand, category]
    default: the kind of thing that was given, else department
    value: coalesce(nullif(focus_dimension(), 'store'), 'department')
  - {name: date, type: date, description: the last day, default: yesterday, value: $today - 1, max: $today}
  - name: weeks
    type: integer
    description: the number of weeks
    default: 4 for all pairs, 26 for what is bought with one thing
    value: CASE WHEN has_line_focus() THEN 26 ELSE 4 END
    min: 1
    max: 53
  - {name: rows, type: integer, description: the number of pairs, value: 20, min: 1, max: 200}
columns: # {{$focus := or .product .brand .category .department}}{{$products := eq .by "product"}}
{{- if $products}}
  - {name: first, title: ID, type: text, identifies: product}
  - {name: first_name, title: Who buys, type: text, main: true}
  - {name: second, title: ID, type: text, identifies: product}
  - {name: second_name, title: also buys, type: text, main: true}
  - {name: product, title: ID, type: text, identifies: product}
  - {name: product_name, title: Also bought, type: text, main: true}
{{- else}}
  - {name: first, title: Who buys, type: text, main: true, identifies: {{.by}}}
  - {name: second, title: also buys, type: text, main: true, identifies: {{.by}}}
  - {name: {{.by}}, title: Also bought, type: text, main: true, identifies: {{.by}}}
{{- end}}
  - {name: orders, title: Orders with both, type: count}
  - {name: support, title: of all, type: share}
  - {name: confidence, title: of those with the first, type: share, main: {{$focus}}}
  - {name: lift, title: Times chance, type: number, main: true}
  - {name: without_second, title: Customers without the second, type: count}
  - {name: where, title: Rule, type: where}
{{- if $focus}}
chart: {kind: bar, labels: {{.by}}{{if $products}}_name{{end}}, values: [confidence, lift, orders]}
{{- end}}
gauges: {row: first, column: second, values: [orders, lift]}
*/

CREATE MACRO first_day() AS $date - 7 * $weeks + 1;

-- With a focus, every pair has the focus as its first part.
CREATE VIEW period_lines AS
SELECT *, has_line_focus() AND line_in_focus(product_id, department) AS in_focus
FROM item_lines WHERE day BETWEEN first_day() AND $date AND store_in_focus(store_id);

-- A returned product has a negative amount, and is not bought with anything. Line items without a product ID differ by department.
CREATE VIEW basket_lines AS
SELECT order_key AS basket, hash(customer_id) AS buyer, hash(product_id, department) AS product, item, in_focus
FROM period_lines WHERE amount >= 0;

CREATE TABLE node_items AS
SELECT item, count(DISTINCT basket) AS orders FROM basket_lines
WHERE item <> '' {{if $focus}}AND NOT in_focus AND basket IN (SELECT basket FROM basket_lines WHERE in_focus){{end}}
GROUP BY item;

-- The pairs of the 500 most frequent items are counted. Their places begin with 1; the focus has place 0.
CREATE TABLE paired AS
SELECT item, CAST(row_number() OVER (ORDER BY orders DESC, item) AS SMALLINT) AS place
FROM (SELECT item, sum(orders) AS orders FROM node_items GROUP BY item ORDER BY orders DESC, item LIMIT 500);

-- The rows with a size count the orders of that size: the orders with the place a, or all. The size is the number of different
-- products; above 8 it is rounded, in four steps for each doubling. The other rows count the pair of a and b.
CREATE TABLE node_counts AS
WITH placed AS MATERIALIZED (
  SELECT basket, buyer, product, CASE WHEN in_focus THEN 0 ELSE place END AS place FROM basket_lines LEFT JOIN paired USING (item)
),
sizes AS MATERIALIZED (
  SELECT basket, CAST(round(pow(2, round(4 * log2(count(DISTINCT product))) / 4)) AS INTEGER) AS size FROM placed GROUP BY basket
),
contents AS MATERIALIZED (SELECT DISTINCT basket, buyer, place FROM placed WHERE place IS NOT NULL)
SELECT x.place AS a, y.place AS b, NULL AS size, count(*) AS orders, count(DISTINCT x.buyer) AS buyers
FROM contents x JOIN contents y USING (basket) WHERE x.place < y.place {{if $focus}}AND x.place = 0{{end}} GROUP BY a, b
UNION ALL SELECT place, NULL, size, count(*), NULL FROM contents JOIN sizes USING (basket) GROUP BY place, size
UNION ALL SELECT NULL, NULL, size, count(*), NULL FROM sizes GROUP BY size;

-- The share of the orders of one size that have two unrelated items, if the shares a and b have each. This is less than a * b,
-- because a product that is the one item cannot be the other; for the size 1 it is 0. One product is not the first item with the
-- probability (1 - a) ^ (1 / size). That gives the share of orders with neither item, and so the share with both.
CREATE MACRO share_with_both(a, b, size) AS a + b - 1 + pow(greatest(0, pow(1 - a, 1 / size) + pow(1 - b, 1 / size) - 1), size);

-- The pairs that more orders have than chance explains.
--
-- Large orders have a bit of everything, so that any two products seem to attract each other; in small orders they seem to
-- repel each other. Hence chance is computed among orders of the same size, then added up. Where that is less than among all
-- orders, the latter counts: a real pair crowds its size, which makes the other items there look related. A few customers who
-- always buy the same are no rule either: the number of customers decides how sure a pair is.
CREATE TABLE strong_pairs AS
WITH sized AS (SELECT a AS place, size, sum(orders) AS orders FROM node_counts WHERE size IS NOT NULL GROUP BY ALL),
alone AS (SELECT place, sum(orders) AS orders FROM sized GROUP BY place),
-- Small orders have room for fewer pairs than independent items would form.
room AS (
  SELECT least(1, sum(orders * size * (size - 1)) / sum(orders * size) * sum(orders) / sum(orders * size)) AS for_pairs FROM sized WHERE place IS NULL
),
bound AS (
  SELECT z_limit({{if $focus}}count(DISTINCT item)) AS z FROM node_items{{else}}count(*) * (count(*) - 1) // 2) AS z FROM paired{{end}}
),
counted AS (
  SELECT a, b, sum(orders) AS together, sum(orders) * lower_share(sum(buyers), z) AS at_least
  FROM node_counts CROSS JOIN bound WHERE b IS NOT NULL GROUP BY a, b, z
),
candidates AS (
  SELECT counted.*, x.orders AS with_a, y.orders AS with_b, every.orders AS all_orders, with_a * with_b / all_orders * for_pairs AS among_all
  FROM counted CROSS JOIN room JOIN alone x ON x.place = a JOIN alone y ON y.place = b JOIN alone every ON every.place IS NULL
  WHERE at_least > among_all
),
alike AS (
  SELECT a, b, sum(CAST(every.orders * share_with_both(x.orders / every.orders, y.orders / every.orders, x.size) AS DECIMAL(18, 8))) AS among_alike
  FROM candidates JOIN sized x ON x.place = a JOIN sized y ON y.place = b AND y.size = x.size JOIN sized every ON every.place IS NULL AND every.size = x.size
  GROUP BY a, b
)
-- The first of a pair is the focus, or else the item with fewer orders.
SELECT a = 0 OR with_a <= with_b AS a_first, CASE WHEN a_first THEN x.item ELSE y.item END AS first, CASE WHEN a_first THEN y.item ELSE x.item END AS second,
  together AS orders, together / all_orders AS support, together / CASE WHEN a_first THEN with_a ELSE with_b END AS confidence,
  greatest(among_all, among_alike) AS expected
FROM candidates JOIN alike USING (a, b) LEFT JOIN paired x ON x.place = a JOIN paired y ON y.place = b WHERE at_least > expected;

CREATE TABLE shown AS FROM strong_pairs ORDER BY orders - expected DESC, first, second LIMIT $rows;

-- The customers with the first and without the second. As in their expression, returned products count, too.
CREATE TABLE node_without AS
WITH bought AS MATERIALIZED (
  SELECT customer_id, item, bool_or(in_focus) AS in_focus FROM period_lines
  WHERE in_focus OR item IN (SELECT first FROM shown UNION SELECT second FROM shown) GROUP BY customer_id, item
),
with_first AS (
{{- if $focus}}
  SELECT customer_id, first, second FROM (SELECT DISTINCT customer_id FROM bought WHERE in_focus) CROSS JOIN shown
{{- else}}
  SELECT customer_id, first, second FROM bought JOIN shown ON first = item
{{- end}}
)
SELECT first, second, count(*) AS customers FROM with_first w ANTI JOIN bought b ON b.customer_id = w.customer_id AND b.item = w.second
WHERE is_customer(customer_id) GROUP BY first, second;

CREATE MACRO days_with(filters) AS filters || orders_filter('store', $store) || days_filter(first_day(), $date) || '.days()';

CREATE TABLE report_rows AS
SELECT
{{- if $focus}}
  second AS {{.by}}, {{if $products}}name_of_product(second) AS product_name,{{end}}
{{- else if $products}}
  first, name_of_product(first) AS first_name, second, name_of_product(second) AS second_name,
{{- else}}
  first, second,
{{- end}}
  orders, support, confidence, orders / expected AS lift,
  (SELECT coalesce(sum(customers), 0) FROM node_without w WHERE w.first IS NOT DISTINCT FROM shown.first AND w.second = shown.second) AS without_second,
  {{if $focus}}'orders' || focus_filter() || days_filter(first_day(), $date) || '.days()'{{else}}days_with(item_orders(first)){{end}}
    || ' > 0 && ' || days_with(item_orders(second)) || ' == 0' AS "where"
FROM shown ORDER BY orders - expected DESC, first, second;

CREATE TABLE report_notes AS
FROM focus_notes UNION ALL
SELECT 'Orders from ' || first_day() || ' to ' || $date || ': ' ||
{{- if $focus}}
  CASE count(*) WHEN 1 THEN 'one ' || $by || ' is' ELSE count(*) || ' ' || plural_of_by() || ' are' END
  || ' in the ' || (SELECT coalesce(sum(orders), 0) FROM node_counts WHERE a = 0 AND b IS NULL) || ' orders with ' || focus_name()
{{- else}}
  CASE count(*) WHEN 1 THEN 'one pair of ' || plural_of_by() || ' is' ELSE count(*) || ' pairs of ' || plural_of_by() || ' are' END || ' together'
{{- end}}
  || ' more often than chance explains.' || CASE WHEN count(*) = 0 AND $weeks < 52 THEN ' More weeks may show some.' ELSE '' END
FROM strong_pairs
UNION ALL SELECT catalogue_note();
