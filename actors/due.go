package actors

import (
	"context"
	"errors"
	"slices"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/residents"
	"footfall/messages"
)

// dueMoments finds the customers for whom time alone may have changed an audience. The store keeps one moment for each, or some, ordered by time: also
// of passivated customers. A moment is a hint. When it comes, the owner compares the customer with all rules, and stores the next one.
//
// The shard writes a moment only if it comes before the one that is known: an absence that starts anew with each purchase has its first moment only.
type dueMoments struct {
	// unsaved are moments for the next checkpoint, saving those of the one that is being written.
	unsaved, saving []messages.DueCustomer

	reading bool
	readAt  time.Time
	// until is the time of the last read, after the last row that it returned.
	until int64
	after messages.DueCustomer
	// rows is how many it returned, -1 after an error. waiting is how many of the customers have to be loaded, and 1 until the read has returned.
	rows, waiting int
	// through: the customers of all rows up to it are decided, so that the next checkpoint deletes them. deleted is that of the last checkpoint.
	through, deleted int64
	// lag is how late the last customer was found, in milliseconds.
	lag int64
}

const (
	// dueEvery is the time between two reads, dueAtOnce bounds the rows of one.
	dueEvery  = 10 * time.Second
	dueAtOnce = 1000
	// clockBack is how far the clock may go back before all customers are compared.
	clockBack = int64(time.Minute / time.Millisecond)
)

func (q *dueMoments) add(at int64, id string) {
	if at > 0 {
		q.unsaved = append(q.unsaved, messages.DueCustomer{At: at, ID: id})
	}
}

// changed reports whether the next checkpoint has something to write.
func (q *dueMoments) changed() bool { return len(q.unsaved) > 0 || q.through > q.deleted }

// remind has the store name a resident customer when time alone may change something.
func (d *decisions) remind(c residents.Cell, due int64) {
	if due == 0 {
		return
	}
	seconds := uint32((due + 999) / 1000)
	// The known moment is rounded up: it may have come up to a second before.
	if known := c.Due(); known == 0 || int64(known-1)*1000 < d.facts.At || seconds < known {
		c.SetDue(seconds)
		d.due.add(due, string(c.ID()))
	}
}

// readDue decides the customers whose moments have come.
func (d *decisions) readDue(now time.Time) {
	s, q := d.shard, &d.due
	if wait := q.readAt.Sub(now); q.reading || wait > 0 && wait <= dueEvery || d.full() {
		return
	}
	until := s.fold.AsOf(0, now.UnixMilli())
	if until < q.until-clockBack {
		d.clockWentBack()
	}
	q.reading, q.until, q.lag = true, until, 0
	q.waiting++
	// The store may not have these yet.
	for _, unsaved := range [][]messages.DueCustomer{q.unsaved, q.saving} {
		for _, due := range unsaved {
			if due.At <= until {
				d.decideDue(due)
			}
		}
	}
	t, epoch, after := s.term, s.epoch, q.after
	s.background.Go(func() {
		rows, err := s.host.store.Due(s.host.ctx, s.id, epoch, until, after, dueAtOnce)
		s.send(dueRead{inTerm{t}, rows, err})
	})
}

// clockWentBack has all customers compared again: what was due is not due any more, and its moments were deleted.
func (d *decisions) clockWentBack() {
	for c := range d.shard.residents.All {
		c.SetDue(0)
	}
	d.due.after = messages.DueCustomer{}
	d.miss(audiences.Time)
}

func (d *decisions) dueRead(rows []messages.DueCustomer, err error) {
	s, q := d.shard, &d.due
	var stale *messages.StaleEpochError
	switch {
	case errors.As(err, &stale):
		s.fail(err)
		return
	case err != nil:
		if !errors.Is(err, context.Canceled) {
			s.logger.Warn("the customers for whom time may change something could not be read; trying again", "error", err)
		}
		q.rows = -1
		d.dueDecided()
		return
	}
	for _, due := range rows {
		d.decideDue(due)
	}
	if q.rows = len(rows); q.rows > 0 {
		q.after = rows[q.rows-1]
	}
	d.dueDecided()
}

// decideDue decides a customer whose moment has come, once it is resident.
func (d *decisions) decideDue(due messages.DueCustomer) {
	s, q := d.shard, &d.due
	q.lag = max(q.lag, q.until-due.At)
	if slot, ok := s.residents.Find(due.ID); ok {
		d.decide(slot, audiences.Time)
		return
	}
	if s.residents.Complete {
		return
	}
	q.waiting++
	t := s.term
	s.loader.want(due.ID, func() {
		if t != s.term {
			return
		}
		if slot, ok := s.residents.Find(due.ID); ok && s.state == messages.ShardActive {
			s.residents.At(slot).Unset(residents.Used)
			d.decide(slot, audiences.Time)
		}
		d.dueDecided()
	})
}

// dueDecided is called when a read has returned, and for each customer that was loaded. The last call ends the read.
func (d *decisions) dueDecided() {
	q, now := &d.due, d.shard.host.cfg.Now()
	if q.waiting--; q.waiting > 0 {
		return
	}
	q.reading = false
	switch {
	case q.rows < 0:
		q.readAt = now.Add(retryAfter)
	case q.rows == dueAtOnce: // rows of the same moment may follow
		q.through = max(q.through, q.after.At-1)
	case q.rows > 0:
		q.through = max(q.through, q.until)
		fallthrough
	default:
		q.readAt = now.Add(dueEvery)
	}
}

// take returns the moments for a checkpoint, and the time up to which it deletes older ones.
func (q *dueMoments) take() (due []messages.DueCustomer, through int64) {
	q.saving, q.unsaved = q.unsaved, nil
	if q.through > q.deleted {
		through = q.through
	}
	return q.saving, through
}

// saved takes the result of the checkpoint.
func (q *dueMoments) saved(through int64, err error) {
	if err != nil {
		q.unsaved = slices.Concat(q.saving, q.unsaved)
	} else {
		q.deleted = max(q.deleted, through)
	}
	q.saving = nil
}
