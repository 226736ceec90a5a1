package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"
	"golang.org/x/sync/errgroup"

	"footfall/actors/audiences"
	"footfall/messages/footfallv1"
)

// errNoResult tells the gate that a call was canceled or never made, so that it says nothing about
// the destination's health.
var errNoResult = errors.New("the call has no result")

// maxPreparing bounds the customers of a batch that are read concurrently.
const maxPreparing = 16

// attempt is one try to deliver a transition, alone or as part of a batch.
type attempt struct {
	// ctx ends with the worker's session.
	ctx    context.Context
	worker *worker
	stored *footfallv1.Transition
	// maxBatch bounds the transitions of its call.
	maxBatch int
	// taken says that a call has taken the attempt; batcher.mu guards it. done is closed when that
	// call has ended. Only batches use them.
	taken bool
	done  chan struct{}

	message message
	// sentWith is the number of transitions in its call; 0 if it was not sent. err is the result of
	// that call, a [suppression], or the reason why there was no call.
	sentWith int
	err      error
}

// deliver sends a transition, suppresses it, or sets it aside. It returns false if ctx ends first.
func (w *worker) deliver(ctx context.Context, t *footfallv1.Transition) bool {
	if w.skipSuppressed(t) || w.skipCampaign(ctx, t) {
		return true
	}
	var attempts uint32
	// A failure counts only if the destination has accepted another call since the previous one, so
	// an outage sets nothing aside.
	failures, accepted := 0, w.d.gate.acceptedCalls()
	maxBatch := w.d.Batch
	return retry(ctx, newBackoff(w.d.gate.firstBackoff), func() error {
		a := w.try(ctx, t, maxBatch)
		for isRefusal(a.err) && a.sentWith > 1 { // halving finds the transitions that it refuses
			maxBatch = (a.sentWith + 1) / 2
			a = w.try(ctx, t, maxBatch)
		}
		if reason, ok := errors.AsType[suppression](a.err); ok {
			w.suppress(t, reason)
			return nil
		}
		if a.err == nil {
			if err := w.noteReceived(ctx, t); err != nil {
				return err
			}
			w.markDelivered(t)
			return nil
		}
		if a.sentWith == 0 || isThrottling(a.err) {
			return a.err
		}
		attempts++
		if a.sentWith > 1 {
			if attempts%2 == 0 && mayHaveArrived(a.err) { // one transition may break the receiver
				maxBatch = (a.sentWith + 1) / 2
			}
			return a.err
		}
		if n := w.d.gate.acceptedCalls(); n != accepted {
			failures, accepted = failures+1, n
		}
		if (isRefusal(a.err) || failures >= maxFailures) && w.setAside(t, attempts, a.err) {
			return nil
		}
		return a.err
	}) == nil
}

// try makes one attempt to deliver a transition, in a call of at most maxBatch transitions.
func (w *worker) try(ctx context.Context, t *footfallv1.Transition, maxBatch int) *attempt {
	a := &attempt{ctx: ctx, worker: w, stored: t, maxBatch: maxBatch, err: errNoResult}
	if w.d.batcher == nil {
		w.d.call(ctx, func() []*attempt { return []*attempt{a} })
	} else {
		w.d.batcher.submit(a)
	}
	if a.sentWith > 0 && a.err != nil && mayHaveArrived(a.err) {
		w.mu.Lock()
		w.markMaybeSent(t.GetSequence())
		w.mu.Unlock()
	}
	return a
}

