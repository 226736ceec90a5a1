package warehouse

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"footfall/actors"
	"footfall/messages"
)

// MaxReportAge is how long before a report an event may have been accepted and still be missing
// from it. It is also the minimum time between two flushes that only reports ask for.
const MaxReportAge = time.Minute

const (
	// flushTimeout limits how long a caller waits for a flush.
	flushTimeout = 2 * time.Minute
	// relayTimeout limits how long a flush waits for the shards of other nodes, which may have no owner.
	relayTimeout = 15 * time.Second
	// flushPollInterval is how often a caller checks whether its flush has ended.
	flushPollInterval = 5 * time.Millisecond
	// relayHops is the usual maximum of relays that follow each other: the redirect of an identify
	// event, the request for the other ID's history, and that history.
	relayHops = 3
)

// Flush says which pending rows [Writer.Freshen] writes.
type Flush int

// The kinds of flush.
const (
	NoFlush Flush = iota
	FlushEvents
	// FlushDays also writes the rows of ended days. They have to wait until all customers are scored,
	// so reports about sales go without them.
	FlushDays
)

// moment orders marks against the clock and against calls of [Writer.RequestFlush].
type moment struct {
	time time.Time
	// requests is Writer.requests at that time.
	requests uint64
}

// includes reports whether i is not before other.
func (i moment) includes(other moment) bool {
	return !i.time.Before(other.time) && i.requests >= other.requests
}

// mark says that a shard had accepted the log before end at a moment.
type mark struct {
	moment
	end uint64
}

// freshness tracks until when the files of a shard are complete. Writer.mu guards it. A mark moves
// from open to saved once a checkpoint includes it, and to complete once the files do.
type freshness struct {
	// written is the committed position. It is nil until the catalog is loaded.
	written     *Position
	open, saved mark
	complete    moment
	// required is Writer.requests after the shard's last request.
	required uint64
	// inRound is saved at the start of the last round, flushed the mark of the last flush.
	inRound, flushed mark
	// confirmed is the mark of the last flush that has read the end of the log.
	confirmed mark
	// proposed is the last time that was considered for [Position.CompleteUntil].
	proposed time.Time
	// scoredDay is the last ended day for which a flush has seen all customers scored.
	scoredDay string
	// unscored is when a flush last gave up waiting for that.
	unscored time.Time
	// minEnd is above the folded offset while the end of the log cannot be read.
	minEnd uint64
	// dayEnded is when an ended day without rows was first seen, or zero.
	dayEnded time.Time
	// backlogged is set while so many events are unwritten that the files would mislead.
	backlogged bool
}

// observe advances the marks by a status that was read after now.
func (f *freshness) observe(now moment, st *actors.Status) {
	if f.written == nil {
		return
	}
	if st.LastTick <= f.written.Customers {
		f.dayEnded = time.Time{}
	} else if f.dayEnded.IsZero() {
		f.dayEnded = now.time
	}
	for _, m := range [...]mark{f.inRound, f.flushed, f.saved} {
		f.advance(m, st)
	}
	if f.advance(f.open, st) {
		f.open = mark{}
	}
	if st.State != messages.ShardActive || st.LeaseExpired || st.LogErr != nil || st.PendingRelays > 0 {
		return
	}
	current := mark{now, max(st.Next+st.Lag, f.minEnd)}
	if !f.advance(current, st) && f.open.time.IsZero() {
		f.open = current
	}
}

// advance moves a mark to saved or complete, and reports whether a checkpoint includes it.
func (f *freshness) advance(m mark, st *actors.Status) bool {
	if m.end > st.Checkpointed.Next {
		return false
	}
	if m.includes(f.saved.moment) {
		f.saved = m
	}
	if m.end <= f.written.Log.Next && m.includes(f.complete) {
		f.complete = m.moment
	}
	return true
}

// completeAt returns the time until which files with the log before an offset are complete. The
// offset is not below the committed position.
func (f *freshness) completeAt(next uint64) time.Time {
	until := f.complete.time
	for _, m := range [...]mark{f.inRound, f.flushed, f.saved} {
		if m.end <= next && m.time.After(until) {
			until = m.time
		}
	}
	return until
}

// isRequestDue reports whether the next round would write the events before the last request.
func (f *freshness) isRequestDue() bool {
	return f.complete.requests < f.required && f.saved.requests >= f.required
}

// needsFlush reports whether a caller who needs the events before a moment may start a flush. A
// flush that had nothing to write, or that fell short of its mark, does not count against the
// limit. The caller holds mu.
func (w *Writer) needsFlush(f *freshness, need moment, began time.Time) bool {
	return !f.flushed.includes(need) || f.flushed.end > f.written.Log.Next || !w.flushHadRows && f.complete.time.Before(began)
}

