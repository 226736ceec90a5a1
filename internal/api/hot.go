package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"footfall/internal/api/merge"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	defaultHotCustomers = 20
	maxHotCustomers     = 1000
)

// ListHotCustomers implements the gRPC service. It returns the heavy hitters: the customers with
// the most events.
func (s *Admin) ListHotCustomers(ctx context.Context, request *footfallv1.ListHotCustomersRequest) (*footfallv1.ListHotCustomersResponse, error) {
	if request.GetLimit() > maxHotCustomers {
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d, not %d", maxHotCustomers, request.GetLimit())}
	}
	shards, err := s.selectShards(request.GetShards())
	if err != nil {
		return nil, err
	}
	limit := int(cmp.Or(request.GetLimit(), defaultHotCustomers))
	out := s.localHotCustomers(ctx, shards, limit)
	for _, r := range routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListHotCustomersResponse, error) {
		return footfallv1.NewAdminServiceClient(conn).ListHotCustomers(ctx, request)
	}) {
		out.Customers = append(out.Customers, r.GetCustomers()...)
		out.Missing = merge.Missing(out.GetMissing(), r.GetMissing())
	}
	// While a shard moves, both nodes may report its customers.
	slices.SortFunc(out.GetCustomers(), func(a, b *footfallv1.HotCustomer) int {
		return cmp.Or(cmp.Compare(b.GetRate(), a.GetRate()), cmp.Compare(a.GetCustomerId(), b.GetCustomerId()))
	})
	seen := map[string]bool{}
	out.Customers = slices.DeleteFunc(out.GetCustomers(), func(c *footfallv1.HotCustomer) bool {
		duplicate := seen[c.GetCustomerId()]
		seen[c.GetCustomerId()] = true
		return duplicate
	})
	out.Customers = out.GetCustomers()[:min(len(out.GetCustomers()), limit)]
	return out, nil
}

// localHotCustomers queries this node's shards, and lists all other shards as missing.
func (s *Admin) localHotCustomers(ctx context.Context, shards []uint32, limit int) *footfallv1.ListHotCustomersResponse {
	var (
		wg  sync.WaitGroup
		mu  sync.Mutex
		out = &footfallv1.ListHotCustomersResponse{}
	)
	for _, shard := range shards {
		wg.Go(func() {
			hot, err := s.host.HeavyHitters(ctx, int(shard), limit)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.Missing = append(out.Missing, shard)
				return
			}
			for _, c := range hot.Customers {
				one := &footfallv1.HotCustomer{CustomerId: c.CustomerID, Shard: shard, Owner: s.id.Name, Events: c.Events, Error: c.Error}
				if window := hot.Window.Seconds(); window > 0 {
					one.Rate = float64(c.Events) / max(window, 1)
				}
				out.Customers = append(out.Customers, one)
			}
		})
	}
	wg.Wait()
	slices.Sort(out.GetMissing())
	return out
}
