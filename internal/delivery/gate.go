package delivery

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
)

const (
	// outageAfter is the number of consecutive failures after which a destination counts as
	// failing.
	outageAfter = 5
	// maxBackoff bounds the backoff between two attempts.
	maxBackoff = 30 * time.Second
	// maxRetryAfter caps the delay that a destination may request with Retry-After.
	maxRetryAfter = time.Hour
	// maxThrottling is how long a destination may throttle every call before it counts as failing.
	maxThrottling = 10 * time.Minute
)

// gate is the concurrency limit and circuit breaker of a destination. During an outage it admits
// one probe at a time.
type gate struct {
	now func() time.Time
	// firstBackoff is the first backoff between two attempts. It doubles with each.
	firstBackoff time.Duration
	permits      chan struct{}
	probe        chan struct{}

	mu       sync.Mutex
	failures int // consecutive failures
	// probeBackoff grows with each failed probe of an outage; probeDelay is its current value.
	probeBackoff *backoff.ExponentialBackOff
	probeDelay   time.Duration
	until        time.Time // no call begins before this time
	accepted     uint64
	lastErr      string
	lastErrTime  time.Time
	// throttledSince is when the destination began to throttle every call; zero if it does not.
	throttledSince time.Time
	refused        bool // the destination has refused a call, and accepted none since
}

func newGate(concurrent int, firstBackoff time.Duration, now func() time.Time) *gate {
	return &gate{
		now: now, firstBackoff: firstBackoff, probeBackoff: newBackoff(firstBackoff),
		permits: make(chan struct{}, concurrent), probe: make(chan struct{}, 1),
	}
}

// enter waits until a call may begin. The caller must call leave with its outcome. It returns false
// when ctx ends.
func (g *gate) enter(ctx context.Context) (leave func(error, time.Duration), ok bool) {
	if !acquire(ctx, g.permits) {
		return nil, false
	}
	probing := false
	for {
		failing, wait := g.state()
		if failing && !probing {
			if probing = acquire(ctx, g.probe); !probing {
				<-g.permits
				return nil, false
			}
			continue // another call may have ended the outage
		}
		if wait <= 0 {
			break
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			g.release(probing)
			return nil, false
		}
	}
	return func(err error, retryAfter time.Duration) {
		g.report(err, retryAfter, probing)
		g.release(probing)
	}, true
}

func (g *gate) release(probing bool) {
	if probing {
		<-g.probe
	}
	<-g.permits
}

func acquire(ctx context.Context, permits chan struct{}) bool {
	select {
	case permits <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// state reports whether the destination is failing, and the delay until the next call may begin.
func (g *gate) state() (failing bool, wait time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failures >= outageAfter, g.until.Sub(g.now())
}

// report records the result of a call: nil if the destination accepted it, *refusal if it refused
// this call.
//
// Only a failed probe increases the backoff: the calls that were in flight when a destination
// crashed all report the same failure.
func (g *gate) report(err error, retryAfter time.Duration, probing bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case err == nil:
		g.failures, g.refused, g.throttledSince = 0, false, time.Time{}
		g.accepted++
		return
	case errors.Is(err, errNoResult):
		return
	}
	g.lastErr, g.lastErrTime = err.Error(), g.now()
	if !isThrottling(err) {
		g.throttledSince = time.Time{}
	} else if g.throttledSince.IsZero() {
		g.throttledSince = g.now()
	}
	if isRefusal(err) {
		g.failures, g.refused = 0, true
		return
	}
	g.failures++
	if g.failures == outageAfter {
		g.probeBackoff.Reset()
	}
	if g.failures == outageAfter || probing {
		g.probeDelay = g.probeBackoff.NextBackOff()
	}
	wait := min(retryAfter, maxRetryAfter)
	if g.failures >= outageAfter {
		wait = max(wait, g.probeDelay)
	}
	if until := g.now().Add(wait); wait > 0 && until.After(g.until) {
		g.until = until
	}
}

// reset clears the failures and any delay that the destination has requested.
func (g *gate) reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.failures, g.until, g.throttledSince = 0, time.Time{}, time.Time{}
}

// refusing reports whether the destination has accepted no call since it refused one.
func (g *gate) refusing() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.refused
}

// acceptedCalls returns how many calls the destination has accepted.
func (g *gate) acceptedCalls() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.accepted
}

// The states of a destination.
const (
	stateRunning   = "running"
	statePaused    = "paused"
	stateThrottled = "throttled"
	stateFailing   = "failing"
)

// status returns whether the destination is running, throttled or failing, and its last error.
func (g *gate) status() (state, lastErr string, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	state = stateRunning
	if g.failures >= outageAfter {
		state = stateFailing
	}
	if since := g.throttledSince; !since.IsZero() && (g.failures < outageAfter || g.now().Sub(since) < maxThrottling) {
		state = stateThrottled
	}
	return state, g.lastErr, g.lastErrTime
}

// newBackoff returns an exponential backoff with jitter, so that retries do not come together. Each
// delay is between half and all of its nominal value.
func newBackoff(first time.Duration) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: first * 3 / 4, MaxInterval: maxBackoff * 3 / 4, Multiplier: 2, RandomizationFactor: 1. / 3,
	}
}
