package rebuild

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"slices"
	"time"

	"footfall/actors/fold"
	"footfall/actors/resync"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/copies"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

// Source is what is left of the old data. No node may use it.
type Source struct {
	// Warehouse and its Snapshot are nil for [CopyCheckpoints].
	Warehouse *warehouse.Warehouse
	Snapshot  *warehouse.Snapshot
	// Log and Store are nil if they are lost.
	Log   OldLog
	Store store.CheckpointStore
	// DeadLetters is the old broker's queue, or nil.
	DeadLetters copies.Source
}

// Target is where the new data go. No node or publisher may use it.
type Target struct {
	*storage.Storage
	Identity messages.Identity
	// Warehouse may be nil for [CopyCheckpoints].
	Warehouse *warehouse.Warehouse
	// SingleNode is set unless the store is shared by a cluster.
	SingleNode bool
	// PutDeadLetters adds dead letters to the new broker's queue. Without it they go to the store.
	PutDeadLetters copies.PutFunc
	// CopyUnsharded copies the old broker's queue of unsharded events to the new one, and returns how
	// many messages it has not copied. It may be nil.
	CopyUnsharded func(ctx context.Context) (left int, err error)
}

// Options configure a rebuild.
type Options struct {
	From Source
	To   Target
	// Scratch is the folder for temporary files; "" means os.TempDir.
	Scratch string
	// Memory is about the memory for sorting, for customers and for new files, in bytes each; 0 is
	// 256 MiB.
	Memory int64
	// AcceptDifferences completes the target even if its sums differ from the warehouse's.
	AcceptDifferences bool
	// Progress may be nil. Now defaults to time.Now.
	Progress Progress
	Now      func() time.Time
}

// Progress is called at the start of a step with its amount of work. It returns a function for the
// amount that is done, which is called by one goroutine at a time.
type Progress func(step string, total int64) (update func(done int64))

const defaultMemory = 256 << 20

// CheckWarehouse returns an error that names the alternative if a warehouse lacks a part of the
// history. err is the error of reading the snapshot.
func CheckWarehouse(w *warehouse.Warehouse, s *warehouse.Snapshot, err error) error {
	const alternative = "leave out --from and give --old-store and --old-log, which copies the customers from their last checkpoints; " +
		"if the store is lost, restore a dump or a backup of it (docs/operate/back-up.md)"
	switch {
	case errors.Is(err, warehouse.ErrEmpty):
		return fmt.Errorf("%w; check --from, or %s", err, alternative)
	case err != nil:
		return err
	case s.TrimmedBefore != "":
		return fmt.Errorf("%s is trimmed: warehouse.retention has deleted the months before %s, so customers would lose older orders; %s", w.Location(), s.TrimmedBefore, alternative)
	}
	if i := slices.IndexFunc(s.Positions, func(p warehouse.Position) bool { return p.Partial }); i >= 0 {
		return fmt.Errorf("%s lacks a part of the history of shard %d, because it began after the log was trimmed or checkpoints were copied; %s", w.Location(), i, alternative)
	}
	return nil
}

// rebuild is one attempt.
type rebuild struct {
	Options
	*state
	location *time.Location
}

func newRebuild(o Options) *rebuild {
	o.Memory = cmp.Or(o.Memory, defaultMemory)
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Progress == nil {
		o.Progress = func(string, int64) func(int64) { return func(int64) {} }
	}
	return &rebuild{Options: o}
}

// Run rebuilds the target from a warehouse for which [CheckWarehouse] has passed, or continues an
// interrupted rebuild. It returns the result again if the target is complete. The error is a
// *[DifferenceError] if the check fails.
func Run(ctx context.Context, o Options) (_ *Result, err error) {
	r := newRebuild(o)
	if r.location, err = time.LoadLocation(o.To.Identity.Timezone); err != nil {
		return nil, err
	}
	inputs := sha256.New()
	for _, f := range o.From.Snapshot.Files {
		fmt.Fprintln(inputs, f.Path())
	}
	for _, m := range o.From.Snapshot.Manifests { // a node writes one whenever it starts
		fmt.Fprintln(inputs, m.Path())
	}
	fresh, err := r.freshState(ctx, o.From.Snapshot.Log, inputs, o.From.Snapshot.Shards)
	if err != nil {
		return nil, err
	}
	return r.run(ctx, fresh, r.writeLog, r.fold, r.check)
}

