package api

import (
	"context"
	"errors"
	"slices"

	"footfall/actors"
	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/inference"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// expressionFeatures returns the expression features of the serving models; nil if there are none.
func (s *Customers) expressionFeatures() *expression.Features {
	if s.models == nil {
		return nil
	}
	return s.models.Features()
}

// lacksOrders reports whether features read order pages that an answer does not have.
func lacksOrders(a *actors.Answer, features *expression.Features) bool {
	return features.ReadsOrders() && len(a.Pages) < len(slices.Collect(a.Record.OrderPages))
}

// withOrdersForFeatures asks for a customer again if the expression features need order pages. The
// answer is nil for an unknown customer, both as argument and as result.
func (s *Customers) withOrdersForFeatures(ctx context.Context, a *actors.Answer) (*actors.Answer, error) {
	if a == nil || a.Redirect != "" || !lacksOrders(a, s.expressionFeatures()) {
		return a, nil
	}
	a, err := s.host.AskWithOrders(ctx, a.CustomerID)
	if _, erased := errors.AsType[*actors.NotFoundError](err); erased {
		err = nil
	}
	return a, err
}

// evaluateFeatures returns the expression features of a customer at a time. It returns none if a
// model that reads orders has begun to serve since the answer was requested.
func (s *Customers) evaluateFeatures(a *actors.Answer, at int64) (list []messages.FeatureExpression, values []float32) {
	features := s.expressionFeatures()
	if features == nil || lacksOrders(a, features) {
		return nil, nil
	}
	values = make([]float32, len(features.List()))
	features.Evaluate(values, new(expression.Facts), &expression.Source{History: a.History(), Calendar: a.Calendar, At: at, Catalogue: s.host.Catalogue()})
	return features.List(), values
}

// addExpressionFeatures adds the expression features to the features of c. If serving versions
// define a name differently, the first one in the order of [Models.Serving] applies.
func (s *Customers) addExpressionFeatures(c *footfallv1.Customer, a *actors.Answer, at int64) {
	list, values := s.evaluateFeatures(a, at)
	if len(list) == 0 {
		return
	}
	for _, contract := range slices.Backward(s.models.Serving()) {
		for _, f := range contract.Expressions {
			if i := slices.Index(list, f.Key()); i >= 0 {
				c.Features[f.Name] = shortFloat(values[i])
			}
		}
	}
}

// modelRow returns a synthetic request, without a model, with the row of a customer at a time.
func (s *Customers) modelRow(a *actors.Answer, at int64) *messages.ScoreRequest {
	r := &messages.ScoreRequest{
		Rows: 1, Synthetic: true,
		Features: make([]float32, inference.Width(inference.Features)), Sequences: make([]float32, inference.Width(inference.Sequence)),
	}
	var snapshot behavior.Snapshot
	snapshot.Load(a.Record, at, a.Calendar)
	defer snapshot.Close()
	snapshot.Row(r.Features, r.Sequences)
	list, values := s.evaluateFeatures(a, at)
	r.Expressions, r.Features = list, append(r.Features, values...)
	return r
}
