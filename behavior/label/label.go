// Package label names the outcomes that models predict.
//
// A label's name ends with its period, as in churn_28d. It names a column of the training data and
// the output of each model that was trained on that column. So a model keeps its period when the
// shop's horizons change, and its scores are always compared with outcomes of that period.
package label

import (
	"fmt"
	"regexp"
	"strconv"
)

// Kind is an outcome without its period.
type Kind string

// The kinds of outcomes.
const (
	// Purchase is true if the customer orders within the period.
	Purchase Kind = "purchase"
	// Churn is true if the customer does not order within the period.
	Churn Kind = "churn"
	// Redeem is true if the customer redeems a coupon within the period. It applies only while a
	// campaign runs for the customer.
	Redeem Kind = "redeem"
	// NextOrder is the amount of the first order within the period. It applies only if there is one.
	NextOrder Kind = "next_order"
)

// Label is an outcome within some days after a forecast.
type Label struct {
	Kind Kind
	// Days is the period, from 1 to 999.
	Days int32
}

// ForHorizons returns the labels of a shop, given its short and its long horizon in days.
func ForHorizons(short, long int32) []Label {
	return []Label{{Purchase, short}, {Churn, long}, {Redeem, long}, {NextOrder, long}}
}

var pattern = regexp.MustCompile(`^(purchase|churn|redeem|next_order)_([1-9][0-9]{0,2})d$`)

// Parse returns the label with a name such as churn_28d. ok is false for any other name, such as
// the output of a model whose outcomes Footfall does not know.
func Parse(name string) (l Label, ok bool) {
	m := pattern.FindStringSubmatch(name)
	if m == nil {
		return Label{}, false
	}
	days, _ := strconv.Atoi(m[2]) // the pattern has digits
	return Label{Kind(m[1]), int32(days)}, true
}

// String returns the name, such as churn_28d.
func (l Label) String() string { return fmt.Sprintf("%s_%dd", l.Kind, l.Days) }

// Describe returns the outcome in words, such as "no order within 28 days".
func (l Label) Describe() string {
	outcome := map[Kind]string{Purchase: "an order", Churn: "no order", Redeem: "a redeemed coupon", NextOrder: "the next order's value"}[l.Kind]
	if l.Days == 1 {
		return outcome + " within a day"
	}
	return fmt.Sprintf("%s within %d days", outcome, l.Days)
}
