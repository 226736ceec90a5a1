package pebbledb

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// WriteTable writes a sorted table to a temporary file, and returns its path for [DB.Ingest]. fill
// must add keys in ascending order. A table is written once, whereas a batch goes to Pebble's log,
// to its write buffer and then to a table.
func (db *DB) WriteTable(fill func(*sstable.Writer) error) (path string, err error) {
	// Pebble removes files with such names when it opens the directory.
	path = db.guard.PathJoin(db.dir, fmt.Sprintf("temporary.%06d.dbtmp", db.tables.Add(1)))
	f, err := db.guard.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return "", err
	}
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(f), db.tableOptions)
	err = errors.Join(fill(w), w.Close())
	if failed := db.Err(); failed != nil {
		err = failed
	}
	if err != nil {
		db.RemoveTable(path)
		return "", err
	}
	return path, nil
}

// RemoveTable removes a table that is not ingested.
func (db *DB) RemoveTable(path string) {
	_ = db.guard.Remove(path) // otherwise the next Open does
}

// Ingest adds the keys of a table to the database atomically, and returns once they are durable.
func (db *DB) Ingest(path string) error {
	if err := db.Err(); err != nil {
		return err
	}
	if err := db.Pebble.Ingest(context.Background(), []string{path}); err != nil {
		db.Fail(err)
	}
	// Checked afterwards, as in Wait.
	if err := db.Err(); err != nil {
		return err
	}
	db.commits.Add(1)
	return nil
}
