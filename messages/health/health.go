// Package health records which background work of a node is failing. Workers report the result of
// each attempt to a [Monitor]. The node shows its failures as notes in /readyz and as the metric
// footfall_part_failing, on which an alert fires.
//
// A failure is a state, so it shows from the first attempt on. Counters and ages do not: a counter
// may rise before its first scrape, and an age needs a first success.
package health

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
)

// Part is a kind of background work, and the value of the metric's label part.
type Part string

// The parts of a node. The runbook FootfallPartFailing describes each.
const (
	Audiences    Part = "audiences"
	Bridge       Part = "bridge"
	Campaigns    Part = "campaigns"
	Catalogue    Part = "catalogue"
	DeadLetters  Part = "dead_letters"
	Destinations Part = "destinations"
	Forecasts    Part = "forecasts"
	Membership   Part = "membership"
	ModelWatch   Part = "model_watch"
	Models       Part = "models"
	Reports      Part = "reports"
	Retention    Part = "retention"
	Retraining   Part = "retraining"
	Secrets      Part = "secrets"
	Shards       Part = "shards"
	Traces       Part = "traces"
	Trackers     Part = "trackers"
	Transitions  Part = "transitions"
	Warehouse    Part = "warehouse"
)

// Parts returns all parts, in order of name.
func Parts() []Part {
	return []Part{
		Audiences, Bridge, Campaigns, Catalogue, DeadLetters, Destinations, Forecasts, Membership, ModelWatch, Models,
		Reports, Retention, Retraining, Secrets, Shards, Traces, Trackers, Transitions, Warehouse,
	}
}

// Failure is work whose last attempt has failed.
type Failure struct {
	Part Part
	// What says what does not work, such as "the warehouse cannot be written".
	What string
	Err  error
}

// String returns what does not work, and why.
func (f Failure) String() string { return f.What + ": " + f.Err.Error() }

// Monitor holds the current failures of a node. The zero value is ready for use, and a nil Monitor
// ignores reports. Its methods may be called from any goroutine.
type Monitor struct {
	mu       sync.Mutex
	failures map[task]error
}

// task identifies one worker's piece of work. The workers of different shards differ in done.
type task struct {
	part Part
	what string
	done <-chan struct{}
}

// Report records the result of an attempt; err is nil after a success. ctx must be the context of
// the worker, not of the attempt: a failure lasts until the worker reports a success with the same
// part and what, or until ctx ends, as when its shard moves to another node.
func (m *Monitor) Report(ctx context.Context, part Part, what string, err error) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t := task{part, what, ctx.Done()}
	if err == nil {
		delete(m.failures, t)
		return
	}
	if m.failures == nil {
		m.failures = map[task]error{}
	}
	if _, known := m.failures[t]; !known {
		m.dropEnded()
	}
	m.failures[t] = err
}

// dropEnded removes the failures of workers that have ended.
func (m *Monitor) dropEnded() {
	maps.DeleteFunc(m.failures, func(t task, _ error) bool {
		select {
		case <-t.done:
			return true
		default:
			return false
		}
	})
}

// Failures returns the current failures, in order. If several workers fail at the same work, it
// returns one of their errors.
func (m *Monitor) Failures() (all []Failure) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dropEnded()
	for t, err := range m.failures {
		all = append(all, Failure{t.part, t.what, err})
	}
	slices.SortFunc(all, func(a, b Failure) int {
		return cmp.Or(cmp.Compare(a.Part, b.Part), cmp.Compare(a.String(), b.String()))
	})
	return slices.CompactFunc(all, func(a, b Failure) bool { return a.Part == b.Part && a.What == b.What })
}
