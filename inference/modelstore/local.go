package modelstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"footfall/inference"
)

// local is a source backed by a directory. Its versions are loaded in place.
type local struct{ dir string }

func (l *local) list(_ context.Context, before *inference.Registry, _ func(model, version string) bool) (*inference.Registry, error) {
	if len(before.Models()) == 0 {
		return inference.OpenRegistry(l.dir)
	}
	return before.Refresh()
}

// fetch verifies the digest, if the contract has one.
func (l *local) fetch(_ context.Context, model string, v inference.Version) (string, error) {
	if v.Contract.Files == "" {
		return v.Dir, nil
	}
	have, err := Digest(v.Dir)
	switch {
	case err != nil:
		return "", err
	case have != v.Contract.Files:
		return "", &DigestError{Model: model, Version: v.Name, Want: v.Contract.Files, Have: have}
	}
	return v.Dir, nil
}

// publish copies the files to a hidden directory, then renames it. That fails if another publisher
// has taken the number.
func (l *local) publish(_ context.Context, name, dir string) (string, error) {
	d, err := newDraft(name, dir)
	if err != nil {
		return "", err
	}
	modelDir := filepath.Join(l.dir, name)
	if err := os.MkdirAll(modelDir, 0o755); err != nil {
		return "", err
	}
	part, err := os.MkdirTemp(modelDir, inference.DraftPrefix)
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(part) //nolint:errcheck // it is hidden
	if err := os.Chmod(part, 0o755); err != nil {
		return "", err
	}
	if err := d.copy(func(path string) (io.WriteCloser, error) { return create(part, path) }); err != nil {
		return "", err
	}
	for n := maxVersion(modelDir) + 1; ; n++ {
		text, err := d.contract(n)
		if err != nil {
			return "", err
		}
		f, err := create(part, contractFile)
		if err != nil {
			return "", err
		}
		if _, err = f.Write(text); err != nil {
			return "", errors.Join(err, f.Close())
		}
		if err := f.Close(); err != nil {
			return "", err
		}
		target := filepath.Join(modelDir, strconv.Itoa(n))
		if _, err := os.Lstat(target); err == nil {
			continue
		}
		err = os.Rename(part, target)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		return strconv.Itoa(n), syncDir(modelDir)
	}
}

// maxVersion returns the highest version number in a directory, 0 if there is none.
func maxVersion(modelDir string) int {
	entries, err := os.ReadDir(modelDir)
	if err != nil {
		return 0
	}
	n := 0
	for _, e := range entries {
		if v, ok := inference.VersionNumber(e.Name()); ok {
			n = max(n, v)
		}
	}
	return n
}

func (l *local) close() error { return nil }

// create creates a file and its parent directories in dir. Closing it makes it durable.
func create(dir, path string) (*syncedFile, error) {
	if !filepath.IsLocal(filepath.FromSlash(path)) {
		return nil, fmt.Errorf("%q is not a relative path in a version", path)
	}
	path = filepath.Join(dir, filepath.FromSlash(path))
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return nil, err
	}
	return &syncedFile{f}, nil
}

// syncedFile is a file that Close syncs.
type syncedFile struct{ *os.File }

func (d *syncedFile) Close() error { return errors.Join(d.Sync(), d.File.Close()) }

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
