package api

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior/productstats"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// peerService implements NodeService, the gRPC service that only other nodes may call.
type peerService struct {
	footfallv1.UnimplementedNodeServiceServer
	cluster   Cluster
	admin     *Admin
	ingest    *Ingest
	customers *Customers
	campaigns *Campaigns
	purchases *purchaseSampler
	delivery  Delivery
}

// ReadTransitions implements the gRPC service.
func (s *peerService) ReadTransitions(ctx context.Context, r *footfallv1.ReadTransitionsRequest) (*footfallv1.ReadTransitionsResponse, error) {
	return s.delivery.Read(ctx, r)
}

// AwaitRelay implements the gRPC service.
func (s *peerService) AwaitRelay(ctx context.Context, r *footfallv1.AwaitRelayRequest) (*footfallv1.AwaitRelayResponse, error) {
	if err := s.checkShard(r.GetShard()); err != nil {
		return nil, err
	}
	return s.ingest.awaitRelay(ctx, r)
}

// SelectCustomers implements the gRPC service.
func (s *peerService) SelectCustomers(ctx context.Context, r *footfallv1.SelectCustomersRequest) (*footfallv1.SelectCustomersResponse, error) {
	if err := s.checkShard(r.GetShard()); err != nil {
		return nil, err
	}
	return s.customers.selectCustomers(ctx, r)
}

// ExportShard implements the gRPC service.
func (s *peerService) ExportShard(r *footfallv1.ExportShardRequest, stream footfallv1.NodeService_ExportShardServer) error {
	if err := s.checkShard(r.GetShard()); err != nil {
		return err
	}
	return s.customers.exportShard(stream.Context(), r, stream.Send)
}

// ProfileShard implements the gRPC service.
func (s *peerService) ProfileShard(ctx context.Context, r *footfallv1.ProfileShardRequest) (*footfallv1.ProfileShardResponse, error) {
	if err := s.checkShard(r.GetShard()); err != nil {
		return nil, err
	}
	return s.customers.profileShard(ctx, r)
}

// FindNames implements the gRPC service.
func (s *peerService) FindNames(ctx context.Context, r *footfallv1.FindNamesRequest) (*footfallv1.FindNamesResponse, error) {
	for _, shard := range r.GetShards() {
		if err := s.checkShard(shard); err != nil {
			return nil, err
		}
	}
	return s.customers.names.FindLocal(ctx, r)
}

// GetShardSales implements the gRPC service.
func (s *peerService) GetShardSales(ctx context.Context, r *footfallv1.GetShardSalesRequest) (*footfallv1.GetShardSalesResponse, error) {
	if err := s.checkShard(r.GetShard()); err != nil {
		return nil, err
	}
	return s.customers.shardSales(ctx, r)
}

// SamplePurchases implements the gRPC service.
func (s *peerService) SamplePurchases(ctx context.Context, r *footfallv1.SamplePurchasesRequest) (*footfallv1.SamplePurchasesResponse, error) {
	if err := s.checkShard(r.GetShard()); err != nil {
		return nil, err
	}
	sample := productstats.NewSample(0)
	if err := s.purchases.sample(ctx, int(r.GetShard()), sample); err != nil {
		return nil, err
	}
	encoded, err := sample.Encode()
	return &footfallv1.SamplePurchasesResponse{Sample: encoded}, err
}

func (s *peerService) checkShard(shard uint32) error {
	if n := uint32(len(s.cluster.Owners())); shard >= n {
		return status.Errorf(codes.InvalidArgument, "shard: there are shards 0 to %d, not %d", n-1, shard)
	}
	return nil
}

// NoteRejected implements the gRPC service.
func (s *peerService) NoteRejected(_ context.Context, r *footfallv1.NoteRejectedRequest) (*footfallv1.NoteRejectedResponse, error) {
	for _, ev := range r.GetEvents()[:min(len(r.GetEvents()), maxNotified)] {
		s.ingest.host.NoteRejected(ev.GetCustomerId(), ev.GetEventId(), messages.FieldError{Field: ev.GetField(), Reason: ev.GetReason()})
	}
	return &footfallv1.NoteRejectedResponse{}, nil
}

// GetLogRules implements the gRPC service.
func (s *peerService) GetLogRules(ctx context.Context, _ *footfallv1.GetLogRulesRequest) (*footfallv1.LogRules, error) {
	return s.admin.host.Rules(ctx, rulesShard)
}

// PrepareShard implements the gRPC service.
func (s *peerService) PrepareShard(ctx context.Context, r *footfallv1.PrepareShardRequest) (*footfallv1.PrepareShardResponse, error) {
	if err := s.checkShard(r.GetShard()); err != nil {
		return nil, err
	}
	err := s.cluster.Prepare(ctx, int(r.GetShard()), messages.LogPosition{Next: r.GetNextOffset(), Sum: r.GetSum()})
	return &footfallv1.PrepareShardResponse{}, err
}

const (
	// maxNotified bounds the rejected events of one request that owners are notified of. It equals
	// the size of a shard's cache of rejections.
	maxNotified = 1024
	// notifyTimeout bounds how long a response waits for these notifications. They are best effort:
	// if one is lost, a query with wait_for for the event ends at its deadline.
	notifyTimeout = 500 * time.Millisecond
)

// remoteRejections collects, by owner address, the rejected events of a request whose shards are on
// other nodes.
type remoteRejections struct {
	byAddress map[string][]*footfallv1.RejectedEvent
	count     int
}

// add records a rejected event and returns true if another node owns its shard.
func (r *remoteRejections) add(router *routing.Router, shard int, customerID, eventID string, f messages.FieldError) (added bool) {
	address := router.Owner(shard).Address
	if address == "" {
		return false
	}
	if r.byAddress == nil {
		r.byAddress = map[string][]*footfallv1.RejectedEvent{}
	}
	if r.count++; r.count <= maxNotified {
		r.byAddress[address] = append(r.byAddress[address], &footfallv1.RejectedEvent{
			CustomerId: customerID, EventId: eventID, Field: f.Field, Reason: f.Reason,
		})
	}
	return true
}

// notify notifies the owners concurrently and counts the notifications that were lost.
func (r *remoteRejections) notify(ctx context.Context, router *routing.Router, m *Metrics) {
	if r.count == 0 {
		return
	}
	m.unnotified.Add(float64(max(0, r.count-maxNotified)))
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for address, events := range r.byAddress {
		wg.Go(func() {
			ctx, conn, err := router.Connect(ctx, address)
			if err == nil {
				_, err = footfallv1.NewNodeServiceClient(conn).NoteRejected(ctx, &footfallv1.NoteRejectedRequest{Events: events})
			}
			if err != nil {
				m.unnotified.Add(float64(len(events)))
			}
		})
	}
	wg.Wait()
}

// GetReportPart implements the gRPC service.
func (s *peerService) GetReportPart(ctx context.Context, r *footfallv1.GetReportPartRequest) (*footfallv1.ReportPart, error) {
	for _, shard := range r.GetShards() {
		if err := s.checkShard(shard); err != nil {
			return nil, err
		}
	}
	if _, err := s.customers.catalogue.Sync(ctx); err != nil { // all parts must have the same products
		return nil, err
	}
	return s.customers.localReportPart(ctx, r)
}
