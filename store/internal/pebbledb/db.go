package pebbledb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"footfall/messages"
)

// spaceCheckBytes is how many bytes may be written between two checks of the free disk space.
const spaceCheckBytes = 1 << 20

// After a sync that several commits have waited for, Pebble delays the next sync so that more
// commits share it. A sync costs as much CPU as folding fifty events. With few commits, the delay
// is not worth it.
const (
	syncDelay  = 500 * time.Microsecond
	fewCommits = 4
)

// Options configure a [DB].
type Options struct {
	// Name is "log" or "store": the database's name in errors and log lines.
	Name string
	// Pebble holds the caller's tuning. Open sets FS, Logger, EventListener and Lock.
	Pebble *pebble.Options
	// FS is the file system; nil means the disk.
	FS vfs.FS
	// Logger gets the messages of Pebble; nil discards them.
	Logger *slog.Logger
	// Reserve is the free disk space, in bytes, below which writes are refused; 0 means none.
	// Pebble needs it to flush its memory and to compact.
	Reserve int64
}

// DB is an open database. All methods are safe for concurrent use.
type DB struct {
	// Pebble is the database itself, for reads between Enter and leave and for building batches. To
	// write a batch, call Write and Wait, or Commit.
	Pebble *pebble.DB

	name    string
	dir     string
	log     *slog.Logger
	guard   *guard
	lock    *pebble.Lock
	reserve uint64

	// tableOptions are the options of the tables of WriteTable, and tables numbers their files.
	tableOptions sstable.WriterOptions
	tables       atomic.Uint64

	failed atomic.Pointer[messages.UnavailableError]
	// unchecked counts the bytes written since the last check of the free space.
	unchecked atomic.Int64
	refused   atomic.Uint64
	commits   atomic.Uint64
	// waiting counts the running calls of Wait.
	waiting atomic.Int64

	// mu is locked for reading by every call that uses Pebble, and for writing by Close.
	mu     sync.RWMutex
	closed bool
	// done is closed when Close begins.
	closing sync.Once
	done    chan struct{}
}

// Open opens or creates the database in dir. It fails with *messages.UnavailableError if the
// directory is in use, full or damaged.
func Open(dir string, o Options) (*DB, error) {
	fs := o.FS
	if fs == nil {
		fs = vfs.Default
		// Pebble recognises a directory that this process has already locked by its path.
		abs, err := filepath.Abs(dir)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.Name, err)
		}
		dir = abs
	}
	db := &DB{name: o.Name, dir: dir, log: o.Logger, reserve: uint64(max(o.Reserve, 0)), done: make(chan struct{})}
	if db.log == nil {
		db.log = slog.New(slog.DiscardHandler)
	}
	db.guard = newGuard(fs, db.fail)

	if err := fs.MkdirAll(dir, 0o755); err != nil {
		return nil, db.unavailable(err)
	}
	lock, err := pebble.LockDirectory(dir, fs)
	if errors.Is(err, os.ErrPermission) {
		return nil, &messages.UnavailableError{What: o.Name, Reason: fmt.Sprintf("this user may not write to %s: run the program as the user of the node", dir), Err: err}
	}
	if err != nil {
		return nil, &messages.UnavailableError{
			What:   o.Name,
			Reason: fmt.Sprintf("%s is in use by another node: stop that node first, or use another folder", dir),
			Err:    err,
		}
	}
	db.lock = lock
	if err := db.removeSnapshot(); err != nil { // of a crash
		return nil, errors.Join(db.unavailable(err), lock.Close())
	}
	po := o.Pebble
	po.FS = db.guard
	po.Lock = lock
	po.WALMinSyncInterval = func() time.Duration {
		if db.waiting.Load() < fewCommits {
			return 0
		}
		return syncDelay
	}
	po.LoggerAndTracer = nil
	po.Logger = logger{db}
	po.EventListener = &pebble.EventListener{
		BackgroundError: func(err error) {
			db.log.Warn("a flush or compaction failed", "database", db.name, "error", err)
		},
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			db.Fail(fmt.Errorf("%w: %w", pebble.ErrCorruption, i.Details))
		},
	}
	db.Pebble, err = pebble.Open(dir, po)
	if err != nil {
		return nil, errors.Join(db.unavailable(err), lock.Close())
	}
	po.EnsureDefaults()
	db.tableOptions = po.MakeWriterOptions(0, db.Pebble.TableFormat())
	// Most tables are soon compacted, and then compressed.
	db.tableOptions.Compression = sstable.NoCompression
	db.guard.armed.Store(true)
	return db, nil
}

