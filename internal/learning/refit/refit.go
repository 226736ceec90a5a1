// Package refit decides when something that is fitted to the shop's customers is fitted again.
//
// The owner of shard 0 fits, and judges by its own shards. Customers are hashed to shards, so they
// are a fair sample. A change that only reaches the shards of other nodes, such as an import of a
// few customers, counts after the end of the day.
package refit

import (
	"context"
	"math"
	"time"

	"footfall/actors"
	"footfall/messages"
)

// PollInterval is the time between two calls of [Schedule.Poll].
const PollInterval = time.Second

const (
	// A fit waits until the shards have changed by less than quietChange in each of some polls, so
	// that it follows an import or a replay, but at most for maxDelay.
	quietChange = .0005
	maxDelay    = 10 * time.Minute
	// awaitedChange is the change that calls for a fit if a caller waits.
	awaitedChange = .005
	// A fit that took less than cheapFit is repeated after refreshFactor times as long. See
	// [Policy.SmallChanges].
	cheapFit      = 200 * time.Millisecond
	refreshFactor = 500
	// While events arrive, the pause after a fit is pauseFactor times as long as the fit was.
	pauseFactor = 30
	// retryBackoff is the minimum pause after a failed fit.
	retryBackoff = 3 * time.Second
)

// Policy has the parameters of a [Schedule]. The end of a day always calls for a fit.
type Policy struct {
	// QuietPolls is the number of quiet polls that a fit waits for.
	QuietPolls int
	// LargeChange is the [Progress.Change] that calls for a fit.
	LargeChange float64
	// SmallChanges is for results that single orders can change. Every import then calls for a fit,
	// as does a day of newer events, and any change as long as fits are cheap.
	SmallChanges bool
}

// Fit describes a fit. It is stored with the result.
type Fit struct {
	// Progress is where the shards stood before they were read, at Time.
	Progress Progress      `json:"progress"`
	Time     time.Time     `json:"time"`
	Took     time.Duration `json:"took"`
}

// Progress says how far the shards of a node have come.
type Progress struct {
	// LastTick is the last day that has ended, and Newest the time of the newest event in Unix
	// milliseconds.
	LastTick string `json:"last_tick"`
	Newest   int64  `json:"newest"`
	// Events and Customers are means per shard, so that they hardly change when shards move.
	Events    float64 `json:"events"`
	Customers float64 `json:"customers"`

	// imported is the sum of [actors.Status.Imported], which only holds for this process.
	imported uint64
}

// progressOf returns the progress of the active shards. It returns false unless shard 0 is among
// them and no shard is starting.
func progressOf(shards []actors.Status) (p Progress, leads bool) {
	active := 0.0
	for i := range shards {
		st := &shards[i]
		switch p.imported += st.Imported; {
		case st.State == messages.ShardActive:
			active, p.Newest = active+1, max(p.Newest, st.Newest)
			p.Events, p.Customers = p.Events+float64(st.Events), p.Customers+float64(st.Customers)
		case st.Shard == 0, st.State == messages.ShardAcquiring, st.State == messages.ShardRecovering:
			return Progress{}, false
		}
	}
	if active == 0 {
		return Progress{}, false
	}
	p.LastTick, p.Events, p.Customers = shards[0].LastTick, p.Events/active, p.Customers/active
	return p, true
}

// Change returns the share by which the events or the customers differ from earlier ones, from 0
// to 1.
func (p Progress) Change(earlier Progress) float64 {
	share := func(a, b float64) float64 { return math.Abs(a-b) / max(a, b, math.SmallestNonzeroFloat64) }
	return max(share(p.Events, earlier.Events), share(p.Customers, earlier.Customers))
}

// Schedule decides when a node fits. It is not safe for concurrent use.
type Schedule struct {
	Policy
	Now func() time.Time
	// Last describes the stored fit, and is zero without one. Obsolete says that it must be replaced
	// even if no shard has changed. The caller sets both when it reads the fit.
	Last     Fit
	Obsolete bool

	// imported is the progress of imports at this node's last fit.
	imported uint64
	// polled is the progress at the last poll. quiet counts the polls since it changed by
	// quietChange, and still those since it changed at all.
	polled       Progress
	quiet, still int
	// staleSince is zero while the fit is current.
	staleSince time.Time
	// pauseUntil ends the pause after the last attempt. failure is its error, as long as a fit is
	// necessary.
	pauseUntil time.Time
	failure    error
}

// Poll calls fit if a fit is due, with its progress and time. shards has the state of every shard
// of the cluster on this node, in order. awaited says that a caller has finished loading events.
//
// Poll returns the error of the last attempt for as long as a fit is necessary.
func (s *Schedule) Poll(ctx context.Context, shards []actors.Status, awaited bool, fit func(context.Context, Fit) error) error {
	began := s.Now()
	now, leads := progressOf(shards)
	if !s.isDue(now, leads, began, awaited) {
		return s.failure
	}
	err := fit(ctx, Fit{Progress: now, Time: began})
	if err != nil && ctx.Err() != nil { // the caller has given up, which is no reason for a pause
		return err
	}
	ended := s.Now()
	pause := pauseFactor * ended.Sub(began)
	if s.failure = err; err != nil {
		pause = min(pause, time.Minute) + retryBackoff
	} else {
		s.imported, s.staleSince = now.imported, time.Time{}
	}
	s.pauseUntil = ended.Add(pause)
	return err
}

// isDue records a poll, and reports whether a fit is due.
func (s *Schedule) isDue(now Progress, leads bool, at time.Time, awaited bool) bool {
	if s.quiet++; now.LastTick != s.polled.LastTick || now.Change(s.polled) >= quietChange {
		s.quiet = 0
	}
	if s.still++; now != s.polled {
		s.still = 0
	}
	if s.polled = now; !leads || !s.isStale(now, at, awaited) {
		s.staleSince, s.failure = time.Time{}, nil
		return false
	}
	if s.staleSince.IsZero() {
		s.staleSince = at
	}
	switch paused := at.Before(s.pauseUntil); {
	case paused && s.failure != nil:
		return false
	case awaited || s.still >= s.QuietPolls:
		return true
	default:
		return !paused && (s.quiet >= s.QuietPolls || at.Sub(s.staleSince) >= maxDelay)
	}
}

func (s *Schedule) isStale(now Progress, at time.Time, awaited bool) bool {
	then := s.Last.Progress
	change, later := now.Change(then), time.Duration(now.Newest-then.Newest)*time.Millisecond
	switch {
	case s.Obsolete:
		return true
	case now.Events+then.Events == 0:
		return false
	case now.LastTick != then.LastTick, change >= s.LargeChange, awaited && change >= awaitedChange:
		return true
	case !s.SmallChanges:
		return false
	case now.imported != s.imported, later >= 24*time.Hour: // old orders can be published without an import, and then no day ends
		return true
	default:
		return change > 0 && s.Last.Took < cheapFit && at.Sub(s.Last.Time) >= refreshFactor*s.Last.Took
	}
}
