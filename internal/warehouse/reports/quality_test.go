package reports_test

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/deploy/local"
	learned "footfall/internal/learning/quality"
	"footfall/internal/warehouse"
)

// scoredWeek returns the rows of the table quality for a week of customers. The true chance comes from
// a logit which changed turns into another one.
func scoredWeek(random *rand.Rand, day int32, customers int, known bool, changed func(logit float64) float64) (rows []warehouse.Quality, p []float64, y []bool) {
	for range customers {
		logit := 1.5 * random.NormFloat64()
		score := 1 / (1 + math.Exp(-logit))
		r := warehouse.Quality{Day: day - random.Int32N(7), Model: "churn_risk", Version: "3", Label: "churn_28d", Bin: int32(math.Floor(4 * logit)), Scored: 1}
		rows = append(rows, r)
		if !known {
			continue
		}
		happened := random.Float64() < 1/(1+math.Exp(-changed(logit)))
		p, y = append(p, score), append(y, happened)
		r.Scored, r.Customers, r.Scores, r.Loss = 0, 1, score, -math.Log(1-score)
		if happened {
			r.Happened, r.Loss = 1, -math.Log(score)
		}
		rows = append(rows, r)
	}
	return rows, p, y
}

func qualityOf(t *testing.T, rows []warehouse.Quality, last int32) []map[string]any {
	return reportOfRows(t, "quality", warehouse.QualityOfModels, rows, last)
}

// TestQuality compares the report with the measures of single predictions, and checks that it warns
// of a model whose scores no longer hold.
func TestQuality(t *testing.T) {
	const last = 20_000
	random := rand.New(rand.NewPCG(1, 2))
	same := func(logit float64) float64 { return logit }
	for name, tt := range map[string]struct {
		changed func(float64) float64
		state   string
	}{
		"as expected":      {same, "usual"},
		"more customers":   {func(logit float64) float64 { return logit + .5 }, "worse"},
		"a weaker ranking": {func(logit float64) float64 { return logit * .6 }, "worse"},
	} {
		t.Run(name, func(t *testing.T) {
			var rows []warehouse.Quality
			var want []learned.Measures
			for week := range int32(8) {
				next, p, y := scoredWeek(random, last-7*week, 2500, week >= 4, tt.changed)
				if rows = append(rows, next...); week >= 4 {
					measured, err := learned.Measure(p, y)
					require.NoError(t, err)
					want = append(want, measured)
				}
			}
			got := qualityOf(t, rows, last)
			require.Len(t, got, 1+8)
			for i, row := range got[5:] {
				require.Equal(t, []any{"churn_risk 3", "week", "usual"}, []any{row["model"], row["period"], row["state"]})
				require.InDelta(t, want[i].AUC, row["auc"], .002)
				require.InDelta(t, want[i].LogLoss, row["log_loss"], 1e-3)
				require.InDelta(t, want[i].ECE, row["calibration_error"], .01)
			}
			require.Subset(t, got[0], map[string]any{
				"period": "four weeks", "from": behavior.FormatDate(last - 55), "to": behavior.FormatDate(last - 28), "state": tt.state, "customers": 10_000.,
			})
			require.Subset(t, got[1], map[string]any{
				"period": "estimate", "from": behavior.FormatDate(last - 6), "to": behavior.FormatDate(last), "state": "", "customers": 2500., "happened": nil,
			})
			require.InDelta(t, .81, got[1]["auc"], .015) // what these scores have if they are right
		})
	}
}

// Few customers have a campaign, or order soon. Their outcomes count, and an amount has no estimate
// before.
func TestQualityOfRareOutcomes(t *testing.T) {
	const last = 20_000
	var rows []warehouse.Quality
	for week := range int32(8) {
		for _, r := range []warehouse.Quality{{Model: "redemption", Label: "redeem_28d"}, {Model: "next_order_value", Label: "next_order_28d", Bin: 12}} {
			r.Day, r.Version, r.Scored = last-7*week, "1", 100
			rows = append(rows, r)
			if week >= 4 {
				r.Scored, r.Customers, r.Happened, r.Scores, r.Loss = 0, 10, 5, 5, 7
				rows = append(rows, r)
			}
		}
	}
	periods := map[any][]any{}
	for _, row := range qualityOf(t, rows, last) {
		periods[row["model"]] = append(periods[row["model"]], row["period"])
		if row["model"] == "next_order_value 1" {
			require.Subset(t, row, map[string]any{"state": "", "auc": nil, "log_loss": nil, "amount_error": "0.70"})
		}
	}
	known := []any{"week", "week", "week", "week"}
	estimates := []any{"four weeks", "estimate", "estimate", "estimate", "estimate"}
	require.Equal(t, map[any][]any{"redemption 1": append(estimates, known...), "next_order_value 1": append([]any{"four weeks"}, known...)}, periods)
}

// A model for half a year is measured on the scores of half a year ago, beside one for a week.
func TestQualityOfLongPeriods(t *testing.T) {
	const last = 20_000
	var rows []warehouse.Quality
	for week := range int32(45) {
		for name, known := range map[string]int32{"churn_182d": 26, "purchase_7d": 1} {
			r := warehouse.Quality{Day: last - 7*week, Model: name, Version: "1", Label: name, Scored: 10}
			if week >= known {
				r.Customers, r.Happened, r.Scores, r.Loss = 10, 5, 5, 7
			}
			rows = append(rows, r)
		}
	}
	got := qualityOf(t, rows, last)
	require.Len(t, got, (1+4+12)+(1+1+15))
	require.Subset(t, got[0], map[string]any{"model": "churn_182d 1", "horizon_days": 182., "period": "four weeks", "to": behavior.FormatDate(last - 182), "customers": 40.})
	require.Subset(t, got[17], map[string]any{"model": "purchase_7d 1", "horizon_days": 7., "period": "four weeks", "to": behavior.FormatDate(last - 7)})
}

// TestErrorOfAUC checks that the AUC of most weeks is within the interval around the true one.
func TestErrorOfAUC(t *testing.T) {
	local.SkipUnlessHeavy(t)
	random, within := rand.New(rand.NewPCG(3, 4)), 0
	same := func(logit float64) float64 { return logit }
	const weeks, last = 200, 20_000
	// Each week is a version, and the truth is the newest one.
	var rows []warehouse.Quality
	for version := range weeks + 1 {
		customers := 500
		if version == weeks {
			customers = 200_000
		}
		week, _, _ := scoredWeek(random, last, customers, true, same)
		for _, r := range week {
			r.Version = strconv.Itoa(version)
			rows = append(rows, r)
		}
	}
	got := qualityOf(t, rows, last+28)
	require.Len(t, got, 2*(weeks+1)) // four weeks, and one week
	require.Equal(t, "churn_risk 200", got[0]["model"])
	for _, row := range got[2:] {
		if row["period"] == "week" && math.Abs(row["auc"].(float64)-got[0]["auc"].(float64)) < row["auc_error"].(float64) {
			within++
		}
	}
	require.InDelta(t, .95, float64(within)/weeks, .04)
}
