// Package logscan answers questions that need a shard's log rather than its current state: the
// history of a customer, the outcome of each event, and whether a checkpoint equals the fold of its
// log.
//
// It only uses the log and the store, so it runs outside the shard actors, and most scans also work
// for shards that another node owns.
package logscan

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"time"

	"footfall/actors/fold"
	"footfall/messages"
	"footfall/store"
)

// Store is the part of the checkpoint store that log scans use.
type Store interface {
	store.OwnerReader
	store.CheckpointReader
	store.BaseReader
	store.ValueStore
}

// Scanner scans the logs of a cluster. It is safe for concurrent use.
type Scanner struct {
	cfg    fold.Config
	log    store.Log
	store  Store
	logger *slog.Logger

	// trimLocks has a lock for each shard. Replays hold it for reading, Trim for writing.
	trimLocks []sync.RWMutex
	// recovering is a semaphore that admits one recovery of outcomes at a time.
	recovering chan struct{}
}

// New returns a scanner for a log and its store.
func New(cfg fold.Config, log store.Log, checkpoints Store, logger *slog.Logger) *Scanner {
	return &Scanner{
		cfg: cfg, log: log, store: checkpoints, logger: logger,
		trimLocks: make([]sync.RWMutex, cfg.Shards), recovering: make(chan struct{}, 1),
	}
}

// BlockTrim keeps [Scanner.Trim] from trimming a shard's log until unblock is called.
func (s *Scanner) BlockTrim(shard int) (unblock func()) {
	s.trimLocks[shard].RLock()
	return s.trimLocks[shard].RUnlock
}

// Trim calls trim, which removes the start of a shard's log, and reports whether it did. It does
// not call trim during a replay of that log, which would fail if it lost records halfway.
func (s *Scanner) Trim(shard int, trim func() error) (trimmed bool, err error) {
	if !s.trimLocks[shard].TryLock() {
		return false, nil
	}
	defer s.trimLocks[shard].Unlock()
	return true, trim()
}

// scanBytes is the approximate size of one chunk of customers that is read from the store.
const scanBytes = 1 << 20

// logRange is a range of a shard's log.
type logRange struct {
	shard int
	from  messages.LogPosition
	until uint64 // offset after the last record
	// retain lets the caller keep the records. Otherwise their memory is reused.
	retain bool
}

// records yields the records of a range in order. An error is the last value.
func records(ctx context.Context, log store.Log, r logRange) iter.Seq2[*messages.Record, error] {
	return func(yield func(*messages.Record, error) bool) {
		var reader store.Reader
		err := withReadTimeout(ctx, func(ctx context.Context) (err error) {
			reader, err = log.Open(ctx, r.shard, r.from)
			return err
		})
		if err != nil {
			yield(nil, err)
			return
		}
		defer func() { _ = reader.Close() }() // read-only
		batch := &messages.RecordBatch{}
		for next := r.from.Next; next < r.until; {
			if r.retain {
				batch = &messages.RecordBatch{}
			}
			if err := withReadTimeout(ctx, func(ctx context.Context) error { return reader.Next(ctx, batch) }); err != nil {
				yield(nil, err)
				return
			}
			for i := 0; i < len(batch.Records) && next < r.until; i++ {
				next = batch.Records[i].Offset + 1
				if !yield(&batch.Records[i], nil) {
					return
				}
			}
		}
	}
}

// readTimeout bounds the wait for records that are known to exist. A reader by itself waits until
// its broker is back.
const readTimeout = time.Minute

var errReadTimeout = &messages.UnavailableError{What: "log", Reason: "it has delivered nothing for a minute; 'footfall cluster' shows its state"}

func withReadTimeout(ctx context.Context, read func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, readTimeout, errReadTimeout)
	defer cancel()
	return read(ctx)
}

// customers yields the customers that scan returns chunk by chunk, starting after an ID. An error
// is the last value.
func customers(after string, scan func(after string) ([]messages.CustomerRecord, error)) iter.Seq2[messages.CustomerRecord, error] {
	return func(yield func(messages.CustomerRecord, error) bool) {
		for {
			chunk, err := scan(after)
			if err != nil {
				yield(messages.CustomerRecord{}, err)
			}
			if err != nil || len(chunk) == 0 {
				return
			}
			for _, c := range chunk {
				if !yield(c, nil) {
					return
				}
			}
			after = chunk[len(chunk)-1].ID
		}
	}
}

// baseCustomers yields the customers of a base snapshot, starting after an ID.
func (s *Scanner) baseCustomers(ctx context.Context, shard int, generation uint64, after string) iter.Seq2[messages.CustomerRecord, error] {
	return customers(after, func(after string) ([]messages.CustomerRecord, error) {
		return s.store.ScanBase(ctx, shard, generation, after, scanBytes)
	})
}
