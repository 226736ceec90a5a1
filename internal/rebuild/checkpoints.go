package rebuild

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"footfall/actors/fold"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// CopyCheckpoints copies the customers of the old store, byte for byte, with their scores and
// audiences. It needs no warehouse, but keeps shards and fold version, and the new warehouse starts
// empty. Each new log begins with a clock record, which a base snapshot follows; then come the
// messages that the old log has after the checkpoint. It continues an interrupted copy.
func CopyCheckpoints(ctx context.Context, o Options) (*Result, error) {
	r := newRebuild(o)
	inputs := sha256.New()
	metas := make([]*footfallv1.CheckpointMeta, o.To.Identity.Shards)
	for shard := range metas {
		meta, _, err := loadMeta(ctx, o.From.Store, shard)
		if err != nil {
			return nil, fmt.Errorf("--old-store: shard %d: %w", shard, err)
		}
		metas[shard] = meta
		fmt.Fprintln(inputs, meta.GetNextOffset(), meta.GetSum())
	}
	if !slices.ContainsFunc(metas, func(m *footfallv1.CheckpointMeta) bool { return m != nil }) {
		return nil, errors.New("--old-store has no checkpoints: check its URL")
	}
	source := ""
	if o.From.Log != nil {
		source = o.From.Log.UUID()
	}
	fresh, err := r.freshState(ctx, source, inputs, len(metas))
	if err != nil {
		return nil, err
	}
	return r.run(ctx, fresh,
		func(ctx context.Context) error { return r.copyLog(ctx, metas) },
		func(ctx context.Context) error { return r.copyShards(ctx, metas) },
		r.compareStores)
}

// firstControl returns the first record of a shard's new log. It changes nothing.
func firstControl(meta *footfallv1.CheckpointMeta) *footfallv1.Control {
	mode := cmp.Or(meta.GetClock(), footfallv1.ClockMode_CLOCK_MODE_WALL)
	return &footfallv1.Control{Kind: &footfallv1.Control_Clock{Clock: &footfallv1.ClockChange{Mode: mode}}}
}

// copyLog writes the new logs, and notes what is lost.
func (r *rebuild) copyLog(ctx context.Context, metas []*footfallv1.CheckpointMeta) error {
	w, err := newLogWriter(ctx, r.To.Log, len(metas), r.Now)
	if err != nil {
		return err
	}
	r.Result = Result{Shards: len(metas)}
	for shard, meta := range metas {
		w.addControl(shard, firstControl(meta))
		at := messages.LogPosition{Next: meta.GetNextOffset(), Sum: meta.GetSum()}
		loss, err := r.readRest(ctx, shard, at, completeBefore(time.UnixMilli(meta.GetLastAccepted())), func(rec *messages.Record) error {
			var c footfallv1.Control
			if rec.Type == messages.ControlRecord && (rec.Time == 0 || c.UnmarshalVT(rec.Body) == nil && (c.GetEpoch() != nil || c.GetDecided() != nil)) {
				return nil // it is about the old broker or the old store
			}
			w.add(shard, messages.Record{Type: rec.Type, FromNode: rec.FromNode, MessageID: rec.MessageID, Time: rec.Time, Body: slices.Clone(rec.Body)})
			return w.flushIfFull()
		})
		if err != nil {
			return err
		}
		r.Result.addLoss(loss)
	}
	if err := w.end(fold.Timeline{}); err != nil {
		return err
	}
	return r.restoreCopies(ctx, len(metas), nil)
}

func (r *rebuild) copyShards(ctx context.Context, metas []*footfallv1.CheckpointMeta) error {
	update := r.Progress("copy the shards", int64(len(metas)))
	for shard, meta := range metas {
		if err := copyShard(ctx, r.From.Store, r.To.Store, shard, meta); err != nil {
			return fmt.Errorf("shard %d: %w", shard, err)
		}
		update(int64(shard + 1))
	}
	return nil
}

// compareStores fails if the new store has other sums than the old one.
func (r *rebuild) compareStores(ctx context.Context) error {
	have, want := &r.Result, Result{Shards: r.Result.Shards}
	update := r.Progress("check", -1)
	if err := addUp(ctx, r.From.Store, &want, func() { update(want.Orders) }); err != nil {
		return err
	}
	if err := addUp(ctx, r.To.Store, have, func() { update(want.Orders + have.Orders) }); err != nil {
		return err
	}
	if have.Customers != want.Customers || have.Orders != want.Orders || have.Spend != want.Spend {
		return fmt.Errorf("the target has %d customers and %d orders, but the old store has %d and %d: stop the old nodes, and %s",
			have.Customers, have.Orders, want.Customers, want.Orders, startAgain)
	}
	have.Notes = append(have.Notes, "Reports and histories start anew: only a rebuild with --from has the earlier events.")
	return nil
}

// copyShard copies a shard, unless it has its base snapshot. meta may be nil.
func copyShard(ctx context.Context, from, to store.CheckpointStore, shard int, meta *footfallv1.CheckpointMeta) error {
	if _, base, err := to.Base(ctx, shard); err != nil || base != nil {
		return err
	}
	_, oldEpoch, err := from.Owner(ctx, shard)
	if err != nil {
		return err
	}
	epoch, err := to.Acquire(ctx, shard, owner)
	if err != nil {
		return err
	}
	c := &messages.Checkpoint{Shard: shard, Epoch: epoch, Meta: &footfallv1.CheckpointMeta{}}
	err = eachCustomers(ctx, from, shard, func(chunk []messages.CustomerRecord) (err error) {
		c.Customers = make([]messages.CustomerRecord, len(chunk))
		for i := range chunk {
			if c.Customers[i], err = fold.Rebased(chunk[i]); err != nil {
				return err
			}
		}
		return to.Checkpoint(ctx, c)
	})
	if err != nil {
		return err
	}
	err = eachTransitions(ctx, from, shard, 0, func(rows []messages.TransitionRow) error {
		return errors.Join(to.AppendTransitions(ctx, []messages.ShardTransitions{{Shard: shard, Epoch: epoch, Rows: rows}})...)
	})
	if err != nil {
		return err
	}
	if oldEpoch > 0 {
		deliveries, err := from.Deliveries(ctx, shard, oldEpoch)
		if err == nil && len(deliveries) > 0 {
			err = errors.Join(to.AppendTransitions(ctx, []messages.ShardTransitions{{Shard: shard, Epoch: epoch, Deliveries: deliveries}})...)
		}
		if err != nil {
			return err
		}
	}
	first := firstControl(meta)
	at := messages.LogPosition{Next: 1, Sum: messages.RecordSum(messages.ControlRecord, encodeControl(first))}
	c.Customers, c.Meta = nil, fold.RebasedMeta(cmp.Or(meta, &footfallv1.CheckpointMeta{Clock: first.GetClock().GetMode()}), at)
	if err := to.Checkpoint(ctx, c); err != nil {
		return err
	}
	return to.SnapshotBase(ctx, shard, epoch)
}
