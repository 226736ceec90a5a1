package actors

import (
	"context"

	"footfall/actors/fold"
	"footfall/behavior"
)

// FeedEvent is a purchase that is in no log, for benchmarks of the shards alone.
type FeedEvent struct {
	Customer        [8]byte
	ID              uint64
	Time            int64
	Spend, Discount int64
	Departments     [3]string
}

// Feed folds events that are in no log into a shard, and returns the batch through done. The shard
// must not write checkpoints. It is for benchmarks.
func (h *Host) Feed(shard int, events []FeedEvent, done chan<- []FeedEvent) {
	h.shards[shard].send(feedEvents{events: events, done: done})
}

func (s *shard) feed(events []FeedEvent) {
	ev := s.fold.Event()
	*ev = behavior.Event{Kind: behavior.Purchase, Revision: 1, Lines: make([]behavior.Line, 3)}
	for i := range events {
		e := &events[i]
		if i == 0 {
			s.prefetchFed(events, 0)
		}
		if i%fold.PrefetchGroup == 0 {
			s.prefetchFed(events, i+fold.PrefetchGroup)
		}
		ev.ID, ev.Time, ev.Spend, ev.Discount = e.ID, e.Time, e.Spend, e.Discount
		ev.Lines[0].Amount, ev.Lines[0].Discount = e.Spend, e.Discount
		for k, name := range e.Departments {
			ev.Lines[k].Department = name
		}
		s.fold.Count(s.Apply(bytesString(e.Customer[:]), ev, i%fold.PrefetchWindow))
	}
	s.residents.Compact()
}

// prefetchFed prefetches the customers of one group of events, as the fold does.
func (s *shard) prefetchFed(events []FeedEvent, from int) {
	var ids [fold.PrefetchGroup]string
	n := max(0, min(fold.PrefetchGroup, len(events)-from))
	for i := range n {
		ids[i] = bytesString(events[from+i].Customer[:])
	}
	s.Prefetch(from%fold.PrefetchWindow, ids[:n])
}

// Visit calls do with every resident customer of a shard, in the shard's goroutine. do must not
// retain its arguments. It is for benchmarks.
func (h *Host) Visit(ctx context.Context, shard int, do func(id []byte, rec behavior.Record)) error {
	s, done := h.shards[shard], make(chan error, 1)
	s.send(visitResidents{visit: do, reply: done})
	return await(ctx, done)
}

func (s *shard) visitResidents(visit func(id []byte, rec behavior.Record), done chan<- error) {
	defer close(done) // also after a panic
	for c := range s.residents.All {
		visit(c.ID(), c.Record())
	}
}
