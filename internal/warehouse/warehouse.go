package warehouse

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/renameio/v2"
	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"
	"golang.org/x/sys/unix"

	"footfall/inference"
	"footfall/store/objectstore"
)

// Warehouse is the folder or object store with the files of all tables.
type Warehouse struct {
	files    files
	location string
	url      string
	// bucket is nil for a folder.
	bucket *blob.Bucket
	local  localFiles
}

// files is a folder or an object store. Paths have slashes.
type files interface {
	// write creates a file that is complete and durable, or absent.
	write(ctx context.Context, path string, body []byte) error
	// open returns an error that is [fs.ErrNotExist] for a file that does not exist.
	open(ctx context.Context, path string) (body content, size int64, err error)
	// list calls each with the files below a folder, in any order.
	list(ctx context.Context, folder string, each func(path string)) error
	// free returns the free space in bytes.
	free() (int64, error)
	// remove succeeds if there is no such file.
	remove(ctx context.Context, path string) error
	Close() error
}

type content interface {
	io.ReaderAt
	io.Closer
}

// Open opens a warehouse: a directory ("file:./data/warehouse", or a path), which is created if it
// is missing, or the URL of an object store (see [objectstore.Parse]).
func Open(ctx context.Context, location string) (*Warehouse, error) {
	if !objectstore.IsURL(location) {
		dir, err := inference.Directory(location)
		if err != nil {
			return nil, err
		}
		dir, err = filepath.Abs(dir)
		return &Warehouse{files: folder(dir), location: dir}, err
	}
	u, err := objectstore.Parse(location)
	if err != nil {
		return nil, fmt.Errorf("warehouse: %w", err)
	}
	b, err := u.Open(ctx)
	if err != nil {
		return nil, fmt.Errorf("warehouse: %w", err)
	}
	return &Warehouse{files: bucket{b}, bucket: b, location: u.String(), url: u.Portable()}, nil
}

// Location returns the base of all file paths: a directory, or an object store's URL without
// options.
func (w *Warehouse) Location() string { return w.location }

// URL returns the URL with which another machine opens the warehouse, or "" for a directory.
func (w *Warehouse) URL() string { return w.url }

// Close closes the connections and deletes the cache.
func (w *Warehouse) Close() error { return errors.Join(w.files.Close(), os.RemoveAll(w.local.dir)) }

// List lists the files of a table, or of all tables for "". The result may include replaced files
// and leftovers of a crash; [Warehouse.Snapshot] has the valid files.
func (w *Warehouse) List(ctx context.Context, table string) ([]File, error) {
	var out []File
	err := w.files.list(ctx, table, func(path string) {
		if f, ok := ParseFile(path); ok {
			out = append(out, f)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("warehouse: %s: %w", w.location, err)
	}
	slices.SortFunc(out, File.Compare)
	return out, nil
}

// folder is a directory.
type folder string

// incoming is the directory for temporary files. Readers fail on an incomplete file in a table's
// directory, whatever its name.
const incoming = ".incoming"

func (d folder) write(_ context.Context, path string, body []byte) error {
	target := filepath.Join(string(d), filepath.FromSlash(path))
	if err := errors.Join(os.MkdirAll(filepath.Dir(target), 0o755), os.MkdirAll(filepath.Join(string(d), incoming), 0o755)); err != nil {
		return err
	}
	if _, err := os.Stat(target); err == nil {
		return fmt.Errorf("%s: %w", target, fs.ErrExist)
	}
	err := renameio.WriteFile(target, body, 0o644, renameio.IgnoreUmask(), renameio.WithTempDir(filepath.Join(string(d), incoming)))
	if err != nil {
		return err
	}
	return syncFolder(filepath.Dir(target))
}

// maxWriteTime is the age at which a temporary file is taken for the leftover of a crash.
const maxWriteTime = time.Hour

// removeIncomplete deletes old temporary files, which may have rows of erased customers.
func (d folder) removeIncomplete(ctx context.Context) error {
	entries, err := os.ReadDir(filepath.Join(string(d), incoming))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if info, gone := e.Info(); gone == nil && time.Since(info.ModTime()) > maxWriteTime {
			err = errors.Join(err, d.remove(ctx, incoming+"/"+e.Name()))
		}
	}
	return err
}

// syncFolder makes the names in a directory durable.
func syncFolder(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func (d folder) open(_ context.Context, path string) (content, int64, error) {
	f, err := os.Open(filepath.Join(string(d), filepath.FromSlash(path)))
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

func (d folder) list(ctx context.Context, below string, each func(string)) error {
	root := filepath.Join(string(d), filepath.FromSlash(below)) + string(filepath.Separator) // follows a link
	return filepath.WalkDir(root, func(target string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist): // removed meanwhile, or a table without files
			return nil
		case err != nil:
			return err
		case e.IsDir():
			return ctx.Err()
		}
		path, err := filepath.Rel(string(d), target)
		if err != nil {
			return err
		}
		each(filepath.ToSlash(path))
		return nil
	})
}

func (d folder) remove(_ context.Context, path string) error {
	if err := os.Remove(filepath.Join(string(d), filepath.FromSlash(path))); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (d folder) free() (int64, error) {
	if err := os.MkdirAll(string(d), 0o755); err != nil {
		return 0, err
	}
	var s unix.Statfs_t
	if err := unix.Statfs(string(d), &s); err != nil {
		return 0, err
	}
	return int64(s.Bavail) * int64(s.Bsize), nil
}

func (d folder) Close() error { return nil }

// bucket is an object store.
type bucket struct{ *blob.Bucket }

func (b bucket) write(ctx context.Context, path string, body []byte) error {
	contentType := "application/vnd.apache.parquet"
	if filepath.Ext(path) == ".json" {
		contentType = "application/json"
	}
	return b.WriteAll(ctx, path, body, &blob.WriterOptions{ContentType: contentType})
}

func (b bucket) open(ctx context.Context, path string) (content, int64, error) {
	body, err := b.ReadAll(ctx, path)
	if gcerrors.Code(err) == gcerrors.NotFound {
		err = errors.Join(fs.ErrNotExist, err)
	}
	return object{bytes.NewReader(body)}, int64(len(body)), err
}

func (b bucket) free() (int64, error) { return math.MaxInt64, nil }

type object struct{ *bytes.Reader }

func (object) Close() error { return nil }

func (b bucket) list(ctx context.Context, below string, each func(string)) error {
	if below != "" {
		below += "/"
	}
	for it := b.List(&blob.ListOptions{Prefix: below}); ; {
		o, err := it.Next(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		each(o.Key)
	}
}

func (b bucket) remove(ctx context.Context, path string) error {
	if err := b.Delete(ctx, path); gcerrors.Code(err) != gcerrors.NotFound {
		return err
	}
	return nil
}
