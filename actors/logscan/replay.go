package logscan

import (
	"context"

	"footfall/actors/fold"
	"footfall/messages"
)

// replay folds a shard's log again, starting at its base snapshot.
type replay struct {
	fold.Replay
	shard int
	// skipBase starts at the beginning of the log instead, which must not have been trimmed.
	skipBase bool
	// keepOutcomes records the outcomes of the events in parts.
	keepOutcomes bool
	// onStart, if set, is called before each attempt.
	onStart func()

	first uint64 // offset at which the replay started
	parts []messages.ShardValue
}

// maxPartBytes is the size at which a replay starts a new part of the outcomes.
const maxPartBytes = 1 << 20

// run replays the log up to an offset. If an event makes the fold panic, as it did in the shard,
// run starts again with that event as a dead letter.
func (s *Scanner) run(ctx context.Context, r *replay, until uint64) error {
	poison := map[messages.Position]string{}
	for {
		if err := s.start(ctx, r); err != nil {
			return err
		}
		r.Fold.Poison = poison
		if panicked, err := s.foldUntil(ctx, r, until); !panicked {
			return err
		}
	}
}

// start resets a replay and loads the base snapshot, if there is one.
func (s *Scanner) start(ctx context.Context, r *replay) error {
	if r.onStart != nil {
		r.onStart()
	}
	r.Reset(r.shard, s.cfg)
	if r.keepOutcomes {
		r.Fold.Outcomes, r.parts = &fold.Outcomes{}, nil
	}
	if r.skipBase {
		return nil
	}
	generation, meta, err := s.store.Base(ctx, r.shard)
	if err != nil || meta == nil {
		return err
	}
	if err := r.Fold.Restore(meta); err != nil {
		return err
	}
	for c, err := range s.baseCustomers(ctx, r.shard, generation, "") {
		if err != nil {
			return err
		}
		if err := r.Load(c); err != nil {
			return err
		}
	}
	return nil
}

// foldUntil folds the log up to an offset. If the fold panics, it marks the event as poison.
func (s *Scanner) foldUntil(ctx context.Context, r *replay, until uint64) (panicked bool, err error) {
	f := r.Fold
	r.first = f.Next
	_, end, err := s.log.Bounds(ctx, r.shard)
	if err != nil {
		return false, err
	}
	if end < until {
		return false, &messages.LogRegressedError{Shard: r.shard, Want: until, Next: end, Reason: "the checkpoint is ahead of the log"}
	}
	defer func() {
		if p := recover(); p != nil {
			f.MarkPoison(p)
			panicked = true
		}
	}()
	for rec, err := range records(ctx, s.log, logRange{shard: r.shard, from: f.LogPosition(), until: until}) {
		if err != nil {
			return false, err
		}
		if err := f.Apply(rec, &r.Replay); err != nil {
			return false, err
		}
		if r.keepOutcomes && (f.Next == until || f.Outcomes.Size() >= maxPartBytes) {
			r.parts = append(r.parts, f.Outcomes.Take(f.LogPosition())...)
		}
	}
	return false, nil
}
