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
	"footfall/store"
)

// Shards are the shards of a node. *actors.Host implements it.
type Shards interface {
	// ReadFolded calls each with what a shard has folded from a log position on, in order, up to its last checkpoint or about limit events. It
	// returns where to continue.
	ReadFolded(ctx context.Context, shard int, epoch uint64, from messages.LogPosition, limit int, each func(*logscan.Event) error) (next messages.LogPosition, err error)
	// DropFolded returns changes of the shard's values that drop what ReadFolded needs before a log position.
	DropFolded(ctx context.Context, shard int, epoch uint64, before messages.LogPosition) (drop []messages.ShardValue, err error)
	// States calls each with the customers of a shard for whom wanted is true, without guests.
	States(ctx context.Context, shard int, wanted func(id string) bool, each func(*actors.State)) error
	ShardStatus(shard int) actors.Status
}

// Options configure a writer.
type Options struct {
	Warehouse *Warehouse
	Shards    Shards
	Store     store.CheckpointStore
	// Log is the UUID of the log.
	Log string
	// Together: this node always has all shards, so one file may have rows of all of them.
	Together bool
	// Predicts returns what a model version predicts, such as churn_28d; "" if that is not known.
	Predicts func(model, version string) string
	Calendar *behavior.Calendar
	// Interval is how long few events may wait until they are written.
	Interval time.Duration
	// Reserve is the free space that writing leaves, in bytes: log and store may be on the same disk.
	Reserve int64
	// Retention is how long months are kept; 0 is forever.
	Retention time.Duration
	Now       func() time.Time
	Logger    *slog.Logger
	Registry  prometheus.Registerer
}

// Writer writes what the shards of this node have folded into a warehouse. Shards that are written together are a group.
//
//	read log and outcomes ─► write files ─► commit ─► merge small files ─► commit
//
// Invariants:
//  1. A row is in one valid file: the store lists the valid files, and changes the list and the positions of the shards in one transaction.
//  2. Every file that is there is in the store, as valid or as garbage. The owner deletes garbage.
type Writer struct {
	Options
	log     string
	metrics *metrics
	// writing holds the one group that reads and writes: its rows are in memory.
	writing chan struct{}
	pace    pace
	// folded is the sum of the shards' log offsets when pace last asked.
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
	w.pace.busy = w.busy
	w.metrics = newMetrics(w, o.Registry)
	return w
}

