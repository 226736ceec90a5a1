package warehouse

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"
)

// Scanner is a row that decodes its own values. [Read] fills such rows several times faster,
// without reflection.
type Scanner interface {
	// Columns names the columns that the row needs.
	Columns() []string
	// Scan takes the value of one of them, which is null where the row has none. Its bytes are
	// valid until Scan returns.
	Scan(column int, v parquet.Value)
}

// scannersOf returns the rows of a buffer as scanners; nil if they are none.
func scannersOf[R any](buffer []R) []Scanner {
	if _, ok := any(&buffer[0]).(Scanner); !ok {
		return nil
	}
	out := make([]Scanner, len(buffer))
	for i := range buffer {
		out[i] = any(&buffer[i]).(Scanner)
	}
	return out
}

// columnScanner gives rows the values of a column.
type columnScanner struct {
	pages  parquet.Pages
	page   parquet.Page
	values parquet.ValueReader
	buffer [256]parquet.Value
}

func (c *columnScanner) scan(rows []Scanner, column int) error {
	for len(rows) > 0 {
		if c.page == nil {
			page, err := c.pages.ReadPage()
			if err != nil {
				return fmt.Errorf("a column ends too early: %w", err)
			}
			c.page, c.values = page, page.Values()
		}
		n, err := c.values.ReadValues(c.buffer[:min(len(c.buffer), len(rows))])
		for i := range n {
			rows[i].Scan(column, c.buffer[i])
		}
		rows = rows[n:]
		if errors.Is(err, io.EOF) {
			c.release()
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (c *columnScanner) release() {
	if c.page != nil {
		parquet.Release(c.page)
		c.page = nil
	}
}

// scanGroup is readGroup for scanners.
func scanGroup[R any](ctx context.Context, group parquet.RowGroup, from, to int64, buffer []R, rows []Scanner, each func([]R) error) (err error) {
	var columns []*columnScanner
	defer func() {
		for _, c := range columns {
			if c != nil {
				c.release()
				err = errors.Join(err, c.pages.Close())
			}
		}
	}()
	for _, name := range rows[0].Columns() {
		column, ok := group.Schema().Lookup(name)
		if !ok { // the file is from before the column
			columns = append(columns, nil)
			continue
		}
		c := &columnScanner{pages: group.ColumnChunks()[column.ColumnIndex].Pages()}
		columns = append(columns, c)
		if from > 0 {
			if err := c.pages.SeekToRow(from); err != nil {
				return err
			}
		}
	}
	for from < to {
		if err := ctx.Err(); err != nil {
			return err
		}
		n := int(min(int64(len(buffer)), to-from))
		clear(buffer[:n])
		for i, c := range columns {
			if c != nil {
				if err := c.scan(rows[:n], i); err != nil {
					return err
				}
			}
		}
		if err := each(buffer[:n]); err != nil {
			return err
		}
		from += int64(n)
	}
	return nil
}
