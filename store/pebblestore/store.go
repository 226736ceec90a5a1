package pebblestore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/internal/pebbledb"
)

// Options configure a [Store].
type Options struct {
	// Logger gets the messages of Pebble; nil discards them.
	Logger *slog.Logger
	// Reserve is the free disk space, in bytes, below which writes are refused; 0 means none.
	Reserve int64
	// Memory is the bytes for the block cache and the memtables together; 0 means 192 MiB.
	Memory int64

	// Only tests set the remaining fields. fs is the file system; nil means the disk.
	fs vfs.FS
	// cacheBytes bounds the memory for blocks read from disk.
	cacheBytes int64
	// memTableBytes is the size of each of Pebble's write buffers, of which there are up to four.
	memTableBytes uint64
	// deadLetters and deadLetterBytes bound the dead letters of each shard (10,000 and 16 MiB).
	deadLetters, deadLetterBytes uint64
	// minTableBytes is the size from which a checkpoint is written as a table (256 KiB).
	minTableBytes int
}

// Store implements store.CheckpointStore in a directory.
//
// A write takes these steps:
//
//  1. Encode the batch in the caller's goroutine.
//  2. Under the shard's mutex, compare the epoch and write the batch to Pebble's log.
//  3. Without the mutex, wait for the sync, which Pebble shares among all waiting writes.
//
// Acquire writes the next epoch to the same log. So the next owner finds every batch of the older
// epoch, and none comes after. A large checkpoint bypasses the log: see [Store.Checkpoint].
type Store struct {
	db *pebbledb.DB
	// The bounds for the dead letters of a shard.
	maxDeadLetters, maxDeadLetterBytes uint64

	minTableBytes int

	mu     sync.Mutex
	shards map[int]*shard

	// documentMu is held from the check of a document's generation to its replacement.
	documentMu sync.Mutex

	checkpoints, customers, bytes, stale, gets, hits, scanned, deadDropped atomic.Uint64
}

// shard caches the owner and the dead letter counts of one shard.
type shard struct {
	id int

	// mu is held from the check of the epoch to the write.
	mu    sync.Mutex
	epoch uint64
	owner string
	dead  deadCounts
	// syncing holds the first sequence of each transition write that is not durable yet, although
	// Pebble already returns its rows.
	syncing []uint64

	// ingestMu keeps the epoch from changing while a table is ingested. That takes too long for mu,
	// which reads and transitions need. Lock it before mu.
	ingestMu sync.Mutex

	// baseMu orders base snapshots.
	baseMu sync.Mutex
}

