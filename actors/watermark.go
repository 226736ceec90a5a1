package actors

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// A day ends when a tick record is folded. Under the wall clock the owner of a shard appends the
// tick after local midnight; under a driven clock, the caller of [Host.Tick] does.

// atomicDay is a day that only advances until it is reset. It is safe for concurrent use. The zero
// value holds no day.
type atomicDay struct{ v atomic.Int64 }

const tickBias = 1 << 31 // so that 0 is no day

func (t *atomicDay) reset() { t.v.Store(0) }

func (t *atomicDay) advance(day int32) {
	v := int64(day) + tickBias
	for {
		old := t.v.Load()
		if old >= v || t.v.CompareAndSwap(old, v) {
			return
		}
	}
}

func (t *atomicDay) get() (day int32, ok bool) {
	v := t.v.Load()
	return int32(v - tickBias), v != 0
}

// ErrClock reports that the cluster's clock is not driven.
var ErrClock = errors.New("the clock is wall, not driven: a tick can only be driven under a driven clock")

// Tick ends a day in every shard, and reports whether any shard had not ended it yet. Once it has
// returned, events of the next day may follow.
func (h *Host) Tick(ctx context.Context, date string) (appended bool, err error) {
	day, err := behavior.ParseDate(date)
	if err != nil {
		return false, &messages.FieldError{Field: "date", Reason: err.Error()}
	}
	if h.Clock() != footfallv1.ClockMode_CLOCK_MODE_DRIVEN {
		return false, ErrClock
	}
	var ended atomic.Bool
	err = h.forEachShard(func(s *shard) error {
		if last, ok := s.lastTick.get(); ok && last >= day {
			return nil
		}
		if err := s.appendTick(ctx, day); err != nil {
			return err
		}
		s.lastTick.advance(day)
		ended.Store(true)
		return nil
	})
	return ended.Load(), err
}

// SetClock changes the clock mode, which decides who ends days. It returns once the change is in
// every log.
func (h *Host) SetClock(ctx context.Context, mode footfallv1.ClockMode) error {
	if mode != footfallv1.ClockMode_CLOCK_MODE_WALL && mode != footfallv1.ClockMode_CLOCK_MODE_DRIVEN {
		return &messages.FieldError{Field: "mode", Reason: "must be wall or driven"}
	}
	return h.forEachShard(func(s *shard) error {
		return s.appendControl(ctx, &footfallv1.Control{
			Node: h.cfg.Node, Kind: &footfallv1.Control_Clock{Clock: &footfallv1.ClockChange{Mode: mode}},
		})
	})
}

// Clock returns the clock mode as an active shard of this node has folded it.
func (h *Host) Clock() footfallv1.ClockMode {
	for _, s := range h.shards {
		if st := s.loadStatus(); st.State == messages.ShardActive && st.Clock != footfallv1.ClockMode_CLOCK_MODE_UNSPECIFIED {
			return st.Clock
		}
	}
	return h.cfg.Clock
}

// endDayByWallClock appends the tick for yesterday if it is missing and the clock mode is wall. The
// shard keeps answering queries while the log refuses the tick.
func (s *shard) endDayByWallClock(now time.Time) {
	if s.fold.Clock != footfallv1.ClockMode_CLOCK_MODE_WALL {
		return
	}
	yesterday := s.fold.Calendar.DayOf(now) - 1
	t := s.term
	if day, ok := s.lastTick.get(); ok && day >= yesterday || now.Before(t.tickRetryAt) {
		return
	}
	s.lastTick.advance(yesterday)
	s.background.Go(func() {
		if err := s.appendTick(s.host.ctx, yesterday); err != nil {
			s.send(tickFailed{inTerm{t}, err})
		}
	})
}

// onTickFailed schedules a retry of the tick.
func (s *shard) onTickFailed(err error) {
	if s.term.tickRetryAt.IsZero() {
		s.logger.Warn("the end of a day could not be written to the log; retrying", "error", err)
	}
	s.term.tickRetryAt = s.host.cfg.Now().Add(retryBackoff)
	s.lastTick.reset() // so that it is due again
}

func (s *shard) appendTick(ctx context.Context, day int32) error {
	return s.appendControl(ctx, &footfallv1.Control{
		Node: s.host.cfg.Node,
		Kind: &footfallv1.Control_Tick{Tick: &footfallv1.Tick{Date: behavior.FormatDate(day)}},
	})
}
