package api

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/api/merge"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// ListShards implements the gRPC service.
func (s *Admin) ListShards(ctx context.Context, r *footfallv1.ListShardsRequest) (*footfallv1.ListShardsResponse, error) {
	out := s.localShards()
	out.Outages = s.logOutages(ctx)
	if routing.IsForwarded(ctx) {
		return out, nil
	}
	if s.router != nil {
		responses := routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListShardsResponse, error) {
			return footfallv1.NewAdminServiceClient(conn).ListShards(ctx, r)
		})
		responses[s.id.Name] = out
		out = merge.Shards(responses, s.cluster.Owners())
	}
	out.Outages = append(merge.Outages(out.GetShards(), s.now()), out.GetOutages()...)
	return out, nil
}

// logOutages describes this node's problems with the log.
func (s *Admin) logOutages(ctx context.Context) (out []*footfallv1.Outage) {
	if err := s.logErr(ctx); err != nil {
		out = append(out, &footfallv1.Outage{Reason: s.id.Name + " accepts no events: " + err.Error()})
	}
	if s.logProblems != nil {
		for _, problem := range s.logProblems() {
			out = append(out, &footfallv1.Outage{Reason: problem})
		}
	}
	return out
}

// localShards describes all shards as this node sees them.
func (s *Admin) localShards() *footfallv1.ListShardsResponse {
	out := &footfallv1.ListShardsResponse{Unsharded: s.localUnsharded()}
	for _, st := range s.host.Status() {
		sh := &footfallv1.Shard{
			Shard:           uint32(st.Shard),
			State:           st.State.String(),
			Epoch:           st.Epoch,
			Offset:          int64(st.Next) - 1,
			Lag:             int64(st.Lag),
			Customers:       st.Customers,
			Resident:        st.Resident,
			ResidentBytes:   uint64(max(0, st.ResidentBytes)),
			Rate:            st.Rates.Events,
			ApplyShare:      st.Rates.Busy,
			BytesRate:       st.Rates.Bytes,
			QueryRate:       st.Rates.Queries,
			Events:          st.Events,
			Repeated:        st.Repeated,
			Rejected:        st.Rejected,
			Unscored:        st.Unscored,
			Sweeping:        st.Sweeping,
			LastTick:        st.LastTick,
			TookOverSeconds: st.TakeoverTime.Seconds(),
		}
		if st.State != messages.ShardIdle && st.State != messages.ShardFailed {
			sh.Owner = s.id.Name
		}
		if !st.LastCheckpoint.IsZero() {
			sh.LastCheckpoint = timestamppb.New(st.LastCheckpoint)
		}
		if !st.InactiveSince.IsZero() {
			sh.UnservedSince = timestamppb.New(st.InactiveSince)
		}
		if st.LogErr != nil {
			sh.Lag, sh.Error = -1, st.LogErr.Error()
		}
		if st.Err != nil {
			sh.Error = st.Err.Error()
		}
		if st.LeaseExpired {
			sh.State, sh.Error = messages.ShardLapsed, s.id.Name+" could not renew its lease in time"
			if err := s.cluster.ShardErr(st.Shard); err != nil {
				sh.Error = routing.Reason(err)
			}
			sh.UnservedSince = timestamppb.New(s.now().Add(-s.cluster.Stale(st.Shard)))
		}
		out.Shards = append(out.Shards, sh)
	}
	return out
}
