/*
title: Sales
description: >-
  What was sold, when, where and to whom? Net sales, orders and customers by one or two dimensions, for any period, and against an
  earlier one.
position: 10
parameters:
  - name: by
    type: choices
    description: one or two dimensions
    values: [month, day, week, store, channel, department, category, brand, product, segment, attribute]
    max: 2
  - {name: attribute, type: text, description: "the name of the customer attribute, for the dimension attribute"}
  - {name: compare, type: choice, description: "also show the period before, or last year", values: [none, previous, year]}
  - name: to
    type: date
    description: the last day
    default: today; yesterday in a comparison
    value: $today - CAST($compare <> 'none' AS INTEGER)
    max: $today
  - name: from
    type: date
    description: the first day
    default: up to 12 months by month, 13 weeks by week, otherwise 28 days
    value: >-
      (SELECT greatest(CAST(CASE WHEN contains($by, 'day') THEN $to - 27 WHEN contains($by, 'week') THEN date_trunc('week', $to) - INTERVAL 12 WEEK
      WHEN contains($by, 'month') THEN date_trunc('month', $to) - INTERVAL 11 MONTH ELSE $to - 27 END AS DATE),
      CASE WHEN first_day <= $to AND contains($by, 'month') THEN CAST(date_trunc('month', first_day) AS DATE) END) FROM order_days)
    min: CAST($to - INTERVAL 30 YEAR AS DATE)
    max: $to
  - {name: where, type: rule, description: only the customers who match this expression now}
  - {name: rows, type: integer, description: "the number of products, stores etc. with the highest net sales", value: 50, min: 1, max: 10000}
  - {name: product, type: text, description: only the product with this ID}
  - {name: brand, type: text, description: only this brand}
  - {name: category, type: text, description: only this category}
  - {name: department, type: text, description: only this department}
  - {name: store, type: text, description: only this store}
columns:
{{- $groups := without .by "month" "week" "day"}}
{{- $times := without .by "store" "channel" "department" "category" "brand" "product" "segment" "attribute"}}
{{- $byLines := without $groups "store" "channel" "segment" "attribute"}}
{{- $compares := ne .compare "none"}}
{{- $lineFocus := or .product .brand .category .department}}
  - {name: month, title: Month, type: text, main: true}
  - {name: week, title: Week of, type: date, main: true}
  - {name: day, title: Day, type: date, main: true}
  - {name: store, title: Store, type: text, main: true, identifies: store}
  - {name: channel, title: Channel, type: text, main: true}
  - {name: department, title: Department, type: text, main: true, identifies: department}
  - {name: category, title: Category, type: text, main: true, identifies: category}
  - {name: brand, title: Brand, type: text, main: true, identifies: brand}
  - {name: product, title: Product ID, type: text, identifies: product}
  - {name: product_name, title: Product, type: text, main: true}
  - {name: segment, title: Segment, type: text, main: true}
  - {name: attribute, title: Attribute, type: text, main: true}
  - {name: net_sales, title: Net sales, type: money, main: true}
  - {name: net_sales_change, title: Change, type: share, main: {{eq (len .by) 1}}}
  - {name: orders, title: Orders, type: count}
  - {name: customers, title: Customers, type: count}
  - {name: where, title: Rule, type: where}
  - {name: new_customers, title: New customers, type: count}
  - {name: returning_customers, title: Returning customers, type: count}
  - {name: average_order, title: Average order, type: money}
  - {name: units, title: Units, type: number}
  - {name: discounts, title: Discounts, type: money}
  - {name: refunds, title: Refunds, type: money}
  - {name: net_sales_before, title: Net sales before, type: money, compares: net_sales}
  - {name: orders_before, title: Orders before, type: count, compares: orders}
  - {name: customers_before, title: Customers before, type: count, compares: customers}
  - {name: new_customers_before, title: New customers before, type: count, compares: new_customers}
  - {name: returning_customers_before, title: Returning customers before, type: count, compares: returning_customers}
  - {name: average_order_before, title: Average order before, type: money, compares: average_order}
  - {name: units_before, title: Units before, type: number, compares: units}
  - {name: discounts_before, title: Discounts before, type: money, compares: discounts}
  - {name: refunds_before, title: Refunds before, type: money, compares: refunds}
{{- define "label"}}{{.}}{{if eq . "product"}}_name{{end}}{{end}}
{{- if lt (len $times) 2}}
chart:
  kind: {{if $times}}line{{else}}bar{{end}}
  labels: {{template "label" index (or $times $groups) 0}}
  series: {{if eq (len .by) 2}}{{template "label" index $groups (len (slice $groups 1))}}{{end}}
  values: [net_sales, orders, customers, new_customers, returning_customers, average_order, units, discounts, refunds]
{{- end}}
*/

-- Time. A span has the days of a row: a month, a week or a day within the period, or all of it.

