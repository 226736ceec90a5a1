package cluster

import "time"

const (
	// cutOffAfter is how long a node must have lost the log while another member reaches it, before
	// it hands over its shards. It exceeds a fail-over to another broker, and the time between the
	// first and the last node to notice the beginning or the end of an outage for all.
	cutOffAfter = 8 * time.Second
	// minProbation is how long a disconnected node must reach the log before it gets its shards
	// back. The time doubles, up to maxProbation, if the node is cut off again within maxProbation.
	minProbation = 10 * time.Second
	maxProbation = 5 * time.Minute
)

// logAccess is this node's history of reaching the log. Each node gossips at once that it has lost
// the log, but decides by itself, and later, whether it gives up its shards:
//
//  1. It does so only while an active member reaches the log. So an outage for all moves no shard,
//     and the owners go on answering queries; a new owner could not start without the log.
//  2. It then stays disconnected while it cannot reach the log, whatever happens to the others.
//  3. It returns after a probation, or at once if no active member reaches the log.
type logAccess struct {
	// lost is set while the node cannot reach the log; changed is when that changed last.
	lost    bool
	changed time.Time
	// alone is since when the node has lost the log while another member reaches it; else zero.
	alone time.Time

	disconnected bool
	probation    time.Duration
	returned     time.Time // from the last disconnection
}

// updateLogAccess reports whether this node must be without shards because of the log.
func (o *Ownership) updateLogAccess() (disconnected bool) {
	l := &o.log
	others := (l.lost || l.disconnected) && o.othersReachLog()
	switch {
	case !l.lost || !others:
		l.alone = time.Time{}
	case l.alone.IsZero():
		l.alone = o.now
	}
	switch {
	case l.disconnected:
		if !l.lost && (!others || o.now.Sub(l.changed) >= l.probation) {
			l.disconnected, l.returned = false, o.now
		}
	case l.alone.IsZero() || o.cfg.NoShards:
	case o.self == MemberJoining: // it has no shards to lose, and has not let any down
		l.disconnected = true
	case o.now.Sub(l.alone) >= cutOffAfter:
		if o.now.Sub(l.returned) > maxProbation {
			l.probation = 0
		}
		l.disconnected, l.probation = true, min(max(2*l.probation, minProbation), maxProbation)
	}
	return l.disconnected
}

// othersReachLog reports whether another member reaches the log and can own shards.
func (o *Ownership) othersReachLog() bool {
	for name, m := range o.members {
		if name != o.cfg.Name && m.Owns() && !m.LogLost && o.stateOf(m) == MemberActive {
			return true
		}
	}
	return false
}

// CutOff reports whether this node cannot reach the log while another member can, for longer than a
// fail-over takes. It applies to nodes without shards, too.
func (o *Ownership) CutOff() bool {
	return !o.log.alone.IsZero() && (o.log.disconnected || o.now.Sub(o.log.alone) >= cutOffAfter)
}
