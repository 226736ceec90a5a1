package postgresstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"footfall/messages"
	"footfall/store"
)

// Options configure a [Store].
type Options struct {
	// Logger gets warnings about the databases; nil discards them.
	Logger *slog.Logger

	// Only tests set the remaining fields. maxConns bounds the connections to each database (16),
	// in addition to two for leases. pool_max_conns in the URL overrides it.
	maxConns int
	// timeout bounds each attempt of a call, and each statement (15 s). statement_timeout in the
	// URL overrides the latter.
	timeout time.Duration
	// retryFor bounds how long the store retries a call that fails temporarily (30 s).
	retryFor time.Duration
	// deadLetters and deadLetterBytes bound the dead letters of each shard (10,000 and 16 MiB).
	deadLetters, deadLetterBytes uint64
}

func (o *Options) defaults() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.maxConns == 0 {
		o.maxConns = 16
	}
	if o.timeout == 0 {
		o.timeout = 15 * time.Second
	}
	if o.retryFor == 0 {
		o.retryFor = 30 * time.Second
	}
	if o.deadLetters == 0 {
		o.deadLetters = 10_000
	}
	if o.deadLetterBytes == 0 {
		o.deadLetterBytes = 16 << 20
	}
}

// Store implements store.LeaseStore in a list of databases.
type Store struct {
	options   Options
	databases []*database

	// Close cancels ctx, which ends every call.
	ctx    context.Context //nolint:containedctx // it lasts as long as the store, not a call
	cancel context.CancelCauseFunc
	closed sync.Once

	mu sync.Mutex // guards grants and incarnations
	// grants holds the last acquisition of each shard through this store.
	grants map[int]*grant
	// incarnations holds, for each member, the incarnation that last renewed its lease through this
	// store.
	incarnations map[string]string

	// valueBytes estimates the size of a customer's value, from previous scans.
	valueBytes atomic.Int64

	calls *prometheus.HistogramVec

	checkpoints, customers, bytes, stale, gets, hits, scanned, deadDropped, replayed atomic.Uint64
}

// Open connects to the databases, which must be in the order of creation, and updates their tables.
// It waits up to 30 s for databases that are still starting. Any number of nodes may call it at the
// same time.
func Open(ctx context.Context, urls []string, o Options) (_ *Store, err error) {
	if len(urls) == 0 {
		return nil, errors.New("the list of databases is empty: name at least one")
	}
	s := newStore(o)
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	for i, url := range urls {
		db, err := openDatabase(s, i, url)
		if err != nil {
			return nil, err
		}
		s.databases = append(s.databases, db)
	}
	for _, db := range s.databases {
		if err := db.migrate(ctx, migrations()); err != nil {
			return nil, err
		}
	}
	return s, s.checkDatabases(ctx)
}

// newStore returns a store without databases.
func newStore(o Options) *Store {
	o.defaults()
	s := &Store{options: o, grants: map[int]*grant{}, incarnations: map[string]string{}, calls: newCallSeconds()}
	const typicalBytes = 800
	s.valueBytes.Store(typicalBytes)
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	return s
}

// checkDatabases fails unless the store was created with these databases, in this order.
func (s *Store) checkDatabases(ctx context.Context) error {
	name := uuid.NewString()
	for i, db := range s.databases {
		for _, c := range []struct{ key, value string }{
			// The first database names the store; the others must have the same name.
			{"store", name},
			{"databases", strconv.Itoa(len(s.databases))},
			{"database", strconv.Itoa(i)},
		} {
			have, err := db.setOnce(ctx, c.key, c.value)
			if err != nil {
				return err
			}
			if i == 0 && c.key == "store" {
				name = have
				continue
			}
			if have == c.value {
				continue
			}
			e := &messages.IdentityError{Field: "list of databases", Have: have, Want: c.value}
			switch c.key {
			case "store":
				e.Have, e.Want = "store "+have, "store "+name
			case "database":
				e.Have, e.Want = "number "+have, "number "+c.value
			default:
				e.Have, e.Want = have+" databases", c.value+" databases"
			}
			return fmt.Errorf("database %d (%s): %w", i, db.name, e)
		}
	}
	return nil
}

// setOnce stores a value under a name that has none yet, and returns the stored value.
func (db *database) setOnce(ctx context.Context, name, value string) (have string, err error) {
	err = db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		if _, err := conn.Exec(ctx, `INSERT INTO footfall_identity (name, value) VALUES ($1, $2) ON CONFLICT (name) DO NOTHING`, name, value); err != nil {
			return err
		}
		return conn.QueryRow(ctx, `SELECT value FROM footfall_identity WHERE name = $1`, name).Scan(&have)
	})
	return have, err
}

