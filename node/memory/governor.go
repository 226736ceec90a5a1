package memory

import (
	"context"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Customers are the resident customers of a node.
type Customers interface {
	// ResidentBytes returns their memory, which is a part of the Go heap.
	ResidentBytes() int64
	// SetMemoryBudget makes the shards evict customers beyond so many bytes.
	SetMemoryBudget(bytes int64)
}

// Options configure a [Governor].
type Options struct {
	Split     Split
	Customers Customers
	// MaxCustomerBytes, if not 0, caps the customers' budget.
	MaxCustomerBytes int64
	// TrimMalloc returns the free memory of the C allocator to the system. If it is nil, the node
	// shares its process with other code: the customers' budget then follows the plan, and nothing
	// is measured or set.
	TrimMalloc func()
	Logger     *slog.Logger
	Registry   prometheus.Registerer
}

// Governor keeps the resident memory of the process and its child below the limit. It measures the
// memory outside the Go heap, gives the rest to Go as its memory limit, and gives the customers
// what the other objects on the heap leave of that. So a large catalogue, many connections or a
// large model cost resident customers, not the process.
//
// It is safe for concurrent use.
type Governor struct {
	o                        Options
	budgetGauge, loanedGauge prometheus.Gauge

	mu sync.Mutex // guards the rest
	// loaned are the bytes that are lent within the process, loanedToChild to another one.
	loaned, loanedToChild int64
	// settled is the memory outside the Go heap when nothing was last lent within the process.
	settled int64
	// other is the live heap without the customers, as of the last collection.
	other int64
	last  usage
	// budget is the customers' budget. goLimit and gcPercent are the current settings of Go.
	budget, goLimit, gcPercent int64
	releasedAt, warnedAt       time.Time
}

const (
	// interval is the time between two measurements.
	interval = 250 * time.Millisecond
	// garbageBytes is how much garbage may collect, unless the limit is near. Less would make
	// collections frequent.
	garbageBytes = 96 * mib
	// minGarbageBytes keeps the collector from running all the time while customers are evicted.
	minGarbageBytes = 32 * mib
	// regrowSteps is the number of intervals in which the customers regain about two thirds of free
	// memory. Their budget shrinks at once.
	regrowSteps = 32
	// loanTimeout bounds how long a borrower waits for evictions.
	loanTimeout = 5 * time.Second
)

// NewGovernor returns a governor, and gives the customers their planned budget.
func NewGovernor(o Options) *Governor {
	gauge := func(name, help string) prometheus.Gauge {
		return promauto.With(o.Registry).NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	g := &Governor{
		o: o, budget: o.Split.Customers,
		budgetGauge: gauge("footfall_memory_customers_budget_bytes", "Memory that the other parts of the node leave for resident customers."),
		loanedGauge: gauge("footfall_memory_borrowed_bytes", "Memory that running reports and uploads have borrowed from the customers."),
	}
	gauge("footfall_memory_limit_bytes", "The value of memory.limit.").Set(float64(o.Split.Limit))
	g.publishBudget()
	return g
}

// Run adjusts the memory until ctx ends. It overrides GOGC and GOMEMLIMIT meanwhile. started is
// closed once the node has loaded its models.
func (g *Governor) Run(ctx context.Context, started <-chan struct{}) error {
	if g.o.TrimMalloc == nil {
		<-ctx.Done()
		return nil
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	t := time.NewTicker(interval)
	defer t.Stop()
	for {
		g.adjust()
		select {
		case <-t.C:
		case <-started:
			started = nil
			unmapStartupCode()
			g.o.TrimMalloc()
		case <-ctx.Done():
			return nil
		}
	}
}

// Borrow takes bytes from the customers for memory outside the Go heap, until release is called. It
// waits until they are free, but at most until ctx ends or for a few seconds.
func (g *Governor) Borrow(ctx context.Context, bytes int64) (release func()) {
	return g.borrow(ctx, &g.loaned, bytes)
}

// BorrowForChild is Borrow for a child process.
func (g *Governor) BorrowForChild(ctx context.Context, bytes int64) (release func()) {
	return g.borrow(ctx, &g.loanedToChild, bytes)
}

func (g *Governor) borrow(ctx context.Context, account *int64, bytes int64) (release func()) {
	add := func(bytes int64) {
		g.mu.Lock()
		defer g.mu.Unlock()
		*account += bytes
		g.loanedGauge.Set(float64(g.loaned + g.loanedToChild))
	}
	add(bytes)
	if g.o.TrimMalloc == nil {
		return func() { add(-bytes) }
	}
	if bytes > garbageBytes { // so that the peak is not the sum of the loan and an earlier peak
		debug.FreeOSMemory()
	}
	ctx, cancel := context.WithTimeout(ctx, loanTimeout)
	defer cancel()
	for ctx.Err() == nil && !g.adjust() {
		select {
		case <-time.After(interval / 2):
		case <-ctx.Done():
		}
	}
	return func() {
		g.o.TrimMalloc()
		add(-bytes)
	}
}

// adjust measures the memory and applies the resulting settings. It reports whether the process
// has room for all loans.
func (g *Governor) adjust() (fits bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	u := measure(g.o.Customers)
	room := g.plan(u)
	g.publishBudget()
	// Each change stops the world.
	if limit := max(room, u.live+minGarbageBytes); differs(limit, g.goLimit, 4*mib) {
		g.goLimit = limit
		debug.SetMemoryLimit(limit)
	}
	// The customers have no pointers and make little garbage, so they need not be doubled.
	if percent := max(1, 100*max(garbageBytes, g.other/2, u.live/16)/max(u.live, minGarbageBytes)); differs(percent, g.gcPercent, percent/8) {
		g.gcPercent = percent
		debug.SetGCPercent(int(percent))
	}
	if u.goBytes <= room+g.o.Split.Margin/4 {
		return true
	}
	now := time.Now()
	if now.Sub(g.releasedAt) >= 2*interval { // Go alone frees memory only while it allocates
		g.releasedAt = now
		debug.FreeOSMemory()
		g.o.TrimMalloc()
	}
	if u.resident > g.o.Split.Limit && now.Sub(g.warnedAt) >= time.Minute {
		g.warnedAt = now
		g.o.Logger.Warn("the node uses more than memory.limit", "resident", formatBytes(u.resident), "customers", formatBytes(u.customers),
			"other_heap", formatBytes(g.other), "outside_heap", formatBytes(max(0, u.resident-u.goBytes)))
	}
	return false
}

func differs(a, b, tolerance int64) bool { return max(a-b, b-a) > tolerance }

// plan updates the customers' budget from a measurement, and returns the memory that Go may use.
func (g *Governor) plan(u usage) (room int64) {
	s := &g.o.Split
	if u.collections != g.last.collections { // it ran at some time between the two measurements
		g.other = max(0, u.live-max(u.customers, g.last.customers))
	}
	g.last = u
	outside := max(u.resident-u.goBytes, s.Program+s.Log+s.Store)
	if g.loaned == 0 || g.settled == 0 {
		g.settled = outside
	}
	room = s.Limit - s.Margin - max(outside, g.settled+g.loaned) - g.loanedToChild
	free := max(room-max(s.Heap, g.other+u.goOverhead+min(garbageBytes, s.Heap/2)), minCustomerBytes/2)
	g.budget = min(free, g.budget+(free-g.budget)/regrowSteps)
	return room
}

func (g *Governor) publishBudget() {
	budget := g.budget
	if most := g.o.MaxCustomerBytes; most > 0 {
		budget = min(budget, most)
	}
	g.o.Customers.SetMemoryBudget(budget)
	g.budgetGauge.Set(float64(budget))
}
