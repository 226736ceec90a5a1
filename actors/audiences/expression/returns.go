package expression

import (
	"math"

	"footfall/behavior/label"
	"footfall/behavior/value"
)

// ChurnModel is the model whose scores give return_probability while it serves.
const ChurnModel = "churn_risk"

// maxScoreAge is the age in milliseconds up to which a score gives return_probability. Customers
// are scored every day, so an older score means that the model has stopped serving.
const maxScoreAge = 3 * dayMillis

// ChurnDays returns the period of a version of [ChurnModel] that predicts a label such as
// churn_28d, and 0 for other models and labels.
func ChurnDays(model, predicts string) int {
	if model != ChurnModel {
		return 0
	}
	if l, ok := label.Parse(predicts); ok && l.Kind == label.Churn {
		return int(l.Days)
	}
	return 0
}

// Replaces reports whether the scores are used instead of a shop's fitted model. A score for another
// period is never converted.
func (m Meaning) Replaces(shop *value.Shop) bool { return m.ChurnDays == shop.OrDefault().Long }

// The values of [Return.Source].
const (
	SourceModel      = "model"
	SourceFit        = "fit"
	SourceAssumption = "assumption"
)

// Return is a customer's chance of an order within the shop's horizon.
type Return struct {
	// Probability is return_probability, and AtStake is money_at_stake in units of the currency.
	Probability, AtStake float64
	// Source says where the probability comes from. If it is empty, the numbers are NaN.
	Source string
}

// Return returns the chance of coming back. It is the only place that chooses between the score of
// [ChurnModel] and the fitted model. A score that is older than the last order is not used.
func (s *Source) Return() Return {
	l, fitted := s.Record.Lifetime(), s.Shop.OrDefault().Returns
	if fitted == nil || l.ShoppingDays == 0 || s.Record.Shared() {
		return Return{Probability: math.NaN(), AtStake: math.NaN()}
	}
	r := Return{Source: SourceFit}
	for i := range s.Scores {
		if score := &s.Scores[i]; score.Replaces(s.Shop) && score.Time >= max(min(l.LastPurchase, s.At), s.At-maxScoreAge) {
			r = Return{Probability: 1 - score.Value, Source: SourceModel}
		}
	}
	if r.Source == SourceFit {
		v, lastEnded := s.Record.View(), s.Calendar.Day(s.At+1)-1 // the customer may still come today
		if r.Probability = fitted.Probability(&v, lastEnded); fitted.Assumed {
			r.Source = SourceAssumption
		}
	}
	r.Probability = math.Round(r.Probability*1e6) / 1e6 // as scores are
	horizons := float64(l.LastShoppingDay-l.FirstShoppingDay) / float64(fitted.Long)
	r.AtStake = (1 - r.Probability) * money(max(0, l.Spend)) / max(1, horizons)
	return r
}
