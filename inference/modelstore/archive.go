package modelstore

import (
	"archive/tar"
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"footfall/inference"
)

// The limits of a version that is sent between programs.
const (
	MaxArchiveBytes = 1 << 30
	maxArchiveFiles = 1000
)

// chunkBytes is the size of an archive's chunks, which must fit into a request.
const chunkBytes = 256 << 10

// Pack sends a version in chunks, as a tar archive of its files. The last file is model.yaml, with
// the digest of the others.
func Pack(dir string, send func(part []byte) error) error {
	c, err := inference.ReadContract(dir)
	if err != nil {
		return err
	}
	d, err := newDraft(c.Name, dir)
	if err != nil {
		return err
	}
	buffer := bufio.NewWriterSize(chunkWriter(send), chunkBytes)
	out := tar.NewWriter(buffer)
	err = d.copy(func(path string) (io.WriteCloser, error) {
		info, err := os.Stat(filepath.Join(dir, filepath.FromSlash(path)))
		if err != nil {
			return nil, err
		}
		return archiveEntry{out}, out.WriteHeader(&tar.Header{Name: path, Mode: 0o644, Size: info.Size()})
	})
	if err != nil {
		return err
	}
	text, err := d.contract(c.Version)
	if err != nil {
		return err
	}
	if err := out.WriteHeader(&tar.Header{Name: contractFile, Mode: 0o644, Size: int64(len(text))}); err != nil {
		return err
	}
	if _, err := out.Write(text); err != nil {
		return err
	}
	return errors.Join(out.Close(), buffer.Flush())
}

// archiveEntry is a file of an archive. The next file or the archive's end closes it.
type archiveEntry struct{ io.Writer }

func (archiveEntry) Close() error { return nil }

// chunkWriter passes each write to a callback, which may retain the chunk.
type chunkWriter func(part []byte) error

func (s chunkWriter) Write(p []byte) (int, error) {
	for part := range slices.Chunk(p, chunkBytes) {
		if err := s(slices.Clone(part)); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// ArchiveError reports an archive that is not a complete version.
type ArchiveError struct{ Err error }

func (e *ArchiveError) Error() string {
	return "the archive is not a complete version: " + e.Err.Error()
}

func (e *ArchiveError) Unwrap() error { return e.Err }

// Unpack writes the version that Pack has sent to an empty directory, and verifies its digest. next
// returns the next part, and io.EOF after the last. After an error the directory may have some of
// the files.
//
// It returns a [*ArchiveError], an error of next, or a file system error.
func Unpack(dir string, next func() ([]byte, error)) (*inference.Contract, error) {
	r := &chunkReader{next: next}
	c, err := unpack(dir, tar.NewReader(r))
	if err == nil {
		_, err = io.Copy(io.Discard, io.LimitReader(r, chunkBytes)) // the sender's end: an error of its own comes here
	}
	if r.err != nil && !errors.Is(r.err, io.EOF) {
		return nil, r.err
	}
	return c, err
}

func unpack(dir string, in *tar.Reader) (*inference.Contract, error) {
	var (
		entries []entry
		total   int64
	)
	for n := 0; ; n++ {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		switch {
		case err != nil:
		case h.Typeflag != tar.TypeReg || isHidden(h.Name) || !filepath.IsLocal(filepath.FromSlash(h.Name)):
			err = fmt.Errorf("%q is not a regular file of a version", h.Name)
		case h.Size > MaxArchiveBytes-total || n == maxArchiveFiles:
			err = fmt.Errorf("it has more than %d MiB or %d files", MaxArchiveBytes>>20, maxArchiveFiles)
		}
		if err != nil {
			return nil, &ArchiveError{err}
		}
		total += h.Size
		f, err := create(dir, h.Name)
		if err != nil {
			return nil, err
		}
		e, err := tee(h.Name, in, f)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = &ArchiveError{err}
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, err
		}
		if h.Name != contractFile {
			entries = append(entries, e)
		}
	}
	c, err := inference.ReadContract(dir)
	if err == nil && c.Files != digest(entries) {
		err = &DigestError{Model: c.Name, Version: c.VersionString(), Want: c.Files, Have: digest(entries)}
	}
	if err != nil {
		return nil, &ArchiveError{err}
	}
	return c, nil
}

// chunkReader reads the chunks that a callback returns.
type chunkReader struct {
	next func() ([]byte, error)
	part []byte
	err  error
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.part) == 0 && r.err == nil {
		r.part, r.err = r.next()
	}
	if len(r.part) == 0 {
		return 0, r.err
	}
	n := copy(p, r.part)
	r.part = r.part[n:]
	return n, nil
}
