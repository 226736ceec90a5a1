-- The statistics of the reports lift and power. docs/design/decisions/lift.md gives the reasons.
-- y is a customer's outcome, and x the spend in the days before the assignment.

CREATE MACRO lift_history_days() AS 84;

-- The customers that each group needs for an interval.
CREATE MACRO lift_min_group() AS 10;

-- The caps of y and x: the 99th percentile of their positive values, with linear interpolation.
-- The report defines lift_amounts(variable, amount, customers).
CREATE VIEW lift_percentiles AS
WITH ranked AS (
  SELECT variable, amount, sum(customers) OVER (PARTITION BY variable ORDER BY amount) AS up_to,
    0.99 * (sum(customers) OVER (PARTITION BY variable) - 1) AS place
  FROM lift_amounts WHERE amount > 0
),
neighbours AS (
  SELECT variable, place, min(amount) FILTER (up_to > floor(place)) AS below, min(amount) FILTER (up_to > ceil(place)) AS above
  FROM ranked GROUP BY variable, place
),
caps AS (SELECT variable, below + (place - floor(place)) * coalesce(above - below, 0) AS cap FROM neighbours)
SELECT max(cap) FILTER (variable = 'y') AS y_cap, max(cap) FILTER (variable = 'x') AS x_cap FROM caps;

-- The sum of the products of the deviations from the means, from the sums of a, b and a * b.
CREATE MACRO co_deviation(n, a, b, ab) AS ab - a * b / n;

-- The slope of y over x (CUPED); 0 if x is constant, apart from rounding errors.
CREATE MACRO lift_slope(n, x, y, xx, xy) AS
  CASE WHEN co_deviation(n, x, x, xx) > 1e-9 * xx THEN co_deviation(n, x, y, xy) / co_deviation(n, x, x, xx) ELSE 0 END;

-- The sample variance of y - slope * x.
CREATE MACRO adjusted_variance(slope, n, x, y, xx, xy, yy) AS
  greatest(0, co_deviation(n, y, y, yy) - 2 * slope * co_deviation(n, x, y, xy) + slope * slope * co_deviation(n, x, x, xx)) / (n - 1);

-- The standard errors in half of a 95% confidence sequence, which holds for any number of looks
-- (Waudby-Smith et al., arXiv 2103.06476). progress is the customers over the planned ones.
CREATE MACRO sequence_mixture(progress) AS progress * (-2 * ln(0.05) + ln(1 - 2 * ln(0.05)));
CREATE MACRO sequence_quantile(progress) AS
  sqrt(2 * (1 + 1 / sequence_mixture(progress)) * ln(sqrt(sequence_mixture(progress) + 1) / 0.05));

-- A difference as a share of the mean that all customers would have had without the campaign.
-- NULL if that mean is not positive, apart from rounding errors: the lift is then unbounded.
CREATE MACRO relative_lift(difference, mean, treated_share) AS
  CASE WHEN mean - difference * treated_share > 1e-9 * mean THEN difference / (mean - difference * treated_share) END;

-- The effect on each measure. The report defines lift_sums(measure, treated, planned, n, x, y, xx, xy, yy),
-- with one row for each measure and group.
CREATE VIEW lift_estimates AS
WITH slopes AS (
  SELECT measure, lift_slope(sum(n), sum(x), sum(y), sum(xx), sum(xy)) AS slope FROM lift_sums GROUP BY measure
),
compared AS (
  SELECT measure, planned, sum(n) FILTER (treated) AS n1, sum(n) FILTER (NOT treated) AS n0, sum(y) / sum(n) AS mean,
    sum(y) FILTER (NOT treated) > 0 AS has_baseline,
    sum((y - slope * x) / n) FILTER (treated) - sum((y - slope * x) / n) FILTER (NOT treated) AS difference,
    -- A small holdout often lacks large spenders, so that its own variance is too low.
    sqrt(greatest(
      sum(adjusted_variance(slope, n, x, y, xx, xy, yy) / n),
      adjusted_variance(slope, sum(n), sum(x), sum(y), sum(xx), sum(xy), sum(yy)) * sum(1 / n)
    )) AS standard_error
  FROM lift_sums JOIN slopes USING (measure) GROUP BY measure, planned, slope
),
bounded AS (
  SELECT *, n1 / (n1 + n0) AS treated_share,
    CASE WHEN least(n1, n0) >= lift_min_group() AND standard_error > 0 THEN sequence_quantile((n1 + n0) / planned) * standard_error END AS margin,
    difference - margin AS low, difference + margin AS high
  FROM compared WHERE n1 > 0 AND n0 > 0
)
SELECT measure, n1, n0, greatest(mean - difference * treated_share, 0) AS held_out, held_out + difference AS treated, difference, low, high,
  -- If the holdout has bought nothing, the divisor is only the adjustment for x.
  CASE WHEN has_baseline THEN relative_lift(difference, mean, treated_share) END AS lift,
  relative_lift(low, mean, treated_share) AS lift_low, relative_lift(high, mean, treated_share) AS lift_high,
  CASE WHEN low > 0 THEN 'It worked' WHEN high < 0 THEN 'It did harm' ELSE 'Cannot tell yet' END AS verdict
FROM bounded;
