/*
title: What they buy instead
description: >-
  What do the customers who stopped buying a product, brand, category or department, or in a store, buy instead? The report shows what
  they buy more often than before, against what similar customers do.
example: --department PRODUCE
position: 26
parameters:
  - {name: product, type: text, description: the customers who stopped buying this product ID}
  - {name: brand, type: text, description: the customers who stopped buying this brand}
  - {name: category, type: text, description: the customers who stopped buying this category}
  - {name: department, type: text, description: the customers who stopped buying this department}
  - {name: store, type: text, description: the customers who stopped buying in this store}
  - name: by
    type: choice
    description: what the rows are
    values: [product, brand, category, department, store]
    default: the kind of thing that was given
    value: coalesce(focus_dimension(), 'product')
  - {name: to, type: date, description: the last day of the period, default: yesterday, value: $today - 1, max: $today}
  - name: from
    type: date
    description: the first day of the period
    default: 4, 13, 26 or 52 weeks, by how often customers order
    value: $to + 1 - fitting_days(2, 2, $to)
    min: $to - 3652
    max: $to
  - {name: rows, type: integer, description: the number of rows, value: 20, min: 1, max: 200}
columns:
  - {name: product, title: ID, type: text, identifies: product}
  - {name: product_name, title: Product, type: text, main: true}
  - {name: brand, title: Brand, type: text, main: true, identifies: brand}
  - {name: category, title: Category, type: text, main: true, identifies: category}
  - {name: department, title: Department, type: text, main: true, identifies: department}
  - {name: store, title: Store, type: text, main: true, identifies: store}
  - {name: customers, title: Buy it more often, type: count, main: true}
  - {name: where, title: Rule, type: where}
  - {name: share, title: of all who stopped, type: share}
  - {name: share_others, title: of similar customers, type: share}
  - {name: status, title: Evidence, type: text, main: true}
  - {name: net_sales_change, title: They spend more, type: money}
chart: {kind: bar, labels: {{.by}}{{if eq .by "product"}}_name{{end}}, values: [customers, net_sales_change]}
*/

CREATE TABLE report_errors AS
SELECT 'product' AS field, 'say what the customers stopped buying: give a product, brand, category, department or store' AS reason WHERE NOT has_focus();

CREATE VIEW purchases AS FROM item_purchases WHERE day BETWEEN previous_from() AND $to;

-- The customers of the period before. The ones who have stopped bought the focus then, but not in this period.
CREATE VIEW earlier_customers AS
WITH focus_days AS (SELECT customer_id, min(day) < $from AS had_focus, max(day) < $from AS stopped FROM purchases WHERE in_focus GROUP BY customer_id),
active AS (
  SELECT customer_id, max(day) >= $from AS still_orders FROM valid_orders WHERE day BETWEEN previous_from() AND $to
  GROUP BY customer_id HAVING min(day) < $from
)
SELECT customer_id, still_orders, coalesce(had_focus, false) AS had_focus, coalesce(stopped, false) AS stopped
FROM active LEFT JOIN focus_days USING (customer_id) WHERE is_customer(customer_id);

CREATE TABLE node_groups AS SELECT still_orders, had_focus, stopped, count(*) AS customers FROM earlier_customers GROUP BY ALL;

