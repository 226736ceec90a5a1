package actors

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"footfall/actors/residents"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// checkpointer gathers what the next checkpoint must contain, and tracks the one that is being written.
type checkpointer struct {
	shard *shard

	// changed are the slots with flagChanged, writing those with flagInCheckpoint.
	changed, writing []uint32
	changedBytes     int64
	dead             []messages.DeadLetter
	// values has the values of failed checkpoints.
	values []messages.ShardValue

	inProgress bool
	// permit is that of the next checkpoint, nil if none is due.
	permit *permit
	// granted: it may be written. expedited: a caller waits for it.
	granted, expedited bool
	due, retryAt       time.Time

	last  time.Time
	saved messages.LogPosition // of the last checkpoint

	// requested are callers that wait for the next checkpoint; waiting are callers that wait for the one in progress.
	requested, waiting []chan<- error
	// pin is a reader that needs an unchanged checkpoint. pinned: it has it, and no other is written until it releases it.
	pin    chan<- pinned
	pinned bool

	// unknown are fields of the last checkpoint that only newer versions know: the next one keeps them.
	unknown []byte
}

// pinned is a checkpoint that does not change until release is called. The shard cannot be released before, so the reader must stop when
// owned ends.
type pinned struct {
	epoch   uint64
	owned   context.Context //nolint:containedctx // that of the term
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
		c.pin <- pinned{err: err}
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

// blocksFold reports whether folding has to wait for a checkpoint: the residents exceed the budget, and cannot be evicted before they are
// written.
func (c *checkpointer) blocksFold() bool {
	return c.shard.loader.overBudget() && (c.inProgress || len(c.changed) > 0 || len(c.writing) > 0)
}

// request registers a caller that waits for the next checkpoint.
func (c *checkpointer) request(reply chan<- error) {
	if !c.shard.folding() {
		reply <- c.shard.notActive()
		return
	}
	c.requested = append(c.requested, reply)
}

// save begins a checkpoint if one is due and permitted. The last checkpoint of a shard that is draining also releases it; it waits for the
// work that ends with the ownership.
func (c *checkpointer) save() {
	s := c.shard
	draining := s.state == messages.ShardDraining
	if c.inProgress || c.pinned || draining && (s.term.working > 0 || s.decisions.underWay) {
		return
	}
	now := s.host.cfg.Now()
	requested := len(c.requested) > 0 || c.pin != nil || draining
	if !c.isDue(now, requested) {
		s.host.limiter.release(c.permit)
		c.permit, c.granted = nil, false
		return
	}
	if c.permitted(requested) {
		c.write(now)
	}
}

func (c *checkpointer) isDue(now time.Time, requested bool) bool {
	s := c.shard
	if c.due.IsZero() { // spread the first checkpoints of the shards over the interval
		c.due = now.Add(s.host.cfg.CheckpointEvery * time.Duration(s.id+1) / time.Duration(s.host.cfg.Shards))
	}
	switch unchanged := len(c.changed) == 0 && len(c.dead) == 0 && s.fold.Next == c.saved.Next && !s.decisions.due.changed(); {
	case s.state == messages.ShardDraining:
		return true
	case now.Before(c.retryAt) && len(c.requested) == 0:
		return false
	case requested:
		return true
	case unchanged:
		return false
	default:
		return c.changedBytes+int64(s.fold.Outcomes.Size()) >= s.host.cfg.CheckpointBytes || !now.Before(c.due) ||
			s.residents.Size() > s.loader.budget() && len(c.changed) > 0
	}
}

// permitted reports whether the limiter has granted a permit, and requests one if necessary.
func (c *checkpointer) permitted(requested bool) bool {
	s, limiter := c.shard, c.shard.host.limiter
	switch {
	case c.permit == nil:
		p, t := &permit{database: s.id % len(limiter.queues), requested: requested}, s.term
		p.notify = func() {
			s.send(checkpointPermitted{inTerm{t}, p})
		}
		c.permit = p
		c.granted, c.expedited = limiter.acquire(p), requested
	case !c.granted && requested && !c.expedited:
		c.expedited = true
		c.granted = limiter.expedite(c.permit)
	}
	return c.granted
}

// onPermit handles a permit that the limiter has granted after a wait.
func (c *checkpointer) onPermit(p *permit) {
	if c.permit == p { // otherwise it was released meanwhile
		c.granted = true
	}
}

// write gathers a checkpoint and writes it beside the mailbox.
func (c *checkpointer) write(now time.Time) {
	s := c.shard
	at := s.fold.LogPosition()
	copies := customerCopiesPool.Get().(*customerCopies)
	c.copyCustomers(copies)
	cp := &messages.Checkpoint{
		Shard: s.id, Epoch: s.epoch,
		Meta:      c.meta(),
		Customers: copies.records,
		Dead:      c.dead,
		Values:    append(c.values, s.fold.Outcomes.Take(at)...),
		Release:   s.state == messages.ShardDraining,
	}
	cp.Due, cp.DueThrough = s.decisions.due.take()
	c.writing, c.changed = c.changed, c.writing[:0]
	c.changedBytes, c.dead, c.values = 0, nil, nil
	c.waiting, c.requested = c.requested, nil
	c.inProgress = true
	c.due = now.Add(s.host.cfg.CheckpointEvery)
	pin := c.pin
	p, t := c.permit, s.term
	c.permit, c.granted = nil, false
	s.background.Go(func() {
		// Pebble takes customers in order with a sixth less CPU, sorting included.
		slices.SortFunc(cp.Customers, func(a, b messages.CustomerRecord) int { return strings.Compare(a.ID, b.ID) })
		err := s.host.store.Checkpoint(s.host.ctx, cp)
		cp.Customers = nil
		customerCopiesPool.Put(copies)
		s.host.limiter.release(p)
		s.send(checkpointWritten{inTerm{t}, cp, at, pin, err})
	})
}

func (c *checkpointer) meta() *footfallv1.CheckpointMeta {
	s := c.shard
	m := &footfallv1.CheckpointMeta{Customers: s.residents.Customers}
	s.fold.Save(m)
	s.pipeline.meta(m)
	s.decisions.meta(m)
	m.Pending = slices.Clone(s.relays.pending)
	m.ProtoReflect().SetUnknown(c.unknown)
	return m
}

// customerCopies holds the customers of a checkpoint. The next checkpoint of any shard uses its memory again.
type customerCopies struct {
	records []messages.CustomerRecord
	bytes   []byte // IDs and values
}

var customerCopiesPool = sync.Pool{New: func() any { return new(customerCopies) }}

// copyCustomers copies the changed customers out of the residents.
func (c *checkpointer) copyCustomers(into *customerCopies) {
	out, bytes := slices.Grow(into.records[:0], len(c.changed)), slices.Grow(into.bytes[:0], int(c.changedBytes+c.changedBytes/8))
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

// written takes the result of a checkpoint. After a failure its content is added to the next one: the log still has it.
func (c *checkpointer) written(cp *messages.Checkpoint, at messages.LogPosition, pin chan<- pinned, err error) {
	s := c.shard
	c.inProgress = false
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
	s.decisions.due.saved(cp.DueThrough, err)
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
			s.idle(nil)
		}
		return
	}
	c.dead, c.values = append(cp.Dead, c.dead...), cp.Values
	var stale *messages.StaleEpochError
	if errors.As(err, &stale) || s.state == messages.ShardDraining {
		s.fail(err)
		return
	}
	s.logger.Error("checkpoint failed", "error", err)
	c.retryAt = s.host.cfg.Now().Add(retryAfter)
}

// answerPin answers a caller of pinNext: no checkpoint follows until it releases the one that has just been written.
func (c *checkpointer) answerPin(reply chan<- pinned, err error) {
	if err != nil {
		c.pin = nil
		reply <- pinned{err: err}
		return
	}
	c.pinned = true
	s, t := c.shard, c.shard.term
	reply <- pinned{epoch: s.epoch, owned: t.owned, release: func() {
		s.send(unpinCheckpoint{inTerm{t}})
	}}
}

// pinNext writes a checkpoint and keeps it unchanged until release is called, so that a reader of the store sees one consistent state.
func (c *checkpointer) pinNext(reply chan<- pinned) {
	if s := c.shard; s.state != messages.ShardActive || c.pin != nil {
		reply <- pinned{err: s.notActive()}
		return
	}
	c.pin = reply
}

func (c *checkpointer) unpin() { c.pin, c.pinned = nil, false }
