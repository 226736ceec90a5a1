package node

import (
	"context"
	"errors"
	"io"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/backup"
	"footfall/store/storage"
)

// backups implements api.Backups.
type backups struct {
	node    *Node
	version string
	// running is held during a backup.
	running sync.Mutex
}

// Write implements api.Backups.
func (b *backups) Write(ctx context.Context, out io.Writer, progress func(done, total int64)) error {
	if cfg := b.node.cfg; cfg.LogDir == "" || cfg.StoreDir == "" {
		return status.Error(codes.FailedPrecondition, backup.ErrNotLocal.Error())
	}
	if !b.running.TryLock() {
		return status.Error(codes.Aborted, "another backup is running: wait until it has ended")
	}
	defer b.running.Unlock()
	snapshot, err := b.take(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(snapshot.Write(ctx, out, progress), snapshot.Close()); err != nil {
		return err
	}
	b.node.logger.Info("backup sent", "bytes", snapshot.Bytes)
	return nil
}

// take takes a snapshot while the warehouse is not written and the log is not trimmed. Events are
// accepted and folded meanwhile.
func (b *backups) take(ctx context.Context) (*backup.Snapshot, error) {
	n := b.node
	if n.warehouse != nil {
		release, err := n.warehouse.Hold(ctx)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	select {
	case n.trimPermit <- struct{}{}:
		defer func() { <-n.trimPermit }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	h := backup.Header{Identity: storage.Identity(n.cfg.Shards, n.cfg.Location, n.cfg.Currency), Created: n.now().UTC(), By: b.version}
	return backup.Take(ctx, h, n.storage, n.files)
}
