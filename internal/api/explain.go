package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/actors"
	"footfall/actors/audiences/expression"
	"footfall/inference"
	"footfall/internal/api/wording"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// returnProbability names the chance of coming back in place of a model.
const returnProbability = "return_probability"

// checkExplainable returns an error unless this node serves the model.
func (s *Customers) checkExplainable(model string) error {
	if model == returnProbability {
		return nil
	}
	if s.models == nil {
		return status.Error(codes.FailedPrecondition, "explain: this node runs no models: call a node with the role inference")
	}
	if !s.models.Ready() {
		return withDetails(codes.Unavailable, "explain: the models are being loaded: try again", retryDetail()).Err()
	}
	var names []string
	if model == messages.Ranker {
		return &messages.FieldError{Field: "explain", Reason: model + " scores products, not customers: each recommendation has its own reason"}
	}
	for _, c := range s.models.Serving() {
		if c.Name == model {
			return nil
		}
		if c.Name != messages.Ranker && !slices.Contains(names, c.Name) { // each version has a contract
			names = append(names, c.Name)
		}
	}
	if len(names) == 0 {
		return &messages.FieldError{Field: "explain", Reason: "no model serves on this node"}
	}
	return &messages.FieldError{Field: "explain", Reason: fmt.Sprintf("no model \"%s\" serves: the serving models are %s", abbreviate(model), strings.Join(names, ", "))}
}

// explain adds to c why a model gives the customer its score. Unless at is another time, it uses the
// version and the time of the stored score, so that both have the same value.
func (s *Customers) explain(ctx context.Context, c *footfallv1.Customer, model string, a *actors.Answer, at int64) error {
	if model == returnProbability {
		return s.explainReturn(ctx, c, a, at)
	}
	version := ""
	for _, score := range a.Scores {
		if score.Model == model && at == a.AsOf {
			if version = score.Version; score.Time >= a.Record.LastEvent() {
				at = min(at, score.Time)
			}
		}
	}
	row := s.modelRow(a, at)
	row.Version = version
	e, err := s.models.Explain(ctx, model, row)
	var (
		notServing *inference.NotServingError
		cannot     *inference.ExplainError
		baseline   *inference.BaselineError
	)
	switch {
	case err == nil:
	case errors.As(err, &notServing):
		// The model has just been unloaded: list the models that still serve.
		return cmp.Or(s.checkExplainable(model), err)
	case errors.As(err, &cannot):
		return &messages.FieldError{Field: "explain", Reason: model + ": " + cannot.Reason}
	case errors.As(err, &baseline):
		return &messages.FieldError{Field: "explain", Reason: fmt.Sprintf("%s has no baseline for %s: its model.yaml needs bins or a baseline for it", model, baseline.Feature)}
	default:
		return err
	}
	c.Explanation = &footfallv1.Explanation{
		Model: e.Model, Version: e.Version, Value: shortFloat(float32(e.Value)), BaselineValue: shortFloat(float32(e.Baseline)),
		Contributions: make(map[string]float64, len(e.Contributions)),
	}
	c.Explanation.Summary, c.Explanation.Reasons = wording.Explain(e, c, s.id.Currency)
	for _, p := range e.Contributions {
		c.Explanation.Contributions[p.Feature] = p.Value
	}
	return nil
}

// explainReturn adds to c the explanation of its chance of coming back, by the model that has given it.
func (s *Customers) explainReturn(ctx context.Context, c *footfallv1.Customer, a *actors.Answer, at int64) error {
	f := c.GetReturnForecast()
	if f == nil {
		return &messages.FieldError{Field: "explain", Reason: "the customer has no " + returnProbability + ": it needs an order, and is missing for a shared ID"}
	}
	if f.GetSource() == expression.SourceModel {
		if err := s.checkExplainable(expression.ChurnModel); err != nil {
			return err
		}
		return s.explain(ctx, c, expression.ChurnModel, a, at)
	}
	fitted, v := s.host.Shop().Returns, a.Record.View()
	e := &footfallv1.Explanation{Model: returnProbability, Value: f.GetReturnProbability(), BaselineValue: fitted.ProbabilityOfNew()}
	e.Summary, e.Reasons = wording.ExplainFitted(c, e.GetBaselineValue(), fitted.Probability(&v, v.Lifetime().LastShoppingDay))
	c.Explanation = e
	return nil
}
