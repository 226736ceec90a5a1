package warehouse

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
)

// minCopiedRows is the size from which a row group is never encoded again, except to erase rows.
const minCopiedRows = 4 << 10

// merge returns a file with the rows of several files of a table, without those that a filter
// drops. It copies the bytes of large row groups, and merges the small ones, in order.
func (w *Warehouse) merge(ctx context.Context, files []File, drop *filter, yield yieldFunc) (out encoded, err error) {
	var (
		table = layouts[files[0].Table]
		// Each list of rewritten becomes one sorted sequence. The first has the small groups.
		copied    []parquet.RowGroup
		rewritten = [][]parquet.RowGroup{nil}
	)
	for _, f := range files {
		content, size, err := w.files.open(ctx, f.Path())
		if err != nil {
			return out, err
		}
		defer func() { _ = content.Close() }() // only read
		file, err := parquet.OpenFile(content, size)
		if err != nil {
			return out, err
		}
		for _, group := range file.RowGroups() {
			if group.NumRows() < minCopiedRows {
				rewritten[0] = append(rewritten[0], group)
			} else if has, err := drop.concernsGroup(group); err != nil {
				return out, err
			} else if has {
				rewritten = append(rewritten, []parquet.RowGroup{group})
			} else {
				copied, out.copied = append(copied, group), out.copied+group.NumRows()
			}
		}
	}
	if out.body, out.rows, err = table.rewrite(rewritten, drop, yield); err != nil || len(copied) == 0 {
		return out, err
	}
	file, err := parquet.OpenFile(bytes.NewReader(out.body), int64(len(out.body)))
	if err != nil {
		return out, err
	}
	out.rows += out.copied
	out.body, err = table.concatenate(append(copied, file.RowGroups()...), yield)
	return out, err
}

// rewrite returns a file in which each list of row groups is merged, and its number of rows.
func (l *layout) rewrite(lists [][]parquet.RowGroup, drop *filter, yield yieldFunc) (body []byte, rows int64, err error) {
	var (
		out     bytes.Buffer
		maxRows int64
	)
	for _, groups := range lists {
		for _, group := range groups {
			maxRows += group.NumRows()
		}
	}
	to := l.newWriter(&out, maxRows)
	for _, groups := range lists {
		if len(groups) == 0 {
			continue
		}
		n, err := l.mergeRows(to, groups, drop, yield)
		if err != nil {
			return nil, 0, err
		}
		rows += n
	}
	err = to.Close()
	return out.Bytes(), rows, err
}

// mergeRows writes the rows of several row groups in order, and ends the row group.
func (l *layout) mergeRows(to *parquet.GenericWriter[any], groups []parquet.RowGroup, drop *filter, yield yieldFunc) (rows int64, err error) {
	order := make([]parquet.SortingColumn, len(l.order))
	for i, name := range l.order {
		order[i] = parquet.Ascending(name)
	}
	merged, err := parquet.MergeRowGroups(groups, l.schema, parquet.SortingRowGroupConfig(parquet.SortingColumns(order...)))
	if err != nil {
		return 0, err
	}
	from := merged.Rows()
	defer func() { err = errors.Join(err, from.Close()) }()
	// The reader keeps the memory of the rows in buffer, so the remaining rows need a list of their
	// own.
	buffer, kept := make([]parquet.Row, rowsPerBatch), make([]parquet.Row, 0, rowsPerBatch)
	for {
		n, err := from.ReadRows(buffer)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		kept = kept[:0]
		for _, row := range buffer[:n] {
			if drop == nil || !drop.drops(row) {
				kept = append(kept, row)
			}
		}
		rows += int64(len(kept))
		_, failed := to.WriteRows(kept)
		if failed = cmp.Or(failed, yield()); failed != nil {
			return 0, failed
		}
		if err != nil {
			return rows, to.Flush()
		}
	}
}

// concatenate returns a file with the row groups of other files.
func (l *layout) concatenate(groups []parquet.RowGroup, yield yieldFunc) ([]byte, error) {
	bloom := &copiedFilter{BloomFilterColumn: customerFilter}
	write := func(filter parquet.BloomFilterColumn) ([]byte, error) {
		var out bytes.Buffer
		to := parquet.NewGenericWriter[any](&out, append(l.writerOptions(rowsPerGroup), parquet.BloomFilters(filter))...)
		for _, group := range groups {
			if f := group.ColumnChunks()[l.key.column].BloomFilter(); f != nil {
				bloom.size = int(f.Size())
			}
			_, err := to.WriteRowGroup(group)
			if err = cmp.Or(err, yield()); err != nil {
				return nil, err
			}
		}
		err := to.Close()
		return out.Bytes(), err
	}
	body, err := write(bloom)
	if bloom.built { // a group has other encodings than the table has now
		return write(customerFilter)
	}
	return body, err
}

// copiedFilter makes parquet-go copy a row group. It does so only if the Bloom filter has the size
// for all values of the column, but sizes its own filters for the distinct ones. It cannot write a
// new filter of this type.
type copiedFilter struct {
	parquet.BloomFilterColumn
	size  int
	built bool
}

// Size implements parquet.BloomFilterColumn.
func (f *copiedFilter) Size(int64) int { return f.size }

// Encoding implements parquet.BloomFilterColumn.
func (f *copiedFilter) Encoding() encoding.Encoding {
	f.built = true
	return f.BloomFilterColumn.Encoding()
}
