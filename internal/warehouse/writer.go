package warehouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/prometheus/client_golang/prometheus"

	"footfall/actors"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// Store is the part of the checkpoint store that the writer uses.
type Store interface {
	store.OwnerReader
	store.CheckpointReader
	store.TransitionReader
	store.ValueStore
}

// Shards are the shards of a node. *actors.Host implements it.
type Shards interface {
	// ReadFolded calls each for the events that a shard has folded, in order, from a log position
	// up to its last checkpoint or about limit events. It returns the position at which to
	// continue.
	ReadFolded(ctx context.Context, shard int, epoch uint64, from messages.LogPosition, limit int, each func(*logscan.Event) error) (next messages.LogPosition, err error)
	// DropFolded returns the changes to the shard's values that delete the data kept for ReadFolded
	// before a log position.
	DropFolded(ctx context.Context, shard int, epoch uint64, before messages.LogPosition) (drop []messages.ShardValue, err error)
	// States calls each with the customers of a shard for whom wanted is true, without guests.
	States(ctx context.Context, shard int, wanted func(id string) bool, each func(*actors.State)) error
	ShardStatus(shard int) actors.Status
}

// Options configure a writer.
type Options struct {
	Warehouse *Warehouse
	Shards    Shards
	Store     Store
	// Log is the UUID of the log.
	Log string
	// SingleNode means that this node always owns all shards, so one file may hold rows of all of
	// them.
	SingleNode bool
	// Predicts returns the label that a model version predicts, such as churn_28d, or "" if it is
	// unknown.
	Predicts func(model, version string) string
	Calendar *behavior.Calendar
	// Currency is the currency of the cluster.
	Currency string
	// Interval is the maximum time that a small number of events waits to be written.
	Interval time.Duration
	// Reserve is the disk space in bytes that the writer leaves free, because log and store may
	// share the disk.
	Reserve int64
	// Retention is how long months are kept; 0 is forever.
	Retention time.Duration
	Now       func() time.Time
	Logger    *slog.Logger
	Registry  prometheus.Registerer
}

// Writer writes the events that this node's shards have folded to a warehouse. Shards that are
// written together form a group.
//
//	read log and outcomes ─► write files ─► commit ─► merge small files ─► commit
//
// Invariants:
//  1. A row is in one valid file: the store lists the valid files, and changes the list and the
//     positions of the shards in one transaction.
//  2. Every existing file is listed in the store, as valid or as garbage. The owner deletes
//     garbage.
type Writer struct {
	Options
	log     string
	metrics *metrics
	// writing is a semaphore that admits one group at a time, because a group buffers its rows in
	// memory.
	writing  chan struct{}
	throttle throttle
	// folded is the sum of the shards' log offsets at the last call of busy.
	folded uint64

	mu     sync.Mutex
	epochs map[int]uint64 // of the shards that the node owns
	groups map[int]*group // by first shard
}

// NewWriter returns a writer that works once [Writer.Own] is called.
func NewWriter(o Options) *Writer {
	w := &Writer{
		Options: o, log: fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(o.Log))),
		writing: make(chan struct{}, 1), epochs: map[int]uint64{}, groups: map[int]*group{},
	}
	w.throttle.busy = w.busy
	w.metrics = newMetrics(w, o.Registry)
	return w
}

// Own writes a shard until ctx ends. Pass it to [actors.Host.WhileOwned].
func (w *Writer) Own(ctx context.Context, shard int, epoch uint64) {
	w.mu.Lock()
	w.epochs[shard] = epoch
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		delete(w.epochs, shard)
		w.mu.Unlock()
	}()
	if w.SingleNode && shard != 0 {
		<-ctx.Done() // the group of shard 0 writes it
		return
	}
	g := &group{Writer: w, shard: shard, epoch: epoch, logger: w.Logger.With("shard", shard)}
	if w.SingleNode {
		g.logger = w.Logger
	}
	w.mu.Lock()
	w.groups[shard] = g
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		delete(w.groups, shard)
		w.mu.Unlock()
	}()
	g.run(ctx)
}

