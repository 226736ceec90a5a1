// Package storage opens the log of a node together with its checkpoint store. Its main type is
// [Storage], which guarantees:
//
//  1. Log and store belong together. Open refuses a store with checkpoints of another log, and a
//     log or store with another identity.
//  2. [Storage.Retain] never removes messages that a replay of the shard needs. It makes a newer
//     base snapshot first.
package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"footfall/behavior"
	"footfall/messages"
	"footfall/store"
	"footfall/store/pebblelog"
	"footfall/store/pebblestore"
	"footfall/store/postgresstore"
)

// Storage combines a log with the store of its checkpoints.
type Storage struct {
	Log   store.Log
	Store store.CheckpointStore

	shards int
}

// Options select the log and the store to open.
type Options struct {
	// LogDir is the directory of a log on Pebble. Without it, Log must be an open log.
	// Storage.Close closes either.
	LogDir string
	Log    store.Log
	// StoreDir is the directory of a checkpoint store on Pebble. Without it, Databases must be the
	// URLs of PostgreSQL databases.
	StoreDir  string
	Databases []string
	Identity  messages.Identity
	// Reserve is the free disk space, in bytes, below which log and store refuse writes; 0 means
	// none.
	Reserve int64
	// LogMemory and StoreMemory are the bytes for the caches and memtables of Pebble; 0 selects a
	// default.
	LogMemory, StoreMemory int64
	Logger                 *slog.Logger
}

// Identity returns the identity of data that this program folds with these settings.
func Identity(shards int, location *time.Location, currency string) messages.Identity {
	return messages.Identity{
		FoldVersion: behavior.FoldVersion,
		Shards:      shards,
		Timezone:    location.String(),
		Currency:    currency,
	}
}

// Open opens log and store, and creates them if they do not exist.
func Open(o Options) (_ *Storage, err error) {
	s := &Storage{shards: o.Identity.Shards}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	s.Log = o.Log
	if o.LogDir != "" {
		log, err := openIn("log.url", o.LogDir, func(dir string) (*pebblelog.Log, error) {
			return pebblelog.Open(dir, pebblelog.Options{Logger: o.Logger, Reserve: o.Reserve, Memory: o.LogMemory})
		})
		if err != nil {
			return nil, err
		}
		s.Log = log
	}
	logName := cmp.Or(o.LogDir, "the log of the broker")
	if s.Store, err = openStore(o); err != nil {
		return nil, err
	}
	storeName := cmp.Or(o.StoreDir, "the databases")
	for _, check := range []struct {
		key, name string
		do        func() error
	}{
		{"log.url", logName, func() error { return s.Log.CheckIdentity(o.Identity) }},
		{"store.url", storeName, func() error { return s.Store.CheckIdentity(o.Identity) }},
		{"store.url", storeName, func() error { return s.Store.CheckLog(s.Log.UUID()) }},
	} {
		err := check.do()
		if differs := (*messages.IdentityError)(nil); errors.As(err, &differs) && differs.Field == "log" {
			return nil, fmt.Errorf("store.url: %s holds checkpoints of another log than %s: configure the log of this store, or an empty store: %w", storeName, logName, err)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %s: %w", check.key, check.name, err)
		}
	}
	// Without writes no shard could start, so a full disk or a failed log is an error of Open.
	return s, s.Err(context.Background())
}

// OpenStore opens only the checkpoint store, for data without a log.
func OpenStore(o Options) (store.CheckpointStore, error) {
	s, err := openStore(o)
	if err != nil {
		return nil, err
	}
	if err := s.CheckIdentity(o.Identity); err != nil {
		return nil, errors.Join(fmt.Errorf("store.url: %w", err), s.Close())
	}
	return s, nil
}

// openStore opens the store in o.StoreDir or in o.Databases.
func openStore(o Options) (store.CheckpointStore, error) {
	if o.StoreDir == "" {
		s, err := postgresstore.Open(context.Background(), o.Databases, postgresstore.Options{Logger: o.Logger})
		if err != nil {
			return nil, fmt.Errorf("store.url: %w", err)
		}
		return s, nil
	}
	s, err := openIn("store.url", o.StoreDir, func(dir string) (*pebblestore.Store, error) {
		return pebblestore.Open(dir, pebblestore.Options{Logger: o.Logger, Reserve: o.Reserve, Memory: o.StoreMemory})
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// openIn creates the directory if it does not exist, and calls open with its absolute path. key
// is the setting that errors name.
func openIn[T any](key, dir string, open func(string) (T, error)) (opened T, err error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return opened, fmt.Errorf("%s: %w", key, err)
	}
	if err := os.MkdirAll(abs, 0o750); err != nil {
		return opened, fmt.Errorf("%s: the directory cannot be created: %w", key, err)
	}
	if opened, err = open(abs); err != nil {
		return opened, fmt.Errorf("%s: %w", key, err)
	}
	return opened, nil
}

// Close closes the store, then the log.
func (s *Storage) Close() error {
	var errs []error
	if s.Store != nil {
		errs = append(errs, s.Store.Close())
	}
	if s.Log != nil {
		errs = append(errs, s.Log.Close())
	}
	return errors.Join(errs...)
}

// Err returns why the log or the store refuses writes; nil while both accept them.
func (s *Storage) Err(ctx context.Context) error {
	return errors.Join(s.LogErr(ctx), s.Store.Err())
}

// LogErr returns why the log refuses events; nil while it accepts them.
func (s *Storage) LogErr(ctx context.Context) error {
	// An empty append fails like any other while the disk is nearly full.
	if err := s.Log.Append(ctx, 0, nil); err != nil {
		return err
	}
	return s.Log.Err()
}

var (
	_ store.Log             = (*pebblelog.Log)(nil)
	_ store.CheckpointStore = (*pebblestore.Store)(nil)
	_ store.CheckpointStore = (*postgresstore.Store)(nil)
	_ store.LeaseStore      = (*postgresstore.Store)(nil)
)
