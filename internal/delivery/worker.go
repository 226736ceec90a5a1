package delivery

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
	"google.golang.org/protobuf/proto"

	"footfall/actors/audiences"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// defaultPending bounds the transitions that a worker has read and not delivered, unless its
	// batches need more.
	defaultPending = 64
	// maxSetAside bounds the set-aside calls of a shard. Beyond it, a refused call is retried and
	// blocks the queue.
	maxSetAside = 100
	// storeBackoff is the backoff after an error of the store.
	storeBackoff = time.Second
)

// worker delivers the transitions of one shard to one destination while this node owns the shard.
//
// Invariants:
//  1. Calls for one customer come one after the other, in the order of the log.
//  2. Each transition up to position.Through is in pending, or it was delivered, set aside,
//     skipped, suppressed or lost.
type worker struct {
	d      *destination
	log    *shardLog
	logger *slog.Logger
	// write writes the position.
	write func(context.Context)
	// restart ends the current session, so that the next one reads the changed state.
	restart chan struct{}

	mu       sync.Mutex
	position *footfallv1.Delivery // Waiting is empty: see pending
	// pending has the undelivered transitions by sequence; a value is nil until it is read.
	// customers has them in order, by record ID.
	pending   map[uint64]*footfallv1.Transition
	customers map[string][]*footfallv1.Transition
	// next is the first transition that a paused destination has not read; nil if there is none.
	next *footfallv1.Transition
	// written: the store has the current position. stored: the store has a position that allows
	// calls, one from after the last seek or idle period.
	written, stored bool
	// located: the store has some position, so the next owner loses no transition.
	located bool
	// recovering: the previous owner may have made calls after it wrote the position.
	recovering bool
	// readErr ended the last session; it is nil once a session has read the log.
	readErr error
}

// newWorker returns a worker that continues at a stored position. Without one, it begins at the end
// of the log.
func newWorker(d *destination, log *shardLog, stored *footfallv1.Delivery, write func(context.Context), logger *slog.Logger) *worker {
	w := &worker{
		d: d, log: log, write: write, logger: logger.With("destination", d.Name, "shard", log.shard), restart: make(chan struct{}, 1),
		position: stored, pending: map[uint64]*footfallv1.Transition{}, written: true, stored: stored != nil,
		located: stored != nil, recovering: stored != nil && !stored.GetIdle(),
	}
	for _, sequence := range stored.GetWaiting() {
		w.pending[sequence] = nil
	}
	if stored != nil {
		stored.Waiting = nil
	}
	return w
}

