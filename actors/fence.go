package actors

import (
	"context"
	"errors"
	"time"

	"footfall/messages"
)

// fenceInterval is how often an active shard checks that the store still has its writes.
const fenceInterval = 5 * time.Second

// watchFence fails a shard whose writes the store has lost, so that it reloads and replays its log.
// A busy shard notices the loss at its next call. An idle one would leave the older state in the
// store indefinitely, including customers that were erased since.
func (s *shard) watchFence(ctx context.Context, t *term, epoch uint64) {
	ticker := time.NewTicker(fenceInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		err := s.host.store.CheckFence(ctx, s.id, epoch)
		if _, regressed := errors.AsType[*messages.StoreRegressedError](err); regressed {
			s.send(storeRegressed{inTerm{t}, err})
			return
		}
	}
}
