package merge

import (
	"cmp"
	"slices"
	"time"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// maxMoveTime is how long a shard may take to move to a node before that counts as an outage.
const maxMoveTime = 5 * time.Second

// Outages groups the unserved shards by reason, the largest group first.
func Outages(shards []*footfallv1.Shard, now time.Time) (out []*footfallv1.Outage) {
	byReason := map[string]*footfallv1.Outage{}
	for _, sh := range shards {
		since, reason := sh.GetUnservedSince(), sh.GetError()
		switch sh.GetState() {
		case messages.ShardActive.String(), messages.ShardDraining.String(), messages.ShardIdle.String():
			continue
		case stateUnknown:
			reason = sh.GetOwner() + " does not answer"
		case messages.ShardAcquiring.String(), messages.ShardRecovering.String():
			if since == nil || now.Sub(since.AsTime()) < maxMoveTime {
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
