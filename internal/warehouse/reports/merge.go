package reports

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"iter"

	"footfall/internal/warehouse"
)

// cursor reads a file that is sorted by customer.
type cursor[R any] struct {
	id   string // of the next row
	rows []R    // read, and not used yet
	next func() ([]R, error, bool)
	stop func()
}

// cursors are a heap: the lowest ID comes first.
type cursors[R any] []*cursor[R]

func (c cursors[R]) Len() int           { return len(c) }
func (c cursors[R]) Less(i, j int) bool { return c[i].id < c[j].id }
func (c cursors[R]) Swap(i, j int)      { c[i], c[j] = c[j], c[i] }
func (c *cursors[R]) Push(x any)        { *c = append(*c, x.(*cursor[R])) }
func (c *cursors[R]) Pop() any {
	all := *c
	last := all[len(all)-1]
	*c = all[:len(all)-1]
	return last
}

// rowsOf calls each with the rows of each customer in some files, in order of the IDs. The rows of
// a file are in the file's order. The rows are valid until
// each returns.
func rowsOf[R any](ctx context.Context, w *warehouse.Warehouse, files []warehouse.File, id func(*R) string, each func(id string, rows []R) error) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var open cursors[R]
	// fill reads on if the cursor has no rows. It reports whether there are more.
	fill := func(c *cursor[R]) (bool, error) {
		for len(c.rows) == 0 {
			rows, err, more := c.next()
			if err != nil || !more {
				c.stop()
				return false, err
			}
			c.rows = rows
		}
		c.id = id(&c.rows[0])
		return true, nil
	}
	defer func() {
		for _, c := range open {
			c.stop()
		}
	}()
	for _, f := range files {
		c := &cursor[R]{}
		c.next, c.stop = iter.Pull2(batches[R](ctx, w, f))
		more, err := fill(c)
		if err != nil {
			return err
		}
		if more {
			open = append(open, c)
		}
	}
	heap.Init(&open)
	var own []R
	for len(open) > 0 {
		customer := open[0].id
		own = own[:0]
		for len(open) > 0 && open[0].id == customer {
			c := open[0]
			n := 0
			for n < len(c.rows) && id(&c.rows[n]) == customer {
				n++
			}
			own, c.rows = append(own, c.rows[:n]...), c.rows[n:]
			more, err := fill(c)
			if err != nil {
				return err
			}
			if more {
				heap.Fix(&open, 0)
			} else {
				heap.Pop(&open)
			}
		}
		if err := each(customer, own); err != nil {
			return err
		}
	}
	return ctx.Err()
}

var errEnough = errors.New("no more rows are needed")

// batches yields the rows of a file.
func batches[R any](ctx context.Context, w *warehouse.Warehouse, f warehouse.File) iter.Seq2[[]R, error] {
	return func(yield func([]R, error) bool) {
		err := warehouse.Read(ctx, w, f, nil, func(rows []R) error {
			if !yield(rows, nil) {
				return errEnough
			}
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			yield(nil, cmp.Or(ctx.Err(), err))
		}
	}
}
