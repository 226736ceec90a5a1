package pebblelog

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"footfall/messages"
	"footfall/store/internal/pebbledb"
)

// MaxBody is the largest body of a record, in bytes.
const MaxBody = 16 << 20

// Options configure a [Log].
type Options struct {
	// Logger gets the messages of Pebble; nil discards them.
	Logger *slog.Logger
	// Reserve is the free disk space, in bytes, below which appends are refused; 0 means none.
	Reserve int64
	// Memory is the bytes for the block cache and the memtables together; 0 means 64 MiB.
	Memory int64

	// Only tests set the remaining fields. fs is the file system; nil means the disk.
	fs vfs.FS
	// cacheBytes bounds the memory for records that slow readers read from disk.
	cacheBytes int64
	// memTableBytes is the size of each of Pebble's write buffers, of which there are up to four.
	memTableBytes uint64
}

// Log is the log of every shard. All methods are safe for concurrent use.
//
// An append takes these steps:
//
//  1. Encode the records in the caller's goroutine: checksums and compression.
//  2. Under the mutexes of the shards, take the next offsets and write one batch to Pebble's log,
//     so that the order of offsets is the order on disk.
//  3. Without the mutex, wait for the sync, which all waiting appends share.
//  4. Publish: raise the durable ends of the shards and wake their readers.
//
// A crash between steps 2 and 4 leaves unacknowledged records. The log then holds the first of
// them, in order, or none. For the same reason step 4 may raise the end past appends that still
// wait: a sync covers everything written before it.
//
// One goroutine that collects all waiting appends into one batch was half as fast
// (BenchmarkCommitter), because it cannot write while it syncs.
type Log struct {
	db   *pebbledb.DB
	uuid string

	mu     sync.Mutex
	shards map[int]*shard

	appends, records, rawBytes, storedBytes, read atomic.Uint64
}

// shard is the state of one shard's log.
type shard struct {
	id int

	// appendMu orders appends. next is the offset of the next append.
	appendMu sync.Mutex
	next     uint64

	// trimMu orders trims.
	trimMu sync.Mutex

	// readMu guards the readers' view: the records with first ≤ offset < durable, and trimSum, the
	// checksum of record first-1. wake is closed when durable grows; nil while no reader waits.
	readMu  sync.Mutex
	first   uint64
	trimSum uint32
	durable uint64
	wake    chan struct{}
	tail    tail
}

var encoders = sync.Pool{New: func() any { return new(encoder) }}

// Open opens or creates the log in dir.
func Open(dir string, o Options) (*Log, error) {
	db, err := pebbledb.Open(dir, pebbledb.Options{
		Name: "log", Pebble: tune(&o), FS: o.fs, Logger: o.Logger, Reserve: o.Reserve,
	})
	if err != nil {
		return nil, err
	}
	l := &Log{db: db, shards: map[int]*shard{}}
	if l.uuid, err = db.UUID(); err != nil {
		_ = db.Close()
		return nil, err
	}
	return l, nil
}

// tune returns settings for keys that only grow and bodies that never change.
func tune(o *Options) *pebble.Options {
	memory := cmp.Or(o.Memory, 64<<20)
	if o.cacheBytes == 0 {
		o.cacheBytes = memory / 4
	}
	if o.memTableBytes == 0 {
		o.memTableBytes = uint64(memory / 4)
	}
	p := &pebble.Options{
		FormatMajorVersion: pebble.FormatValueSeparation,
		// Pebble takes the memory of its write buffers, usually two, from the cache.
		CacheSize:                   o.cacheBytes + 2*int64(o.memTableBytes),
		MemTableSize:                o.memTableBytes,
		MemTableStopWritesThreshold: 4,
		// Tables hold only keys, so many of them at level 0 cost little. Pebble must never delay a
		// commit until they are compacted: on a failed disk that never happens.
		L0CompactionThreshold: 8,
		L0StopWritesThreshold: 1 << 20,
		LBaseMaxBytes:         64 << 20,
		// Sync in small steps, to spread the load on the disk.
		BytesPerSync:          1 << 20,
		WALBytesPerSync:       1 << 20,
		FlushDelayDeleteRange: flushDelay,
	}
	p.TargetFileSizes[0] = 16 << 20
	// One table per flush: more would only be more files.
	p.FlushSplitBytes = 1 << 30
	p.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionNone })
	for i := range p.Levels {
		p.Levels[i].BlockSize = 32 << 10
		p.Levels[i].FilterPolicy = pebble.NoFilterPolicy
	}
	p.Experimental.ReadSamplingMultiplier = -1
	p.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{
			Enabled:     true,
			MinimumSize: 64, // below a record with one order
			// A table may refer to one blob file for each flush since its last compaction. Pebble
			// must not rewrite bodies to reduce their number.
			MaxBlobReferenceDepth: 1 << 20,
			RewriteMinimumAge:     rewriteAge,
			TargetGarbageRatio:    0.5,
		}
	}
	return p
}

