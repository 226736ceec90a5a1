package retraining

import (
	"context"
	"errors"
	"fmt"
	"math"

	"footfall/behavior"
	"footfall/inference/rollout"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Outcome compares two versions' scores for one customer with the customer's actual behavior.
type Outcome struct {
	// Rows counts the scores of each version. Gain is the total reduction in loss by the new
	// version.
	Rows int
	Gain float64
}

const (
	// minOutcomeRows is the number of rows with an outcome needed to judge a canary.
	minOutcomeRows = 1000
	// unlabeledCanaryDays is the duration of a canary for a model without outcomes, such as a
	// segmentation, or whose outcomes take a quarter or longer.
	unlabeledCanaryDays = 14
	// week is the time between two comparisons.
	week = 7
)

// difference is how much better a version predicts, with its 95% interval.
type difference struct {
	rows, customers int
	mean, low, high float64
}

// compare returns the mean gain of a row. The rows of a customer resemble each other, so the
// interval comes from the sums of customers.
func compare(outcomes []Outcome) difference {
	d := difference{customers: len(outcomes)}
	var sum, square float64
	for _, o := range outcomes {
		d.rows += o.Rows
		sum += o.Gain
	}
	if d.rows == 0 {
		return d
	}
	d.mean = sum / float64(d.rows)
	for _, o := range outcomes {
		rest := o.Gain - d.mean*float64(o.Rows)
		square += rest * rest
	}
	margin := 1.96 * math.Sqrt(square) / float64(d.rows)
	d.low, d.high = d.mean-margin, d.mean+margin
	return d
}

// Margin returns half the 95% interval of the mean gain of a row.
func Margin(outcomes []Outcome) float64 {
	d := compare(outcomes)
	return d.high - d.mean
}

func (d difference) String() string {
	return fmt.Sprintf("what %d customers did in %d cases: its error is smaller by %.4f [%.4f, %.4f]", d.customers, d.rows, d.mean, d.low, d.high)
}

// judge promotes or rolls back the canary of a model, if its outcomes are known. It returns the
// trial as it is now; nil without a canary.
func (s *Service) judge(ctx context.Context, state rollout.State, trial *footfallv1.AwaitedTrial, day int32) (*footfallv1.AwaitedTrial, error) {
	c := state.Challenger
	if c == nil || c.Mode != rollout.Canary {
		return nil, nil //nolint:nilnil // there is none
	}
	if trial.GetVersion() != c.Version {
		return &footfallv1.AwaitedTrial{Version: c.Version, Since: behavior.FormatDate(day)}, nil
	}
	contract := s.Contract(state.Model, c.Version)
	if contract == nil { // this node has not read it yet
		return trial, nil
	}
	predicted, _ := contract.Label()
	since, days := dayOf(trial.GetSince()), predicted.Days
	if state.Model == messages.Ranker {
		days = contract.Outputs[0].Horizon()
	}
	if days >= maxModelAgeDays { // the next version would be due before the first outcome
		days = 0
	}
	text, worse := "", false
	switch {
	case days == 0 && day-since < unlabeledCanaryDays:
		return trial, nil
	case days == 0:
		text = fmt.Sprintf("it has served for %d days without an error", day-since)
	case s.Outcomes == nil || s.comparedOn[state.Model] == day || day-since < days+week || trial.GetCompared() != "" && day-dayOf(trial.GetCompared()) < week:
		return trial, nil
	default:
		s.comparedOn[state.Model] = day // also after an error: it takes long
		outcomes, err := s.Outcomes(ctx, contract, state.Champion, since)
		if err != nil {
			return trial, fmt.Errorf("the outcomes of %s %s: %w", state.Model, c.Version, err)
		}
		d := compare(outcomes)
		trial = &footfallv1.AwaitedTrial{Version: c.Version, Since: trial.GetSince(), Compared: behavior.FormatDate(day), Text: d.String()}
		if d.rows < minOutcomeRows {
			return trial, nil
		}
		text, worse = trial.GetText(), d.high < 0
	}
	by := rollout.By{Node: s.Node, At: s.Now(), Reason: text}
	var (
		next rollout.State
		err  error
	)
	switch {
	case worse:
		next, err = state.Rollback(by)
	case s.Promote:
		next, err = state.Promote(c.Version, by)
	default: // an operator decides
		return trial, nil
	}
	if err != nil {
		return trial, err
	}
	body, err := next.Encode()
	if err != nil {
		return trial, err
	}
	err = s.Store.PutDocument(ctx, messages.RolloutDocument, state.Model, state.Generation, body)
	if _, other := errors.AsType[*messages.GenerationError](err); other {
		return trial, nil // somebody else has decided
	}
	if err != nil {
		return trial, err
	}
	s.Logger.Info("model roll-out", "model", state.Model, "action", next.Events[0].Action, "version", c.Version, "reason", text)
	return nil, nil //nolint:nilnil // the trial has ended
}