// observeShards updates the freshness of shards.
func (w *Writer) observeShards(shards []int) {
	now := w.currentMoment()
	for _, shard := range shards {
		st := w.Shards.ShardStatus(shard)
		w.mu.Lock()
		if f := w.fresh[shard]; f != nil {
			f.observe(now, &st)
		}
		w.mu.Unlock()
	}
}

func (w *Writer) currentMoment() moment {
	w.mu.Lock()
	defer w.mu.Unlock()
	return moment{w.Now(), w.requests}
}

// RequestFlush makes every later call of [Writer.Freshen] require the events that a shard has
// accepted so far. It returns at once; the writer starts after the shard's next checkpoint. A new
// owner requires them anyway, so a request survives a restart or a move of the shard.
func (w *Writer) RequestFlush(shard int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f := w.fresh[shard]; f != nil {
		w.requests++
		f.required = w.requests
	}
}

// FlushRequests returns a number that grows with each call of [Writer.RequestFlush].
func (w *Writer) FlushRequests() uint64 { return w.currentMoment().requests }

// Freshen returns a time such that the valid files have every event that the shards accepted before
// it. The time is zero if it is unknown. stale is set if the files lack events that are older than
// [MaxReportAge] or than a call of [Writer.RequestFlush], or with [FlushDays] an ended day.
//
// With a flush, Freshen first writes the pending rows, unless that was done within MaxReportAge and
// no request followed. It waits until they are written, the writer fails, or ctx is about to end.
//
// With [NoFlush], the time is also zero while an import or the end of a day is being written,
// because the files then have an arbitrary part of it.
func (w *Writer) Freshen(ctx context.Context, shards []int, flush Flush) (completeUntil time.Time, stale bool) {
	began, needs := w.Now(), map[int]moment{}
	w.mu.Lock()
	for _, shard := range shards {
		need := moment{time: began.Add(-MaxReportAge)}
		if f := w.fresh[shard]; f != nil {
			need.requests = f.required
		}
		needs[shard] = need
	}
	w.mu.Unlock()
	if flush != NoFlush {
		w.observeShards(shards)
		w.flush(ctx, needs, began, flush == FlushDays)
	}
	completeUntil = w.Now()
	w.observeShards(shards)
	w.mu.Lock()
	defer w.mu.Unlock()
	for shard, need := range needs {
		f := w.fresh[shard]
		if f == nil || f.written == nil {
			return time.Time{}, true
		}
		if flush != FlushEvents && !f.dayEnded.IsZero() || flush == NoFlush && (f.backlogged && f.complete.time.Before(began) || f.complete.requests < need.requests) {
			return time.Time{}, true
		}
		if f.complete.time.Before(completeUntil) {
			completeUntil = f.complete.time
		}
		stale = stale || !f.complete.includes(need)
	}
	return completeUntil, stale
}

// flush waits for the flush in progress, and starts at most one more.
func (w *Writer) flush(ctx context.Context, needs map[int]moment, began time.Time, days bool) {
	ctx, cancel := context.WithTimeout(ctx, shareOfDeadline(ctx, 0.7)) // the query needs the rest
	defer cancel()
	for started := false; ctx.Err() == nil; {
		switch wait, start := w.claimFlush(needs, began, days, !started); {
		case start:
			started = true
			w.startFlush(ctx, days)
		case wait:
			sleep(ctx, flushPollInterval)
		default:
			return
		}
	}
}

// shareOfDeadline returns a share of the time until the deadline of ctx, at most flushTimeout.
func shareOfDeadline(ctx context.Context, share float64) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return flushTimeout
	}
	return min(flushTimeout, time.Duration(share*float64(time.Until(deadline))))
}

// sleep waits for a duration or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// claimFlush reports whether the caller has to wait, or has to call startFlush. It ignores the
// shards that cannot be written now.
func (w *Writer) claimFlush(needs map[int]moment, began time.Time, days, mayStart bool) (wait, start bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for shard, need := range needs {
		switch f, g := w.fresh[shard], w.groups[w.firstShard(shard)]; {
		case f == nil:
			wait = wait || w.isStarting(shard)
		case g == nil:
			wait = wait || w.isStarting(w.firstShard(shard))
		case g.failed:
		case f.written == nil || g.isFlushing() || mayStart && w.startingFlush:
			wait = true
		case mayStart && (w.needsFlush(f, need, began) || days && !f.dayEnded.IsZero() && began.Sub(f.unscored) >= MaxReportAge):
			start = true
		}
	}
	if wait || !start {
		return wait, false
	}
	w.startingFlush, w.flushHadRows = true, false
	return false, true
}

