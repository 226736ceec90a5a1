package warehouse

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"footfall/actors"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
	"footfall/store"
)

// Store is the part of the checkpoint store that the writer uses.
type Store interface {
	store.OwnerReader
	store.CheckpointReader
	store.TransitionReader
	store.ValueStore
	CheckFence(ctx context.Context, shard int, epoch uint64) error
}

// Log is the part of [store.Log] that the writer uses.
type Log interface {
	UUID() string
	Open(ctx context.Context, shard int, at messages.LogPosition) (store.Reader, error)
	Bounds(ctx context.Context, shard int) (first, next uint64, err error)
}

// Shards are the shards of a node. *actors.Host implements it.
type Shards interface {
	// ReadFolded calls each for the events that a shard has folded, in order, from a log position
	// up to its last checkpoint or about limit events. It returns the position at which to
	// continue, also with logscan.ErrSkipped.
	ReadFolded(ctx context.Context, shard int, epoch uint64, from messages.LogPosition, limit int, each func(*logscan.Event) error) (next messages.LogPosition, err error)
	// DropFolded returns the changes to the shard's values that delete the data kept for ReadFolded
	// before a log position.
	DropFolded(ctx context.Context, shard int, epoch uint64, before messages.LogPosition) (drop []messages.ShardValue, err error)
	// States calls each with the customers of a shard for whom wanted is true, without guests.
	States(ctx context.Context, shard int, wanted func(id string) bool, each func(*actors.State)) error
	ShardStatus(shard int) actors.Status
	// WaitShardIdle returns once a shard has folded its log and appended the resulting relays to
	// other logs. With derived it also waits for scores and audiences.
	WaitShardIdle(ctx context.Context, shard int, derived bool) error
	CheckpointShard(ctx context.Context, shard int) error
}

// Options configure a writer.
type Options struct {
	Warehouse *Warehouse
	Shards    Shards
	Store     Store
	// WaitIdle is WaitShardIdle for all shards of the cluster. If it is nil, a flush may miss the
	// relays between shards.
	WaitIdle func(ctx context.Context) error
	// Catalogue returns the products; nil before they are loaded. Without this function the table
	// products is not written.
	Catalogue func() *catalogue.Catalogue
	Log       Log
	// Identity is the store's identity.
	Identity messages.Identity
	// SingleNode means that this node always owns all shards, so one file may hold rows of all of
	// them.
	SingleNode bool
	// Predicts returns the label that a model version predicts, such as churn_28d, or "" if it is
	// unknown.
	Predicts func(model, version string) string
	// Periods returns the different periods of all versions' labels, in days. It may be nil without
	// models.
	Periods  func() []int32
	Calendar *behavior.Calendar
	// Interval is the maximum time that a small number of events waits to be written.
	Interval time.Duration
	// Memory limits the writer's buffers, in bytes; 0 is [DefaultMemory]. They are only held during
	// a write. With less memory, a large backlog gives more and smaller files.
	Memory int64
	// Reserve is the disk space in bytes that the writer leaves free, because log and store may
	// share the disk.
	Reserve int64
	// Retention is how long months are kept; 0 is forever.
	Retention time.Duration
	Now       func() time.Time
	Logger    *slog.Logger
	Registry  prometheus.Registerer
	// Health gets the results of background work; it may be nil.
	Health *health.Monitor
}

// DefaultMemory is the default of Options.Memory, in bytes.
const DefaultMemory = 150 << 20

// Writer writes the events that this node's shards have folded to a warehouse. Shards that are
// written together form a group.
//
//	read log and outcomes ─► write files ─► commit ─► merge small files ─► commit
//
// Invariants:
//  1. A row is in one valid file: a [Manifest] lists the valid files together with the positions of
//     the shards. The store only fences it, so it may go back in time.
//  2. A file is deleted, and the log trimmed, only after a manifest that every later owner sees.
type Writer struct {
	Options
	log     string
	metrics *metrics
	// writing admits one group at a time, because a group buffers its rows in memory, or
	// parallelFlushes groups with few rows.
	writing *semaphore.Weighted

	mu     sync.Mutex
	epochs map[int]uint64     // of the shards that the node owns
	fresh  map[int]*freshness // of the same shards
	groups map[int]*group     // by first shard
	// folded is the sum of the shards' log offsets at the last call of idlePerWork.
	folded uint64
	// requests counts the calls of RequestFlush and Own.
	requests uint64
	// startingFlush is set while a caller runs startFlush. flushHadRows is set if the last flush
	// had events to write.
	startingFlush, flushHadRows bool
}

