package delivery

import (
	"slices"
	"sync"
	"time"
)

// batcher joins the attempts of all workers of a destination into calls. One attempt at a time is
// the leader: it waits until a call is allowed, and then takes others along. So batches fill up
// while the limits delay them. A worker submits one transition of a customer at a time, which keeps
// each customer's order.
type batcher struct {
	d *destination
	// wait is how long an attempt waits for a batch to fill up.
	wait   time.Duration
	leader chan struct{}
	// grown wakes the leader after an attempt was queued.
	grown chan struct{}

	mu    sync.Mutex
	queue []*attempt
}

func newBatcher(d *destination, wait time.Duration) *batcher {
	return &batcher{d: d, wait: wait, leader: make(chan struct{}, 1), grown: make(chan struct{}, 1)}
}

// submit returns when an attempt has its result, or its context has ended and no call has it.
func (b *batcher) submit(a *attempt) {
	due := time.After(b.wait)
	a.done = make(chan struct{})
	b.mu.Lock()
	b.queue = append(b.queue, a)
	b.mu.Unlock()
	select {
	case b.grown <- struct{}{}:
	default:
	}
	if acquire(a.ctx, b.leader) {
		b.lead(a, due)
	}
	if !b.withdraw(a) {
		<-a.done
	}
}

// lead makes a call with an attempt and the queued ones that fit it, unless another call has taken
// it. It passes the lead on before the call begins.
func (b *batcher) lead(a *attempt, due <-chan time.Time) {
	resign := sync.OnceFunc(func() { <-b.leader })
	defer resign()
	if !b.awaitBatch(a, due) {
		return
	}
	var taken []*attempt
	b.d.call(a.ctx, func() []*attempt {
		defer resign()
		taken = b.take(a)
		return taken
	})
	for _, other := range taken {
		close(other.done)
	}
}

// awaitBatch waits until the queue can fill a batch, or an attempt is due. It returns false if the
// attempt needs no call.
func (b *batcher) awaitBatch(a *attempt, due <-chan time.Time) bool {
	for {
		b.mu.Lock()
		taken, full := a.taken, len(b.queue) >= a.maxBatch
		b.mu.Unlock()
		if taken || full {
			return !taken
		}
		select {
		case <-b.grown:
		case <-due:
			return true
		case <-a.ctx.Done():
			return false
		}
	}
}

// take removes an attempt from the queue, together with the oldest ones that fit into its call.
func (b *batcher) take(first *attempt) []*attempt {
	b.mu.Lock()
	defer b.mu.Unlock()
	first.taken = true
	taken := []*attempt{first}
	oneChange := tools[b.d.Tool].keepsList // it either adds or removes
	b.queue = slices.DeleteFunc(b.queue, func(a *attempt) bool {
		fits := a.maxBatch == first.maxBatch && (!oneChange || isEntry(a.stored) == isEntry(first.stored))
		if fits && !a.taken && len(taken) < first.maxBatch && a.ctx.Err() == nil {
			a.taken, taken = true, append(taken, a)
		}
		return a.taken
	})
	return taken
}

// withdraw removes an attempt from the queue. It returns false if a call has taken it.
func (b *batcher) withdraw(a *attempt) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !a.taken {
		b.queue = slices.DeleteFunc(b.queue, func(other *attempt) bool { return other == a })
	}
	return !a.taken
}
