/*
title: What can a campaign show?
description: >-
  The smallest effect that a campaign for some customers can show, for several sizes of the holdout. The report lift finds an effect of
  that size in roughly four of five campaigns.
example: --where 'purchases > 0 && consent("email")' --holdout 20
position: 76
parameters:
  - {name: where, type: rule, description: the customers of the campaign, default: all customers}
  - {name: holdout, type: integer, description: the percentage that is held out, value: 10, min: 0, max: 90}
  - {name: days, type: integer, description: the days in which orders count, value: 28, min: 1, max: 730}
columns:
  - {name: holdout, title: Holdout, type: share, main: true}
  - {name: treated, title: Treated, type: count}
  - {name: held_out, title: Held out, type: count}
  - {name: spend_lift, title: Lift of spend, type: share, main: true}
  - {name: buyers_lift, title: Lift of buyers, type: share, main: true}
  - {name: advice, title: Advice, type: text}
*/

-- The customers' own last days would mislead: those who are about to leave bought nothing in them.
-- So the estimate takes the customers who looked alike one period ago, and what they spent next.
CREATE TABLE moments AS SELECT present, present - $days AS past FROM (SELECT coalesce(last_full_day() + 1, $today) AS present);

-- Customers look alike if their recency, orders and recent spend are of the same magnitudes.
CREATE MACRO look_of(days_away, orders, recent_spend) AS CASE WHEN orders > 0 THEN
  CAST(10000 * floor(log2(greatest(days_away, 1))) + 100 * least(floor(log2(orders)), 3) + floor(ln(1 + recent_spend)) AS INTEGER) END;

CREATE TABLE node_members AS
WITH buyers AS (
  SELECT customer_id, look_of(max(present) - max(day), count(*), coalesce(sum(spend) FILTER (day >= present - lift_history_days()), 0)) AS look
  FROM customer_orders CROSS JOIN moments GROUP BY customer_id
)
SELECT look, count(*) AS members FROM selected_customers LEFT JOIN buyers USING (customer_id) GROUP BY look;

-- The past customers, in cells with nearly the same x and y.
CREATE TABLE node_cells AS
WITH buyers AS (
  SELECT coalesce(sum(spend) FILTER (day >= past - lift_history_days() AND day < past), 0) AS x, coalesce(sum(spend) FILTER (day >= past), 0) AS y,
    look_of(max(past) - max(day) FILTER (day < past), count(*) FILTER (day < past), x) AS look
  FROM customer_orders CROSS JOIN moments WHERE day < present GROUP BY customer_id
)
SELECT look, ceil(4 * ln(1 + x)) AS x_bin, ceil(8 * ln(1 + y)) AS y_bin, count(*) AS n, sum(x) AS x_sum, sum(y) AS y_sum
FROM buyers WHERE look IS NOT NULL GROUP BY ALL;

-- Each cell stands for a number of members. Members without any order are expected to buy nothing.
CREATE TABLE cells AS
WITH looks AS (SELECT look, sum(members) AS members FROM node_members GROUP BY look),
added AS (SELECT look, sum(n) AS n, sum(x_sum) / sum(n) AS x, sum(y_sum) / sum(n) AS y FROM node_cells GROUP BY look, x_bin, y_bin)
SELECT n AS examples, members * n / sum(n) OVER (PARTITION BY look) AS weight, x, y FROM added JOIN looks USING (look)
UNION ALL SELECT 0, members, 0, 0 FROM looks WHERE look IS NULL;

CREATE VIEW lift_amounts AS SELECT unnest(['y', 'x']) AS variable, unnest([y, x]) AS amount, weight AS customers FROM cells;

