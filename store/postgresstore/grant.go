package postgresstore

import (
	"context"
	"sync/atomic"
	"time"
)

// The write chains of a shard. Writes within a chain run one at a time and are numbered. There are
// two chains so that transitions never wait for a large checkpoint.
const (
	checkpointChain = iota
	appendChain     // transitions, deliveries and values
	chainCount
)

// writeNumbers holds the number of the last write of each chain.
type writeNumbers [chainCount]uint64

// grant is an acquisition of a shard through this store. It tracks the writes that the database has
// confirmed since, so that a database that has lost one of them is detected.
type grant struct {
	epoch uint64
	// token distinguishes epochs with the same number: see footfall_shards.token.
	token int64
	// previous is the shard's fence before this acquisition.
	previous storedFence

	chains  [chainCount]chain
	journal journal
	// regressed is set once the loss of a write has been counted.
	regressed atomic.Bool
}

// chain numbers the writes of one write chain.
type chain struct {
	// busy is a semaphore that is held during a write. It guards started.
	busy chan struct{}
	// started is the number of the last write that began, confirmed of the last one that succeeded.
	// A write in between failed, but may have been committed nevertheless.
	started   uint64
	confirmed atomic.Uint64
}

// newGrant returns the grant of an acquisition that replaced the previous fence of a shard.
func newGrant(epoch uint64, token int64, previous storedFence) *grant {
	g := &grant{epoch: epoch, token: token, previous: previous}
	for i := range g.chains {
		c := &g.chains[i]
		c.busy, c.started = make(chan struct{}, 1), previous.writes[i]
		c.confirmed.Store(previous.writes[i])
	}
	g.journal.after = previous.writes[appendChain]
	return g
}

// confirmedWrites returns the number of the last confirmed write of each chain.
func (g *grant) confirmedWrites() (n writeNumbers) {
	for i := range n {
		n[i] = g.chains[i].confirmed.Load()
	}
	return n
}

// grantOf returns the last acquisition of a shard through this store; nil if there was none.
func (s *Store) grantOf(shard int) *grant {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.grants[shard]
}

// chainWrite is a running write of a chain.
type chainWrite struct {
	fence
	chain int
	// number is 0 if the epoch was not acquired through this store.
	number uint64
}

// beginWrite waits for the chain's previous write to end, and starts the next one. Unless it fails,
// the caller must call end.
func (s *Store) beginWrite(ctx context.Context, shard int, epoch uint64, chain int) (*chainWrite, error) {
	w := &chainWrite{fence: s.newWriteFence(shard, epoch), chain: chain}
	if w.grant == nil {
		return w, nil
	}
	c := &w.grant.chains[chain]
	select {
	case c.busy <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	c.started++
	w.number, w.confirmed = c.started, w.grant.confirmedWrites()
	return w, nil
}

// end finishes a write with its result. content is added to the journal if the write belongs to
// appendChain.
func (w *chainWrite) end(err error, content appended) {
	if w.grant == nil {
		return
	}
	c := &w.grant.chains[w.chain]
	if err == nil {
		if w.chain == appendChain {
			w.grant.journal.add(w.number, content, time.Now())
		}
		c.confirmed.Store(w.number)
	}
	<-c.busy
}

// writeNumbers queues the statement that stores the numbers of writes. Two transactions cannot
// deadlock on these rows, because the writes of a chain run one at a time.
func (w *batchSender) writeNumbers(writes ...*chainWrite) {
	var shards, chains []int32
	var numbers []int64
	for _, write := range writes {
		if write.number > 0 {
			shards, chains = append(shards, int32(write.shard)), append(chains, int32(write.chain))
			numbers = append(numbers, int64(write.number))
		}
	}
	if len(numbers) == 0 {
		return
	}
	w.queue(0, `
		INSERT INTO footfall_writes (shard, chain, number)
		SELECT u.shard, u.chain, u.number FROM unnest($1::int[], $2::int[], $3::bigint[]) AS u(shard, chain, number)
		ON CONFLICT (shard, chain) DO UPDATE SET number = greatest(footfall_writes.number, excluded.number)`,
		shards, chains, numbers)
}