// UUID implements store.Log.
func (l *Log) UUID() string { return l.uuid }

// CheckIdentity implements store.Log.
func (l *Log) CheckIdentity(want messages.Identity) error {
	want.FoldVersion = 0
	return l.db.CheckIdentity(want)
}

// Err returns why the log refuses appends until it is opened again, as *messages.UnavailableError;
// nil while it works.
func (l *Log) Err() error { return l.db.Err() }

// Snapshot creates a directory that opens as a log with all appends so far. The caller must call
// remove before the next Snapshot.
func (l *Log) Snapshot() (dir string, remove func() error, err error) { return l.db.Snapshot() }

// Close waits for running appends, fails waiting readers, and closes the log. It is idempotent.
func (l *Log) Close() error { return l.db.Close() }

// Append adds records to a shard's log and returns once all of them are durable. If ctx ends
// before they are written, none of them is. The log keeps the bodies in memory for its readers: do
// not change them.
func (l *Log) Append(ctx context.Context, shard int, records []messages.Record) error {
	return l.append(ctx, []messages.ShardRecords{{Shard: shard, Records: records}})
}

// AppendShards implements store.Log. It writes one batch: all shards get their records, or none.
func (l *Log) AppendShards(ctx context.Context, appends []messages.ShardRecords) []error {
	err := l.append(ctx, appends)
	if err == nil {
		return nil
	}
	return slices.Repeat([]error{err}, len(appends))
}

func (l *Log) append(ctx context.Context, appends []messages.ShardRecords) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	leave, err := l.db.Enter()
	if err != nil {
		return err
	}
	defer leave()

	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	e.reset()
	raw := 0
	for i, a := range appends {
		if i > 0 && a.Shard <= appends[i-1].Shard {
			return fmt.Errorf("log shard %d: it comes after shard %d in one append", a.Shard, appends[i-1].Shard) // a bug
		}
		s, err := l.shard(a.Shard)
		if err != nil {
			return err
		}
		e.shards = append(e.shards, s)
		for j := range a.Records {
			if n := len(a.Records[j].Body); n > MaxBody {
				return fmt.Errorf("log shard %d: record %d of the append has %d bytes, more than %d", a.Shard, j, n, MaxBody)
			}
			e.add(&a.Records[j])
			raw += len(a.Records[j].Body)
		}
	}
	if err := l.db.CheckWritable(len(e.buf)); err != nil || len(e.ends) == 0 {
		return err
	}
	b := l.db.Pebble.NewBatchWithSize(len(e.buf) + len(e.ends)*(keyLen+16) + 64)
	if err := l.write(b, appends, e); err != nil {
		return err
	}
	if err := l.db.Wait(b); err != nil {
		return err
	}
	for i, s := range e.shards {
		s.publish(e.firsts[i] + uint64(len(appends[i].Records)))
	}
	l.appends.Add(1)
	l.records.Add(uint64(len(e.ends)))
	l.rawBytes.Add(uint64(raw))
	l.storedBytes.Add(uint64(len(e.buf)))
	return nil
}

// write gives the records their offsets and writes them to Pebble's log. It locks the shards in
// ascending order, so that appends cannot deadlock.
func (l *Log) write(b *pebble.Batch, appends []messages.ShardRecords, e *encoder) error {
	for _, s := range e.shards {
		s.appendMu.Lock()
		defer s.appendMu.Unlock()
	}
	at, record := 0, 0
	for i, s := range e.shards {
		e.firsts = append(e.firsts, s.next)
		for j := range appends[i].Records {
			end := e.ends[record]
			d := b.SetDeferred(keyLen, end-at)
			putRecordKey(d.Key, s.id, s.next+uint64(j))
			copy(d.Value, e.buf[at:end])
			if err := d.Finish(); err != nil {
				return err
			}
			at = end
			record++
		}
	}
	if err := l.db.Write(b); err != nil {
		return err
	}
	record = 0
	for i, s := range e.shards {
		n := len(appends[i].Records)
		s.addToTail(appends[i].Records, e.sums[record:record+n])
		s.next += uint64(n)
		record += n
	}
	return nil
}

