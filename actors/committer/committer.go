// Package committer writes the transitions of a node's shards together, so that they share a
// transaction and a sync.
package committer

import (
	"context"
	"sync"
	"time"

	"footfall/messages"
)

// Interval is the minimum time between the starts of two writes.
const Interval = 50 * time.Millisecond

// Committer writes the transitions of all shards that share a database, at most once per
// [Interval]. Its queue is bounded because each shard has one commit in flight. It is safe for
// concurrent use once Write and Now are set.
type Committer struct {
	// Write stores the batches in one transaction, and returns an error for each.
	Write func(context.Context, []messages.ShardTransitions) []error
	Now   func() time.Time

	writer sync.WaitGroup
	last   time.Time // belongs to the writer

	mu      sync.Mutex // guards the fields below
	batches []messages.ShardTransitions
	done    []func(error)
	running bool
}

// Add queues the transitions of a shard. done is called with the result, and must not block. All
// calls must pass the same ctx.
func (c *Committer) Add(ctx context.Context, batch messages.ShardTransitions, done func(error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.batches, c.done = append(c.batches, batch), append(c.done, done)
	if !c.running {
		c.running = true
		c.writer.Go(func() { c.run(ctx) })
	}
}

// Wait returns once the queue is empty. Add must not be called meanwhile.
func (c *Committer) Wait() { c.writer.Wait() }

// run writes batches until the queue is empty.
func (c *Committer) run(ctx context.Context) {
	for {
		if early := Interval - c.Now().Sub(c.last); early > 0 && early <= Interval {
			select {
			case <-time.After(early):
			case <-ctx.Done():
			}
		}
		c.mu.Lock()
		batches, done := c.batches, c.done
		c.batches, c.done, c.running = nil, nil, len(batches) > 0
		c.mu.Unlock()
		if len(batches) == 0 {
			return
		}
		c.last = c.Now()
		for i, err := range c.Write(ctx, batches) {
			done[i](err)
		}
	}
}
