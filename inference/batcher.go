package inference

import (
	"fmt"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"footfall/inference/rollout"
	"footfall/messages"
)

// The actor's messages, in addition to score requests.
type (
	// invalidRequest is answered without a run.
	invalidRequest struct {
		request *messages.ScoreRequest
		err     error
	}
	// batchDue reports that the oldest request has waited for MaxDelay.
	batchDue struct{}
	// checkRuns makes the actor look for hanging runs.
	checkRuns struct{}
	// batchDone returns a batch from its worker.
	batchDone struct{ batch *batch }
	// swapVersions replaces the set of versions for the next batches, then closes done.
	swapVersions struct {
		set  *versionSet
		done chan<- struct{}
	}
	// closing is the last message from outside.
	closing struct{}
)

// Counting the inputs of every row can cost as much as running a small model. A token bucket
// therefore counts up to maxCountedRows rows per second exactly; above that rate, one batch in
// sampleEvery is sampled.
const (
	maxCountedRows = 10_000
	sampleEvery    = 64
)

// batcher is the device's actor. It collects requests into batches and passes them to workers. It
// runs no model itself, so it stays responsive while batches run.
//
// It starts a batch when a worker is free and either MaxRows rows are queued or the oldest request
// has waited for MaxDelay. A request for the ranker ends the wait, because a shopper waits for it. A
// batch holds whole requests in arrival order, up to MaxRows rows; a larger request forms its own
// batch, which the worker runs in parts. While all workers are busy, the actor queues one more full
// batch per worker, so that a worker continues without waiting to be scheduled.
//
// A hanging run can't be stopped. So the actor checks the running batches, and answers the requests
// of a batch whose run exceeds RunTimeout.
type batcher struct {
	device *Device
	// set has the versions of the next batch; retired are older sets that batches still use.
	set     *versionSet
	retired []*versionSet

	waiting []waitingRequest
	rows    int
	// urgent counts the waiting requests for the ranker.
	urgent int
	// batchTimerSet is true while the oldest request's timer runs or its message is in flight.
	batchTimerSet bool
	stopDue       func()

	// running holds the batches that run or are queued for a worker; spare holds batches for reuse.
	running []*batch
	spare   []*batch
	// credit is the token bucket's balance as of credited; sampled counts the batches that exceeded
	// it.
	credit   float64
	credited time.Time
	sampled  int
	// checkTimerSet is true while the timer for checkRuns runs or its message is in flight.
	checkTimerSet bool
	stopCheck     func()

	closing bool
}

// waitingRequest is a request that is in no batch yet.
type waitingRequest struct {
	request *messages.ScoreRequest
	since   time.Time
}

// Receive implements [actor.Actor].
func (b *batcher) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *messages.ScoreRequest:
		if hang := b.device.hang.Load(); hang != nil {
			b.device.queued.Add(-int64(m.Rows))
			b.device.load.Add(-int64(m.Rows))
			m.Reply(messages.ScoreReply{Err: hang, DeviceErr: hang})
			return
		}
		b.waiting = append(b.waiting, waitingRequest{m, time.Now()})
		b.rows += m.Rows
		if m.Model == messages.Ranker {
			b.urgent++
		}
		b.startBatches()
	case batchDue:
		b.batchTimerSet = false
		b.startBatches()
	case checkRuns:
		b.checkTimerSet = false
		b.checkRuns()
	case batchDone:
		b.device.load.Add(-int64(m.batch.rows))
		m.batch.set.users--
		m.batch.reset()
		b.unloadRetired()
		b.spare = append(b.spare, m.batch)
		b.running = slices.DeleteFunc(b.running, func(other *batch) bool { return other == m.batch })
		b.startBatches()
		b.stopIfDone(ctx)
	case swapVersions:
		b.swap(m.set)
		close(m.done)
	case *invalidRequest:
		m.request.Reply(messages.ScoreReply{Err: m.err})
	case closing:
		b.closing = true
		if b.stopDue != nil {
			b.stopDue()
		}
		b.answerWaiting(messages.ScoreReply{Err: ErrClosed})
		b.stopIfDone(ctx)
	case *actor.Stopped:
		close(b.device.ended)
	}
}

// startBatches passes batches to workers while one is due and a worker is free.
func (b *batcher) startBatches() {
	d := b.device
	for len(b.waiting) > 0 && (len(b.running) < d.InFlight || b.rows >= d.MaxRows && len(b.running) < 2*d.InFlight) {
		if wait := d.MaxDelay - time.Since(b.waiting[0].since); wait > 0 && b.rows < d.MaxRows && b.urgent == 0 {
			b.scheduleBatch(wait)
			break
		}
		next := b.nextBatch()
		b.running = append(b.running, next)
		d.work <- next
		b.scheduleHangCheck(d.RunTimeout)
	}
	d.series.queueRows.Set(float64(d.queued.Load()))
}

// nextBatch makes a batch of the oldest requests.
func (b *batcher) nextBatch() *batch {
	var next *batch
	if n := len(b.spare); n > 0 {
		next, b.spare = b.spare[n-1], b.spare[:n-1]
	} else {
		next = &batch{device: b.device}
	}
	next.set = b.set
	next.set.users++
	n := 0
	for n < len(b.waiting) && (n == 0 || next.rows+b.waiting[n].request.Rows <= b.device.MaxRows) {
		next.add(b.waiting[n].request)
		n++
	}
	b.removeWaiting(n, next.rows)
	next.weight = b.weight(next.rows)
	return next
}

