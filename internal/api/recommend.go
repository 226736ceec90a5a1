package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/behavior"
	"footfall/behavior/productstats"
	"footfall/behavior/recommend"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// defaultListed and maxListed bound the lists of recommendations and favourites.
const defaultListed, maxListed = 10, 100

// The notes of recommendations and favourites.
const (
	noteUnknown       = "There is no customer with this ID, so the list has the shop's popular products."
	noteShared        = "This ID is shared by many people, so it has no preferences of its own."
	noteNoOrders      = "The customer has no orders."
	noteNoProducts    = "The customer's orders name no products."
	noteNoStats       = "The shop's product statistics are not computed yet, so %s are missing. They follow a few seconds after the first orders."
	noteNoSales       = "No order of the shop names a product, so there is nothing to recommend. Send product_id with each line item."
	noteNoCatalogue   = "There is no catalogue, so products have no names, categories or brands. Load one with 'footfall import'."
	noteNothingIsLeft = "The customer has bought all products, or the catalogue excludes them from recommendations."
)

// warningNoStats is the warning of a list of likely buyers without statistics.
const warningNoStats = "the shop's product statistics are not computed yet, so the order of likely buyers is preliminary; ask again in a moment"

// purchasesPool keeps the buffers of recommendations, which would cost more than the computation.
var purchasesPool = sync.Pool{New: func() any { return new(recommend.Purchases) }}

// maxPooledProducts keeps the buffers of unusually long histories out of purchasesPool, because
// they are slow to clear.
const maxPooledProducts = 5000

// validateProductQuery checks the common fields of the requests for recommendations and favourites.
func (s *Customers) validateProductQuery(customerID, waitFor string, limit uint32) *messages.FieldError {
	if limit > maxListed {
		return &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d", maxListed)}
	}
	return s.validateIDs(customerID, waitFor)
}

// askPurchases returns a customer of a shard on this node, after an event unless waitFor is empty.
func (s *Customers) askPurchases(ctx context.Context, customerID, waitFor string) (*actors.Answer, error) {
	if err := s.waitFor(ctx, customerID, waitFor); err != nil {
		return nil, err
	}
	return s.host.AskPurchases(ctx, customerID)
}

// Recommend implements the gRPC service.
func (s *Customers) Recommend(ctx context.Context, r *footfallv1.RecommendRequest) (*footfallv1.Recommendations, error) {
	r.CustomerId, r.Limit = messages.NormalizeID(r.GetCustomerId()), cmp.Or(r.GetLimit(), defaultListed)
	if f := s.validateProductQuery(r.GetCustomerId(), r.GetWaitFor(), r.GetLimit()); f != nil {
		return nil, f
	}
	return routing.Route(ctx, s.router, messages.ShardOf(r.GetCustomerId(), s.id.Shards),
		func(ctx context.Context) (*footfallv1.Recommendations, error) { return s.recommendLocal(ctx, r) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.Recommendations, error) {
			return footfallv1.NewCustomerServiceClient(owner).Recommend(ctx, r)
		})
}

// recommendLocal returns the recommendations for an ID whose shard is on this node.
func (s *Customers) recommendLocal(ctx context.Context, r *footfallv1.RecommendRequest) (*footfallv1.Recommendations, error) {
	a, err := s.askPurchases(ctx, r.GetCustomerId(), r.GetWaitFor())
	if _, unknown := errors.AsType[*actors.NotFoundError](err); unknown {
		return s.recommendTo(ctx, nil, r), nil
	}
	if err != nil {
		return nil, err
	}
	if a.Redirect == "" {
		return s.recommendTo(ctx, a, r), nil
	}
	merged := proto.CloneOf(r)
	merged.CustomerId = a.Redirect
	out, err := followRedirect(ctx, func(ctx context.Context) (*footfallv1.Recommendations, error) {
		out, err := s.Recommend(ctx, merged)
		if err == nil && !out.GetKnown() { // the merged state may still be on its way
			return nil, &actors.NotFoundError{CustomerID: a.Redirect}
		}
		return out, err
	})
	if statusOf(err).Code() == codes.NotFound {
		return s.recommendTo(ctx, nil, r), nil
	}
	return out, err
}

