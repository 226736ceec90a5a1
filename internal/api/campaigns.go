package api

import (
	"context"
	"errors"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/api/routing"
	"footfall/internal/campaigns"
	"footfall/messages/footfallv1"
)

// CampaignRunner stores the definitions of campaigns, and runs them in this node's shards.
// *campaigns.Service implements it.
type CampaignRunner interface {
	// Sync reads the definitions and the cap again, since another node may have changed them.
	Sync(ctx context.Context) error
	// List and Get return copies without counts. Get returns nil for an unknown name.
	List() []*footfallv1.Campaign
	Get(name string) *footfallv1.Campaign
	Start(ctx context.Context, c *footfallv1.Campaign) (*footfallv1.Campaign, error)
	Stop(ctx context.Context, name string) (*footfallv1.Campaign, error)
	Cap() *footfallv1.FrequencyCap
	SetCap(ctx context.Context, c *footfallv1.FrequencyCap) error
	// Counts returns the counts of a shard of this node, by the name of the campaign.
	Counts(ctx context.Context, shard int) (map[string]*footfallv1.CampaignCounts, error)
	// Using returns the names of the running campaigns of an audience.
	Using(audience string) []string
}

// Campaigns serves the campaigns and the frequency cap. Any node answers for the whole cluster.
type Campaigns struct {
	footfallv1.UnimplementedCampaignServiceServer
	runner CampaignRunner
	router *routing.Router // nil for a single node
	shards int
}

// ListCampaigns implements the gRPC service.
func (s *Campaigns) ListCampaigns(ctx context.Context, _ *footfallv1.ListCampaignsRequest) (*footfallv1.ListCampaignsResponse, error) {
	if err := s.runner.Sync(ctx); err != nil {
		return nil, err
	}
	out := &footfallv1.ListCampaignsResponse{Campaigns: s.runner.List(), FrequencyCap: s.runner.Cap()}
	return out, s.fillCounts(ctx, out.GetCampaigns()...)
}

// GetCampaign implements the gRPC service.
func (s *Campaigns) GetCampaign(ctx context.Context, r *footfallv1.GetCampaignRequest) (*footfallv1.Campaign, error) {
	if err := s.runner.Sync(ctx); err != nil {
		return nil, err
	}
	c := s.runner.Get(r.GetName())
	if c == nil {
		return nil, noCampaign(r.GetName())
	}
	return c, s.fillCounts(ctx, c)
}

func noCampaign(name string) error {
	return status.Errorf(codes.NotFound, "there is no campaign %q: footfall campaigns lists them", abbreviate(name))
}

// StartCampaign implements the gRPC service.
func (s *Campaigns) StartCampaign(ctx context.Context, r *footfallv1.Campaign) (*footfallv1.Campaign, error) {
	c, err := s.runner.Start(ctx, r)
	if errors.Is(err, campaigns.ErrExists) {
		return nil, status.Errorf(codes.AlreadyExists, "there is already a campaign %q: choose another name", r.GetName())
	}
	if err != nil {
		return nil, err
	}
	// Counting makes all owners read the new definition at once. If it fails, the campaign has
	// started nevertheless.
	if s.fillCounts(ctx, c) != nil {
		c.Counts = &footfallv1.CampaignCounts{Assigning: c.GetParticipants() == campaigns.Members}
	}
	return c, nil
}

// StopCampaign implements the gRPC service.
func (s *Campaigns) StopCampaign(ctx context.Context, r *footfallv1.StopCampaignRequest) (*footfallv1.Campaign, error) {
	c, err := s.runner.Stop(ctx, r.GetName())
	if errors.Is(err, campaigns.ErrNotFound) {
		return nil, noCampaign(r.GetName())
	}
	if err != nil {
		return nil, err
	}
	return c, s.fillCounts(ctx, c)
}

// SetFrequencyCap implements the gRPC service.
func (s *Campaigns) SetFrequencyCap(ctx context.Context, r *footfallv1.FrequencyCap) (*footfallv1.FrequencyCap, error) {
	if err := s.runner.SetCap(ctx, r); err != nil {
		return nil, err
	}
	return s.runner.Cap(), nil
}

// fillCounts sets the counts of campaigns to the sums over all shards. Shards whose owner does not
// answer are listed as missing.
func (s *Campaigns) fillCounts(ctx context.Context, list ...*footfallv1.Campaign) error {
	if len(list) == 0 {
		return nil
	}
	for _, c := range list {
		c.Counts = &footfallv1.CampaignCounts{Suppressed: map[string]uint64{}}
	}
	var (
		wg      sync.WaitGroup
		mu      sync.Mutex
		missing []uint32
		fatal   error
	)
	for shard := range uint32(s.shards) {
		wg.Go(func() {
			part, err := s.countShard(ctx, &footfallv1.CountCampaignsRequest{Shard: shard})
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				for _, c := range list {
					campaigns.AddCounts(c.GetCounts(), part.GetCounts()[c.GetName()])
				}
			case ctx.Err() == nil && routing.IsUnserved(err):
				missing = append(missing, shard)
			default:
				fatal = err
			}
		})
	}
	wg.Wait()
	slices.Sort(missing)
	for _, c := range list {
		c.Counts.MissingShards = missing
	}
	return fatal
}

// countShard returns the counts of a shard from its owner.
func (s *Campaigns) countShard(ctx context.Context, r *footfallv1.CountCampaignsRequest) (*footfallv1.CountCampaignsResponse, error) {
	ctx, cancel := routing.WithShardTimeout(ctx)
	defer cancel()
	return routing.Route(ctx, s.router, int(r.GetShard()),
		func(ctx context.Context) (*footfallv1.CountCampaignsResponse, error) {
			counts, err := s.runner.Counts(ctx, int(r.GetShard()))
			return &footfallv1.CountCampaignsResponse{Counts: counts}, err
		},
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.CountCampaignsResponse, error) {
			return footfallv1.NewNodeServiceClient(owner).CountCampaigns(ctx, r)
		})
}

// CountCampaigns implements the gRPC service.
func (s *peerService) CountCampaigns(ctx context.Context, r *footfallv1.CountCampaignsRequest) (*footfallv1.CountCampaignsResponse, error) {
	if err := s.checkShard(r.GetShard()); err != nil {
		return nil, err
	}
	return s.campaigns.countShard(ctx, r)
}