// weight returns the sampling weight of a batch's rows: 1 while there is credit.
func (b *batcher) weight(rows int) int {
	now := time.Now()
	if !b.credited.IsZero() {
		b.credit += now.Sub(b.credited).Seconds() * maxCountedRows
	}
	b.credit, b.credited = min(b.credit, maxCountedRows), now
	if b.credit >= float64(rows) {
		b.credit -= float64(rows)
		return 1
	}
	if b.sampled++; b.sampled%sampleEvery == 0 {
		return sampleEvery
	}
	return 0
}

// removeWaiting removes the n oldest requests, which have rows rows together.
func (b *batcher) removeWaiting(n, rows int) {
	for _, w := range b.waiting[:n] {
		if w.request.Model == messages.Ranker {
			b.urgent--
		}
	}
	b.waiting = slices.Delete(b.waiting, 0, n)
	b.rows -= rows
}

// scheduleBatch starts the timer for the oldest request, unless one is running. A timer left over
// from an earlier request fires early and is then restarted.
func (b *batcher) scheduleBatch(wait time.Duration) {
	if b.batchTimerSet {
		return
	}
	b.batchTimerSet = true
	t := time.AfterFunc(wait, func() { b.device.post(batchDue{}) })
	b.stopDue = func() { t.Stop() }
}

// scheduleHangCheck starts the timer of checkRuns, unless it runs.
func (b *batcher) scheduleHangCheck(wait time.Duration) {
	if b.checkTimerSet {
		return
	}
	b.checkTimerSet = true
	d := b.device
	t := time.AfterFunc(wait, func() {
		if !d.stopped.Load() {
			d.System.Root.Send(d.pid, checkRuns{}) // not post: a run may hang while the device closes
		}
	})
	b.stopCheck = func() { t.Stop() }
}

// checkRuns answers the requests of hanging runs. After the first one the device counts as hanging.
func (b *batcher) checkRuns() {
	d := b.device
	wait := d.RunTimeout
	for _, running := range b.running {
		since := running.since.Load()
		if since == 0 {
			continue // between two runs
		}
		left := d.RunTimeout - time.Duration(time.Now().UnixNano()-since)
		if left > 0 {
			wait = min(wait, left)
			continue
		}
		if t := running.trial.Load(); t != nil {
			t.Update(func(f *rollout.Figures) { f.Hangs++ })
		}
		hang := d.hang.Load()
		if hang == nil {
			hang = &messages.DeviceError{Device: d.Device, Reason: messages.DeviceHangs, Whole: true, Err: fmt.Errorf("a run takes longer than %v", d.RunTimeout)}
			d.hang.Store(hang)
			d.Log.Error("device hangs", "device", d.Device, "error", hang)
			if d.Failed != nil {
				d.Failed(hang)
			}
		}
		if running.claim() {
			running.replyAll(messages.ScoreReply{Err: hang, DeviceErr: hang})
		}
	}
	if hang := d.hang.Load(); hang != nil {
		for _, next := range b.running {
			if next.since.Load() == 0 && next.claim() { // perhaps no worker is left to run it
				next.replyAll(messages.ScoreReply{Err: hang, DeviceErr: hang})
			}
		}
		b.answerWaiting(messages.ScoreReply{Err: hang, DeviceErr: hang})
	}
	if len(b.running) > 0 {
		b.scheduleHangCheck(wait)
	}
}

// swap replaces the set of versions for the next batches. Versions that are only in older sets are
// unloaded when the last batch with them has ended.
func (b *batcher) swap(set *versionSet) {
	for _, v := range set.versions {
		v.sets++
	}
	if b.set != nil {
		b.retired = append(b.retired, b.set)
	}
	b.set = set
	b.device.loaded.Store(set)
	b.unloadRetired()
}

// unloadRetired drops the older sets that no batch uses any more.
func (b *batcher) unloadRetired() {
	b.retired = slices.DeleteFunc(b.retired, func(old *versionSet) bool {
		if old.users > 0 {
			return false
		}
		for _, v := range old.versions {
			if v.sets--; v.sets == 0 {
				b.device.unloadInBackground(v)
			}
		}
		return true
	})
}

// answerWaiting answers all waiting requests.
func (b *batcher) answerWaiting(reply messages.ScoreReply) {
	for len(b.waiting) > 0 {
		r := b.waiting[0].request
		b.removeWaiting(1, r.Rows)
		b.device.queued.Add(-int64(r.Rows))
		b.device.load.Add(-int64(r.Rows))
		r.Reply(reply)
	}
	b.device.series.queueRows.Set(0)
}

// stopIfDone stops the actor once the device closes and no batch runs.
func (b *batcher) stopIfDone(ctx actor.Context) {
	if b.closing && len(b.running) == 0 {
		b.device.stopped.Store(true)
		if b.stopCheck != nil {
			b.stopCheck()
		}
		ctx.Stop(ctx.Self())
	}
}