// parallelFlushes is how many groups may flush a few rows at the same time. They mostly wait for
// the store and the object store.
const parallelFlushes = 4

// NewWriter returns a writer that works once [Writer.Own] is called.
func NewWriter(o Options) *Writer {
	o.Memory = cmp.Or(o.Memory, DefaultMemory)
	w := &Writer{
		Options: o, log: LogName(o.Log.UUID()),
		writing: semaphore.NewWeighted(parallelFlushes), epochs: map[int]uint64{}, fresh: map[int]*freshness{}, groups: map[int]*group{},
	}
	w.metrics = newMetrics(w, o.Registry)
	return w
}

// Own writes a shard until ctx ends. Pass it to [actors.Host.WhileOwned].
func (w *Writer) Own(ctx context.Context, shard int, epoch uint64) {
	g := w.addShard(shard, epoch)
	if g == nil {
		<-ctx.Done() // the group of shard 0 writes it
		w.removeShard(shard, epoch)
		return
	}
	g.setMoved(false)
	g.run(ctx)
	if w.removeShard(shard, epoch) {
		g.setMoved(true)
	}
}

// firstShard returns the first shard of a shard's group.
func (w *Writer) firstShard(shard int) int {
	if w.SingleNode {
		return 0
	}
	return shard
}

// addShard registers an owned shard. It returns a new group if the shard is the first of one.
func (w *Writer) addShard(shard int, epoch uint64) *group {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requests++ // the previous owner may have had a request
	w.epochs[shard], w.fresh[shard] = epoch, &freshness{required: w.requests}
	if first := w.firstShard(shard); first != shard {
		if g := w.groups[first]; g != nil && g.loaded {
			w.fresh[shard].written = new(g.positions[shard])
		}
		return nil
	}
	g := &group{
		Writer: w, shard: shard, epoch: epoch, logger: w.Logger, wake: make(chan struct{}, 1), progress: map[int]progress{},
		throttle: throttle{idlePerWork: w.idlePerWork, urgent: w.isUrgent}, bytesPerEvent: usualBytesPerEvent, compacted: w.Now(),
		due: w.Now(), // until the group has found out what is written
	}
	if !w.SingleNode {
		g.logger = w.Logger.With("shard", shard)
	}
	w.groups[shard] = g
	return g
}

// removeShard unregisters a shard, and reports whether it did. A failed shard may have restarted with
// a new epoch while its previous writer was still waiting for the disk.
func (w *Writer) removeShard(shard int, epoch uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.epochs[shard] != epoch {
		return false
	}
	for other, f := range w.fresh {
		if w.firstShard(other) == shard {
			f.written = nil // Files no longer lists the group's files
		}
	}
	delete(w.epochs, shard)
	delete(w.fresh, shard)
	delete(w.groups, shard)
	return true
}

