package pebbledb

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
)

// snapshotDir is the directory of a snapshot. It lies inside the database's own, because hard links
// do not cross file systems.
const snapshotDir = "snapshot.tmp"

// isSnapshot reports whether a directory holds a snapshot. The guard lets its errors pass: the
// database does not depend on these files.
func isSnapshot(dir string) bool { return filepath.Base(dir) == snapshotDir }

// Snapshot creates a directory that opens as a database with all writes so far. Most of its files
// are hard links, so it is quick and needs little space until compactions replace them. The caller
// must call remove before the next Snapshot.
func (db *DB) Snapshot() (dir string, remove func() error, err error) {
	leave, err := db.Enter()
	if err != nil {
		return "", nil, err
	}
	defer leave()
	if err := db.CheckWritable(spaceCheckBytes); err != nil {
		return "", nil, err
	}
	dir = db.guard.PathJoin(db.dir, snapshotDir)
	// A failed database has files that exist only in memory.
	if err := cmp.Or(db.Pebble.Checkpoint(dir, pebble.WithFlushedWAL()), db.Err()); err != nil {
		return "", nil, fmt.Errorf("snapshot of the %s: %w", db.name, errors.Join(err, db.removeSnapshot()))
	}
	return dir, db.removeSnapshot, nil
}

func (db *DB) removeSnapshot() error {
	return db.guard.FS.RemoveAll(db.guard.PathJoin(db.dir, snapshotDir))
}
