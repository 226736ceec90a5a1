package api

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	defaultListed = 100
	// maxListed bounds the customers of one response.
	maxListed = 2000
	// shardPatience is the share of a call's time that it waits for the owner of a shard. Without an answer the shard is missing.
	shardPatience = .7
)

// ListCustomers implements the gRPC service.
func (s *Customers) ListCustomers(ctx context.Context, r *footfallv1.ListCustomersRequest) (*footfallv1.ListCustomersResponse, error) {
	return s.list(ctx, r, "")
}

// list returns customers of all shards, with an audience only its members.
func (s *Customers) list(ctx context.Context, r *footfallv1.ListCustomersRequest, audience string) (*footfallv1.ListCustomersResponse, error) {
	r = proto.CloneOf(r)
	switch {
	case r.GetLimit() == 0:
		r.Limit = defaultListed
	case r.GetLimit() > maxListed:
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d; ask for the next page to get more", maxListed)}
	}
	if _, err := s.selection(ctx, r); err != nil {
		return nil, err
	}
	l := &lister{customers: s, request: r, audience: audience}
	var err error
	if l.from, err = parsePage(r, audience); err != nil {
		return nil, err
	}
	l.request.Page = ""
	if r.GetOrder() != "" && !r.GetUnsorted() {
		l.sorted(ctx)
	} else {
		l.byShard(ctx)
	}
	return l.response(ctx)
}

// selection compiles the expressions of a request.
func (s *Customers) selection(ctx context.Context, r *footfallv1.ListCustomersRequest) (sel *listing.Request, err error) {
	sel = &listing.Request{Limit: int(r.GetLimit()), Count: r.GetCount(), Guests: r.GetGuests(), Unsorted: r.GetUnsorted()}
	if r.GetWhere() != "" {
		if sel.Where, err = s.compile(ctx, "where", r.GetWhere(), expression.Condition); err != nil {
			return nil, err
		}
	}
	if r.GetOrder() != "" {
		text, ascending := cutAscending(r.GetOrder())
		if sel.Order, err = s.compile(ctx, "order", text, expression.Number); err != nil {
			return nil, err
		}
		sel.Ascending = ascending
	}
	return sel, nil
}

// compile compiles an expression. Scores may be those of the models that the cluster has, and of the demonstration models.
func (s *Customers) compile(ctx context.Context, field, text string, compile func(string, []string) (*expression.Expression, error)) (*expression.Expression, error) {
	e, err := compile(text, expression.AnyModel)
	if err == nil && len(e.Models()) > 0 && !forwarded(ctx) {
		e, err = compile(text, s.modelNames(ctx))
	}
	if fault, ok := errors.AsType[*expression.Error](err); ok {
		return nil, &messages.FieldError{Field: field, Reason: fault.Error()}
	}
	return e, err
}

// modelNames returns the names of all models.
func (s *Customers) modelNames(ctx context.Context) []string {
	names := []string{"churn_risk", "purchase_prediction", "purchase_sequence"}
	list, err := s.admin.ListModels(ctx, &footfallv1.ListModelsRequest{})
	if err != nil || len(list.GetMissing()) > 0 {
		return expression.AnyModel
	}
	for _, m := range list.GetModels() {
		names = append(names, m.GetName())
	}
	return names
}

// cutAscending returns the expression of an order, and whether the lowest comes first.
func cutAscending(order string) (text string, ascending bool) {
	if n := len(order) - len(" asc"); n > 0 && order[n:] == " asc" {
		return order[:n], true
	}
	return order, false
}

// page says where a list continues: after a customer of a shard.
type page struct {
	shard int
	after *footfallv1.ListCursor
}

// digest tells requests for different lists apart.
func digest(r *footfallv1.ListCustomersRequest, audience string) uint32 {
	h := fnv.New32a()
	fmt.Fprintf(h, "%q %q %t %t %q", r.GetWhere(), r.GetOrder(), r.GetGuests(), r.GetUnsorted(), audience)
	return h.Sum32()
}

