package pebbledb

import (
	"bufio"
	"context"
	"errors"
	"fmt"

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
	w := sstable.NewWriter(tableFile{f, bufio.NewWriterSize(f, tableBuffer)}, db.tableOptions)
	err = errors.Join(fill(w), w.Close())
	if failed := db.Err(); failed != nil {
		err = failed
	}
	if err != nil {
		db.RemoveTables([]string{path})
		return "", err
	}
	return path, nil
}

// tableBuffer is the size of a write to a table's file, in bytes.
const tableBuffer = 128 << 10

// tableFile implements objstorage.Writable. Pebble's own needs a system call for each block.
type tableFile struct {
	file vfs.File
	buf  *bufio.Writer
}

func (f tableFile) Write(p []byte) error {
	_, err := f.buf.Write(p)
	return err
}

func (f tableFile) Finish() error { return errors.Join(f.buf.Flush(), f.file.Sync(), f.file.Close()) }
func (f tableFile) Abort()        { _ = f.file.Close() } // the file is removed

// RemoveTables removes the temporary files of tables, unless [DB.Ingest] has done so.
func (db *DB) RemoveTables(paths []string) {
	for _, path := range paths {
		_ = db.guard.Remove(path) // otherwise the next Open does
	}
}

// Ingest adds the keys of tables to the database atomically, and returns once they are durable.
// The tables must not overlap each other.
func (db *DB) Ingest(paths []string) error {
	if err := db.Err(); err != nil {
		return err
	}
	if err := db.Pebble.Ingest(context.Background(), paths); err != nil {
		db.Fail(err)
	}
	// Checked afterwards, as in Wait.
	if err := db.Err(); err != nil {
		return err
	}
	db.commits.Add(1)
	return nil
}