CREATE TABLE group_sizes AS
SELECT coalesce(sum(customers) FILTER (had_focus), 0) AS earlier, coalesce(sum(customers) FILTER (stopped), 0) AS all_stopped,
  coalesce(sum(customers) FILTER (stopped AND still_orders), 0) AS still_ordering,
  -- A sample of 25,000 to 50,000 other customers is enough to compare with.
  CAST(1 + coalesce(sum(customers) FILTER (still_orders AND NOT stopped), 0) // 50000 AS UBIGINT) AS sampling
FROM node_groups;

-- A customer buys more of an item if it is on more shopping days than before, apart from the focus itself. Customers are
-- similar if they buy more of about as many items: 0, 1 to 2, 3 to 6, and so on. The rows without an item count each class.
CREATE TABLE node_changes AS
WITH compared AS MATERIALIZED (
  SELECT customer_id, stopped FROM earlier_customers CROSS JOIN group_sizes
  WHERE still_orders AND still_ordering > 0 AND (stopped OR hash(customer_id) % sampling = 0)
),
by_day AS (
  SELECT customer_id, item, CASE WHEN day >= $from THEN 1 ELSE -1 END AS sign, sum(net_sales) AS net_sales, bool_and(in_focus) AS only_focus
  FROM purchases SEMI JOIN compared USING (customer_id) WHERE item <> '' GROUP BY customer_id, item, day
),
changes AS MATERIALIZED (
  SELECT customer_id, item, sum(sign) > 0 AS more, sum(sign * net_sales) AS net_sales FROM by_day
  GROUP BY customer_id, item HAVING sum(sign) <> 0 AND bool_or(NOT only_focus AND sign = 1) >= more
),
classes AS MATERIALIZED (
  SELECT customer_id, stopped, CAST(floor(log2(1 + coalesce(items, 0))) AS TINYINT) AS class
  FROM compared LEFT JOIN (SELECT customer_id, count(*) AS items FROM changes WHERE more GROUP BY customer_id) USING (customer_id)
)
SELECT item, class, stopped, count(*) FILTER (more) AS more, count(*) FILTER (NOT more) AS less, sum(net_sales) FILTER (more) AS net_sales
FROM changes JOIN classes USING (customer_id) GROUP BY ALL
UNION ALL SELECT NULL, class, stopped, count(*), NULL, NULL FROM classes GROUP BY ALL;

-- The natural alternatives to a product or brand are the products or brands of the same categories.
CREATE VIEW alternatives AS
SELECT CASE $by WHEN 'product' THEN product_id ELSE brand END AS item FROM products
WHERE $by IN ('product', 'brand') AND item IS NOT NULL
  AND category IN (SELECT category FROM products WHERE coalesce($product, $brand) IS NOT NULL AND line_in_focus(product_id, department));

-- An item is a clear replacement if it passes two tests. The customers who stopped must buy more of it more often than similar
-- customers do; this rules out bestsellers and seasons. And their ratio of more to less must exceed the others' ratio;
-- this rules out what they have always liked, such as litter for the buyers of a cat food. Unrelated items need stronger
-- evidence. An alternative that five customers buy more of is also listed if chance may explain it.
CREATE TABLE replacements AS
WITH class_sizes AS (
  SELECT class, coalesce(sum(more) FILTER (stopped), 0) AS ours, coalesce(sum(more) FILTER (NOT stopped), 0) AS others
  FROM node_changes WHERE item IS NULL GROUP BY class
),
counts AS (
  SELECT item, sum(more) FILTER (stopped) AS customers, sum(less) FILTER (stopped) AS fewer, sum(net_sales) FILTER (stopped) AS net_sales,
    coalesce(sum(more) FILTER (NOT stopped), 0) AS others_more, coalesce(sum(less) FILTER (NOT stopped), 0) AS others_fewer,
    -- How many would buy more if stopping made no difference, and if they were like the others of their class.
    sum(CAST(more * ours / (ours + others) AS DECIMAL(18, 8))) AS pooled,
    sum(CAST(CASE WHEN others = 0 THEN more WHEN stopped THEN 0 ELSE more * ours / others END AS DECIMAL(18, 8))) AS expected
  FROM node_changes JOIN class_sizes USING (class) WHERE item IS NOT NULL GROUP BY item HAVING customers > 0
),
scored AS (
  SELECT *, $by = 'store' AND $store IS NOT NULL OR item IN (FROM alternatives) AS related,
    binomial_z(customers, customers + others_more, pooled / (customers + others_more)) AS z_similar,
    binomial_z(customers, customers + fewer, (others_more + 1) / (others_more + others_fewer + 2)) AS z_ratio
  FROM counts WHERE history_covers(previous_from())
)
SELECT *, z_similar > z_limit(CASE WHEN related THEN related_items ELSE 10 * items END) AND z_ratio > z_limit(1) AS clear
FROM scored CROSS JOIN (SELECT count(*) AS items, count(*) FILTER (related) AS related_items FROM scored)
WHERE clear OR related AND customers >= 5 AND z_similar > 1 AND z_ratio > 0;

CREATE TABLE report_rows AS
SELECT {{if eq .by "product"}}nullif(item, '') AS product, name_of_product(item) AS product_name{{else}}nullif(item, '') AS {{.by}}{{end}},
  customers,
  'orders' || focus_filter() || previous_period() || '.days() > 0 && orders' || focus_filter() || this_period() || '.days() == 0 && '
    || item_orders(item) || this_period() || '.days() > ' || item_orders(item) || previous_period() || '.days()' AS "where",
  customers / still_ordering AS share, expected / still_ordering AS share_others,
  CASE WHEN clear THEN 'beyond chance' ELSE 'may be chance' END AS status, net_sales AS net_sales_change
FROM replacements CROSS JOIN group_sizes ORDER BY clear DESC, CASE WHEN clear THEN customers - expected ELSE z_similar END DESC, item LIMIT $rows;

CREATE TABLE report_notes AS
FROM focus_notes UNION ALL
SELECT unnest([
  CASE WHEN history_covers(previous_from()) THEN
    'Of ' || earlier || ' customers of ' || focus_name() || ' from ' || previous_from() || ' to ' || ($from - 1) || ', ' || all_stopped
    || ' stopped: they did not buy it from ' || $from || ' to ' || $to || '. Of these, ' || (all_stopped - still_ordering)
    || ' placed no order at all. The table is about the other ' || still_ordering || '.' END,
  CASE WHEN history_covers(previous_from()) AND still_ordering > 0 AND NOT EXISTS (FROM replacements WHERE clear) THEN
    'No ' || $by || ' replaces it more clearly than chance explains.' END,
  late_history_note(), short_period_note(), missing_orders_note($to, true), catalogue_note()
])
FROM group_sizes;
