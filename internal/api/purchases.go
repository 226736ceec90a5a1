package api

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/behavior/productstats"
	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

// PurchaseHost reads the order histories of this node's shards. *actors.Host implements it.
type PurchaseHost interface {
	WaitShardIdle(ctx context.Context, shard int, scored bool) error
	Today(ctx context.Context, shard int) (int32, error)
	Select(ctx context.Context, shard int, sel *listing.Request) (*listing.Page, error)
}

// sampleTimeout bounds the reading of one shard, whose customers may be in the store.
const sampleTimeout = 2 * time.Minute

// purchaseSampler reads the purchases from which the statistics of products are computed.
type purchaseSampler struct {
	host   PurchaseHost
	router *routing.Router
}

// sample returns the purchases of a shard up to its current day, from whichever node owns it.
func (p *purchaseSampler) sample(ctx context.Context, shard int) (*productstats.Sample, error) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	return routing.Route(ctx, p.router, shard,
		func(ctx context.Context) (*productstats.Sample, error) { return p.sampleLocal(ctx, shard) },
		func(ctx context.Context, owner grpc.ClientConnInterface) (*productstats.Sample, error) {
			response, err := footfallv1.NewNodeServiceClient(owner).SamplePurchases(ctx, &footfallv1.SamplePurchasesRequest{Shard: uint32(shard)})
			if err != nil {
				return nil, err
			}
			return productstats.DecodeSample(response.GetSample())
		})
}

// sampleLocal samples the customers and guests of a shard of this node.
func (p *purchaseSampler) sampleLocal(ctx context.Context, shard int) (*productstats.Sample, error) {
	if err := p.host.WaitShardIdle(ctx, shard, false); err != nil {
		return nil, err
	}
	today, err := p.host.Today(ctx, shard)
	if err != nil {
		return nil, err
	}
	sample := productstats.NewSample(today)
	if _, err := p.host.Select(ctx, shard, &listing.Request{Guests: true, Limit: 1, Each: func(c *expression.Source) { sample.Add(c.ID, c.History) }}); err != nil {
		return nil, err
	}
	return sample, nil
}
