package broker

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
)

// relayBackoff is the backoff after a failure to move dead letters.
const relayBackoff = time.Second

// ShardDeadLetters are the dead letters in a store, by shard.
type ShardDeadLetters interface {
	// ProcessShard calls do with the dead letters of a shard, oldest first, and removes each for
	// which do returns messages.RemoveDeadLetter.
	ProcessShard(ctx context.Context, shard int, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error
}

// DeadLetterRelay moves the dead letters of shards from the store to the queue, where operators
// find all dead letters of the cluster. A checkpoint writes them to the store. The relay removes a
// dead letter there only after the broker has confirmed it. So a crash may duplicate it, with the
// same ID, and never loses it.
type DeadLetterRelay struct {
	Store ShardDeadLetters
	Queue interface {
		// Put returns once the queue has stored the dead letters.
		Put(ctx context.Context, deadLetters ...*footfallv1.DeadLetter) error
	}
	// Written returns a channel that receives a value after a checkpoint has written dead letters
	// of a shard. It must have a buffer, so that none is missed while the relay works.
	Written func(shard int) <-chan struct{}
	Logger  *slog.Logger
	// Moved counts moved dead letters; it may be nil.
	Moved prometheus.Counter
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
}

// DeadLetterRelay returns a relay from a store to the queue. written is [DeadLetterRelay.Written].
func (b *Broker) DeadLetterRelay(store ShardDeadLetters, written func(shard int) <-chan struct{}) *DeadLetterRelay {
	return &DeadLetterRelay{Store: store, Queue: b.queue, Written: written, Logger: b.logger, Moved: b.moved}
}

// Run moves the dead letters of one shard until ctx ends: first the ones that are in the store
// already, then new ones. The owner of the shard runs it from the moment the shard is active, and
// waits for its end before it releases the shard.
func (r *DeadLetterRelay) Run(ctx context.Context, shard int, epoch uint64) {
	logger := r.Logger.With("shard", shard, "epoch", epoch)
	written := r.Written(shard)
	for failed := false; ; {
		err := r.move(ctx, shard)
		if ctx.Err() != nil {
			return
		}
		r.Health.Report(ctx, health.DeadLetters, "dead letters cannot be moved to the queue", err)
		next, retry := written, (<-chan time.Time)(nil)
		if err != nil {
			next, retry = nil, time.After(relayBackoff)
			if !failed {
				logger.Warn("dead letters stay in the store until they can be moved to the queue", "error", err)
			}
		}
		failed = err != nil
		select {
		case <-next:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// move moves all dead letters that are in the store now.
func (r *DeadLetterRelay) move(ctx context.Context, shard int) error {
	return r.Store.ProcessShard(ctx, shard, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		if err := r.Queue.Put(ctx, l); err != nil {
			return messages.StopProcessing, err
		}
		if r.Moved != nil {
			r.Moved.Inc()
		}
		return messages.RemoveDeadLetter, nil
	})
}
