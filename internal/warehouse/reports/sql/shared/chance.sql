-- Tests that tell findings from chance.

-- The z-score that a row must exceed, so that only 1 of 20 tables has any row that does so by chance
-- (Bonferroni). The quantile of the normal distribution is formula 26.2.23 of Abramowitz and Stegun.
CREATE MACRO normal_quantile(t) AS t - (2.515517 + 0.802853 * t + 0.010328 * t * t) / (1 + 1.432788 * t + 0.189269 * t * t + 0.001308 * t * t * t);
CREATE MACRO z_limit(tests) AS normal_quantile(sqrt(-2 * ln(0.05 / greatest(tests, 1))));

-- The lower confidence bound of a count as a share of it, by Byar's approximation of the Poisson distribution.
CREATE MACRO lower_share(n, z) AS pow(greatest(0, 1 - 1 / (9 * n) - z / (3 * sqrt(n))), 3);

-- The z-score of some hits in some trials with the probability p: the signed root of the binomial
-- deviance, with a continuity correction. Unlike the normal approximation, it holds for small counts.
CREATE MACRO deviance_term(seen, expected) AS CASE WHEN seen > 0 AND expected > 0 THEN seen * ln(seen / expected) ELSE 0 END;
CREATE MACRO deviance_root(hits, trials, p) AS sqrt(greatest(0, 2 * (deviance_term(hits, trials * p) + deviance_term(trials - hits, trials * (1 - p)))));
CREATE MACRO binomial_z(hits, trials, p) AS CASE
  WHEN hits > trials * p + 0.5 THEN deviance_root(hits - 0.5, trials, p)
  WHEN hits < trials * p - 0.5 THEN -deviance_root(hits + 0.5, trials, p)
  ELSE 0 END;
