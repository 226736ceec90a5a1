package fold

import "footfall/behavior"

// Counts are the numbers of folded events by outcome, since the start of the log.
type Counts struct {
	// Events counts the events that were accepted. It includes Corrected and Held.
	Events          uint64
	Corrected, Held uint64
	Repeated        uint64
	// Rejected counts dead letters.
	Rejected uint64
	// Erased counts the events that were refused because their customer was erased.
	Erased uint64
	// UnknownControls counts the control records of kinds that only newer versions know.
	// Checkpoints do not store it.
	UnknownControls uint64
}

// Processed returns the number of accepted and repeated events, as a measure of work.
func (c *Counts) Processed() uint64 { return c.Events + c.Repeated }

// Count counts an event with an outcome.
func (c *Counts) Count(o behavior.Outcome) {
	switch o {
	case behavior.Applied, behavior.Joined:
		c.Events++
	case behavior.Repeated:
		c.Repeated++
	case behavior.Corrected:
		c.Events++
		c.Corrected++
	case behavior.Held:
		c.Events++
		c.Held++
	case behavior.Redirected, behavior.Refused, behavior.Early: // counted by the other shard, or before
	}
}
