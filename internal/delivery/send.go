package delivery

import (
	"context"
	"errors"

	"github.com/cenkalti/backoff/v5"

	"footfall/messages/footfallv1"
)

// errNoResult tells the gate that a call was canceled or never made, so that it says nothing about
// the destination's health.
var errNoResult = errors.New("the call has no result")

// deliver sends a transition, suppresses it, or sets it aside. It returns false if ctx ends first.
func (w *worker) deliver(ctx context.Context, t *footfallv1.Transition) bool {
	if w.skipSuppressed(t) {
		return true
	}
	var attempts uint32
	// A failure counts only if the destination has accepted another call since the previous one, so
	// an outage sets nothing aside.
	failures, accepted := 0, w.d.gate.acceptedCalls()
	return retry(ctx, newBackoff(w.d.gate.firstBackoff), func() error {
		called, err := w.attempt(ctx, t)
		if reason, ok := errors.AsType[suppression](err); ok {
			w.suppress(t, reason)
			return nil
		}
		if !called {
			return err
		}
		if err == nil {
			if err := w.noteReceived(ctx, t); err != nil {
				return err
			}
			w.markDelivered(t)
			return nil
		}
		attempts++
		if n := w.d.gate.acceptedCalls(); n != accepted {
			failures, accepted = failures+1, n
		}
		if (isRefusal(err) || failures >= maxFailures) && w.setAside(t, attempts, err) {
			return nil
		}
		return err
	}) == nil
}

// attempt waits for the gate, screens the transition and calls the destination once. called
// reports whether err is the result of a call.
func (w *worker) attempt(ctx context.Context, t *footfallv1.Transition) (called bool, err error) {
	d := w.d
	leave, ok := d.gate.enter(ctx)
	if !ok {
		return false, errNoResult
	}
	if t, err = w.screen(ctx, t); err != nil {
		leave(errNoResult, 0)
		return false, err
	}
	began := d.gate.now()
	retryAfter, err := d.target.send(ctx, t)
	if _, certain := errors.AsType[*notReceivedError](err); err != nil && !certain {
		w.mu.Lock()
		w.markMaybeSent(t.GetSequence())
		w.mu.Unlock()
	}
	if err != nil && ctx.Err() != nil {
		leave(errNoResult, 0)
		return false, errNoResult
	}
	leave(err, retryAfter)
	d.metrics.observe(d.Name, err, d.gate.now().Sub(began))
	return true, err
}

// retry runs op until it succeeds or ctx ends.
func retry(ctx context.Context, b backoff.BackOff, op func() error) error {
	_, err := backoff.Retry(ctx, func() (struct{}, error) { return struct{}{}, op() },
		backoff.WithBackOff(b), backoff.WithMaxElapsedTime(0))
	return err
}
