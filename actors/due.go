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

// dueTimes finds the customers whose memberships may have changed through the passage of time. The
// store keeps one or more due times for each customer, resident or not, sorted by time. A due time
// is only a hint: when it comes, the owner evaluates all rules for the customer and stores the next
// one.
//
// The shard writes a due time only if it is earlier than the known one. So a period of absence that
// restarts with each purchase costs one write, not one per purchase.
type dueTimes struct {
	// unsaved has the due times for the next checkpoint, saving the ones of the checkpoint in
	// flight.
	unsaved, saving []messages.DueCustomer

	reading bool
	readAt  time.Time
	// until is the upper bound of the last read, after the last row that it returned.
	until int64
	after messages.DueCustomer
	// rows is the number of rows of the last read, -1 after an error. waiting counts the customers
	// that are being loaded, plus one for the read itself.
	rows, waiting int
	// through is the time up to which all due customers are decided, so that the next checkpoint
	// can delete their rows. deleted is the value that the last checkpoint used, done the number of
	// rows that were read since.
	through, deleted, done int64
	// lag is how late the last customer was found, in milliseconds.
	lag int64
}

const (
	// dueInterval is the time between two reads, maxDueRows the maximum size of one.
	dueInterval = 10 * time.Second
	maxDueRows  = 1000
	// maxClockRegressionMS is how far the clock may go back before all customers are compared.
	maxClockRegressionMS = int64(time.Minute / time.Millisecond)
)

func (q *dueTimes) add(at int64, id string) {
	if at > 0 {
		q.unsaved = append(q.unsaved, messages.DueCustomer{At: at, ID: id})
	}
}

// deletable reports whether the next checkpoint deletes rows. It does so hourly or for many rows,
// because each deletion slows Pebble's reads. A new owner decides the remaining rows again.
func (q *dueTimes) deletable() bool {
	return q.through-q.deleted > time.Hour.Milliseconds() || q.through > q.deleted && q.done >= maxDueRows/4
}

// scheduleDue records the next due time of a resident customer, unless an earlier one is pending.
func (d *decisions) scheduleDue(c residents.Cell, due int64) {
	if due == 0 {
		return
	}
	seconds := uint32((due + 999) / 1000)
	// The known due time is rounded up, so it may have passed up to a second earlier.
	if known := c.Due(); known == 0 || int64(known-1)*1000 < d.facts.At || seconds < known {
		c.SetDue(seconds)
		d.due.add(due, string(c.ID()))
	}
}

// readDue reads and decides the customers that are due.
func (d *decisions) readDue(now time.Time) {
	s, q := d.shard, &d.due
	if wait := q.readAt.Sub(now); q.reading || wait > 0 && wait <= dueInterval || d.full() {
		return
	}
	until := s.fold.AsOf(0, now.UnixMilli())
	if until < q.until-maxClockRegressionMS {
		d.onClockRegression()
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
		rows, err := s.host.store.Due(s.host.ctx, s.id, epoch, until, after, maxDueRows)
		s.send(dueRead{inTerm{t}, rows, err})
	})
}

// onClockRegression requests a comparison of all customers, because due times that are in the
// future again have already been deleted.
func (d *decisions) onClockRegression() {
	for c := range d.shard.residents.All {
		c.SetDue(0)
	}
	d.due.after = messages.DueCustomer{}
	d.markMissed(audiences.Time)
}

func (d *decisions) onDueRead(rows []messages.DueCustomer, err error) {
	s, q := d.shard, &d.due
	s.report("due customers cannot be read", err)
	switch {
	case messages.IsFenced(err):
		s.fail(err)
		return
	case err != nil:
		if !errors.Is(err, context.Canceled) {
			s.logger.Warn("due customers could not be read; retrying", "error", err)
		}
		q.rows = -1
		d.finishDueStep()
		return
	}
	for _, due := range rows {
		d.decideDue(due)
	}
	if q.rows = len(rows); q.rows > 0 {
		q.after, q.done = rows[q.rows-1], q.done+int64(q.rows)
	}
	d.finishDueStep()
}

// decideDue decides a due customer as soon as it is resident.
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
			s.loader.markCold(slot)
			d.decide(slot, audiences.Time)
		}
		d.finishDueStep()
	})
}

// finishDueStep is called when a read has returned, and for each customer that it had to load. The
// last call completes the read.
func (d *decisions) finishDueStep() {
	q, now := &d.due, d.shard.host.cfg.Now()
	if q.waiting--; q.waiting > 0 {
		return
	}
	q.reading = false
	switch {
	case q.rows < 0:
		q.readAt = now.Add(retryBackoff)
	case q.rows == maxDueRows: // rows with the same time may follow
		q.through = max(q.through, q.after.At-1)
	case q.rows > 0:
		q.through = max(q.through, q.until)
		fallthrough
	default:
		q.readAt = now.Add(dueInterval)
	}
}

// take returns the due times for a checkpoint, and the time up to which it deletes old ones.
func (q *dueTimes) take() (due []messages.DueCustomer, through int64) {
	q.saving, q.unsaved = q.unsaved, nil
	if q.deletable() {
		through, q.done = q.through, 0
	}
	return q.saving, through
}

// onSaved handles the result of the checkpoint.
func (q *dueTimes) onSaved(through int64, err error) {
	if err != nil {
		q.unsaved = slices.Concat(q.saving, q.unsaved)
	} else {
		q.deleted = max(q.deleted, through)
	}
	q.saving = nil
}
