-- Definitions for reports whose rows are items: the products, brands, categories, departments or
-- stores that the parameter by selects. The item '' stands for a missing value.

CREATE VIEW item_groups AS
SELECT product_id, CASE $by WHEN 'brand' THEN brand ELSE category END AS group_name FROM products WHERE $by IN ('brand', 'category');

-- The line items that count, also for guests. store_id is NULL unless the report needs it: the join
-- with the orders takes longer than all the rest. order_key, a hash of 64 bits, stands for the order.
CREATE MACRO needs_stores() AS $by = 'store' OR $store IS NOT NULL;
CREATE VIEW lines_with_stores AS
SELECT *, CAST(NULL AS VARCHAR) AS store_id FROM placed_order_lines WHERE counts AND NOT needs_stores()
UNION ALL
SELECT l.*, store_id FROM placed_order_lines l JOIN orders USING (shard, log_offset, log_index, ordinal, day) WHERE l.counts AND needs_stores();

CREATE VIEW item_lines AS
SELECT l.*, amount - repaid AS net_sales, hash(shard, log_offset, log_index, ordinal) AS order_key,
  coalesce(CASE $by WHEN 'product' THEN product_id WHEN 'department' THEN department WHEN 'store' THEN store_id ELSE group_name END, '') AS item
FROM lines_with_stores l LEFT JOIN item_groups USING (product_id);

-- Who bought which item when, and whether it is in focus. As in expressions, a filter for a store
-- alone also finds orders without line items.
CREATE MACRO needs_lines() AS $by <> 'store' OR has_line_focus();
CREATE VIEW item_purchases AS
SELECT customer_id, time, day, item, net_sales, store_in_focus(store_id) AND line_in_focus(product_id, department) AS in_focus
FROM item_lines WHERE needs_lines()
UNION ALL
SELECT customer_id, time, day, coalesce(store_id, ''), net_sales, store_in_focus(store_id) FROM valid_orders WHERE NOT needs_lines();

-- The finest dimension of the focus; NULL without a focus.
CREATE MACRO focus_dimension() AS CASE
  WHEN $product IS NOT NULL THEN 'product' WHEN $brand IS NOT NULL THEN 'brand' WHEN $category IS NOT NULL THEN 'category'
  WHEN $department IS NOT NULL THEN 'department' WHEN $store IS NOT NULL THEN 'store' END;

-- A product's name in the catalogue, else its ID.
CREATE MACRO name_of_product(id) AS coalesce((SELECT name FROM products WHERE product_id = id), nullif(id, ''), 'no product');

-- The beginning of an expression for the orders with an item, such as orders.brand("Acme").
CREATE MACRO item_orders(item) AS 'orders.' || $by || '(' || quoted(item) || ')';

CREATE MACRO plural_of_by() AS CASE $by WHEN 'category' THEN 'categories' ELSE $by || 's' END;

-- Whether the history has begun by the first week of a period. Otherwise a comparison with that period
-- shows a rise that there was not.
CREATE MACRO history_covers(first) AS (SELECT coalesce(first_day <= first + 6, false) FROM order_days);

CREATE TABLE node_mean_gaps AS
WITH each_customer AS (
  SELECT customer_id, (max(day) - min(day)) // (count(*) - 1) AS days FROM valid_orders GROUP BY customer_id HAVING max(day) > min(day)
)
SELECT days, count(*) AS customers FROM each_customer WHERE is_customer(customer_id) GROUP BY days;

-- The shop's rhythm: three of four returning customers order at least every so many days, on average.
CREATE TABLE shop_rhythm AS
SELECT CAST(greatest(min(days), 1) AS INTEGER) AS days, count(*) > 0 AS known FROM (
  SELECT days FROM node_mean_gaps QUALIFY sum(customers) OVER (ORDER BY days) >= 0.75 * sum(customers) OVER ()
);

-- A length for periods: the shortest of 4, 13, 26 and 52 weeks that spans some gaps of the shop's
-- rhythm. It is shorter if the history up to a day does not have room for some periods of that length.
CREATE MACRO fitting_days(gaps, periods, until) AS (
  SELECT least(coalesce(min(n) FILTER (n >= gaps * days), 364), coalesce(max(n) FILTER (first_day <= until - periods * n + 7), 28))
  FROM (VALUES (28), (91), (182), (364)) lengths(n) CROSS JOIN shop_rhythm CROSS JOIN order_days
);

-- The parameters from and to give a period. The period before has the same length.
CREATE MACRO previous_from() AS $from - CAST($to - $from + 1 AS INTEGER);
CREATE MACRO this_period() AS days_filter($from, $to);
CREATE MACRO previous_period() AS days_filter(previous_from(), $from - 1);

-- A note if many customers skip a period of this length anyway; else NULL.
CREATE MACRO short_period_note() AS (
  SELECT 'A quarter of the returning customers order only every ' || days || ' days or less often. In periods of ' || ($to - $from + 1)
    || ' days, many who seem to have stopped or started only pause.'
  FROM shop_rhythm WHERE known AND 2 * days > $to - $from + 1 AND history_covers(previous_from())
);

CREATE MACRO late_history_note() AS (
  SELECT 'The history begins on ' || first_day || ', too late to compare with ' || previous_from() || ' to ' || ($from - 1) || '.'
    || CASE WHEN first_day < $to THEN ' Choose ' || (first_day + CAST(($to - first_day + 2) // 2 AS INTEGER)) || ' or later as the first day.' ELSE '' END
  FROM order_days WHERE NOT history_covers(previous_from())
);

CREATE MACRO catalogue_note() AS CASE WHEN $by IN ('brand', 'category') AND NOT EXISTS (FROM item_groups WHERE group_name <> '')
  THEN 'No product in the catalogue has a ' || $by || '.' END;

-- Yesterday, or the day of the latest order if that is earlier.
CREATE MACRO last_full_day() AS (SELECT least($today - 1, last_day) FROM order_days);