-- One row, with the variances of the measures over their squared means. They are NULL unless most
-- members have look-alikes, and ten of these bought.
CREATE TABLE spread AS
WITH capped AS (SELECT examples, weight, least(x, x_cap) AS x, least(y, y_cap) AS y FROM cells CROSS JOIN lift_percentiles),
sums AS (
  SELECT sum(weight) AS n, sum(weight * x) AS sx, sum(weight * y) AS sy, sum(weight * x * x) AS xx, sum(weight * x * y) AS xy, sum(weight * y * y) AS yy,
    sum(weight) FILTER (y > 0) / sum(weight) AS buying, sum(examples) FILTER (y > 0) AS examples
  FROM capped
)
SELECT customers, buying, coalesce(2 * n >= customers AND examples >= 10, false) AS known,
  CASE WHEN known THEN adjusted_variance(lift_slope(n, sx, sy, xx, xy), n, sx, sy, xx, xy, yy) / pow(sy / n, 2) END AS spend_variance,
  CASE WHEN known THEN (1 - buying) / buying END AS buyers_variance
FROM sums CROSS JOIN (SELECT coalesce(sum(members), 0) AS customers FROM node_members);

-- The lift that is found with a probability of 80%, whose normal quantile is 0.8416.
CREATE MACRO detectable_lift(variance, n, share) AS CASE WHEN n * least(share, 1 - share) >= lift_min_group() AND variance > 0
  THEN (sequence_quantile(1) + 0.8416) * sqrt(variance / (n * share * (1 - share))) END;

-- The proposed holdout is the smallest one that can show a lift of 10%, or else half.
CREATE TABLE choices AS
WITH lifts AS (
  SELECT percent, percent / 100 AS holdout, round(customers * holdout) AS held_out, customers - held_out AS treated,
    -- Treated customers who spend more also vary more, which widens the interval.
    detectable_lift(spend_variance, customers, holdout) AS plain_lift, plain_lift * (1 + (1 - holdout) * plain_lift) AS spend_lift,
    detectable_lift(buyers_variance, customers, holdout) AS more_buyers,
    CASE WHEN buying * (1 + more_buyers) <= 1 THEN more_buyers END AS buyers_lift
  FROM (SELECT DISTINCT unnest([5, 10, 20, 50, $holdout]) AS percent) CROSS JOIN spread
)
SELECT *, percent = $holdout AS chosen, percent = least(min(percent) FILTER (spend_lift <= 0.1) OVER (), 50) AS proposed FROM lifts;

CREATE TABLE report_rows AS
SELECT holdout, treated, held_out, spend_lift, buyers_lift,
  nullif(concat_ws(', ', CASE WHEN chosen THEN 'chosen' END, CASE WHEN proposed THEN 'proposed' END), '') AS advice
FROM choices ORDER BY percent;

CREATE TABLE report_notes AS
SELECT unnest([
  CASE
    WHEN customers = 0 THEN 'No customer matches today, so it is not known yet what a campaign can show.'
    WHEN $holdout = 0 THEN 'Without a holdout, the campaign shows its reach and redemptions, but no effect.'
    WHEN customers * least(c.holdout, 1 - c.holdout) < lift_min_group()
      THEN 'With ' || $holdout || '% of ' || count_text(customers, 'customer') || ' held out, the campaign can show no effect: each group needs at least ' || lift_min_group() || ' customers.'
    WHEN c.spend_lift IS NULL THEN 'It is not known what this campaign can show: too few similar customers bought in the last ' || $days || ' days, or the orders do not reach back far enough.'
    ELSE 'With ' || $holdout || '% of ' || count_text(customers, 'customer') || ' held out, the campaign can show a rise in spend of about ' || percent_text(c.spend_lift) || ' or more'
      || coalesce(', and a rise in buyers of about ' || percent_text(c.buyers_lift), '') || '. A smaller effect will probably end as "Cannot tell yet".'
  END,
  CASE WHEN p.percent > $holdout THEN 'Hold out ' || p.percent || '% to see a rise in spend of about ' || percent_text(p.spend_lift) || '.' END,
  CASE WHEN p.spend_lift > 0.1 THEN 'To see a rise of 10%, it takes about ' || count_text(round(customers * pow(1.05 * p.plain_lift / 0.1, 2), -2), 'customer')
    || ', with half of them held out. A campaign for everybody who enters the audience collects customers over months.' END
]) AS note
FROM spread CROSS JOIN choices c CROSS JOIN choices p WHERE c.chosen AND p.proposed;
