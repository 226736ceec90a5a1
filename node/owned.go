package node

import (
	"context"
	"errors"
	"strconv"
	"time"

	"footfall/messages/health"
	"footfall/store"
)

// retentionInterval is how often the log of a shard is trimmed. A broker trims by itself; there it
// is how often the shard's checkpoint is compared with the start of the log.
const retentionInterval = time.Minute

// runRetention trims the log of a shard while this node owns it. Only one shard trims at a time,
// since a new base snapshot copies all customers of a shard.
func (n *Node) runRetention(ctx context.Context, shard int, epoch uint64) {
	defer n.metrics.headroom.DeleteLabelValues(strconv.Itoa(shard))
	t := time.NewTicker(retentionInterval)
	defer t.Stop()
	for {
		select {
		case n.trimPermit <- struct{}{}:
			n.trimLog(ctx, shard, epoch)
			<-n.trimPermit
		case <-ctx.Done():
			return
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

// trimLog trims the log of a shard once. It skips a shard whose log is being replayed.
func (n *Node) trimLog(ctx context.Context, shard int, epoch uint64) {
	n.watchHeadroom(ctx, shard)
	if n.host.Checkpointed(shard).Next == 0 {
		return // the shard needs all of its log
	}
	var count uint64
	_, err := n.host.Trim(shard, func() error {
		unread, err := n.host.FirstNeededOffset(ctx, shard, epoch)
		if err != nil {
			return err
		}
		count, err = n.storage.Retain(ctx, shard, epoch, unread, store.Retention{MaxAge: n.cfg.LogAge, MaxBytes: n.cfg.LogSize}, n.now())
		return err
	})
	if errors.Is(err, context.Canceled) {
		return
	}
	n.health.Report(ctx, health.Retention, "the log cannot be trimmed", err)
	n.metrics.trimmed.Add(float64(count))
	n.metrics.retained.Set(float64(n.now().UnixMilli()) / 1e3)
	switch {
	case err != nil:
		n.metrics.trimErrors.Inc()
		n.logger.Error("the log could not be trimmed", "shard", shard, "error", err)
	case count > 0:
		n.logger.Info("log trimmed", "shard", shard, "messages", count)
	}
}

// watchHeadroom measures how far a shard's checkpoint is from the start of its log. It warns if the
// checkpoint is in the oldest quarter of the log, since a broker trims an eighth at a time and
// could soon trim past it.
func (n *Node) watchHeadroom(ctx context.Context, shard int) {
	first, next, err := n.storage.Log.Bounds(ctx, shard)
	if err != nil {
		return // readers of the log report it
	}
	checkpointed := n.host.Checkpointed(shard).Next
	headroom := max(first, checkpointed) - first
	n.metrics.headroom.WithLabelValues(strconv.Itoa(shard)).Set(float64(headroom))
	if first > 0 && checkpointed < next && headroom < (next-first)/4 {
		n.logger.Warn("the log is about to be trimmed past the last checkpoint: raise log.retention, or give the shard more time",
			"shard", shard, "headroom_messages", headroom, "behind_messages", next-checkpointed)
	}
}