// token returns the page as text: a SelectCustomersRequest, whose limit is the digest of the list.
func (p page) token(r *footfallv1.ListCustomersRequest, audience string) string {
	b, err := proto.Marshal(&footfallv1.SelectCustomersRequest{
		Shard: uint32(p.shard), After: p.after, List: &footfallv1.ListCustomersRequest{Limit: digest(r, audience)},
	})
	if err != nil {
		panic(err) // IDs are valid texts
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

func parsePage(r *footfallv1.ListCustomersRequest, audience string) (page, error) {
	if r.GetPage() == "" {
		return page{}, nil
	}
	var p footfallv1.SelectCustomersRequest
	b, err := base64.RawURLEncoding.DecodeString(r.GetPage())
	if err == nil {
		err = proto.Unmarshal(b, &p)
	}
	if err != nil || p.GetList().GetLimit() != digest(r, audience) {
		return page{}, &messages.FieldError{Field: "page", Reason: "must be next_page of a response to the same request"}
	}
	return page{int(p.GetShard()), p.GetAfter()}, nil
}

// lister collects a list from the owners of the shards.
type lister struct {
	customers *Customers
	request   *footfallv1.ListCustomersRequest
	audience  string
	from      page

	parts   []*footfallv1.SelectCustomersResponse // by shard; nil: not asked, or missing
	missing []uint32
	next    *page
	out     []*footfallv1.ListedCustomer
	err     error
}

// ask asks several shards at once.
func (l *lister) ask(ctx context.Context, from, to, limit int) {
	if l.parts == nil {
		l.parts = make([]*footfallv1.SelectCustomersResponse, l.customers.id.Shards)
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for shard := from; shard < to; shard++ {
		list := proto.CloneOf(l.request)
		list.Limit = uint32(limit)
		r := &footfallv1.SelectCustomersRequest{Shard: uint32(shard), List: list, Audience: l.audience}
		if l.from.after != nil && (shard == l.from.shard || l.isSorted()) {
			r.After = l.from.after
		}
		wg.Go(func() {
			part, err := l.customers.selectCustomers(ctx, r)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				l.parts[shard] = part
			case ctx.Err() == nil && isMissing(err):
				l.missing = append(l.missing, uint32(shard))
			default:
				l.err = err
			}
		})
	}
	wg.Wait()
}

// isMissing reports whether an error means that a shard has no owner that answers.
func isMissing(err error) bool {
	switch statusOf(err).Code() {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Unimplemented, codes.FailedPrecondition, codes.Canceled:
		return true
	default:
		return moved(err)
	}
}

func (l *lister) isSorted() bool { return l.request.GetOrder() != "" && !l.request.GetUnsorted() }

// sorted merges the first customers of all shards.
func (l *lister) sorted(ctx context.Context) {
	limit := int(l.request.GetLimit())
	l.ask(ctx, 0, l.customers.id.Shards, limit)
	type entry struct {
		place listing.Cursor
		c     *footfallv1.ListedCustomer
	}
	var all []entry
	more := false
	for _, part := range l.parts {
		more = more || part.GetMore()
		for i, c := range part.GetCustomers() {
			all = append(all, entry{placeOf(part.GetCursors()[i]), c})
		}
	}
	slices.SortFunc(all, func(a, b entry) int { return a.place.Compare(b.place) })
	if len(all) > limit {
		all, more = all[:limit], true
	}
	for _, e := range all {
		l.out = append(l.out, e.c)
	}
	if more && len(all) > 0 {
		last := all[len(all)-1].place
		l.next = &page{after: &footfallv1.ListCursor{Rank: last.Rank, CustomerId: last.ID}}
	}
}

// byShard asks one shard after the other until there are enough customers. It asks more and more of them at a time, since a rule may hold for few
// customers.
func (l *lister) byShard(ctx context.Context) {
	limit, shards := int(l.request.GetLimit()), l.customers.id.Shards
	step := 1
	if l.request.GetCount() {
		step = shards
		l.from.shard = min(l.from.shard, shards)
		l.ask(ctx, 0, l.from.shard, 1)
	}
	for shard := l.from.shard; shard < shards && l.err == nil; {
		if len(l.out) == limit { // there may be more in the other shards
			l.next = &page{shard: shard}
			return
		}
		to := min(shard+step, shards)
		l.ask(ctx, shard, to, limit)
		for ; shard < to; shard++ {
			part := l.parts[shard]
			n := min(limit-len(l.out), len(part.GetCustomers()))
			l.out = append(l.out, part.GetCustomers()[:n]...)
			if part.GetMore() || n < len(part.GetCustomers()) {
				l.next = &page{shard: shard}
				if n > 0 {
					l.next.after = part.GetCursors()[n-1]
				}
				return
			}
		}
		step *= 2
	}
}

func (l *lister) response(ctx context.Context) (*footfallv1.ListCustomersResponse, error) {
	if l.err != nil {
		return nil, l.err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	slices.Sort(l.missing)
	out := &footfallv1.ListCustomersResponse{Customers: l.out, Missing: l.missing}
	if l.next != nil {
		out.NextPage = l.next.token(l.request, l.audience)
	}
	if l.request.GetCount() {
		out.Total = new(uint64)
		for _, part := range l.parts {
			*out.Total += part.GetTotal()
		}
	}
	return out, nil
}

// patient returns the context of a call for one shard of many. It ends before ctx, so that the other shards can be answered for.
func patient(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok || forwarded(ctx) {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Duration(shardPatience*float64(time.Until(deadline))))
}

func placeOf(p *footfallv1.ListCursor) listing.Cursor {
	return listing.Cursor{Rank: p.GetRank(), ID: p.GetCustomerId()}
}

// selectCustomers returns customers of a shard from its owner.
func (s *Customers) selectCustomers(ctx context.Context, r *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error) {
	ctx, cancel := patient(ctx)
	defer cancel()
	return route(ctx, s.nodes, int(r.GetShard()),
		func(ctx context.Context) (*footfallv1.SelectCustomersResponse, error) { return s.selectLocal(ctx, r) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.SelectCustomersResponse, error) {
			return footfallv1.NewNodeServiceClient(owner).SelectCustomers(ctx, r)
		})
}

// selectLocal returns customers of a shard of this node.
func (s *Customers) selectLocal(ctx context.Context, r *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error) {
	sel, err := s.selection(ctx, r.GetList())
	if err != nil {
		return nil, err
	}
	sel.Audience = r.GetAudience()
	if r.GetAfter() != nil {
		after := placeOf(r.GetAfter())
		sel.After = &after
	}
	found, err := s.host.Select(ctx, int(r.GetShard()), sel)
	if err != nil {
		return nil, err
	}
	out := &footfallv1.SelectCustomersResponse{More: found.More, Total: found.Total}
	for i := range found.Customers {
		c := &found.Customers[i]
		out.Customers = append(out.Customers, listed(c))
		out.Cursors = append(out.Cursors, &footfallv1.ListCursor{Rank: c.Place.Rank, CustomerId: c.Place.ID})
	}
	return out, nil
}

func listed(c *listing.Customer) *footfallv1.ListedCustomer {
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
