/*
title: How good the models are
description: >-
  Did what the models expected come true? Each customer counts once a week. Until the outcomes are known, the scores give an estimate.
position: 80
parameters:
  - {name: date, type: date, description: the last day of the latest week, default: yesterday, value: $today - 1, max: $today}
columns:
  - {name: model, title: Model, type: text, main: true}
  - {name: horizon_days, title: Days ahead, type: count}
  - {name: period, title: Period, type: text}
  - {name: from, title: From, type: date}
  - {name: to, title: To, type: date, main: true}
  - {name: state, title: State, type: text}
  - {name: customers, title: Customers, type: count}
  - {name: happened, title: Came true, type: share}
  - {name: auc, title: AUC, type: number, main: true}
  - {name: auc_error, title: ±, type: number}
  - {name: log_loss, title: Log-loss, type: number}
  - {name: avoidable_loss, title: Of it avoidable, type: number}
  - {name: calibration_error, title: Calibration error, type: number}
  - {name: amount_error, title: Error of amounts, type: money}
  - {name: ndcg, title: NDCG@10, type: number, optional: true}
  - {name: formula_ndcg, title: Of the formula, type: number, optional: true}
end_of_day: true
gauges: {row: model, column: period, values: [auc, auc_error, log_loss, avoidable_loss, calibration_error, amount_error, ndcg, formula_ndcg]}
*/

-- A label ends with its period: the days until its outcomes are known.
CREATE MACRO label_days(label) AS coalesce(TRY_CAST(regexp_extract(label, '_(\d+)d$', 1) AS INTEGER), 0);

