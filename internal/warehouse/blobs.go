package warehouse

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
)

// The methods of this file treat files as bytes, for backups and for the files that belong to no
// table. Paths have slashes.

// Put creates a file that is complete and durable, or absent. It may keep an existing file, so a
// path must always stand for the same content.
func (w *Warehouse) Put(ctx context.Context, path string, body []byte) error {
	if err := w.files.write(ctx, path, body); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Open returns a reader of a file. The error is [fs.ErrNotExist] if there is none.
func (w *Warehouse) Open(ctx context.Context, path string) (io.ReadCloser, error) {
	content, size, err := w.files.open(ctx, path)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(content, 0, size), content}, nil
}

// Get is [Warehouse.Open] for the whole content.
func (w *Warehouse) Get(ctx context.Context, path string) ([]byte, error) {
	content, err := w.Open(ctx, path)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(content)
	return body, errors.Join(err, content.Close())
}

// Paths returns the sorted paths of the files below a folder.
func (w *Warehouse) Paths(ctx context.Context, folder string) (paths []string, err error) {
	if err := w.files.list(ctx, folder, func(path string) { paths = append(paths, path) }); err != nil {
		return nil, err
	}
	slices.Sort(paths)
	return paths, nil
}

// Remove deletes a file. It succeeds if there is none.
func (w *Warehouse) Remove(ctx context.Context, path string) error { return w.files.remove(ctx, path) }

// Pin keeps this node from deleting some files until release is called. The error is
// [fs.ErrNotExist] if one is being deleted.
func (w *Warehouse) Pin(files []File) (release func(), err error) {
	pinned, err := w.local.pin(files)
	return func() { w.local.unpin(pinned) }, err
}
