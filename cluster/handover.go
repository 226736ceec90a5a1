package cluster

import (
	"context"
	"runtime"
	"sync"
	"time"

	"footfall/messages"
)

// A hand-over keeps the time short during which no node serves the shard:
//
//	owner:       checkpoint ─► offer ───────────────────────► last checkpoint, release ─► notify
//	next owner:                  └─► open log, attach reader ─┘                             └─► acquire, fold the rest

// handOvers prepares the shards of this node for their next owners. It runs concurrently with the
// reconciler.
type handOvers struct {
	host  Host
	now   func() time.Time
	offer func(ctx context.Context, shard int, at messages.LogPosition) error

	mu   sync.Mutex // guards next
	next time.Time  // when the next shard may be released
}

const (
	// checkpointTimeout bounds the first checkpoint, and offerTimeout the preparation of the next
	// owner. The shard is released even if they expire.
	checkpointTimeout = 5 * time.Second
	offerTimeout      = 2 * time.Second
	// freshFor is how long a checkpoint counts as recent. After a longer preparation another one is
	// written, so that the last one is small.
	freshFor = 100 * time.Millisecond
	// ReleaseInterval is the minimum interval between two releases of a member, because each one
	// makes work for the next owner.
	ReleaseInterval = 25 * time.Millisecond
)

// prepare returns when a shard should be released. It ignores errors, because the release reports
// them.
func (h *handOvers) prepare(ctx context.Context, shard int) {
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	_ = h.host.CheckpointShard(ctx, shard)
	if h.offer != nil {
		began := h.now()
		within, cancel := context.WithTimeout(ctx, offerTimeout)
		_ = h.offer(within, shard, h.host.Checkpointed(shard))
		cancel()
		if h.now().Sub(began) > freshFor {
			_ = h.host.CheckpointShard(ctx, shard)
		}
	}
	sleep(ctx, h.reserve())
}

// reserve returns how long to wait until a shard may be released.
func (h *handOvers) reserve() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.now()
	if now.After(h.next) {
		h.next = now
	}
	wait := h.next.Sub(now)
	h.next = h.next.Add(ReleaseInterval)
	return wait
}

// incoming limits the shards that are being handed over to this member at once. A shard is
// unavailable during a part of its hand-over; several at once would each take as long as all of
// them. While one waits for a permit, its owner still serves it.
//
// Invariant: a permit is returned once, by the call that removes or replaces its timer in expected.
type incoming struct {
	host    Host
	permits chan struct{}

	mu       sync.Mutex // guards expected
	expected map[int]*time.Timer
}

const (
	// arrivalTimeout is how long a member waits for a shard that it has prepared for.
	arrivalTimeout = time.Second
	// MinIncoming is how many shards a member takes over at once on a machine with few cores.
	MinIncoming = 1
)

// newIncoming permits half as many hand-overs as there are cores, since each keeps the store and
// the log's server busy, too.
func newIncoming(host Host) *incoming {
	permits := max(MinIncoming, min(runtime.GOMAXPROCS(0)/2, 8))
	return &incoming{host: host, permits: make(chan struct{}, permits), expected: map[int]*time.Timer{}}
}

// prepare returns once this member is prepared for a shard.
func (i *incoming) prepare(ctx context.Context, shard int, at messages.LogPosition) error {
	select {
	case i.permits <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := i.host.Prepare(ctx, shard, at); err != nil {
		<-i.permits
		return err
	}
	i.mu.Lock()
	earlier, again := i.expected[shard]
	i.expected[shard] = time.AfterFunc(arrivalTimeout, func() { i.finish(shard) })
	i.mu.Unlock()
	if again { // its owner has given up the earlier offer
		earlier.Stop()
		<-i.permits
	}
	return nil
}

// finish returns the permit of a shard that has arrived or timed out; it does nothing for other
// shards.
func (i *incoming) finish(shard int) {
	i.mu.Lock()
	timer, ok := i.expected[shard]
	delete(i.expected, shard)
	i.mu.Unlock()
	if ok {
		timer.Stop()
		i.host.Forget(shard)
		<-i.permits
	}
}
