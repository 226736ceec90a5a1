package actors

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// inbox holds the records that were read from the log and are not folded yet. Two batches
// circulate: the reader fills one while the shard folds the other, and waits if neither is free.
// That bounds the mailbox.
type inbox struct {
	queue []*messages.RecordBatch
	// next is the first record of queue[0] that is not folded.
	next int
	// checked is set once the customers of that record were looked up, loading while missing ones
	// are being loaded.
	checked, loading bool
	// absent are customers of that record that the store does not have.
	absent map[string]bool
	// resuming is set while a resumeFolding message is in the mailbox.
	resuming bool
	// folding is set while a record is being folded, so that a panic can be attributed to it.
	folding bool
	// lastCount is the number of processed events at the last maintenance, lastProgress the time
	// when it last grew.
	lastCount    uint64
	lastProgress time.Time
	// exemplar is the ID of a trace for the next observation of the fold's duration, or "".
	exemplar string

	free chan *messages.RecordBatch
	stop context.CancelFunc
}

const (
	readBatches = 2
	// foldSlice is how long a shard folds before it handles other messages. It checks the clock
	// after every eventsPerClockCheck events.
	foldSlice           = 500 * time.Microsecond
	eventsPerClockCheck = 64
)

// start starts the reader of a term.
func (b *inbox) start(s *shard, r store.Reader) {
	*b = inbox{free: make(chan *messages.RecordBatch, readBatches)}
	for range readBatches {
		b.free <- &messages.RecordBatch{}
	}
	ctx, cancel := context.WithCancel(s.host.ctx)
	b.stop = cancel
	t, free := s.term, b.free
	s.background.Go(func() { s.readLog(ctx, r, t, free) })
}

// readLog fills free batches from the log and sends them to the shard, until ctx ends.
func (s *shard) readLog(ctx context.Context, r store.Reader, t *term, free <-chan *messages.RecordBatch) {
	defer func() { _ = r.Close() }() // read-only
	for {
		select {
		case batch := <-free:
			if err := r.Next(ctx, batch); err != nil {
				if ctx.Err() == nil && !errors.Is(err, context.Canceled) {
					s.send(logFailed{inTerm{t}, err})
				}
				return
			}
			s.send(batchRead{inTerm{t}, batch})
		case <-ctx.Done():
			return
		}
	}
}

func (b *inbox) stopReading() {
	if b.stop != nil {
		b.stop()
		b.stop = nil
	}
	b.queue, b.next, b.checked, b.loading, b.absent = nil, 0, false, false, nil
}

func (b *inbox) reset() {
	b.stopReading()
	*b = inbox{}
}

// foldQueued folds until the queue is empty, foldSlice is over, or customers have to be loaded.
func (s *shard) foldQueued() {
	b := &s.inbox
	if len(b.queue) == 0 || b.loading || b.resuming || s.decisions.stored.waiting() {
		return
	}
	began := s.host.cfg.Now()
	before := s.fold.Processed()
	for len(b.queue) > 0 && !s.checkpoints.blocksFold() && !s.relays.full() {
		batch := b.queue[0]
		if b.next == len(batch.Records) {
			b.queue = b.queue[:copy(b.queue, b.queue[1:])]
			b.next = 0
			batch.Reset()
			b.free <- batch
			continue
		}
		rec := &batch.Records[b.next]
		if !s.residents.Complete {
			if b.checked = true; s.loadCustomersOf(rec) { // checked: nothing is evicted until the record is folded
				b.loading = true
				break
			}
		}
		b.checked, b.absent = false, nil
		b.folding = true
		s.waiters.results.begin(rec)
		err := s.foldTraced(rec)
		s.waiters.results.end()
		b.folding = false
		if err != nil {
			s.fail(err)
			return
		}
		if s.state == messages.ShardFailed {
			return
		}
		b.next++
		s.work.Bytes += uint64(len(rec.Body))
		if events := s.fold.Processed(); events-before >= eventsPerClockCheck {
			before = events
			if s.host.cfg.Now().Sub(began) > foldSlice {
				b.resuming = true
				s.send(resumeFolding{inTerm{s.term}})
				break
			}
		}
	}
	s.residents.Compact()
	if m := s.host.cfg.Metrics; m != nil {
		took := s.host.cfg.Now().Sub(began)
		s.work.Busy += took
		observeTraced(m.apply, took.Seconds(), b.exemplar)
		b.exemplar = ""
	}
}

// loadCustomersOf requests the customers of a record that are not resident, and reports whether
// there are any. Customers with pages need a second call, because their missing pages are only
// known once they are resident.
func (s *shard) loadCustomersOf(rec *messages.Record) bool {
	missing, paged := 0, false
	want := func(id string) {
		if _, ok := s.residents.Find(id); !ok && !s.inbox.absent[id] {
			s.loader.want(id, nil)
			missing++
		}
	}
	s.fold.EachCustomer(rec, func(id string) {
		want(id)
		paged = paged || s.Record(id).Paged()
	})
	if missing == 0 && paged {
		s.fold.EachPage(rec, s, want)
	}
	if missing > 0 {
		ids := slices.Collect(maps.Keys(s.loader.wanted))
		s.loader.afterRead = append(s.loader.afterRead, func() {
			s.inbox.loading = false
			if s.inbox.absent == nil {
				s.inbox.absent = map[string]bool{}
			}
			for _, id := range ids {
				s.inbox.absent[id] = true // unless it is resident now
			}
		})
	}
	return missing > 0
}

// The exported methods below implement [fold.Customers] with the residents.

func (s *shard) Prefetch(first int, ids []string) { s.residents.Prefetch(first, ids) }

