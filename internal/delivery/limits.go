package delivery

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"footfall/actors"
)

const (
	// LimitsShard is the shard whose owner enforces the limits of all destinations for the cluster.
	LimitsShard = 0
	// permitTimeout bounds a permit, so that a node that hangs does not keep it.
	permitTimeout = time.Minute
	// maxRateCalls bounds the calls of a rate's period.
	maxRateCalls = 100_000
)

// PermitFunc waits until the limits of a destination allow a call. The call must end when permitted
// does. The caller must call release, with the delay that the receiver has requested.
type PermitFunc func(ctx context.Context, destination string) (permitted context.Context, release func(delay time.Duration), err error)

// parseRate parses a rate such as 150/min. It returns 0 calls for an empty one.
func parseRate(text string) (calls int, period time.Duration, err error) {
	if text == "" {
		return 0, 0, nil
	}
	count, unit, _ := strings.Cut(text, "/")
	calls, err = strconv.Atoi(count)
	period = map[string]time.Duration{"s": time.Second, "min": time.Minute, "h": time.Hour}[unit]
	if err != nil || calls < 1 || calls > maxRateCalls || period == 0 {
		return 0, 0, fmt.Errorf("rate: must be 1 to %d calls per s, min or h, such as 150/min, not %q", maxRateCalls, text)
	}
	return calls, period, nil
}

// limiter enforces the rate and the connections of a destination.
//
// Calls are spread evenly over the rate's period, because receivers also limit bursts. Each counts
// until a period after its end, so the receiver sees no more than the rate however long calls take
// to arrive. A token bucket guarantees neither.
type limiter struct {
	period, interval time.Duration
	// turn serves the waiting calls in order.
	turn chan struct{}
	// connections and window have a value for each call that counts; nil without that limit.
	connections, window chan struct{}

	mu sync.Mutex
	// next is when the rate allows the next call, until when the receiver does.
	next, until time.Time
}

// newLimiter returns the limiter of a valid destination; nil if it has no limits.
func newLimiter(d *Destination) *limiter {
	if d.Rate == "" && d.Connections == 0 {
		return nil
	}
	l := &limiter{turn: make(chan struct{}, 1)}
	if d.Connections > 0 {
		l.connections = make(chan struct{}, d.Connections)
	}
	if calls, period, _ := parseRate(d.Rate); calls > 0 {
		l.period, l.interval, l.window = period, period/time.Duration(calls), make(chan struct{}, calls)
	}
	return l
}

// enter waits until a call may begin. The caller must call leave after it. It returns false when
// ctx ends.
func (l *limiter) enter(ctx context.Context) bool {
	if !acquire(ctx, l.turn) {
		return false
	}
	defer func() { <-l.turn }()
	if l.connections != nil && !acquire(ctx, l.connections) {
		return false
	}
	if l.window == nil || acquire(ctx, l.window) {
		if l.awaitTime(ctx) {
			return true
		}
		free(l.window)
	}
	free(l.connections)
	return false
}

func free(permits chan struct{}) {
	if permits != nil {
		<-permits
	}
}

// awaitTime waits for the time of the next call. It returns false when ctx ends.
func (l *limiter) awaitTime(ctx context.Context) bool {
	for {
		l.mu.Lock()
		wait := max(time.Until(l.next), time.Until(l.until))
		if wait <= 0 {
			l.next = time.Now().Add(l.interval)
		}
		l.mu.Unlock()
		if wait <= 0 {
			return true
		}
		select {
		case <-time.After(min(wait, time.Second)): // a reset may shorten the delay
		case <-ctx.Done():
			return false
		}
	}
}

// leave ends a call. No other begins for the delay that the receiver has requested.
func (l *limiter) leave(delay time.Duration) {
	l.mu.Lock()
	if until := time.Now().Add(min(delay, maxRetryAfter)); until.After(l.until) {
		l.until = until
	}
	l.mu.Unlock()
	free(l.connections)
	if l.window != nil {
		time.AfterFunc(l.period, func() { <-l.window })
	}
}

// reset clears the delay that the receiver has requested.
func (l *limiter) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = time.Time{}
}

// Permit is the [PermitFunc] of the node that enforces the limits. In a cluster it returns
// *actors.NotActiveError unless this node owns [LimitsShard], and permits end with that ownership.
// A permit is also released when ctx ends.
func (s *Service) Permit(ctx context.Context, name string) (context.Context, func(time.Duration), error) {
	d, err := s.find(name)
	if err != nil {
		return nil, nil, err
	}
	if d.limiter == nil {
		return ctx, func(time.Duration) {}, nil
	}
	owned := context.WithoutCancel(ctx)
	if s.o.Permit != nil {
		s.mu.Lock()
		t := s.terms[LimitsShard]
		s.mu.Unlock()
		if t == nil {
			return nil, nil, &actors.NotActiveError{Shard: LimitsShard}
		}
		owned = t.ctx
	}
	waiting, stop := context.WithCancel(ctx)
	unlink := context.AfterFunc(owned, stop)
	if !d.limiter.enter(waiting) {
		unlink()
		stop()
		if ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}
		return nil, nil, &actors.NotActiveError{Shard: LimitsShard}
	}
	permitted, cancel := context.WithTimeout(waiting, permitTimeout)
	var once sync.Once
	release := func(delay time.Duration) {
		once.Do(func() {
			d.limiter.leave(delay)
			unlink()
			cancel()
			stop()
		})
	}
	context.AfterFunc(permitted, func() { release(0) })
	return permitted, release, nil
}

// permit waits until the limits allow a call, as a [PermitFunc] does.
func (d *destination) permit(ctx context.Context) (context.Context, func(time.Duration), error) {
	if d.limiter == nil {
		return ctx, func(time.Duration) {}, nil
	}
	return d.requestPermit(ctx, d.Name)
}
