package warehouse

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"
)

// Table is a table whose rows have the type R.
type Table[R any] struct {
	Name string
	// customer and month return a row's sort key and partition.
	customer func(*R) string
	month    func(*R) Month
	// compare sorts the rows of one customer.
	compare func(a, b *R) int
}

// The tables.
var (
	Events = Table[Event]{
		"events", func(r *Event) string { return r.CustomerID }, (*Event).month,
		func(a, b *Event) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
		},
	}
	Orders = Table[Order]{
		"orders", func(r *Order) string { return r.CustomerID }, func(r *Order) Month { return monthOf(r.Time) },
		func(a, b *Order) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex), cmp.Compare(a.Ordinal, b.Ordinal))
		},
	}
	OrderLines = Table[OrderLine]{
		"order_lines", func(r *OrderLine) string { return r.CustomerID }, func(r *OrderLine) Month { return monthOf(r.Time) },
		func(a, b *OrderLine) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex),
				cmp.Compare(a.Ordinal, b.Ordinal), cmp.Compare(a.Line, b.Line))
		},
	}
	Refunds = Table[Refund]{
		"refunds", func(r *Refund) string { return r.CustomerID }, func(r *Refund) Month { return monthOf(r.Time) },
		func(a, b *Refund) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
		},
	}
	VisibleIDs = Table[VisibleID]{
		"visible_ids", func(r *VisibleID) string { return r.CustomerID }, func(r *VisibleID) Month { return monthOf(r.Time) },
		func(a, b *VisibleID) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
		},
	}
	Withdrawals = Table[Withdrawal]{
		"withdrawals", func(r *Withdrawal) string { return r.CustomerID }, func(r *Withdrawal) Month { return monthOf(r.Time) },
		func(a, b *Withdrawal) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
		},
	}
	Customers = Table[Customer]{
		"customers", func(r *Customer) string { return r.CustomerID }, func(r *Customer) Month { return monthOfDay(r.Day) },
		func(a, b *Customer) int { return cmp.Compare(a.Day, b.Day) },
	}
	Scores = Table[Score]{
		"scores", func(r *Score) string { return r.CustomerID }, func(r *Score) Month { return monthOfDay(r.Day) },
		func(a, b *Score) int { return cmp.Or(cmp.Compare(a.Day, b.Day), strings.Compare(a.Model, b.Model)) },
	}
	Outcomes = Table[Outcome]{
		"outcomes", func(r *Outcome) string { return r.CustomerID }, func(r *Outcome) Month { return monthOfDay(r.Day) },
		func(a, b *Outcome) int { return cmp.Or(cmp.Compare(a.Day, b.Day), strings.Compare(a.Model, b.Model)) },
	}
	QualityOfModels = Table[Quality]{
		"quality", func(*Quality) string { return "" }, func(r *Quality) Month { return monthOfDay(r.Day) },
		func(a, b *Quality) int {
			return cmp.Or(strings.Compare(a.Model, b.Model), cmp.Compare(a.Day, b.Day), cmp.Compare(a.Bin, b.Bin))
		},
	}
	Distributions = Table[Distribution]{
		"distributions", func(*Distribution) string { return "" }, func(r *Distribution) Month { return monthOfDay(r.Day) },
		func(a, b *Distribution) int {
			return cmp.Or(strings.Compare(a.Feature, b.Feature), cmp.Compare(a.Day, b.Day), strings.Compare(a.Value, b.Value))
		},
	}
	Tombstones = Table[Tombstone]{
		"tombstones", func(r *Tombstone) string { return r.Customer }, func(r *Tombstone) Month { return monthOf(r.Time) },
		func(a, b *Tombstone) int {
			return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset))
		},
	}
	Transitions = Table[Transition]{
		"transitions", func(r *Transition) string { return r.CustomerID }, func(r *Transition) Month { return monthOf(r.Time) },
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

// rowsPerGroup limits the rows that a reader who looks for one customer has to read.
const rowsPerGroup = 128 << 10

// newFile is a file that is not written yet. encode returns its content and the number of rows.
type newFile struct {
	File
	encode func(yield yieldFunc) (body []byte, rows int64, err error)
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
		body, _, err := f.encode(ctx.Err)
		if err == nil {
			err = w.files.write(ctx, f.Path(), body)
		}
		if err != nil {
			return out, fmt.Errorf("warehouse: %s: %w", f, err)
		}
		out = append(out, f.File)
	}
	return out, nil
}

