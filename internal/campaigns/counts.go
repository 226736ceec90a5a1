package campaigns

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"footfall/actors"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// A count is cached for cacheFactor times its duration, up to maxCacheAge. So a page that polls
	// takes a small share of a large shard's time, and the numbers of a small shard are current.
	cacheFactor = 10
	maxCacheAge = 30 * time.Second
)

// counter caches the counts of a shard. They come from the records, so they cannot drift from the
// groups after crashes, merges, erasures and rebuilds.
type counter struct {
	mu      sync.Mutex
	counts  map[string]*footfallv1.CampaignCounts
	expires time.Time
}

// Counts returns the counts of all campaigns in a shard, by name. It fails like
// [actors.Host.Select].
func (s *Service) Counts(ctx context.Context, shard int) (map[string]*footfallv1.CampaignCounts, error) {
	s.mu.Lock()
	r := s.runners[shard]
	s.mu.Unlock()
	m, err := s.o.Host.Moment(shard)
	if err != nil {
		return nil, err
	}
	if r == nil {
		return nil, &actors.NotActiveError{Shard: shard, State: messages.ShardRecovering}
	}
	if err := s.Sync(ctx); err != nil {
		return nil, err
	}
	cache := &r.counter
	cache.mu.Lock()
	defer cache.mu.Unlock()
	began := time.Now()
	counts, stale := map[string]*footfallv1.CampaignCounts{}, !began.Before(cache.expires)
	for _, c := range s.definitions().all { // first, so that the counts of a finished search are final
		name := c.GetName()
		counts[name] = &footfallv1.CampaignCounts{
			Assigning: c.GetParticipants() == Members && c.runsAt(m.Time) && !s.isAssigned(c.stored, shard) && !r.hasSearched(name),
		}
		stale = stale || cache.counts[name] == nil || cache.counts[name].GetAssigning() != counts[name].GetAssigning()
	}
	if stale && len(counts) > 0 {
		one := map[string]behavior.Participation{}
		err := s.o.Host.People(ctx, shard, func(_ string, v fold.Value) {
			v.Record.Participations(one)
			count(counts, one)
		})
		if err != nil {
			return nil, err
		}
		cache.counts, cache.expires = counts, time.Now().Add(min(cacheFactor*time.Since(began), maxCacheAge))
	}
	out := make(map[string]*footfallv1.CampaignCounts, len(counts))
	for name := range counts {
		out[name] = proto.CloneOf(cache.counts[name])
	}
	return out, nil
}

// count adds a customer to the counts of the campaigns that have considered it.
func count(all map[string]*footfallv1.CampaignCounts, customer map[string]behavior.Participation) {
	for name, p := range customer {
		switch c := all[name]; {
		case c == nil:
		case p.Group == behavior.Merged:
			c.Merged++
		case p.Group == behavior.HeldOut:
			c.HeldOut++
		case p.Group == behavior.Treated:
			c.Treated++
			if p.Received {
				c.Received++
			}
		default:
			addSuppressed(c, p.Group.String(), 1)
		}
	}
}

func addSuppressed(c *footfallv1.CampaignCounts, reason string, customers uint64) {
	if c.Suppressed == nil {
		c.Suppressed = map[string]uint64{}
	}
	c.Suppressed[reason] += customers
}

// AddCounts adds the counts of a shard to a sum. part may be nil.
func AddCounts(sum, part *footfallv1.CampaignCounts) {
	sum.Treated += part.GetTreated()
	sum.HeldOut += part.GetHeldOut()
	sum.Merged += part.GetMerged()
	sum.Received += part.GetReceived()
	sum.Assigning = sum.GetAssigning() || part.GetAssigning()
	for reason, customers := range part.GetSuppressed() {
		addSuppressed(sum, reason, customers)
	}
}
