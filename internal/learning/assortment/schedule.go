package assortment

import (
	"math"
	"time"

	"footfall/actors"
	"footfall/messages"
)

const (
	// A fit waits until the events have grown by less than quietChange in each of quietPolls polls,
	// so that it follows an import or a replay, but at most for maxDelay.
	quietChange = .0005
	quietPolls  = 3
	maxDelay    = 10 * time.Minute
	// largeChange is the share of new events that calls for a fit, and awaitedChange the share that
	// does if a caller waits.
	largeChange   = 1. / 3
	awaitedChange = .005
	// In a small shop, single orders change the statistics. So if a fit took less than cheapFit, any
	// change calls for another one, after refreshFactor times as long.
	cheapFit      = 200 * time.Millisecond
	refreshFactor = 500
	// While events arrive, the pause after a fit is pauseFactor times as long as the fit was.
	pauseFactor = 30
	// retryBackoff is the minimum pause after a failed fit.
	retryBackoff = 3 * time.Second
)

// fit describes the stored statistics. It is the body of the head.
type fit struct {
	Progress progress      `json:"progress"`
	Time     time.Time     `json:"time"`
	Took     time.Duration `json:"took"`
}

// progress says how far the shards of a node have come.
type progress struct {
	// LastTick is the last day that has ended, and Newest the time of the newest event in Unix
	// milliseconds.
	LastTick string `json:"last_tick"`
	Newest   int64  `json:"newest"`
	// Events is the mean per shard, so that it hardly changes when shards move.
	Events float64 `json:"events"`

	// imported is the sum of [actors.Status.Imported], which only holds for this process.
	imported uint64
}

// progressOf returns the progress of the active shards. It returns false unless shard 0 is among
// them and no shard is starting.
func progressOf(shards []actors.Status) (p progress, leads bool) {
	active := 0.0
	for i := range shards {
		st := &shards[i]
		switch p.imported += st.Imported; {
		case st.State == messages.ShardActive:
			active, p.Events, p.Newest = active+1, p.Events+float64(st.Events), max(p.Newest, st.Newest)
		case st.Shard == 0, st.State == messages.ShardAcquiring, st.State == messages.ShardRecovering:
			return progress{}, false
		}
	}
	p.LastTick, p.Events = shards[0].LastTick, p.Events/active
	return p, true
}

// change returns the share by which the events differ from earlier ones.
func (p progress) change(earlier progress) float64 {
	if p.Events == earlier.Events {
		return 0
	}
	return math.Abs(p.Events-earlier.Events) / max(p.Events, earlier.Events)
}

// schedule decides when a node computes the statistics.
type schedule struct {
	last fit
	// imported is the progress of imports at this node's last fit.
	imported uint64
	// polled is the progress at the last poll. quiet counts the polls since it changed by
	// quietChange, and still those since it changed at all.
	polled       progress
	quiet, still int
	// staleSince is zero while the statistics are current.
	staleSince time.Time
	// pauseUntil ends the pause after the last attempt. failure is its error, as long as a fit is
	// necessary.
	pauseUntil time.Time
	failure    error
}

// poll returns the progress of the shards, and whether a fit is due now. awaited says that a caller
// has finished loading events.
func (s *schedule) poll(shards []actors.Status, at time.Time, awaited bool) (now progress, due bool) {
	now, leads := progressOf(shards)
	if s.quiet++; now.LastTick != s.polled.LastTick || now.change(s.polled) >= quietChange {
		s.quiet = 0
	}
	if s.still++; now != s.polled {
		s.still = 0
	}
	if s.polled = now; !leads || !s.isStale(now, at, awaited) {
		s.staleSince, s.failure = time.Time{}, nil
		return now, false
	}
	if s.staleSince.IsZero() {
		s.staleSince = at
	}
	switch paused := at.Before(s.pauseUntil); {
	case paused && s.failure != nil:
		return now, false
	case awaited || s.still >= quietPolls:
		return now, true
	default:
		return now, !paused && (s.quiet >= quietPolls || at.Sub(s.staleSince) >= maxDelay)
	}
}

func (s *schedule) isStale(now progress, at time.Time, awaited bool) bool {
	then := s.last.Progress
	change, later := now.change(then), time.Duration(now.Newest-then.Newest)*time.Millisecond
	switch {
	case now.Events+then.Events == 0:
		return false
	case now.LastTick != then.LastTick, now.imported != s.imported, change >= largeChange, awaited && change >= awaitedChange:
		return true
	case later >= 24*time.Hour: // old orders can be published without an import, and then no day ends
		return true
	default:
		return change > 0 && s.last.Took < cheapFit && at.Sub(s.last.Time) >= refreshFactor*s.last.Took
	}
}

// attempted records an attempt to fit the shards at some progress, and starts the pause.
func (s *schedule) attempted(p progress, began, ended time.Time, err error) {
	pause := pauseFactor * ended.Sub(began)
	if s.failure = err; err != nil {
		pause = min(pause, time.Minute) + retryBackoff
	} else {
		s.imported, s.staleSince = p.imported, time.Time{}
	}
	s.pauseUntil = ended.Add(pause)
}