// call waits until the gate and the limits allow a call. It then takes attempts, screens them,
// calls the destination once, and sets their results. If ctx ends before, it takes none.
func (d *destination) call(ctx context.Context, take func() []*attempt) {
	leave, ok := d.gate.enter(ctx)
	if !ok {
		return
	}
	permitted, release, err := d.permit(ctx)
	if err != nil {
		if ctx.Err() != nil {
			err = errNoResult
		}
		leave(err, 0)
		return
	}
	var result receipt
	err = errNoResult
	defer func() {
		leave(err, result.retryAfter)
		release(result.retryAfter)
	}()

	taken := take()
	callCtx, cancel := context.WithCancel(permitted)
	defer cancel()
	for _, a := range taken { // no call outlasts the ownership of one of its shards
		defer context.AfterFunc(a.ctx, cancel)()
	}
	taken = d.prepare(callCtx, taken)
	if _, wait := d.gate.state(); wait > 0 { // the receiver has requested a delay meanwhile
		for _, a := range taken {
			a.err = errNoResult
		}
		return
	}
	if len(taken) == 0 {
		return
	}
	batch := make([]message, len(taken))
	for i, a := range taken {
		batch[i] = a.message
	}
	began := d.gate.now()
	result, err = d.target.send(callCtx, batch)
	if err != nil && callCtx.Err() != nil {
		err = errNoResult
	} else {
		d.metrics.observe(d.Name, err, d.gate.now().Sub(began))
	}
	if isThrottling(err) {
		result.retryAfter = max(result.retryAfter, d.gate.firstBackoff)
	}
	for _, a := range taken {
		if a.sentWith, a.err = len(taken), err; err == nil && isEntry(a.stored) && result.ignores(a.message.address) {
			a.err = ignored
		}
	}
}

// prepare sets the message of each attempt, or its error. It returns the attempts to send. All
// fields are read before the first screening, so that consent and erasure are checked last.
func (d *destination) prepare(ctx context.Context, all []*attempt) (ready []*attempt) {
	each := func(do func(*attempt)) {
		if len(all) == 1 {
			do(all[0])
			return
		}
		var group errgroup.Group
		group.SetLimit(maxPreparing)
		for _, a := range all {
			group.Go(func() error { do(a); return nil })
		}
		_ = group.Wait() // the attempts have the errors
	}
	each(func(a *attempt) { a.message, a.err = d.readFields(ctx, a.stored) })
	each(func(a *attempt) {
		t, err := a.worker.screen(ctx, a.stored)
		if err != nil {
			a.err = err
		} else if a.err == nil {
			a.message, a.err = d.complete(a.message, t)
		}
	})
	if len(all) > 1 {
		d.recheckErasures(all)
	}
	for _, a := range all {
		if a.err == nil {
			ready = append(ready, a)
		}
	}
	return ready
}

// recheckErasures fails the attempts whose customers were erased while the rest of their batch was
// screened, which may have to load customers from the store. Their retries screen them again.
func (d *destination) recheckErasures(all []*attempt) {
	byShard := map[int][]*attempt{}
	for _, a := range all {
		if a.err == nil && a.message.GetCause() != audiences.Erase.String() {
			byShard[a.worker.log.shard] = append(byShard[a.worker.log.shard], a)
		}
	}
	for shard, attempts := range byShard {
		stored := make([]*footfallv1.Transition, len(attempts))
		for i, a := range attempts {
			stored[i] = a.stored
		}
		isErased, err := findErased(d.customers, shard, stored...)
		for i, a := range attempts {
			if err != nil || isErased[i] {
				a.err = errNoResult
			}
		}
	}
}

// testTimeout bounds how long a test waits for the limits of a destination.
const testTimeout = 10 * time.Second

// Test makes one call about an invented customer, also to a paused or failing destination. A call
// that fails is no error: the response has the reason.
func (s *Service) Test(ctx context.Context, name string) (*footfallv1.TestDestinationResponse, error) {
	d, err := s.find(name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(testTimeout, cancel)
	permitted, release, err := d.permit(ctx)
	if !timeout.Stop() {
		err = errors.New("the limits of the destination allow no call now; try again later")
	}
	out := &footfallv1.TestDestinationResponse{}
	if err == nil {
		began := s.o.Now()
		var result receipt
		result, err = d.target.send(permitted, []message{d.testMessage(began)})
		release(result.retryAfter)
		out.Seconds, out.Body = s.o.Now().Sub(began).Seconds(), string(result.body)
	}
	if out.Accepted = err == nil; err != nil {
		out.Error = err.Error()
	}
	return out, nil
}

// retry runs op until it succeeds or ctx ends.
func retry(ctx context.Context, b backoff.BackOff, op func() error) error {
	_, err := backoff.Retry(ctx, func() (struct{}, error) { return struct{}{}, op() },
		backoff.WithBackOff(b), backoff.WithMaxElapsedTime(0))
	return err
}