// run takes the steps that are not complete yet.
func (r *rebuild) run(ctx context.Context, fresh *state, writeLog, writeStore, check func(context.Context) error) (_ *Result, err error) {
	if r.state, err = begin(ctx, &r.To, fresh); err != nil {
		return nil, err
	}
	for _, s := range []struct {
		step, next step
		do         func(context.Context) error
	}{{logStep, storeStep, writeLog}, {storeStep, checkStep, writeStore}, {checkStep, handOverStep, check}, {handOverStep, doneStep, r.handOver}} {
		if r.Step != s.step {
			continue
		}
		if err := s.do(ctx); errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%w; put the file back from a copy or, if the old nodes still run, stop them and %s", err, startAgain)
		} else if err != nil {
			return nil, err
		}
		if err := r.advance(ctx, r.To.Store, s.next); err != nil {
			return nil, err
		}
	}
	return &r.Result, nil
}

// freshState returns the state of a rebuild that begins now. log is the UUID of the old log, or ""
// if it is unknown.
func (r *rebuild) freshState(ctx context.Context, log string, inputs hash.Hash, shards int) (*state, error) {
	from := &r.From
	fmt.Fprintln(inputs, from.Log != nil, from.Store != nil)
	s := &state{Source: log, Inputs: fmt.Sprintf("%x", inputs.Sum(nil)), Began: r.Now(), Ends: make([]uint64, shards)}
	if from.Log != nil && from.Log.UUID() != log {
		return nil, errors.New("the old log is not the one of this warehouse: name that one, or leave it out if it is lost")
	}
	if from.Store != nil {
		if err := cmp.Or(CheckComplete(ctx, from.Store), checkStopped(ctx, from.Store)); err != nil {
			return nil, fmt.Errorf("the old store: %w", err)
		}
	}
	if from.Store != nil && log != "" {
		if err := from.Store.CheckLog(log); err != nil {
			return nil, fmt.Errorf("the old store belongs to other data: name the right one, or leave it out if it is lost: %w", err)
		}
	}
	for shard := 0; from.Log != nil && shard < shards; shard++ {
		var err error
		if _, s.Ends[shard], err = from.Log.Bounds(ctx, shard); err != nil {
			return nil, fmt.Errorf("shard %d of the old log: %w", shard, err)
		}
	}
	return s, nil
}

// checkStopped fails if a node of a cluster holds a lease in a store.
func checkStopped(ctx context.Context, s store.CheckpointStore) error {
	shared, ok := s.(store.LeaseStore)
	if !ok {
		return nil // its folder is locked
	}
	leases, err := shared.Leases(ctx)
	for _, l := range leases {
		if l.Left > 0 {
			return fmt.Errorf("the node %s still uses it: stop all old nodes first", l.Member)
		}
	}
	return err
}

// writeLog writes the new log, the documents and the dead letters.
func (r *rebuild) writeLog(ctx context.Context) (err error) {
	r.Result = Result{Shards: r.To.Identity.Shards}
	cfg := fold.Config{Shards: r.From.Snapshot.Shards, Location: r.location, Currency: r.To.Identity.Currency}
	old := newOldLog(cfg, r.Scratch, int(r.Memory/4))
	defer func() { err = errors.Join(err, old.entries.Close()) }()
	if err := r.read(ctx, old); err != nil {
		return err
	}
	rows, err := warehouse.ReadTombstones(ctx, r.From.Warehouse, r.From.Snapshot.Table(warehouse.Tombstones.Name))
	if err != nil {
		return err
	}
	tombstones := groupTombstones(rows)
	rules, timeline := old.settings(r.location)
	p := planner{old: old}
	if p.rehearsal, err = fold.NewRehearsal(cfg, rules, tombstones); err != nil {
		return err
	}
	if p.to, err = newLogWriter(ctx, r.To.Log, r.To.Identity.Shards, r.Now); err != nil {
		return err
	}
	if err := p.to.begin(rules, timeline.Clock, tombstones); err != nil {
		return err
	}
	if err := old.eachPerson(ctx, r.Scratch, int(r.Memory/4), r.Progress("write the log", old.entries.Len()), p.write); err != nil {
		return err
	}
	if err := p.to.end(timeline); err != nil {
		return err
	}
	r.Result.Events = p.to.events
	r.Expected.Orders, r.Expected.Spend = r.Expected.Orders+p.added.Orders, r.Expected.Spend+p.added.Spend
	dead := slices.DeleteFunc(old.deadLetters, func(l *footfallv1.DeadLetter) bool {
		d := messages.DeadLetterOf(l)
		return p.rehearsal.Erased[d.CustomerID] || p.rehearsal.Fold.IsErased(&d)
	})
	return r.restoreCopies(ctx, r.From.Snapshot.Shards, dead)
}

