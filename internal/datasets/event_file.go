package datasets

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"runtime"
	"sync"
	"time"

	"footfall/internal/datasets/eventfile"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// fileVersion must increase whenever the conversion produces different events.
const fileVersion = 4

// openFile opens a file of events in any form that [eventfile.Rows] reads. The events need not be
// sorted. It skips and reports invalid rows, and replaces the producer and sequence of each event.
func openFile(ctx context.Context, path string, opt Options) (*Dataset, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a file", path)
	}
	digest, err := fileDigest(ctx, path)
	if err != nil {
		return nil, err
	}
	c, err := openCache(opt.Cache)
	if err != nil {
		return nil, err
	}
	h, err := c.history(ctx, "file", digest, fileVersion, func(w *historyWriter) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		if err := convertRows(ctx, eventfile.Rows(f), w); err != nil && !errors.Is(err, eventfile.ErrEmpty) {
			return fmt.Errorf("%s: %w", path, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	loc := opt.Location
	if loc == nil {
		loc = time.UTC
	}
	d := datasetOf(h, loc)
	d.Name, d.Digest, d.Currency = path, digest, orUSD(opt.Currency)
	d.Producer = eventfile.ProducerOf(digest)
	return d, nil
}

func orUSD(currency string) string {
	if currency == "" {
		return "USD"
	}
	return currency
}

// chunk is a batch of rows that one worker decodes.
type chunk struct {
	first  int64
	rows   []eventfile.Row
	events []*footfallv1.Event
	errs   []*messages.FieldError
	err    error
	done   chan struct{}
}

const chunkRows = 256

// convertRows decodes rows on all CPU cores and writes the events in the order of the rows.
func convertRows(ctx context.Context, rows iter.Seq2[eventfile.Row, error], w *historyWriter) error {
	ctx, cancel := context.WithCancel(ctx)
	workers := runtime.GOMAXPROCS(0)
	work, order := make(chan *chunk, workers), make(chan *chunk, 2*workers)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		defer close(work)
		defer close(order)
		send := func(c *chunk) bool {
			c.done = make(chan struct{})
			for _, to := range []chan *chunk{order, work} {
				select {
				case to <- c:
				case <-ctx.Done():
					return false
				}
			}
			return true
		}
		c := &chunk{first: 1}
		for row, err := range rows {
			if err != nil {
				c.err = err
				break
			}
			c.rows = append(c.rows, row)
			if len(c.rows) == chunkRows {
				next := &chunk{first: c.first + chunkRows}
				if !send(c) {
					return
				}
				c = next
			}
		}
		send(c)
	})
	for range workers {
		wg.Go(func() {
			for c := range work {
				c.decode()
				close(c.done)
			}
		})
	}
	for c := range order {
		select {
		case <-c.done:
		case <-ctx.Done():
			return ctx.Err()
		}
		for i, ev := range c.events {
			if f := c.errs[i]; f != nil {
				w.Reject(&RowError{Row: c.first + int64(i), Field: f.Field, Reason: f.Reason})
				continue
			}
			if err := w.Add(ev, 0); err != nil {
				return err
			}
		}
		if c.err != nil {
			return c.err
		}
	}
	return ctx.Err()
}

func (c *chunk) decode() {
	c.events, c.errs = make([]*footfallv1.Event, len(c.rows)), make([]*messages.FieldError, len(c.rows))
	for i, row := range c.rows {
		ev, f := row.Decode()
		if f == nil {
			ev.Producer, ev.Sequence = "", 0
			f = eventfile.Validate(ev)
		}
		c.events[i], c.errs[i] = ev, f
	}
}