// Files returns the valid files with rows of this node's shards, in order, and these shards. It
// leaves out shards whose files are not known yet.
func (w *Writer) Files() (files []FileInfo, shards []int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range w.groups {
		files = append(files, g.valid...)
		switch {
		case !g.loaded:
		case w.SingleNode:
			shards = slices.Collect(maps.Keys(w.epochs))
		default:
			shards = append(shards, g.shard)
		}
	}
	slices.SortFunc(files, func(a, b FileInfo) int { return a.Compare(b.File) })
	slices.Sort(shards)
	return files, shards
}

// Incomplete reports whether so many events are unwritten that reports would be misleading, as
// during an import.
func (w *Writer) Incomplete() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range w.groups {
		if g.incomplete || !g.loaded {
			return true
		}
	}
	return false
}

// LastDay returns the last day whose end is written for a shard; "" if there is none.
func (w *Writer) LastDay(shard int) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if g := w.groups[shard]; g != nil {
		return g.day
	}
	return ""
}

// group writes the shards whose rows share files.
type group struct {
	*Writer
	shard   int
	epoch   uint64
	logger  *slog.Logger
	catalog *catalog
	// number counts the files written in this epoch.
	number int
	// wrote is the start time of the last complete round.
	wrote time.Time
	// before is how many messages the shards had folded when isDue was last called.
	before uint64
	// progress has the event counts of each shard.
	progress map[int]progress
	// changed holds hashes of the customers with events since their last snapshot. It is nil if
	// they are unknown, as after a restart.
	changed map[uint64]struct{}

	// The fields below are guarded by Writer.mu.

	// valid are the files, once they are loaded.
	valid  []FileInfo
	loaded bool
	// day is the last day whose end is written.
	day string
	// due is the time at which a write became due, or zero.
	due time.Time
	// incomplete: see Writer.Incomplete.
	incomplete bool
}

const (
	// pollInterval is how often a group checks for unwritten events.
	pollInterval = 5 * time.Second
	// minBackoff and maxBackoff limit the delay between retries after an error.
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
)

// run writes until ctx ends. After an error it reloads the catalog, because a failed commit may
// have been applied.
func (g *group) run(ctx context.Context) {
	retry := &backoff.ExponentialBackOff{InitialInterval: minBackoff, Multiplier: 2, MaxInterval: maxBackoff}
	write := func() (struct{}, error) { return struct{}{}, g.writeLoop(ctx, retry.Reset) }
	report := func(err error, delay time.Duration) {
		g.metrics.errors.Inc()
		g.logger.Error("the warehouse could not be written; trying again", "warehouse", g.Warehouse.Location(), "error", err, "in", delay)
	}
	_, _ = backoff.Retry(ctx, write, backoff.WithBackOff(retry), backoff.WithMaxElapsedTime(0), backoff.WithNotify(report)) // the error is ctx's
}

// loadState loads the catalog and deletes the garbage of previous owners.
func (g *group) loadState(ctx context.Context) (err error) {
	if g.catalog, err = loadCatalog(ctx, g.Store, g.shard, g.epoch); err != nil {
		return err
	}
	if err := g.checkUnused(ctx); err != nil {
		return err
	}
	g.publishFiles()
	return g.deleteGarbage(ctx)
}

// checkUnused fails if the warehouse has files but the store has no catalog, as after a restore, a
// reshard or the loss of the store. Writing next to those files would count events twice, and
// erasures would never reach them.
func (g *group) checkUnused(ctx context.Context) error {
	if c := g.catalog; len(c.files)+len(c.garbage)+len(c.positions) > 0 {
		return nil
	}
	files, err := g.Warehouse.List(ctx, "")
	if err != nil {
		return err
	}
	for _, f := range files {
		if f.Log != g.log || f.Shard == g.shard || f.Shard == AllShards {
			return fmt.Errorf("%s has the history of other data, such as %s: set warehouse.url to an empty location (docs/operate/back-up.md)", g.Warehouse.Location(), f)
		}
	}
	return nil
}

