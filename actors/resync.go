package actors

import (
	"context"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/actors/resync"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// This file takes a shard through the phases of package resync.

// witnessTimeout bounds the append of a note of [resync.Witness].
const witnessTimeout = 10 * time.Second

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
	state, written := d.resync.Stored(), make(chan error, 1)
	r := resync.Restorer{Config: s.host.resync, Store: s.host.store, Logger: s.logger, Shard: s.id, Epoch: s.epoch, Last: d.lastApplied}
	s.checkpoints.request(written)
	s.background.Go(func() {
		err := await(t.owned, written)
		if err == nil {
			close(t.resyncSaved)
			err = r.Run(t.owned, state)
		}
		if t.owned.Err() == nil {
			s.send(membersRestored{inTerm{t}, err})
		}
	})
}

// onRestored applies the transitions that were copied to the store.
func (d *decisions) onRestored(err error) {
	if err != nil {
		d.shard.fail(err)
		return
	}
	d.resync.Phase, d.stored.more = resync.Applying, true
}

// advanceResync enters the next phase of an active shard if the current one is complete.
func (d *decisions) advanceResync(now time.Time) {
	s, r := d.shard, &d.resync
	if c := s.witness.Next(s.host.cfg.Node, now); c != nil && s.host.resync.Witness {
		owned := s.term.owned
		s.background.Go(func() {
			ctx, cancel := context.WithTimeout(owned, witnessTimeout)
			defer cancel()
			_ = s.appendControl(ctx, c) // the next one replaces it
		})
	}
	if r.Phase == resync.Applying && !d.stored.waiting() {
		d.lastApplied = max(d.lastApplied, r.First()-1)
		d.lastDecided, d.scoringSince, r.Phase = d.lastApplied, now.UnixMilli(), resync.Scoring
		r.Applied(d.lastApplied, false)
		s.pipeline.startSweep()
	}
	if r.Phase == resync.Scoring && d.set != nil {
		if quiet := now.Sub(time.UnixMilli(max(d.scoringSince, s.host.scoredAt.Load()))); d.scored != nil && !s.pipeline.bulkIdle() && quiet < maxBacklogWait {
			return
		}
		r.Phase = resync.Deciding
		d.markMissed(audiences.Time)
		if d.set.Daily() && s.residents.Customers > 2*d.comparison.lastCustomers {
			d.imports.RestoreFlags(audiences.Imported) // the gaps are counted first
		}
	}
	if r.Phase == resync.Deciding && len(d.audiences) == 0 {
		d.endResync()
	}
}

// held reports whether a resynchronisation keeps changed and due customers from being decided.
func (d *decisions) held() bool {
	return d.resync.Running() && (d.resync.Phase < resync.Deciding || d.imports.Comparisons > 0)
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

// endResync decides the last transition of a resynchronisation.
func (d *decisions) endResync() {
	s := d.shard
	d.lastDecided++
	d.decided = append(d.decided, decidedTransition{noSlot, d.resync.End(s.id, s.host.cfg.Shards, d.lastDecided, s.host.cfg.Now())})
}
