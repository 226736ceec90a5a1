package actors

import (
	"slices"
	"sync"
)

// checkpointLimiter limits the concurrent checkpoints per database. More at once would be no
// faster, and each would take as long as the slowest. Requested checkpoints go before due ones.
// Each database has its own queue, so that an outage of one does not delay the others.
//
//	due        ────► queue ────► written, at most maxDue at once
//	requested  ────► queue ────► written, at most maxWriting at once together with the due ones
//
// A checkpoint is assembled only when its permit is granted, so a waiting shard uses no extra
// memory and includes its latest changes.
//
// Invariants:
//  1. At most maxWrites permits are granted, and a due one only while fewer than maxPeriodicWrites
//     are.
//  2. Permits of a queue are granted in the order of their requests.
//  3. Every permit is released once.
//
// It is safe for concurrent use.
type checkpointLimiter struct {
	mu     sync.Mutex
	queues []permitQueue // by database
}

type permitQueue struct {
	granted        int
	requested, due []*permit
}

const (
	// maxPeriodicWrites limits the due checkpoints per database, maxWrites all checkpoints
	// including requested ones. The remaining connections are left for reads.
	maxPeriodicWrites = 4
	maxWrites         = 8
)

// permit allows a shard to write one checkpoint.
type permit struct {
	database int
	// notify is called once if the permit is granted later than it is requested. It must not block.
	notify func()

	// Guarded by the limiter's lock.
	granted, requested bool
}

func newCheckpointLimiter(databases int) *checkpointLimiter {
	return &checkpointLimiter{queues: make([]permitQueue, max(databases, 1))}
}

// acquire reports whether the permit is granted at once; otherwise it is queued.
func (l *checkpointLimiter) acquire(p *permit) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := &l.queues[p.database]
	if p.requested {
		q.requested = append(q.requested, p)
	} else {
		q.due = append(q.due, p)
	}
	return q.grant(p)
}

// expedite turns a queued permit for a due checkpoint into a requested one, and reports whether it
// is granted at once.
func (l *checkpointLimiter) expedite(p *permit) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.granted || p.requested {
		return false
	}
	q := &l.queues[p.database]
	p.requested = true
	q.due = removePermit(q.due, p)
	q.requested = append(q.requested, p)
	return q.grant(p)
}

// release returns a permit, granted or queued; nil is none.
func (l *checkpointLimiter) release(p *permit) {
	if p == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	q := &l.queues[p.database]
	if !p.granted {
		q.requested, q.due = removePermit(q.requested, p), removePermit(q.due, p)
		return
	}
	q.granted--
	q.grant(nil)
}

// grant grants all permits that the limits allow, and reports whether the caller's is one of them.
func (q *permitQueue) grant(caller *permit) (granted bool) {
	for {
		var from *[]*permit
		switch {
		case len(q.requested) > 0 && q.granted < maxWrites:
			from = &q.requested
		case len(q.due) > 0 && q.granted < maxPeriodicWrites:
			from = &q.due
		default:
			return granted
		}
		p := (*from)[0]
		*from = slices.Delete(*from, 0, 1)
		p.granted = true
		q.granted++
		if p == caller {
			granted = true
		} else {
			p.notify()
		}
	}
}

func removePermit(queue []*permit, p *permit) []*permit {
	return slices.DeleteFunc(queue, func(o *permit) bool { return o == p })
}