// recommendTo returns the recommendations for a customer; a is nil for an unknown ID.
func (s *Customers) recommendTo(ctx context.Context, a *actors.Answer, r *footfallv1.RecommendRequest) *footfallv1.Recommendations {
	stats, products, limit := s.productStats(), s.host.Catalogue(), int(r.GetLimit())
	out := &footfallv1.Recommendations{CustomerId: r.GetCustomerId(), Known: a != nil, RankedBy: "popularity", StatsDate: formatStatsDate(stats)}
	p := purchasesPool.Get().(*recommend.Purchases)
	defer func() {
		if len(p.Products) <= maxPooledProducts {
			purchasesPool.Put(p)
		}
	}()
	if a == nil {
		p.Load(behavior.History{}, 0)
		out.Notes = append(out.Notes, noteUnknown)
	} else {
		p.Load(a.History(), recommend.Today(a.Record, a.Calendar.Day(a.AsOf), stats))
		out.CustomerId, out.AsOf = cmp.Or(a.Record.KnownAs(), a.CustomerID), timestamppb.New(time.UnixMilli(a.AsOf))
		if len(p.Products) == 0 {
			out.Notes = append(out.Notes, explainNoProducts(a, len(p.Days)))
		}
	}

	var list []recommend.Candidate
	if r.GetNew() {
		if list = p.New(stats, products, limit); len(list) > 0 && list[0].Source() == recommend.Related {
			out.RankedBy = "ease"
		}
	} else {
		list = p.Fill(s.buyAgain(ctx, p, stats, limit, out), stats, products, limit)
	}

	switch {
	case stats == nil:
		out.Notes = append(out.Notes, fmt.Sprintf(noteNoStats, "popular and new products"))
	case len(list) == 0 && stats.Purchases == 0:
		out.Notes = append(out.Notes, noteNoSales)
	case len(list) == 0:
		out.Notes = append(out.Notes, noteNothingIsLeft)
	}
	out.Products = make([]*footfallv1.Recommendation, len(list))
	for i := range list {
		c := &list[i]
		listed, _ := products.Get(c.ID)
		out.Products[i] = &footfallv1.Recommendation{
			ProductId: c.ID, Name: listed.Name, Category: listed.Category, Brand: listed.Brand,
			Score: shortFloat(float32(c.Score)), Source: string(c.Source()), Reason: p.Reason(c, products),
		}
	}
	return out
}

// explainNoProducts returns the note for a customer who has bought no product.
func explainNoProducts(a *actors.Answer, shoppingDays int) string {
	switch {
	case a.Record.Shared():
		return noteShared
	case shoppingDays == 0:
		return noteNoOrders
	default:
		return noteNoProducts
	}
}

func formatStatsDate(stats *productstats.Stats) string {
	if stats == nil {
		return ""
	}
	return behavior.FormatDate(stats.Day)
}

// GetFavourites implements the gRPC service.
func (s *Customers) GetFavourites(ctx context.Context, r *footfallv1.GetFavouritesRequest) (*footfallv1.Favourites, error) {
	r.CustomerId, r.Limit = messages.NormalizeID(r.GetCustomerId()), cmp.Or(r.GetLimit(), defaultListed)
	if f := s.validateProductQuery(r.GetCustomerId(), r.GetWaitFor(), r.GetLimit()); f != nil {
		return nil, f
	}
	return routing.Route(ctx, s.router, messages.ShardOf(r.GetCustomerId(), s.id.Shards),
		func(ctx context.Context) (*footfallv1.Favourites, error) { return s.getLocalFavourites(ctx, r) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.Favourites, error) {
			return footfallv1.NewCustomerServiceClient(owner).GetFavourites(ctx, r)
		})
}

// getLocalFavourites returns the favourites of a customer whose shard is on this node.
func (s *Customers) getLocalFavourites(ctx context.Context, r *footfallv1.GetFavouritesRequest) (*footfallv1.Favourites, error) {
	a, err := s.askPurchases(ctx, r.GetCustomerId(), r.GetWaitFor())
	if err != nil {
		return nil, err
	}
	if a.Redirect != "" {
		r = proto.CloneOf(r)
		r.CustomerId = a.Redirect
		return followRedirect(ctx, func(ctx context.Context) (*footfallv1.Favourites, error) { return s.GetFavourites(ctx, r) })
	}
	stats, products := s.productStats(), s.host.Catalogue()
	f := recommend.FindFavourites(a.History(), recommend.Today(a.Record, a.Calendar.Day(a.AsOf), stats), stats, products, int(r.GetLimit()))
	render := func(list []recommend.Favourite) (out []*footfallv1.Favourite) {
		for i := range list {
			one := &list[i]
			rendered := &footfallv1.Favourite{
				Kind: string(one.Kind), Id: one.ID, ShoppingDays: uint32(one.Days), Spend: messages.FormatMoney(one.Spend),
				LastDate: behavior.FormatDate(one.LastDay), TimesOthers: shortFloat(float32(one.TimesOthers)), Stopped: one.Stopped, Reason: one.Reason,
			}
			if one.Kind == recommend.KindProduct {
				rendered.Name = products.Name(one.ID)
			}
			out = append(out, rendered)
		}
		return out
	}
	out := &footfallv1.Favourites{
		CustomerId: cmp.Or(a.Record.KnownAs(), a.CustomerID), ShoppingDays: uint32(f.ShoppingDays),
		Products: render(f.Top[recommend.KindProduct]), Categories: render(f.Top[recommend.KindCategory]), Brands: render(f.Top[recommend.KindBrand]),
		Departments: render(f.Top[recommend.KindDepartment]), Stores: render(f.Top[recommend.KindStore]),
		MoreThanOthers: render(f.MoreThanOthers), Stopped: render(f.Stopped),
		AsOf: timestamppb.New(time.UnixMilli(a.AsOf)), StatsDate: formatStatsDate(stats),
	}
	if len(out.GetProducts()) == 0 {
		out.Notes = []string{explainNoProducts(a, f.ShoppingDays)}
		return out, nil
	}
	if products.Len() == 0 {
		out.Notes = append(out.Notes, noteNoCatalogue)
	}
	if stats == nil {
		out.Notes = append(out.Notes, fmt.Sprintf(noteNoStats, "the comparisons with other customers"))
	}
	return out, nil
}
