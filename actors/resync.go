package actors

import (
	"context"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/actors/resync"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// This file takes a shard through the phases of package resync.

const (
	// witnessTimeout bounds the append of a note of [resync.Witness].
	witnessTimeout = 10 * time.Second
	// maxFitWait is how long a resynchronisation waits for the shop's first fit.
	maxFitWait = 2 * time.Minute
	// maxScorerOutage is how long a resynchronisation keeps members from leaving for lack of scores.
	maxScorerOutage = 15 * time.Minute
)

// SetResync configures resynchronisations. Call it before any shard is acquired.
func (h *Host) SetResync(c resync.Config) { h.resync = c }

// AwaitResync returns the last resynchronisation of an active shard once a checkpoint has it; nil
// if there was none. The error is a *NotActiveError or the error of ctx.
func (h *Host) AwaitResync(ctx context.Context, shard int) (*footfallv1.Resync, error) {
	s := h.shards[shard]
	s.stateMu.Lock()
	if s.state != messages.ShardActive {
		defer s.stateMu.Unlock()
		return nil, s.notActiveError()
	}
	state, saved := s.decisions.resync.Stored(), s.term.resyncSaved
	s.stateMu.Unlock()
	select {
	case <-saved:
		return state, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// checkStore requests a resynchronisation if the store lacks transitions that it once had.
func (d *decisions) checkStore() {
	if s := d.shard; !d.stored.waiting() && max(s.fold.Decided, s.witness.Committed) > d.lastApplied {
		d.resync.Request()
	}
}

// beginResync begins the resynchronisation of a shard that has become active, if it needs one.
func (d *decisions) beginResync() {
	s, t := d.shard, d.shard.term
	t.resyncSaved = make(chan struct{})
	if !d.resync.Running() {
		close(t.resyncSaved)
		return
	}
	s.logger.Warn("the store lacks transitions or was rebuilt: audiences and destinations are resynchronised")
	at := resync.Position{Applied: d.lastApplied, Used: max(s.fold.Decided, s.witness.Committed), Newest: s.fold.Newest}
	d.resync.Begin(at, s.host.resync.Destinations, s.host.cfg.Now())
	d.publishSizes()
	state := d.resync.Stored()
	r := resync.Restorer{
		History: s.host.resync.History, Health: s.host.cfg.Health, Store: s.host.store, Logger: s.logger, Shard: s.id, Epoch: s.epoch, Last: d.lastApplied,
	}
	d.afterCheckpoint(func() error {
		close(t.resyncSaved)
		return r.Run(t.owned, state)
	})
}

// endResync ends a resynchronisation once a checkpoint has its scores and due times.
func (d *decisions) endResync() {
	d.resync.Phase = resync.Ending
	d.afterCheckpoint(func() error { return nil })
}

// afterCheckpoint requests a checkpoint, then runs work in the background, and then onResyncStep.
func (d *decisions) afterCheckpoint(work func() error) {
	s, t, written := d.shard, d.shard.term, make(chan error, 1)
	s.checkpoints.request(written)
	s.background.Go(func() {
		err := await(t.owned, written)
		if err == nil {
			err = work()
		}
		if t.owned.Err() == nil {
			s.send(resyncStepEnded{inTerm{t}, err})
		}
	})
}

// onResyncStep applies the transitions that were copied to the store, or decides the last one.
func (d *decisions) onResyncStep(err error) {
	switch s := d.shard; {
	case err != nil:
		s.fail(err)
	case d.resync.Phase == resync.Restoring:
		d.resync.Phase, d.stored.more = resync.Applying, true
	default:
		d.lastDecided++
		d.decided = append(d.decided, decidedTransition{noSlot, d.resync.Last(s.id, s.host.cfg.Shards, d.lastDecided, s.host.cfg.Now())})
	}
}

// noteDecided appends the next note of the shard's witness to the log, if one is due.
func (d *decisions) noteDecided(now time.Time) {
	s, owned := d.shard, d.shard.term.owned
	if !s.host.resync.Witness || s.state != messages.ShardActive {
		return
	}
	if c := s.witness.Next(s.host.cfg.Node, now); c != nil {
		s.background.Go(func() {
			ctx, cancel := context.WithTimeout(owned, witnessTimeout)
			defer cancel()
			if err := s.appendControl(ctx, c); err != nil {
				s.witness.Retry()
			}
		})
	}
}

// advanceResync enters the next phase if the current one is complete.
func (d *decisions) advanceResync(now time.Time) {
	s, r := d.shard, &d.resync
	if s.state == messages.ShardRecovering {
		d.checkStore() // before a checkpoint passes the evidence
	}
	if !r.Running() || d.set == nil || !s.folding() {
		return
	}
	if r.Phase < resync.Scoring {
		d.scoringSince = now.UnixMilli()
	}
	if r.Phase == resync.Applying && !d.stored.waiting() {
		d.lastApplied = max(d.lastApplied, r.First()-1)
		d.lastDecided, r.Phase = d.lastApplied, resync.Scoring
		r.Applied(d.lastApplied, false)
		s.pipeline.startSweep()
		d.markMissed(audiences.Time)
	}
	if r.Phase == resync.Scoring {
		since := func(ms int64) time.Duration { return now.Sub(time.UnixMilli(ms)).Abs() }
		if d.readsScores() && !s.pipeline.bulkIdle() && since(max(d.scoringSince, s.host.scoredAt.Load())) < d.scorerTimeout() {
			return
		}
		if d.awaitsFit() && since(d.scoringSince) < maxFitWait {
			return
		}
		r.Phase = resync.Deciding
		d.markMissed(audiences.Time)
	}
	if r.Phase == resync.Deciding && len(d.audiences) == 0 {
		d.endResync()
	}
}

// awaitsFit reports whether members would leave because nothing has been fitted to the shop yet.
func (d *decisions) awaitsFit() bool {
	return d.set.Shop().OrDefault().Edition == 0 && d.hasMembers(d.set, (*audiences.Audience).ReadsShop)
}

// readsScores reports whether scores may decide memberships. Before the first ones arrive, nobody
// knows whether a model gives return_probability.
func (d *decisions) readsScores() bool {
	return d.scored != nil || d.shard.pipeline.enabled() &&
		d.hasMembers(d.set, func(a *audiences.Audience) bool { return a.Basis == audiences.BasisForecast })
}

// hasMembers reports whether an audience of a set has members and meets a condition.
func (d *decisions) hasMembers(set *audiences.Set, meets func(*audiences.Audience) bool) bool {
	for key, members := range d.audiences {
		if a := set.Of(key); a != nil && members.customers.Load() > 0 && meets(a) {
			return true
		}
	}
	return false
}

// scorerTimeout returns how long a resynchronisation waits if no scores arrive. Models may start
// later than the shards.
func (d *decisions) scorerTimeout() time.Duration {
	if d.scored != nil && d.hasMembers(d.scored, func(*audiences.Audience) bool { return true }) {
		return maxScorerOutage
	}
	return maxBacklogWait
}

// held reports whether a resynchronisation keeps changed and due customers from being decided.
func (d *decisions) held() bool { return d.resync.Running() && d.resync.Phase < resync.Deciding }

// coveredByResync reports whether a customer need not wait in the queue, because the coming
// comparison decides it. Waiting customers would leave no memory for scoring the others.
func (d *decisions) coveredByResync(cause audiences.Cause) bool {
	return d.held() && cause != audiences.Erase
}

// repeat appends the changes that tell receivers how a customer's memberships stand, if the running
// comparison belongs to a resynchronisation. It follows the customer's evaluation.
func (d *decisions) repeat(id string, v fold.Value, changes []audiences.Change) []audiences.Change {
	if !d.comparison.repeats || !fold.IsPerson(id, v.Record) {
		return changes
	}
	r := audiences.Repetition{First: d.resync.First()}
	if d.resync.MayBeListed(v.Record.LastEvent()) {
		r.Exits = d.shard.host.resync.Listed
	}
	return d.set.Repeat(v.Memberships, v.Record, d.facts.At, r, changes)
}

// awaitsRepeat reports whether a resident customer's memberships have yet to be repeated, and the
// scan of the store would not find it again. Receivers delete the members that were not repeated.
func (d *decisions) awaitsRepeat(c residents.Cell) bool {
	p := &d.comparison
	return p.repeats && c.MembershipsLen() > 0 && !c.Has(residents.Compared) && (p.scanned || p.passed(bytesString(c.ID())))
}