CREATE MACRO days_between(first, last) AS CAST(unnest(generate_series(first, last, INTERVAL 1 DAY)) AS DATE);

-- How much earlier the comparison is. Weeks keep their weekdays, and months their days.
CREATE MACRO shift() AS CASE
  WHEN $compare = 'year' THEN {{if has .by "day" "week"}}INTERVAL 52 WEEK{{else}}INTERVAL 12 MONTH{{end}}
  WHEN {{has .by "week"}} THEN to_days(($to - $from + 7) // 7 * 7)
  WHEN NOT {{has .by "day"}} AND ({{has .by "month"}} OR day($from) = 1 AND $to = last_day($to)) THEN to_months(date_diff('month', $from, $to) + 1)
  ELSE to_days($to - $from + 1)
END;
CREATE MACRO first_before(day) AS CAST(day - shift() AS DATE);
CREATE MACRO last_before(day) AS CASE WHEN day(shift()) = 0 AND day = last_day(day) THEN last_day(first_before(day)) ELSE first_before(day) END;

-- Whether the shop's history covers the days that a span is compared with. Shops close for up to two days.
CREATE MACRO has_history(first, last) AS (SELECT least(first_before(first) + 2, last_before(last)) >= first_day FROM order_days);

CREATE TABLE spans AS
SELECT min(day) AS first, max(day) AS last FROM (SELECT days_between($from, $to) AS day)
{{if $times}}GROUP BY {{range $i, $unit := $times}}{{if $i}}, {{end}}start_of('{{$unit}}', day){{end}}{{end}};

-- The span of each day. since is where the span begins, in the day's own period. The periods may overlap.
CREATE TABLE span_days AS
SELECT first AS span, false AS before, first AS since, days_between(first, last) AS day FROM spans
{{if $compares}}UNION ALL SELECT first, true, first_before(first), days_between(first_before(first), last_before(last)) FROM spans{{end}};

-- Sales. Orders and line items have the same columns here; sold is the amount before refunds. '' is a missing value.

CREATE VIEW sold_orders AS
SELECT customer_id, day, shard, log_offset, log_index, ordinal, counts, amount - shipping - tax AS sold, net_sales, units, discount,
  coalesce(store_id, '') AS store, coalesce(channel, '') AS channel
FROM placed_orders WHERE store_in_focus(store_id);

CREATE VIEW sold_lines AS
SELECT l.*, l.amount AS sold, l.amount - l.repaid AS net_sales, l.product_id AS product
  {{if has .by "brand" "category"}}, coalesce(p.brand, '') AS brand, coalesce(p.category, '') AS category{{end}}
FROM placed_order_lines l
{{if has .by "brand" "category"}}LEFT JOIN products p USING (product_id){{end}}
{{if $lineFocus}}WHERE line_in_focus(l.product_id, l.department){{end}};

CREATE VIEW store_lines AS
SELECT l.*, coalesce(o.store_id, '') AS store, coalesce(o.channel, '') AS channel
FROM sold_lines l JOIN orders o USING (shard, log_offset, log_index, ordinal, day) WHERE store_in_focus(o.store_id);

-- The sales of the selected customers in both periods, from the fastest view that has the needed
-- columns: all_sales for the dimensions of orders, line_sales for the dimensions of line items, detailed_sales for both.
{{$lines := "sold_lines"}}{{if or .store (has .by "store" "channel")}}{{$lines = "store_lines"}}{{end}}
{{define "select"}}
SELECT d.span, d.before, d.since, s.* REPLACE (CASE WHEN counts THEN net_sales ELSE 0 END AS net_sales)
  {{if has .by "segment" "attribute"}}, coalesce(c.segment, '') AS segment, coalesce(c.attribute, '') AS attribute{{end}}
{{end}}
{{define "joins"}}
JOIN span_days d USING (day)
{{if .where}}JOIN selected_customers c USING (customer_id){{else if has .by "segment" "attribute"}}LEFT JOIN selected_customers c USING (customer_id){{end}}
{{end}}
CREATE VIEW all_sales AS {{template "select" .}} FROM {{if $lineFocus}}{{$lines}}{{else}}sold_orders{{end}} s {{template "joins" .}};
CREATE VIEW line_sales AS {{template "select" .}} FROM {{if .store}}store_lines{{else}}sold_lines{{end}} s {{template "joins" .}};
CREATE VIEW detailed_sales AS {{if $byLines}}{{template "select" .}} FROM {{$lines}} s {{template "joins" .}}{{else}}FROM all_sales{{end}};

-- The first pass ranks the values of each dimension.
{{range $groups}}
CREATE TABLE node_{{.}}_values AS
SELECT {{.}}, sum(CASE WHEN before THEN 0 ELSE net_sales END) AS net_sales, sum(net_sales) AS both_periods
FROM {{if has $byLines .}}line_sales{{else}}all_sales{{end}} GROUP BY {{.}};

CREATE TABLE {{.}}_values AS SELECT {{.}}, sum(net_sales) AS net_sales, sum(both_periods) AS both_periods FROM node_{{.}}_values GROUP BY {{.}};

CREATE TABLE top_{{.}} AS
SELECT {{.}}, CAST(row_number() OVER (ORDER BY net_sales DESC, both_periods DESC, {{.}}) AS SMALLINT) AS {{.}}_rank
FROM (FROM {{.}}_values ORDER BY net_sales DESC, both_periods DESC, {{.}} LIMIT $rows);
{{end}}

-- The second pass measures the rows. Customers get numbers, which take less memory than their IDs.
CREATE TABLE node_measures AS
WITH first_orders AS (
  SELECT customer_id, first_day, CAST(row_number() OVER () AS INTEGER) AS customer
  FROM (SELECT customer_id, min(day) AS first_day FROM valid_orders GROUP BY customer_id) WHERE is_customer(customer_id)
)
SELECT span, before, {{range $groups}}{{.}}_rank, {{end}}
  sum(net_sales) AS net_sales, sum(sold - net_sales) AS refunds, sum(discount) AS discounts, sum(units) AS units,
  {{if or $lineFocus $byLines}}count(DISTINCT (shard, log_offset, log_index, ordinal)){{else}}count(*){{end}}
    FILTER (counts) AS orders,
  count(DISTINCT customer) FILTER (counts) AS customers, count(DISTINCT customer) FILTER (counts AND first_day >= since) AS new_customers
FROM detailed_sales {{range $groups}}JOIN top_{{.}} USING ({{.}}) {{end}}LEFT JOIN first_orders USING (customer_id)
GROUP BY ALL;

CREATE TABLE node_totals AS
SELECT before, sum(net_sales) AS net_sales,
  {{if $lineFocus}}count(DISTINCT (shard, log_offset, log_index, ordinal)){{else}}count(*){{end}} FILTER (counts) AS orders,
  count(DISTINCT customer_id) FILTER (counts AND is_customer(customer_id)) AS customers,
  coalesce(sum(net_sales) FILTER (NOT is_customer(customer_id)), 0) AS anonymous
FROM all_sales GROUP BY before;

-- The rows.

CREATE VIEW measures AS
SELECT span, before, {{range $groups}}{{.}}_rank, {{end}}
  sum(COLUMNS('^(net_sales|orders|customers|new_customers|units|discounts|refunds)$')),
  sum(customers - new_customers) AS returning_customers, cents(sum(net_sales) / sum(orders)) AS average_order
FROM node_measures GROUP BY ALL;

-- A time without sales has a row. Two other dimensions have rows only for the pairs with sales.
CREATE VIEW row_keys AS
SELECT *, first AS span FROM spans {{range $groups}}CROSS JOIN top_{{.}} {{end}}
{{if eq (len $groups) 2}}SEMI JOIN node_measures USING ({{index $groups 0}}_rank, {{index $groups 1}}_rank){{end}};

CREATE MACRO change(now, before) AS CASE WHEN before > 0 THEN (now - before) / before END;

{{define "measure"}}
  coalesce(n.{{.}}, 0) AS {{.}}, CASE WHEN known THEN coalesce(b.{{.}}, 0) END AS {{.}}_before,
{{end}}

CREATE TABLE report_rows AS
SELECT {{if $compares}}*{{else}}COLUMNS(lambda c: NOT regexp_matches(c, '_(before|change)$')){{end}} FROM (
  SELECT
    {{- range .by}}
    {{if eq . "month"}}strftime(first, '%Y-%m'){{else if eq . "week" "day"}}start_of('{{.}}', first){{else}}nullif(k.{{.}}, ''){{end}} AS {{.}},
    {{if eq . "product"}}coalesce(p.name, nullif(k.product, '')) AS product_name,{{end}}
    {{- end}}
    {{template "measure" "net_sales"}} change(coalesce(n.net_sales, 0), net_sales_before) AS net_sales_change,
    {{template "measure" "orders"}}
    CASE WHEN known THEN coalesce(b.customers, 0) END AS customers_before, coalesce(n.customers, 0) AS customers,
    -- A comment in the caller's expression ends with its line.
    coalesce('(' || $where || CASE WHEN contains($where, '//') THEN chr(10) ELSE '' END || ') && ', '')
      {{if has .by "segment"}}|| 'segment == ' || quoted(k.segment) || ' && '{{end}}
      {{if has .by "attribute"}}|| 'attributes[' || quoted($attribute) || '] == ' || quoted(k.attribute) || ' && '{{end}}
      || 'orders'
      || orders_filter('product', {{if has .by "product"}}k.{{else}}${{end}}product)
      || orders_filter('brand', {{if has .by "brand"}}k.{{else}}${{end}}brand)
      || orders_filter('category', {{if has .by "category"}}k.{{else}}${{end}}category)
      || orders_filter('department', {{if has .by "department"}}k.{{else}}${{end}}department)
      || orders_filter('store', {{if has .by "store"}}k.{{else}}${{end}}store)
      {{if has .by "channel"}}|| orders_filter('channel', k.channel){{end}}
      || days_filter(first, last) || '.count() > 0' AS "where",
    {{template "measure" "new_customers"}} {{template "measure" "returning_customers"}}
    n.average_order, CASE WHEN known THEN b.average_order END AS average_order_before,
    {{template "measure" "units"}} {{template "measure" "discounts"}} {{template "measure" "refunds"}}
  FROM (SELECT *, has_history(first, last) AS known FROM row_keys) k
  LEFT JOIN (FROM measures WHERE NOT before) n USING (span{{range $groups}}, {{.}}_rank{{end}})
  LEFT JOIN (FROM measures WHERE before) b USING (span{{range $groups}}, {{.}}_rank{{end}})
  {{if has .by "product"}}LEFT JOIN products p ON p.product_id = k.product{{end}}
  ORDER BY {{range .by}}{{if has $groups .}}k.{{.}}_rank{{else}}k.span{{end}}, {{end}}k.span
);

CREATE TABLE report_errors AS
{{if and (has .by "attribute") (not .attribute)}}
SELECT 'attribute' AS field, 'is required for the dimension attribute: name one, such as country' AS reason
{{else if and .attribute (not (has .by "attribute"))}}
SELECT 'attribute' AS field, 'applies only to the dimension attribute: add that to by, or select customers with where' AS reason
{{else}}
SELECT 'by' AS field, 'gives ' || count(*) || ' rows, more than 25000: choose a shorter period, coarser dimensions or fewer rows' AS reason
FROM row_keys HAVING count(*) > 25000
{{end}};

-- The notes.

CREATE MACRO period_text(first, last) AS first || CASE WHEN last > first THEN ' to ' || last ELSE '' END;

CREATE VIEW totals AS
SELECT before, coalesce(sum(t.net_sales), 0) AS total, coalesce(sum(anonymous), 0) AS without_customer,
  money_text(total) || ' from ' || count_text(coalesce(sum(orders), 0), 'order') || ' and ' || count_text(coalesce(sum(customers), 0), 'customer') AS text
FROM (VALUES (false), (true)) periods(before) LEFT JOIN node_totals t USING (before) GROUP BY before;

CREATE TABLE report_notes AS
SELECT unnest([
  'Total for ' || period_text($from, $to) || ': ' || n.text || '.',
  {{if $compares}}
  CASE WHEN has_history($from, $to)
    THEN 'Before, ' || period_text(first_before($from), last_before($to)) || ': ' || b.text || '.'
      || coalesce(format(' Net sales changed by {:+.1f}%.', 100 * change(n.total, b.total)), '')
    ELSE 'The comparison is with ' || period_text(first_before($from), last_before($to)) || ', but '
      || coalesce('the first order is from ' || first_day, 'there are no orders') || '. Rows without that history have no comparison.'
  END,
  {{end}}
  {{range $groups}}
  (SELECT 'Only the top ' || $rows || ' of ' || format('{:,}', count(*)) || ' values of {{.}} have rows. The others have net sales of '
      || money_text(sum(net_sales) FILTER ({{.}}_rank IS NULL)) || '; raise rows to see them.'
    FROM {{.}}_values LEFT JOIN top_{{.}} USING ({{.}}) HAVING count(*) > $rows),
  {{end}}
  {{range without $times "day"}}
  CASE WHEN start_of('{{.}}', $from) < $from THEN 'The first {{.}} has only the days from ' || $from || ' on.' END,
  CASE WHEN start_of('{{.}}', $to + 1) <= $to THEN 'The last {{.}} has only the days up to ' || $to || '.' END,
  {{end}}
  CASE WHEN $to = $today THEN 'Today is not over.' END,
  CASE WHEN first_day > $from + 2 THEN 'The first order is from ' || first_day || '. Customers who bought before it count as new.' END,
  missing_orders_note($to, true),
  CASE WHEN n.without_customer <> 0
    THEN 'Guests and shared IDs count in amounts and orders, but not as customers. They have net sales of ' || money_text(n.without_customer) || '.' END,
  {{if or .where (has .by "segment" "attribute")}}'Customers are selected and grouped as they are now, not as they were when they bought.',{{end}}
]) AS note
FROM totals n JOIN totals b ON b.before AND NOT n.before CROSS JOIN order_days
{{if or $lineFocus .store}}UNION ALL FROM focus_notes{{end}};
