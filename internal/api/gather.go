package api

import (
	"context"
	"iter"
	"maps"
	"sync"

	"google.golang.org/grpc"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// gather fetches customers from the owners of their shards, with one call to each owner. If a shard
// has moved in the meantime, gather fetches its customers separately. The response keeps the order
// of the request.
func (s *Customers) gather(ctx context.Context, r *footfallv1.BatchGetCustomersRequest) (*footfallv1.BatchGetCustomersResponse, error) {
	ids := r.GetCustomerIds()
	byShard := map[int][]string{}
	for _, id := range ids {
		shard := messages.ShardOf(id, s.id.Shards)
		byShard[shard] = append(byShard[shard], id)
	}
	result := &gathered{customers: make(map[string]*footfallv1.Customer, len(ids))}
	var wg sync.WaitGroup
	for target, shards := range s.byTarget(ctx, maps.Keys(byShard)) {
		wg.Go(func() {
			if (target.local || target.address != "") && s.gatherFrom(ctx, target, r, shards, byShard, result) {
				return
			}
			for _, shard := range shards {
				wg.Go(func() {
					part, err := s.gatherShard(ctx, shard, subset(r, byShard[shard]))
					result.add(byShard[shard], part, err)
				})
			}
		})
	}
	wg.Wait()
	if result.err != nil {
		return nil, result.err
	}
	out := &footfallv1.BatchGetCustomersResponse{Customers: make([]*footfallv1.Customer, 0, len(result.customers))}
	for _, id := range ids {
		if c := result.customers[id]; c != nil {
			out.Customers = append(out.Customers, c)
		} else {
			out.NotFound = append(out.NotFound, id)
		}
	}
	return out, nil
}

// gathered collects the responses of several owners.
type gathered struct {
	mu        sync.Mutex
	customers map[string]*footfallv1.Customer
	err       error
}

// add adds the response to a request. A customer may have another ID than the requested one, so the order counts.
func (g *gathered) add(requested []string, r *footfallv1.BatchGetCustomersResponse, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err != nil {
		g.err = err
		return
	}
	found, missing := r.GetCustomers(), r.GetNotFound()
	for _, id := range requested {
		if len(missing) > 0 && missing[0] == id {
			missing = missing[1:]
		} else if len(found) > 0 {
			g.customers[id], found = found[0], found[1:]
		}
	}
}

// target is the node to call for a shard: this one, or another at an address. The zero target is
// unknown.
type target struct {
	local   bool
	address string
}

// byTarget groups shards by the node that probably owns them.
func (s *Customers) byTarget(ctx context.Context, shards iter.Seq[int]) map[target][]int {
	out := map[target][]int{}
	last := forwarded(ctx) // a call is forwarded once
	for shard := range shards {
		if s.nodes == nil {
			out[target{local: true}] = append(out[target{local: true}], shard)
			continue
		}
		var t target
		switch l := s.nodes.Locate(shard); {
		case l.Here || l.Leaving:
			t.local = true
		case !last && !l.Coming && l.Owner != s.id.Name:
			t.address = l.Address
		}
		out[t] = append(out[t], shard)
	}
	return out
}

// gatherFrom fetches the customers of several shards from one node. It returns false if the node
// does not own all of them any more, or cannot be reached.
func (s *Customers) gatherFrom(ctx context.Context, t target, r *footfallv1.BatchGetCustomersRequest, shards []int, byShard map[int][]string, result *gathered) bool {
	var ids []string
	for _, shard := range shards {
		ids = append(ids, byShard[shard]...)
	}
	if t.local {
		response, err := s.getLocal(ctx, subset(r, ids))
		if err != nil && moved(err) {
			return false
		}
		for _, shard := range shards {
			if !s.nodes.answers(shard) {
				return false
			}
		}
		result.add(ids, response, err)
		return true
	}
	conn, err := s.nodes.Conn(t.address)
	if err != nil {
		return false
	}
	noteForwarded(ctx)
	response, err := footfallv1.NewCustomerServiceClient(conn).BatchGetCustomers(s.nodes.forward(ctx), subset(r, ids))
	if _, again := notAnswered(ctx, err); again {
		return false
	}
	result.add(ids, response, err)
	return true
}

// gatherShard fetches the customers of one shard from its current owner.
func (s *Customers) gatherShard(ctx context.Context, shard int, r *footfallv1.BatchGetCustomersRequest) (*footfallv1.BatchGetCustomersResponse, error) {
	return route(ctx, s.nodes, shard,
		func(ctx context.Context) (*footfallv1.BatchGetCustomersResponse, error) { return s.getLocal(ctx, r) },
		func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.BatchGetCustomersResponse, error) {
			return footfallv1.NewCustomerServiceClient(conn).BatchGetCustomers(ctx, r)
		})
}

// subset returns the request for some of its customers. It keeps fields that only newer versions
// know.
func subset(r *footfallv1.BatchGetCustomersRequest, ids []string) *footfallv1.BatchGetCustomersRequest {
	out := &footfallv1.BatchGetCustomersRequest{CustomerIds: ids, At: r.GetAt()}
	out.ProtoReflect().SetUnknown(r.ProtoReflect().GetUnknown())
	return out
}
