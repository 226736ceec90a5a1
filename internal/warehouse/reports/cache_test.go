package reports

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior"
	"footfall/internal/warehouse"
)

// TestSlowReading checks that the history is read once, although the first callers give up, and
// that reports do not wait for changes of a large one.
func TestSlowReading(t *testing.T) {
	var names, readings atomic.Int32
	ready := make(chan struct{})
	o := Options{Warehouse: openWarehouse(t), Calendar: behavior.NewCalendar(time.UTC)}
	o.Files = func(ctx context.Context, _ []int, table string) ([]warehouse.File, error) {
		if _, called := ctx.Deadline(); !called { // to read them
			if table == warehouse.Orders.Name {
				readings.Add(1)
			}
			<-ready
			return nil, nil
		}
		return []warehouse.File{{Table: table, Number: int(names.Load())}}, nil
	}
	r := New(o)
	ask := func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		return r.cache.recall(ctx, &History{Shards: []int{0}})
	}
	for range 2 {
		require.Equal(t, codes.ResourceExhausted, status.Code(ask(50*time.Millisecond)))
	}
	close(ready)
	require.NoError(t, ask(time.Minute))
	require.EqualValues(t, 1, readings.Load())

	r.cache.mu.Lock()
	r.cache.took = time.Minute
	r.cache.mu.Unlock()
	ready = make(chan struct{})
	names.Add(1)
	require.NoError(t, ask(time.Minute))
	require.Eventually(t, func() bool { return readings.Load() == 2 }, time.Minute, time.Millisecond)
	require.NoError(t, ask(time.Minute))
	close(ready)
	require.Eventually(t, func() bool {
		r.cache.mu.Lock()
		defer r.cache.mu.Unlock()
		return r.cache.pendingLoad == nil
	}, time.Minute, time.Millisecond)
	require.NoError(t, ask(time.Minute))
	require.EqualValues(t, 2, readings.Load())
}
