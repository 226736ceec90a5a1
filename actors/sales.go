package actors

import (
	"context"

	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/actors/sales"
)

// Sales returns a shard's orders on the last [sales.Days] days, oldest first and without empty days,
// and the current day.
func (h *Host) Sales(ctx context.Context, shard int) (days []sales.Day, today int32, err error) {
	s := h.shards[shard]
	return s.sales.Get(ctx, func() (sales.Shard, error) {
		t, today, err := s.askToday(ctx)
		return sales.Shard{Term: t, Today: today, Now: h.cfg.Now, Walk: func(residentsOnly bool, visit sales.Visit) error {
			w := &walk{residentsOnly: residentsOnly}
			w.visit = func(_ *listing.Reader, id string, v fold.Value) { visit(id, v.Record, w.inStore) }
			return h.walk(ctx, shard, w)
		}}, err
	})
}

// Today returns the current day of an active shard.
func (h *Host) Today(ctx context.Context, shard int) (int32, error) {
	_, today, err := h.shards[shard].askToday(ctx)
	return today, err
}

// askToday returns the term and the current day of an active shard. Any goroutine may call it.
func (s *shard) askToday(ctx context.Context) (t *term, today int32, err error) {
	reply := make(chan response[shardDay], 1)
	s.send(getToday{reply: reply})
	d, err := awaitResponse(ctx, reply)
	return d.term, d.day, err
}

// shardDay is the current day of a shard in a term.
type shardDay struct {
	term *term
	day  int32
}

// today returns the day of the wall clock or, under a driven clock, the day of the newest event.
func (s *shard) today() shardDay {
	return shardDay{s.term, s.fold.Calendar.Day(s.fold.AsOf(s.fold.Newest, s.host.cfg.Now().UnixMilli()))}
}
