package pacer

import (
	"log/slog"
	"math/bits"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// Overload detects that a node has too little CPU to both fold and score its live events: scores
// are late, and goroutines nearly always wait for a processor. Neither is enough alone. Less scoring
// would not help a node with idle processors, and a busy node may still keep its scores fresh.
//
// One goroutine may call Sample, and any the other methods.
type Overload struct {
	// Logger gets a warning during an overload, at most once a minute.
	Logger *slog.Logger
	// Saturated reports whether work waits for the CPU now. See [GoroutinesWait].
	Saturated func() bool

	active atomic.Bool
	// lateFor is the number of samples for which scores still count as late.
	lateFor atomic.Int64
	// samples has a bit for each of the last samples, set if the CPU was saturated.
	samples  uint16
	loggedAt time.Time
}

const (
	// lateAfter is the delay from which scores are late.
	lateAfter = time.Second
	// lateSamples is how long late scores count if no others follow.
	lateSamples = 100
	// Of the last 16 samples, beginSamples must be saturated to begin an overload, and more than
	// endSamples to continue it.
	beginSamples, endSamples = 11, 7
)

// NoteScoreDelay records how long a live change has waited for its scores.
func (o *Overload) NoteScoreDelay(d time.Duration) {
	if d > lateAfter {
		o.lateFor.Store(lateSamples)
	} else {
		o.lateFor.Store(0)
	}
}

// Active reports whether the node is overloaded.
func (o *Overload) Active() bool { return o.active.Load() }

// Sample updates Active. Call it about ten times a second.
func (o *Overload) Sample(now time.Time) {
	if o.samples <<= 1; o.Saturated() {
		o.samples |= 1
	}
	saturated := bits.OnesCount16(o.samples)
	active := o.lateFor.Add(-1) >= 0 && (saturated >= beginSamples || o.Active() && saturated > endSamples)
	o.active.Store(active)
	if active && now.Sub(o.loggedAt) >= time.Minute {
		o.loggedAt = now
		o.Logger.Warn("the node is overloaded: events are folded first, and scores follow later; add cores or nodes")
	}
}

// GoroutinesWait reports whether a goroutine of the process waits for a processor.
func GoroutinesWait() bool {
	sample := [...]metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(sample[:])
	return sample[0].Value.Uint64() > 0
}