// Bounds implements store.Log.
func (l *Log) Bounds(ctx context.Context, shard int) (first, next uint64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, 0, err
	}
	leave, err := l.db.Enter()
	if err != nil {
		return 0, 0, err
	}
	defer leave()
	s, err := l.shard(shard)
	if err != nil {
		return 0, 0, err
	}
	first, next, _ = s.bounds()
	return first, next, nil
}

// Seen implements store.Log. It returns 0 if the log cannot be read.
func (l *Log) Seen(shard int) uint64 {
	_, next, err := l.Bounds(context.Background(), shard)
	if err != nil {
		return 0
	}
	return next
}

// shard returns the state of a shard and reads it from the database on first use. The caller must
// have called Enter.
func (l *Log) shard(id int) (*shard, error) {
	if id < 0 || id >= messages.MaxShards {
		return nil, fmt.Errorf("log shard %d: shards are 0 to %d", id, messages.MaxShards-1)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.shards[id]; s != nil {
		return s, nil
	}
	s := &shard{id: id}
	t, err := l.db.GetCopy(trimKey(id))
	if err != nil {
		return nil, err
	}
	if t != nil {
		if len(t) != 12 {
			return nil, l.db.FailCorrupt(fmt.Sprintf("log shard %d trim point", id), fmt.Sprintf("%d bytes instead of 12", len(t)))
		}
		s.first, s.trimSum = binary.BigEndian.Uint64(t), binary.BigEndian.Uint32(t[8:])
	}
	subject := fmt.Sprintf("log shard %d", id)
	it, err := l.db.Pebble.NewIter(&pebble.IterOptions{LowerBound: recordKey(id, 0), UpperBound: recordsEnd(id)})
	if err != nil {
		return nil, l.db.ReadError(subject, err)
	}
	s.durable = s.first
	if it.Last() {
		s.durable = keyOffset(it.Key()) + 1
	}
	if err := it.Close(); err != nil {
		return nil, l.db.ReadError(subject, err)
	}
	s.next = s.durable
	l.shards[id] = s
	return s, nil
}

func (s *shard) bounds() (first, durable uint64, trimSum uint32) {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	return s.first, s.durable, s.trimSum
}

// addToTail adds written records to the tail. Readers see them once they are durable. The caller
// holds appendMu, which keeps them in order.
func (s *shard) addToTail(records []messages.Record, sums []uint32) {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	for i, r := range records {
		r.Offset, r.Sum, r.MessageID = s.next+uint64(i), sums[i], messages.MessageID{} // as on disk
		s.tail.add(r)
	}
}

// publish raises the durable end and wakes waiting readers.
func (s *shard) publish(end uint64) {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	if end <= s.durable {
		return
	}
	s.durable = end
	if s.wake != nil {
		close(s.wake)
		s.wake = nil
	}
}

// boundsOrWake returns the bounds for readers and, if there is no record at next yet, a channel
// that is closed when durable grows.
func (s *shard) boundsOrWake(next uint64) (first, durable uint64, wake <-chan struct{}) {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	if s.durable <= next && s.wake == nil {
		s.wake = make(chan struct{})
	}
	return s.first, s.durable, s.wake
}

// Stats holds a log's counters since it was opened.
type Stats struct {
	pebbledb.Stats
	// Appends and Records count durable writes. RawBytes is the size of the bodies,
	// StoredBytes their size on disk: compressed, with headers.
	Appends, Records, RawBytes, StoredBytes uint64
	// Read counts the records that readers got.
	Read uint64
}

// Stats returns the counts since the log was opened.
func (l *Log) Stats() Stats {
	return Stats{
		Stats:       l.db.Stats(),
		Appends:     l.appends.Load(),
		Records:     l.records.Load(),
		RawBytes:    l.rawBytes.Load(),
		StoredBytes: l.storedBytes.Load(),
		Read:        l.read.Load(),
	}
}
