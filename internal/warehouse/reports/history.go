package reports

import (
	"context"
	"iter"
	"runtime"
	"slices"
	"strings"
	"sync"

	"footfall/behavior"
	"footfall/behavior/value"
	"footfall/internal/warehouse"
)

// History has the valid orders of the customers of some shards of this node.
type History struct {
	Shards []int
	// Today is the current day.
	Today int32
	// LastOrder is the day of the latest order.
	LastOrder int32
	Calendar  *behavior.Calendar
	Warehouse *warehouse.Warehouse
	// Value predicts orders and revenue; nil before the first fit.
	Value *value.Model

	files func(ctx context.Context, shards []int, table string) ([]warehouse.File, error)
	// customers has the customers of each shard.
	customers []iter.Seq[*Customer]
	// baskets returns what they bought on some days, by shard.
	baskets func(ctx context.Context, days []window) ([]*baskets, error)
}

// Customer is a person with orders, under the ID of the person's record.
type Customer struct {
	ID string
	// Orders are the valid ones, oldest first.
	Orders []Order
}

// Order is a valid order.
type Order struct {
	Day int32
	// Paid is what was paid in the end, without refunds.
	Paid Money
	// Shard, Offset, Index and Ordinal are the order's position in the log, as in order_lines.
	Shard, Index, Ordinal int32
	Offset                int64
}

// Sum calls cube with the customers of each shard, at most GOMAXPROCS at once, and adds the results
// up. Guests are left out. A customer is valid until the next one.
func (h *History) Sum(ctx context.Context, cube func(iter.Seq[*Customer]) Cube) (Cube, error) {
	var (
		wg     sync.WaitGroup
		mu     sync.Mutex
		out    = Cube{}
		permit = make(chan struct{}, runtime.GOMAXPROCS(0))
	)
	for _, customers := range h.customers {
		permit <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		wg.Go(func() {
			defer func() { <-permit }()
			part := cube(func(yield func(*Customer) bool) {
				for c := range customers {
					if !strings.HasPrefix(c.ID, "guest:") && !yield(c) {
						return
					}
				}
			})
			mu.Lock()
			defer mu.Unlock()
			for key, sums := range part {
				out.Add(key, sums...)
			}
		})
	}
	wg.Wait()
	return out, ctx.Err()
}

// HistoryOf returns the history of some customers, for tests.
func HistoryOf(today int32, customers ...*Customer) *History {
	return &History{Shards: []int{0}, Today: today, customers: []iter.Seq[*Customer]{slices.Values(customers)}}
}
