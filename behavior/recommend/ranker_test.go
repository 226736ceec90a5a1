package recommend_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior/productstats"
	"footfall/behavior/recommend"
)

func sampleOf(through int32, customers ...*customer) *productstats.Sample {
	sample := productstats.NewSample(through)
	for i, c := range customers {
		sample.Add(fmt.Sprint(i), c.history)
	}
	return sample
}

func TestFeaturesOfACandidate(t *testing.T) {
	ann := newCustomer(t).buy(28, "tea", "milk").buy(14, "tea").buy(7, "bread", "milk", "jam").buy(2, "")
	stats, p := fit(ann, newCustomer(t).buy(1, "tea")), ann.load()
	row := p.AppendFeatures(nil, []recommend.Candidate{{ID: "tea", Product: p.Find("tea")}}, stats)
	require.Len(t, row, len(recommend.FeatureNames))
	pair, half := 1/(1+1/math.Log2(3)), func(x, halfLife float64) float64 { return math.Pow(.5, x/halfLife) }
	want := map[string]float64{
		"log_purchases": math.Log(3), "log_decayed_14": math.Log(1.75), "visit_share": 2. / 3, "mean_gain": (1 + pair) / 2,
		"visit_share_4":       (half(1, 4) + half(2, 4)) / (1 + half(1, 4) + half(2, 4)),
		"gain_16":             (half(1, 16) + pair*half(2, 16)) / (1 + half(1, 16) + half(2, 16)),
		"log_days_since_last": math.Log(15), "log_days_since_first": math.Log(29), "log_visits_since_last": math.Log(2), "log_purchase_gap": math.Log(15),
		"log_visits": math.Log(4), "log_days_away": math.Log(8), "log_basket_size": math.Log(3), "log_last_basket_size": math.Log(4),
		"log_purchases_per_product": math.Log(2.5), "log_recent": math.Log(2), "log_popular": math.Log(4), "log_buyers": math.Log(3), "repeat_rate": 2. / 7,
	}
	for name, value := range want {
		require.InDelta(t, value, row[slices.Index(recommend.FeatureNames[:], name)], 1e-6, name)
	}
}

// Training rows for a past day equal the rows served on that day. Later purchases do not change them.
func TestCasesHaveTheServedFeatures(t *testing.T) {
	const day, horizon = today - 40, 28
	random := rand.New(rand.NewPCG(3, 4))
	customers := make([]*customer, 8)
	for i := range customers {
		customers[i] = newCustomer(t).buy(45, "") // a shopping day without a product
		for range 40 {
			products := make([]string, 1+random.IntN(8))
			for j := range products {
				products[j] = fmt.Sprint(random.IntN(100))
			}
			customers[i].buy(random.IntN(150), products...)
		}
	}
	backtest := recommend.Backtest{Sample: sampleOf(today, customers...), Formula: productstats.DefaultFormula, Horizon: horizon}
	cases, stats := slices.Collect(backtest.Cases(day, math.MaxInt)), sampleOf(day, customers...).Counts(day)
	require.Len(t, cases, len(customers))
	for i, c := range customers {
		var p recommend.Purchases
		p.Load(c.history, day)
		list := p.BuyAgain(backtest.Formula, stats, nil, recommend.Reranked)
		require.Equal(t, idsOf(list), cases[i].Products)
		require.Equal(t, p.AppendFeatures(nil, list, stats), cases[i].Features)
	}
	some := slices.Collect(backtest.Cases(day, 4*recommend.Reranked))
	require.NotEmpty(t, some)
	require.Less(t, len(some), len(cases))
}

// An export that ended years ago has the features of its last day, which the ranker has learned from.
func TestFeaturesOfAnOldExport(t *testing.T) {
	const age = 3000
	ann, bob := newCustomer(t).buy(age+30, "tea", "milk").buy(age+5, "tea"), newCustomer(t).buy(age, "tea")
	featuresOn := func(day int32) []float32 {
		var p recommend.Purchases
		p.Load(ann.history, day)
		stats := sampleOf(day, ann, bob).Counts(day)
		return p.AppendFeatures(nil, p.BuyAgain(stats.Formula(), stats, nil, recommend.Reranked), stats)
	}
	require.Equal(t, featuresOn(today-age), featuresOn(today))
	require.NotEqual(t, featuresOn(today-age), featuresOn(today-age+7), "a short pause counts")
}

// The outcome is the first basket within the horizon, with the products that are no candidates.
func TestOutcomeOfACase(t *testing.T) {
	backtest := recommend.Backtest{Formula: productstats.DefaultFormula, Horizon: 10, Sample: sampleOf(today,
		newCustomer(t).buy(30, "tea", "milk").buy(20, "tea").buy(10, "milk", "jam").buy(9, "tea"),
		newCustomer(t).buy(30, "tea").buy(9, "tea"), // comes back too late
		newCustomer(t).buy(15, "tea"),               // has no past
	)}
	cases := slices.Collect(backtest.Cases(today-20, math.MaxInt))
	require.Len(t, cases, 1)
	c := cases[0]
	require.Equal(t, []any{[]string{"tea", "milk"}, []bool{false, true}, 2}, []any{c.Products, c.Bought, c.BasketSize})
	second := 1 / math.Log2(3)
	require.InDelta(t, second/(1+second), c.NDCG([]float32{0, 0}), 1e-9, "equal scores keep the formula's order")
	require.InDelta(t, recommend.Gain(2), c.NDCG([]float32{.1, .2}), 1e-9)
}

func TestRerank(t *testing.T) {
	list := []recommend.Candidate{{ID: "a", Score: 9}, {ID: "b", Score: 8}, {ID: "c", Score: 7}, {ID: "d", Score: 6}}
	recommend.Rerank(list, []float32{.25, .5, .25})
	require.Equal(t, []recommend.Candidate{{ID: "b", Score: .5}, {ID: "a", Score: .25}, {ID: "c", Score: .25}, {ID: "d"}}, list)
}
