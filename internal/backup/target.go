package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"footfall/messages"
	"footfall/store/storage"
)

// Folder is a new data directory with log and store. Until Finish, its name ends with ".partial".
// After a crash, the next OpenFolder continues with the partial directory.
type Folder struct {
	*storage.Storage
	path string
}

// fromFile is the file in a partial directory that names its source.
const fromFile = "from"

// OpenFolder creates a data directory, or continues with a partial one that has the same source. It
// deletes a partial one with another source.
func OpenFolder(path, source string, id messages.Identity) (_ *Folder, err error) {
	if _, err := os.Lstat(path); err == nil {
		return nil, fmt.Errorf("%s already exists: choose another directory", path)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	partial := path + ".partial"
	have, err := os.ReadFile(filepath.Join(partial, fromFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if string(have) != source {
		if err := os.RemoveAll(partial); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(partial, 0o750); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(partial, fromFile), []byte(source), 0o600); err != nil {
		return nil, err
	}
	s, err := storage.Open(storage.Options{LogDir: filepath.Join(partial, "log"), StoreDir: filepath.Join(partial, "store"), Identity: id})
	if err != nil {
		return nil, err
	}
	return &Folder{Storage: s, path: path}, nil
}

// Finish closes log and store and gives the directory its final name.
func (f *Folder) Finish() error {
	if err := f.Close(); err != nil {
		return err
	}
	partial := f.path + ".partial"
	if err := os.Rename(partial, f.path); err != nil {
		return err
	}
	return errors.Join(os.Remove(filepath.Join(f.path, fromFile)), SyncDir(f.path), SyncDir(filepath.Dir(f.path)))
}
