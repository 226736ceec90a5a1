package rollout

import "fmt"

// Reasons of automatic rollbacks: a label of a metric.
const (
	ReasonErrors  = "errors"
	ReasonLatency = "latency"
	ReasonShift   = "shift"
	ReasonHang    = "hang"
	ReasonLoad    = "load"
	// ReasonAsked: an operator asked for it.
	ReasonAsked = "asked"
)

const (
	// minErrors is the number of failed rows below which errors may be chance.
	minErrors = 20
	// minRuns is the number of runs needed to compare durations.
	minRuns = 20
	// minSlowdown is the smallest slowdown of a run that counts, in seconds.
	minSlowdown = 2e-3
)

// Verdict says why a challenger must be rolled back; the zero value means that it may continue.
type Verdict struct {
	// Reason is one of the constants, Detail an explanation with figures.
	Reason, Detail string
}

// Judge compares figures with limits. Invalid rows from clients do not count: figures only cover
// rows that the champion scores.
func Judge(f Figures, l Limits) Verdict {
	l = l.Or(Defaults)
	if f.Hangs > 0 {
		return Verdict{ReasonHang, "a run took longer than inference.run_timeout"}
	}
	if share := f.ErrorShare(); f.Errors >= minErrors && share > l.ErrorShare {
		return Verdict{ReasonErrors, fmt.Sprintf("no usable score for %d of %d rows (%.2g; the limit is %.2g)", f.Errors, f.Rows+f.Errors, share, l.ErrorShare)}
	}
	if f.Rows < l.MinRows {
		return Verdict{}
	}
	if own, champion := f.MeanSeconds(); f.Runs >= minRuns && own > l.Slowdown*champion && own > champion+minSlowdown {
		return Verdict{ReasonLatency, fmt.Sprintf("a run takes %.3g ms, a run of the champion %.3g ms (the limit is %.3g times as long)", own*1e3, champion*1e3, l.Slowdown)}
	}
	if shift := f.Shift(); shift > l.Shift {
		return Verdict{ReasonShift, fmt.Sprintf("the distribution of its scores differs from the champion's (index %.3g over %d rows; the limit is %.3g)", shift, f.Rows, l.Shift)}
	}
	return Verdict{}
}
