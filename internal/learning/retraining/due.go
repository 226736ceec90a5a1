package retraining

import (
	"fmt"
	"slices"
	"strings"

	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/internal/learning/monitor"
	"footfall/messages/footfallv1"
)

// The reasons of a request, beside the kinds of findings.
const (
	// First: the history suffices for a first version of a model.
	First = "first"
	// Horizon: a model predicts another period than the shop's horizon.
	Horizon = "horizon"
	// Age: a quarter has gone by since the last training.
	Age = "age"
	// Asked: an operator asked for it.
	Asked = "asked"
)

const (
	// A first training needs minHistoryDays, and minLearningDays more than the short horizon. Long
	// horizons and small shops need more, so a failed training for a missing model or period is
	// retried when the history has grown by the factor growth.
	minHistoryDays  = 98
	minLearningDays = 56
	growth          = 1.45
	// minFindingDays is how long a finding must persist before it triggers a training.
	minFindingDays = 7
	// cooldownDays is the minimum time between two requests for a model, so that the second has new
	// outcomes to learn from.
	cooldownDays = 14
	// maxModelAgeDays is the age at which a model is retrained and an unanswered request is
	// repeated.
	maxModelAgeDays = 91
)

// situation holds the inputs of the decision whether a training is due.
type situation struct {
	// day is the last one that has ended. history counts the days since the first purchase.
	day, history int32
	// serving are the models with a version that serves.
	serving []string
	// horizons are the shop's, and outdated the serving models that predict other periods.
	horizons cycle.Horizons
	outdated []string
	findings []monitor.Finding
}

// due returns the request that is due, without its ID; nil if there is none.
func due(t *footfallv1.Trainings, now situation) *footfallv1.TrainingRequest {
	if firstIsDue(t, now) {
		return &footfallv1.TrainingRequest{Reason: First, Text: fmt.Sprintf("%d days of history suffice for first versions of models", now.history)}
	}
	if r := horizonRequest(t, now); r != nil {
		return r
	}
	missing := func(model string) bool { // a model trained now would learn from incomplete data
		return slices.ContainsFunc(now.findings, func(f monitor.Finding) bool { return f.Kind == monitor.Feed && f.Model == model })
	}
	for _, kind := range []string{monitor.Quality, monitor.Drift} {
		r := &footfallv1.TrainingRequest{Reason: kind}
		var texts []string
		for _, f := range now.findings {
			last := lastTrained(t, f.Model)
			switch {
			case f.Kind != kind, f.Through-f.Since < minFindingDays, !slices.Contains(now.serving, f.Model), missing(f.Model), now.day-last < cooldownDays:
				continue
			case t.GetTrials()[f.Model] != nil: // its canary decides first
				continue
			case kind == monitor.Drift && now.day-f.Since < 2*(last-f.Since): // the last version was trained on most of the days since the change
				continue
			}
			if !slices.Contains(r.Models, f.Model) {
				r.Models = append(r.Models, f.Model)
			}
			if len(texts) < 3 && !slices.Contains(texts, f.Text) {
				texts = append(texts, f.Text)
			}
		}
		if r.Text = strings.Join(texts, "; "); len(r.Models) > 0 {
			return r
		}
	}
	r := &footfallv1.TrainingRequest{Reason: Age, Text: "a quarter has gone by since the last training"}
	for _, model := range now.serving {
		if now.day-lastTrained(t, model) >= maxModelAgeDays && t.GetTrials()[model] == nil {
			r.Models = append(r.Models, model)
		}
	}
	if len(r.Models) == 0 {
		return nil
	}
	return r
}

// firstIsDue reports whether a model without a version may get one now: at the beginning, and again
// once the history has grown.
func firstIsDue(t *footfallv1.Trainings, now situation) bool {
	i := slices.IndexFunc(t.GetRequests(), func(r *footfallv1.TrainingRequest) bool { return r.GetReason() == First })
	if i < 0 {
		return len(now.serving) == 0 && now.history >= max(minHistoryDays, int32(now.horizons.Short())+minLearningDays)
	}
	last := t.GetRequests()[i]
	missing := len(now.serving) == 0 || slices.ContainsFunc(t.GetResults(), func(r *footfallv1.TrainingResult) bool {
		return r.GetId() == last.GetId() && !slices.Contains(now.serving, r.GetModel())
	})
	return missing && hasGrown(last, now)
}

// hasGrown reports whether the history has grown enough since a request to repeat it.
func hasGrown(r *footfallv1.TrainingRequest, now situation) bool {
	then := now.history - (now.day - dayOf(r.GetThrough()))
	return float64(now.history) >= growth*float64(then)
}

// horizonRequest returns the request for the outdated models: once for each change of the horizons,
// and again once the history has grown. It is nil if none is due.
func horizonRequest(t *footfallv1.Trainings, now situation) *footfallv1.TrainingRequest {
	if len(now.outdated) == 0 {
		return nil
	}
	text := fmt.Sprintf("the shop's horizons are now %d and %d days", now.horizons.Short(), now.horizons.Long)
	i := slices.IndexFunc(t.GetRequests(), func(r *footfallv1.TrainingRequest) bool { return r.GetReason() == Horizon })
	if i >= 0 && t.GetRequests()[i].GetText() == text && !hasGrown(t.GetRequests()[i], now) {
		return nil
	}
	return &footfallv1.TrainingRequest{Reason: Horizon, Models: now.outdated, Text: text}
}

// lastTrained returns the day of a model's last training. For an unanswered request it returns a
// later day, so that the cooldown ends after maxModelAgeDays.
func lastTrained(t *footfallv1.Trainings, model string) int32 {
	for _, r := range t.GetRequests() {
		if len(r.GetModels()) > 0 && !slices.Contains(r.GetModels(), model) {
			continue
		}
		day := dayOf(r.GetThrough())
		if Open(t, r) {
			day += maxModelAgeDays - cooldownDays
		}
		return day
	}
	return dayOf(t.GetSince())
}

// Open reports whether a request has no result yet. Any later training of its models, such as a
// manual one, also answers it.
func Open(t *footfallv1.Trainings, r *footfallv1.TrainingRequest) bool {
	return !slices.ContainsFunc(t.GetResults(), func(result *footfallv1.TrainingResult) bool {
		covers := len(r.GetModels()) == 0 || slices.Contains(r.GetModels(), result.GetModel())
		return result.GetId() == r.GetId() || covers && result.GetTime().AsTime().After(r.GetRequested().AsTime())
	})
}

// dayOf parses a day that this package has formatted.
func dayOf(date string) int32 {
	day, err := behavior.ParseDate(date)
	if err != nil {
		return 0
	}
	return day
}
