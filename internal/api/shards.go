package api

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// ListShards implements the gRPC service.
func (s *Admin) ListShards(ctx context.Context, r *footfallv1.ListShardsRequest) (*footfallv1.ListShardsResponse, error) {
	out := s.localShards()
	if forwarded(ctx) {
		return out, nil
	}
	if s.nodes != nil {
		out = s.mergeShards(out, others(ctx, s.nodes, memberTimeout, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListShardsResponse, error) {
			return footfallv1.NewAdminServiceClient(conn).ListShards(ctx, r)
		}))
	}
	out.Outages = outages(out.GetShards(), s.now())
	if err := s.logErr(ctx); err != nil {
		out.Outages = append(out.Outages, &footfallv1.Outage{Reason: s.id.Name + " accepts no events: " + err.Error()})
	}
	return out, nil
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
			TookOverSeconds: st.TookOver.Seconds(),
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
		if st.Err != nil {
			sh.Error = st.Err.Error()
		}
		if st.Lapsed {
			sh.State, sh.Error = messages.ShardLapsed, s.id.Name+" could not renew its lease in time"
			if err := s.nodes.ShardErr(st.Shard); err != nil {
				sh.Error = reasonOf(err)
			}
			sh.UnservedSince = timestamppb.New(s.now().Add(-s.nodes.Stale(st.Shard)))
		}
		out.Shards = append(out.Shards, sh)
	}
	return out
}

// stateUnknown is the state of a shard whose owner did not respond.
const stateUnknown = "unknown"

// mergeShards takes each shard's description from the member where the shard is furthest along.
func (s *Admin) mergeShards(local *footfallv1.ListShardsResponse, responses map[string]*footfallv1.ListShardsResponse) *footfallv1.ListShardsResponse {
	responses[s.id.Name] = local
	out := &footfallv1.ListShardsResponse{Shards: make([]*footfallv1.Shard, s.id.Shards)}
	for _, r := range responses {
		out.Unsharded = mergeUnsharded(out.GetUnsharded(), r.GetUnsharded())
		for _, sh := range r.GetShards() {
			if i := int(sh.GetShard()); i < len(out.GetShards()) && outranks(sh, out.GetShards()[i]) {
				out.Shards[i] = sh
			}
		}
	}
	owners := s.nodes.Owners()
	for i, sh := range out.GetShards() {
		if responses[owners[i]] == nil && owners[i] != "" && (sh == nil || !slices.Contains(ownedStates, sh.GetState())) {
			out.Shards[i] = &footfallv1.Shard{Shard: uint32(i), Owner: owners[i], State: stateUnknown, Offset: -1}
		}
	}
	return out
}

// ownedStates are the states of a shard that a node owns, shardStates all states; the furthest
// along first.
var (
	ownedStates = []string{messages.ShardActive.String(), messages.ShardDraining.String(), messages.ShardRecovering.String(), messages.ShardLapsed}
	shardStates = slices.Concat(ownedStates, []string{messages.ShardAcquiring.String(), messages.ShardFailed.String(), messages.ShardIdle.String()})
)

// outranks reports whether a, one member's description of a shard, replaces b, another's.
func outranks(a, b *footfallv1.Shard) bool {
	if b == nil {
		return true
	}
	if ra, rb := rankOf(a.GetState(), shardStates), rankOf(b.GetState(), shardStates); ra != rb {
		return ra < rb
	}
	return a.GetEpoch() > b.GetEpoch()
}

// rankOf returns the index of a state in states; a state that only newer versions know comes last.
func rankOf[S ~string](state string, states []S) int {
	if i := slices.Index(states, S(state)); i >= 0 {
		return i
	}
	return len(states)
}
