package wording

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/inference"
	"footfall/messages/footfallv1"
)

// explain returns the summary and the sentences for a model that reads the features of its baseline.
func explain(c *footfallv1.Customer, model *inference.Contract, value, typical float64, contributions ...inference.Contribution) []string {
	model.Inputs = []inference.Input{{Name: inference.Features}}
	for name := range model.Baseline {
		model.Inputs[0].Features = append(model.Inputs[0].Features, name)
	}
	summary, reasons := Explain(&inference.Explanation{Contract: model, Value: value, Baseline: typical, Contributions: contributions}, c, "EUR")
	all := []string{summary}
	for _, r := range reasons {
		all = append(all, r.GetSentence())
	}
	return all
}

func predicting(output string, kind inference.Kind, baseline map[string]float32) *inference.Contract {
	return &inference.Contract{Name: "own_model", Outputs: []inference.Output{{Name: output, Kind: kind}}, Baseline: baseline}
}

func part(feature string, value float64) inference.Contribution {
	return inference.Contribution{Feature: feature, Value: value}
}

// away has been away for longer than the features of models can say.
var away = &footfallv1.Customer{
	Rhythm:   &footfallv1.Rhythm{RecencyDays: 170.4, UsualGap: 45, Overdue: 3.787},
	Features: map[string]float64{"recency_days": 84, "visit_days_365": 5, "log_spend_84": math.Log1p(1234.5), "opens": 3, "opened": expression.Never, "age": -1},
}

func TestChurnIsWordedAsComingBack(t *testing.T) {
	model := predicting("churn_182d", inference.Probability, map[string]float32{"recency_days": 30, "visit_days_365": 2, "visit_days_28": 0, "overdue": 1})
	require.Equal(t, []string{
		"The chance of coming back within 182 days is 40%, against 60% for a typical customer.",
		"The last order was 170 days ago (typical: 30 days); this lowers the chance of coming back by 25 points.",
		"The customer had 5 shopping days in the last 12 months (typical: 2) and 0 in the last 4 weeks (typical: 0); this raises the chance of coming back by 6 points.",
		"The customer usually buys every 45 days and has been away 3.8 times as long; this lowers the chance of coming back by 1 point.",
	}, explain(away, model, .6, .4, part("overdue", .01), part("visit_days_84", -.08), part("visit_days_28", .02), part("recency_days", .25), part("discounts", .001)))
}

func TestChurnOfAnotherPeriodIsAScore(t *testing.T) {
	c := &footfallv1.Customer{Rhythm: away.GetRhythm(), ReturnForecast: &footfallv1.ReturnForecast{HorizonDays: 91}}
	require.Equal(t, []string{
		"The own model score for the next 28 days is over 99%, against 40% for a typical customer. The chance of coming back does not use it, because the shop's horizon is 91 days.",
		"The last order was 170 days ago; this raises the score by 60 points.",
	}, explain(c, predicting("churn_28d", inference.Probability, nil), 1, .4, part("recency_days", .6)))
}

func TestExplainFitted(t *testing.T) {
	summary, reasons := ExplainFitted(&footfallv1.Customer{
		Rhythm: away.GetRhythm(), Lifetime: &footfallv1.Lifetime{ShoppingDays: 5}, ReturnForecast: &footfallv1.ReturnForecast{ReturnProbability: .23, HorizonDays: 91},
	}, .4, .8)
	require.Equal(t, "The chance of coming back within 91 days is 23%, against 40% for a new customer right after the first order.", summary)
	require.Len(t, reasons, 2)
	require.Equal(t, "The last order was 170 days ago; this lowers the chance of coming back by 57 points.", reasons[0].GetSentence())
	require.Equal(t, "The customer has had 5 shopping days and usually buys every 45 days; this raises the chance of coming back by 40 points.", reasons[1].GetSentence())
}

func TestAmountsAndOwnFeatures(t *testing.T) {
	model := predicting("next_order_28d", inference.Amount, map[string]float32{"log_spend_84": float32(math.Log1p(100)), "opens": 1, "opened": 12.5, "age": 40})
	model.Expressions = inference.ExpressionFeatures{{Name: "opens", Description: "e-mails opened in 30 days"}, {Name: "opened"}, {Name: "age", Missing: -1}}
	require.Equal(t, []string{
		"The expected value of the next order, if it comes within 28 days, is 34.50 EUR, against 20.00 EUR for a typical customer.",
		"The customer spent 1,234.50 EUR in the last 12 weeks (typical: 100.00 EUR); this raises the expected value by 15.00 EUR.",
		"E-mails opened in 30 days: 3 (typical: 1); this raises the expected value by 2.50 EUR.",
		"Opened: never (typical: 12.5); this lowers the expected value by 2.00 EUR.",
		"Age: unknown (typical: 40); this lowers the expected value by 1.00 EUR.",
	}, explain(away, model, 34.5, 20, part("spend", 15), part("opens", 2.5), part("opened", -2), part("age", -1)))

	require.Equal(t, []string{"The own model score for the next 14 days is under 1%, against over 99% for a typical customer."},
		explain(away, predicting("complaint_14d", inference.Probability, nil), 0, 1))
}

// Every feature has words, also for a customer without any order.
func TestEveryFeatureHasWords(t *testing.T) {
	for _, c := range []*footfallv1.Customer{away, {}} {
		model := predicting("purchase_7d", inference.Probability, nil)
		fallback := explain(c, model, .5, .4, part("other", .1))[1]
		for _, name := range append(append([]string{inference.Sequence}, behavior.FeatureNames...), behavior.SequenceNames[:]...) {
			sentence := explain(c, model, .5, .4, part(name, .1))[1]
			require.NotEqual(t, fallback, sentence, name)
			require.Regexp(t, `^[A-Z][^_]+; this raises the chance by 10 points\.$`, sentence)
			require.NotRegexp(t, "NaN|Inf", sentence)
		}
	}
}
