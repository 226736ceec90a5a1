package expression_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
)

// shop returns records of customers with about twenty orders a year. One in refunds of them has a
// refund that still counts.
func shop(n, refunds int, cal *behavior.Calendar) (records []behavior.Record, end int64) {
	const day = 86_400_000
	start := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	end = start + 365*day
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range n {
		var rec behavior.Record
		ev := behavior.Event{Revision: 1, Time: start + rng.Int64N(60*day)}
		for id := uint64(0); ev.Time < end; id++ {
			ev.ID, ev.Kind, ev.Spend, ev.Discount = id, behavior.Purchase, rng.Int64N(1_000_000), rng.Int64N(50_000)
			ev.Lines = ev.Lines[:0]
			for _, amount := range []int64{ev.Spend / 2, ev.Spend - ev.Spend/2} {
				ev.Lines = append(ev.Lines, behavior.Line{ProductID: fmt.Sprint("p", rng.IntN(50)), Department: fmt.Sprint("d", rng.IntN(12)), Amount: amount})
			}
			rec, _ = behavior.Apply(rec, &ev, cal)
			ev.Time += rng.Int64N(36 * day)
		}
		if i%refunds == 0 {
			ev.Kind, ev.Spend = behavior.Refund, 10_000
			rec, _ = behavior.Apply(rec, &ev, cal)
		}
		records = append(records, rec)
	}
	return records, end
}

// rules resemble the shipped rules.
var rules = []string{
	"return_probability < 0.3 && spend_84 > 200",
	"overdue > 2 && purchases >= 4",
	"gap_before_last >= 84 && since(purchase) < days(7) && usual_basket > 50",
	"purchases == 1",
	"last_basket > 2.5 * usual_basket && purchases >= 4 && since(purchase) < days(1)",
	"new_departments > 0 && purchases >= 4",
	"return_probability > 0.8",
	"purchases == 2 && since(purchase) > days(30)",
	"since(cart_add) > hours(2) && since(cart_add) < days(2) && since(purchase) > since(cart_add)",
	"churn_risk > 0.7 && spend_84 > 200",
	"spend > 1000 && since(purchase) > days(60)",
	"discount_share_84 > 0.3",
}

func BenchmarkFacts(b *testing.B) {
	cal := calendar(b)
	fitted := value.NewShop(cycle.Settings{})
	fitted.Returns = value.FitReturns(nil, 0, fitted.Horizons)
	for _, refunds := range []int{5, 1_000_000} {
		records, end := shop(20_000, refunds, cal)
		for _, which := range [][]string{{"return_probability < 0.3 && spend_84 > 200"}, {"churn_risk > 0.7"}, {"purchases == 1"}, {"spend_84 > 200"}, {"return_probability < 0.3"}, {"last_basket > 100"}, rules} {
			name := which[0]
			if len(which) > 1 {
				name = "dozen"
			}
			b.Run(fmt.Sprintf("refunds=%d/%s", refunds, name), func(b *testing.B) {
				var compiled []*expression.Expression
				needs := expression.Needs(0)
				for _, text := range which {
					e, err := expression.Condition(text, models)
					require.NoError(b, err)
					compiled = append(compiled, e)
					needs |= e.Needs()
				}
				var f expression.Facts
				source := expression.Source{Calendar: cal, At: end, Shop: fitted, Scores: []expression.Score{{Model: "purchase_prediction", Value: .5}, {Model: "churn_risk", Value: .6}}}
				b.ReportAllocs()
				n, holds := 0, 0
				for b.Loop() {
					source.Record = records[n%len(records)]
					n++
					f.Load(needs, &source)
					for _, e := range compiled {
						if e.True(&f) {
							holds++
						}
					}
				}
				b.ReportMetric(float64(holds)/float64(n), "true")
			})
		}
	}
}
