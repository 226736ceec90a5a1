package actors

import (
	"sync"
	"time"

	"footfall/messages"
)

// committer writes the transitions of all shards of a node that share a database in one
// transaction, at most once per commitInterval. Its queue is bounded because each shard has one
// commit in flight.
type committer struct {
	host *Host

	mu      sync.Mutex // guards the fields below
	waiting []pendingCommit
	running bool
	last    time.Time
}

// pendingCommit has new transitions of a shard.
type pendingCommit struct {
	rows messages.ShardTransitions
	// done is called with the result. It must not block.
	done func(error)
}

const commitInterval = 50 * time.Millisecond

func (h *Host) committerOf(shard int) *committer { return &h.committers[shard%len(h.committers)] }

func (c *committer) add(one pendingCommit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, one)
	if !c.running {
		c.running = true
		c.host.commits.Go(c.run)
	}
}

// run writes batches until the queue is empty.
func (c *committer) run() {
	now := c.host.cfg.Now
	for {
		if early := commitInterval - now().Sub(c.last); early > 0 && early <= commitInterval {
			select {
			case <-time.After(early):
			case <-c.host.ctx.Done():
			}
		}
		c.mu.Lock()
		all := c.waiting
		c.waiting = nil
		c.running = len(all) > 0
		c.mu.Unlock()
		if len(all) == 0 {
			return
		}
		c.last = now()
		batches := make([]messages.ShardTransitions, len(all))
		for i := range all {
			batches[i] = all[i].rows
		}
		errs := c.host.store.AppendTransitions(c.host.ctx, batches)
		c.host.cfg.Metrics.observeCommit(now().Sub(c.last))
		for i := range all {
			all[i].done(errs[i])
		}
	}
}
