package resync

import (
	"context"
	"log/slog"
	"time"

	"github.com/cenkalti/backoff/v5"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
	"footfall/store"
)

// Config is what a resynchronisation needs from the rest of the node. The zero value is valid.
type Config struct {
	// Witness makes shards note their transitions in the log: see [Witness]. Set it if the store can
	// go back in time while a node keeps the log.
	Witness bool
	// Destinations are the names of the configured destinations.
	Destinations []string
	// Listed reports whether a destination keeps a list of an audience. nil means that none does.
	Listed func(audience string) bool
	// History is nil without a warehouse.
	History History
}

// History calls each with the transitions of a shard that lead to the last memberships in the
// warehouse, as far as their sequences are above after. The transitions of one customer and
// audience are in order. each may change them.
type History func(ctx context.Context, shard int, after uint64, each func(*footfallv1.Transition) error) error

// Restorer copies transitions from the warehouse to the store, where the shard applies them as it
// does after a crash.
type Restorer struct {
	History History
	Health  *health.Monitor
	Store   store.TransitionStore
	Logger  *slog.Logger
	Shard   int
	Epoch   uint64
	// Last is the sequence of the store's last transition. The copies get the following ones.
	Last uint64
}

const (
	// restoreBatchSize is how many transitions are written at once.
	restoreBatchSize = 2000
	// maxRestoreBackoff bounds the time between two attempts.
	maxRestoreBackoff = 30 * time.Second
)

// Run copies the transitions that a resynchronisation lacks. It retries until ctx ends, because
// deciding without them would permanently lose the times of the memberships.
func (r *Restorer) Run(ctx context.Context, state *footfallv1.Resync) error {
	if r.History == nil || !state.GetRestoring() {
		return nil
	}
	const what = "audiences wait, because their members cannot be restored from the warehouse"
	delays := &backoff.ExponentialBackOff{InitialInterval: time.Second, Multiplier: 2, MaxInterval: maxRestoreBackoff}
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		err := r.copyAfter(ctx, state.GetKnown())
		if messages.IsFenced(err) || err != nil && ctx.Err() != nil {
			return struct{}{}, backoff.Permanent(err)
		}
		if r.Health.Report(ctx, health.Audiences, what, err); err != nil {
			r.Logger.Error(what, "error", err)
		}
		return struct{}{}, err
	}, backoff.WithBackOff(delays), backoff.WithMaxElapsedTime(0))
	return err
}

// copyAfter makes one attempt. It continues behind the rows of earlier ones, since applying a
// customer's transitions twice does no harm.
func (r *Restorer) copyAfter(ctx context.Context, known uint64) error {
	var rows []messages.TransitionRow
	write := func() error {
		if len(rows) == 0 {
			return nil
		}
		err := r.Store.AppendTransitions(ctx, []messages.ShardTransitions{{Shard: r.Shard, Epoch: r.Epoch, Rows: rows}})[0]
		rows = nil
		return err
	}
	err := r.History(ctx, r.Shard, known, func(t *footfallv1.Transition) error {
		if t.GetRouting() == nil {
			t.Routing = &footfallv1.TransitionRouting{}
		}
		r.Last++
		t.Sequence, t.Routing.Restored = r.Last, true
		body, err := t.MarshalVT()
		if rows = append(rows, messages.TransitionRow{Seq: r.Last, Body: body}); err != nil || len(rows) < restoreBatchSize {
			return err
		}
		return write()
	})
	if err != nil {
		return err
	}
	return write()
}
