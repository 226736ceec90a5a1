package backup

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/renameio/v2"
	"github.com/klauspost/compress/zstd"

	"footfall/behavior"
)

// DamagedError reports a file that is not a complete backup.
type DamagedError struct{ Err error }

func (e *DamagedError) Error() string {
	return "the file is damaged, incomplete or no backup: " + e.Err.Error()
}

func (e *DamagedError) Unwrap() error { return e.Err }

// damageReader marks the errors of a reader as damage, unlike the errors of the writer.
type damageReader struct{ io.Reader }

func (r damageReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = &DamagedError{err}
	}
	return n, err
}

// read calls check with the header of a backup, and then each with its files. Their content can
// only be trusted once read returns nil, because the checksum is at the end.
func read(ctx context.Context, from io.Reader, progress Progress, check func(Header) error, each func(name string, content io.Reader) error) (h Header, err error) {
	z, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return h, err
	}
	defer z.Close()
	archive := tar.NewReader(z)
	if first, err := archive.Next(); err != nil || first.Name != headerFile || json.NewDecoder(archive).Decode(&h) != nil {
		return h, &DamagedError{errors.New("it does not begin with " + headerFile)}
	}
	if err := check(h); err != nil {
		return h, err
	}
	count := newCounter(ctx, h.Bytes, progress)
	for range h.Files {
		f, err := archive.Next()
		if err != nil {
			return h, &DamagedError{err}
		}
		if folder, _, _ := strings.Cut(filepath.Clean(f.Name), "/"); !slices.Contains(folders(), folder) {
			return h, &DamagedError{fmt.Errorf("it has the file %q", f.Name)}
		}
		if err := each(f.Name, meter{damageReader{archive}, count}); err != nil {
			return h, err
		}
	}
	_, err = io.Copy(io.Discard, damageReader{z})
	return h, err
}

// folders returns the folders of a backup, in the order in which a restore gives them their names.
func folders() []string { return []string{warehouseFolder, storeFolder, logFolder} }

// Save creates a backup file with the bytes that write writes. The file gets its name only after
// Save has read it back; progress reports that. Save never replaces a file.
func Save(ctx context.Context, path string, write func(io.Writer) error, progress Progress) (h Header, err error) {
	if _, err := os.Lstat(path); err == nil {
		return h, fmt.Errorf("%s already exists: choose another name", path)
	}
	f, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithPermissions(0o600))
	if err != nil {
		return h, err
	}
	defer func() { err = errors.Join(err, f.Cleanup()) }()
	if err := write(f); err != nil {
		return h, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return h, err
	}
	h, err = read(ctx, f, progress, func(Header) error { return nil }, func(_ string, content io.Reader) error {
		_, err := io.Copy(io.Discard, content)
		return err
	})
	if err != nil {
		return h, err
	}
	if err := f.CloseAtomicallyReplace(); err != nil {
		return h, err
	}
	return h, syncDir(filepath.Dir(path))
}

// unpacking is the folder inside a data folder that has the files until a restore is complete. It
// is inside, because the data folder may be a mounted volume.
const unpacking = "restore.tmp"

// Restore unpacks a backup into a data folder that has no log, store and warehouse. It calls
// prepare with a complete and verified data folder, and then moves that one's content into place.
// After an error or a crash, another call starts again.
func Restore(ctx context.Context, path, dir string, progress Progress, prepare func(dir string, h Header) error) (h Header, err error) {
	from, err := os.Open(path)
	if err != nil {
		return h, err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	temp := filepath.Join(dir, unpacking)
	for _, folder := range folders() {
		existing := filepath.Join(dir, folder)
		if _, err := os.Lstat(existing); err != nil {
			continue
		}
		if _, err := os.Lstat(temp); err == nil {
			return h, fmt.Errorf("%s already exists, probably from an interrupted restore: delete it, or choose another folder", existing)
		}
		return h, fmt.Errorf("%s already exists: choose another folder", existing)
	}
	if err := os.RemoveAll(temp); err != nil {
		return h, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	h, err = read(ctx, from, progress, checkVersion, func(name string, content io.Reader) error { return unpack(filepath.Join(temp, name), content) })
	if err != nil {
		return h, fmt.Errorf("%s: %w", path, err)
	}
	if err := prepare(temp, h); err != nil {
		return h, err
	}
	err = filepath.WalkDir(temp, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.IsDir() {
			return err
		}
		return syncDir(path)
	})
	if err != nil {
		return h, err
	}
	for _, folder := range folders() {
		if err := os.Rename(filepath.Join(temp, folder), filepath.Join(dir, folder)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return h, err
		}
	}
	return h, errors.Join(syncDir(dir), syncDir(filepath.Dir(dir)))
}

func checkVersion(h Header) error {
	if h.Format != format || h.Identity.FoldVersion != behavior.FoldVersion {
		return fmt.Errorf("it has format %d and fold version %d, and this program has %d and %d: restore it with Footfall %s, then run 'footfall rebuild' with this one",
			h.Format, h.Identity.FoldVersion, format, behavior.FoldVersion, h.By)
	}
	return nil
}

func unpack(path string, content io.Reader) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Sync(), f.Close())
}

// syncDir makes the names in a directory durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
