/*
title: Did they leave?
description: >-
  How did last period's flags turn out? The report takes the customers who were about to leave one horizon ago, and counts the ones who have
  not bought since. Beside them are as many regular customers chosen by plain recency: the ones who had been away longest.
position: 45
columns:
  - {name: chosen, title: Chosen, type: text, main: true}
  - {name: customers, title: Customers, type: count, main: true}
  - {name: stayed_away, title: Did not come back, type: count}
  - {name: share, title: Share, type: share, main: true}
*/

-- The day of the flags, and the shop's numbers for it. The functions past_fit and
-- past_return_probability are in forecast.go. They return NULL until the model is fitted.
CREATE VIEW past AS
SELECT DATE '1970-01-01' + CAST(past_fit(0) AS INTEGER) AS flag_day, CAST(past_fit(1) AS INTEGER) AS cycle_days,
  CAST(past_fit(2) AS INTEGER) AS horizon_days, past_fit(3) AS threshold;

-- The customers who were regular or flagged on that day, by their days away. flagged are the stored
-- members. recomputed applies the shipped rule to a model that was fitted to the orders up to that day.
CREATE TABLE node_standings AS
WITH members AS (
  SELECT customer_id FROM valid_transitions CROSS JOIN past
  WHERE audience = 'about_to_leave' AND change IN ('entered', 'left') AND CAST(as_of AS DATE) <= flag_day
  GROUP BY customer_id HAVING arg_max(change, time) = 'entered'
),
histories AS (
  SELECT customer_id, list(CAST(day - flag_day AS INTEGER)) FILTER (day <= flag_day) AS order_days, max(day) <= min(flag_day) AS stayed_away
  FROM customer_orders CROSS JOIN past WHERE day <= flag_day + horizon_days GROUP BY customer_id
),
standings AS (
  SELECT list_sort(list_distinct(order_days)) AS days, -days[-1] AS away, stayed_away,
    len(days) >= 4 AND away < 2 * horizon_days AS regular, customer_id IN (SELECT customer_id FROM members) AS flagged,
    CASE WHEN regular AND away >= cycle_days THEN past_return_probability(days) < threshold ELSE false END AS recomputed
  FROM histories CROSS JOIN past
)
SELECT flag_day, horizon_days, away, regular, flagged, recomputed, count(*) AS customers, count(*) FILTER (stayed_away) AS stayed_away
FROM standings CROSS JOIN past WHERE regular OR flagged GROUP BY ALL;

-- Stored flags count if there were any. After an import there are none that are old enough.
CREATE TABLE flags AS
WITH stored AS (SELECT bool_or(flagged) AS any_stored FROM node_standings)
SELECT any_stored, max(flag_day) AS flag_day, max(horizon_days) AS horizon_days, sum(customers) AS n, sum(stayed_away) AS gone
FROM node_standings CROSS JOIN stored WHERE CASE WHEN any_stored THEN flagged ELSE recomputed END GROUP BY any_stored;

-- Recency takes an even part of the customers who are tied for its last places.
CREATE TABLE report_rows AS
WITH by_recency AS (
  SELECT sum(customers) AS tied, sum(stayed_away) AS tied_gone, sum(tied) OVER (ORDER BY away DESC) - tied AS longer_away
  FROM node_standings WHERE regular GROUP BY away
),
taken AS (SELECT *, least(tied, greatest(0, n - longer_away)) AS part FROM by_recency CROSS JOIN flags),
choices(position, chosen, n, gone) AS (
  SELECT 1, 'About to leave', n, gone FROM flags
  UNION ALL SELECT 2, 'As many by recency', sum(part), round(sum(tied_gone * part / tied)) FROM taken
  UNION ALL SELECT 3, 'All regular customers', sum(tied), sum(tied_gone) FROM taken
)
SELECT chosen, CAST(n AS BIGINT) AS customers, CAST(gone AS BIGINT) AS stayed_away, gone / n AS share FROM choices WHERE n > 0 ORDER BY position;

CREATE TABLE report_notes AS
SELECT 'Chosen on ' || flag_day || '; the share had no order in the ' || horizon_days || ' days after it.' || CASE WHEN any_stored THEN ''
  ELSE ' Nobody was flagged then, as before an import, so these flags are recomputed from the orders up to that day.' END AS note
FROM flags
UNION ALL
SELECT 'Nobody was about to leave one horizon ago, or the orders do not reach back far enough to tell.' WHERE NOT EXISTS (SELECT 1 FROM flags);
