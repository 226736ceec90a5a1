package api

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"footfall/actors/sales"
	"footfall/behavior"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const defaultSalesDays = 28

// GetSales implements the gRPC service.
func (s *Customers) GetSales(ctx context.Context, r *footfallv1.GetSalesRequest) (*footfallv1.Sales, error) {
	days := int(r.GetDays())
	switch {
	case days == 0:
		days = defaultSalesDays
	case days > sales.Days:
		return nil, &messages.FieldError{Field: "days", Reason: fmt.Sprintf("must be at most %d", sales.Days)}
	}
	out := &footfallv1.Sales{Currency: s.id.Currency}
	var (
		wg    sync.WaitGroup
		mu    sync.Mutex
		today int32
		sums  = map[int32]sales.Day{}
		fatal error
	)
	for shard := range s.id.Shards {
		wg.Go(func() {
			part, err := s.shardSales(ctx, &footfallv1.GetShardSalesRequest{Shard: uint32(shard)})
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil && ctx.Err() == nil && routing.IsUnserved(err):
				out.Missing = append(out.Missing, uint32(shard))
				return
			case err != nil:
				fatal = err
				return
			}
			today = max(today, part.GetToday())
			for _, d := range part.GetDays() {
				sum := sums[d.GetDay()]
				sum.Orders += d.GetOrders()
				sum.Revenue += d.GetRevenue()
				sum.Customers += d.GetCustomers()
				sums[d.GetDay()] = sum
			}
		})
	}
	wg.Wait()
	if fatal != nil {
		return nil, fatal
	}
	slices.Sort(out.Missing)
	for day := today - int32(days) + 1; day <= today; day++ {
		sum := sums[day]
		out.Days = append(out.Days, &footfallv1.DaySales{
			Date: behavior.FormatDate(day), Orders: sum.Orders, Revenue: messages.FormatMoney(sum.Revenue), Customers: sum.Customers,
		})
	}
	return out, nil
}

// shardSales returns the sales of a shard from its owner.
func (s *Customers) shardSales(ctx context.Context, r *footfallv1.GetShardSalesRequest) (*footfallv1.GetShardSalesResponse, error) {
	ctx, cancel := routing.WithShardTimeout(ctx)
	defer cancel()
	return routing.Route(ctx, s.router, int(r.GetShard()),
		func(ctx context.Context) (*footfallv1.GetShardSalesResponse, error) { return s.localSales(ctx, r) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.GetShardSalesResponse, error) {
			return footfallv1.NewNodeServiceClient(owner).GetShardSales(ctx, r)
		})
}

// localSales returns the sales of a shard of this node.
func (s *Customers) localSales(ctx context.Context, r *footfallv1.GetShardSalesRequest) (*footfallv1.GetShardSalesResponse, error) {
	days, today, err := s.host.Sales(ctx, int(r.GetShard()))
	if err != nil {
		return nil, err
	}
	out := &footfallv1.GetShardSalesResponse{Today: today}
	for _, d := range days {
		out.Days = append(out.Days, &footfallv1.ShardDaySales{Day: d.Day, Orders: d.Orders, Revenue: d.Revenue, Customers: d.Customers})
	}
	return out, nil
}
