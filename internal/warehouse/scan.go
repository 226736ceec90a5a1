package warehouse

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"
)

// Scan is [Read] for all rows of a file with customers, and several times as fast: it fills the rows
// column by column, without reflection. Strings and pointers in the rows are only valid until each
// returns.
func Scan[R any](ctx context.Context, w *Warehouse, f File, each func([]R) error) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("warehouse: %s: %w", f, err)
		}
	}()
	body, size, err := w.files.open(ctx, f.Path())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, body.Close()) }()
	file, err := parquet.OpenFile(body, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return err
	}
	l, rows := layoutOf[R](f.Table, customerColumn), make([]R, min(rowsPerBatch, file.NumRows()))
	for _, group := range file.RowGroups() {
		clear(rows)
		if columns, flat := l.columnsIn(group, len(rows)); flat {
			err = scanGroup(ctx, columns, group.NumRows(), rows, each)
		} else {
			err = readGroup(ctx, group, 0, group.NumRows(), rows, each)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// columnScanner reads a column chunk into a field.
type columnScanner struct {
	field
	chunk parquet.ColumnChunk
	pages parquet.Pages
	// page is the current page, and values its reader; nil between pages.
	page   parquet.Page
	values parquet.ValueReader
	// pointees has the values of a pointer field, by row.
	pointees []pointee
}

type pointee struct {
	number int64
	text   string
	time   time.Time
}

// columnsIn returns scanners for the fields that have values in a row group. flat is false if a map
// or a list has entries.
func (l *layout) columnsIn(group parquet.RowGroup, batch int) (columns []columnScanner, flat bool) {
	paths := l.schema.Columns()
	for _, f := range append([]field{l.key}, l.fields...) {
		leaf, ok := group.Schema().Lookup(paths[f.column]...)
		if !ok {
			continue
		}
		chunk := group.ColumnChunks()[leaf.ColumnIndex]
		if stored, ok := chunk.(*parquet.FileColumnChunk); ok && stored.NullCount() == stored.NumValues() {
			continue
		}
		if f.leaves != nil {
			return nil, false
		}
		c := columnScanner{field: f, chunk: chunk}
		if f.pointer {
			c.pointees = make([]pointee, batch)
		}
		columns = append(columns, c)
	}
	return columns, true
}

func scanGroup[R any](ctx context.Context, columns []columnScanner, left int64, rows []R, each func([]R) error) (err error) {
	for i := range columns {
		columns[i].pages = columns[i].chunk.Pages()
	}
	defer func() {
		for _, c := range columns {
			parquet.Release(c.page)
			err = errors.Join(err, c.pages.Close())
		}
	}()
	var (
		values = make([]parquet.Value, len(rows))
		texts  []byte
	)
	for ; left > 0 && ctx.Err() == nil; left -= int64(len(rows)) {
		rows, texts = rows[:min(int64(len(rows)), left)], texts[:0]
		for i := range columns {
			c := &columns[i]
			for done := 0; done < len(rows); {
				n, err := c.read(values[:len(rows)-done])
				if err != nil {
					return err
				}
				for _, v := range values[:n] {
					texts = c.store(unsafe.Pointer(&rows[done]), done, v, texts)
					done++
				}
			}
		}
		if err := each(rows); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// read reads at least one value. The values are valid until the next call.
func (c *columnScanner) read(values []parquet.Value) (n int, err error) {
	for n == 0 {
		if c.values == nil {
			parquet.Release(c.page)
			if c.page, err = c.pages.ReadPage(); err != nil {
				return 0, fmt.Errorf("column %d: %w", c.chunk.Column(), err)
			}
			c.values = c.page.Values()
		}
		if n, err = c.values.ReadValues(values); errors.Is(err, io.EOF) {
			c.values = nil
		} else if err != nil {
			return 0, err
		}
	}
	return n, nil
}

// store sets the field of the nth row. It copies a text to the end of texts, and returns these.
func (c *columnScanner) store(row unsafe.Pointer, n int, v parquet.Value, texts []byte) []byte {
	p := unsafe.Add(row, c.offset)
	if c.pointer {
		target := (*unsafe.Pointer)(p)
		switch {
		case v.IsNull():
			*target = nil
			return texts
		case c.typ == stringField:
			p = unsafe.Pointer(&c.pointees[n].text)
		case c.typ == timeField:
			p = unsafe.Pointer(&c.pointees[n].time)
		default:
			p = unsafe.Pointer(&c.pointees[n].number)
		}
		*target = p
	}
	switch c.typ {
	case int64Field:
		*(*int64)(p) = v.Int64()
	case int32Field:
		*(*int32)(p) = v.Int32()
	case timeField:
		*(*time.Time)(p) = time.UnixMicro(v.Int64()).UTC()
	case boolField:
		*(*bool)(p) = v.Boolean()
	case float32Field:
		*(*float32)(p) = v.Float()
	case float64Field:
		*(*float64)(p) = v.Double()
	default:
		start := len(texts)
		if texts = append(texts, v.ByteArray()...); c.typ == stringField {
			*(*string)(p) = asText(texts[start:])
		} else if *(*[]byte)(p) = nil; !v.IsNull() {
			*(*[]byte)(p) = texts[start:len(texts):len(texts)]
		}
	}
	return texts
}
