package api

import (
	"context"
	"time"

	"footfall/messages/footfallv1"
)

// Unsharded is the queue of events that were published without a shard. *broker.Broker implements
// it.
type Unsharded interface {
	// Flush returns once all currently queued events are in the logs of their shards.
	Flush(ctx context.Context) error
	// Backlog returns the number of queued messages, the age of the oldest, and whether this node
	// moves them.
	Backlog() (waiting int, oldest time.Duration, active bool)
}

// localUnsharded describes the queue as this node sees it; nil without one.
func (s *Admin) localUnsharded() *footfallv1.UnshardedQueue {
	if s.unsharded == nil {
		return nil
	}
	waiting, oldest, active := s.unsharded.Backlog()
	out := &footfallv1.UnshardedQueue{Waiting: uint64(waiting), OldestSeconds: oldest.Seconds()}
	if active {
		out.Member = s.id.Name
	}
	return out
}