// isStarting reports whether a shard that the writer does not own is about to be owned.
func (w *Writer) isStarting(shard int) bool {
	state := w.Shards.ShardStatus(shard).State
	return state == messages.ShardAcquiring || state == messages.ShardRecovering || state == messages.ShardActive
}

// startFlush brings everything that this node's shards have accepted into checkpoints, and then
// wakes the groups.
func (w *Writer) startFlush(ctx context.Context, days bool) {
	now := w.currentMoment()
	w.awaitRelays(ctx)
	w.mu.Lock()
	owned := maps.Clone(w.fresh)
	w.mu.Unlock()
	var wg sync.WaitGroup
	for shard, f := range owned {
		wg.Go(func() { w.checkpoint(ctx, shard, f, now, days) })
	}
	wg.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.startingFlush = false
	if errors.Is(ctx.Err(), context.Canceled) {
		return // the next caller starts again
	}
	for _, g := range w.groups {
		if !g.failed {
			g.requestFlush()
		}
	}
}

// requestFlush makes the group start a round at once. The caller holds Writer.mu.
func (g *group) requestFlush() {
	g.flushesWanted++
	select {
	case g.wake <- struct{}{}:
	default: // it has not received the last value yet
	}
}

// awaitRelays waits until the events that the cluster has accepted have reached the logs of their
// final shards. It gives up on a shard that fails or lags: that shard is stale itself.
func (w *Writer) awaitRelays(ctx context.Context) {
	if w.WaitIdle == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(shareOfDeadline(ctx, 0.5), relayTimeout))
	defer cancel()
	for range relayHops {
		_ = w.WaitIdle(ctx) // the other shards have been waited for
	}
}

// checkpoint waits until a shard has folded its log, writes a checkpoint, and sets the mark of the
// flush. With days it also waits for the scores of an ended day.
func (w *Writer) checkpoint(ctx context.Context, shard int, f *freshness, now moment, days bool) {
	err := w.Shards.WaitShardIdle(ctx, shard, false)
	st := w.Shards.ShardStatus(shard)
	m, day := mark{now, st.Next}, st.LastTick
	if err != nil {
		m.end += max(st.Lag, 1) // the log may have more than this node has seen
	} else if st.Checkpointed.Next < m.end && w.Shards.CheckpointShard(ctx, shard) == nil {
		_ = w.Shards.WaitShardIdle(ctx, shard, false) // the status has the checkpoint only after this reply
	}
	st = w.Shards.ShardStatus(shard)
	w.mu.Lock()
	if f.written == nil || errors.Is(ctx.Err(), context.Canceled) {
		w.mu.Unlock()
		return
	}
	f.flushed, f.minEnd = m, m.end
	if err == nil {
		f.confirmed = m
	}
	w.flushHadRows = w.flushHadRows || m.end > f.written.Log.Next
	f.observe(now, &st)
	dayEnded := f.dayEnded
	w.mu.Unlock()
	if !days || dayEnded.IsZero() {
		return
	}
	scored := err == nil && w.awaitScores(ctx, shard, dayEnded)
	w.mu.Lock()
	defer w.mu.Unlock()
	if scored {
		f.scoredDay = day
	} else {
		f.unscored = w.Now()
	}
}

// awaitScores reports whether a shard has scored its customers, which the rows of an ended day
// need. If no model works, only the flushes soon after the end of the day wait.
func (w *Writer) awaitScores(ctx context.Context, shard int, dayEnded time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, min(shareOfDeadline(ctx, 0.5), max(time.Second, dayEnded.Add(flushTimeout).Sub(w.Now()))))
	defer cancel()
	return w.Shards.WaitShardIdle(ctx, shard, true) == nil
}

// hasScores reports whether a shard has scored its customers since the end of a day.
func (w *Writer) hasScores(shard int, day string) bool {
	st := w.Shards.ShardStatus(shard)
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.fresh[shard]
	return !st.Sweeping || f != nil && f.scoredDay >= day
}

// isFlushing reports whether a caller waits for a round of the group. The caller holds Writer.mu.
func (g *group) isFlushing() bool { return g.flushesServed < g.flushesWanted }

// hasFlush is isFlushing for callers that do not hold Writer.mu.
func (g *group) hasFlush() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.isFlushing()
}

// isUrgent reports whether a caller waits for a round of any group.
func (w *Writer) isUrgent() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(w.groups)), (*group).isFlushing)
}
