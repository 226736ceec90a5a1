// Package lists merges the shards' parts of a list of customers into pages and files, and warns of
// unknown names in expressions.
package lists

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"footfall/actors/listing"
	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

// SelectFunc returns one shard's part of a list from the shard's owner.
type SelectFunc func(context.Context, *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error)

// Collect returns one page of a list over all shards. The request must be valid and have a limit.
// Unserved shards are listed as missing.
func Collect(ctx context.Context, r *footfallv1.ListCustomersRequest, shards int, selectShard SelectFunc) (*footfallv1.ListCustomersResponse, error) {
	from, err := parsePage(r)
	if err != nil {
		return nil, err
	}
	l := &lister{shards: shards, selectShard: selectShard, request: proto.CloneOf(r), from: from}
	l.request.Page = ""
	if l.isSorted() {
		l.mergeSorted(ctx)
	} else {
		l.concatShards(ctx)
	}
	return l.response(ctx)
}

// SortKey converts a cursor to the sort key that shards use.
func SortKey(c *footfallv1.ListCursor) listing.Cursor {
	return listing.Cursor{Rank: c.GetRank(), Collation: string(c.GetCollation()), ID: c.GetCustomerId()}
}

// CursorOf is the inverse of [SortKey].
func CursorOf(key listing.Cursor) *footfallv1.ListCursor {
	return &footfallv1.ListCursor{Rank: key.Rank, Collation: []byte(key.Collation), CustomerId: key.ID}
}

// lister collects a list from the owners of the shards.
type lister struct {
	shards      int
	selectShard SelectFunc
	request     *footfallv1.ListCustomersRequest
	from        page

	parts   []*footfallv1.SelectCustomersResponse // by shard; nil if not fetched or missing
	missing []uint32
	next    *page
	out     []*footfallv1.ListedCustomer
	err     error
}

// fetchShards fetches the parts of a range of shards concurrently.
func (l *lister) fetchShards(ctx context.Context, from, to, limit int) {
	if l.parts == nil {
		l.parts = make([]*footfallv1.SelectCustomersResponse, l.shards)
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for shard := from; shard < to; shard++ {
		list := proto.CloneOf(l.request)
		list.Limit = uint32(limit)
		r := &footfallv1.SelectCustomersRequest{Shard: uint32(shard), List: list}
		if l.from.after != nil && (shard == l.from.shard || l.isSorted()) {
			r.After = l.from.after
		}
		wg.Go(func() {
			part, err := l.selectShard(ctx, r)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				l.parts[shard] = part
			case ctx.Err() == nil && routing.IsUnserved(err):
				l.missing = append(l.missing, uint32(shard))
			default:
				l.err = err
			}
		})
	}
	wg.Wait()
}

func (l *lister) isSorted() bool {
	return (l.request.GetOrder() != "" || l.request.GetLikelyToBuy() != "") && !l.request.GetUnsorted()
}

// mergeSorted merges the top customers of all shards.
func (l *lister) mergeSorted(ctx context.Context) {
	limit := int(l.request.GetLimit())
	l.fetchShards(ctx, 0, l.shards, limit)
	type entry struct {
		key listing.Cursor
		c   *footfallv1.ListedCustomer
	}
	var all []entry
	more := false
	for _, part := range l.parts {
		more = more || part.GetMore()
		for i, c := range part.GetCustomers() {
			all = append(all, entry{SortKey(part.GetCursors()[i]), c})
		}
	}
	slices.SortFunc(all, func(a, b entry) int { return a.key.Compare(b.key) })
	if len(all) > limit {
		all, more = all[:limit], true
	}
	for _, e := range all {
		l.out = append(l.out, e.c)
	}
	if more && len(all) > 0 {
		l.next = &page{after: CursorOf(all[len(all)-1].key)}
	}
}

// concatShards reads the shards in order until the page is full. It doubles the number of shards
// that it fetches at once, since a filter may match few customers.
func (l *lister) concatShards(ctx context.Context) {
	limit, shards := int(l.request.GetLimit()), l.shards
	step := 1
	if l.request.GetCount() {
		step = shards
		l.from.shard = min(l.from.shard, shards)
		l.fetchShards(ctx, 0, l.from.shard, 1)
	}
	for shard := l.from.shard; shard < shards && l.err == nil; {
		if len(l.out) == limit { // there may be more in the other shards
			l.next = &page{shard: shard}
			return
		}
		to := min(shard+step, shards)
		l.fetchShards(ctx, shard, to, limit)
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
		out.NextPage = l.next.token(l.request)
	}
	if l.request.GetCount() {
		out.Total, out.Population = new(uint64), new(uint64)
		for _, part := range l.parts {
			*out.Total += part.GetTotal()
			*out.Population += part.GetPopulation()
		}
	}
	return out, nil
}