// Enter keeps the database open until the caller calls leave. It fails with [DB.ErrClosed] once the
// database is closed.
func (db *DB) Enter() (leave func(), err error) {
	db.mu.RLock()
	if db.closed {
		db.mu.RUnlock()
		return nil, db.ErrClosed()
	}
	return db.mu.RUnlock, nil
}

// Done returns a channel that is closed when Close begins.
func (db *DB) Done() <-chan struct{} { return db.done }

// Close waits until every caller of Enter has left, then closes the database. It is idempotent.
func (db *DB) Close() error {
	// Blocked compactions go first: a commit may be waiting for one.
	db.closing.Do(func() {
		close(db.done)
		close(db.guard.closing)
	})
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed {
		return nil
	}
	db.closed = true
	var err error
	if db.failed.Load() == nil {
		// The checksums of tables cover every byte; the checksums of Pebble's log do not cover its end.
		// And the next start is faster without a log to replay.
		err = db.Pebble.Flush()
	}
	err = errors.Join(err, db.Pebble.Close(), db.lock.Close())
	if db.guard.frozen() != nil {
		// Err has already reported the cause; the errors of Pebble only follow from it.
		return nil
	}
	return err
}

// CheckWritable fails with *messages.UnavailableError if n more bytes cannot be written: the
// database has failed, or the free disk space is below the reserve. The second condition ends once
// space is freed.
func (db *DB) CheckWritable(n int) error {
	if f := db.failed.Load(); f != nil {
		return f
	}
	if db.reserve == 0 || db.unchecked.Add(int64(n)) < spaceCheckBytes {
		return nil
	}
	u, err := db.guard.GetDiskUsage(db.dir)
	switch {
	case err != nil:
		// Some file systems do not report it; there the first failed write shows that the disk is
		// full.
		db.unchecked.Store(0)
		return nil
	case u.AvailBytes < db.reserve:
		db.refused.Add(1)
		return &messages.UnavailableError{
			What: db.name,
			Reason: fmt.Sprintf("%s has %d MiB free, below the reserve of %d MiB: free space on this disk, or shorten the retention of the log",
				db.dir, u.AvailBytes>>20, db.reserve>>20),
			Err: syscall.ENOSPC,
		}
	}
	db.unchecked.Store(0)
	return nil
}

// Write appends a batch to Pebble's log. The caller must call Wait next. Batches become durable in
// the order of their Writes.
func (db *DB) Write(b *pebble.Batch) error {
	if f := db.failed.Load(); f != nil {
		return f
	}
	return db.Pebble.ApplyNoSyncWait(b, pebble.Sync)
}

// Wait returns once a batch passed to Write is durable, and closes the batch.
func (db *DB) Wait(b *pebble.Batch) error {
	db.waiting.Add(1)
	defer db.waiting.Add(-1)
	err := errors.Join(b.SyncWait(), b.Close())
	// Checked after the sync: a lost write freezes the guard before the sync returns.
	if f := db.failed.Load(); f != nil {
		return f
	}
	if err != nil {
		db.Fail(err)
		return db.failed.Load()
	}
	db.commits.Add(1)
	return nil
}

// WriteNoSync appends a batch to Pebble's log without waiting. The batch becomes durable with the
// next one that is waited for. The caller still owns the batch.
func (db *DB) WriteNoSync(b *pebble.Batch) error {
	if f := db.failed.Load(); f != nil {
		return f
	}
	if b.Empty() {
		return nil
	}
	return db.Pebble.Apply(b, pebble.NoSync)
}

// Commit writes a batch, waits until it is durable, and closes it.
func (db *DB) Commit(b *pebble.Batch) error {
	if b.Empty() {
		return b.Close()
	}
	if err := db.Write(b); err != nil {
		return err
	}
	return db.Wait(b)
}

// Fail makes the database refuse writes from now on, and freezes its directory.
func (db *DB) Fail(err error) { db.guard.freeze(err) }

// Err returns why the database refuses writes until it is opened again, as
// *messages.UnavailableError; nil while it works.
func (db *DB) Err() error {
	if f := db.failed.Load(); f != nil {
		return f
	}
	return nil
}

