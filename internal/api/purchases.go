package api

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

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

var errSampleMoved = status.Error(codes.Aborted, "the shard has moved to another node meanwhile")

// purchaseSampler reads the purchases from which the statistics of products are computed.
type purchaseSampler struct {
	host   PurchaseHost
	router *routing.Router
}

// sample adds the purchases of a shard up to its current day to a sample, from whichever node owns
// the shard. After an error the sample may have a part of them.
func (p *purchaseSampler) sample(ctx context.Context, shard int, into *productstats.Sample) error {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	// A shard of this node is added directly, which halves the cost. So it cannot be read again.
	began := false
	_, err := routing.Route(ctx, p.router, shard,
		func(ctx context.Context) (none struct{}, err error) {
			if began {
				return none, errSampleMoved
			}
			began = true
			return none, p.sampleLocal(ctx, shard, into)
		},
		func(ctx context.Context, owner grpc.ClientConnInterface) (none struct{}, err error) {
			if began {
				return none, errSampleMoved
			}
			return none, sampleRemote(ctx, owner, shard, into)
		})
	return err
}

// sampleLocal samples the customers and guests of a shard of this node.
func (p *purchaseSampler) sampleLocal(ctx context.Context, shard int, into *productstats.Sample) error {
	if err := p.host.WaitShardIdle(ctx, shard, false); err != nil {
		return err
	}
	today, err := p.host.Today(ctx, shard)
	if err != nil {
		return err
	}
	into.Extend(today)
	_, err = p.host.Select(ctx, shard, &listing.Request{Guests: true, Limit: 1, Each: func(c *expression.Source) { into.Add(c.ID, c.History) }})
	return err
}

// sampleRemote gets the sample of a shard from its owner.
func sampleRemote(ctx context.Context, owner grpc.ClientConnInterface, shard int, into *productstats.Sample) error {
	response, err := footfallv1.NewNodeServiceClient(owner).SamplePurchases(ctx, &footfallv1.SamplePurchasesRequest{Shard: uint32(shard)})
	if err != nil {
		return err
	}
	sample, err := productstats.DecodeSample(response.GetSample())
	if err == nil {
		into.Merge(sample)
	}
	return err
}
