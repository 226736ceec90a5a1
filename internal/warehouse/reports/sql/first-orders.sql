/*
title: First orders
description: >-
  Which first purchases bring customers who return? The report groups new customers by what their first order had, or by its store, and
  compares how many ordered again with all new customers.
position: 28
parameters:
  - {name: product, type: text, description: only first orders with this product ID}
  - {name: brand, type: text, description: only first orders with this brand}
  - {name: category, type: text, description: only first orders with this category}
  - {name: department, type: text, description: only first orders with this department}
  - {name: store, type: text, description: only first orders in this store}
  - name: by
    type: choice
    description: what the rows are
    values: [department, product, brand, category, store]
    default: the kind of thing that was given, else department
    value: coalesce(focus_dimension(), 'department')
  - name: days
    type: integer
    description: the days within which a customer must order again
    default: 28, 91, 182 or 364, by how often customers order
    value: fitting_days(1, 3, last_full_day())
    min: 1
    max: 730
  - name: to
    type: date
    description: the last day of the first orders
    default: the last day whose customers have had the time to return
    value: last_full_day() - $days
    max: $today - 1 - $days
  - name: from
    type: date
    description: the first day of the first orders
    default: a year before the last day, but not at the start of the history, when all customers look new
    value: (SELECT least($to, greatest($to - 363, first_day + CASE WHEN first_day + $days < $to THEN $days ELSE 0 END)) FROM order_days)
    max: $to
  - {name: rows, type: integer, description: the number of rows, value: 20, min: 1, max: 1000}
columns:
  - {name: product, title: ID, type: text, identifies: product}
  - {name: product_name, title: Product, type: text, main: true}
  - {name: brand, title: Brand, type: text, main: true, identifies: brand}
  - {name: category, title: Category, type: text, main: true, identifies: category}
  - {name: department, title: Department, type: text, main: true, identifies: department}
  - {name: store, title: Store, type: text, main: true, identifies: store}
  - {name: new_customers, title: New customers, type: count, main: true}
  - {name: where, title: Rule, type: where}
  - {name: returned, title: Returned, type: count}
  - {name: where_returned, title: Rule for returned, type: where}
  - {name: return_rate, title: Return rate, type: share, main: true}
  - {name: return_rate_all, title: of all new customers, type: share, compares: return_rate}
  - {name: status, title: Beyond chance, type: text}
chart: {kind: bar, labels: {{.by}}{{if eq .by "product"}}_name{{end}}, values: [return_rate, new_customers, returned]}
*/

-- A customer has returned with an order on a later day. The row without an item counts all new customers.
CREATE TABLE node_returns AS
WITH firsts AS MATERIALIZED (
  SELECT customer_id, min(time) AS time, min(day) AS first_day FROM valid_orders WHERE day <= $to GROUP BY customer_id HAVING first_day >= $from
),
newcomers AS MATERIALIZED (
  SELECT customer_id, time, customer_id IN (
    SELECT customer_id FROM valid_orders JOIN firsts USING (customer_id) WHERE day BETWEEN $from AND $to + $days AND day - first_day BETWEEN 1 AND $days
  ) AS returned
  FROM firsts WHERE is_customer(customer_id)
),
first_items AS (
  SELECT DISTINCT item, customer_id, returned FROM item_purchases JOIN newcomers USING (customer_id, time) WHERE in_focus AND day BETWEEN $from AND $to
)
SELECT item, count(*) AS customers, count(*) FILTER (returned) AS returned FROM first_items GROUP BY item
UNION ALL SELECT NULL, count(*), count(*) FILTER (returned) FROM newcomers;

CREATE TABLE everyone AS
SELECT sum(customers) AS all_customers, sum(returned) AS all_returned, all_returned / all_customers AS all_rate FROM node_returns WHERE item IS NULL;

CREATE TABLE item_returns AS
SELECT item, CAST(sum(COLUMNS('customers|returned')) AS INTEGER) FROM node_returns WHERE item IS NOT NULL GROUP BY item;

-- A row's customers are a sample of all new customers, hence the correction for a finite population. The rows beyond
-- chance come first, higher rates before lower ones, by the customers that make the difference. The others follow by size.
CREATE TABLE shown AS
WITH tested AS (
  SELECT *, customers < all_customers AND abs(binomial_z(returned, customers, all_rate))
    > sqrt(1 - customers / all_customers) * (SELECT z_limit(2 * count(*)) FROM item_returns) AS clear
  FROM item_returns CROSS JOIN everyone
)
SELECT *, CASE WHEN clear THEN returned - customers * all_rate ELSE 0 END AS excess
FROM tested ORDER BY excess > 0 DESC, abs(excess) DESC, customers DESC, item LIMIT $rows;

CREATE TABLE report_rows AS
WITH described AS (
  SELECT *, 'first_shopping_day >= ' || quoted($from) || ' && first_shopping_day <= ' || quoted($to)
    || ' && orders' || focus_filter_with($by, item) || '.since_first() == orders.since_first()' AS rule
  FROM shown
)
SELECT {{if eq .by "product"}}nullif(item, '') AS product, name_of_product(item) AS product_name{{else}}nullif(item, '') AS {{.by}}{{end}},
  customers AS new_customers, rule AS "where", returned, rule || ' && orders.first_gap() <= ' || $days AS where_returned,
  returned / customers AS return_rate, all_rate AS return_rate_all, CASE WHEN excess > 0 THEN 'higher' WHEN excess < 0 THEN 'lower' END AS status
FROM described ORDER BY excess > 0 DESC, abs(excess) DESC, customers DESC, item;

CREATE TABLE report_notes AS
FROM focus_notes UNION ALL
SELECT unnest([
  CASE WHEN all_customers = 0 THEN 'No customer placed a first order from ' || $from || ' to ' || $to || '. Later ones have not had ' || $days || ' days to return.'
    ELSE all_customers || CASE all_customers WHEN 1 THEN ' customer' ELSE ' customers' END || ' placed their first order from ' || $from || ' to ' || $to || '. Of these, ' || all_returned
      || ' (' || CAST(100 * all_rate AS INTEGER) || '%) ordered again on one of the next ' || $days || ' days.' END,
  CASE WHEN EXISTS (FROM shown WHERE clear) THEN 'A difference need not be caused by the purchase: large first orders count in many rows.'
    WHEN EXISTS (FROM shown) THEN 'No row differs from all new customers by more than chance explains.' END,
  (SELECT 'The history begins on ' || first_day || '. If the shop is older, some of these customers are not new.'
    FROM order_days CROSS JOIN shop_rhythm WHERE all_customers > 0 AND $from < first_day + greatest($days, 3 * days)),
  missing_orders_note($to + $days, false), catalogue_note(),
  (SELECT 'The table has ' || $rows || ' of ' || count(*) || ' ' || plural_of_by() || '.' FROM item_returns HAVING count(*) > $rows)
])
FROM everyone;
