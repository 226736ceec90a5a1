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

// memory keeps the history of the shards while people look at reports. Reading it may take longer than a call waits, so it goes on without its
// caller. In the meantime, reports that need nothing new are made.
type memory struct {
	o *Options

	mu     sync.Mutex // guards the rest; nobody reads files while holding it
	shards map[int32]*remembered
	goods  *goods
	// took is how long the last reading of events took.
	took time.Duration
	// reading is under way; nil if there is none.
	reading *reading
	idle    *time.Timer
}

// remembered is the history of a shard.
type remembered struct {
	*people
	elsewhere []string
	// files is a hash of the names of the files.
	files uint64
	// baskets has the orders of some days.
	baskets *baskets
	days    []window
}

// reading reads files for all who wait.
type reading struct {
	ended chan struct{}
	err   error // valid once it has ended
}

const (
	// keepFor is how long the history stays in memory after the last report.
	keepFor = 15 * time.Minute
	// If files can be read faster than this, reports wait for new ones. Otherwise they are made without, and the next ones have them.
	fast = time.Second
)

func (m *memory) init(o *Options) {
	m.o, m.shards, m.goods = o, map[int32]*remembered{}, newGoods()
	m.idle = time.AfterFunc(keepFor, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.shards, m.goods = map[int32]*remembered{}, newGoods()
	})
}

// Memory returns the bytes of the history in memory, without the names of products.
func (r *Reports) Memory() (bytes int) {
	m := &r.memory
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
func (m *memory) read(ctx context.Context, read func(context.Context) error) (r *reading, mine bool) {
	if m.reading != nil {
		return m.reading, false
	}
	r = &reading{ended: make(chan struct{})}
	m.reading = r
	go func() {
		r.err = warehouse.Retry(func() error { return read(context.WithoutCancel(ctx)) })
		m.mu.Lock()
		m.reading = nil
		m.mu.Unlock()
		close(r.ended)
	}()
	return r, true
}

// await returns when a reading has ended, or shortly before the caller gives up.
func (r *reading) await(ctx context.Context) error {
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

// recall adds the customers to a history. It reads shards that are new to it, and shards whose files have changed.
func (m *memory) recall(ctx context.Context, h *History) error {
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
		all, missing, changed := make([]*remembered, len(h.Shards)), []int(nil), []int(nil)
		for i, shard := range h.Shards {
			all[i] = m.shards[int32(shard)]
			if all[i] == nil {
				missing = append(missing, shard)
			} else if all[i].files != files[int32(shard)] {
				changed = append(changed, shard)
			}
		}
		var r *reading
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
func (m *memory) load(ctx context.Context, shards []int, files map[int32]uint64) error {
	began := time.Now()
	p, err := m.o.load(ctx, shards)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.took = time.Since(began)
	for shard, people := range p.shards {
		m.shards[shard] = &remembered{people: people, elsewhere: p.elsewhere, files: files[shard]}
	}
	return nil
}

// baskets returns what the customers of some shards bought on some days. It keeps the result until a call needs other days.
func (m *memory) baskets(ctx context.Context, of []*remembered, days []window) ([]*baskets, error) {
	for {
		m.mu.Lock()
		p := past{shards: map[int32]*people{}}
		out := make([]*baskets, len(of))
		for i, r := range of {
			if out[i] = r.baskets; r.baskets == nil || r.baskets.goods != m.goods || !r.has(days) {
				p.shards[r.shard], p.elsewhere = r.people, r.elsewhere
			}
		}
		if len(p.shards) == 0 {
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
func (r *remembered) has(days []window) bool {
	return !slices.ContainsFunc(days, func(w window) bool {
		return !slices.ContainsFunc(r.days, func(have window) bool { return have.first <= w.first && w.last <= have.last })
	})
}
