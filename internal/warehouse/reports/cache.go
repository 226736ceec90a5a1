package reports

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/warehouse"
)

// historyCache caches the shards' history while reports are in use. A load may outlast the call
// that started it, so it runs in the background; reports that need no new data are served
// meanwhile.
type historyCache struct {
	o *Options

	mu     sync.Mutex // guards the rest; nobody reads files while holding it
	shards map[int32]*cachedShard
	goods  *goods
	// took is how long the last reading of events took.
	took time.Duration
	// pendingLoad is the load in progress, or nil.
	pendingLoad *pendingLoad
	idle        *time.Timer
}

// cachedShard is the history of a shard.
type cachedShard struct {
	*people
	// files is a hash of the names of the files.
	files uint64
	// baskets has the orders of some days.
	baskets *baskets
	days    []window
}

// pendingLoad is a file load that concurrent callers share.
type pendingLoad struct {
	ended chan struct{}
	err   error // valid once it has ended
}

const (
	// keepFor is how long the history stays in memory after the last report.
	keepFor = 15 * time.Minute
	// If files can be read faster than this, reports wait for new ones. Otherwise they are made
	// without, and the next ones have them.
	fast = time.Second
)

func (m *historyCache) init(o *Options) {
	m.o, m.shards, m.goods = o, map[int32]*cachedShard{}, newGoods()
	m.idle = time.AfterFunc(keepFor, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.shards, m.goods = map[int32]*cachedShard{}, newGoods()
	})
}

// Memory returns the bytes of the history in memory, without the names of products.
func (r *Reports) Memory() (bytes int) {
	m := &r.cache
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.shards {
		bytes += cap(s.data)
		if b := s.baskets; b != nil {
			bytes += cap(b.data) + cap(b.lines) + 8*cap(b.ends) + 32*cap(b.customers)
		}
	}
	return bytes
}

// read begins a reading, unless there is one: then mine is false. The caller holds the lock.
func (m *historyCache) read(ctx context.Context, read func(context.Context) error) (r *pendingLoad, mine bool) {
	if m.pendingLoad != nil {
		return m.pendingLoad, false
	}
	r = &pendingLoad{ended: make(chan struct{})}
	m.pendingLoad = r
	go func() {
		r.err = warehouse.Retry(func() error { return read(context.WithoutCancel(ctx)) })
		m.mu.Lock()
		m.pendingLoad = nil
		m.mu.Unlock()
		close(r.ended)
	}()
	return r, true
}

// await returns when a reading has ended, or shortly before the caller gives up.
func (r *pendingLoad) await(ctx context.Context) error {
	var late <-chan time.Time
	if deadline, ok := ctx.Deadline(); ok {
		late = time.After(time.Until(deadline) * 9 / 10)
	}
	select {
	case <-r.ended:
		return nil
	case <-late:
		return status.Error(codes.ResourceExhausted, "the node is still reading the history of its customers; ask again in a minute")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// recall adds the customers to a history. It reads shards that are new to it, and shards whose
// files have changed.
func (m *historyCache) recall(ctx context.Context, h *History) error {
	files := map[int32]uint64{}
	for _, shard := range h.Shards {
		list, err := m.o.Files(ctx, []int{shard}, warehouse.Events.Name)
		if err != nil {
			return err
		}
		names := xxhash.New()
		for _, f := range list {
			_, _ = names.WriteString(f.Path())
		}
		files[int32(shard)] = names.Sum64()
	}
	for waited := false; ; waited = true {
		m.mu.Lock()
		m.idle.Reset(keepFor)
		all, missing, changed := make([]*cachedShard, len(h.Shards)), []int(nil), []int(nil)
		for i, shard := range h.Shards {
			all[i] = m.shards[int32(shard)]
			if all[i] == nil {
				missing = append(missing, shard)
			} else if all[i].files != files[int32(shard)] {
				changed = append(changed, shard)
			}
		}
		var r *pendingLoad
		mine := false
		if len(missing)+len(changed) > 0 {
			r, mine = m.read(ctx, func(ctx context.Context) error { return m.load(ctx, append(missing, changed...), files) })
		}
		enough := len(missing) == 0 && (waited || len(changed) == 0 || m.took > fast)
		m.mu.Unlock()
		if enough {
			for _, one := range all {
				h.customers = append(h.customers, one.all())
				h.LastOrder = max(h.LastOrder, one.lastOrder)
			}
			h.baskets = func(ctx context.Context, days []window) ([]*baskets, error) { return m.baskets(ctx, all, days) }
			return nil
		}
		if err := r.await(ctx); err != nil {
			return err
		}
		if mine && r.err != nil {
			return r.err
		}
	}
}

// load reads the customers of some shards.
func (m *historyCache) load(ctx context.Context, shards []int, files map[int32]uint64) error {
	began := time.Now()
	p, err := m.o.load(ctx, shards)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.took = time.Since(began)
	for shard, people := range p {
		m.shards[shard] = &cachedShard{people: people, files: files[shard]}
	}
	return nil
}

// baskets returns what the customers of some shards bought on some days. It keeps the result until
// a call needs other days.
func (m *historyCache) baskets(ctx context.Context, of []*cachedShard, days []window) ([]*baskets, error) {
	for {
		m.mu.Lock()
		p := past{}
		out := make([]*baskets, len(of))
		for i, r := range of {
			if out[i] = r.baskets; r.baskets == nil || r.baskets.goods != m.goods || !r.has(days) {
				p[r.shard] = r.people
			}
		}
		if len(p) == 0 {
			m.mu.Unlock()
			return out, nil
		}
		goods := m.goods
		r, mine := m.read(ctx, func(ctx context.Context) error {
			read, err := p.baskets(ctx, m.o, goods, days)
			if err != nil {
				return err
			}
			m.mu.Lock()
			defer m.mu.Unlock()
			for i, r := range of {
				if b := read[r.shard]; b != nil {
					r.baskets, r.days, out[i] = b, days, b
				}
			}
			return nil
		})
		m.mu.Unlock()
		if err := r.await(ctx); err != nil {
			return nil, err
		}
		if mine {
			return out, r.err
		}
	}
}

// has reports whether the baskets have all of some days.
func (r *cachedShard) has(days []window) bool {
	return !slices.ContainsFunc(days, func(w window) bool {
		return !slices.ContainsFunc(r.days, func(have window) bool { return have.first <= w.first && w.last <= have.last })
	})
}