// ReadError converts an error of a read from Pebble to *messages.CorruptError, which also fails the
// database, or to *messages.UnavailableError. subject names the value that was read.
func (db *DB) ReadError(subject string, err error) error {
	switch {
	case err == nil:
		return nil
	case pebble.IsCorruptionError(err):
		return db.FailCorrupt(subject, err.Error())
	default:
		return &messages.UnavailableError{What: db.name, Reason: "reading " + subject + " failed: check the disk of " + db.dir, Err: err}
	}
}

// FailCorrupt fails the database, because its disk returned a value that was never written, and
// returns *messages.CorruptError.
func (db *DB) FailCorrupt(subject, reason string) error {
	c := &messages.CorruptError{What: subject, Reason: reason}
	db.Fail(c)
	return c
}

// fail records the first failure. The guard calls it once.
func (db *DB) fail(err error) {
	u := db.unavailable(err)
	db.failed.Store(u)
	db.log.Error("writes are refused from now on", "database", db.name, "error", u)
}

func (db *DB) unavailable(err error) *messages.UnavailableError {
	u := &messages.UnavailableError{What: db.name, Err: err}
	var corrupt *messages.CorruptError
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		u.Reason = fmt.Sprintf("the disk of %s is full: free space, then restart the node; no accepted data is lost", db.dir)
	case pebble.IsCorruptionError(err), errors.As(err, &corrupt):
		u.Reason = fmt.Sprintf("files in %s are damaged: check the disk, then restore the directory from a backup", db.dir)
	default:
		u.Reason = fmt.Sprintf("writing to %s failed: check the disk, then restart the node; no accepted data is lost", db.dir)
	}
	return u
}

// ErrClosed returns the error of calls after Close; it wraps os.ErrClosed.
func (db *DB) ErrClosed() error {
	return &messages.UnavailableError{What: db.name, Reason: "it is closed", Err: os.ErrClosed}
}

// Stats holds a database's counters since it was opened.
type Stats struct {
	// Commits counts durable batches, Refused the writes that were refused to keep the reserve
	// free.
	Commits, Refused uint64
	// DiskBytes is the size of the database on disk.
	DiskBytes uint64
	// WALBytes counts bytes written to Pebble's log, WrittenBytes the bytes written to its tables
	// by flushes, ingestions and compactions.
	WALBytes, WrittenBytes uint64
	// ReadAmplification is how many tables a read may have to search.
	ReadAmplification int
	// Failed is true once the database refuses writes until it is opened again.
	Failed bool
}

// Stats returns the counts; all zero once the database is closed.
func (db *DB) Stats() Stats {
	leave, err := db.Enter()
	if err != nil {
		return Stats{}
	}
	defer leave()
	m := db.Pebble.Metrics()
	var written uint64
	for i := range m.Levels {
		l := &m.Levels[i]
		written += l.TableBytesFlushed + l.TableBytesIngested + l.TableBytesCompacted
		if i == 0 {
			// Pebble counts the blobs of a flush as compacted, too.
			written += l.BlobBytesFlushed
		} else {
			written += l.BlobBytesCompacted
		}
	}
	return Stats{
		Commits:           db.commits.Load(),
		Refused:           db.refused.Load(),
		DiskBytes:         m.DiskSpaceUsage(),
		WALBytes:          m.WAL.BytesWritten,
		WrittenBytes:      written,
		ReadAmplification: m.ReadAmp(),
		Failed:            db.failed.Load() != nil,
	}
}

// logger forwards the messages of Pebble to slog. Unlike Pebble's own logger, it never ends the
// process.
type logger struct{ db *DB }

func (l logger) Infof(format string, args ...any) {
	if l.db.log.Enabled(context.Background(), slog.LevelDebug) {
		l.db.log.Debug("pebble", "database", l.db.name, "text", strings.TrimSpace(fmt.Sprintf(format, args...)))
	}
}

func (l logger) Errorf(format string, args ...any) {
	l.db.log.Warn("pebble reports an error", "database", l.db.name, "text", fmt.Sprintf(format, args...))
}

// Fatalf fails the database if Pebble expects the process to exit. Pebble continues on the
// frozen directory.
func (l logger) Fatalf(format string, args ...any) {
	err := fmt.Errorf(format, args...)
	for _, a := range args {
		if e, ok := a.(error); ok {
			err = fmt.Errorf("%w", e)
		}
	}
	l.db.Fail(err)
}