// Open opens or creates the store in dir.
func Open(dir string, o Options) (*Store, error) {
	db, err := pebbledb.Open(dir, pebbledb.Options{
		Name: "store", Pebble: tune(&o), FS: o.fs, Logger: o.Logger, Reserve: o.Reserve,
	})
	if err != nil {
		return nil, err
	}
	if err := checkLayout(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	if o.deadLetters == 0 {
		o.deadLetters = 10_000
	}
	if o.deadLetterBytes == 0 {
		o.deadLetterBytes = 16 << 20
	}
	if o.minTableBytes == 0 {
		o.minTableBytes = 256 << 10
	}
	return &Store{
		db: db, maxDeadLetters: o.deadLetters, maxDeadLetterBytes: o.deadLetterBytes, minTableBytes: o.minTableBytes, shards: map[int]*shard{},
	}, nil
}

// checkLayout refuses a store whose keys have no region. It would look empty, and the node would
// make and deliver all transitions again.
func checkLayout(db *pebbledb.DB) error {
	owner, err := db.GetCopy([]byte{1, 0, ownerKind}) // of shard 0; shorter than any current key
	if err == nil && owner != nil {
		return errors.New("the store was written by a build before the first release: start with an empty log and store")
	}
	return err
}

// tune returns settings for small values that are overwritten often.
func tune(o *Options) *pebble.Options {
	memory := cmp.Or(o.Memory, 192<<20)
	if o.cacheBytes == 0 {
		o.cacheBytes = memory / 2
	}
	if o.memTableBytes == 0 {
		o.memTableBytes = uint64(memory / 6)
	}
	p := &pebble.Options{
		FormatMajorVersion: pebble.FormatValueSeparation,
		// Pebble takes the memory of its write buffers, usually two, from the cache.
		CacheSize:                   o.cacheBytes + 2*int64(o.memTableBytes),
		MemTableSize:                o.memTableBytes,
		MemTableStopWritesThreshold: 4,
		// A compaction rewrites all customers of a shard, so it waits for eight overlapping tables,
		// which Pebble counts twice.
		L0CompactionThreshold:     16,
		L0CompactionFileThreshold: 2000,
		MaxOpenFiles:              3000, // a read opens each of these tables of its shard
		// Pebble must never delay a commit for a compaction.
		L0StopWritesThreshold: 1 << 20,
		LBaseMaxBytes:         512 << 20,
		BytesPerSync:          1 << 20,
		WALBytesPerSync:       1 << 20,
		// Each flush, however small, counts as a table that overlaps all shards. So deleted ranges
		// must rarely cause one.
		FlushDelayDeleteRange: time.Hour,
	}
	p.TargetFileSizes[0], p.TargetFileSizes[1] = 16<<20, 8<<20
	p.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionFastest })
	for i := range p.Levels {
		p.Levels[i].BlockSize = 8 << 10
		p.Levels[i].IndexBlockSize = 1 << 20 // one level of index
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	// Neither reads nor a few deleted keys are worth a compaction.
	p.Experimental.ReadSamplingMultiplier = -1
	p.Experimental.TombstoneDenseCompactionThreshold = -1
	p.Experimental.SpanPolicyFunc = spanPolicy
	p.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		// Transitions expire in the order of their blob files, so these need no rewriting.
		return pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: 64, MaxBlobReferenceDepth: 1 << 20, TargetGarbageRatio: 1}
	}
	return p
}

// CheckIdentity implements store.Lifecycle.
func (s *Store) CheckIdentity(want messages.Identity) error { return s.db.CheckIdentity(want) }

// Snapshot creates a directory that opens as a store with all writes so far. The caller must call
// remove before the next Snapshot.
func (s *Store) Snapshot() (dir string, remove func() error, err error) { return s.db.Snapshot() }

// CheckLog implements store.Lifecycle.
func (s *Store) CheckLog(uuid string) error {
	leave, err := s.db.Enter()
	if err != nil {
		return err
	}
	defer leave()
	k := []byte("\x00log")
	have, err := s.db.GetCopy(k)
	switch {
	case err != nil:
		return err
	case have == nil:
		return s.db.SetSync(k, []byte(uuid))
	case string(have) != uuid:
		return &messages.IdentityError{Field: "log", Have: string(have), Want: uuid}
	}
	return nil
}

// Err returns why the store refuses writes until it is opened again, as *messages.UnavailableError;
// nil while it works.
func (s *Store) Err() error { return s.db.Err() }

// Close waits for running calls and closes the store. It is idempotent.
func (s *Store) Close() error { return s.db.Close() }

// enter begins a call on a shard. The database stays open until the caller calls leave.
func (s *Store) enter(ctx context.Context, id int) (sh *shard, leave func(), err error) {
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	if err := checkShard(id); err != nil {
		return nil, nil, err
	}
	leave, err = s.db.Enter()
	if err != nil {
		return nil, nil, err
	}
	sh, err = s.shard(id)
	if err != nil {
		leave()
		return nil, nil, err
	}
	return sh, leave, nil
}

func checkShard(id int) error {
	if id < 0 || id >= messages.MaxShards {
		return fmt.Errorf("store shard %d: shards are 0 to %d", id, messages.MaxShards-1)
	}
	return nil
}

