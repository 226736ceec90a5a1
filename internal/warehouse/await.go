package warehouse

import (
	"context"
	"fmt"

	"footfall/actors"
)

// AwaitWritten returns once a manifest covers the events that a shard of this node has accepted.
// Unlike [Writer.Freshen] it writes only that shard's group, and fails unless it succeeds. It makes
// one attempt, also if the group waits for a retry.
func (w *Writer) AwaitWritten(ctx context.Context, shard int) error {
	if err := w.Shards.WaitShardIdle(ctx, shard, false); err != nil {
		return err
	}
	st := w.Shards.ShardStatus(shard)
	end := st.Next
	if st.Checkpointed.Next < end {
		if err := w.Shards.CheckpointShard(ctx, shard); err != nil {
			return err
		}
	}
	for asked := (attempt{}); ; sleep(ctx, flushPollInterval) {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("shard %d is still being written: %w", shard, err)
		}
		if st := w.Shards.ShardStatus(shard); !w.isStarting(shard) {
			return &actors.NotActiveError{Shard: shard, State: st.State}
		}
		if done, err := w.requestRound(shard, end, &asked); done || err != nil {
			return err
		}
	}
}

// attempt is the group that a caller waits for, and its number of failures before.
type attempt struct {
	group    *group
	failures uint64
}

// requestRound reports whether a shard is written up to an offset, and otherwise wakes its group.
// It fails if the group has failed since the first call.
func (w *Writer) requestRound(shard int, end uint64, asked *attempt) (done bool, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	g := w.groups[w.firstShard(shard)]
	switch {
	case g == nil:
		return false, nil
	case g.loaded && g.positions[shard].Log.Next >= end:
		return true, nil
	case asked.group != g:
		*asked = attempt{g, g.failures}
	case asked.failures != g.failures:
		return false, g.failure
	}
	if !g.isFlushing() {
		g.requestFlush()
	}
	return false, nil
}

// Hold keeps the writer from changing the warehouse, and from deleting in the store what it has
// written, until release is called. It waits for the rounds in progress.
func (w *Writer) Hold(ctx context.Context) (release func(), err error) {
	if err := w.writing.Acquire(ctx, parallelFlushes); err != nil {
		return nil, err
	}
	return func() { w.writing.Release(parallelFlushes) }, nil
}
