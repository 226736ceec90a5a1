package datasets

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// defaultCache is the cache directory unless FOOTFALL_CACHE is set.
const defaultCache = ".cache"

// cache is a directory of downloads and history files. Any file in it can be deleted at any time;
// the next Open creates it again. Several processes may share the directory: files appear
// atomically under their names.
type cache struct {
	dir string
}

// openCache creates the directory if necessary, and deletes temporary directories of interrupted
// processes.
func openCache(root string) (*cache, error) {
	if root == "" {
		root = os.Getenv("FOOTFALL_CACHE")
	}
	if root == "" {
		root = defaultCache
	}
	c := &cache{dir: filepath.Join(root, "datasets")}
	if err := os.MkdirAll(c.dir, 0o777); err != nil {
		return nil, fmt.Errorf("cannot create the cache for data sets; set FOOTFALL_CACHE to another directory: %w", err)
	}
	removeOld(filepath.Join(c.dir, "tmp-*"))
	return c, nil
}

// removeOld deletes the directories that match a pattern and have not been modified for a day.
func removeOld(pattern string) {
	left, _ := filepath.Glob(pattern)
	for _, path := range left {
		if info, err := os.Stat(path); err == nil && time.Since(info.ModTime()) > 24*time.Hour {
			_ = os.RemoveAll(path)
		}
	}
}

// temp creates a temporary directory in the same file system as the cache, so that finished files
// can be renamed.
func (c *cache) temp() (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp(c.dir, "tmp-*")
	if err != nil {
		return "", nil, fmt.Errorf("cannot write to the cache for data sets: %w", err)
	}
	return dir, func() { _ = os.RemoveAll(dir) }, nil
}

// history opens the history file of a source. If there is none, or it is damaged, convert creates
// it first.
func (c *cache) history(ctx context.Context, name, digest string, version int, convert func(w *historyWriter) error) (*history, error) {
	path := filepath.Join(c.dir, fmt.Sprintf("%s-%s-v%d.history", name, digest[:digestLen], version))
	h, err := openHistory(path)
	if err == nil {
		return h, nil
	}
	dir, remove, err := c.temp()
	if err != nil {
		return nil, err
	}
	defer remove()
	w := newHistoryWriter(dir)
	defer func() { _ = w.Close() }()
	if err := convert(w); err != nil {
		return nil, err
	}
	if err := w.Finish(ctx, path); err != nil {
		return nil, fmt.Errorf("cannot convert %s: %w", name, err)
	}
	return openHistory(path)
}

// pythonPackage is the wheel of a Python package, with its known digest.
type pythonPackage struct {
	name, version string
	sha256        string
}

// DigestError reports a download with an unexpected digest.
type DigestError struct {
	What       string
	Have, Want string
}

func (e *DigestError) Error() string {
	return fmt.Sprintf("%s has the SHA-256 %s instead of %s: it was changed or damaged", e.What, e.Have, e.Want)
}

// OfflineError reports a package that is not in the cache and cannot be downloaded.
type OfflineError struct {
	Package string
	Err     error
}

func (e *OfflineError) Error() string {
	return fmt.Sprintf("%s is not in the cache and could not be downloaded; check the network, and that Python has pip: %v", e.Package, e.Err)
}

func (e *OfflineError) Unwrap() error { return e.Err }

// wheel returns the path of a wheel in the cache, and downloads it with pip first if necessary.
func (c *cache) wheel(ctx context.Context, p pythonPackage, python string, progress io.Writer) (string, error) {
	path := filepath.Join(c.dir, p.name+"-"+p.version+".whl")
	have, err := fileDigest(ctx, path)
	if err == nil && have == p.sha256 {
		return path, nil
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	dir, remove, err := c.temp()
	if err != nil {
		return "", err
	}
	defer remove()
	spec := p.name + "==" + p.version
	if err := pipDownload(ctx, spec, dir, python, progress); err != nil {
		if ctx.Err() != nil {
			return "", ctx.Err()
		}
		return "", &OfflineError{Package: spec, Err: err}
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*.whl"))
	if len(files) != 1 {
		return "", &OfflineError{Package: spec, Err: errors.New("pip reported success but downloaded no wheel")}
	}
	if have, err = fileDigest(ctx, files[0]); err != nil {
		return "", err
	}
	if have != p.sha256 {
		return "", &DigestError{What: spec, Have: have, Want: p.sha256}
	}
	if err := syncFile(files[0]); err != nil {
		return "", err
	}
	if err := os.Rename(files[0], path); err != nil {
		return "", err
	}
	return path, syncDir(c.dir)
}

// pipDownload runs pip with the first Python that has it.
func pipDownload(ctx context.Context, spec, dir, python string, progress io.Writer) error {
	candidates := []string{python}
	if python == "" {
		candidates = []string{os.Getenv("FOOTFALL_PYTHON"), filepath.Join(".venv", "bin", "python"), "python3", "python"}
	}
	tried := errors.New("no Python was found")
	for _, python := range candidates {
		if python == "" {
			continue
		}
		if exec.CommandContext(ctx, python, "-m", "pip", "--version").Run() != nil {
			if _, err := exec.LookPath(python); err == nil {
				tried = fmt.Errorf("%s has no pip", python)
			}
			continue
		}
		var output tail
		cmd := exec.CommandContext(ctx, python, "-m", "pip", "download", "--disable-pip-version-check", "--no-input",
			"--no-deps", "--only-binary=:all:", "--dest", dir, spec)
		cmd.WaitDelay = 5 * time.Second
		cmd.Stdout, cmd.Stderr = io.Discard, &output
		if progress != nil {
			cmd.Stdout, cmd.Stderr = progress, io.MultiWriter(progress, &output)
		}
		if err := cmd.Run(); err != nil {
			if line := output.lastError(); line != "" {
				return errors.New(line)
			}
			return err
		}
		return nil
	}
	return tried
}

// tail buffers the last 8 KiB of the output of a program.
type tail struct{ buf []byte }

func (t *tail) Write(b []byte) (int, error) {
	t.buf = append(t.buf, b...)
	if over := len(t.buf) - 8192; over > 0 {
		t.buf = append(t.buf[:0], t.buf[over:]...)
	}
	return len(b), nil
}

// lastError returns the last error message of pip.
func (t *tail) lastError() string {
	found := ""
	for line := range strings.Lines(string(t.buf)) {
		if after, ok := strings.CutPrefix(line, "ERROR: "); ok {
			found = strings.TrimSpace(after)
		}
	}
	return found
}

// digestLen is the number of hex digits of a digest in names.
const digestLen = 12

func fileDigest(ctx context.Context, path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	h := sha256.New()
	if _, err := io.Copy(h, &contextReader{ctx, f}); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// contextReader fails once its context has ended.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (r *contextReader) Read(b []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.r.Read(b)
}