// splitByMonth partitions rows into one new file per month, in order.
func (t Table[R]) splitByMonth(in File, rows []R) (out []newFile) {
	in.Table = t.Name
	months := map[Month][]int32{}
	for i := range rows {
		m := t.month(&rows[i])
		months[m] = append(months[m], int32(i))
	}
	for _, month := range slices.Sorted(maps.Keys(months)) {
		in.Month = month.String()
		out = append(out, newFile{in, func(yield yieldFunc) ([]byte, int64, error) {
			body, err := t.encode(rows, months[month], yield)
			return body, int64(len(months[month])), err
		}})
	}
	return out
}

// encode returns a Parquet file with the rows that have the given indexes.
func (t Table[R]) encode(rows []R, order []int32, yield yieldFunc) ([]byte, error) {
	order = t.sort(rows, order)
	var body bytes.Buffer
	to := parquet.NewGenericWriter[R](&body, writerOptions(parquet.SchemaOf(new(R)))...)
	next := make([]R, 0, 256)
	for len(order) > 0 {
		next = next[:0]
		for _, i := range order[:min(len(order), cap(next))] {
			next = append(next, rows[i])
		}
		order = order[len(next):]
		if _, err := to.Write(next); err != nil {
			return nil, err
		}
		if err := yield(); err != nil {
			return nil, err
		}
	}
	if err := to.Close(); err != nil {
		return nil, err
	}
	return body.Bytes(), nil
}

// sort returns indexes of rows by customer, then in the order of the table. Most rows follow one of
// the same customer, and a customer's rows are mostly in order, so this is much faster than
// comparing all rows.
func (t Table[R]) sort(rows []R, order []int32) []int32 {
	byCustomer := map[string]*[]int32{}
	var (
		last string
		of   *[]int32
	)
	for _, i := range order {
		if id := t.customer(&rows[i]); of == nil || id != last {
			if last, of = id, byCustomer[id]; of == nil {
				of = new([]int32)
				byCustomer[id] = of
			}
		}
		*of = append(*of, i)
	}
	compare := func(i, j int32) int { return t.compare(&rows[i], &rows[j]) }
	out := make([]int32, 0, len(order))
	for _, id := range slices.Sorted(maps.Keys(byCustomer)) {
		own := *byCustomer[id]
		if !slices.IsSortedFunc(own, compare) {
			slices.SortFunc(own, compare)
		}
		out = append(out, own...)
	}
	return out
}

// codec compresses all files. Each codec has its own pool of encoders, and an encoder takes 20 MB or
// more.
var codec = &zstd.Codec{Level: zstd.SpeedDefault}

func writerOptions(schema *parquet.Schema) []parquet.WriterOption {
	options := []parquet.WriterOption{
		parquet.Compression(codec),
		parquet.MaxRowsPerRowGroup(rowsPerGroup),
		parquet.CreatedBy("footfall", "", ""),
	}
	if hasCustomers(schema) {
		options = append(options, parquet.BloomFilters(parquet.SplitBlockFilter(10, customerColumn)))
	}
	return options
}

const customerColumn = "customer_id"

func hasCustomers(s *parquet.Schema) bool {
	_, ok := s.Lookup(customerColumn)
	return ok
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

// Read calls each with the rows of a file, in order. R may have fewer columns than the table; only
// these columns are read. With customers it reads only their rows, in the order of the given IDs.
// The rows are valid until each returns; the strings in them stay valid.
func Read[R any](ctx context.Context, w *Warehouse, f File, customers []string, each func([]R) error) error {
	if err := read(ctx, w, f, customers, each); err != nil {
		return fmt.Errorf("warehouse: %s: %w", f, err)
	}
	return nil
}

func read[R any](ctx context.Context, w *Warehouse, f File, customers []string, each func([]R) error) (err error) {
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