// Own writes a shard until ctx ends. It is work for [actors.Host.WhileOwned].
func (w *Writer) Own(ctx context.Context, shard int, epoch uint64) {
	w.mu.Lock()
	w.epochs[shard] = epoch
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		delete(w.epochs, shard)
		w.mu.Unlock()
	}()
	if w.Together && shard != 0 {
		<-ctx.Done() // the group of shard 0 writes it
		return
	}
	g := &group{Writer: w, shard: shard, epoch: epoch, logger: w.Logger.With("shard", shard)}
	if w.Together {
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

// Files returns the valid files with rows of this node's shards, in order, and these shards. It leaves out shards whose files are not known yet.
func (w *Writer) Files() (files []FileInfo, shards []int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range w.groups {
		files = append(files, g.valid...)
		switch {
		case !g.loaded:
		case w.Together:
			shards = slices.Collect(maps.Keys(w.epochs))
		default:
			shards = append(shards, g.shard)
		}
	}
	slices.SortFunc(files, func(a, b FileInfo) int { return a.Compare(b.File) })
	slices.Sort(shards)
	return files, shards
}

// Incomplete reports whether so many events are not in the files yet that numbers from them mislead, such as those of an import.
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

// group writes the shards whose rows come into the same files.
type group struct {
	*Writer
	shard   int
	epoch   uint64
	logger  *slog.Logger
	catalog *catalog
	// number counts the files of this term.
	number int
	// wrote is when everything was last written.
	wrote time.Time
	// before is how many messages the shards had folded when isDue was last called.
	before uint64
	// changed are hashes of the customers with events since their last snapshot; nil if these are not known, as after a restart.
	changed map[uint64]struct{}

	// The fields below are guarded by Writer.mu.

	// valid are the files, once they are loaded.
	valid  []FileInfo
	loaded bool
	// day is the last day whose end is written.
	day string
	// due is since when there is something to be written; zero if there is not.
	due time.Time
	// incomplete: see Writer.Incomplete.
	incomplete bool
}

const (
	// checkEvery is how often a group looks for something to write.
	checkEvery = 5 * time.Second
	// minBackoff and maxBackoff limit the delay between retries after an error.
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
)

// run writes until ctx ends. After an error it reloads the catalog, because a failed commit may have
// been applied.
func (g *group) run(ctx context.Context) {
	retry := &backoff.ExponentialBackOff{InitialInterval: minBackoff, Multiplier: 2, MaxInterval: maxBackoff}
	write := func() (struct{}, error) { return struct{}{}, g.term(ctx, retry.Reset) }
	report := func(err error, delay time.Duration) {
		g.metrics.errors.Inc()
		g.logger.Error("the warehouse could not be written; trying again", "warehouse", g.Warehouse.Location(), "error", err, "in", delay)
	}
	_, _ = backoff.Retry(ctx, write, backoff.WithBackOff(retry), backoff.WithMaxElapsedTime(0), backoff.WithNotify(report)) // the error is ctx's
}

// begin loads the state, and deletes what an earlier owner has left.
func (g *group) begin(ctx context.Context) (err error) {
	if g.catalog, err = loadCatalog(ctx, g.Store, g.shard, g.epoch); err != nil {
		return err
	}
	if err := g.checkNew(ctx); err != nil {
		return err
	}
	g.show()
	return g.collect(ctx)
}

// checkNew fails if the store knows nothing of the warehouse although there are files: it was restored, divided into more shards, or lost. To write
// beside these files would count events twice, and nobody would erase customers in them.
func (g *group) checkNew(ctx context.Context) error {
	if c := g.catalog; len(c.files)+len(c.garbage)+len(c.positions) > 0 {
		return nil
	}
	files, err := g.Warehouse.List(ctx, "")
	if err != nil {
		return err
	}
	for _, f := range files {
		if f.Log != g.log || f.Shard == g.shard || f.Shard == AllShards {
			return fmt.Errorf("%s has the history of other data, such as %s: set warehouse.url to an empty place (docs/operate/back-up.md)", g.Warehouse.Location(), f)
		}
	}
	return nil
}

func (g *group) term(ctx context.Context, succeeded func()) error {
	if err := g.begin(ctx); err != nil {
		return err
	}
	for {
		if g.isDue() {
			select {
			case g.writing <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
			err := g.round(ctx)
			<-g.writing
			if err != nil {
				return err
			}
			succeeded()
		}
		select {
		case <-time.After(min(checkEvery, g.Interval)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// show publishes the valid files.
func (g *group) show() {
	files := g.catalog.list()
	g.mu.Lock()
	g.valid, g.loaded, g.day = files, true, g.catalog.positions[g.shard].Customers
	g.mu.Unlock()
}

// owned returns the shards of the group that the node owns now, in order, with their epochs.
func (g *group) owned() (shards []int, epochs map[int]uint64) {
	if !g.Together {
		return []int{g.shard}, map[int]uint64{g.shard: g.epoch}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	epochs = maps.Clone(g.epochs)
	return slices.Sorted(maps.Keys(epochs)), epochs
}

// isDue reports whether there is enough to be written. Few events wait for the end of the day or for the interval; at the beginning of a
// warehouse, and after an import, a good part of all events is new and does not wait. A smaller part waits until no more events come.
func (g *group) isDue() bool {
	now := g.Now()
	var waiting, written, folded uint64
	dayEnded := false
	shards, _ := g.owned()
	for _, shard := range shards {
		at, st := g.catalog.positions[shard], g.Shards.ShardStatus(shard)
		each := max(1, st.Events/max(1, st.Next)) // a message of an import has hundreds of events
		waiting += each * (max(st.Checkpointed.Next, at.Log.Next) - at.Log.Next)
		written += each * at.Log.Next
		folded += st.Next
		dayEnded = dayEnded || st.LastTick > at.Day || at.Day > at.Customers
	}
	const few, some = 64, 1000
	misleading, quiet := waiting > some+written/50, folded == g.before
	g.before = folded
	due := waiting > 0 && (now.Sub(g.wrote) >= g.Interval || waiting >= few+written/8) || quiet && waiting >= few+written/50 || dayEnded || g.eraseDue(now)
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

// late returns how long something has waited to be written although it was due.
func (g *group) late(now time.Time) time.Duration {
	if g.due.IsZero() {
		return 0
	}
	return now.Sub(g.due)
}

// round writes everything that the checkpoints have, then merges files and deletes old ones.
func (g *group) round(ctx context.Context) error {
	began := g.Now()
	if err := g.collect(ctx); err != nil {
		return err
	}
	shards, epochs := g.owned()
	c := g.newChunk()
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
	return g.collect(ctx)
}

// rowsAtOnce bounds the rows in memory, and so the rows that a write adds to the files of a month.
const rowsAtOnce = 400_000

// chunk has rows for one commit.
type chunk struct {
	Rows
	transitions []Transition
	positions   map[int]position
	// from and next are sums over the positions of the shards.
	from, next uint64
	erasures   []erasure
}

func (g *group) newChunk() *chunk { return &chunk{positions: map[int]position{}} }

func (c *chunk) rows() int { return len(c.Events) + len(c.Lines) + len(c.transitions) }

// read adds what a shard has folded since the last commit. It writes the chunk whenever that is full.
func (g *group) read(ctx context.Context, c *chunk, shard int, epoch uint64) error {
	at, rest := g.catalog.positions[shard], g.rest(ctx)
	for {
		before := at.Log
		events, lines, erasures := len(c.Events), len(c.Lines), len(c.erasures)
		next, err := g.Shards.ReadFolded(ctx, shard, epoch, at.Log, 1<<12, func(e *logscan.Event) error {
			c.Add(shard, e)
			if day := e.Control.GetTick().GetDate(); day > at.Day {
				at.Day = day
			}
			g.change(e.CustomerID)
			if row := &c.Events[len(c.Events)-1]; row.Kind == eraseKind && row.Result == applied {
				c.erasures = append(c.erasures, erasure{row.CustomerID, row.Shard, row.LogOffset, row.LogIndex, g.Now()})
			}
			return rest()
		})
		if g.lost(err, epoch, shard) {
			c.Events, c.Lines, c.erasures = c.Events[:events], c.Lines[:lines], c.erasures[:erasures]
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
		if c.rows() >= rowsAtOnce {
			if err := g.write(ctx, c); err != nil {
				return err
			}
			*c = *g.newChunk()
		}
	}
	return g.readTransitions(ctx, c, shard, epoch)
}

// lost reports whether a shard of the group, but not the group itself, has got another owner or failed.
func (g *group) lost(err error, epoch uint64, shard int) bool {
	if err == nil || !g.Together || shard == g.shard {
		return false
	}
	var (
		stale    *messages.StaleEpochError
		inactive *actors.NotActiveError
	)
	_, epochs := g.owned()
	return errors.As(err, &stale) || errors.As(err, &inactive) || epochs[shard] != epoch
}

// name returns the name for new files with rows of a range, but for table and month.
func (g *group) name(from, next uint64) File {
	g.number++
	f := File{Log: g.log, Shard: g.shard, Epoch: g.epoch, Number: g.number, From: from, Next: next}
	if g.Together {
		f.Shard = AllShards
	}
	return f
}

// write writes the files of a chunk and commits them.
func (g *group) write(ctx context.Context, c *chunk) error {
	if len(c.positions) == 0 {
		return nil
	}
	g.forget(c)
	of := g.name(c.from, c.next)
	sent := Counts{}
	sent.Events(&c.Rows, g.Calendar)
	files := slices.Concat( // lines first: who reads meanwhile finds those of each order
		OrderLines.divide(of, c.Lines), Events.divide(of, c.Events), Transitions.divide(of, c.transitions), Distributions.divide(of, sent.Rows()))
	var ch change
	for shard, at := range c.positions {
		ch.position(shard, at)
	}
	for _, e := range c.erasures {
		ch.put(e.name(), e)
	}
	if err := g.add(ctx, files, &ch); err != nil {
		return err
	}
	return g.drop(ctx, c)
}

// drop deletes what the shards kept for reading the part of the log that a chunk has.
func (g *group) drop(ctx context.Context, c *chunk) error {
	_, epochs := g.owned()
	for shard, at := range c.positions {
		values, err := g.Shards.DropFolded(ctx, shard, epochs[shard], at.Log)
		if err == nil && len(values) > 0 {
			err = g.Store.PutValues(ctx, shard, epochs[shard], values)
		}
		if err != nil && !g.lost(err, epochs[shard], shard) {
			return err
		}
	}
	return nil
}

// add writes files and commits them together with a change. Before that it notes them as garbage, so that they are deleted if this owner does not
// get to the commit.
func (g *group) add(ctx context.Context, files []newFile, ch *change) error {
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
		body, rows, err := f.encode(g.rest(ctx))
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
	g.show()
	return nil
}

// garbageAge is how long garbage is deleted again and again: an owner that was replaced may still write a file that it has begun.
const garbageAge = 24 * time.Hour

// collect deletes garbage.
func (g *group) collect(ctx context.Context) error {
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
	// rowsPerFile bounds the rows of a merged file.
	rowsPerFile = 4 << 20
	// smallFile is the number of rows up to which files are always merged: that takes less than a second.
	smallFile = 250_000
)

// compact merges the files of each table and month, except for files that are much larger than the others together.
func (g *group) compact(ctx context.Context) error {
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

// mergeable returns the files of a month that are worth merging. So a row is merged about as often as the month doubles.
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

// replace merges files of one table and month into one, without the rows of erased customers. finally also drops erase events.
func (g *group) replace(ctx context.Context, files []FileInfo, finally bool) error {
	of := g.name(files[0].From, files[0].Next)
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
	return g.add(ctx, []newFile{{of, func(rest rest) ([]byte, int64, error) {
		return g.Warehouse.merge(ctx, names, g.dropErased(of.Table, finally), rest)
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
		if f.Month < oldest {
			ch.replace(f.File, now)
		}
	}
	if err := g.catalog.commit(ctx, &ch); err != nil {
		return err
	}
	g.show()
	return nil
}

// rest returns what the writer calls between short pieces of work.
func (g *group) rest(ctx context.Context) rest {
	return func() error { return g.pace.rest(ctx) }
}

// catchUp is how late the writer may be until it no longer rests for the shards.
const catchUp = time.Hour

// busy reports whether the writer has to leave the processor to the shards: they have events to fold, or had some since the
// last call.
func (w *Writer) busy() bool {
	w.mu.Lock()
	shards, now := slices.Collect(maps.Keys(w.epochs)), w.Now()
	for _, g := range w.groups {
		if g.late(now) > catchUp {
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
