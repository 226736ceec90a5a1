package wording

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"footfall/actors/audiences/expression"
	"footfall/inference"
)

// maxDays is the upper limit of the features that count days. At it, the true value is unknown.
const maxDays = 84

// fact returns a clause that describes the customer's values for a topic.
func (w *writer) fact(topic string) string {
	if f := w.model.Expressions.Find(topic); f != nil {
		return w.ownFeature(f)
	}
	switch topic {
	case "recency":
		return w.recency()
	case "rhythm":
		return w.rhythm()
	case "visits":
		return "the customer had " + w.measures(func(v float64) string { return plural(v, "shopping day") }, count,
			window{"visit_days_730", "2 years"}, window{"visit_days_365", "12 months"}, window{"visit_days_182", "6 months"},
			window{"visit_days_84", "12 weeks"}, window{"visit_days_28", "4 weeks"}, window{"visit_days_7", "7 days"})
	case "spend":
		return w.spend()
	case "departments":
		return "the customer bought in " + w.measures(func(v float64) string { return plural(v, "department") }, count, window{"departments_28", "4 weeks"})
	case "discounts":
		return "discounts saved the customer " + w.measures(share, share, window{"discount_share_84", "12 weeks"})
	case "history":
		return w.history()
	case "campaigns":
		return fmt.Sprintf("the customer has received %s, with %s running now%s",
			plural(w.value("campaigns_received"), "campaign"), count(w.value("campaigns")), w.typical("campaigns", count))
	case "redemptions":
		return fmt.Sprintf("the customer has redeemed %s%s, %s of them in the last 12 weeks",
			plural(w.value("redemptions"), "coupon"), w.typical("redemptions", count), count(w.value("redemptions_84")))
	case inference.Sequence:
		return w.latestDays()
	}
	return "the customer differs from a typical one in further ways"
}

func (w *writer) value(feature string) float64 { return w.customer.GetFeatures()[feature] }

// reads reports whether the model reads a feature.
func (w *writer) reads(feature string) bool {
	return slices.ContainsFunc(w.model.Inputs, func(in inference.Input) bool { return slices.Contains(in.Features, feature) })
}

// typical returns the typical customer's value of a feature in brackets; "" if the model has none.
func (w *writer) typical(feature string, format func(float64) string) string {
	if v, ok := w.model.BaselineOf(feature); ok {
		return " (typical: " + format(float64(v)) + ")"
	}
	return ""
}

// window is a feature that sums up the last days, and their length in words.
type window struct{ feature, period string }

// measures states the customer's values in the longest and the shortest of the windows that the
// model reads; if it reads none, in the first one. The windows begin with the longest. format writes
// the first value, and brief the others.
func (w *writer) measures(format, brief func(float64) string, windows ...window) string {
	read := slices.DeleteFunc(slices.Clone(windows), func(one window) bool { return !w.reads(one.feature) })
	if len(read) == 0 {
		read = windows[:1]
	}
	write := func(one window, format func(float64) string) string {
		return format(w.value(one.feature)) + " in the last " + one.period + w.typical(one.feature, brief)
	}
	if len(read) == 1 {
		return write(read[0], format)
	}
	return write(read[0], format) + " and " + write(read[len(read)-1], brief)
}

func (w *writer) recency() string {
	r := w.customer.GetRhythm()
	if r == nil {
		return "the customer has no order, or only refunded ones"
	}
	typical := w.typical("log_away", func(v float64) string { return span(math.Expm1(v)) })
	if typical == "" {
		typical = w.typical("recency_days", func(v float64) string {
			if v >= maxDays {
				return "12 weeks or more"
			}
			return span(v)
		})
	}
	return "the last order was " + span(r.GetRecencyDays()) + " ago" + typical
}

func (w *writer) rhythm() string {
	r := w.customer.GetRhythm()
	if r.GetUsualGap() == 0 {
		return "the customer has no shopping rhythm yet, which takes two shopping days"
	}
	usual := "the customer usually buys " + every(r.GetUsualGap())
	switch overdue := math.Round(10*r.GetOverdue()) / 10; {
	case overdue < 1:
		return usual + " and is not due yet"
	case overdue < 1.2:
		return usual + " and is due now"
	default:
		return usual + " and has been away " + number(overdue) + " times as long"
	}
}

func (w *writer) spend() string {
	if w.reads("log_day_spend") {
		return "the customer spends " + w.logMoney(w.value("log_day_spend")) + " per shopping day" + w.typical("log_day_spend", w.logMoney) +
			" and spent " + w.measures(w.logMoney, w.logMoney, window{"log_spend_84", "12 weeks"})
	}
	return "the customer spent " + w.measures(w.logMoney, w.logMoney, window{"log_spend_84", "12 weeks"}, window{"log_spend_28", "4 weeks"})
}

func (w *writer) history() string {
	if w.customer.GetRhythm() == nil {
		return "the customer has no order history"
	}
	days := func(v float64) string { return span(math.Expm1(v) + .5) } // whole days, after a logarithm
	return fmt.Sprintf("the customer has had %s%s since the first order %s ago%s",
		plural(math.Expm1(w.value("log_shopping_days")), "shopping day"), w.typical("log_shopping_days", func(v float64) string { return count(math.Expm1(v)) }),
		days(w.value("log_known")), w.typical("log_known", days))
}

// latestDays describes the sequence of the last shopping days.
func (w *writer) latestDays() string {
	days, spend := min(w.customer.GetLifetime().GetShoppingDays(), uint64(len(w.customer.GetSequence()))), 0.
	if days == 0 {
		return "the customer has no recent orders to go by"
	}
	for _, d := range w.customer.GetSequence() {
		spend += math.Expm1(d.GetLogSpend())
	}
	if days == 1 {
		return "the only shopping day brought " + w.money(spend) + w.typical("log_spend", w.logMoney)
	}
	return fmt.Sprintf("the last %d shopping days brought %s on average%s, and their timing counts too", days, w.money(spend/float64(days)), w.typical("log_spend", w.logMoney))
}

// ownFeature describes a feature that the shop has defined.
func (w *writer) ownFeature(f *inference.ExpressionFeature) string {
	format := func(v float64) string {
		switch {
		case v == expression.Never:
			return "never"
		case float32(v) == f.Missing && v < 0: // a missing value of 0 may also be a true one
			return "unknown"
		}
		return number(v)
	}
	return cmp.Or(strings.TrimSuffix(f.Description, "."), strings.ReplaceAll(f.Name, "_", " ")) + ": " + format(w.value(f.Name)) + w.typical(f.Name, format)
}
