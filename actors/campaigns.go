package actors

import (
	"context"
	"time"

	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Moment says how far an active shard has got.
type Moment struct {
	// Time is the shop's time in Unix milliseconds: the wall clock or, under a driven clock, the end
	// of the last day. Before the first one it is the time of the newest event, or 0.
	Time int64
	// Sequence is the sequence of the last stored transition.
	Sequence uint64
	// Resyncing is set during a resynchronisation.
	Resyncing bool
}

// Moment returns the moment of a shard. The error is a *NotActiveError.
func (h *Host) Moment(shard int) (Moment, error) {
	s := h.shards[shard]
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	if s.state != messages.ShardActive {
		return Moment{}, s.notActiveError()
	}
	m := Moment{Time: s.fold.AsOf(0, h.cfg.Now().UnixMilli()), Sequence: s.decisions.lastApplied, Resyncing: s.decisions.resync.Running()}
	if m.Time == 0 {
		m.Time = s.fold.Newest
	}
	return m, nil
}

// People calls visit with the customers and guests of a shard, in no order. visit must be fast,
// because it blocks the shard, and must not keep its arguments. It fails like Select.
func (h *Host) People(ctx context.Context, shard int, visit func(id string, v fold.Value)) error {
	return h.walk(ctx, shard, &walk{visit: func(r *listing.Reader, id string, v fold.Value) {
		if v.Record.Exists() && !r.Expired(id, v.Record) {
			visit(id, v)
		}
	}})
}

// commitPoll is how often StoreTransitions looks for its commit.
const commitPoll = 20 * time.Millisecond

// StoreTransitions gives sequences to transitions that change no membership, and returns once the
// store has them. It must not be called during a resynchronisation. After an error, which is a
// *NotActiveError or the error of ctx, they may be stored nevertheless.
func (h *Host) StoreTransitions(ctx context.Context, shard int, epoch uint64, all []*footfallv1.Transition) error {
	s, last := h.shards[shard], uint64(0)
	advance := func() (stored bool, err error) {
		s.stateMu.Lock()
		defer s.stateMu.Unlock()
		if s.state != messages.ShardActive || s.epoch != epoch {
			return false, s.notActiveError()
		}
		d := &s.decisions
		for ; len(all) > 0 && !d.full(); all = all[1:] {
			d.lastDecided++
			last, all[0].Sequence = d.lastDecided, d.lastDecided
			d.decided = append(d.decided, decidedTransition{noSlot, all[0]})
		}
		d.commit(h.cfg.Now())
		return len(all) == 0 && d.lastApplied >= last, nil
	}
	for {
		if stored, err := advance(); stored || err != nil {
			return err
		}
		select {
		case <-time.After(commitPoll):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
