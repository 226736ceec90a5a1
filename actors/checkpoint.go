package actors

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/limiter"
	"footfall/actors/residents"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// checkpointer collects the contents of the next checkpoint, and tracks the checkpoint that is
// being written.
type checkpointer struct {
	shard *shard

	// changed has the slots with the flag Changed, writing the slots with the flag InCheckpoint.
	changed, writing []uint32
	changedBytes     int64
	deadLetters      []messages.DeadLetter
	// values has the shard values of failed checkpoints, which the next one writes.
	values []messages.ShardValue

	inProgress bool
	// permit is the limiter's permit for the next checkpoint, nil if none is due.
	permit *limiter.Permit
	// granted is set once the permit is granted, expedited once a caller waits for it.
	granted, expedited bool
	retryAt            time.Time
	schedule           limiter.Schedule

	last     time.Time
	saved    messages.LogPosition // of the last checkpoint
	savedDay int32                // its watermark; the warehouse waits for a later one

	// requested are callers that wait for the next checkpoint; waiting are callers that wait for
	// the one in progress.
	requested, waiting []chan<- error
	// pin is the reply channel of a pinCheckpoint message. While pinned is set, no checkpoint is
	// written.
	pin    chan<- pinnedCheckpoint
	pinned bool

	// unknown has the fields of the last checkpoint that only newer versions know. The next
	// checkpoint preserves them.
	unknown []byte
}

// pinnedCheckpoint is a checkpoint that does not change until release is called. It keeps the shard
// from being released, so its reader must stop when owned ends.
type pinnedCheckpoint struct {
	epoch   uint64
	owned   context.Context //nolint:containedctx // the term's context
	release func()
	err     error
}

func (c *checkpointer) reset() { *c = checkpointer{shard: c.shard, last: c.last} }

func (c *checkpointer) restore(m *footfallv1.CheckpointMeta) {
	c.unknown = slices.Clone(m.ProtoReflect().GetUnknown())
	c.saved = messages.LogPosition{Next: m.GetNextOffset(), Sum: m.GetSum()}
}

func (c *checkpointer) fail(err error) {
	for _, reply := range append(c.requested, c.waiting...) {
		reply <- err
	}
	c.requested, c.waiting = nil, nil
	if c.pin != nil && !c.pinned {
		c.pin <- pinnedCheckpoint{err: err}
	}
}

// add adds a changed customer to the next checkpoint.
func (c *checkpointer) add(slot uint32, customer residents.Cell) {
	if customer.Has(residents.Changed) {
		return
	}
	customer.Set(residents.Changed)
	c.changed = append(c.changed, slot)
	c.changedBytes += int64(len(customer))
}

// blocksFold reports whether folding has to wait for a checkpoint, because the residents exceed the
// budget and cannot be evicted before they are written.
func (c *checkpointer) blocksFold() bool {
	return c.shard.loader.overBudget() && (c.inProgress || len(c.changed) > 0 || len(c.writing) > 0)
}

// request registers a caller that waits for the next checkpoint.
func (c *checkpointer) request(reply chan<- error) {
	if !c.shard.folding() {
		reply <- c.shard.notActiveError()
		return
	}
	c.requested = append(c.requested, reply)
}

// writeIfDue starts a checkpoint if one is due and permitted. The last checkpoint of a draining
// shard also releases it, so it waits until the work of [Host.WhileOwned] has ended.
func (c *checkpointer) writeIfDue() {
	s := c.shard
	draining := s.state == messages.ShardDraining
	if c.inProgress || c.pinned || draining && (s.term.working > 0 || s.decisions.commitInFlight) {
		return
	}
	now := s.host.cfg.Now()
	requested := len(c.requested) > 0 || c.pin != nil || draining
	if !c.isDue(now, requested) {
		s.host.limiter.Release(c.permit)
		c.permit, c.granted = nil, false
		return
	}
	if c.acquirePermit(requested) {
		c.write(now)
	}
}

