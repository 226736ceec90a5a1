package actors

import (
	"context"
	"math"

	"footfall/actors/logscan"
	"footfall/messages"
)

// The methods in this file read the log and the store instead of asking a shard. See package
// logscan.

// Verify writes a checkpoint of a shard, replays its log, and compares every folded byte. The shard
// keeps running. If it is drained meanwhile, Verify returns a *NotActiveError.
func (h *Host) Verify(ctx context.Context, shard int) (*logscan.Verification, error) {
	defer h.scanner.BlockTrim(shard)()
	s, reply := h.shards[shard], make(chan pinnedCheckpoint, 1)
	s.send(pinCheckpoint{reply: reply})
	select {
	case checkpoint := <-reply:
		if checkpoint.err != nil {
			return nil, checkpoint.err
		}
		defer checkpoint.release()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(checkpoint.owned, cancel)()
		v, err := logscan.Verify(ctx, h.cfg.foldConfig(), shard, checkpoint.epoch, h.log, h.store)
		if checkpoint.owned.Err() != nil {
			return nil, &NotActiveError{Shard: shard, State: messages.ShardDraining}
		}
		return v, err
	case <-ctx.Done():
		go func() {
			if checkpoint := <-reply; checkpoint.release != nil {
				checkpoint.release()
			}
		}()
		return nil, ctx.Err()
	}
}

// History calls each with the newest events of a customer. See [logscan.Scanner.History].
func (h *Host) History(ctx context.Context, customerID string, limit int, each func(logscan.HistoryEntry) error) (truncated bool, err error) {
	return h.scanner.History(ctx, customerID, h.shardOf(customerID).loadStatus().Next, limit, each)
}

// Stored counts the data of customers in logs and base snapshots. See [logscan.Scanner.Stored].
func (h *Host) Stored(ctx context.Context, ids []string) (logscan.Stored, error) {
	return h.scanner.Stored(ctx, ids)
}

// ReadFolded calls each with a shard's events and their outcomes, up to its last checkpoint. It
// requires Config.KeepOutcomes. See [logscan.Scanner.ReadFolded].
func (h *Host) ReadFolded(ctx context.Context, shard int, epoch uint64, from messages.LogPosition, limit int, each func(*logscan.Event) error) (next messages.LogPosition, err error) {
	return h.scanner.ReadFolded(ctx, shard, epoch, from, h.Checkpointed(shard), limit, each)
}

// ReadCustomerEvents calls each with the events of some customers. If the shard is active on this
// node, it writes a checkpoint first, so that no event is missing. See
// [logscan.Scanner.ReadCustomerEvents].
func (h *Host) ReadCustomerEvents(ctx context.Context, shard int, from messages.LogPosition, customers map[string]bool, each func(*logscan.Event) error) error {
	owned := h.shards[shard].loadStatus().State == messages.ShardActive
	if owned {
		if err := h.CheckpointShard(ctx, shard); err != nil {
			return err
		}
	}
	return h.scanner.ReadCustomerEvents(ctx, shard, owned, from, customers, each)
}

// DropFolded returns the changes that delete the outcomes before a log position. See
// [logscan.Scanner.DropFolded].
func (h *Host) DropFolded(ctx context.Context, shard int, epoch uint64, before messages.LogPosition) ([]messages.ShardValue, error) {
	return h.scanner.DropFolded(ctx, shard, epoch, before)
}

// FirstNeededOffset returns the first log offset that ReadFolded still needs. The log must not be
// trimmed past it.
func (h *Host) FirstNeededOffset(ctx context.Context, shard int, epoch uint64) (uint64, error) {
	if !h.cfg.KeepOutcomes {
		return math.MaxUint64, nil
	}
	return h.scanner.FirstNeededOffset(ctx, shard, epoch)
}

// Trim calls trim unless a shard's log is being replayed. See [logscan.Scanner.Trim].
func (h *Host) Trim(shard int, trim func() error) (trimmed bool, err error) {
	return h.scanner.Trim(shard, trim)
}
