package api

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/behavior/recommend"
	"footfall/internal/api/lists"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	defaultListLimit = 100
	// maxListLimit bounds the customers of one response.
	maxListLimit = 2000
)

// ListCustomers implements the gRPC service.
func (s *Customers) ListCustomers(ctx context.Context, r *footfallv1.ListCustomersRequest) (*footfallv1.ListCustomersResponse, error) {
	return s.list(ctx, r, "")
}

// list returns customers of all shards; with an audience, only its members.
func (s *Customers) list(ctx context.Context, r *footfallv1.ListCustomersRequest, audience string) (*footfallv1.ListCustomersResponse, error) {
	r = proto.CloneOf(r)
	switch {
	case r.GetLimit() == 0:
		r.Limit = defaultListLimit
	case r.GetLimit() > maxListLimit:
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d; ask for the next page to get more", maxListLimit)}
	}
	sel, err := s.compileSelection(ctx, r)
	if err != nil {
		return nil, err
	}
	if sel.LikelyToBuy != nil && r.GetPage() == "" {
		if err := s.checkTarget(ctx, sel.LikelyToBuy.Target()); err != nil {
			return nil, err
		}
	}
	out, err := lists.Collect(ctx, r, audience, s.id.Shards, s.selectCustomers)
	if err == nil && r.GetPage() == "" {
		out.Warnings = s.names.Warnings(ctx, sel.Where, sel.Order)
		if sel.LikelyToBuy != nil && s.productStats() == nil {
			out.Warnings = append(out.Warnings, warningNoStats)
		}
	}
	return out, err
}

// compileSelection compiles the expressions of a request.
func (s *Customers) compileSelection(ctx context.Context, r *footfallv1.ListCustomersRequest) (sel *listing.Request, err error) {
	sel = &listing.Request{Limit: int(r.GetLimit()), Count: r.GetCount(), Guests: r.GetGuests(), Unsorted: r.GetUnsorted()}
	if r.GetWhere() != "" {
		if sel.Where, err = s.compile(ctx, "where", r.GetWhere(), expression.Condition); err != nil {
			return nil, err
		}
	}
	if r.GetOrder() != "" {
		text, ascending := expression.CutAscending(r.GetOrder())
		if sel.Order, err = s.compile(ctx, "order", text, expression.Number); err != nil {
			return nil, err
		}
		sel.Ascending = ascending
	}
	if r.GetLikelyToBuy() != "" {
		if sel.Order != nil {
			return nil, &messages.FieldError{Field: "order", Reason: "must be empty, because likely_to_buy sorts the list"}
		}
		target := recommend.ParseTarget(r.GetLikelyToBuy())
		if target.ID == "" {
			return nil, &messages.FieldError{Field: "likely_to_buy", Reason: "needs a name after the colon, such as category:Coffee"}
		}
		sel.LikelyToBuy = recommend.NewProspects(target, s.productStats(), s.host.Catalogue())
	}
	return sel, nil
}

// checkTarget returns an error unless an order or the catalogue has the product or group. The list
// for a misspelt name would look right, since it has the most active customers.
func (s *Customers) checkTarget(ctx context.Context, target recommend.Target) error {
	name := expression.RuleName{Kind: string(target.Kind), Name: target.ID}
	if warnings := s.names.Check(ctx, name); len(warnings) > 0 {
		return &messages.FieldError{Field: "likely_to_buy", Reason: warnings[0]}
	}
	return nil
}

// compile compiles an expression. It may use the cluster's audiences, and the scores of the
// cluster's models and of the demo models. The called node checks these names, not the owners of
// the shards.
func (s *Customers) compile(ctx context.Context, field, text string, compile func(string, []string) (*expression.Expression, error)) (*expression.Expression, error) {
	e, err := compile(text, expression.AnyModel)
	if !routing.IsForwarded(ctx) {
		if err != nil || len(e.Models()) > 0 { // an unknown name may be the cause of the error
			e, err = compile(text, s.modelNames(ctx))
		}
		if err == nil && len(e.Audiences()) > 0 {
			err = e.CheckAudiences(s.audienceNames())
		}
	}
	if fieldErr, ok := errors.AsType[*expression.Error](err); ok {
		return nil, &messages.FieldError{Field: field, Reason: fieldErr.Error()}
	}
	return e, err
}

// audienceNames returns the names of all audiences.
func (s *Customers) audienceNames() (names []string) {
	for _, a := range s.definitions.List() {
		names = append(names, a.GetName())
	}
	return names
}

// modelNames returns the names of all models.
func (s *Customers) modelNames(ctx context.Context) []string {
	names := []string{"churn_risk", "purchase_prediction", "purchase_sequence"}
	list, err := s.admin.ListModels(ctx, &footfallv1.ListModelsRequest{})
	if err != nil || len(list.GetMissing()) > 0 {
		return expression.AnyModel
	}
	for _, m := range list.GetModels() {
		if m.GetName() != messages.Ranker {
			names = append(names, m.GetName())
		}
	}
	return names
}

// selectCustomers returns customers of a shard from its owner.
func (s *Customers) selectCustomers(ctx context.Context, r *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error) {
	ctx, cancel := routing.WithShardTimeout(ctx)
	defer cancel()
	return routing.Route(ctx, s.router, int(r.GetShard()),
		func(ctx context.Context) (*footfallv1.SelectCustomersResponse, error) { return s.selectLocal(ctx, r) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.SelectCustomersResponse, error) {
			return footfallv1.NewNodeServiceClient(owner).SelectCustomers(ctx, r)
		})
}

// selectLocal returns customers of a shard of this node.
func (s *Customers) selectLocal(ctx context.Context, r *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error) {
	sel, err := s.compileSelection(ctx, r.GetList())
	if err != nil {
		return nil, err
	}
	sel.Audience = r.GetAudience()
	if r.GetAfter() != nil {
		after := lists.SortKey(r.GetAfter())
		sel.After = &after
	}
	found, err := s.host.Select(ctx, int(r.GetShard()), sel)
	if err != nil {
		return nil, err
	}
	out := &footfallv1.SelectCustomersResponse{More: found.More, Total: found.Total, Population: found.Population}
	for i := range found.Customers {
		c := &found.Customers[i]
		out.Customers = append(out.Customers, renderListed(c))
		out.Cursors = append(out.Cursors, &footfallv1.ListCursor{Rank: c.Place.Rank, CustomerId: c.Place.ID})
	}
	return out, nil
}

func renderListed(c *listing.Customer) *footfallv1.ListedCustomer {
	total := c.Record.Lifetime()
	out := &footfallv1.ListedCustomer{
		CustomerId: c.Place.ID, Purchases: total.Purchases, Spend: messages.FormatMoney(total.Spend), Spend_84: messages.FormatMoney(c.Spend84),
		Segment: c.Segment, Audiences: c.Audiences,
	}
	if name := c.Record.KnownAs(); name != "" {
		out.CustomerId = name
	}
	if total.LastPurchase != 0 {
		out.LastPurchase = timestamppb.New(time.UnixMilli(total.LastPurchase))
	}
	if !math.IsNaN(c.Order) {
		out.Order = &c.Order
	}
	if c.Reason != "" {
		out.Reason = &c.Reason
	}
	for _, v := range c.Values {
		if v.Text != "" {
			if out.Texts == nil {
				out.Texts = map[string]string{}
			}
			out.Texts[v.Name] = v.Text
			continue
		}
		if out.Values == nil {
			out.Values = map[string]float64{}
		}
		out.Values[v.Name] = v.Number
	}
	return out
}
