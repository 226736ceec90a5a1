package backup

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/store/storage"
)

const (
	headerFile = "backup.json"
	// format is the only format that this version reads and writes.
	format = 1

	logFolder       = "log"
	storeFolder     = "store"
	warehouseFolder = "warehouse"
)

// Header describes a backup.
type Header struct {
	Format   int               `json:"format"`
	Identity messages.Identity `json:"identity"`
	// Created is a time such that the backup has every event that was accepted before it.
	Created time.Time `json:"created"`
	// By is the version of the program.
	By string `json:"by"`
	// Warehouse reports whether the backup has one.
	Warehouse bool `json:"warehouse"`
	// Files and Bytes count the other files of the backup, before compression.
	Files int   `json:"files"`
	Bytes int64 `json:"bytes"`
}

// ErrNotLocal reports a log or a store on a server.
var ErrNotLocal = errors.New("only a single node with its log and store on disk has this kind of backup: for a cluster, " +
	"keep a copy of the warehouse and dump the databases (docs/operate/back-up.md)")

// snapshotter is a log or a store on Pebble.
type snapshotter interface {
	Snapshot() (dir string, remove func() error, err error)
}

// Snapshot is a consistent set of files that do not change. It must be closed.
type Snapshot struct {
	Header
	files    []file
	releases []func() error
}

// file is a file of a snapshot.
type file struct {
	name string
	size int64
	open func(context.Context) (io.ReadCloser, error)
}

// Take takes a snapshot of a log, its store and its warehouse, which may be nil. h needs Identity,
// Created and By. Only one snapshot of the same data may be open at a time.
func Take(ctx context.Context, h Header, data *storage.Storage, w *warehouse.Warehouse) (_ *Snapshot, err error) {
	log, isLogLocal := data.Log.(snapshotter)
	store, isStoreLocal := data.Store.(snapshotter)
	if !isLogLocal || !isStoreLocal {
		return nil, ErrNotLocal
	}
	s := &Snapshot{Header: h}
	s.Format = format
	if w != nil {
		err = s.addWarehouse(ctx, w, data.Log.UUID())
	}
	if err == nil {
		err = s.addDatabase(storeFolder, store)
	}
	if err == nil {
		err = s.addDatabase(logFolder, log)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Snapshot) add(f file) {
	s.files, s.Files, s.Bytes = append(s.files, f), s.Files+1, s.Bytes+f.size
}

func inMemory(name string, body []byte) file {
	return file{name, int64(len(body)), func(context.Context) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }}
}

func (s *Snapshot) addWarehouse(ctx context.Context, w *warehouse.Warehouse, log string) error {
	content, err := w.Snapshot(ctx)
	if errors.Is(err, warehouse.ErrEmpty) {
		return nil // the restored node writes it from the log
	}
	if err != nil {
		return err
	}
	if content.Log != log {
		return fmt.Errorf("the warehouse %s belongs to another log: correct warehouse.url", w.Location())
	}
	s.Warehouse = true
	var tables []warehouse.File
	for _, f := range content.Files {
		tables = append(tables, f.File)
		s.add(file{path.Join(warehouseFolder, f.Path()), f.Bytes, func(ctx context.Context) (io.ReadCloser, error) { return w.Open(ctx, f.Path()) }})
	}
	unpin, err := w.Pin(tables)
	if err != nil {
		return err
	}
	s.releases = append(s.releases, func() error { unpin(); return nil })
	for _, m := range content.Manifests {
		body, err := w.Get(ctx, m.Path())
		if err != nil {
			return err
		}
		s.add(inMemory(path.Join(warehouseFolder, m.Path()), body))
	}
	return nil
}

func (s *Snapshot) addDatabase(folder string, db snapshotter) error {
	dir, remove, err := db.Snapshot()
	if err != nil {
		return err
	}
	s.releases = append(s.releases, remove)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return err
		}
		s.add(file{path.Join(folder, e.Name()), info.Size(), func(context.Context) (io.ReadCloser, error) { return os.Open(filepath.Join(dir, e.Name())) }})
	}
	return nil
}

// Close lets the node delete the snapshot's files.
func (s *Snapshot) Close() (err error) {
	for _, release := range slices.Backward(s.releases) {
		err = errors.Join(err, release())
	}
	s.releases = nil
	return err
}

// Progress is called with the bytes of files that were read so far, and their total.
type Progress func(done, total int64)

// meter is a reader that reports progress, and ends with its context.
type meter struct {
	from io.Reader
	// add counts bytes, and returns the context's error.
	add func(n int) error
}

func (m meter) Read(p []byte) (int, error) {
	n, err := m.from.Read(p)
	if stop := m.add(n); stop != nil {
		return n, stop
	}
	return n, err
}

// newCounter returns a function for [meter.add].
func newCounter(ctx context.Context, total int64, progress Progress) func(int) error {
	var done int64
	return func(n int) error {
		done += int64(n)
		progress(done, total)
		return ctx.Err()
	}
}

// Write writes the backup. It calls out and progress from the caller's goroutine.
func (s *Snapshot) Write(ctx context.Context, out io.Writer, progress Progress) error {
	header, err := json.Marshal(s.Header)
	if err != nil {
		return err
	}
	z, err := zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	archive, count := tar.NewWriter(z), newCounter(ctx, s.Bytes, progress)
	if err := s.writeFile(ctx, archive, inMemory(headerFile, header), func(int) error { return nil }); err != nil {
		return err
	}
	for _, f := range s.files {
		if err := s.writeFile(ctx, archive, f, count); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return z.Close()
}

func (s *Snapshot) writeFile(ctx context.Context, archive *tar.Writer, f file, count func(int) error) error {
	content, err := f.open(ctx)
	if err != nil {
		return err
	}
	defer content.Close()
	if err := archive.WriteHeader(&tar.Header{Name: f.name, Size: f.size, Mode: 0o640, ModTime: s.Created}); err != nil {
		return err
	}
	if _, err := io.Copy(archive, meter{content, count}); err != nil {
		return err
	}
	return archive.Flush() // fails if the file is shorter than its size
}
