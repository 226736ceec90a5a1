package export

import (
	"context"
	"time"

	"footfall/behavior"
	"footfall/internal/datasets"
)

// LabelsOf reads the data set once and returns what each customer did after the end of a day.
func LabelsOf(ctx context.Context, data *datasets.Dataset) (LabelFunc, error) {
	labels, err := datasets.NewLabels(ctx, data)
	if err != nil {
		return nil, err
	}
	cal := behavior.NewCalendar(data.Location)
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
	}, nil
}