// enterFenced is enter, but fails unless epoch is the shard's current one.
func (s *Store) enterFenced(ctx context.Context, id int, epoch uint64) (sh *shard, leave func(), err error) {
	sh, leave, err = s.enter(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	sh.mu.Lock()
	err = s.checkEpoch(sh, epoch)
	sh.mu.Unlock()
	if err != nil {
		leave()
		return nil, nil, err
	}
	return sh, leave, nil
}

// finishRead ends a fenced read that returned err. It checks the epoch again: if the shard was
// acquired during the read, the values may be the next owner's.
func (s *Store) finishRead(sh *shard, epoch uint64, err error) error {
	if err != nil {
		return err
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return s.checkEpoch(sh, epoch)
}

// checkEpoch fails with *messages.StaleEpochError unless epoch is the shard's current one. The
// caller holds the shard's mutex.
func (s *Store) checkEpoch(sh *shard, epoch uint64) error {
	if epoch == sh.epoch && epoch != 0 {
		return nil
	}
	s.stale.Add(1)
	return &messages.StaleEpochError{Shard: sh.id, Epoch: epoch, Stored: sh.epoch}
}

// shard returns a shard and reads it from the database on first use. The caller must have called
// Enter.
func (s *Store) shard(id int) (*shard, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sh := s.shards[id]; sh != nil {
		return sh, nil
	}
	sh := &shard{id: id}
	subject := fmt.Sprintf("store shard %d owner", id)
	v, err := s.get(key(id, ownerKind), subject)
	if err != nil {
		return nil, err
	}
	if v != nil {
		if len(v) < 8 {
			return nil, s.db.FailCorrupt(subject, fmt.Sprintf("it has %d bytes, less than an epoch", len(v)))
		}
		sh.epoch, sh.owner = binary.BigEndian.Uint64(v), string(v[8:])
	}
	if sh.dead, err = s.readDeadCounts(id); err != nil {
		return nil, err
	}
	s.shards[id] = sh
	return sh, nil
}

// get returns a copy of a value whose checksum is right; nil if there is no value. The caller must
// have called Enter.
func (s *Store) get(key []byte, subject string) ([]byte, error) {
	stored, err := s.db.GetCopy(key)
	if err != nil || stored == nil {
		return nil, err
	}
	v, damage := verify(key, stored)
	if damage != "" {
		return nil, s.db.FailCorrupt(subject, damage)
	}
	return v, nil
}

// commitFenced is writeFenced for batches that need space: a full disk refuses them.
func (s *Store) commitFenced(sh *shard, epoch uint64, b *pebble.Batch, more func(*pebble.Batch) error) error {
	return s.writeFenced(sh, epoch, b, func(b *pebble.Batch) error {
		if err := s.db.CheckWritable(b.Len()); err != nil || more == nil {
			return err
		}
		return more(b)
	})
}

// writeFenced writes a batch durably if epoch is the shard's current one. It calls more, if
// set, under the shard's mutex, to add the changes that depend on the shard's state.
func (s *Store) writeFenced(sh *shard, epoch uint64, b *pebble.Batch, more func(*pebble.Batch) error) error {
	sh.mu.Lock()
	err := s.checkEpoch(sh, epoch)
	if err == nil && more != nil {
		err = more(b)
	}
	if err == nil && b.Empty() {
		sh.mu.Unlock()
		return b.Close()
	}
	if err == nil {
		err = s.db.Write(b)
	}
	sh.mu.Unlock()
	if err != nil {
		return err
	}
	return s.db.Wait(b)
}

// Acquire implements store.CheckpointWriter. It takes the shard from any owner.
func (s *Store) Acquire(ctx context.Context, shard int, owner string) (epoch uint64, err error) {
	sh, leave, err := s.enter(ctx, shard)
	if err != nil {
		return 0, err
	}
	defer leave()
	b := s.db.Pebble.NewBatch()
	sh.ingestMu.Lock()
	defer sh.ingestMu.Unlock()
	sh.mu.Lock()
	epoch = sh.epoch + 1
	err = s.db.CheckWritable(b.Len())
	if err == nil {
		err = setOwner(b, shard, epoch, owner)
	}
	if err == nil {
		err = s.db.Write(b)
	}
	if err == nil {
		sh.epoch, sh.owner = epoch, owner
	}
	sh.mu.Unlock()
	if err != nil {
		return 0, err
	}
	if err := s.db.Wait(b); err != nil {
		return 0, err
	}
	return epoch, nil
}

// Release implements store.CheckpointWriter.
func (s *Store) Release(ctx context.Context, shard int, epoch uint64) error {
	sh, leave, err := s.enter(ctx, shard)
	if err != nil {
		return err
	}
	defer leave()
	return s.commitFenced(sh, epoch, s.db.Pebble.NewBatch(), func(b *pebble.Batch) error {
		return release(b, sh, shard, epoch)
	})
}

func release(b *pebble.Batch, sh *shard, shard int, epoch uint64) error {
	sh.owner = ""
	return setOwner(b, shard, epoch, "")
}

// CheckFence implements store.CheckpointWriter.
func (s *Store) CheckFence(ctx context.Context, shard int, epoch uint64) error {
	_, leave, err := s.enterFenced(ctx, shard, epoch)
	if err == nil {
		leave()
	}
	return err
}

// Owner implements store.OwnerReader.
func (s *Store) Owner(ctx context.Context, shard int) (owner string, epoch uint64, err error) {
	sh, leave, err := s.enter(ctx, shard)
	if err != nil {
		return "", 0, err
	}
	defer leave()
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.owner, sh.epoch, nil
}

func setOwner(b *pebble.Batch, shard int, epoch uint64, owner string) error {
	return set(b, key(shard, ownerKind), append(binary.BigEndian.AppendUint64(nil, epoch), owner...))
}

// Load implements store.CheckpointReader.
func (s *Store) Load(ctx context.Context, shard int, epoch uint64) (*footfallv1.CheckpointMeta, error) {
	sh, leave, err := s.enterFenced(ctx, shard, epoch)
	if err != nil {
		return nil, err
	}
	defer leave()
	m, err := s.meta(shard)
	if err := s.finishRead(sh, epoch, err); err != nil {
		return nil, err
	}
	return m, nil
}

// meta returns the meta of the last checkpoint; nil before the first. The caller must have called
// Enter.
func (s *Store) meta(shard int) (*footfallv1.CheckpointMeta, error) {
	subject := fmt.Sprintf("store shard %d checkpoint", shard)
	v, err := s.get(key(shard, metaKind), subject)
	if err != nil || v == nil {
		return nil, err
	}
	m := &footfallv1.CheckpointMeta{}
	if err := proto.Unmarshal(v, m); err != nil {
		return nil, s.db.FailCorrupt(subject, err.Error())
	}
	return m, nil
}

// Stats holds a store's counters since it was opened.
type Stats struct {
	pebbledb.Stats
	// Checkpoints, Customers and CustomerBytes count durable writes.
	Checkpoints, Customers, CustomerBytes uint64
	// Stale counts calls that failed with *messages.StaleEpochError.
	Stale uint64
	// Gets counts the customers that Get was asked for, Hits the ones it found, Scanned the ones
	// that scans returned.
	Gets, Hits, Scanned uint64
	// DeadLettersDropped counts dead letters that were dropped to stay within the bounds.
	DeadLettersDropped uint64
}

// Stats returns the counts since the store was opened.
func (s *Store) Stats() Stats {
	return Stats{
		Stats:              s.db.Stats(),
		Checkpoints:        s.checkpoints.Load(),
		Customers:          s.customers.Load(),
		CustomerBytes:      s.bytes.Load(),
		Stale:              s.stale.Load(),
		Gets:               s.gets.Load(),
		Hits:               s.hits.Load(),
		Scanned:            s.scanned.Load(),
		DeadLettersDropped: s.deadDropped.Load(),
	}
}