// setMoved tells the cache whether the group's shards have left this node.
func (g *group) setMoved(moved bool) {
	if err := g.Warehouse.local.setMoved(g.fileShard(), moved); err != nil {
		g.logger.Error("cached files of the warehouse could not be deleted", "error", err)
	}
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

// IsPartial reports whether the files permanently lack events of some of this node's shards: see
// [Position.Partial].
func (w *Writer) IsPartial(shards []int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(shards, func(shard int) bool {
		g := w.groups[w.firstShard(shard)]
		return g != nil && g.positions[shard].Partial
	})
}

// LastDay returns the last day whose end is written for a shard; "" if there is none.
func (w *Writer) LastDay(shard int) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if g := w.groups[shard]; g != nil {
		return g.positions[shard].Customers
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
	// manifest is the last committed one, and committed its time. cleaned is the last one whose
	// predecessors are deleted.
	manifest, cleaned manifestName
	committed         time.Time
	// garbage has the invalid files that are not deleted yet.
	garbage map[File]struct{}
	sweeps  sweeps
	// wake ends the wait for the next poll.
	wake     chan struct{}
	throttle throttle
	// untidy is set if files were written since the last complete maintenance.
	untidy bool
	// postponed is set if compaction waits for a pause in the events.
	postponed bool
	// unwritten is an upper bound of the unwritten events at the last call of isDue.
	unwritten uint64
	// products decides when the table products is written.
	products productPolls
	// number counts the calls of nextFile.
	number int
	// wrote is the start time of the last complete round, compacted the end of the last compaction.
	wrote, compacted time.Time
	// waitingSince is about when the oldest unwritten event was checkpointed.
	waitingSince time.Time
	// before is how many events the shards had folded when isDue was last called. loading is set if
	// many had arrived since the call before.
	before  uint64
	loading bool
	// bytesPerEvent is the memory that an event took in the last large chunk.
	bytesPerEvent int64
	// progress has the event counts of each shard.
	progress map[int]progress
	// changed holds hashes of the customers with events since their last snapshot. It is nil if
	// they are unknown, as after a restart, or too many.
	changed map[uint64]struct{}

	// The fields below are guarded by Writer.mu.

	// valid and positions are copies of the catalog's, once it is loaded.
	valid     []FileInfo
	positions map[int]Position
	loaded    bool
	// listed is the group's part of the last listing of any group, until a sweep takes it.
	listed *listing
	// due is the time at which a write became due, or zero.
	due time.Time
	// failed is set from an error until the retry.
	failed bool
	// failures counts the errors, and failure is the last one.
	failures uint64
	failure  error
	// flushesWanted counts the flushes; flushesServed is that count at the start of the last
	// complete round.
	flushesWanted, flushesServed uint64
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
	retry.Reset()
	for {
		g.setFailure(nil)
		err := g.writeLoop(ctx, retry.Reset)
		g.setFailure(err)
		if ctx.Err() != nil {
			return
		}
		delay := retry.NextBackOff()
		g.metrics.errors.Inc()
		g.reportHealth(ctx, err)
		g.logger.Error("the warehouse could not be written; trying again", "warehouse", g.Warehouse.Location(), "error", err, "in", delay)
		select {
		case <-time.After(delay):
		case <-g.wake: // an erase waits
		case <-ctx.Done():
			return
		}
	}
}

// reportHealth records whether the group's last poll has done all work that was due.
func (g *group) reportHealth(ctx context.Context, err error) {
	g.Health.Report(ctx, health.Warehouse, "the warehouse cannot be written", err)
}

// setFailure records the error after which the group waits for a retry, or nil once it retries.
// Nobody waits for its flush meanwhile.
func (g *group) setFailure(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed = err != nil; g.failed {
		g.flushesServed, g.failures, g.failure = g.flushesWanted, g.failures+1, err
		g.due = cmp.Or(g.due, g.Now()) // also if it has failed before it could look for events
	}
}

// writeLoop writes whenever a round is due or a flush is wanted. Maintenance follows a flush only
// at the next poll, because the report that asked for it is about to open the files.
func (g *group) writeLoop(ctx context.Context, succeeded func()) error {
	if err := g.loadState(ctx); err != nil {
		return err
	}
	poll := time.NewTicker(min(pollInterval, g.Interval))
	defer poll.Stop()
	for polled := true; ; {
		if polled {
			g.checkpointIfDue(ctx)
		}
		if due, flush := g.isDue(), g.hasFlush(); due && polled || flush {
			weight := int64(parallelFlushes)
			if flush && g.unwritten <= some && !g.hasEndedDay() {
				weight = 1
			}
			if err := g.withPermit(ctx, weight, g.writePending); err != nil {
				return err
			}
		}
		if polled && g.areProductsDue() {
			if err := g.withPermit(ctx, 1, g.writeProducts); err != nil {
				return err
			}
			succeeded()
		}
		if polled && g.needsMaintenance() {
			if err := g.withPermit(ctx, parallelFlushes, g.maintain); err != nil {
				return err
			}
			succeeded()
		}
		if polled && g.isManifestOutdated() {
			if err := g.withPermit(ctx, 1, g.renewManifest); err != nil {
				return err
			}
			succeeded()
		}
		if polled {
			g.reportHealth(ctx, nil)
		}
		select {
		case <-poll.C:
			polled = true
		case <-g.wake:
			polled = false
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (g *group) withPermit(ctx context.Context, weight int64, do func(context.Context) error) error {
	if err := g.writing.Acquire(ctx, weight); err != nil {
		return err
	}
	defer g.writing.Release(weight)
	return do(ctx)
}

// publishFiles makes the catalog's valid files and positions visible to other goroutines.
func (g *group) publishFiles() {
	files, positions := g.catalog.list(), maps.Clone(g.catalog.positions)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.valid, g.positions, g.loaded = files, positions, true
	for shard, f := range g.fresh {
		if g.firstShard(shard) == g.shard {
			f.written = new(positions[shard])
		}
	}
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

// overdue returns how long a write has been due.
func (g *group) overdue(now time.Time) time.Duration {
	if g.due.IsZero() {
		return 0
	}
	return now.Sub(g.due)
}

// writePending writes all checkpointed events and ended days.
func (g *group) writePending(ctx context.Context) error {
	shards, _ := g.ownedShards()
	g.mu.Lock()
	began, flushes := g.Now(), g.flushesWanted
	for _, shard := range shards {
		if f := g.fresh[shard]; f != nil {
			f.inRound = f.saved
		}
	}
	g.mu.Unlock()
	g.untidy = true
	if err := g.writeEvents(ctx); err != nil {
		return err
	}
	if err := g.endDays(ctx); err != nil {
		return err
	}
	g.wrote, g.waitingSince = began, began
	g.observeShards(shards)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.flushesServed = flushes
	return nil
}

func (g *group) needsMaintenance() bool {
	return g.untidy || g.postponed && !g.loading || g.sweeps.isDue(g.Now())
}

// maintain erases customers, merges small files, and deletes expired files and garbage. It leaves
// untidy set if work remains.
func (g *group) maintain(ctx context.Context) error {
	if err := g.erase(ctx); err != nil {
		return err
	}
	g.untidy = false
	if err := g.compact(ctx); err != nil {
		return err
	}
	if err := g.expire(ctx); err != nil {
		return err
	}
	if err := g.sweep(ctx); err != nil {
		return err
	}
	return g.deleteGarbage(ctx)
}

// chunkSize returns the limit of the buffered rows in bytes. The rest of the memory is for sorting
// and encoding them.
func (w *Writer) chunkSize() int64 { return w.Memory * 2 / 3 }

// usualBytesPerEvent is about the memory of the rows of an order with three lines.
const usualBytesPerEvent = 220

// chunk has rows for one commit.
type chunk struct {
	Rows
	transitions buffer[Transition]
	positions   map[int]Position
	// from and next are sums over the positions of the shards.
	from, next uint64
	erasures   []Erasure
	// read counts the events, and limit is the maximum size in bytes.
	read, limit int64
	// began is the start of the round.
	began time.Time
}

func (c *chunk) size() int64 { return c.Rows.size() + c.transitions.size }

func (c *chunk) isFull() bool { return c.size() >= c.limit }

func (c *chunk) reset() {
	c.Rows.reset()
	c.transitions.reset()
	c.positions, c.from, c.next, c.erasures, c.read = map[int]Position{}, 0, 0, nil, 0
}

// cursor reads the log of a shard during a round.
type cursor struct {
	shard int
	epoch uint64
	// until is the checkpoint at the start of the round, at which it ends unless it follows the log.
	// Following keeps the shards in step although their checkpoints are not.
	until uint64
	// appended is when the last read message was appended, in Unix milliseconds.
	appended int64
	redactor redactor
}

// eventsPerRead is about how many events are read from one shard before the next one's turn.
const eventsPerRead = 2 << 10

// errShardLost means that a chunk has a part of a message of a shard that has another owner now.
var errShardLost = errors.New("the shard was lost")

// writeEvents writes the events that the shards have folded since the last commit. It reads them in
// about the order in which they were appended to all logs. If they are sorted by time, each chunk
// then has large files of a few months.
func (g *group) writeEvents(ctx context.Context) error {
	shards, epochs := g.ownedShards()
	var all []*cursor
	for _, shard := range shards {
		all = append(all, &cursor{
			shard: shard, epoch: epochs[shard], until: g.Shards.ShardStatus(shard).Checkpointed.Next,
			redactor: redactor{calendar: g.Calendar, load: func() (*footfallv1.CheckpointMeta, error) { return g.Store.Load(ctx, shard, epochs[shard]) }},
		})
	}
	c := &chunk{Rows: Rows{Currency: g.Identity.Currency, Calendar: g.Calendar}, positions: map[int]Position{}, limit: g.chunkSize(), began: g.Now()}
	defer c.reset()
	for cursors := slices.Clone(all); len(cursors) > 0; {
		oldest := slices.MinFunc(cursors, func(a, b *cursor) int { return cmp.Compare(a.appended, b.appended) })
		more, err := g.read(ctx, c, oldest)
		if errors.Is(err, errShardLost) {
			c.reset()
			all = slices.DeleteFunc(all, func(other *cursor) bool { return other == oldest })
			cursors = slices.Clone(all)
			continue
		}
		if err != nil {
			return fmt.Errorf("shard %d: %w", oldest.shard, err)
		}
		if !more {
			cursors = slices.DeleteFunc(cursors, func(other *cursor) bool { return other == oldest })
		}
		if c.isFull() {
			if err := g.write(ctx, c); err != nil {
				return err
			}
			c.reset()
			if g.followsLog(c) {
				cursors = slices.Clone(all) // the others may have new checkpoints by now
			}
		}
	}
	return g.write(ctx, c)
}

// maxRound limits how long a round follows a growing log, because erasures and the rows of a day
// wait for its end.
const maxRound = 10 * time.Minute

// followsLog reports whether a round also reads the events that were checkpointed since it began.
func (g *group) followsLog(c *chunk) bool { return !g.isUrgent() && g.Now().Sub(c.began) < maxRound }

// positionAfter returns the position of a shard once a chunk is committed.
func (g *group) positionAfter(c *chunk, shard int) Position {
	if at, ok := c.positions[shard]; ok {
		return at
	}
	return g.catalog.positions[shard]
}

// read adds the next events of a shard to a chunk, and after the last ones its transitions.
func (g *group) read(ctx context.Context, c *chunk, from *cursor) (more bool, err error) {
	at, yield := g.positionAfter(c, from.shard), g.yield(ctx)
	before, limit := c.read, eventsPerRead
	if !g.SingleNode {
		limit = math.MaxInt // opening a stream is expensive
	}
	next, err := g.Shards.ReadFolded(ctx, from.shard, from.epoch, at.Log, limit, func(folded *logscan.Event) error {
		c.read++
		e, err := from.redactor.redact(folded)
		if err != nil {
			return err
		}
		if err := c.Add(from.shard, e); err != nil {
			return err
		}
		from.appended = e.Record.Time
		at.Partial = at.Partial || isRestore(e)
		if day := e.Control.GetTick().GetDate(); day > at.Day {
			at.Day = strings.Clone(day)
		}
		g.markChanged(e.CustomerID)
		if row := &c.event; row.Kind == eraseKind && row.Result == applied {
			c.erasures = append(c.erasures, newErasure(row, e.Control.GetRelay(), g.Now()))
		}
		folded.Stop = c.isFull()
		return yield()
	})
	if errors.Is(err, logscan.ErrSkipped) {
		at.Partial, err = true, nil
	}
	if g.lostShard(err, from.epoch, from.shard) {
		if c.read > before {
			return false, errShardLost
		}
		return false, nil // another owner continues
	}
	if err != nil {
		return false, err
	}
	if next != at.Log {
		c.from, c.next = c.from+at.Log.Next, c.next+next.Next
		at.Log = next
		c.positions[from.shard] = at
		if next.Next < from.until || g.followsLog(c) {
			return true, nil
		}
	}
	return g.readTransitions(ctx, c, from.shard, from.epoch)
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
	return File{Log: g.log, Shard: g.fileShard(), Epoch: g.catalog.epoch, Number: g.number, From: from, Next: next}
}

// fileShard returns the shard in the names of the group's files.
func (g *group) fileShard() int { return g.fileShardOf(g.shard) }

func (w *Writer) fileShardOf(shard int) int {
	if w.SingleNode {
		return AllShards
	}
	return shard
}

// write writes the files of a chunk and commits them.
func (g *group) write(ctx context.Context, c *chunk) error {
	if len(c.positions) == 0 {
		return nil
	}
	sent := Counts{}
	sent.Events(&c.Rows)
	if size := c.size(); size >= c.limit/4 {
		g.bytesPerEvent = min(size/max(1, c.read), 100*usualBytesPerEvent)
	}
	erasures := append(g.pendingErasures(), c.erasures...)
	// New orders need no row to tie withdrawals to their lines, which are dropped with them.
	erased := func(table string) *filter { return dropErased(erasures, table, table == Orders.Name) }
	tombstones, err := g.tombstones(ctx, c.erasures)
	if err != nil {
		return err
	}
	of := g.nextFile(c.from, c.next)
	files := slices.Concat(
		c.files(of, erased), c.transitions.files(of, erased), Distributions.splitByMonth(of, sent.Rows()), Tombstones.splitByMonth(of, tombstones))
	if err := g.commitFiles(ctx, files, &change{positions: g.stampPositions(ctx, c.positions), erasures: c.erasures}); err != nil {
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

// commitFiles writes files and commits them together with a change.
func (g *group) commitFiles(ctx context.Context, files []newFile, ch *change) error {
	if len(files) > 0 {
		if free, err := g.Warehouse.files.free(); err != nil || free < g.Reserve {
			return cmp.Or(err, fmt.Errorf("the disk has %d MiB free, less than %d MiB: free some space, or lower warehouse.retention", free>>20, g.Reserve>>20))
		}
	}
	for len(files) > 0 {
		n := 1
		for n < len(files) && files[n].Table == files[0].Table {
			n++
		}
		if err := g.writeTable(ctx, files[:n], ch); err != nil {
			return err
		}
		files = files[n:]
	}
	return g.commit(ctx, ch)
}

// parallelWrites is how many files of a table are stored at the same time. They mostly wait for the
// disk or the object store.
const parallelWrites = 4

// writeTable writes new files of one table, and adds them to a change.
func (g *group) writeTable(ctx context.Context, files []newFile, ch *change) error {
	var writes errgroup.Group
	writes.SetLimit(parallelWrites)
	encoding, stop := context.WithCancel(ctx)
	defer stop()
	for _, f := range files {
		content, err := f.encode(g.yield(encoding))
		if err = cmp.Or(err, encoding.Err()); err != nil {
			return cmp.Or(writes.Wait(), fmt.Errorf("%s: %w", f, err))
		}
		if content.rows == 0 {
			continue // all of them were erased
		}
		info := FileInfo{File: f.File, Rows: content.rows, Bytes: int64(len(content.body))}
		if f.Table == Orders.Name {
			if info, err = describe(f.File, bytes.NewReader(content.body), info.Bytes); err != nil {
				return cmp.Or(writes.Wait(), err)
			}
		}
		ch.added = append(ch.added, info)
		writes.Go(func() error {
			if err := g.Warehouse.files.write(ctx, f.Path(), content.body); err != nil {
				stop()
				return err
			}
			g.metrics.rows.WithLabelValues(f.Table).Add(float64(content.rows - content.copied))
			g.metrics.bytes.Add(float64(len(content.body)))
			return nil
		})
	}
	return writes.Wait()
}

// neverExpired are the tables whose old rows still hold.
var neverExpired = []string{VisibleIDs.Name, Withdrawals.Name, ProductsTable, Tombstones.Name}

// expire deletes the months that ended before the retention.
func (g *group) expire(ctx context.Context) error {
	if g.Retention <= 0 {
		return nil
	}
	oldest := monthOf(g.Now().Add(-g.Retention)).String()
	ch := change{trimmedBefore: oldest}
	for f := range g.catalog.files {
		if f.Month < oldest && !slices.Contains(neverExpired, f.Table) {
			ch.removed = append(ch.removed, f)
		}
	}
	if len(ch.removed) == 0 {
		return nil
	}
	return g.commit(ctx, &ch)
}

// yield returns the function that the writer calls between short units of work.
func (g *group) yield(ctx context.Context) yieldFunc {
	return func() error { return g.throttle.yield(ctx) }
}

// maxThrottleDelay is how overdue a write may become before the writer stops yielding to the
// shards.
const maxThrottleDelay = time.Hour

// idlePerWork returns how many times longer than it has worked the writer should sleep, to leave the
// CPU to the shards. It does not sleep if they have folded nothing since the last call, or after a
// request for a flush, which ends an import.
func (w *Writer) idlePerWork() int {
	w.mu.Lock()
	shards, now, hurry := slices.Collect(maps.Keys(w.epochs)), w.Now(), false
	for _, g := range w.groups {
		hurry = hurry || g.overdue(now) > maxThrottleDelay
	}
	for _, f := range w.fresh {
		hurry = hurry || f.isRequestDue()
	}
	w.mu.Unlock()
	var lag, folded uint64
	for _, shard := range shards {
		st := w.Shards.ShardStatus(shard)
		lag, folded = lag+st.Lag, folded+st.Next
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.folded
	w.folded = folded
	switch {
	case lag > 0 && !hurry:
		return idleWhileLagging
	case folded != before && !hurry:
		return idleWhileFolding
	default:
		return 0
	}
}
