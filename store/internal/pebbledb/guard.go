package pebbledb

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// guard is the file system under a Pebble database. It hides failed writes from Pebble, because
// Pebble does not survive them: it exits when it cannot write its log or manifest, and panics when
// it cannot sync a table.
//
//	opening ──armed──► working ──a write fails──► frozen ──Close──► closing
//
// Its states:
//
//   - opening: errors pass through, and Pebble's Open returns them.
//   - working: the first failed write calls onFreeze and freezes the guard.
//   - frozen: the directory stays as it is, and every change reports success. Writes to the log and
//     the manifest are dropped. Files are not removed. The output of a flush is kept in memory, so
//     that the flush ends and its tables can be read. Compactions block, since no caller waits for
//     them and their output would fill the memory.
//   - closing: blocked compactions continue, and their output is dropped.
//
// Reporting success for a lost write is safe because every commit asks for the failure afterwards
// (guarantee 1 of the package): the guard is frozen before any write or sync that depends on the
// lost one returns.
type guard struct {
	vfs.FS
	onFreeze func(error)

	armed   atomic.Bool
	once    sync.Once
	cause   atomic.Pointer[error]
	closing chan struct{}

	// memory holds the files created after the guard froze; tails the ends of files that were being
	// written then, by base name.
	memory *vfs.MemFS
	mu     sync.Mutex
	tails  map[string]*tail
}

func newGuard(fs vfs.FS, onFreeze func(error)) *guard {
	return &guard{FS: fs, onFreeze: onFreeze, closing: make(chan struct{}), memory: vfs.NewMem(), tails: map[string]*tail{}}
}

// frozen returns the failure that froze the guard; nil before one.
func (g *guard) frozen() error {
	if p := g.cause.Load(); p != nil {
		return *p
	}
	return nil
}

// freeze stops all changes of the directory. Only the first failure counts. It calls onFreeze
// before the guard is frozen, so that a commit whose sync was dropped finds the failure.
func (g *guard) freeze(err error) {
	g.once.Do(func() {
		g.onFreeze(err)
		g.cause.Store(&err)
	})
}

// try runs a write and freezes the guard if the write fails.
func (g *guard) try(op, name string, do func() error) error {
	err := do()
	if err != nil && g.armed.Load() {
		g.freeze(fmt.Errorf("%s %s: %w", op, filepath.Base(name), err))
	}
	return err
}

// compaction is the category of the files that Pebble writes when it compacts.
const compaction vfs.DiskWriteCategory = "pebble-compaction"

// create returns a new file: on disk, or in memory once frozen.
func (g *guard) create(op, name string, category vfs.DiskWriteCategory, do func() (vfs.File, error)) (vfs.File, error) {
	if g.frozen() == nil {
		var f vfs.File
		err := g.try(op, name, func() (err error) {
			f, err = do()
			return err
		})
		if err == nil {
			return newFile(g, f, name, category), nil
		}
		if g.frozen() == nil {
			return nil, err
		}
	}
	if category == compaction {
		<-g.closing
	}
	return g.memory.Create(filepath.Base(name), category)
}

// change changes the directory. Once frozen it does nothing and returns nil.
func (g *guard) change(op, name string, do func() error) error {
	if g.frozen() == nil {
		if err := g.try(op, name, do); err == nil || g.frozen() == nil {
			return err
		}
	}
	return nil
}

func (g *guard) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if isSnapshot(filepath.Dir(name)) {
		return g.FS.Create(name, category)
	}
	return g.create("create", name, category, func() (vfs.File, error) { return g.FS.Create(name, category) })
}

func (g *guard) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return g.create("open", name, category, func() (vfs.File, error) { return g.FS.OpenReadWrite(name, category, opts...) })
}

func (g *guard) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return g.create("reuse", newname, category, func() (vfs.File, error) { return g.FS.ReuseForWrite(oldname, newname, category) })
}

func (g *guard) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if g.frozen() == nil {
		return g.FS.Open(name, opts...)
	}
	if f, err := g.memory.Open(filepath.Base(name), opts...); err == nil {
		return f, nil
	}
	f, err := g.FS.Open(name, opts...)
	g.mu.Lock()
	t := g.tails[filepath.Base(name)]
	g.mu.Unlock()
	if err != nil || t == nil {
		return f, err
	}
	return &tailedFile{File: f, tail: t}, nil
}

func (g *guard) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil || isSnapshot(name) {
		return f, err
	}
	return newFile(g, f, name, vfs.WriteCategoryUnspecified), nil
}

func (g *guard) Stat(name string) (vfs.FileInfo, error) {
	if g.frozen() != nil {
		if i, err := g.memory.Stat(filepath.Base(name)); err == nil {
			return i, nil
		}
	}
	return g.FS.Stat(name)
}

// Link never freezes the guard, since some file systems have no hard links. After errNoLink, Pebble
// copies the table that it ingests.
func (g *guard) Link(oldname, newname string) error {
	if g.frozen() != nil || g.FS.Link(oldname, newname) != nil {
		return errNoLink
	}
	return nil
}

var errNoLink = errors.New("the file cannot be linked")

func (g *guard) Rename(oldname, newname string) error {
	return g.change("rename", newname, func() error { return g.FS.Rename(oldname, newname) })
}

func (g *guard) MkdirAll(dir string, perm os.FileMode) error {
	if isSnapshot(dir) {
		return g.FS.MkdirAll(dir, perm)
	}
	return g.change("mkdir", dir, func() error { return g.FS.MkdirAll(dir, perm) })
}

// Remove does nothing once frozen: a manifest that could not be written may still name the file. A
// failed removal loses no data and does not freeze the guard.
func (g *guard) Remove(name string) error {
	if g.frozen() != nil {
		return nil
	}
	return g.FS.Remove(name)
}

func (g *guard) RemoveAll(name string) error {
	if g.frozen() != nil {
		return nil
	}
	return g.FS.RemoveAll(name)
}

func (g *guard) Unwrap() vfs.FS { return g.FS }
