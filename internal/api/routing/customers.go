package routing

import (
	"context"
	"maps"
	"sync"

	"google.golang.org/grpc"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// LocalCustomers returns customers of shards on this node, in request order.
type LocalCustomers func(context.Context, *footfallv1.BatchGetCustomersRequest) (*footfallv1.BatchGetCustomersResponse, error)

// GetCustomers fetches customers from the owners of their shards, with one call to each owner. If a
// shard has moved in the meantime, it fetches that shard's customers separately. The response is in
// request order.
func (r *Router) GetCustomers(ctx context.Context, request *footfallv1.BatchGetCustomersRequest, shardCount int, local LocalCustomers) (*footfallv1.BatchGetCustomersResponse, error) {
	if r == nil {
		return local(ctx, request)
	}
	ids := request.GetCustomerIds()
	byShard := map[int][]string{}
	for _, id := range ids {
		shard := messages.ShardOf(id, shardCount)
		byShard[shard] = append(byShard[shard], id)
	}
	result := &customerCollector{customers: make(map[string]*footfallv1.Customer, len(ids))}
	var wg sync.WaitGroup
	for target, shards := range r.groupByOwner(ctx, maps.Keys(byShard)) {
		wg.Go(func() {
			if target != (Target{}) && r.getFromNode(ctx, target, request, shards, byShard, local, result) {
				return
			}
			for _, shard := range shards {
				wg.Go(func() {
					part, err := r.getFromShard(ctx, shard, withIDs(request, byShard[shard]), local)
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

// customerCollector collects the responses of several owners.
type customerCollector struct {
	mu        sync.Mutex
	customers map[string]*footfallv1.Customer
	err       error
}

// add records the response for the requested IDs. A merged customer may have another ID than the
// requested one, so customers are matched by position.
func (c *customerCollector) add(requested []string, response *footfallv1.BatchGetCustomersResponse, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.err = err
		return
	}
	found, missing := response.GetCustomers(), response.GetNotFound()
	for _, id := range requested {
		if len(missing) > 0 && missing[0] == id {
			missing = missing[1:]
		} else if len(found) > 0 {
			c.customers[id], found = found[0], found[1:]
		}
	}
}

// getFromNode fetches the customers of several shards from one node. It returns false if the node
// does not own all of them any more, or cannot be reached.
func (r *Router) getFromNode(ctx context.Context, t Target, request *footfallv1.BatchGetCustomersRequest, shards []int, byShard map[int][]string, local LocalCustomers, result *customerCollector) bool {
	var ids []string
	for _, shard := range shards {
		ids = append(ids, byShard[shard]...)
	}
	if t.Local {
		response, err := local(ctx, withIDs(request, ids))
		if err != nil && IsMoved(err) {
			return false
		}
		for _, shard := range shards {
			if !r.HoldsLease(shard) {
				return false
			}
		}
		result.add(ids, response, err)
		return true
	}
	ctx, conn, err := r.Connect(ctx, t.Address)
	if err != nil {
		return false
	}
	markRemote(ctx)
	response, err := footfallv1.NewCustomerServiceClient(conn).BatchGetCustomers(ctx, withIDs(request, ids))
	if _, retry := retryable(ctx, err); retry {
		return false
	}
	result.add(ids, response, err)
	return true
}

// getFromShard fetches the customers of one shard from its current owner.
func (r *Router) getFromShard(ctx context.Context, shard int, request *footfallv1.BatchGetCustomersRequest, local LocalCustomers) (*footfallv1.BatchGetCustomersResponse, error) {
	return Route(ctx, r, shard,
		func(ctx context.Context) (*footfallv1.BatchGetCustomersResponse, error) { return local(ctx, request) },
		func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.BatchGetCustomersResponse, error) {
			return footfallv1.NewCustomerServiceClient(conn).BatchGetCustomers(ctx, request)
		})
}

// withIDs returns a copy of the request for some of its customers. It keeps fields that only newer
// versions know.
func withIDs(request *footfallv1.BatchGetCustomersRequest, ids []string) *footfallv1.BatchGetCustomersRequest {
	out := &footfallv1.BatchGetCustomersRequest{CustomerIds: ids, At: request.GetAt()}
	out.ProtoReflect().SetUnknown(request.ProtoReflect().GetUnknown())
	return out
}
