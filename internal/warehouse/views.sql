-- The nodes have decided which orders count. A row holds until a withdrawal with a later position in the log ends it.

-- The ID that users see, for each person whose record has another one; and the shared IDs. A person has one row:
-- grouping tells the engine so, which then skips the join in queries that do not need the ID.
CREATE OR REPLACE TEMPORARY VIEW valid_ids AS
SELECT v.customer_id AS record_id, max(v.visible_id) AS visible_id, bool_or(v.shared) AS shared FROM visible_ids v
ANTI JOIN withdrawals w ON w.kind = 'identify' AND w.customer_id = v.customer_id
  AND w.log_offset * 16777216 + w.log_index > v.log_offset * 16777216 + v.log_index
GROUP BY v.customer_id;

-- Every order, once, with its refunds. counts is false if it was fully refunded.
CREATE OR REPLACE TEMPORARY VIEW placed_orders AS
SELECT coalesce(v.visible_id, o.customer_id) AS customer_id, coalesce(o.order_id, o.event_id) AS order_id, o.event_id, o.time,
  o.day, o.store_id, o.channel, o.currency, o.lines, o.amount, o.repaid, CAST(o.amount - o.repaid AS DECIMAL(18, 4)) AS spend,
  o.discount, o.shipping, o.tax, o.net_sales, o.units, o.counts, o.shard, o.log_offset, o.log_index, o.ordinal
FROM orders o
ANTI JOIN withdrawals w ON w.kind = 'purchase' AND w.customer_id = o.customer_id AND w.event_id = o.event_id
  AND w.log_offset * 16777216 + w.log_index > o.log_offset * 16777216 + o.log_index
LEFT JOIN valid_ids v ON v.record_id = o.customer_id;

-- The line items of these orders. Faster than valid_order_lines, because it joins only the few withdrawn orders.
CREATE OR REPLACE TEMPORARY VIEW placed_order_lines AS
SELECT coalesce(v.visible_id, l.customer_id) AS customer_id, l.time, l.day, l.line, l.product_id, l.department, l.quantity, l.units,
  l.amount, l.discount, l.repaid, l.counts, l.shard, l.log_offset, l.log_index, l.ordinal
FROM order_lines l
ANTI JOIN (
  SELECT o.shard, o.log_offset, o.log_index, o.ordinal FROM orders o
  SEMI JOIN withdrawals w ON w.kind = 'purchase' AND w.customer_id = o.customer_id AND w.event_id = o.event_id
    AND w.log_offset * 16777216 + w.log_index > o.log_offset * 16777216 + o.log_index
) o ON l.shard = o.shard AND l.log_offset = o.log_offset AND l.log_index = o.log_index AND l.ordinal = o.ordinal
LEFT JOIN valid_ids v ON v.record_id = l.customer_id;

-- Every order that counts.
CREATE OR REPLACE TEMPORARY VIEW valid_orders AS SELECT * FROM placed_orders WHERE counts;

-- The line items of these orders, except fully refunded ones.
CREATE OR REPLACE TEMPORARY VIEW valid_order_lines AS
SELECT o.customer_id, o.order_id, o.event_id, o.time, o.day, o.store_id, o.channel, o.currency,
  l.line, l.product_id, l.department, l.quantity, l.units, l.amount, l.discount, l.repaid, CAST(l.amount - l.repaid AS DECIMAL(18, 4)) AS net_sales
FROM valid_orders o
JOIN order_lines l ON l.shard = o.shard AND l.log_offset = o.log_offset AND l.log_index = o.log_index AND l.ordinal = o.ordinal AND l.day = o.day
WHERE l.counts;

-- Every refund that counts. held is the part that reduces no order.
CREATE OR REPLACE TEMPORARY VIEW valid_refunds AS
SELECT coalesce(v.visible_id, r.customer_id) AS customer_id, r.order_id, r.event_id, r.time, CAST(r.time AS DATE) AS day, r.amount, r.held
FROM refunds r
ANTI JOIN withdrawals w ON w.kind = 'refund' AND w.customer_id = r.customer_id AND w.event_id = r.event_id
  AND w.log_offset * 16777216 + w.log_index > r.log_offset * 16777216 + r.log_index
LEFT JOIN valid_ids v ON v.record_id = r.customer_id;

-- The group of each person in each campaign: treated, held_out, or merged if the person's IDs were in both.
CREATE OR REPLACE TEMPORARY VIEW valid_assignments AS
SELECT coalesce(v.visible_id, a.customer_id) AS customer_id, a.campaign_id,
  CASE WHEN min(a.campaign_group) = max(a.campaign_group) THEN min(a.campaign_group) ELSE 'merged' END AS campaign_group,
  min(a.time) AS time, a.shard
FROM assignments a
ANTI JOIN withdrawals w ON w.kind = 'campaign_assigned' AND w.customer_id = a.customer_id
  AND w.log_offset * 16777216 + w.log_index > a.log_offset * 16777216 + a.log_index
LEFT JOIN valid_ids v ON v.record_id = a.customer_id
GROUP BY a.customer_id, v.visible_id, a.campaign_id, a.shard;

-- Every entry into an audience and every exit.
CREATE OR REPLACE TEMPORARY VIEW valid_transitions AS
SELECT coalesce(v.visible_id, t.customer_id) AS customer_id, t.id, t.audience, t.change, t.cause, t.time, t.as_of, t.numbers, t.texts, t.shard, t.sequence
FROM transitions t
LEFT JOIN valid_ids v ON v.record_id = t.customer_id;
