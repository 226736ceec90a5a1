package warehouse

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/dustin/go-humanize"
	"gocloud.dev/gcerrors"
	"golang.org/x/sync/errgroup"
)

// parallelDownloads limits the concurrent downloads of one call of [Warehouse.LocalPaths].
const parallelDownloads = 8

// localFiles tracks the files that queries are reading, and the cached files of an object store.
type localFiles struct {
	// dir and limit are the folder of the cache and its maximum size in bytes.
	dir   string
	limit int64

	mu    sync.Mutex
	files map[string]*localFile // by path
	size  int64
	// uses counts the calls of pin, to order the files by their last use.
	uses uint64
	// moved has the shards that have left this node. Their next owner may erase customers, so their
	// files must not stay in the cache.
	moved map[int]bool
}

// localFile is a file that is in use, cached or being deleted.
type localFile struct {
	File
	users    int
	lastUse  uint64
	deleting bool
	// size is the space that the file has in the cache.
	size int64
	// downloading is a semaphore that guards cached.
	downloading chan struct{}
	cached      bool
}

// OpenCache sets the folder in which [Warehouse.LocalPaths] keeps at most limit bytes of an object
// store's files. It empties the folder, which may have rows of customers who were erased since.
func (w *Warehouse) OpenCache(dir string, limit int64) (err error) {
	if w.local.dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	w.local.limit = limit
	return os.RemoveAll(w.local.dir)
}

// CachedBytes returns the size of the cached files.
func (w *Warehouse) CachedBytes() int64 {
	w.local.mu.Lock()
	defer w.local.mu.Unlock()
	return w.local.size
}

// LocalPaths returns the paths of files on the local disk, in the same order. It downloads the
// files of an object store into the cache. This node deletes none of them until release is called.
// If a file has been replaced, the error is [fs.ErrNotExist]: see [Retry].
func (w *Warehouse) LocalPaths(ctx context.Context, files []File) (paths []string, release func(), err error) {
	dir, isFolder := w.location, w.bucket == nil
	if !isFolder {
		if dir = w.local.dir; dir == "" {
			return nil, nil, fmt.Errorf("warehouse: %s has no cache for its files", w.location)
		}
	}
	pinned, err := w.local.pin(files)
	if err != nil {
		return nil, nil, err
	}
	release = sync.OnceFunc(func() { w.local.unpin(pinned) })
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelDownloads)
	for _, f := range pinned {
		path := filepath.Join(dir, filepath.FromSlash(f.Path()))
		paths = append(paths, path)
		group.Go(func() (err error) {
			if isFolder {
				_, err = os.Stat(path)
			} else if err = w.download(ctx, f, path); err != nil {
				err = fmt.Errorf("%s: %w", f, err)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		release()
		return nil, nil, fmt.Errorf("warehouse: %w", err)
	}
	return paths, release, nil
}

// download copies a pinned file into the cache, unless it is there.
func (w *Warehouse) download(ctx context.Context, f *localFile, target string) (err error) {
	select {
	case f.downloading <- struct{}{}:
		defer func() { <-f.downloading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if f.cached {
		return nil
	}
	from, err := w.bucket.NewReader(ctx, f.Path(), nil)
	if gcerrors.Code(err) == gcerrors.NotFound {
		return errors.Join(fs.ErrNotExist, err)
	} else if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // only read
	if err := w.local.reserve(f, from.Size()); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	to, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	err = errors.Join(err, to.Close())
	f.cached = err == nil
	return err
}

// entry returns the entry of a file, which it adds if necessary. The caller holds mu.
func (l *localFiles) entry(f File) *localFile {
	path := f.Path()
	if l.files[path] == nil {
		if l.files == nil {
			l.files = map[string]*localFile{}
		}
		l.files[path] = &localFile{File: f, downloading: make(chan struct{}, 1)}
	}
	return l.files[path]
}

// pin protects files from eviction and deletion.
func (l *localFiles) pin(files []File) (pinned []*localFile, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range files {
		if e := l.files[f.Path()]; e != nil && e.deleting {
			return nil, fmt.Errorf("warehouse: %s: %w", f, fs.ErrNotExist)
		}
	}
	l.uses++
	for _, f := range files {
		e := l.entry(f)
		e.users, e.lastUse = e.users+1, l.uses
		pinned = append(pinned, e)
	}
	return pinned, nil
}

func (l *localFiles) unpin(pinned []*localFile) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range pinned {
		if e.users--; e.users == 0 && (!e.cached || l.moved[e.Shard]) {
			_ = l.evict(e) // the entry stays for the next eviction
		}
	}
}

// evict deletes the copy of a file without users. The caller holds mu.
func (l *localFiles) evict(e *localFile) error {
	if e.size > 0 {
		if err := folder(l.dir).remove(context.Background(), e.Path()); err != nil {
			return err
		}
	}
	l.size, e.size, e.cached = l.size-e.size, 0, false
	if !e.deleting {
		delete(l.files, e.Path())
	}
	return nil
}

// reserve makes room for a file by evicting the least recently used ones.
func (l *localFiles) reserve(f *localFile, size int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.size-f.size+size > l.limit {
		var oldest *localFile
		for _, e := range l.files {
			if e.users == 0 && e.size > 0 && (oldest == nil || e.lastUse < oldest.lastUse) {
				oldest = e
			}
		}
		if oldest == nil {
			return fmt.Errorf("the running reports need more files than fit into warehouse.cache (%s): raise it, or ask for a shorter period", humanize.IBytes(uint64(l.limit)))
		}
		if err := l.evict(oldest); err != nil {
			return err
		}
	}
	l.size, f.size = l.size-f.size+size, size
	return nil
}

// setMoved records whether a shard has left this node, and if so evicts its files.
func (l *localFiles) setMoved(shard int, moved bool) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.moved == nil {
		l.moved = map[int]bool{}
	}
	l.moved[shard] = moved
	for _, e := range l.files {
		if moved && e.Shard == shard && e.users == 0 {
			err = errors.Join(err, l.evict(e))
		}
	}
	return err
}

// removeUnused deletes a file and its cached copy, unless a query is reading it.
func (w *Warehouse) removeUnused(ctx context.Context, f File) (removed bool, err error) {
	l := &w.local
	l.mu.Lock()
	e := l.entry(f)
	if e.users > 0 {
		l.mu.Unlock()
		return false, nil
	}
	e.deleting = true // nobody may download it meanwhile
	l.mu.Unlock()
	err = w.files.remove(ctx, f.Path())
	l.mu.Lock()
	defer l.mu.Unlock()
	e.deleting = false
	err = errors.Join(err, l.evict(e))
	return err == nil, err
}