func (s *shard) Apply(id string, ev *behavior.Event, place int) behavior.Outcome {
	r := s.residents
	slot, known := r.FindPrefetched(place, id)
	if !known {
		rec, out := behavior.Apply(s.scratch[:0], ev, s.fold.Calendar)
		s.scratch = rec[:0]
		slot = r.Add(id, fold.Value{Record: rec})
		c := r.At(slot)
		c.Set(residents.Compared)
		s.countCustomer(id, rec, 1)
		s.markChanged(slot, c, id, out)
		s.computeFeatures(c, ev.Time)
		return out
	}
	c := r.Reserve(slot)
	existed := c.RecordLen() > 0
	rec, out, changed := behavior.ApplyPaged(c.Record(), ev, s.fold.Calendar, s.Pages(id))
	if changed {
		c = r.SetRecord(slot, c, rec)
		if !existed {
			s.countCustomer(id, rec, 1)
		}
		s.markChanged(slot, c, id, out)
	}
	s.computeFeatures(c, ev.Time)
	return out
}

// markChanged queues a changed customer for the next checkpoint, for scoring and for audience
// evaluation.
func (s *shard) markChanged(slot uint32, c residents.Cell, id string, out behavior.Outcome) {
	c.Set(residents.Used)
	s.checkpoints.add(slot, c)
	customer := fold.IsCustomer(id, c.Record())
	if customer {
		s.pipeline.markChanged(slot, c)
	}
	if customer || c.MembershipsLen() > 0 {
		s.decisions.markChanged(slot, c, s.fold.Cause(out))
	}
}

func (s *shard) countCustomer(id string, rec behavior.Record, by int) {
	if fold.IsCustomer(id, rec) {
		s.residents.Customers += uint64(by)
	}
}

// residentPages implements [behavior.Pages]. The pages of a customer are residents of their own.
type residentPages struct {
	shard    *shard
	customer string
}

func (p *residentPages) Page(n int) behavior.Record {
	return p.shard.Record(behavior.PageID(p.customer, n))
}

func (p *residentPages) ChangePage(n int, do func(behavior.Record) behavior.Record) {
	p.shard.Update(behavior.PageID(p.customer, n), do)
}

func (s *shard) Pages(id string) behavior.Pages {
	s.pages = residentPages{s, id}
	return &s.pages
}

func (s *shard) Record(id string) behavior.Record {
	slot, ok := s.residents.Find(id)
	if !ok {
		return nil
	}
	return s.residents.At(slot).Record()
}

func (s *shard) Update(id string, do func(behavior.Record) behavior.Record) {
	r := s.residents
	slot, ok := r.Find(id)
	if !ok {
		rec := do(s.scratch[:0])
		if len(rec) == 0 && r.Complete {
			return
		}
		slot = r.Add(id, fold.Value{Record: rec})
		c := r.At(slot)
		c.Set(residents.Compared)
		s.countCustomer(id, rec, 1)
		s.markChanged(slot, c, id, behavior.Joined)
		return
	}
	s.countCustomer(id, r.At(slot).Record(), -1)
	rec := do(r.At(slot).Record())
	if !rec.Exists() {
		r.SetScores(slot, nil)
		s.pipeline.cancel(slot)
	}
	c := r.SetRecord(slot, r.At(slot), rec)
	s.countCustomer(id, c.Record(), 1)
	s.markChanged(slot, c, id, behavior.Joined)
}

// computeFeatures implements Config.FeaturesAlways.
func (s *shard) computeFeatures(c residents.Cell, at int64) {
	if s.host.cfg.FeaturesAlways {
		f := &s.pipeline.snapshot
		f.Load(c.Record(), at, s.fold.Calendar)
		for i := range behavior.DiscountShare84 + 1 { // the benchmark's peers compute the first ten
			s.sink += math.Float64bits(f.Feature(i))
		}
		f.Close()
	}
}

func (s *shard) EventFolded(customer, event string, r *fold.Result) {
	s.waiters.results.add(r, s.fold.Relay())
	switch r.Outcome {
	case behavior.Refused:
		s.waiters.onRejected(customer, event, *r.FieldError)
	case behavior.Early:
		s.waiters.onRejected(customer, event, messages.FieldError{Field: "time", Reason: "lies too far ahead: the event counts once its day has come"})
	default:
		if len(s.waiters.events) > 0 {
			s.waiters.onApplied(customer, s.fold.Event().ID)
		}
		if r.Outcome == behavior.Joined {
			s.waiters.joined(customer, s.Record(customer))
		}
	}
}

func (s *shard) SendRelay(shard int, r *footfallv1.Relay) { s.relays.add(shard, r) }

func (s *shard) AddDeadLetter(d messages.DeadLetter) {
	if !s.fold.IsErased(&d) {
		s.checkpoints.deadLetters = append(s.checkpoints.deadLetters, d)
	}
}

func (s *shard) DropDeadLetters(customer string) {
	s.checkpoints.deadLetters = slices.DeleteFunc(s.checkpoints.deadLetters, func(d messages.DeadLetter) bool { return d.CustomerID == customer })
}

func (s *shard) DayEnded(day int32) {
	s.lastTick.advance(day)
	s.pipeline.startSweep()
	s.decisions.onDayEnded()
}

// EpochBegan handles the epoch record of an owner. The shard's own record, recognised by its token,
// activates the shard. After that, a higher epoch belongs to a newer owner. Earlier records belong
// to previous owners whatever their epochs, because a lost store starts again at epoch 1.
func (s *shard) EpochBegan(epoch, token uint64) {
	switch {
	case s.state == messages.ShardRecovering && epoch == s.epoch && token == s.term.token:
		s.activate()
	case s.state != messages.ShardRecovering && epoch > s.epoch:
		s.fail(&messages.StaleEpochError{Shard: s.id, Epoch: s.epoch, Stored: epoch})
	}
}
