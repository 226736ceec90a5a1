// Package appender packs accepted events into log records, and lets small requests share one write
// (group commit). Its main type is [Appender].
package appender

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"footfall/messages"
)

const (
	// window is how long a group waits for more requests.
	window = 12 * time.Millisecond
	// maxRequests is the size at which a group is written without further waiting.
	maxRequests = 16
	// largeRequest is the number of events from which a request is worth a write of its own.
	largeRequest = 32
	// maxMisses is how many groups in a row may wait in vain before grouping ends for backoff.
	maxMisses = 3
	backoff   = 50 * window
	// quiet is the time without a request after which grouping ends.
	quiet = 4 * window

	// slowWrite is the duration of a write from which the log counts as slow.
	slowWrite = 16 * time.Millisecond
	// bulkRequest is the number of events from which a request never waits, and maxGroupEvents the
	// number at which a group stops waiting for a slow log.
	bulkRequest    = 256
	maxGroupEvents = 8192
	// maxDelay bounds how long a group waits for a slow log.
	maxDelay = 200 * time.Millisecond
)

// WriteFunc writes records to the logs of shards, as AppendShards of a log does. events is the
// number of events in them.
type WriteFunc func(ctx context.Context, events int, appends []messages.ShardRecords) (errs []error)

// Appender appends the events of requests to the log. It is safe for concurrent use.
//
// A write costs as much CPU as a hundred events: a sync or a confirm, and the threads that it wakes.
// So while small requests arrive steadily, they wait in a group for up to window, and share the
// write and one record per shard.
//
// Waiting only slows down clients that send the next request after the response to the previous
// one. Grouping therefore starts only once two requests overlap, and continues only while requests
// still arrive in the second half of the window.
//
// RabbitMQ takes its time for each record, and a request of a hundred events has a record for most
// shards. So while the log is slow, such requests join a group too, which waits for the write before
// it. The log then gets fewer records instead of a longer queue.
type Appender struct {
	write WriteFunc
	now   func() time.Time
	// writing counts the small requests that are being written alone.
	writing atomic.Int64
	// inFlight counts the writes of groups and of requests below bulkRequest. slow is set if the last
	// one took slowWrite or longer.
	inFlight atomic.Int64
	slow     atomic.Bool

	mu sync.Mutex // guards the fields below
	// open is the group that requests join, or nil.
	open *group
	// credit is how many more groups may wait in vain. After the last, none opens before resumeAt.
	credit   int
	resumeAt time.Time
	// last is when the previous small request arrived.
	last time.Time
}

// group is a set of requests that share a write. Appender.mu guards it until it is closed.
type group struct {
	events   []messages.EncodedEvent
	requests int
	opened   time.Time
	timer    *time.Timer
	// delay is the sum of the timer's periods.
	delay time.Duration
	// waiting counts the callers that have not given up. The last one to do so cancels the write.
	waiting int
	cancel  context.CancelFunc
	// done is closed once failed has the errors by shard.
	done   chan struct{}
	failed map[int]error
}

// New returns an appender that writes with write and reads the time from now.
func New(write WriteFunc, now func() time.Time) *Appender { return &Appender{write: write, now: now} }

// Append appends events and returns once they are durable. The events of a shard keep their order.
// It returns the errors by shard, none if all events are accepted. After an error the events may be
// in the log nevertheless. Their bodies must not change, even after it has returned.
func (a *Appender) Append(ctx context.Context, events []messages.EncodedEvent) (failed map[int]error) {
	if len(events) == 0 || len(events) >= bulkRequest {
		return a.AppendNow(ctx, events)
	}
	if len(events) >= largeRequest && !a.isCongested() {
		return a.appendTimed(ctx, events)
	}
	g := a.join(events)
	if g == nil {
		defer a.writing.Add(-1)
		return a.appendTimed(ctx, events)
	}
	select {
	case <-g.done:
		return errorsOf(events, func(shard int) error { return g.failed[shard] })
	case <-ctx.Done():
		a.leave(g)
		return errorsOf(events, func(int) error { return ctx.Err() })
	}
}

// AppendNow is Append with a write of its own.
func (a *Appender) AppendNow(ctx context.Context, events []messages.EncodedEvent) (failed map[int]error) {
	appends := Pack(events, a.now())
	for i, err := range a.write(ctx, len(events), appends) {
		failed = withError(failed, appends[i].Shard, err)
	}
	return failed
}

