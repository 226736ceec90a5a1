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

const comingBack = "the chance of coming back"

// Explain returns a sentence about a score, and one for each topic that changes it noticeably, the
// largest change first. currency is an ISO 4217 code.
func Explain(e *inference.Explanation, customer *footfallv1.Customer, currency string) (summary string, reasons []*footfallv1.ExplanationReason) {
	w := writer{model: e.Contract, customer: customer, currency: currency}
	w.label, _ = label.Parse(w.model.Outputs[0].Name)
	horizon, note := customer.GetReturnForecast().GetHorizonDays(), ""
	if w.label.Kind == label.Churn && horizon != 0 && horizon != uint32(w.label.Days) { // it would be a second chance of coming back
		w.label, note = label.Label{}, " The chance of coming back does not use it, because the shop's horizon is "+plural(float64(horizon), "day")+"."
	}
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
	slices.SortStableFunc(reasons, largestFirst)
	for _, r := range reasons {
		r.Sentence = capitalize(w.fact(r.GetTopic())) + "; this " + w.effect(r.GetContribution()) + "."
	}
	return w.summary(e.Value, e.Baseline) + note, reasons
}

// ExplainFitted is [Explain] for a chance of coming back that the shop's fitted model has given.
// ofNew is the chance of a new customer, and afterOrder this customer's, both right after an order.
func ExplainFitted(customer *footfallv1.Customer, ofNew, afterOrder float64) (summary string, reasons []*footfallv1.ExplanationReason) {
	f, r := customer.GetReturnForecast(), customer.GetRhythm()
	orders := "the customer has had " + plural(float64(customer.GetLifetime().GetShoppingDays()), "shopping day")
	if r.GetUsualGap() > 0 {
		orders += " and usually buys " + every(r.GetUsualGap())
	}
	add := func(topic, fact string, change float64) {
		if math.Abs(change) >= minEffect {
			sentence := capitalize(fact) + "; this " + effect(comingBack, points(change), change) + "."
			reasons = append(reasons, &footfallv1.ExplanationReason{Topic: topic, Contribution: change, Sentence: sentence})
		}
	}
	add("visits", orders, afterOrder-ofNew)
	add("recency", "the last order was "+span(r.GetRecencyDays())+" ago", f.GetReturnProbability()-afterOrder)
	slices.SortStableFunc(reasons, largestFirst)
	return fmt.Sprintf("%s within %s is %s, against %s for a new customer right after the first order.",
		capitalize(comingBack), plural(float64(f.GetHorizonDays()), "day"), Chance(f.GetReturnProbability()), Chance(ofNew)), reasons
}

func largestFirst(a, b *footfallv1.ExplanationReason) int {
	return cmp.Compare(math.Abs(b.GetContribution()), math.Abs(a.GetContribution()))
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
	format, subject := Chance, "The "+strings.ReplaceAll(w.model.Name, "_", " ")+" score"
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
	object, size := "the score", points(contribution)
	if w.isAmount() {
		size = w.money(math.Abs(contribution))
	}
	switch w.label.Kind {
	case label.Churn:
		object, contribution = comingBack, -contribution
	case label.Purchase, label.Redeem:
		object = "the chance"
	case label.NextOrder:
		object = "the expected value"
	}
	return effect(object, size, contribution)
}

// effect says that something raises or lowers an object by a size, depending on the sign of change.
func effect(object, size string, change float64) string {
	if change < 0 {
		return "lowers " + object + " by " + size
	}
	return "raises " + object + " by " + size
}