// run delivers until ctx ends.
func (w *worker) run(ctx context.Context) {
	for ctx.Err() == nil {
		_ = retry(ctx, backoff.NewConstantBackOff(storeBackoff), func() error { // fails only when ctx ends
			err := w.session(ctx)
			if err != nil && !messages.IsFenced(err) && ctx.Err() == nil {
				w.logger.Warn("transitions cannot be read: the node retries", "error", err)
				w.setReadErr(err)
			}
			return err
		})
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setIdle(!w.recovering)
}

func (w *worker) setReadErr(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.readErr = err
}

// errRestart ends a session.
var errRestart = errors.New("the session begins again")

// session delivers until the worker is restarted, for example because an operator has paused the
// destination.
func (w *worker) session(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	select {
	case <-w.restart: // the current state is read below
	default:
	}
	state := w.d.currentState()
	waiting, err := w.beginSession(ctx, state)
	if err != nil {
		return err
	}
	slots := make(chan struct{}, w.d.maxPending)
	for _, t := range waiting {
		if state.GetPaused() {
			break
		}
		if err := w.enqueue(ctx, t, slots, &calls); err != nil {
			return ignoreRestart(err)
		}
	}
	for {
		grown, end := w.log.nextCommit(), w.log.known.Load()
		found, err := w.log.read(ctx, w.through(), w.d.maxPending)
		if err != nil {
			return err
		}
		w.setReadErr(nil)
		if len(found) == 0 {
			w.skipGap(end)
		}
		if state.GetPaused() {
			w.peek(found)
			found = nil
		}
		for _, t := range found {
			if w.skip(t) {
				continue
			}
			if err := w.enqueue(ctx, t, slots, &calls); err != nil {
				return ignoreRestart(err)
			}
		}
		if len(found) > 0 {
			continue
		}
		select {
		case <-grown:
		case <-w.restart:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

func ignoreRestart(err error) error {
	if errors.Is(err, errRestart) {
		return nil
	}
	return err
}

// beginSession returns the transitions that previous sessions have left undelivered.
func (w *worker) beginSession(ctx context.Context, state *footfallv1.DestinationState) ([]*footfallv1.Transition, error) {
	if err := w.locate(ctx, state); err != nil {
		return nil, err
	}
	w.mu.Lock()
	sequences := slices.Sorted(maps.Keys(w.pending))
	w.mu.Unlock()
	var waiting []*footfallv1.Transition
	for len(sequences) > 0 {
		found, err := w.log.read(ctx, sequences[0]-1, w.d.maxPending)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 || found[0].GetSequence() != sequences[0] {
			w.markLost(sequences[0])
			sequences = sequences[1:]
			continue
		}
		for _, t := range found {
			if len(sequences) > 0 && t.GetSequence() == sequences[0] {
				waiting, sequences = append(waiting, t), sequences[1:]
			}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.customers, w.next = map[string][]*footfallv1.Transition{}, nil
	for _, t := range waiting {
		w.pending[t.GetSequence()] = t
	}
	return waiting, nil
}

// markLost records that a pending transition was deleted after its retention.
func (w *worker) markLost(sequence uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.pending, sequence)
	w.position.Lost++
	w.written = false
}

// locate sets the position of a new destination or of a replay, and stores it.
func (w *worker) locate(ctx context.Context, state *footfallv1.DestinationState) error {
	w.mu.Lock()
	position := w.position
	if position.GetReplay() > state.GetReplay() {
		// The previous owner knew a newer state, or the store has lost it. Seeking would repeat an
		// earlier replay, or all transitions if there was none.
		position.Replay, w.written = state.GetReplay(), false
	}
	w.mu.Unlock()
	if position == nil || position.GetReplay() != state.GetReplay() {
		through, err := w.log.lastSequence(ctx)
		if err == nil && position != nil {
			through, err = w.log.sequenceBefore(ctx, time.UnixMilli(state.GetReplaySinceMs()))
		}
		if err != nil {
			return err
		}
		if position == nil && slices.Contains(w.log.resync.GetDestinations(), w.d.Name) {
			through = w.log.beforeResync() // it is not new: its position was lost
		}
		w.seek(through, state.GetReplay())
	}
	end, err := w.log.lastSequence(ctx)
	if err != nil {
		return err
	}
	w.mu.Lock()
	if w.recovering {
		w.markMaybeSent(end)
		w.recovering = false
	}
	w.setIdle(state.GetPaused())
	w.mu.Unlock()
	return w.ensureStored(ctx)
}

// ensureStored writes the position unless it is stored. Without a position, the next owner would
// begin at the end of the log and skip transitions.
func (w *worker) ensureStored(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stored {
		return nil
	}
	w.mu.Unlock()
	w.write(ctx)
	w.mu.Lock()
	if w.stored = w.written; !w.stored {
		return errors.New("the position could not be written")
	}
	w.located = true
	return nil
}

// seek moves the position. All transitions after it are sent again.
func (w *worker) seek(through, replay uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.position == nil {
		w.position = &footfallv1.Delivery{SinceMs: w.d.gate.now().UnixMilli(), Start: through}
	}
	p := w.position
	w.markMaybeSent(p.GetThrough())
	p.Start = min(p.GetStart(), through)
	p.Through, p.Replay, w.written, w.stored = through, replay, false, false
	maps.DeleteFunc(w.pending, func(sequence uint64, _ *footfallv1.Transition) bool { return sequence > through })
	p.SetAside = slices.DeleteFunc(p.SetAside, func(s *footfallv1.SetAside) bool { return s.GetSequence() > through })
}

// isLocated reports whether the store has a position.
func (w *worker) isLocated() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.located
}

func (w *worker) through() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.position.GetThrough()
}

// peek records the first transition that waits for a paused destination.
func (w *worker) peek(found []*footfallv1.Transition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next = nil; len(found) > 0 {
		w.next = found[0]
	}
}

// skipGap moves the position to the end of a log whose last sequences have no transitions, as before
// a resynchronisation. Otherwise they would count as waiting.
func (w *worker) skipGap(end uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if end > w.position.GetThrough() {
		w.position.Through, w.written = end, false
	}
}

// selects reports whether the destination selects a transition. The caller holds the lock.
func (w *worker) selects(t *footfallv1.Transition) bool {
	start := w.position.GetStart()
	if start <= w.log.beforeResync() {
		start = 0 // the earlier entries were repeated
	}
	return !w.log.isSuperseded(t) && w.d.selects(t, start) && !w.d.isReplaced(t)
}

// skip moves the position past a transition that the destination does not select, or that was
// decided without consent. It reports whether it did.
func (w *worker) skip(t *footfallv1.Transition) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	selected := w.selects(t)
	if selected && !w.d.lacksConsent(t) {
		return false
	}
	if selected && isEntry(t) && !t.GetRouting().GetRepeat() {
		w.countSuppressed(noConsent)
	}
	w.position.Through, w.written = max(w.position.Through, t.GetSequence()), false
	return true
}

// enqueue queues a transition behind the earlier transitions of its customer, once a slot is free.
// The end of a resynchronisation waits for all slots, so it follows all earlier transitions.
func (w *worker) enqueue(ctx context.Context, t *footfallv1.Transition, slots chan struct{}, calls *sync.WaitGroup) error {
	needed := 1
	if t.GetChange() == audiences.Resynced {
		needed = cap(slots)
	}
	for range needed {
		select {
		case slots <- struct{}{}:
		case <-w.restart:
			return errRestart
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for range needed - 1 {
		<-slots
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending[t.GetSequence()] = t
	w.position.Through, w.written = max(w.position.Through, t.GetSequence()), false
	id := t.GetRecordId()
	w.customers[id] = append(w.customers[id], t)
	if len(w.customers[id]) == 1 {
		calls.Go(func() { w.serve(ctx, id, slots) })
	}
	return nil
}

// serve delivers the queued transitions of a customer.
func (w *worker) serve(ctx context.Context, customer string, slots chan struct{}) {
	for {
		w.mu.Lock()
		t := w.customers[customer][0]
		missed := w.missed(customer)
		w.mu.Unlock()
		if len(missed) > 0 {
			t = proto.CloneOf(t)
			t.Missed = missed
		}
		if !w.deliver(ctx, t) {
			return // it stays in pending
		}
		<-slots
		w.mu.Lock()
		rest := w.customers[customer][1:]
		if w.customers[customer] = rest; len(rest) == 0 {
			delete(w.customers, customer)
		}
		w.mu.Unlock()
		if len(rest) == 0 {
			return
		}
	}
}

// missed returns the IDs of a customer's transitions that were set aside, and that no call has
// named yet. The caller has the lock.
func (w *worker) missed(customer string) (ids []string) {
	for _, s := range w.position.GetSetAside() {
		if s.GetRecordId() == customer && !s.GetReported() {
			ids = append(ids, s.GetId())
		}
	}
	return ids
}

func (w *worker) markDelivered(t *footfallv1.Transition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written = false
	delete(w.pending, t.GetSequence())
	w.position.Delivered++
	for _, s := range w.position.GetSetAside() {
		if slices.Contains(t.GetMissed(), s.GetId()) {
			s.Reported = true
		}
	}
}

// setAside records a refused call. It returns false if the limit of set-aside calls is reached.
func (w *worker) setAside(t *footfallv1.Transition, attempts uint32, err error) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.position.GetSetAside()) >= maxSetAside {
		return false
	}
	w.logger.Warn("the destination refused a call: it is set aside", "transition", t.GetId(), "attempts", attempts, "reason", err)
	w.written = false
	delete(w.pending, t.GetSequence())
	w.markMaybeSent(t.GetSequence()) // a retry comes out of order, so it must not suppress an exit
	w.position.SetAside = append(w.position.SetAside, &footfallv1.SetAside{
		Sequence: t.GetSequence(), Id: t.GetId(), RecordId: t.GetRecordId(), Reason: err.Error(), Attempts: attempts, TimeMs: w.d.gate.now().UnixMilli(),
	})
	return true
}

// retrySetAside queues the set-aside calls with the given IDs again, or all without IDs. It returns
// their number.
func (w *worker) retrySetAside(ids []string) (count int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.position == nil {
		return 0
	}
	w.position.SetAside = slices.DeleteFunc(w.position.SetAside, func(s *footfallv1.SetAside) bool {
		again := len(ids) == 0 || slices.Contains(ids, s.GetId())
		if again {
			w.pending[s.GetSequence()] = nil
			count++
		}
		return again
	})
	if count > 0 {
		w.written = false
		w.requestRestart()
	}
	return count
}

// requestRestart makes the worker begin a new session.
func (w *worker) requestRestart() {
	select {
	case w.restart <- struct{}{}:
	default:
	}
}

// expire moves the position past transitions that are about to be deleted. It returns the number
// that the destination selects and has not received.
func (w *worker) expire(expired []*footfallv1.Transition) (lost uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.position == nil || len(expired) == 0 {
		return 0
	}
	p := w.position
	for _, t := range expired {
		if _, waits := w.pending[t.GetSequence()]; waits || t.GetSequence() > p.Through && w.selects(t) && !w.d.lacksConsent(t) {
			lost++
		}
		delete(w.pending, t.GetSequence())
	}
	last := expired[len(expired)-1].GetSequence()
	p.Suppressed = slices.DeleteFunc(p.Suppressed, func(s *footfallv1.SuppressedEntry) bool { return s.GetSequence() <= last })
	aside := len(p.SetAside)
	p.SetAside = slices.DeleteFunc(p.SetAside, func(s *footfallv1.SetAside) bool { return s.GetSequence() <= last })
	lost += uint64(aside - len(p.SetAside))
	if lost > 0 || last > p.Through {
		p.Through, p.Lost, w.written = max(p.Through, last), p.Lost+lost, false
		w.requestRestart()
	}
	return lost
}

// takeRow returns the position as a row for the store, and marks it as written; nil if it is
// unchanged.
func (w *worker) takeRow() (*messages.DeliveryRow, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.written || w.position == nil {
		return nil, nil
	}
	w.position.Waiting = slices.Sorted(maps.Keys(w.pending))
	body, err := w.position.MarshalVT()
	w.position.Waiting = nil
	if err != nil {
		return nil, err
	}
	w.written = true
	return &messages.DeliveryRow{Destination: w.d.Name, Body: body}, nil
}

// markUnwritten records that the write of the last row has failed.
func (w *worker) markUnwritten() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written = false
}

// progress holds the counters of a worker.
type progress struct {
	// waiting counts transitions that are not delivered; oldest is the time of the first, zero
	// without one.
	waiting                   uint64
	oldest                    time.Time
	delivered, setAside, lost uint64
	suppressed                map[string]uint64
}

func (w *worker) progress() progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.position == nil {
		return progress{}
	}
	p := progress{
		waiting: uint64(len(w.pending)), delivered: w.position.GetDelivered(), setAside: uint64(len(w.position.GetSetAside())), lost: w.position.GetLost(),
		suppressed: maps.Clone(w.position.GetSuppressedCounts()),
	}
	if end, through := w.log.known.Load(), max(w.position.GetThrough(), w.log.beforeResync()); end > through {
		p.waiting += end - through
	}
	note := func(t *footfallv1.Transition) {
		if at := t.GetTime().AsTime(); t != nil && (p.oldest.IsZero() || at.Before(p.oldest)) {
			p.oldest = at
		}
	}
	note(w.next)
	for _, t := range w.pending {
		note(t)
	}
	return p
}

// setAsideCalls returns the set-aside calls, oldest first.
func (w *worker) setAsideCalls() []*footfallv1.SetAside {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make([]*footfallv1.SetAside, len(w.position.GetSetAside()))
	for i, s := range w.position.GetSetAside() {
		out[i] = proto.CloneOf(s)
	}
	return out
}
