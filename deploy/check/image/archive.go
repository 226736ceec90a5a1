package image

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/klauspost/compress/gzip"
)

// Archive writes a tar archive. Equal files give equal bytes: all times are 1970, and the order of
// the calls is the order in the archive.
type Archive struct {
	tar *tar.Writer
	// exact keeps owners and permissions, as an image needs them. Otherwise all files belong to
	// root, and everybody can read them.
	exact bool
	// outer are the writers below the archive, from the inside to the outside.
	outer []io.Closer
}

// NewArchive creates a compressed archive.
func NewArchive(path string) (*Archive, error) { return newArchive(path, true) }

func newArchive(path string, compress bool) (*Archive, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if !compress {
		return &Archive{tar: tar.NewWriter(f), outer: []io.Closer{f}}, nil
	}
	zip := gzip.NewWriter(f)
	return &Archive{tar: tar.NewWriter(zip), outer: []io.Closer{zip, f}}, nil
}

// Close writes the end of the archive.
func (a *Archive) Close() error {
	err := a.tar.Close()
	for _, w := range a.outer {
		err = errors.Join(err, w.Close())
	}
	return err
}

// AddTree adds a file, or a folder with all its files, under a name. Files for which skip is true
// are left out; skip may be nil.
func (a *Archive) AddTree(path, name string, skip func(path string) bool) error {
	return filepath.WalkDir(path, func(file string, d fs.DirEntry, err error) error {
		if err != nil || skip != nil && skip(file) {
			return err
		}
		rel, err := filepath.Rel(path, file)
		if err != nil {
			return err
		}
		return a.add(file, filepath.Join(name, rel))
	})
}

func (a *Archive) add(path, name string) error {
	info, err := os.Lstat(path)
	if err != nil || name == "." {
		return err
	}
	target := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		if target, err = os.Readlink(path); err != nil {
			return err
		}
	}
	header, err := tar.FileInfoHeader(info, target)
	if err != nil {
		return err
	}
	header = &tar.Header{
		Typeflag: header.Typeflag, Name: name, Linkname: target, Size: header.Size, Mode: header.Mode,
		ModTime: time.Unix(0, 0), Format: tar.FormatPAX,
	}
	if a.exact {
		owner := owner(info)
		header.Uid, header.Gid = owner.uid, owner.gid
	} else if header.Mode = 0o644; info.IsDir() || info.Mode()&0o100 != 0 {
		header.Mode = 0o755
	}
	if info.IsDir() {
		header.Name += "/"
	}
	if err := a.tar.WriteHeader(header); err != nil || !info.Mode().IsRegular() {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(a.tar, f)
	return err
}
