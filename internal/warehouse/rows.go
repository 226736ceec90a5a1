package warehouse

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
)

// Table is a table whose rows have the type R.
type Table[R any] struct {
	Name string
	// month returns a row's partition.
	month func(*R) Month
	// compare sorts the rows of one customer, or of another key: see layouts.
	compare func(a, b *R) int
}

// The tables.
var (
	Events = Table[Event]{
		"events", (*Event).month,
		func(a, b *Event) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
		},
	}
	Orders = Table[Order]{
		"orders", func(r *Order) Month { return monthOf(r.Time) },
		func(a, b *Order) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex), cmp.Compare(a.Ordinal, b.Ordinal))
		},
	}
	OrderLines = Table[OrderLine]{
		"order_lines", func(r *OrderLine) Month { return monthOf(r.Time) },
		func(a, b *OrderLine) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex),
				cmp.Compare(a.Ordinal, b.Ordinal), cmp.Compare(a.Line, b.Line))
		},
	}
	Refunds = Table[Refund]{
		"refunds", func(r *Refund) Month { return monthOf(r.Time) },
		func(a, b *Refund) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
		},
	}
	VisibleIDs = Table[VisibleID]{
		"visible_ids", func(r *VisibleID) Month { return monthOf(r.Time) },
		func(a, b *VisibleID) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
		},
	}
	Assignments = Table[Assignment]{
		"assignments", func(r *Assignment) Month { return monthOf(r.Time) },
		func(a, b *Assignment) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
		},
	}
	Withdrawals = Table[Withdrawal]{
		"withdrawals", func(r *Withdrawal) Month { return monthOf(r.Time) },
		func(a, b *Withdrawal) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
		},
	}
	Customers = Table[Customer]{
		"customers", func(r *Customer) Month { return monthOfDay(r.Day) },
		func(a, b *Customer) int { return cmp.Compare(a.Day, b.Day) },
	}
	Scores = Table[Score]{
		"scores", func(r *Score) Month { return monthOfDay(r.Day) },
		func(a, b *Score) int { return cmp.Or(cmp.Compare(a.Day, b.Day), strings.Compare(a.Model, b.Model)) },
	}
	Outcomes = Table[Outcome]{
		"outcomes", func(r *Outcome) Month { return monthOfDay(r.Day) },
		func(a, b *Outcome) int { return cmp.Or(cmp.Compare(a.Day, b.Day), strings.Compare(a.Model, b.Model)) },
	}
	QualityOfModels = Table[Quality]{
		"quality", func(r *Quality) Month { return monthOfDay(r.Day) },
		func(a, b *Quality) int {
			return cmp.Or(strings.Compare(a.Model, b.Model), cmp.Compare(a.Day, b.Day), cmp.Compare(a.Bin, b.Bin))
		},
	}
	Distributions = Table[Distribution]{
		"distributions", func(r *Distribution) Month { return monthOfDay(r.Day) },
		func(a, b *Distribution) int {
			return cmp.Or(strings.Compare(a.Feature, b.Feature), cmp.Compare(a.Day, b.Day), strings.Compare(a.Value, b.Value))
		},
	}
	Tombstones = Table[Tombstone]{
		"tombstones", func(r *Tombstone) Month { return monthOf(r.Time) },
		func(a, b *Tombstone) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset))
		},
	}
	Transitions = Table[Transition]{
		"transitions", func(r *Transition) Month { return monthOf(r.Time) },
		func(a, b *Transition) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Sequence, b.Sequence))
		},
	}
)

// Month counts the months from year 0 on.
type Month int

func monthOf(t time.Time) Month {
	year, month, _ := t.UTC().Date()
	return Month(year*12 + int(month) - 1)
}

func monthOfDay(day int32) Month { return monthOf(time.Unix(int64(day)*86_400, 0)) }

// String returns a month as 2026-12.
func (m Month) String() string { return fmt.Sprintf("%04d-%02d", m/12, m%12+1) }

// newFile is a file that is not written yet.
type newFile struct {
	File
	encode func(yield yieldFunc) (encoded, error)
}

// encoded is the content of a file. copied counts the rows whose bytes come from other files.
type encoded struct {
	body         []byte
	rows, copied int64
}

// yieldFunc is called between short units of work. An error aborts the work.
type yieldFunc func() error

// Write writes rows of any months into new files, one for each month, sorted by customer. in names
// the files, but for Table and Month.
func (t Table[R]) Write(ctx context.Context, w *Warehouse, in File, rows []R) ([]File, error) {
	return w.writeFiles(ctx, t.splitByMonth(in, rows))
}

// writeFiles writes files in order, and returns the ones that were written.
func (w *Warehouse) writeFiles(ctx context.Context, files []newFile) ([]File, error) {
	var out []File
	for _, f := range files {
		content, err := f.encode(ctx.Err)
		if err == nil {
			err = w.files.write(ctx, f.Path(), content.body)
		}
		if err != nil {
			return out, fmt.Errorf("warehouse: %s: %w", f, err)
		}
		out = append(out, f.File)
	}
	return out, nil
}