-- The sums of 16 weeks, or of the label's period and 12 weeks before it; week 0 ends on $date. Sums of
-- decimals do not depend on their order.
CREATE TABLE node_bins AS
SELECT model, version, label, CAST(($date - day) // 7 AS INTEGER) AS week, bin,
  CAST(sum(scored) AS BIGINT) AS scored, CAST(sum(customers) AS BIGINT) AS n, CAST(sum(happened) AS BIGINT) AS hits,
  sum(CAST(scores AS DECIMAL(38, 9))) AS score_sum, sum(CAST(loss AS DECIMAL(38, 9))) AS loss
FROM quality WHERE day > $date - 7 * greatest(16, (label_days(label) + 6) // 7 + 12) AND day <= $date GROUP BY 1, 2, 3, 4, 5;

-- The log-loss of a score for outcomes of which a share came true.
CREATE MACRO bounded_ln(p) AS ln(greatest(p, 1e-12));
CREATE MACRO cross_entropy(share, score) AS -share * bounded_ln(score) - (1 - share) * bounded_ln(1 - score);

-- The bins of each row. The newest four weeks without outcomes get an estimate: what comes of the
-- scores if they are calibrated.
CREATE TABLE bins AS
WITH weeks AS (
  SELECT *, starts_with(label, 'next_order') AS is_amount, 1 / (1 + exp(-(bin + .5) / 4)) AS middle,
    (label_days(label) + 6) // 7 AS known_week
  FROM node_bins
),
measured AS (
  SELECT model, version, is_amount, 'week' AS period, week AS newest, bin, n, hits, score_sum, loss FROM weeks WHERE week >= known_week
  UNION ALL
  SELECT model, version, is_amount, 'four weeks', known_week, bin, n, hits, score_sum, loss FROM weeks WHERE week - known_week BETWEEN 0 AND 3
),
estimated AS (
  SELECT model, version, week, bin, middle, CAST(sum(scored) AS DOUBLE) AS n FROM weeks WHERE week < least(4, known_week) AND NOT is_amount GROUP BY 1, 2, 3, 4, 5
)
SELECT dense_rank() OVER (ORDER BY model, TRY_CAST(version AS BIGINT) DESC, version, period <> 'four weeks', newest) AS position, * FROM (
  SELECT model, version, is_amount, period, newest, bin, CAST(sum(n) AS DOUBLE) AS n, CAST(sum(hits) AS DOUBLE) AS hits,
    CAST(sum(score_sum) AS DOUBLE) AS score_sum, CAST(sum(loss) AS DOUBLE) AS loss
  FROM measured GROUP BY 1, 2, 3, 4, 5, 6
  UNION ALL
  SELECT model, version, false, 'estimate', week, bin, n, n * middle, n * middle, n * cross_entropy(middle, middle) FROM estimated
) WHERE n > 0 ORDER BY position, bin;

-- The AUC is the probability that a customer for whom it came true (a hit) has a higher score than
-- another one; equal bins count one half. That is the mean share of the misses below a hit, and of the
-- hits above a miss. DeLong's standard error follows from the variance of these shares. It is somewhat
-- too small for four weeks, because they have each customer four times.
CREATE TABLE ranking AS
WITH shares AS (
  SELECT position, hits, n - hits AS misses,
    (sum(n - hits) OVER (PARTITION BY position ORDER BY bin) - (n - hits) / 2) / nullif(sum(n - hits) OVER (PARTITION BY position), 0) AS below,
    (sum(hits) OVER (PARTITION BY position ORDER BY bin DESC) - hits / 2) / nullif(sum(hits) OVER (PARTITION BY position), 0) AS above
  FROM bins WHERE NOT is_amount
)
SELECT position, sum(hits * below) / sum(hits) AS auc, sqrt(
  greatest(0, sum(hits * below * below) / sum(hits) - auc * auc) / sum(hits)
  + greatest(0, sum(misses * above * above) / sum(misses) - auc * auc) / sum(misses)
) AS standard_error
FROM shares WHERE below IS NOT NULL AND above IS NOT NULL GROUP BY position;

-- Scores against outcomes in ten equally wide ranges: their mean difference, and the log-loss that
-- scores corrected to the outcomes would save.
CREATE TABLE calibration AS
WITH tenths AS (
  SELECT position, sum(n) AS size, sum(score_sum) / sum(n) AS score, sum(hits) / sum(n) AS share
  FROM bins WHERE NOT is_amount AND period <> 'estimate' GROUP BY position, least(9, floor(10 * score_sum / n))
)
SELECT position, sum(size * share) / sum(size) AS happened, sum(size * abs(score - share)) / sum(size) AS calibration_error,
  sum(size * (cross_entropy(share, score) - cross_entropy(share, share))) / sum(size) AS avoidable_loss
FROM tenths GROUP BY position;

-- The period of each version, and the first of its weeks in the report.
CREATE TABLE horizons AS
SELECT model, version, max(label_days(label)) AS horizon_days, max(week) AS first_week FROM node_bins GROUP BY 1, 2;

-- A model is worse if right scores would save .007 of log-loss: twice as much as in any four weeks of
-- an unchanged grocer. For few customers it must also be more than chance, which is larger for long
-- periods: a customer's four weeks then have almost the same outcome. Package learning/monitor warns
-- of this state.
CREATE TABLE score_rows AS
WITH periods AS (
  SELECT position, model, version, is_amount, period, newest, sum(n) AS size, sum(loss) / sum(n) AS mean_loss FROM bins GROUP BY 1, 2, 3, 4, 5, 6
)
SELECT position, model || ' ' || version AS model, horizon_days, period,
  $date - 7 * newest - CASE period WHEN 'four weeks' THEN 27 ELSE 6 END AS "from", $date - 7 * newest AS "to",
  CASE
    WHEN is_amount OR period = 'estimate' THEN ''
    WHEN period = 'four weeks' AND avoidable_loss > greatest(.007, CASE WHEN horizon_days > 28 THEN 60 ELSE 30 END / size) THEN 'worse'
    ELSE 'usual'
  END AS state,
  size AS customers, round(happened, 12) AS happened, round(auc, 12) AS auc,
  CASE WHEN period <> 'estimate' THEN round(2 * standard_error, 12) END AS auc_error,
  CASE WHEN NOT is_amount THEN round(mean_loss, 12) END AS log_loss,
  round(avoidable_loss, 12) AS avoidable_loss, round(calibration_error, 12) AS calibration_error,
  CASE WHEN is_amount THEN cents(mean_loss) END AS amount_error
FROM periods JOIN horizons USING (model, version) LEFT JOIN ranking USING (position) LEFT JOIN calibration USING (position);

-- The ranker has no stored scores: package learning/ranking measures the newest four weeks with known
-- outcomes. It is worse if it is below the formula by more than chance.
CREATE TABLE report_rows AS
SELECT * EXCLUDE (position) FROM (
  SELECT * FROM score_rows
  UNION ALL BY NAME
  SELECT 'product_ranker ' || version AS model, horizon_days, 'four weeks' AS period, first_day AS "from", last_day AS "to",
    CASE WHEN ndcg + margin < formula_ndcg THEN 'worse' ELSE 'usual' END AS state,
    cases AS customers, round(ndcg, 12) AS ndcg, round(formula_ndcg, 12) AS formula_ndcg
  FROM ranker_quality WHERE last_day + horizon_days <= $date
) ORDER BY position NULLS LAST, model;

CREATE TABLE report_notes AS
SELECT 'The report begins with the first scores at the end of a day, and has outcomes when their period has passed.' AS note FROM score_rows HAVING count(*) = 0
UNION ALL
SELECT model || ' ' || version || ' predicts ' || horizon_days || ' days ahead, so it has no outcomes before ' || ($date - 7 * first_week - 6 + horizon_days) || '.'
FROM horizons WHERE 7 * first_week < horizon_days ORDER BY note;
