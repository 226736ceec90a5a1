// Package wording turns the explanation of a score into sentences for a marketer. The API returns
// them, and the command line and the console only print them.
package wording

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"footfall/behavior"
	"footfall/behavior/label"
	"footfall/inference"
	"footfall/messages/footfallv1"
)

// minEffect is the smallest contribution that gets a sentence: half a percentage point of a
// probability, or that share of the typical amount.
const minEffect = .005

// Explain returns a sentence about a score, and one for each topic that changes it noticeably, the
// largest change first. currency is an ISO 4217 code.
func Explain(e *inference.Explanation, customer *footfallv1.Customer, currency string) (summary string, reasons []*footfallv1.ExplanationReason) {
	w := writer{model: e.Contract, customer: customer, currency: currency}
	w.label, _ = label.Parse(w.model.Outputs[0].Name)
	for _, c := range e.Contributions {
		topic := c.Feature
		if w.model.Expressions.Find(topic) == nil {
			topic = topicOf(topic)
		}
		i := slices.IndexFunc(reasons, func(r *footfallv1.ExplanationReason) bool { return r.GetTopic() == topic })
		if i < 0 {
			i, reasons = len(reasons), append(reasons, &footfallv1.ExplanationReason{Topic: topic})
		}
		reasons[i].Contribution += c.Value
	}
	threshold := minEffect
	if w.isAmount() {
		threshold *= max(1, e.Baseline)
	}
	reasons = slices.DeleteFunc(reasons, func(r *footfallv1.ExplanationReason) bool { return math.Abs(r.GetContribution()) < threshold })
	slices.SortStableFunc(reasons, func(a, b *footfallv1.ExplanationReason) int {
		return cmp.Compare(math.Abs(b.GetContribution()), math.Abs(a.GetContribution()))
	})
	for _, r := range reasons {
		r.Sentence = capitalize(w.fact(r.GetTopic())) + "; this " + w.effect(r.GetContribution()) + "."
	}
	return w.summary(e.Value, e.Baseline), reasons
}

// topicOf returns the topic of a contribution, which is named after a feature, a group of features
// or a column of the sequence.
func topicOf(name string) string {
	if i := behavior.FeatureIndex(name); i >= 0 {
		return behavior.FeatureTable[i].Group
	}
	return cmp.Or(map[string]string{"age_days": "recency", "gap_days": "rhythm", "log_spend": "spend", "discount_share": "discounts"}[name], name)
}

// writer writes the sentences about one score of one customer.
type writer struct {
	model    *inference.Contract
	customer *footfallv1.Customer
	currency string
	// label is zero if Footfall does not know what the model predicts.
	label label.Label
}

func (w *writer) isAmount() bool { return w.model.Outputs[0].Kind == inference.Amount }

// summary says what a score means. A churn risk is stated as the chance of coming back, which is
// the number that users see everywhere else.
func (w *writer) summary(value, typical float64) string {
	format, subject := percent, "The "+strings.ReplaceAll(w.model.Name, "_", " ")+" score"
	if w.isAmount() {
		format = w.money
	}
	period := plural(float64(w.label.Days), "day")
	switch w.label.Kind {
	case label.Churn:
		subject, value, typical = "The chance of coming back within "+period, 1-value, 1-typical
	case label.Purchase:
		subject = "The chance of an order within " + period
	case label.Redeem:
		subject = "The chance of redeeming a coupon within " + period
	case label.NextOrder:
		subject = "The expected value of the next order, if it comes within " + period + ","
	default:
		if days := w.model.Outputs[0].Horizon(); days > 0 {
			subject += " for the next " + plural(float64(days), "day")
		}
	}
	return fmt.Sprintf("%s is %s, against %s for a typical customer.", subject, format(value), format(typical))
}

// effect says how a contribution changes the number of the summary.
func (w *writer) effect(contribution float64) string {
	object, size := "the score", plural(100*math.Abs(contribution), "point")
	if w.isAmount() {
		size = w.money(math.Abs(contribution))
	}
	switch w.label.Kind {
	case label.Churn:
		object, contribution = "the chance of coming back", -contribution
	case label.Purchase, label.Redeem:
		object = "the chance"
	case label.NextOrder:
		object = "the expected value"
	}
	if contribution < 0 {
		return "lowers " + object + " by " + size
	}
	return "raises " + object + " by " + size
}
