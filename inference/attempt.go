package inference

import (
	"errors"
	"fmt"
	"time"

	"footfall/messages"
)

const (
	// fullRetryDelay is how long a failed device's request waits while all other devices are full.
	fullRetryDelay = 5 * time.Millisecond
	// retryCooldown is how long retries for single failed models are suspended after a retry has
	// failed on every device.
	retryCooldown = 10 * time.Second
)

// offerResult is the result of [attempt.offer].
type offerResult int

const (
	// offerNone: no device is in service that has not failed the request.
	offerNone offerResult = iota
	// offerFull: all such devices are full.
	offerFull
	offerTaken
)

// attempt gets one request scored: on the least loaded device, and after a failure on another one.
//
//	offer ──► a device ──scores──► reply
//	  ▲          │ the device failed, closed, or could not run some models
//	  │          ▼
//	  └──── another device, until the deadline ──none left, or too late──► the best reply so far
//
// It belongs to the goroutine that offers the request, then to the device that has taken it, until
// that replies.
type attempt struct {
	pool    *Pool
	request *messages.ScoreRequest
	// copy is the request that devices receive; its Reply calls the attempt.
	copy     messages.ScoreRequest
	deadline time.Time

	// current is the device that has the request, failed are the devices that have failed it.
	current *instance
	failed  []*instance
	// best is the reply with the most models so far.
	best messages.ScoreReply
	// partial are failed devices that ran some of the models: others may run more.
	partial []partialReply
}

// partialReply is the number of models that a device ran before it failed.
type partialReply struct {
	instance  *instance
	models    int
	deviceErr *messages.DeviceError
}

func newAttempt(p *Pool, r *messages.ScoreRequest) *attempt {
	a := &attempt{pool: p, request: r, copy: *r, deadline: r.Deadline}
	if a.deadline.IsZero() {
		a.deadline = time.Now().Add(defaultDeadline)
	}
	a.copy.Reply = a.replied
	return a
}

// offer passes the request to the least loaded device that has room and has not failed it.
func (a *attempt) offer() offerResult {
	var space [8]*instance
	full := space[:0]
	for {
		in := a.pool.leastLoaded(a.request.Local, a.failed, full)
		switch {
		case in != nil:
		case len(full) > 0:
			return offerFull
		default:
			return offerNone
		}
		a.current = in
		if in.target.Score(&a.copy) {
			return offerTaken
		}
		full = append(full, in)
	}
}

// replied handles the reply of a device.
func (a *attempt) replied(r messages.ScoreReply) {
	in := a.current
	closed := errors.Is(r.Err, ErrClosed)
	if r.DeviceErr == nil && !closed {
		if len(r.Models) > 0 {
			in.runSucceeded()
		}
		for _, p := range a.partial {
			if len(r.Models) > p.models { // the earlier device was the cause, not the models
				p.instance.runFailed(p.deviceErr)
			}
		}
		a.request.Reply(r)
		return
	}
	a.failed = append(a.failed, in)
	a.keepBest(r)
	if r.DeviceErr != nil && r.DeviceErr.Reason != messages.DeviceHangs {
		if r.DeviceErr.Whole {
			in.runFailed(r.DeviceErr)
		} else {
			a.partial = append(a.partial, partialReply{in, len(r.Models), r.DeviceErr})
			if time.Now().UnixNano() < a.pool.noRetryUntil.Load() {
				a.request.Reply(a.best)
				return
			}
		}
	}
	a.retry()
}

// keepBest keeps a reply in case that no better one follows.
func (a *attempt) keepBest(r messages.ScoreReply) {
	first := a.best.Err == nil && a.best.Models == nil
	if first || len(r.Models) > len(a.best.Models) || errors.Is(a.best.Err, ErrClosed) {
		a.best = r
	}
}

// retry offers the request to another device.
func (a *attempt) retry() {
	p := a.pool
	from := a.failed[len(a.failed)-1]
	if p.closed.Load() || !time.Now().Before(a.deadline) {
		a.giveUp(false)
		return
	}
	switch a.offer() {
	case offerTaken:
		if from.supervisor != nil {
			from.supervisor.series.retried.Add(float64(a.request.Rows))
		} else if remote, ok := from.target.(interface{ Retried(rows int) }); ok {
			remote.Retried(a.request.Rows)
		}
	case offerFull:
		p.delayed.Add(1)
		time.AfterFunc(fullRetryDelay, func() {
			defer p.delayed.Done()
			a.retry()
		})
	case offerNone:
		a.giveUp(true)
	}
}

// giveUp answers with the best reply.
func (a *attempt) giveUp(triedAll bool) {
	r := a.best
	if triedAll && len(a.partial) > 1 {
		a.pool.noRetryUntil.Store(time.Now().Add(retryCooldown).UnixNano())
	}
	if errors.Is(r.Err, ErrClosed) && !a.pool.closed.Load() {
		r.Err = fmt.Errorf("%w: %w", ErrNoDevice, r.Err)
	}
	a.request.Reply(r)
}
