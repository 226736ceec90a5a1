-- IDs whose history became part of another customer's, such as those of guests: what from_id did after since and up to
-- until belongs to customer_id.
CREATE OR REPLACE TEMPORARY VIEW joined_ids AS
WITH RECURSIVE joined AS (
  SELECT from_id, customer_id, written, log_offset FROM events WHERE result = 'joined'
),
steps AS ( -- that customer may have joined another one later
  SELECT from_id, written AS joined_at, customer_id, written, log_offset, 1 AS step FROM joined
  UNION ALL
  SELECT s.from_id, s.joined_at, j.customer_id, j.written, j.log_offset, s.step + 1
  FROM steps s JOIN joined j ON j.from_id = s.customer_id AND j.written >= s.written
  WHERE s.step < 20
),
last_steps AS (
  SELECT *, row_number() OVER (PARTITION BY from_id, joined_at ORDER BY step DESC) AS place FROM steps
)
-- A day more, since the clocks of two shards differ a little. An ID has nothing new for weeks after it has joined.
SELECT from_id, customer_id, log_offset, joined_at + INTERVAL '1' DAY AS until,
  coalesce(lag(joined_at) OVER (PARTITION BY from_id ORDER BY joined_at) + INTERVAL '1' DAY, TIMESTAMP '1970-01-01 00:00:00') AS since
FROM last_steps WHERE place = 1;

