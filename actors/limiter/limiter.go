// Package limiter limits how often a shard writes a checkpoint ([Schedule]), and how many shards do
// so at once.
//
// A [Limiter] bounds the concurrent checkpoints per database. More at once would be no faster,
// and each would take as long as the slowest. Requested checkpoints go before due ones. Each
// database has its own queue, so that an outage of one does not delay the others.
//
//	due        ────► queue ────► written, at most MaxDue at once
//	requested  ────► queue ────► written, at most MaxWrites at once together with the due ones
//
// A checkpoint is assembled only when its permit is granted, so a waiting shard uses no extra
// memory and includes its latest changes.
package limiter

import (
	"slices"
	"sync"
)

// Limiter grants the permits.
//
// Invariants:
//  1. At most MaxWrites permits are granted, and a due one only while fewer than MaxDue are.
//     None is granted while the granted ones have MaxBytes.
//  2. Permits of a queue are granted in the order of their requests.
//  3. Every permit is released once.
//
// It is safe for concurrent use.
type Limiter struct {
	mu     sync.Mutex
	queues []permitQueue // by database
}

type permitQueue struct {
	granted        int
	bytes          int64 // of the granted permits
	requested, due []*Permit
}

const (
	// MaxDue limits the due checkpoints per database.
	MaxDue = 4
	// MaxWrites limits all checkpoints per database, including requested ones. The remaining
	// connections are left for reads.
	MaxWrites = 8
	// MaxBytes limits the memory of the checkpoints per database, which are copies of customers. The
	// last one may exceed it.
	MaxBytes = 32 << 20
)

// Permit allows a shard to write one checkpoint.
type Permit struct {
	// Shard is the shard that writes. Shard s is in database s mod databases.
	Shard int
	// Requested is set if a caller waits for the checkpoint. Only the limiter changes it once the
	// permit is acquired.
	Requested bool
	// Bytes is the estimated size of the checkpoint.
	Bytes int64
	// Notify is called once if the permit is granted later than it is requested. It must not block.
	Notify func()

	granted bool // guarded by the limiter's lock
}

// New returns a limiter for a number of databases.
func New(databases int) *Limiter {
	return &Limiter{queues: make([]permitQueue, max(databases, 1))}
}

// Acquire reports whether the permit is granted at once; otherwise it is queued.
func (l *Limiter) Acquire(p *Permit) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := &l.queues[p.Shard%len(l.queues)]
	if p.Requested {
		q.requested = append(q.requested, p)
	} else {
		q.due = append(q.due, p)
	}
	return q.grant(p)
}

// Expedite turns a queued permit for a due checkpoint into a requested one, and reports whether it
// is granted at once.
func (l *Limiter) Expedite(p *Permit) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.granted || p.Requested {
		return false
	}
	q := &l.queues[p.Shard%len(l.queues)]
	p.Requested = true
	q.due = removePermit(q.due, p)
	q.requested = append(q.requested, p)
	return q.grant(p)
}

// Release returns a granted permit or withdraws a queued one. It ignores nil.
func (l *Limiter) Release(p *Permit) {
	if p == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	q := &l.queues[p.Shard%len(l.queues)]
	if !p.granted {
		q.requested, q.due = removePermit(q.requested, p), removePermit(q.due, p)
		return
	}
	q.granted--
	q.bytes -= p.Bytes
	q.grant(nil)
}

// grant grants all permits that the limits allow, and reports whether the caller's is one of them.
func (q *permitQueue) grant(caller *Permit) (granted bool) {
	for {
		var from *[]*Permit
		switch {
		case q.bytes >= MaxBytes:
			return granted
		case len(q.requested) > 0 && q.granted < MaxWrites:
			from = &q.requested
		case len(q.due) > 0 && q.granted < MaxDue:
			from = &q.due
		default:
			return granted
		}
		p := (*from)[0]
		*from = slices.Delete(*from, 0, 1)
		p.granted = true
		q.granted++
		q.bytes += p.Bytes
		if p == caller {
			granted = true
		} else {
			p.Notify()
		}
	}
}

func removePermit(queue []*Permit, p *Permit) []*Permit {
	return slices.DeleteFunc(queue, func(o *Permit) bool { return o == p })
}
