package limiter

import "time"

// Schedule decides when a shard with changes writes a checkpoint. The log has every event, so a
// checkpoint only shortens the recovery, and each one that is left out saves writing a customer
// twice. Once the interval has passed, a shard therefore writes only if
//
//   - a new owner would have much to replay,
//   - nothing has changed for half an interval,
//   - other work waits for the checkpoint, or
//   - its oldest change has waited for 18 intervals or three minutes.
//
// A standalone node also waits for the end of an import, after which it stores the memberships of
// all imported customers, and for three intervals while it is overloaded. A cluster does not, because
// a takeover must stay quick.
type Schedule struct {
	interval time.Duration
	// next is the earliest time of the next checkpoint.
	next time.Time
	// saved is Backlog.Work at the last checkpoint.
	saved uint64
	// firstChange and lastChange are the times at which IsDue has first and last seen a change.
	// work and customers are from its previous call.
	firstChange, lastChange time.Time
	work                    uint64
	customers               int
}

// Backlog describes a shard that has changes.
type Backlog struct {
	// Work counts the shard's events and transitions. A new owner replays those that follow the
	// checkpoint.
	Work uint64
	// Customers is the number of changed customers.
	Customers int
	// Awaited is set if other work waits for the checkpoint, such as dead letters or an erasure.
	Awaited bool
	// Importing is set until the audiences have been evaluated after a large import.
	Importing bool
	// Overloaded is set while the node has too little CPU for its events.
	Overloaded bool
	// Standalone is set unless the shard belongs to a cluster.
	Standalone bool
}

const (
	// MaxReplay is the number of events and transitions from which a shard no longer postpones a
	// checkpoint. A cluster has about a second to replay a node's shards.
	MaxReplay = 512
	// MaxStandaloneReplay is the same for a standalone node, which replays only after a crash.
	MaxStandaloneReplay = 4096

	// maxIntervals and maxDelay bound the wait of a change. maxDelay is below the threshold of the
	// alert FootfallCheckpointOld.
	maxIntervals = 18
	maxDelay     = 3 * time.Minute
	// overloadIntervals is the wait of a change on an overloaded standalone node.
	overloadIntervals = 3
)

// NewSchedule returns the schedule of one of a number of shards. Their first checkpoints are spread
// over the interval. work is Backlog.Work at the checkpoint from which the shard starts.
func NewSchedule(now time.Time, interval time.Duration, shard, shards int, work uint64) Schedule {
	return Schedule{interval: interval, next: now.Add(interval * time.Duration(shard+1) / time.Duration(shards)), saved: work}
}

// Restart notes that a checkpoint begins. work is its Backlog.Work.
func (s *Schedule) Restart(now time.Time, work uint64) {
	*s = Schedule{interval: s.interval, next: now.Add(s.interval), saved: work}
}

// IsDue reports whether to write a checkpoint now. Call it regularly while the shard has changes.
func (s *Schedule) IsDue(now time.Time, b Backlog) bool {
	if s.firstChange.IsZero() {
		s.firstChange, s.lastChange = now, now
	}
	if b.Work != s.work || b.Customers != s.customers {
		s.lastChange, s.work, s.customers = now, b.Work, b.Customers
	}
	maxReplay := uint64(MaxReplay)
	if b.Standalone {
		maxReplay = MaxStandaloneReplay
	}
	switch {
	case now.Before(s.next):
		return false
	case b.Awaited, now.Sub(s.firstChange) >= min(maxIntervals*s.interval, maxDelay):
		return true
	case b.Standalone && (b.Importing || b.Overloaded && now.Sub(s.firstChange) < overloadIntervals*s.interval):
		return false
	default:
		return b.Work-s.saved >= maxReplay || now.Sub(s.lastChange) >= s.interval/2
	}
}
