package reports

import (
	"context"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	learned "footfall/internal/learning/quality"
	"footfall/internal/warehouse"
)

// scored returns the rows of the table quality for a week of customers. The true chance comes from
// a logit which changed turns into another one.
func scored(random *rand.Rand, day int32, customers int, known bool, changed func(logit float64) float64) (rows []warehouse.Quality, p []float64, y []bool) {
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

func qualityOf(t *testing.T, rows []warehouse.Quality, last int32) *Table {
	q := &Query{Today: last + 1, Parameters: Parameters{}}
	q.Cube = func(context.Context, string, Parameters) (Cube, error) {
		out := Cube{}
		addWeeks(out, rows, last)
		return out, nil
	}
	table, err := qualityTable(t.Context(), q)
	require.NoError(t, err)
	return table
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
		"as expected":      {same, stateUsual},
		"more customers":   {func(logit float64) float64 { return logit + .5 }, stateWorse},
		"a weaker ranking": {func(logit float64) float64 { return logit * .6 }, stateWorse},
	} {
		t.Run(name, func(t *testing.T) {
			var rows []warehouse.Quality
			for week := range int32(8) {
				next, p, y := scored(random, last-7*week, 2500, week >= 4, tt.changed)
				rows = append(rows, next...)
				if week < 4 {
					continue
				}
				want, err := learned.Measure(p, y)
				require.NoError(t, err)
				row := qualityOf(t, next, last-7*week+28).Rows[1]
				require.Equal(t, []any{"churn_risk 3", periodWeek}, row[:2])
				require.InDelta(t, want.AUC, row[7], .002)
				require.InDelta(t, want.LogLoss, row[9], 1e-3)
				require.InDelta(t, want.ECE, row[11], .01)
			}
			table := qualityOf(t, rows, last)
			require.Len(t, table.Rows, 1+8)
			month, estimate := table.Rows[0], table.Rows[1]
			require.Equal(t, []any{periodMonth, Day(last - 55), Day(last - 28), tt.state, int64(10_000)}, month[1:6])
			require.Equal(t, []any{periodEstimate, Day(last - 6), Day(last), "", int64(2500), nil}, estimate[1:7])
			require.InDelta(t, .81, estimate[7], .015) // what these scores have if they are right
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
	for _, row := range qualityOf(t, rows, last).Rows {
		periods[row[0]] = append(periods[row[0]], row[1])
	}
	known := []any{periodWeek, periodWeek, periodWeek, periodWeek}
	estimates := []any{periodMonth, periodEstimate, periodEstimate, periodEstimate, periodEstimate}
	require.Equal(t, map[any][]any{"redemption 1": append(estimates, known...), "next_order_value 1": append([]any{periodMonth}, known...)}, periods)
}

// TestErrorOfAUC checks that the AUC of most weeks is within the interval around the true one.
func TestErrorOfAUC(t *testing.T) {
	random, within := rand.New(rand.NewPCG(3, 4)), 0
	same := func(logit float64) float64 { return logit }
	const weeks, last = 200, 20_000
	all, _, _ := scored(random, last, 200_000, true, same)
	truth := qualityOf(t, all, last+28).Rows[1][7].(float64)
	for range weeks {
		rows, _, _ := scored(random, last, 500, true, same)
		row := qualityOf(t, rows, last+28).Rows[1]
		if math.Abs(row[7].(float64)-truth) < row[8].(float64) {
			within++
		}
	}
	require.InDelta(t, .95, float64(within)/weeks, .04)
}
