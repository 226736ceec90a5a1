package actors

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"footfall/actors/telemetry"
	"footfall/messages"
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
	// absent are customers of queue[0] that the store does not have, unless they are resident.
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
	// maxLookAhead is the number of missing customers at which a read stops looking ahead.
	maxLookAhead = 512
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
			s.deliver(batchRead{inTerm{t}, batch})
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
	s.decisions.now = s.termMillis(began) // the last step of a settled shard may be a second old
	before := s.fold.Processed()
	for len(b.queue) > 0 && (b.checked || !s.checkpoints.blocksFold()) && !s.relays.full() {
		batch := b.queue[0]
		if b.next == len(batch.Records) {
			b.queue = b.queue[:copy(b.queue, b.queue[1:])]
			b.next, b.absent = 0, nil
			batch.Reset()
			b.free <- batch
			continue
		}
		rec := &batch.Records[b.next]
		if !s.residents.Complete {
			s.loader.evict()                              // a busy shard waits for customers whenever it is not here
			if b.checked = true; s.loadCustomersOf(rec) { // checked: nothing is evicted until the record is folded
				b.loading = true
				break
			}
		}
		b.checked = false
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
		telemetry.ObserveWithTrace(m.apply, took.Seconds(), b.exemplar)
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
		// One read also fetches the customers of the next records, as far as memory allows.
		ahead, most := s.inbox.queue[0].Records[s.inbox.next+1:], int(min(maxLookAhead, s.loader.budget()>>13))
		for i := 0; i < len(ahead) && len(s.loader.wanted) < most && ahead[i].Type != messages.ControlRecord; i++ {
			s.fold.EachCustomer(&ahead[i], want)
		}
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
