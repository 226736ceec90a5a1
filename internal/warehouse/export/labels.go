package export

import (
	"time"

	"footfall/behavior"
	"footfall/internal/datasets"
)

// Labeler returns the labels of a folded history.
type Labeler func(*datasets.Folded) LabelFunc

// LabelsOf returns the labeler for the events of a data set.
func LabelsOf(data *datasets.Dataset) Labeler {
	return func(known *datasets.Folded) LabelFunc {
		return labelFunc(known.Labels(data), behavior.NewCalendar(data.Location))
	}
}

func labelFunc(labels *datasets.Labels, cal *behavior.Calendar) LabelFunc {
	return func(id string, day int32) (out Labels) {
		l := labels.At(id, time.UnixMilli(cal.LastMilli(day)))
		if l.Covered7d {
			out.Purchase7d = &l.Purchase7d
		}
		if !l.Covered28d {
			return out
		}
		out.Churn28d = &l.Churn28d
		if l.CampaignActive {
			out.Redeem28d = &l.Redeem28d
		}
		if !l.Churn28d {
			paid := float64(l.NextOrder28d) / 10_000
			out.NextOrder28d = &paid
		}
		return out
	}
}
