package export

import (
	"time"

	"footfall/behavior"
	"footfall/behavior/label"
	"footfall/internal/datasets"
)

// Labeler returns the labels of a folded history.
type Labeler func(*datasets.Folded) LabelFunc

// LabelsOf returns the labeler for the events of a data set. wanted has at most one label of each
// kind; the other kinds stay unknown.
func LabelsOf(data *datasets.Dataset, wanted []label.Label) Labeler {
	return func(known *datasets.Folded) LabelFunc {
		labels, cal := known.Labels(data), behavior.NewCalendar(data.Location)
		return func(id string, day int32) (out Labels) {
			var (
				outcome datasets.Outcome
				days    int32
			)
			for _, l := range wanted {
				if l.Days != days {
					outcome, days = labels.After(id, time.UnixMilli(cal.LastMilli(day)), l.Days), l.Days
				}
				out.set(l.Kind, outcome)
			}
			return out
		}
	}
}

// Labels say what a customer did after the end of a day, each within its own period. A label is nil
// if the history ends too early.
type Labels struct {
	Purchase, Churn *bool
	// Redeem is also nil if the customer had no active campaign.
	Redeem *bool
	// NextOrder is the total of the first order; nil without one.
	NextOrder *float64
}

func (l *Labels) set(kind label.Kind, o datasets.Outcome) {
	switch {
	case !o.Covered:
	case kind == label.Purchase:
		l.Purchase = new(o.Purchased)
	case kind == label.Churn:
		l.Churn = new(!o.Purchased)
	case kind == label.Redeem && o.CampaignActive:
		l.Redeem = new(o.Redeemed)
	case kind == label.NextOrder && o.Purchased:
		l.NextOrder = new(float64(o.NextOrder) / 10_000)
	}
}

// happened returns a label that is true or false; nil for other kinds.
func (l *Labels) happened(kind label.Kind) *bool {
	switch kind {
	case label.Purchase:
		return l.Purchase
	case label.Churn:
		return l.Churn
	case label.Redeem:
		return l.Redeem
	default:
		return nil
	}
}

// Value returns a label as a number: an amount, 1 for true, or 0 for false.
func (l *Labels) Value(kind label.Kind) (value float64, known bool) {
	if kind == label.NextOrder && l.NextOrder != nil {
		return *l.NextOrder, true
	}
	happened := l.happened(kind)
	if happened != nil && *happened {
		return 1, true
	}
	return 0, happened != nil
}