// splitByMonth partitions rows in any order into one new file per month.
func (t Table[R]) splitByMonth(in File, rows []R) []newFile {
	sorted := make([]*R, len(rows))
	for i := range rows {
		sorted[i] = &rows[i]
	}
	slices.SortStableFunc(sorted, t.compare)
	var b buffer[R]
	for _, row := range sorted {
		b.add(&t, row)
	}
	return b.files(in, nil)
}

// Retry repeats read if a file has vanished because compaction replaced it. read must list the
// files again.
func Retry(read func() error) (err error) {
	for range 5 {
		if err = read(); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return err
}

// Read calls each with the rows of a file. R may have fewer columns than the table; only these
// columns are read. With customers it reads only their rows. The rows are sorted within each row
// group only. They are valid until each returns; the strings in them stay valid.
func Read[R any](ctx context.Context, w *Warehouse, f File, customers []string, each func([]R) error) error {
	return read(ctx, w, f, customers, nil, each)
}

// read is [Read] for the row groups for which wanted is true; nil stands for all.
func read[R any](ctx context.Context, w *Warehouse, f File, customers []string, wanted func(parquet.RowGroup) bool, each func([]R) error) (err error) {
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
	file, err := parquet.OpenFile(body, size)
	if err != nil {
		return err
	}
	buffer := make([]R, 1024)
	for _, group := range file.RowGroups() {
		if wanted != nil && !wanted(group) {
			continue
		}
		if customers == nil {
			if err := readGroup(ctx, group, 0, group.NumRows(), buffer, each); err != nil {
				return err
			}
			continue
		}
		for _, id := range customers {
			from, to, err := rowsOf(group, id)
			if err == nil && from < to {
				err = readGroup(ctx, group, from, to, buffer, each)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// boundsOf returns the range of a group's values in a column of 32-bit integers.
func boundsOf(group parquet.RowGroup, name string) (lowest, highest int32) {
	column, _ := group.Schema().Lookup(name)
	if chunk, ok := group.ColumnChunks()[column.ColumnIndex].(*parquet.FileColumnChunk); ok {
		if low, high, ok := chunk.Bounds(); ok {
			return low.Int32(), high.Int32()
		}
	}
	return math.MinInt32, math.MaxInt32
}

func readGroup[R any](ctx context.Context, group parquet.RowGroup, from, to int64, buffer []R, each func([]R) error) (err error) {
	rows := parquet.NewGenericRowGroupReader[R](group)
	defer func() { err = errors.Join(err, rows.Close()) }()
	if from > 0 {
		if err := rows.SeekToRow(from); err != nil {
			return err
		}
	}
	for from < to {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := rows.Read(buffer[:min(int64(len(buffer)), to-from)])
		if n == 0 {
			return cmp.Or(err, io.ErrUnexpectedEOF)
		}
		if err := each(buffer[:n]); err != nil {
			return err
		}
		from += int64(n)
	}
	return nil
}

// rowsOf returns the range of rows of one customer in a group. Bloom filter and page index save it
// from reading most of the others.
func rowsOf(group parquet.RowGroup, customer string) (from, to int64, err error) {
	column, ok := group.Schema().Lookup(customerColumn)
	if !ok {
		return 0, 0, errors.New("the table has no customers")
	}
	chunk, want := group.ColumnChunks()[column.ColumnIndex], parquet.ByteArrayValue([]byte(customer))
	if filter := chunk.BloomFilter(); filter != nil {
		if may, err := filter.Check(want); err != nil || !may {
			return 0, 0, err
		}
	}
	index, err := chunk.ColumnIndex()
	if err != nil {
		return 0, 0, err
	}
	offsets, err := chunk.OffsetIndex()
	if err != nil {
		return 0, 0, err
	}
	// Bounds in the index may be shortened, so equality decides nothing.
	page := 0
	for page < index.NumPages() && string(index.MaxValue(page).ByteArray()) < customer {
		page++
	}
	if page == index.NumPages() {
		return 0, 0, nil
	}
	pages := chunk.Pages()
	defer func() { err = errors.Join(err, pages.Close()) }()
	at := offsets.FirstRowIndex(page)
	if err := pages.SeekToRow(at); err != nil {
		return 0, 0, err
	}
	from = -1
	var values [256]parquet.Value
	for {
		p, err := pages.ReadPage()
		if errors.Is(err, io.EOF) {
			return max(from, 0), at, nil
		}
		if err != nil {
			return 0, 0, err
		}
		for reader, last := p.Values(), false; !last; {
			n, err := reader.ReadValues(values[:])
			last = err != nil
			if err != nil && !errors.Is(err, io.EOF) {
				return 0, 0, err
			}
			for _, v := range values[:n] {
				switch order := bytes.Compare(v.ByteArray(), []byte(customer)); {
				case order > 0:
					parquet.Release(p)
					if from < 0 {
						from = at
					}
					return from, at, nil
				case order == 0 && from < 0:
					from = at
				}
				at++
			}
		}
		parquet.Release(p)
	}
}