// read reads the warehouse and the rest of the old log, and records the lost time span.
func (r *rebuild) read(ctx context.Context, old *oldLog) (err error) {
	from := &r.From
	var done int64
	update := r.Progress("read the warehouse", rowsOf(from.Snapshot, warehouse.Orders.Name, warehouse.Events.Name, warehouse.OrderLines.Name))
	if r.Expected, err = from.Warehouse.Totals(ctx, from.Snapshot, func(rows int64) { done += rows; update(done) }); err != nil {
		return err
	}
	if err := old.readWarehouse(ctx, from.Warehouse, from.Snapshot, func(rows int64) { update(done + rows) }); err != nil {
		return err
	}
	update = r.Progress("read the old log", int64(len(r.Ends)))
	for shard, at := range from.Snapshot.Positions {
		s, since := old.shards[shard], at.CompleteUntil
		if since.IsZero() {
			since = completeBefore(s.lastWritten)
		}
		loss, err := r.readRest(ctx, shard, at.Log, since, func(rec *messages.Record) error {
			s.screen.Read(rec)
			return old.err
		})
		if err != nil {
			return err
		}
		r.Result.addLoss(loss)
		update(int64(shard + 1))
	}
	return nil
}

// rowsOf counts the rows of some tables.
func rowsOf(s *warehouse.Snapshot, tables ...string) (rows int64) {
	for _, f := range s.Files {
		if slices.Contains(tables, f.Table) {
			rows += f.Rows
		}
	}
	return rows
}

// settings returns the rules, the clock and the last ended day of the shard that has got furthest.
// All shards get the same rules and ends of days, but their ends may be lost.
func (l *oldLog) settings(loc *time.Location) (*footfallv1.Rules, fold.Timeline) {
	rules, newest := fold.DefaultRules(loc), -1
	t := fold.Timeline{Clock: footfallv1.ClockMode_CLOCK_MODE_WALL}
	for _, s := range l.shards {
		f := s.screen.Fold
		if s.screen.Rules() != nil && s.screen.Changes > newest {
			rules, newest, t.Clock = s.screen.Rules(), s.screen.Changes, cmp.Or(f.Clock, t.Clock)
		}
		if f.Ticked && (!t.Ticked || f.LastTick > t.LastTick) {
			t.Ticked, t.LastTick = true, f.LastTick
		}
	}
	return rules, t
}

// restoreCopies writes the documents and the dead letters of a source with a number of shards. more
// are further dead letters.
func (r *rebuild) restoreCopies(ctx context.Context, shards int, more []*footfallv1.DeadLetter) error {
	from, to := &r.From, &r.To
	if from.Warehouse != nil {
		if _, err := copies.RestoreDocuments(ctx, from.Warehouse, to.Store); err != nil {
			return err
		}
	}
	if from.Store != nil {
		if err := copies.CopyDocuments(ctx, from.Store, to.Store); err != nil {
			return err
		}
	}
	put := to.PutDeadLetters
	if put == nil {
		put = copies.PutInStore(to.Store, to.Identity.Shards)
	}
	sources := copies.DeadLetterSources{Warehouse: from.Warehouse, Store: from.Store, Shards: shards, Queue: from.DeadLetters, More: more}
	_, err := copies.RestoreDeadLetters(ctx, sources, to.Identity.Shards, put)
	return err
}

