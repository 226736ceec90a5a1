package residents

// Queue is a first-in, first-out queue of slots. The zero value is empty.
type Queue struct {
	entries []Queued
	head    int
	popped  uint64
}

// Queued is an entry of a [Queue]. Its slot may have been freed or reused since.
type Queued struct {
	Slot uint32
	// Since is when the customer began to wait, in milliseconds since any start.
	Since uint32
}

// maxIdleEntries is the capacity that an empty queue keeps.
const maxIdleEntries = 4096

// Push appends an entry.
func (q *Queue) Push(slot, since uint32) { q.entries = append(q.entries, Queued{slot, since}) }

// Pop removes and returns the first entry. The queue must not be empty.
func (q *Queue) Pop() Queued {
	first := q.entries[q.head]
	q.head++
	q.popped++
	switch {
	case q.Len() == 0 && cap(q.entries) > maxIdleEntries:
		q.entries, q.head = nil, 0
	case q.head >= q.Len():
		q.entries, q.head = q.entries[:copy(q.entries, q.Entries())], 0
	}
	return first
}

// Len returns the number of entries.
func (q *Queue) Len() int { return len(q.entries) - q.head }

// Entries returns the entries, oldest first. They are valid until the queue changes.
func (q *Queue) Entries() []Queued { return q.entries[q.head:] }

// Pushed returns how many entries were ever appended.
func (q *Queue) Pushed() uint64 { return q.popped + uint64(q.Len()) }

// Popped returns how many entries were ever removed.
func (q *Queue) Popped() uint64 { return q.popped }

// Age returns how many milliseconds the first entry has waited at a time; 0 for an empty queue.
func (q *Queue) Age(now uint32) uint32 {
	if q.Len() == 0 {
		return 0
	}
	return now - q.entries[q.head].Since
}

// TakeUnscored removes up to limit customers from a queue, and changes their flag Unscored to
// Scoring. It drops the entries of other customers, and of those whose LiveChange is not live.
func (r *Table) TakeUnscored(q *Queue, limit int, live bool) []Queued {
	out := make([]Queued, 0, min(q.Len(), limit))
	for q.Len() > 0 && len(out) < limit {
		next := q.Pop()
		if !r.InUse(next.Slot) {
			continue
		}
		if c := r.At(next.Slot); c.Has(Unscored) && !c.Has(Scoring) && c.LiveChange() == live {
			c.Unset(Unscored)
			c.SetLiveChange(false)
			c.Set(Scoring)
			out = append(out, next)
		}
	}
	return out
}
