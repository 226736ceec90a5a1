package warehouse

import (
	"context"
	"errors"
	"path/filepath"
)

// LocalPaths returns paths on this machine's disk for some files. They stay until release is called,
// unless the writer replaces a file.
func (w *Warehouse) LocalPaths(_ context.Context, files []File) (paths []string, release func(), err error) {
	dir, ok := w.files.(folder)
	if !ok {
		return nil, nil, errors.New("reports cannot read an object store")
	}
	for _, f := range files {
		paths = append(paths, filepath.Join(string(dir), filepath.FromSlash(f.Path())))
	}
	return paths, func() {}, nil
}