func (g *group) writeLoop(ctx context.Context, succeeded func()) error {
	if err := g.loadState(ctx); err != nil {
		return err
	}
	for {
		if g.isDue() {
			select {
			case g.writing <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
			err := g.writeRound(ctx)
			<-g.writing
			if err != nil {
				return err
			}
			succeeded()
		}
		select {
		case <-time.After(min(pollInterval, g.Interval)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// publishFiles makes the catalog's valid files visible to other goroutines.
func (g *group) publishFiles() {
	files := g.catalog.list()
	g.mu.Lock()
	g.valid, g.loaded, g.day = files, true, g.catalog.positions[g.shard].Customers
	g.mu.Unlock()
}

// ownedShards returns the shards of the group that the node owns now, in order, with their epochs.
func (g *group) ownedShards() (shards []int, epochs map[int]uint64) {
	if !g.SingleNode {
		return []int{g.shard}, map[int]uint64{g.shard: g.epoch}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	epochs = maps.Clone(g.epochs)
	return slices.Sorted(maps.Keys(epochs)), epochs
}

// progress counts the events of a shard that are written. Messages say little about that: one of an
// import has hundreds of events, the next may have one.
type progress struct {
	// next and events are from the previous status.
	next, events uint64
	// written is a lower bound of the written events.
	written uint64
}

// maxUnwritten returns an upper bound of the events that a shard has accepted from an offset on.
func (g *group) maxUnwritten(shard int, st *actors.Status, from uint64) uint64 {
	if g.progress == nil {
		g.progress = map[int]progress{}
	}
	p := g.progress[shard]
	if st.Next <= from {
		p.written = st.Events
	} else if p.next <= from {
		p.written = max(p.written, p.events)
	}
	p.next, p.events = st.Next, st.Events
	g.progress[shard] = p
	return st.Events - min(p.written, st.Events)
}

// few and some are numbers of events.
const few, some = 64, 1000

// backlog estimates the checkpointed events that wait to be written, and the written ones.
func (g *group) backlog() (waiting, written uint64) {
	shards, _ := g.ownedShards()
	for _, shard := range shards {
		at, st := g.catalog.positions[shard], g.Shards.ShardStatus(shard)
		each := max(1, st.Events/max(1, st.Next)) // a message of an import has hundreds of events
		waiting += each * (max(st.Checkpointed.Next, at.Log.Next) - at.Log.Next)
		written += each * at.Log.Next
	}
	return waiting, written
}

// isDue reports whether enough events are waiting to start a round. A few events wait for the end
// of the day or for the interval. A large share of all events, as in a new warehouse or after an
// import, is written at once; a smaller share is written when events stop arriving. An erase
// shortens the interval.
func (g *group) isDue() bool {
	now := g.Now()
	waiting, written := g.backlog()
	var unwritten, folded uint64
	dayEnded, interval := false, g.Interval
	shards, _ := g.ownedShards()
	for _, shard := range shards {
		at, st := g.catalog.positions[shard], g.Shards.ShardStatus(shard)
		unwritten += g.maxUnwritten(shard, &st, at.Log.Next)
		folded += st.Next
		if at.Log.Next < st.AfterErase && st.AfterErase <= st.Checkpointed.Next {
			interval = min(interval, maxEraseDelay)
		}
		dayEnded = dayEnded || st.LastTick > at.Day || at.Day > at.Customers
	}
	misleading, quiet := min(waiting, unwritten) > some+written/50, folded == g.before
	g.before = folded
	due := waiting > 0 && (now.Sub(g.wrote) >= interval || waiting >= few+written/8) || quiet && waiting >= few+written/50 || dayEnded || g.erasureDue(now)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.incomplete = dayEnded || misleading
	switch {
	case !due:
		g.due = time.Time{}
	case g.due.IsZero():
		g.due = now
	}
	return due
}

// overdue returns how long a write has been due.
func (g *group) overdue(now time.Time) time.Duration {
	if g.due.IsZero() {
		return 0
	}
	return now.Sub(g.due)
}

// writeRound writes all checkpointed events, then compacts files and deletes expired ones.
func (g *group) writeRound(ctx context.Context) error {
	began := g.Now()
	if err := g.deleteGarbage(ctx); err != nil {
		return err
	}
	shards, epochs := g.ownedShards()
	c := &chunk{Rows: Rows{Currency: g.Currency, Calendar: g.Calendar}, positions: map[int]position{}}
	for _, shard := range shards {
		if err := g.read(ctx, c, shard, epochs[shard]); err != nil {
			return err
		}
	}
	if err := g.write(ctx, c); err != nil {
		return err
	}
	if err := g.endDays(ctx); err != nil {
		return err
	}
	if err := g.erase(ctx); err != nil {
		return err
	}
	if err := g.compact(ctx); err != nil {
		return err
	}
	if err := g.expire(ctx); err != nil {
		return err
	}
	g.wrote = began
	return g.deleteGarbage(ctx)
}

// maxBufferedRows limits the rows in memory, and so the rows that one write adds to a month's
// files.
const maxBufferedRows = 300_000

// chunk has rows for one commit.
type chunk struct {
	Rows
	transitions []Transition
	positions   map[int]position
	// from and next are sums over the positions of the shards.
	from, next uint64
	erasures   []erasure
}

func (c *chunk) rows() int { return c.Len() + len(c.transitions) }

// read adds the events that a shard has folded since the last commit. It writes the chunk whenever
// it is full.
func (g *group) read(ctx context.Context, c *chunk, shard int, epoch uint64) error {
	at, yield := g.catalog.positions[shard], g.yield(ctx)
	redactor := redactor{load: func() (*footfallv1.CheckpointMeta, error) { return g.Store.Load(ctx, shard, epoch) }}
	for {
		before := at.Log
		rows, erasures := c.Rows, c.erasures
		next, err := g.Shards.ReadFolded(ctx, shard, epoch, at.Log, 1<<12, func(e *logscan.Event) error {
			e, err := redactor.redact(e)
			if err != nil {
				return err
			}
			if err := c.Add(shard, e); err != nil {
				return err
			}
			at.Restored = at.Restored || isRestore(e)
			if day := e.Control.GetTick().GetDate(); day > at.Day {
				at.Day = day
			}
			g.markChanged(e.CustomerID)
			if row := &c.Events[len(c.Events)-1]; row.Kind == eraseKind && row.Result == applied {
				c.erasures = append(c.erasures, newErasure(row, e.Control.GetRelay(), g.Now()))
			}
			return yield()
		})
		if g.lostShard(err, epoch, shard) {
			c.Rows, c.erasures = rows, erasures
			return nil // another owner continues
		}
		if err != nil {
			return fmt.Errorf("shard %d: %w", shard, err)
		}
		if next == before {
			break
		}
		at.Log = next
		c.positions[shard] = at
		c.from, c.next = c.from+before.Next, c.next+next.Next
		if c.rows() >= maxBufferedRows {
			if err := g.write(ctx, c); err != nil {
				return err
			}
			c.reset()
			*c = chunk{Rows: c.Rows, positions: map[int]position{}}
		}
	}
	return g.readTransitions(ctx, c, shard, epoch)
}

// lostShard reports whether a shard other than the group's first has failed or moved to another
// owner.
func (g *group) lostShard(err error, epoch uint64, shard int) bool {
	if err == nil || !g.SingleNode || shard == g.shard {
		return false
	}
	var (
		stale    *messages.StaleEpochError
		inactive *actors.NotActiveError
	)
	_, epochs := g.ownedShards()
	return errors.As(err, &stale) || errors.As(err, &inactive) || epochs[shard] != epoch
}

// nextFile returns the name for new files that cover an offset range. The caller sets table and
// month.
func (g *group) nextFile(from, next uint64) File {
	g.number++
	f := File{Log: g.log, Shard: g.shard, Epoch: g.epoch, Number: g.number, From: from, Next: next}
	if g.SingleNode {
		f.Shard = AllShards
	}
	return f
}

// write writes the files of a chunk and commits them.
func (g *group) write(ctx context.Context, c *chunk) error {
	if len(c.positions) == 0 {
		return nil
	}
	sent := Counts{}
	sent.Events(&c.Rows, g.Calendar)
	g.dropErasedRows(c)
	of := g.nextFile(c.from, c.next)
	files := slices.Concat(c.splitByMonth(of), Transitions.splitByMonth(of, c.transitions), Distributions.splitByMonth(of, sent.Rows()))
	var ch change
	for shard, at := range c.positions {
		ch.position(shard, at)
	}
	for _, e := range c.erasures {
		ch.put(e.name(), e)
	}
	if err := g.commitFiles(ctx, files, &ch); err != nil {
		return err
	}
	return g.dropFolded(ctx, c)
}

// dropFolded deletes the data that the shards kept for reading a chunk's part of the log.
func (g *group) dropFolded(ctx context.Context, c *chunk) error {
	_, epochs := g.ownedShards()
	for shard, at := range c.positions {
		values, err := g.Shards.DropFolded(ctx, shard, epochs[shard], at.Log)
		if err == nil && len(values) > 0 {
			err = g.Store.PutValues(ctx, shard, epochs[shard], values)
		}
		if err != nil && !g.lostShard(err, epochs[shard], shard) {
			return err
		}
	}
	return nil
}

// commitFiles writes files and commits them together with a change. It first records them as
// garbage, so that they are deleted if the commit never happens.
func (g *group) commitFiles(ctx context.Context, files []newFile, ch *change) error {
	if len(files) > 0 {
		if free, err := g.Warehouse.files.free(); err != nil || free < g.Reserve {
			return cmp.Or(err, fmt.Errorf("the disk has %d MiB free, less than %d MiB: free some space, or lower warehouse.retention", free>>20, g.Reserve>>20))
		}
	}
	var planned change
	for _, f := range files {
		planned.put(garbagePrefix+f.Path(), g.Now())
	}
	if err := g.catalog.commit(ctx, &planned); err != nil {
		return err
	}
	for _, f := range files {
		body, rows, err := f.encode(g.yield(ctx))
		if err != nil {
			return fmt.Errorf("%s: %w", f, err)
		}
		if rows == 0 {
			continue // all of them were erased
		}
		if err := g.Warehouse.files.write(ctx, f.Path(), body); err != nil {
			return err
		}
		ch.add(FileInfo{File: f.File, Rows: rows, Bytes: int64(len(body))})
		g.metrics.rows.WithLabelValues(f.Table).Add(float64(rows))
		g.metrics.bytes.Add(float64(len(body)))
	}
	if err := g.catalog.commit(ctx, ch); err != nil {
		return err
	}
	g.publishFiles()
	return nil
}

// garbageAge is how long the deletion of a garbage file is repeated, because a previous owner may
// still finish writing it.
const garbageAge = 24 * time.Hour

// deleteGarbage deletes garbage.
func (g *group) deleteGarbage(ctx context.Context) error {
	var ch change
	for path, since := range g.catalog.garbage {
		if err := g.Warehouse.files.remove(ctx, path); err != nil {
			return err
		}
		if g.Now().Sub(since) > garbageAge {
			ch.remove(garbagePrefix + path)
		}
	}
	return g.catalog.commit(ctx, &ch)
}

const (
	// rowsPerFile limits the rows of a merged file.
	rowsPerFile = 4 << 20
	// smallFile is the number of rows up to which files are always merged: that takes less than a
	// second.
	smallFile = 250_000
)

// compact merges the files of each table and month, except for files that are much larger than the
// others together. During an import it leaves that to the next round, which would merge them again.
func (g *group) compact(ctx context.Context) error {
	if waiting, written := g.backlog(); waiting >= some+written/8 {
		return nil
	}
	byMonth := map[string][]FileInfo{}
	for _, f := range g.catalog.list() {
		key := f.Table + f.Month
		byMonth[key] = append(byMonth[key], f)
	}
	for _, key := range slices.Sorted(maps.Keys(byMonth)) {
		if files := mergeable(byMonth[key]); len(files) > 1 {
			if err := g.replace(ctx, files, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// mergeable returns the files of a month that are worth merging. A row is merged about once each
// time the month's size doubles.
func mergeable(files []FileInfo) []FileInfo {
	slices.SortFunc(files, func(a, b FileInfo) int { return cmp.Or(cmp.Compare(a.Rows, b.Rows), a.Compare(b.File)) })
	var sum int64
	for i, f := range files {
		if i > 0 && f.Rows > max(2*sum, smallFile) || sum+f.Rows > rowsPerFile {
			return files[:i]
		}
		sum += f.Rows
	}
	return files
}

// replace merges files of one table and month into one, without the rows of erased customers. With
// dropMarkers it also drops their erase events and withdrawals.
func (g *group) replace(ctx context.Context, files []FileInfo, dropMarkers bool) error {
	of := g.nextFile(files[0].From, files[0].Next)
	of.Table, of.Month = files[0].Table, files[0].Month
	var (
		names []File
		ch    change
	)
	for _, f := range files {
		of.From, of.Next = min(of.From, f.From), max(of.Next, f.Next)
		ch.replace(f.File, g.Now())
		names = append(names, f.File)
	}
	return g.commitFiles(ctx, []newFile{{of, func(yield yieldFunc) ([]byte, int64, error) {
		return g.Warehouse.merge(ctx, names, g.dropErased(of.Table, dropMarkers), yield)
	}}}, &ch)
}

// expire deletes the months that ended before the retention.
func (g *group) expire(ctx context.Context) error {
	if g.Retention <= 0 {
		return nil
	}
	now := g.Now()
	oldest := monthOf(now.Add(-g.Retention)).String()
	var ch change
	for _, f := range g.catalog.list() {
		if f.Month < oldest && f.Table != VisibleIDs.Name && f.Table != Withdrawals.Name { // newer rows depend on both
			ch.replace(f.File, now)
		}
	}
	if err := g.catalog.commit(ctx, &ch); err != nil {
		return err
	}
	g.publishFiles()
	return nil
}

// yield returns the function that the writer calls between short units of work.
func (g *group) yield(ctx context.Context) yieldFunc {
	return func() error { return g.throttle.yield(ctx) }
}

// maxThrottleDelay is how overdue a write may become before the writer stops yielding to the
// shards.
const maxThrottleDelay = time.Hour

// busy reports whether the writer should yield the CPU: the shards have events to fold, or have
// folded some since the last call.
func (w *Writer) busy() bool {
	w.mu.Lock()
	shards, now := slices.Collect(maps.Keys(w.epochs)), w.Now()
	for _, g := range w.groups {
		if g.overdue(now) > maxThrottleDelay {
			w.mu.Unlock()
			return false
		}
	}
	w.mu.Unlock()
	var lag, folded uint64
	for _, shard := range shards {
		st := w.Shards.ShardStatus(shard)
		lag, folded = lag+st.Lag, folded+st.Next
	}
	before := w.folded
	w.folded = folded
	return lag > 0 || folded != before
}