func (c *checkpointer) isDue(now time.Time, requested bool) bool {
	s := c.shard
	switch unchanged := len(c.changed) == 0 && len(c.deadLetters) == 0 && s.fold.Next == c.saved.Next && len(s.decisions.due.unsaved) == 0 && !s.decisions.due.deletable(); {
	case s.state == messages.ShardDraining:
		return true
	case now.Before(c.retryAt) && len(c.requested) == 0:
		return false
	case requested:
		return true
	case unchanged:
		return false
	case c.permit != nil, s.loader.needsCheckpoint(), c.size() >= s.host.cfg.CheckpointBytes:
		return true
	}
	d := &s.decisions
	return c.schedule.IsDue(now, limiter.Backlog{
		Work: s.fold.Processed() + d.lastApplied, Customers: len(c.changed), Standalone: s.notify == nil, Overloaded: s.host.overload.Active(),
		Awaited:   len(c.deadLetters) > 0 || s.fold.AfterErase > c.saved.Next || s.fold.LastTick != c.savedDay || !c.retryAt.IsZero(),
		Importing: d.imports.Large || d.comparison.running && d.comparison.cause == audiences.Import,
	})
}

// size estimates the bytes of the next checkpoint. changedBytes alone is too low for new customers,
// which grow after they were added.
func (c *checkpointer) size() int64 {
	r := c.shard.residents
	return max(c.changedBytes, r.Size()/int64(max(r.Len(), 1))*int64(len(c.changed))) + int64(c.shard.fold.Outcomes.Size())
}

// acquirePermit reports whether the limiter has granted a permit, and requests one if necessary.
func (c *checkpointer) acquirePermit(requested bool) bool {
	s := c.shard
	switch {
	case c.permit == nil:
		p, t := &limiter.Permit{Shard: s.id, Requested: requested, Bytes: c.size()}, s.term
		p.Notify = func() {
			s.send(checkpointPermitted{inTerm{t}, p})
		}
		c.permit = p
		c.granted, c.expedited = s.host.limiter.Acquire(p), requested
	case !c.granted && requested && !c.expedited:
		c.expedited = true
		c.granted = s.host.limiter.Expedite(c.permit)
	}
	return c.granted
}

// onPermit handles a permit that the limiter has granted after a wait.
func (c *checkpointer) onPermit(p *limiter.Permit) {
	if c.permit == p { // otherwise it was released meanwhile
		c.granted = true
	}
}

// write assembles a checkpoint and writes it in the background.
func (c *checkpointer) write(now time.Time) {
	s := c.shard
	at := s.fold.LogPosition()
	copies := customerCopiesPool.Get().(*customerCopies)
	c.copyCustomers(copies)
	cp := &messages.Checkpoint{
		Shard: s.id, Epoch: s.epoch,
		Meta:      c.buildMeta(),
		Customers: copies.records,
		Dead:      c.deadLetters,
		Values:    append(c.values, s.fold.Outcomes.Take(at)...),
		Release:   s.state == messages.ShardDraining,
	}
	cp.Due, cp.DueThrough = s.decisions.due.take()
	c.writing, c.changed = c.changed, c.writing[:0]
	c.changedBytes, c.deadLetters, c.values = 0, nil, nil
	c.waiting, c.requested = c.requested, nil
	c.inProgress, c.retryAt, c.savedDay = true, time.Time{}, s.fold.LastTick
	c.schedule.Restart(now, s.fold.Processed()+s.decisions.lastApplied)
	pin := c.pin
	p, t := c.permit, s.term
	c.permit, c.granted = nil, false
	s.background.Go(func() {
		// Both stores write sorted customers faster.
		slices.SortFunc(cp.Customers, func(a, b messages.CustomerRecord) int { return strings.Compare(a.ID, b.ID) })
		err := s.host.store.Checkpoint(s.host.ctx, cp)
		cp.Customers = nil
		customerCopiesPool.Put(copies)
		s.host.limiter.Release(p)
		s.send(checkpointWritten{inTerm{t}, cp, at, pin, err})
	})
}

