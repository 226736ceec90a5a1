package warehouse

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"footfall/messages"
	"footfall/store"
)

// catalog is the committed state of a group, as values of its first shard:
//
//	warehouse/file/PATH       a valid file
//	warehouse/garbage/PATH    a file that may be there but is not valid: one that is being written, or that was replaced
//	warehouse/position/SHARD  how far the shard is written
//	warehouse/erase/POSITION  a customer whose rows have to leave the files
//
// A commit changes all of them in one transaction, under the owner's epoch.
type catalog struct {
	store store.ValueStore
	shard int
	epoch uint64

	files     map[string]FileInfo // by path
	garbage   map[string]time.Time
	positions map[int]position
	erasures  map[string]erasure
}

// FileInfo describes a valid file.
type FileInfo struct {
	File  `json:"-"`
	Rows  int64 `json:"rows"`
	Bytes int64 `json:"bytes"`
}

// position records how far a shard has been written.
type position struct {
	Log messages.LogPosition `json:"log"`
	// Transitions is the sequence number of the last written transition.
	Transitions uint64 `json:"transitions,omitempty"`
	// Day is the last day that has ended in the log up to here, such as 2026-12-24. Customers is
	// the last one with rows of customers.
	Day       string `json:"day,omitempty"`
	Customers string `json:"customers,omitempty"`
	// Restored is set if the log begins with restored customers, whose earlier events it lacks.
	Restored bool `json:"restored,omitempty"`
}

const (
	valuePrefix    = "warehouse/"
	filePrefix     = valuePrefix + "file/"
	garbagePrefix  = valuePrefix + "garbage/"
	positionPrefix = valuePrefix + "position/"
	erasePrefix    = valuePrefix + "erase/"
)

// loadCatalog reads the state of a group.
func loadCatalog(ctx context.Context, from store.ValueStore, shard int, epoch uint64) (*catalog, error) {
	c := &catalog{
		store: from, shard: shard, epoch: epoch,
		files: map[string]FileInfo{}, garbage: map[string]time.Time{}, positions: map[int]position{}, erasures: map[string]erasure{},
	}
	for after := ""; ; {
		page, err := from.Values(ctx, shard, epoch, valuePrefix, after, 1000)
		if err != nil || len(page) == 0 {
			return c, err
		}
		for _, v := range page {
			if err := c.set(v); err != nil {
				return nil, &messages.CorruptError{What: fmt.Sprintf("value %s of shard %d", v.Name, shard), Reason: err.Error()}
			}
		}
		after = page[len(page)-1].Name
	}
}

// set applies a stored value; an empty value deletes its entry.
func (c *catalog) set(v messages.ShardValue) error {
	switch {
	case strings.HasPrefix(v.Name, filePrefix):
		path := v.Name[len(filePrefix):]
		return setEntry(c.files, path, v.Body, func(info *FileInfo) error {
			var ok bool
			if info.File, ok = ParseFile(path); !ok {
				return fmt.Errorf("%q is not a warehouse file", path)
			}
			return nil
		})
	case strings.HasPrefix(v.Name, garbagePrefix):
		return setEntry(c.garbage, v.Name[len(garbagePrefix):], v.Body, nil)
	case strings.HasPrefix(v.Name, positionPrefix):
		shard, err := strconv.Atoi(v.Name[len(positionPrefix):])
		if err != nil {
			return err
		}
		return setEntry(c.positions, shard, v.Body, nil)
	case strings.HasPrefix(v.Name, erasePrefix):
		return setEntry(c.erasures, v.Name[len(erasePrefix):], v.Body, nil)
	}
	return nil // of a newer version
}

func setEntry[K comparable, V any](in map[K]V, key K, body []byte, complete func(*V) error) error {
	if len(body) == 0 {
		delete(in, key)
		return nil
	}
	var v V
	if err := json.Unmarshal(body, &v); err != nil {
		return err
	}
	if complete != nil {
		if err := complete(&v); err != nil {
			return err
		}
	}
	in[key] = v
	return nil
}

// change gathers the values of one commit.
type change struct {
	values []messages.ShardValue
	err    error
}

func (c *change) put(name string, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		c.err = err
	}
	c.values = append(c.values, messages.ShardValue{Name: name, Body: body})
}

func (c *change) remove(name string) { c.values = append(c.values, messages.ShardValue{Name: name}) }

func (c *change) add(f FileInfo) {
	c.put(filePrefix+f.Path(), f)
	c.remove(garbagePrefix + f.Path())
}

// replace makes a valid file garbage. Its time is zero, because nobody can still be writing it.
func (c *change) replace(f File) {
	c.remove(filePrefix + f.Path())
	c.put(garbagePrefix+f.Path(), time.Time{})
}

func (c *change) position(shard int, at position) {
	c.put(fmt.Sprintf("%s%04d", positionPrefix, shard), at)
}

// commit writes a change. After an error it is not known whether it was written: load the catalog
// again.
func (c *catalog) commit(ctx context.Context, ch *change) error {
	if ch.err != nil || len(ch.values) == 0 {
		return ch.err
	}
	if err := c.store.PutValues(ctx, c.shard, c.epoch, ch.values); err != nil {
		return err
	}
	for _, v := range ch.values {
		if err := c.set(v); err != nil {
			return err
		}
	}
	return nil
}

// list returns the valid files, in order.
func (c *catalog) list() []FileInfo {
	return slices.SortedFunc(maps.Values(c.files), func(a, b FileInfo) int { return a.Compare(b.File) })
}
