package demo

import (
	"context"
	"encoding/json"
	"fmt"

	"footfall/cmd/footfall/internal/customers"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// shownProducts is the length of the lists of recommendations in the summary.
const shownProducts = 5

// recommendations has both kinds of recommendations for one customer.
type recommendations struct {
	again, fresh *footfallv1.Recommendations
}

// MarshalJSON encodes both lists as the API does.
func (r *recommendations) MarshalJSON() ([]byte, error) {
	again, err := format.JSON(r.again)
	if err != nil {
		return nil, err
	}
	fresh, err := format.JSON(r.fresh)
	if err != nil {
		return nil, err
	}
	return json.Marshal(map[string]json.RawMessage{"again": again, "new": fresh})
}

// recommend returns the recommendations for a customer, or nil if the shop has no products to
// recommend.
func (d *demo) recommend(ctx context.Context, id string) (_ *recommendations, err error) {
	var r recommendations
	if r.again, err = d.client.Recommendations(ctx, &footfallv1.RecommendRequest{CustomerId: id, Limit: shownProducts}); err != nil {
		return nil, err
	}
	if r.fresh, err = d.client.Recommendations(ctx, &footfallv1.RecommendRequest{CustomerId: id, Limit: shownProducts, New: true}); err != nil {
		return nil, err
	}
	if len(r.again.GetProducts()) == 0 {
		return nil, nil
	}
	return &r, nil
}

func (d *demo) printRecommendations(r *recommendations) error {
	if r == nil {
		return nil
	}
	fmt.Fprintln(d.Out)
	if err := customers.PrintRecommendations(d.App, r.again, false); err != nil {
		return err
	}
	fmt.Fprintln(d.Out)
	return customers.PrintRecommendations(d.App, r.fresh, true)
}
