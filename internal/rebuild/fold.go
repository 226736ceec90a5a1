package rebuild

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/actors"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// relayHops is above the number of relays that follow each other after an early identify event.
const relayHops = 4

// fold runs the shards and the warehouse's writer as a node does, but without models and audiences.
// Both continue from their checkpoints.
func (r *rebuild) fold(ctx context.Context) (err error) {
	to := &r.To
	host, err := actors.NewHost(actors.Config{
		Node: owner, Shards: to.Identity.Shards, Location: r.location, Currency: to.Identity.Currency,
		MemoryBudget: r.Memory, KeepOutcomes: true, Now: r.Now,
	}, to.Log, to.Store, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, host.Stop(ctx)) }()
	if err := r.start(ctx, host); err != nil {
		return err
	}
	for hop := range relayHops + 1 {
		if hop == relayHops {
			err = host.Checkpoint(ctx) // the status has it after the next call
		}
		if err = errors.Join(err, host.WaitIdle(ctx, false)); err != nil {
			return err
		}
	}
	writer := warehouse.NewWriter(warehouse.Options{
		Warehouse: to.Warehouse, Shards: host, Store: to.Store, Log: to.Log, Identity: to.Identity, SingleNode: to.SingleNode,
		Calendar: behavior.NewCalendar(r.location), Memory: min(r.Memory, warehouse.DefaultMemory),
		Now: r.Now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	old := &warehouse.Predecessor{Warehouse: r.From.Warehouse, Snapshot: r.From.Snapshot}
	if r.From.Store != nil {
		old.Transitions = r.eachUnwrittenTransition
	}
	return writer.Fill(ctx, old, r.Progress("write the warehouse", r.Result.Events+old.Rows()))
}

// progressInterval is how often the progress of the shards is reported.
const progressInterval = 200 * time.Millisecond

// start starts the shards, and returns once they have folded their logs.
func (r *rebuild) start(ctx context.Context, host *actors.Host) error {
	started := make(chan error, 1)
	go func() { started <- host.Start(ctx) }()
	update, poll := r.Progress("fold", r.Result.Events), time.NewTicker(progressInterval)
	defer poll.Stop()
	for {
		select {
		case err := <-started:
			if _, trimmed := errors.AsType[*messages.LogGapError](err); trimmed {
				return fmt.Errorf("the new log has dropped a part of the history before it was folded: raise log.retention.size, and %s: %w", startAgain, err)
			}
			return err
		case <-poll.C:
			var folded uint64
			for _, st := range host.Status() {
				folded += st.Events + st.Repeated
			}
			update(min(int64(folded), r.Result.Events))
		}
	}
}

// transitionsPerRead is how many transitions are read from a store at once.
const transitionsPerRead = 1000

// eachUnwrittenTransition calls each with the transitions that only the old store has.
func (r *rebuild) eachUnwrittenTransition(ctx context.Context, each func(*footfallv1.Transition) error) error {
	for shard, at := range r.From.Snapshot.Positions {
		err := eachTransitions(ctx, r.From.Store, shard, at.Transitions, func(rows []messages.TransitionRow) error {
			for _, row := range rows {
				t := &footfallv1.Transition{}
				if err := t.UnmarshalVT(row.Body); err != nil {
					return err
				}
				if err := each(t); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("--old-store: shard %d: %w", shard, err)
		}
	}
	return nil
}

// eachTransitions calls each with the transitions of a shard after a sequence, in pages.
func eachTransitions(ctx context.Context, from store.CheckpointStore, shard int, after uint64, each func([]messages.TransitionRow) error) error {
	_, epoch, err := from.Owner(ctx, shard)
	for err == nil && epoch > 0 {
		var page []messages.TransitionRow
		if page, err = from.Transitions(ctx, shard, epoch, after, transitionsPerRead); err != nil || len(page) == 0 {
			break
		}
		after, err = page[len(page)-1].Seq, each(page)
	}
	return err
}

// DifferenceError reports that the sums of the rebuilt data are not the expected ones.
type DifferenceError struct {
	// Where is "customers" or "warehouse".
	Where      string
	Have, Want warehouse.Totals
}

func (e *DifferenceError) Error() string {
	return e.describe() + ", so no node will start on the target. Keep the source. If a new version of Footfall counts orders differently, run the command again with --accept-differences"
}

func (e *DifferenceError) describe() string {
	return fmt.Sprintf("the check has found %d orders and a spend of %s in the new %s, but the source has %d and %s",
		e.Have.Orders, messages.FormatMoney(e.Have.Spend), e.Where, e.Want.Orders, messages.FormatMoney(e.Want.Spend))
}

// check adds up the new customers and the new warehouse, and compares both with the old warehouse
// and the events that it lacks.
func (r *rebuild) check(ctx context.Context) error {
	snapshot, err := r.To.Warehouse.Snapshot(ctx)
	if err != nil {
		return err
	}
	rows := rowsOf(snapshot, warehouse.Orders.Name)
	update, done := r.Progress("check", rows+r.Expected.Orders), int64(0)
	written, err := r.To.Warehouse.Totals(ctx, snapshot, func(rows int64) { done += rows; update(done) })
	if err != nil {
		return err
	}
	if err := addUp(ctx, r.To.Store, &r.Result, func() { update(rows + min(r.Result.Orders, r.Expected.Orders)) }); err != nil {
		return err
	}
	for _, d := range []DifferenceError{{"customers", warehouse.Totals{Orders: r.Result.Orders, Spend: r.Result.Spend}, r.Expected}, {"warehouse", written, r.Expected}} {
		switch {
		case d.Have == d.Want:
		case r.AcceptDifferences:
			r.Result.Notes = append(r.Result.Notes, "Accepted: "+d.describe()+".")
		default:
			return &d
		}
	}
	return nil
}

// addUp sets customers, orders and spend of a result from a store. It calls progress after each chunk.
func addUp(ctx context.Context, from store.CheckpointStore, to *Result, progress func()) error {
	var sum warehouse.Totals
	to.Customers, to.Orders, to.Spend = 0, 0, 0
	for shard := range to.Shards {
		err := eachCustomers(ctx, from, shard, func(chunk []messages.CustomerRecord) error {
			for _, c := range chunk {
				v, err := fold.ParseValue(c.ID, c.Value)
				if err != nil {
					return err
				}
				if addTotals(&sum, v.Record, 1); fold.IsCustomer(c.ID, v.Record) {
					to.Customers++
				}
			}
			to.Orders, to.Spend = sum.Orders, sum.Spend
			progress()
			return nil
		})
		if err != nil {
			return fmt.Errorf("shard %d: %w", shard, err)
		}
	}
	return nil
}

// scanBytes is the approximate size of the chunks in which customers are read.
const scanBytes = 4 << 20

// eachCustomers calls each with the stored records of a shard, in chunks.
func eachCustomers(ctx context.Context, from store.CheckpointStore, shard int, each func([]messages.CustomerRecord) error) error {
	_, epoch, err := from.Owner(ctx, shard)
	for after := ""; err == nil && epoch > 0; {
		var chunk []messages.CustomerRecord
		if chunk, err = from.Scan(ctx, shard, epoch, after, scanBytes); err != nil || len(chunk) == 0 {
			break
		}
		after, err = chunk[len(chunk)-1].ID, each(chunk)
	}
	return err
}
