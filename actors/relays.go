package actors

import (
	"context"
	"time"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// relays appends to the logs of other shards what the fold passes on to them: in order, and again after a failure. Checkpoints keep what may
// not be in those logs yet. The receiver knows a repeated relay by its sequence.
type relays struct {
	shard   *shard
	pending []*footfallv1.PendingRelay
	bytes   int
	// delivered counts the relays of this term that are in their logs.
	delivered uint64
	sending   bool
	retryAt   time.Time
}

const (
	// maxRelayBytes is how many bytes of relays may wait before folding does.
	maxRelayBytes = 16 << 20
	// relaysAtOnce bounds the relays of one append.
	relaysAtOnce = 256
)

func (q *relays) reset() { *q = relays{shard: q.shard} }

func (q *relays) restore(pending []*footfallv1.PendingRelay) {
	for _, p := range pending {
		q.add(int(p.GetShard()), p.GetRelay())
	}
}

func (q *relays) add(shard int, r *footfallv1.Relay) {
	p := &footfallv1.PendingRelay{Shard: uint32(shard), Relay: r}
	q.pending = append(q.pending, p)
	q.bytes += p.SizeVT()
}

func (q *relays) full() bool { return q.bytes > maxRelayBytes }

// send appends the oldest relays, beside the mailbox.
func (q *relays) send() {
	s := q.shard
	if q.sending || len(q.pending) == 0 || s.state == messages.ShardDraining || s.host.cfg.Now().Before(q.retryAt) {
		return
	}
	q.sending = true
	t, batch := s.term, q.pending[:min(len(q.pending), relaysAtOnce)]
	s.background.Go(func() {
		err := s.deliver(s.host.ctx, batch)
		s.send(relaysSent{inTerm{t}, len(batch), err})
	})
}

// onSent removes the oldest relays once they are in their logs, or schedules a retry.
func (q *relays) onSent(count int, err error) {
	s := q.shard
	q.sending = false
	if err != nil {
		s.logger.Warn("events of customers with several IDs could not be passed on; trying again", "error", err)
		q.retryAt = s.host.cfg.Now().Add(retryAfter)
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

// deliver appends relays to the logs of their shards. Those for one shard keep their order.
func (s *shard) deliver(ctx context.Context, batch []*footfallv1.PendingRelay) error {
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
