package merge

import (
	"cmp"
	"slices"
	"strings"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// stateUnknown is the state of a shard whose owner did not respond.
const stateUnknown = "unknown"

// Shards takes each shard's description from the member where the shard is furthest along. owners
// has the intended owner of each shard.
func Shards(responses map[string]*footfallv1.ListShardsResponse, owners []string) *footfallv1.ListShardsResponse {
	out := &footfallv1.ListShardsResponse{Shards: make([]*footfallv1.Shard, len(owners))}
	for _, r := range responses {
		out.Unsharded = mergeUnsharded(out.GetUnsharded(), r.GetUnsharded())
		out.Outages = append(out.Outages, r.GetOutages()...)
		for _, sh := range r.GetShards() {
			if i := int(sh.GetShard()); i < len(out.GetShards()) && outranks(sh, out.GetShards()[i]) {
				out.Shards[i] = sh
			}
		}
	}
	// Several members report the same problem of a broker.
	slices.SortFunc(out.GetOutages(), func(a, b *footfallv1.Outage) int { return strings.Compare(a.GetReason(), b.GetReason()) })
	out.Outages = slices.CompactFunc(out.GetOutages(), func(a, b *footfallv1.Outage) bool { return a.GetReason() == b.GetReason() })
	for i, sh := range out.GetShards() {
		if responses[owners[i]] == nil && owners[i] != "" && (sh == nil || !slices.Contains(ownedStates, sh.GetState())) {
			out.Shards[i] = &footfallv1.Shard{Shard: uint32(i), Owner: owners[i], State: stateUnknown, Offset: -1, Lag: -1}
		}
	}
	return out
}

// ownedStates are the states of a shard that a node owns, and shardStates are all states. Both are
// in order of precedence.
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

// mergeUnsharded merges two members' views of the queue, which each of them samples periodically.
func mergeUnsharded(a, b *footfallv1.UnshardedQueue) *footfallv1.UnshardedQueue {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return &footfallv1.UnshardedQueue{
		Waiting: max(a.GetWaiting(), b.GetWaiting()), OldestSeconds: max(a.GetOldestSeconds(), b.GetOldestSeconds()), Member: cmp.Or(a.GetMember(), b.GetMember()),
	}
}
