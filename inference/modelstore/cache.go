package modelstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// cache has local copies of versions, each in a directory named by its digest:
//
//	<name>-<version>-<digest>/   complete, renamed from
//	.part-…/                     a download in progress, or left by a crash
//
// Other processes may use the same directory.
type cache struct {
	dir   string
	bytes int64

	mu sync.Mutex
	// checked are the directories whose digest was verified since the start.
	checked map[string]bool
}

// staleDownloadAge is the age after which a partial download is assumed to be abandoned.
const staleDownloadAge = time.Hour

func newCache(dir string, bytes int64) (*cache, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("models: %w", err)
	}
	c := &cache{dir: dir, bytes: bytes, checked: make(map[string]bool)}
	parts, err := filepath.Glob(filepath.Join(dir, ".part-*"))
	if err != nil {
		return nil, err
	}
	for _, p := range parts {
		if info, err := os.Stat(p); err == nil && time.Since(info.ModTime()) > staleDownloadAge {
			err = errors.Join(err, os.RemoveAll(p))
			if err != nil {
				return nil, fmt.Errorf("models: %w", err)
			}
		}
	}
	return c, nil
}

// get returns the directory of a version. If it is missing or damaged, fill copies the version into
// a directory and returns the digest of the copied files.
func (c *cache) get(model, version, want string, fill func(part string) (string, error)) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, hex, _ := strings.Cut(want, ":")
	target := filepath.Join(c.dir, fmt.Sprintf("%s-%s-%s", model, version, hex))
	if _, err := os.Stat(target); err == nil {
		if c.checked[target] {
			return target, touch(target)
		}
		if have, err := Digest(target); err == nil && have == want {
			c.checked[target] = true
			return target, touch(target)
		}
		if err := os.RemoveAll(target); err != nil {
			return "", err
		}
	}
	part, err := os.MkdirTemp(c.dir, ".part-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(part) //nolint:errcheck // a later start removes it
	have, err := fill(part)
	if err != nil {
		return "", fmt.Errorf("%s %s can't be fetched: %w", model, version, err)
	}
	if have != want {
		return "", &DigestError{Model: model, Version: version, Want: want, Have: have}
	}
	if err := os.Rename(part, target); err != nil {
		if _, there := os.Stat(target); there != nil {
			return "", err
		}
		// Another process has made the same copy.
	}
	c.checked[target] = true
	c.evict(target)
	return target, nil
}

// touch records a use in the modification time.
func touch(target string) error {
	now := time.Now()
	return os.Chtimes(target, now, now)
}

// evict removes the least recently used copies until the cache is within its limit. Loaded models
// do not need their copies.
func (c *cache) evict(keep string) {
	type cachedCopy struct {
		path  string
		bytes int64
		used  time.Time
	}
	var all []cachedCopy
	var total int64
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || !e.IsDir() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		one := cachedCopy{filepath.Join(c.dir, e.Name()), size(filepath.Join(c.dir, e.Name())), info.ModTime()}
		total += one.bytes
		all = append(all, one)
	}
	slices.SortFunc(all, func(a, b cachedCopy) int { return cmp.Or(a.used.Compare(b.used), strings.Compare(a.path, b.path)) })
	for _, one := range all {
		if total <= c.bytes {
			return
		}
		if one.path != keep && os.RemoveAll(one.path) == nil {
			delete(c.checked, one.path)
			total -= one.bytes
		}
	}
}

func size(dir string) (n int64) {
	//nolint:errcheck // unreadable files do not count
	filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil {
			if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
				n += info.Size()
			}
		}
		return nil
	})
	return n
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func values[V any](m map[string]V) iter.Seq[V] { return maps.Values(m) }
