package api

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"footfall/internal/api/comparison"
	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

// CompareAudience implements the gRPC service.
func (s *Audiences) CompareAudience(ctx context.Context, r *footfallv1.CompareAudienceRequest) (*footfallv1.AudienceComparison, error) {
	a, err := s.GetAudience(ctx, &footfallv1.GetAudienceRequest{Name: r.GetName()})
	if err != nil {
		return nil, err
	}
	all, err := s.customers.ListCustomers(ctx, &footfallv1.ListCustomersRequest{Limit: 1, Count: true})
	if err != nil {
		return nil, err
	}
	memberStep, otherStep := comparison.Step(a.GetCustomers()), comparison.Step(all.GetTotal()-min(a.GetCustomers(), all.GetTotal()))
	profiles := make([]*footfallv1.ProfileShardResponse, s.id.Shards)
	var g errgroup.Group
	for shard := range profiles {
		g.Go(func() (err error) {
			request := &footfallv1.ProfileShardRequest{Shard: uint32(shard), Audience: a.GetName(), MemberStep: memberStep, OtherStep: otherStep}
			if profiles[shard], err = s.customers.profileShard(ctx, request); routing.IsUnserved(err) {
				profiles[shard], err = nil, nil
			}
			return err
		})
	}
	if err := cmp.Or(g.Wait(), ctx.Err()); err != nil {
		return nil, err
	}
	out := comparison.Compare(profiles)
	out.Sampled = memberStep > 1 || otherStep > 1
	for shard, p := range profiles {
		if p == nil {
			out.Missing = append(out.Missing, uint32(shard))
		}
	}
	return out, nil
}

// profileShard returns the profile of a shard from its owner.
func (s *Customers) profileShard(ctx context.Context, r *footfallv1.ProfileShardRequest) (*footfallv1.ProfileShardResponse, error) {
	ctx, cancel := routing.WithShardTimeout(ctx)
	defer cancel()
	return routing.Route(ctx, s.router, int(r.GetShard()),
		func(ctx context.Context) (*footfallv1.ProfileShardResponse, error) {
			return comparison.ProfileShard(ctx, s.host, r)
		},
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.ProfileShardResponse, error) {
			return footfallv1.NewNodeServiceClient(owner).ProfileShard(ctx, r)
		})
}