// CheckIdentity implements store.Lifecycle.
func (s *Store) CheckIdentity(want messages.Identity) error {
	v, err := json.Marshal(want)
	if err != nil {
		return err
	}
	for _, db := range s.databases {
		stored, err := db.setOnce(s.ctx, "identity", string(v))
		if err != nil {
			return err
		}
		var have messages.Identity
		if err := json.Unmarshal([]byte(stored), &have); err != nil {
			return &messages.CorruptError{What: "identity of the store", Reason: err.Error()}
		}
		if err := store.CompareIdentity(have, want); err != nil {
			return err
		}
	}
	return nil
}

// CheckLog implements store.Lifecycle.
func (s *Store) CheckLog(uuid string) error {
	for _, db := range s.databases {
		have, err := db.setOnce(s.ctx, "log", uuid)
		if err != nil {
			return err
		}
		if have != uuid {
			return &messages.IdentityError{Field: "log", Have: have, Want: uuid}
		}
	}
	return nil
}

// Err returns why calls fail at the moment, as *messages.UnavailableError; nil while all databases
// answer. The next successful call clears the error.
func (s *Store) Err() error {
	if s.ctx.Err() != nil {
		return errClosed
	}
	var errs []error
	for _, db := range s.databases {
		if f := db.failed.Load(); f != nil {
			errs = append(errs, f)
		}
	}
	return errors.Join(errs...)
}

// ShardErr implements store.LeaseStore.
func (s *Store) ShardErr(shard int) error {
	if f := s.databases[shard%len(s.databases)].failed.Load(); f != nil {
		return f
	}
	return nil
}

var errClosed = &messages.UnavailableError{What: "store", Reason: "it is closed", Err: os.ErrClosed}

// Close cancels running calls and closes all connections. It is idempotent.
func (s *Store) Close() error {
	s.closed.Do(func() {
		s.cancel(errClosed)
		for _, db := range s.databases {
			db.close()
		}
	})
	return nil
}

// databaseOf returns the database of a shard.
func (s *Store) databaseOf(shard int) (*database, error) {
	if shard < 0 || shard >= messages.MaxShards {
		return nil, fmt.Errorf("store shard %d: shards are 0 to %d", shard, messages.MaxShards-1)
	}
	return s.databases[shard%len(s.databases)], nil
}

// Stats holds a store's counters since it was opened.
type Stats struct {
	// Checkpoints, Customers and CustomerBytes count durable writes.
	Checkpoints, Customers, CustomerBytes uint64
	// Stale counts calls that failed with *messages.StaleEpochError.
	Stale uint64
	// Gets counts the customers that Get was asked for, Hits the ones it found, Scanned the ones
	// that scans returned.
	Gets, Hits, Scanned uint64
	// DeadLettersDropped counts dead letters that were dropped to stay within the bounds.
	DeadLettersDropped uint64
	// Retries counts retried attempts, and Failures the calls that failed after all retries, per
	// database.
	Retries, Failures []uint64
	// Regressions counts the acquisitions of which a database has lost committed writes.
	Regressions uint64
	// Replayed counts checkpoints whose commit had succeeded although its answer was lost.
	Replayed uint64
}

// Stats returns the counts since the store was opened.
func (s *Store) Stats() Stats {
	st := Stats{
		Checkpoints:        s.checkpoints.Load(),
		Customers:          s.customers.Load(),
		CustomerBytes:      s.bytes.Load(),
		Stale:              s.stale.Load(),
		Gets:               s.gets.Load(),
		Hits:               s.hits.Load(),
		Scanned:            s.scanned.Load(),
		DeadLettersDropped: s.deadDropped.Load(),
		Replayed:           s.replayed.Load(),
	}
	for _, db := range s.databases {
		st.Retries = append(st.Retries, db.retries.Load())
		st.Failures = append(st.Failures, db.failures.Load())
		st.Regressions += db.regressions.Load()
	}
	return st
}

// Owner implements store.OwnerReader. The owner's lease may have lapsed.
func (s *Store) Owner(ctx context.Context, shard int) (owner string, epoch uint64, err error) {
	db, err := s.databaseOf(shard)
	if err != nil {
		return "", 0, err
	}
	err = db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		err := conn.QueryRow(ctx, `SELECT owner, epoch FROM footfall_shards WHERE shard = $1`, shard).Scan(&owner, &epoch)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})
	return owner, epoch, err
}

// Owned implements store.LeaseStore.
func (s *Store) Owned(ctx context.Context, member, incarnation string) (map[int]uint64, error) {
	owned := map[int]uint64{}
	for _, db := range s.databases {
		var found map[int]uint64
		err := db.retry(ctx, db.lease, func(ctx context.Context, conn *connection, _ int) error {
			found = map[int]uint64{}
			rows, err := conn.Query(ctx, `SELECT shard, epoch FROM footfall_shards WHERE owner = $1 AND incarnation = $2`, member, incarnation)
			if err != nil {
				return err
			}
			var shard int
			var epoch uint64
			_, err = pgx.ForEachRow(rows, []any{&shard, &epoch}, func() error {
				found[shard] = epoch
				return nil
			})
			return err
		})
		if err != nil {
			return nil, err
		}
		maps.Copy(owned, found)
	}
	return owned, nil
}
