package modelstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"footfall/inference"
)

// maxCrashes is the number of crashes after which a version is not loaded any more.
const maxCrashes = 2

// CrashGuard breaks the crash loop of a model that crashes the process that loads it. It writes a
// marker file during each load; a marker that survives a restart counts as one crash.
// [CrashGuard.Loading] is an [inference.Config.Loading]. Each node needs its own directory.
type CrashGuard struct {
	dir string

	mu sync.Mutex
	// loading counts active loads by file.
	loading map[string]int
}

// NewCrashGuard creates the directory for the files.
func NewCrashGuard(dir string) (*CrashGuard, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("models: %w", err)
	}
	return &CrashGuard{dir: dir, loading: make(map[string]int)}, nil
}

// Loading notes that a version is being loaded, until done. It fails for a version that has crashed
// too often.
func (g *CrashGuard) Loading(model string, v inference.Version) (done func(), err error) {
	path := filepath.Join(g.dir, fmt.Sprintf("%s-%s-%s", model, v.Name, strings.NewReplacer("/", "", " ", "-").Replace(v.Stamp)))
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.loading[path] == 0 {
		crashes, err := readCount(path)
		if err != nil {
			return nil, &inference.FetchError{Err: err}
		}
		if crashes >= maxCrashes {
			return nil, fmt.Errorf("the process crashed %d times while loading it: publish another version, or remove %s to try again", crashes, path)
		}
		if err := writeCount(path, crashes+1); err != nil {
			return nil, &inference.FetchError{Err: err}
		}
	}
	g.loading[path]++
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.loading[path]--; g.loading[path] == 0 {
			delete(g.loading, path)
			_ = os.Remove(path) // a file that stays counts one crash too many
		}
	}, nil
}

// readCount reads the number in a file; a missing file means 0.
func readCount(path string) (int, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0, nil //nolint:nilerr // a crash of the machine may leave an empty file
	}
	return n, nil
}

// writeCount writes a number durably.
func writeCount(path string, n int) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(strconv.Itoa(n) + "\n")
	return errors.Join(err, f.Sync(), f.Close())
}
