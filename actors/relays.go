package actors

import (
	"context"
	"time"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// relayQueue appends the fold's relays to the logs of other shards, in order and with retries.
// Checkpoints store the relays that may not have arrived yet; the receiver recognises repeats by
// their sequence.
type relayQueue struct {
	shard   *shard
	pending []*footfallv1.PendingRelay
	bytes   int
	// delivered counts the relays of this term that are in their logs.
	delivered uint64
	sending   bool
	retryAt   time.Time
}

const (
	// maxRelayBytes is the size of pending relays at which folding pauses.
	maxRelayBytes = 16 << 20
	// maxRelayBatch bounds the relays of one append.
	maxRelayBatch = 256
)

func (q *relayQueue) reset() { *q = relayQueue{shard: q.shard} }

func (q *relayQueue) restore(pending []*footfallv1.PendingRelay) {
	for _, p := range pending {
		q.add(int(p.GetShard()), p.GetRelay())
	}
}

func (q *relayQueue) add(shard int, r *footfallv1.Relay) {
	p := &footfallv1.PendingRelay{Shard: uint32(shard), Relay: r}
	q.pending = append(q.pending, p)
	q.bytes += p.SizeVT()
}

func (q *relayQueue) full() bool { return q.bytes > maxRelayBytes }

// send appends the oldest relays in the background.
func (q *relayQueue) send() {
	s := q.shard
	if q.sending || len(q.pending) == 0 || s.state == messages.ShardDraining || s.host.cfg.Now().Before(q.retryAt) {
		return
	}
	q.sending = true
	t, batch := s.term, q.pending[:min(len(q.pending), maxRelayBatch)]
	s.background.Go(func() {
		err := s.appendRelays(s.host.ctx, batch)
		s.send(relaysSent{inTerm{t}, len(batch), err})
	})
}

// onSent removes the oldest relays once they are in their logs, or schedules a retry.
func (q *relayQueue) onSent(count int, err error) {
	s := q.shard
	q.sending = false
	s.report("relays cannot be appended to the logs of other shards", err)
	if err != nil {
		s.logger.Warn("relays could not be appended to the logs of other shards; retrying", "error", err)
		q.retryAt = s.host.cfg.Now().Add(retryBackoff)
		return
	}
	for _, p := range q.pending[:count] {
		q.bytes -= p.SizeVT()
	}
	q.pending = q.pending[count:]
	q.delivered += uint64(count)
	if len(q.pending) == 0 {
		q.pending = nil
	}
}

// appendRelays appends relays to the logs of their shards, in order for each shard.
func (s *shard) appendRelays(ctx context.Context, batch []*footfallv1.PendingRelay) error {
	byShard := map[uint32][]messages.Record{}
	for _, p := range batch {
		record, err := s.host.controlRecord(&footfallv1.Control{Node: s.host.cfg.Node, Kind: &footfallv1.Control_Relay{Relay: p.GetRelay()}})
		if err != nil {
			return err
		}
		byShard[p.GetShard()] = append(byShard[p.GetShard()], record)
	}
	for shard, records := range byShard {
		if err := s.host.log.Append(ctx, int(shard), records); err != nil {
			return err
		}
	}
	return nil
}
