package access

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
)

// WriteFile replaces a file atomically: readers see the old or the new content, also after a crash.
func WriteFile(path string, content []byte, mode fs.FileMode) error {
	// renameio.WriteFile would keep the permissions of an existing file, even for a new private
	// key.
	f, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithPermissions(mode), renameio.IgnoreUmask())
	if err != nil {
		return err
	}
	defer func() { _ = f.Cleanup() }() // only needed after an error, which is reported instead
	if _, err := f.Write(content); err != nil {
		return err
	}
	if err := f.CloseAtomicallyReplace(); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil //nolint:nilerr // the file is complete; only a crash of the machine could lose its directory entry
	}
	err = dir.Sync()
	return errors.Join(err, dir.Close())
}

// AddToken appends a token to a tokens file, and creates the file if necessary. It does not change
// an invalid file.
func AddToken(path string, t Token) error {
	mode := fs.FileMode(0o600)
	old, err := os.ReadFile(path)
	switch {
	case err == nil:
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		mode = info.Mode().Perm()
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if _, err := DecodeTokens(old); err != nil {
		return err
	}
	content := bytes.TrimRight(old, "\n")
	if len(content) > 0 {
		content = append(content, '\n')
	}
	content = append(content, t.Line()+"\n"...)
	if _, err := DecodeTokens(content); err != nil {
		return errors.Join(errors.New("the file does not have one token per line: add the line by hand"), err)
	}
	return WriteFile(path, content, mode)
}