// handOver completes the result, and makes the next owners score all customers and resynchronise
// their destinations.
func (r *rebuild) handOver(ctx context.Context) error {
	to := &r.To
	if err := r.noteNewerStore(ctx); err != nil {
		return err
	}
	if err := r.noteLateEvents(ctx); err != nil {
		return err
	}
	if to.CopyUnsharded != nil {
		left, err := to.CopyUnsharded(ctx)
		if err != nil {
			return fmt.Errorf("the queue of unsharded events: %w", err)
		}
		if left > 0 {
			r.Result.Notes = append(r.Result.Notes, fmt.Sprintf(
				"%d messages are still only in the old queue footfall.unsharded. Move that queue to the new exchange footfall.events, for example with a shovel; repeats count once.", left))
		}
	}
	if to.Warehouse != nil {
		if err := copies.Seed(ctx, to.Warehouse, to.Log.UUID(), to.Store); err != nil {
			return err
		}
	}
	for shard := range to.Identity.Shards {
		if err := requestScores(ctx, to.Store, shard); err != nil {
			return fmt.Errorf("shard %d: %w", shard, err)
		}
	}
	var lostUntil time.Time
	if r.Result.Lost != nil {
		lostUntil = r.Now()
	}
	return resync.Mark(ctx, to.Store, to.Identity.Shards, lostUntil)
}

// requestScores makes the next owner of a shard score all customers.
func requestScores(ctx context.Context, s store.CheckpointStore, shard int) error {
	epoch, err := s.Acquire(ctx, shard, owner)
	if err != nil {
		return err
	}
	meta, err := s.Load(ctx, shard, epoch)
	if err != nil {
		return err
	}
	meta.Sweeping = true
	return s.Checkpoint(ctx, &messages.Checkpoint{Shard: shard, Epoch: epoch, Meta: meta, Release: true})
}

// noteLateEvents adds the events to the loss that the old log has accepted since the rebuild began.
func (r *rebuild) noteLateEvents(ctx context.Context) error {
	late := false
	for shard := 0; r.From.Log != nil && shard < len(r.Ends); shard++ {
		_, end, err := r.From.Log.Bounds(ctx, shard)
		if err != nil {
			return fmt.Errorf("shard %d of the old log: %w", shard, err)
		}
		if end > r.Ends[shard] {
			late = true
			r.Result.addLoss(&Loss{From: r.Began, Until: r.Now(), Shards: []int{shard}})
		}
	}
	if late {
		r.Result.Notes = append(r.Result.Notes, "The old log has grown during the rebuild: a node or a publisher still uses it. To lose nothing, stop them and "+startAgain+".")
	}
	return nil
}

// noteNewerStore says if the old store has folded lost events. Their effects are in its customers,
// but a warehouse and a log need the events themselves.
func (r *rebuild) noteNewerStore(ctx context.Context) error {
	if r.From.Snapshot == nil || r.From.Store == nil || r.Result.Lost == nil {
		return nil
	}
	var ahead uint64
	for _, shard := range r.Result.Lost.Shards {
		meta, _, err := loadMeta(ctx, r.From.Store, shard)
		if err != nil {
			return fmt.Errorf("--old-store: shard %d: %w", shard, err)
		}
		ahead += meta.GetNextOffset() - min(meta.GetNextOffset(), max(r.From.Snapshot.Positions[shard].Log.Next, r.Ends[shard]))
	}
	if ahead > 0 {
		r.Result.Notes = append(r.Result.Notes, fmt.Sprintf("The customers in the old store include %d of the lost messages. If you cannot send these again, "+
			"a rebuild without --from keeps these customers, but starts reports and histories anew.", ahead))
	}
	return nil
}

// loadMeta returns the last checkpoint of a shard, or nil, and the epoch under which to read it.
func loadMeta(ctx context.Context, from store.CheckpointStore, shard int) (*footfallv1.CheckpointMeta, uint64, error) {
	_, epoch, err := from.Owner(ctx, shard)
	if err != nil || epoch == 0 {
		return nil, 0, err
	}
	meta, err := from.Load(ctx, shard, epoch)
	return meta, epoch, err
}
