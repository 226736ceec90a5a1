package resync

import (
	"sync/atomic"
	"time"

	"footfall/messages/footfallv1"
)

// WitnessInterval is the minimum time between two notes of a shard.
const WitnessInterval = time.Second

// Witness decides when a shard notes in its log how many transitions the store has. Without the
// notes, a restored dump would look like a crash.
//
// A note follows a commit at once, unless there was one within [WitnessInterval]. So a loss goes
// unnoticed only if the owner dies with the database within that time, or while the log is down.
// Delivery does not wait for the notes.
type Witness struct {
	// Committed is the sequence of the last transition that the store has confirmed to this process.
	Committed uint64

	noted  uint64
	last   time.Time
	failed atomic.Bool
}

// Retry makes another note due, after the append of one has failed. Any goroutine may call it.
func (w *Witness) Retry() { w.failed.Store(true) }

// Next returns the record to append now; nil if none is due.
func (w *Witness) Next(node string, now time.Time) *footfallv1.Control {
	if w.Committed <= w.noted && !w.failed.Load() || now.Sub(w.last).Abs() < WitnessInterval {
		return nil
	}
	w.failed.Store(false)
	w.noted, w.last = w.Committed, now
	return &footfallv1.Control{Node: node, Kind: &footfallv1.Control_Decided{Decided: &footfallv1.Decided{Sequence: w.Committed}}}
}