-- Every order that counts, once, with what is left of it after refunds.
CREATE OR REPLACE TEMPORARY VIEW valid_orders AS
WITH RECURSIVE
-- Most orders were reported once, and nothing has changed them. The others have one of these IDs.
changed_events AS (
  SELECT event_id FROM events WHERE result = 'corrected' OR kind IN ('void', 'refund')
  UNION ALL
  SELECT order_id FROM events WHERE kind = 'refund' AND order_id IS NOT NULL
  UNION ALL
  SELECT event_id FROM events WHERE kind = 'purchase' AND order_id IN (SELECT order_id FROM events WHERE kind = 'refund')
),
changed_customers AS (
  SELECT customer_id FROM events WHERE result = 'joined' OR kind = 'erase' OR kind = 'refund' AND order_id IS NULL
  UNION
  SELECT from_id FROM joined_ids
),
erased AS (
  SELECT customer_id, max(written) AS erased_at FROM events WHERE kind = 'erase' AND result = 'applied' GROUP BY customer_id
),
reports AS ( -- a void without a kind withdraws a purchase
  SELECT coalesce(j.customer_id, e.customer_id) AS customer_id, coalesce(e.void_kind, replace(e.kind, 'void', 'purchase')) AS kind, e.event_id,
    CASE WHEN e.kind = 'purchase' THEN coalesce(e.order_id, e.event_id) ELSE e.order_id END AS order_id,
    e.time, e.store_id, e.currency, e.lines, e.amount, e.discount, e.shard, e.log_offset, e.log_index,
    e.kind = 'void' AS withdrawn, coalesce(e.revision, 1) AS revision, e.written,
    -- What another ID has reported was new for the customer when they joined.
    coalesce(j.until - INTERVAL '1' DAY, e.written) AS known_since, coalesce(j.log_offset, e.log_offset) AS known_offset
  FROM (
    SELECT * FROM events
    WHERE kind IN ('purchase', 'refund', 'void') AND result IN ('applied', 'corrected', 'held')
      AND (event_id IN (SELECT event_id FROM changed_events) OR customer_id IN (SELECT customer_id FROM changed_customers))
  ) e
  LEFT JOIN erased x ON x.customer_id = e.customer_id AND e.written <= x.erased_at
  LEFT JOIN joined_ids j ON j.from_id = e.customer_id AND e.written > j.since AND e.written <= j.until
  WHERE x.customer_id IS NULL
),
-- The highest revision counts; of equal ones the last, and a void in any case.
versions AS (
  SELECT *, row_number() OVER (
    PARTITION BY customer_id, kind, event_id
    ORDER BY revision DESC, withdrawn DESC, known_since DESC, known_offset DESC, written DESC, log_offset DESC, log_index DESC
  ) AS place FROM reports
),
orders AS (SELECT * FROM versions WHERE kind = 'purchase' AND place = 1 AND NOT withdrawn),
refunds AS (SELECT * FROM versions WHERE kind = 'refund' AND place = 1 AND NOT withdrawn),
-- Refunds reduce the order that they name; if it came in several parts, the newest first. Those of web pages, with revision 0, count only if no
-- server has reported any.
named AS (
  SELECT customer_id, order_id, coalesce(sum(amount) FILTER (WHERE revision > 0), sum(amount)) AS amount
  FROM refunds WHERE order_id IS NOT NULL GROUP BY customer_id, order_id
),
reduced AS (
  SELECT o.*, greatest(0, least(o.amount, coalesce(n.amount, 0) + o.amount
    - sum(o.amount) OVER (PARTITION BY o.customer_id, o.order_id ORDER BY o.time DESC, o.event_id DESC))) AS repaid
  FROM orders o LEFT JOIN named n ON n.customer_id = o.customer_id AND n.order_id = o.order_id
),
-- One after the other, each refund without an order reduces the newest order up to its time that is large enough. An ID
-- with more than 200 orders on a day stands for many people, so its refunds reduce none.
unnamed AS (
  SELECT customer_id, time, amount, row_number() OVER (PARTITION BY customer_id ORDER BY time, event_id) AS number
  FROM refunds
  WHERE order_id IS NULL AND customer_id NOT IN (
    SELECT customer_id FROM orders GROUP BY customer_id, CAST(time AS DATE) HAVING count(*) > 200
  )
),
rests AS (
  SELECT customer_id, event_id, time, CAST(amount - repaid AS DECIMAL(18, 4)) AS rest, CAST(0 AS BIGINT) AS number
  FROM reduced WHERE customer_id IN (SELECT customer_id FROM unnamed)
  UNION ALL
  SELECT customer_id, event_id, time, CAST(CASE WHEN fits AND place = 1 THEN rest - refund ELSE rest END AS DECIMAL(18, 4)), number
  FROM (
    SELECT r.customer_id, r.event_id, r.time, r.rest, u.number, u.amount AS refund, r.time <= u.time AND r.rest >= u.amount AS fits,
      row_number() OVER (
        PARTITION BY r.customer_id ORDER BY r.time <= u.time AND r.rest >= u.amount DESC, r.time DESC, r.event_id DESC
      ) AS place
    FROM rests r JOIN unnamed u ON u.customer_id = r.customer_id AND u.number = r.number + 1
  ) next_refund
),
last_rests AS (
  SELECT customer_id, event_id, min(rest) AS rest FROM rests GROUP BY customer_id, event_id
),
all_orders AS (
  SELECT e.customer_id, coalesce(e.order_id, e.event_id) AS order_id, e.event_id, e.time, e.store_id, e.currency, e.lines, e.amount, e.discount,
    CAST(0 AS DECIMAL(18, 4)) AS repaid, e.shard, e.log_offset, e.log_index
  FROM events e ANTI JOIN changed_events c ON c.event_id = e.event_id ANTI JOIN changed_customers d ON d.customer_id = e.customer_id
  WHERE e.kind = 'purchase' AND e.result = 'applied'
  UNION ALL
  SELECT r.customer_id, r.order_id, r.event_id, r.time, r.store_id, r.currency, r.lines, r.amount, r.discount,
    CAST(coalesce(r.amount - l.rest, r.repaid) AS DECIMAL(18, 4)), r.shard, r.log_offset, r.log_index
  FROM reduced r LEFT JOIN last_rests l ON l.customer_id = r.customer_id AND l.event_id = r.event_id
)
SELECT customer_id, order_id, event_id, time, CAST(time AS DATE) AS day, store_id, currency, lines, amount, repaid,
  CAST(amount - repaid AS DECIMAL(18, 4)) AS spend, discount, shard, log_offset, log_index
FROM all_orders
WHERE repaid = 0 OR repaid < amount;

-- The products of these orders, as they were sold: refunds do not say which product came back.
CREATE OR REPLACE TEMPORARY VIEW valid_order_lines AS
SELECT o.customer_id, o.order_id, o.event_id, o.time, o.day, o.store_id, o.currency, l.line, l.product_id, l.department, l.quantity, l.amount, l.discount
FROM valid_orders o
JOIN order_lines l ON l.shard = o.shard AND l.log_offset = o.log_offset AND l.log_index = o.log_index AND l.time = o.time;
