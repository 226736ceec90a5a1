package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// normalMove is how long a shard may be on its way to a node before that counts as an outage.
const normalMove = 5 * time.Second

// outages groups the shards that no node answers for by the reason, the largest group first.
func outages(shards []*footfallv1.Shard, now time.Time) (out []*footfallv1.Outage) {
	byReason := map[string]*footfallv1.Outage{}
	for _, sh := range shards {
		since, reason := sh.GetUnservedSince(), sh.GetError()
		switch sh.GetState() {
		case messages.ShardActive.String(), messages.ShardDraining.String(), messages.ShardIdle.String():
			continue
		case stateUnknown:
			reason = sh.GetOwner() + " does not answer"
		case messages.ShardAcquiring.String(), messages.ShardRecovering.String():
			if since == nil || now.Sub(since.AsTime()) < normalMove {
				continue
			}
			reason = cmp.Or(reason, sh.GetOwner()+" is still "+sh.GetState()+" them")
		}
		o := byReason[reason]
		if o == nil {
			o = &footfallv1.Outage{Since: since, Reason: reason}
			byReason[reason] = o
			out = append(out, o)
		}
		o.Shards = append(o.Shards, sh.GetShard())
		if since != nil && since.AsTime().Before(o.GetSince().AsTime()) {
			o.Since = since
		}
	}
	slices.SortStableFunc(out, func(a, b *footfallv1.Outage) int { return cmp.Compare(len(b.GetShards()), len(a.GetShards())) })
	return out
}

// Unsharded is the queue for events of publishers that name no shard. *broker.Broker implements it.
type Unsharded interface {
	// Flush returns once all events that now wait are in the logs of their shards.
	Flush(ctx context.Context) error
	// Backlog returns how many messages wait, how long the oldest one has waited, and whether this node moves them.
	Backlog() (waiting int, oldest time.Duration, active bool)
}

// localUnsharded describes the queue as this node sees it; nil without one.
func (s *Admin) localUnsharded() *footfallv1.UnshardedQueue {
	if s.unsharded == nil {
		return nil
	}
	waiting, oldest, active := s.unsharded.Backlog()
	out := &footfallv1.UnshardedQueue{Waiting: uint64(waiting), OldestSeconds: oldest.Seconds()}
	if active {
		out.Member = s.id.Name
	}
	return out
}

// mergeUnsharded merges what two members see: each measures from time to time.
func mergeUnsharded(a, b *footfallv1.UnshardedQueue) *footfallv1.UnshardedQueue {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return &footfallv1.UnshardedQueue{
		Waiting: max(a.GetWaiting(), b.GetWaiting()), OldestSeconds: max(a.GetOldestSeconds(), b.GetOldestSeconds()), Member: cmp.Or(a.GetMember(), b.GetMember()),
	}
}
