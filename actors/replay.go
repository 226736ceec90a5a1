package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// replay folds a shard's log again from its base snapshot, over a map.
type replay struct {
	cfg       *Config
	shard     int
	log       store.Log
	store     store.CheckpointStore
	poison    map[messages.Position]string
	calendar  *behavior.Calendar
	fold      *fold
	customers map[string]*behavior.Record

	// only restricts the replay to some customers, unless it is nil. onEvent is called for each of their events, onForget when one of them is
	// forgotten.
	only     map[string]bool
	onEvent  func(id string, r *Result)
	onForget func(id string)
	// keepOutcomes records what becomes of the events, in parts.
	keepOutcomes bool
	parts        []messages.ShardValue
	// whole: the replay begins with the log, which has not been trimmed, and not with the base snapshot.
	whole bool
	// first is the offset at which the replay began.
	first uint64
}

// begin loads the base snapshot, if there is one.
func (r *replay) begin(ctx context.Context) error {
	r.calendar = behavior.NewCalendar(r.cfg.Location)
	r.fold = newFold(r.shard, r.cfg, r.calendar)
	r.fold.poison = r.poison
	r.customers = map[string]*behavior.Record{}
	if r.keepOutcomes {
		r.fold.outcomes, r.parts = &outcomes{}, nil
	}
	if r.whole {
		return nil
	}
	generation, meta, err := r.store.Base(ctx, r.shard)
	if err != nil || meta == nil {
		return err
	}
	if err := r.fold.restore(meta); err != nil {
		return err
	}
	for after := ""; ; {
		chunk, err := r.store.ScanBase(ctx, r.shard, generation, after, 4*scanBytes)
		if err != nil {
			return err
		}
		if len(chunk) == 0 {
			return nil
		}
		for _, c := range chunk {
			v, err := splitValue(c.ID, c.Value)
			if err != nil {
				return err
			}
			if r.wants(c.ID) && len(v.record) > 0 {
				own := slices.Clone(v.record)
				r.customers[c.ID] = &own
			}
		}
		after = chunk[len(chunk)-1].ID
	}
}

// runAll replays the log up to an offset. If an event panics it begins again, with the event as a dead letter. begin is called before each
// run.
func (r *replay) runAll(ctx context.Context, next uint64, begin func()) error {
	for {
		begin()
		if again, err := r.run(ctx, next); err != nil || !again {
			return err
		}
	}
}

// run replays the log up to an offset. again: applying an event panicked, as it did in the shard; in the next run it is a dead letter.
func (r *replay) run(ctx context.Context, next uint64) (again bool, err error) {
	if err := r.begin(ctx); err != nil {
		return false, err
	}
	r.first = r.fold.next
	_, end, err := r.log.Bounds(ctx, r.shard)
	if err != nil {
		return false, err
	}
	if end < next {
		return false, &messages.LogRegressedError{Shard: r.shard, Want: next, Next: end, Reason: "the checkpoint is ahead of the log"}
	}
	reader, err := r.log.Open(ctx, r.shard, messages.LogPosition{Next: r.fold.next, Sum: r.fold.sum})
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, reader.Close()) }()
	defer func() {
		if p := recover(); p != nil {
			r.poison[r.fold.at] = fmt.Sprintf("the fold panicked: %v", p)
			again = true
		}
	}()
	var batch messages.RecordBatch
	for r.fold.next < next {
		if err := reader.Next(ctx, &batch); err != nil {
			return false, err
		}
		for i := range batch.Records {
			if r.fold.next == next {
				break
			}
			if err := r.fold.record(&batch.Records[i], r); err != nil {
				return false, err
			}
		}
		if r.keepOutcomes && (r.fold.next == next || r.fold.outcomes.size() >= outcomesBytes) {
			r.parts = append(r.parts, r.fold.outcomes.take(messages.LogPosition{Next: r.fold.next, Sum: r.fold.sum})...)
		}
	}
	return false, nil
}

// outcomesBytes is the size at which a replay ends a part of the outcomes.
const outcomesBytes = 1 << 20

func (r *replay) prefetch(int, []string) {}

func (r *replay) apply(id string, ev *behavior.Event, _ int) (out behavior.Outcome) {
	r.change(id, func(rec behavior.Record) behavior.Record {
		rec, out, _ = behavior.ApplyPaged(rec, ev, r.fold.calendar, r.pagesOf(id))
		return rec
	})
	return out
}

// replayPages implements behavior.Pages.
type replayPages struct {
	replay   *replay
	customer string
}

func (p *replayPages) Page(n int) behavior.Record {
	return p.replay.record(behavior.PageID(p.customer, n))
}

func (p *replayPages) ChangePage(n int, do func(behavior.Record) behavior.Record) {
	p.replay.change(behavior.PageID(p.customer, n), do)
}

func (r *replay) pagesOf(id string) behavior.Pages { return &replayPages{r, id} }

func (r *replay) record(id string) behavior.Record {
	if rec := r.customers[id]; rec != nil {
		return *rec
	}
	return nil
}

func (r *replay) wants(id string) bool { return r.only == nil || r.only[behavior.PageOwner(id)] }

func (r *replay) change(id string, do func(behavior.Record) behavior.Record) {
	if !r.wants(id) {
		return
	}
	rec := r.customers[id]
	if rec == nil {
		rec = new(behavior.Record)
		r.customers[strings.Clone(id)] = rec
	}
	known := len(*rec) > 0
	if *rec = do(*rec); len(*rec) > 0 {
		return
	}
	delete(r.customers, id)
	if known && r.onForget != nil {
		r.onForget(id)
	}
}

func (r *replay) folded(customer, _ string, result *Result) {
	if r.onEvent != nil && r.only[customer] {
		r.onEvent(customer, result)
	}
}

func (r *replay) reject(messages.DeadLetter) {}

func (r *replay) unreject(string) {}

func (r *replay) pass(int, *footfallv1.Relay) {}

func (r *replay) dayEnded(int32) {}

func (r *replay) epochBegan(uint64, uint64) {}

// eachCustomer yields the customers, without guests, in no order, by the names that answers show.
func (r *replay) eachCustomer(yield func(string, behavior.Record) bool) {
	for id, rec := range r.customers {
		if !isCustomer(id, *rec) {
			continue
		}
		if rec.Known() {
			id = cmp.Or(rec.KnownAs(), id)
		}
		if !yield(id, *rec) {
			return
		}
	}
}