// appendTimed is AppendNow, and records whether the log is slow.
func (a *Appender) appendTimed(ctx context.Context, events []messages.EncodedEvent) (failed map[int]error) {
	a.inFlight.Add(1)
	defer a.inFlight.Add(-1)
	began := a.now()
	failed = a.AppendNow(ctx, events)
	a.slow.Store(a.now().Sub(began) >= slowWrite)
	return failed
}

// isCongested reports whether a write to a slow log is in flight.
func (a *Appender) isCongested() bool { return a.slow.Load() && a.inFlight.Load() > 0 }

// join adds a request to the open group, or opens one. If waiting does not pay, it counts the
// request in writing and returns nil.
func (a *Appender) join(events []messages.EncodedEvent) *group {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.now()
	if now.Sub(a.last) > quiet {
		a.credit = 0
	}
	a.last = now
	if a.open == nil {
		if a.credit == 0 && !a.isCongested() && (a.writing.Load() == 0 || now.Before(a.resumeAt)) {
			a.writing.Add(1)
			return nil
		}
		ctx, cancel := context.WithCancel(context.Background())
		g := &group{events: make([]messages.EncodedEvent, 0, maxRequests), opened: now, cancel: cancel, done: make(chan struct{})}
		g.timer = time.AfterFunc(window, func() { a.commit(ctx, g) })
		a.open = g
	}
	g := a.open
	g.events = append(g.events, events...)
	g.waiting++
	if g.requests++; g.requests >= maxRequests && !a.isCongested() || len(g.events) >= maxGroupEvents {
		a.open, a.credit = nil, maxMisses
		if g.timer.Stop() {
			g.timer.Reset(0)
		}
	}
	return g
}

// leave records that a caller no longer waits for its group.
func (a *Appender) leave(g *group) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if g.waiting--; g.waiting > 0 {
		return
	}
	g.cancel()
	if a.open == g {
		a.open = nil
		g.timer.Stop()
	}
}

// commit closes a group and writes its events, or lets it wait for a slow log.
func (a *Appender) commit(ctx context.Context, g *group) {
	a.mu.Lock()
	if a.open == g {
		if g.delay += window; a.isCongested() && g.delay < maxDelay {
			g.timer.Reset(window)
			a.mu.Unlock()
			return
		}
		a.open = nil
		if a.last.Sub(g.opened) >= window/2 {
			a.credit = maxMisses
		} else if a.credit = max(a.credit-1, 0); a.credit == 0 {
			a.resumeAt = a.now().Add(backoff)
		}
	}
	a.mu.Unlock()
	g.failed = a.appendTimed(ctx, g.events)
	close(g.done)
	g.cancel()
}

// errorsOf returns the errors of the shards that events belong to.
func errorsOf(events []messages.EncodedEvent, errorOf func(shard int) error) (failed map[int]error) {
	for _, ev := range events {
		failed = withError(failed, ev.Shard, errorOf(ev.Shard))
	}
	return failed
}

// withError adds an error, unless it is nil, to a map that may be nil.
func withError(failed map[int]error, shard int, err error) map[int]error {
	if err == nil {
		return failed
	}
	if failed == nil {
		failed = map[int]error{}
	}
	failed[shard] = err
	return failed
}

// Limits of a record. The event that reaches MaxBytes is the last one.
const (
	MaxEvents = 1000
	MaxBytes  = 256 << 10
)

// Pack packs events into batch records with the time at, by ascending shard. The events of a shard
// keep their order.
func Pack(events []messages.EncodedEvent, at time.Time) []messages.ShardRecords {
	order := make([]uint64, len(events)) // the shard in the upper half, the index in the lower
	for i, ev := range events {
		order[i] = uint64(ev.Shard)<<32 | uint64(i)
	}
	slices.Sort(order)
	event := func(i int) *messages.EncodedEvent { return &events[uint32(order[i])] }
	var appends []messages.ShardRecords
	for len(order) > 0 {
		shard, n, size := event(0).Shard, 0, 0
		for ; n < len(order) && event(n).Shard == shard && n < MaxEvents && size < MaxBytes; n++ {
			size += messages.SizeInBatch(event(n).Body)
		}
		body := make([]byte, 0, size)
		for i := range n {
			body = messages.AppendToBatch(body, event(i).Body)
		}
		if len(appends) == 0 || appends[len(appends)-1].Shard != shard {
			appends = append(appends, messages.ShardRecords{Shard: shard})
		}
		last := &appends[len(appends)-1]
		last.Records = append(last.Records, messages.Record{Type: messages.BatchRecord, FromNode: true, Time: at.UnixMilli(), Body: body})
		order = order[n:]
	}
	return appends
}
