package memory

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

var singleNode = Parts{Log: true, Store: true, Reports: true, Uploads: true}

func TestLimitFollowsContainer(t *testing.T) {
	least := Minimum(singleNode)
	for name, c := range map[string]struct {
		machine          Machine
		configured, want int64
		err              string
	}{
		"container":           {machine: Machine{Container: 4000 * mib, Total: 64 << 30}, want: 3600 * mib},
		"smallest container":  {machine: Machine{Container: least, Total: 64 << 30}, want: least},
		"machine":             {machine: Machine{Total: 64 << 30}, want: 32 << 30},
		"small machine":       {machine: Machine{Total: 2 << 30}, want: least},
		"configured":          {machine: Machine{Container: 4 << 30}, configured: 3 << 30, want: 3 << 30},
		"below the minimum":   {configured: least - 1, err: fmt.Sprintf("needs at least %dMiB", least/mib)},
		"small container":     {machine: Machine{Container: 512 * mib}, err: "the container's limit of 512 MiB is too little"},
		"above the container": {machine: Machine{Container: 2 << 30}, configured: 3 << 30, err: "more than the container's limit of 2.0 GiB"},
	} {
		s, err := c.machine.Split(c.configured, singleNode)
		if c.err != "" {
			require.ErrorContains(t, err, c.err, name)
			continue
		}
		require.NoError(t, err, name)
		require.Equal(t, c.want, s.Limit, name)
	}
	require.Equal(t, int64(1216*mib), least, "docs/operate/memory.md names it")
	require.Positive(t, ThisMachine().Total)
}

func TestEveryLimitLeavesRoomForLoans(t *testing.T) {
	for limit := Minimum(singleNode); limit < 1<<40; limit += limit / 100 {
		s := split(limit, singleNode)
		require.GreaterOrEqual(t, s.Customers-s.Report*5/4-s.Upload, int64(minCustomerBytes), "limit %d", limit)
	}
}

// greedyCustomers fill their whole budget with real memory.
type greedyCustomers struct {
	mu       sync.Mutex
	segments [][]byte
}

func (c *greedyCustomers) ResidentBytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(len(c.segments)) * mib
}

func (c *greedyCustomers) SetMemoryBudget(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := int(bytes / mib)
	for len(c.segments) < n {
		c.segments = append(c.segments, touch(make([]byte, mib)))
	}
	clear(c.segments[n:])
	c.segments = c.segments[:n]
}

func touch(b []byte) []byte {
	for i := 0; i < len(b); i += 4096 {
		b[i] = 1
	}
	return b
}

// TestCustomersYieldMemory measures this process while other parts take more than the plan.
func TestCustomersYieldMemory(t *testing.T) {
	const limit, taken = 320 * mib, 96 * mib
	customers := &greedyCustomers{}
	g := NewGovernor(Options{
		Split:     Split{Limit: limit, Margin: 32 * mib, Program: 16 * mib, Heap: 48 * mib, Customers: 224 * mib},
		Customers: customers, TrimMalloc: func() {}, Logger: slog.New(slog.DiscardHandler),
	})
	ctx, stop := context.WithCancel(t.Context())
	started := make(chan struct{})
	close(started)
	var running sync.WaitGroup
	running.Go(func() { _ = g.Run(ctx, started) })
	defer running.Wait()
	defer stop()
	fits := func(extra int64) func() bool {
		return func() bool { return measure(customers).resident+extra <= limit }
	}

	require.False(t, fits(taken)())
	release := g.BorrowForChild(t.Context(), taken)
	require.Eventually(t, fits(taken), time.Minute, 10*time.Millisecond, "a loan")
	release()
	require.Eventually(t, func() bool { return customers.ResidentBytes() > 132*mib }, time.Minute, 10*time.Millisecond, "the loan is returned")

	outside, err := unix.Mmap(-1, 0, 2*taken, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	require.NoError(t, err)
	touch(outside)
	require.Eventually(t, fits(0), time.Minute, 10*time.Millisecond, "memory outside the heap")
	require.NoError(t, unix.Munmap(outside))
}

func TestOtherObjectsDisplaceCustomers(t *testing.T) {
	s := split(3<<30, singleNode)
	g := &Governor{o: Options{Split: s}, budget: s.Customers}
	g.plan(usage{collections: 1, customers: 1000 * mib, live: 1100 * mib})
	require.Equal(t, s.Customers, g.budget)
	g.plan(usage{collections: 1, customers: 100 * mib, live: 1100 * mib})
	require.Equal(t, s.Customers, g.budget, "evicted customers are not other objects")
	g.plan(usage{collections: 2, customers: 100 * mib, live: 1100 * mib})
	require.Equal(t, s.Customers+s.Heap-1000*mib-garbageBytes, g.budget)
}
