package actors

import (
	"context"

	"footfall/messages"
	"footfall/store"
)

// Prepare prepares for taking over a shard whose owner is about to release it: it opens the log for
// appends and attaches a reader at the position of the owner's last checkpoint. It does not take
// ownership; Acquire verifies the position again. If the shard is not acquired after all, Forget
// closes the reader.
func (h *Host) Prepare(ctx context.Context, shard int, at messages.LogPosition) error {
	s := h.shards[shard]
	if p, ok := h.log.(interface {
		Prepare(ctx context.Context, shard int) error
	}); ok {
		if err := p.Prepare(ctx, shard); err != nil {
			return err
		}
	}
	r, err := h.log.Open(ctx, shard, at)
	if err != nil {
		return err
	}
	return s.standby.Put(r, at)
}

// Forget closes the reader of Prepare, unless Acquire has taken it.
func (h *Host) Forget(shard int) { h.shards[shard].standby.Drop() }

// Checkpointed returns the log position of the last checkpoint of a shard that runs here.
func (h *Host) Checkpointed(shard int) messages.LogPosition {
	return h.shards[shard].loadStatus().Checkpointed
}

// openReader returns a reader at a log position: the prepared one if possible, else a new one.
func (s *shard) openReader(ctx context.Context, at messages.LogPosition) (store.Reader, error) {
	if r := s.standby.Take(ctx, at); r != nil {
		return r, nil
	}
	return s.host.log.Open(ctx, s.id, at)
}
