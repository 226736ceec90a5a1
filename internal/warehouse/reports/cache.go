package reports

import (
	"crypto/sha256"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

// The limits of the cache.
const (
	cacheBytes   = 32 << 20
	cacheEntries = 1024
)

type cacheKey [sha256.Size]byte

// partCache keeps the most recently used results of queries. It is safe for concurrent use.
type partCache struct {
	mu      sync.Mutex
	entries *simplelru.LRU[cacheKey, []byte]
	bytes   int
}

func newPartCache() *partCache {
	c := &partCache{}
	c.entries, _ = simplelru.NewLRU(cacheEntries, func(_ cacheKey, rows []byte) { c.bytes -= len(rows) }) // the size is valid
	return c
}

func (c *partCache) get(key cacheKey) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	rows, _ := c.entries.Get(key)
	return rows
}

// add adds a result. A personal one may have IDs or attributes of customers, who may be erased, so it
// leaves after selectionTTL.
func (c *partCache) add(key cacheKey, rows []byte, personal bool) {
	if personal {
		time.AfterFunc(selectionTTL, func() { c.remove(key) })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries.Remove(key)
	c.entries.Add(key, rows)
	for c.bytes += len(rows); c.bytes > cacheBytes; {
		c.entries.RemoveOldest()
	}
}

func (c *partCache) remove(key cacheKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries.Remove(key)
}