func (c *checkpointer) buildMeta() *footfallv1.CheckpointMeta {
	s := c.shard
	m := &footfallv1.CheckpointMeta{Customers: s.residents.Customers}
	s.fold.Save(m)
	s.pipeline.save(m)
	s.decisions.save(m)
	m.Pending = slices.Clone(s.relays.pending)
	m.ProtoReflect().SetUnknown(c.unknown)
	return m
}

// customerCopies holds the customers of a checkpoint. All shards share a pool of these buffers.
type customerCopies struct {
	records []messages.CustomerRecord
	bytes   []byte // IDs and values
}

var customerCopiesPool = sync.Pool{New: func() any { return new(customerCopies) }}

// copyCustomers copies the changed customers out of the residents.
func (c *checkpointer) copyCustomers(into *customerCopies) {
	size := 0 // customers may have grown since they were added
	for _, slot := range c.changed {
		size += len(c.shard.residents.At(slot))
	}
	out, bytes := slices.Grow(into.records[:0], len(c.changed)), slices.Grow(into.bytes[:0], size)
	for _, slot := range c.changed {
		customer := c.shard.residents.At(slot)
		customer.Unset(residents.Changed)
		customer.Set(residents.InCheckpoint)
		start := len(bytes)
		bytes = append(bytes, customer.ID()...)
		at := len(bytes)
		if v := customer.Value(); !v.Empty() { // an empty one is deleted
			bytes = v.Append(bytes)
		}
		out = append(out, messages.CustomerRecord{ID: bytesString(bytes[start:at]), Value: bytes[at:len(bytes):len(bytes)]})
	}
	into.records, into.bytes = out, bytes
}

// onWritten handles the result of a checkpoint. The contents of a failed one are added to the next.
func (c *checkpointer) onWritten(cp *messages.Checkpoint, at messages.LogPosition, pin chan<- pinnedCheckpoint, err error) {
	s := c.shard
	c.inProgress = false
	s.loader.onCheckpoint()
	for _, reply := range c.waiting {
		reply <- err
	}
	c.waiting = nil
	for _, slot := range c.writing {
		cell := s.residents.At(slot)
		cell.Unset(residents.InCheckpoint)
		if err != nil {
			c.add(slot, cell)
		}
	}
	c.writing = c.writing[:0]
	s.decisions.due.onSaved(cp.DueThrough, err)
	s.report("checkpoints cannot be written", err)
	if pin != nil {
		c.answerPin(pin, err)
	}
	if err == nil {
		c.last, c.saved = s.host.cfg.Now(), at
		if len(cp.Dead) > 0 {
			select {
			case s.deadLetters <- struct{}{}:
			default: // the last value has not been received yet
			}
		}
		if cp.Release {
			s.becomeIdle(nil)
		}
		return
	}
	c.deadLetters, c.values = append(cp.Dead, c.deadLetters...), cp.Values
	if messages.IsFenced(err) || s.state == messages.ShardDraining {
		s.fail(err)
		return
	}
	s.logger.Error("checkpoint failed", "error", err)
	c.retryAt = s.host.cfg.Now().Add(retryBackoff)
}

// answerPin answers a pinCheckpoint message. No checkpoint follows until the caller releases this
// one.
func (c *checkpointer) answerPin(reply chan<- pinnedCheckpoint, err error) {
	if err != nil {
		c.pin = nil
		reply <- pinnedCheckpoint{err: err}
		return
	}
	c.pinned = true
	s, t := c.shard, c.shard.term
	reply <- pinnedCheckpoint{epoch: s.epoch, owned: t.owned, release: func() {
		s.send(unpinCheckpoint{inTerm{t}})
	}}
}

// pinNext writes a checkpoint and keeps it unchanged until release is called, so that a reader of
// the store sees one consistent state.
func (c *checkpointer) pinNext(reply chan<- pinnedCheckpoint) {
	if s := c.shard; s.state != messages.ShardActive || c.pin != nil {
		reply <- pinnedCheckpoint{err: s.notActiveError()}
		return
	}
	c.pin = reply
}

func (c *checkpointer) unpin() { c.pin, c.pinned = nil, false }
