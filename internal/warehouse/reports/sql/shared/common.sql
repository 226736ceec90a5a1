-- Definitions that all reports may use.

-- The orders and line items of customers that rules about orders can find: no guests, no shared IDs.
CREATE MACRO is_customer(id) AS NOT starts_with(id, 'guest:') AND id NOT IN (SELECT visible_id FROM valid_ids WHERE shared);
CREATE VIEW customer_orders AS SELECT * FROM valid_orders WHERE is_customer(customer_id);
CREATE VIEW customer_lines AS SELECT * FROM valid_order_lines WHERE is_customer(customer_id);

-- An amount that was calculated, rounded to cents. NULL after a division by zero.
CREATE MACRO cents(amount) AS CASE WHEN isfinite(CAST(amount AS DOUBLE)) THEN CAST(amount AS DECIMAL(18, 2)) END;

-- Numbers in sentences.
CREATE MACRO money_text(amount) AS format('{:,.2f}', cents(amount)) || ' ' || $currency;
CREATE MACRO count_text(n, noun) AS format('{:,} ', CAST(n AS BIGINT)) || noun || CASE WHEN n = 1 THEN '' ELSE 's' END;
CREATE MACRO percent_text(share) AS replace(printf(CASE WHEN abs(share) < 0.1 THEN '%.1f%%' ELSE '%.0f%%' END, 100e0 * share), '.0%', '%');

-- The first day of a day's week or month.
CREATE MACRO start_of(unit, day) AS CAST(date_trunc(unit, day) AS DATE);

-- A value as a string of the expression language; a filter for orders, '' if its value is NULL; and the filter for some days.
CREATE MACRO quoted(value) AS CAST(to_json(CAST(value AS VARCHAR)) AS VARCHAR);
CREATE MACRO orders_filter(name, value) AS coalesce('.' || name || '(' || quoted(value) || ')', '');
CREATE MACRO days_filter(first, last) AS '.between(' || quoted(first) || ', ' || quoted(last) || ')';

CREATE TABLE node_order_days AS SELECT min(day) AS first_day, max(day) AS last_day FROM valid_orders;

-- The days of the shop's first and latest order.
CREATE TABLE order_days AS SELECT min(first_day) AS first_day, max(last_day) AS last_day FROM node_order_days;

-- A note if the days up to the report's last day have no orders; else NULL. Shops close for up to two
-- days. After a longer gap, orders are probably missing, and all customers seem to have stayed away.
CREATE MACRO missing_orders_note(until, choosable) AS (
  SELECT 'The latest order is from ' || last_day || '. The days since count as days without sales'
    || CASE WHEN choosable THEN ': choose ' || last_day || ' as the last day.' ELSE '.' END
  FROM order_days WHERE last_day + 2 < until
);
