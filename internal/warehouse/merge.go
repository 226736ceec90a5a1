package warehouse

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/parquet-go/parquet-go"
)

// layout describes a table's schema and sort order, for merging.
type layout struct {
	schema *parquet.Schema
	// order has the columns by which the rows of a file are sorted.
	order []string
}

// layouts are the tables by name. Table.compare sorts their rows.
var layouts = map[string]layout{
	Events.Name:          {parquet.SchemaOf(new(Event)), []string{customerColumn, "shard", "log_offset", "log_index"}},
	Orders.Name:          {parquet.SchemaOf(new(Order)), []string{customerColumn, "shard", "log_offset", "log_index", "ordinal"}},
	OrderLines.Name:      {parquet.SchemaOf(new(OrderLine)), []string{customerColumn, "shard", "log_offset", "log_index", "ordinal", "line"}},
	Refunds.Name:         {parquet.SchemaOf(new(Refund)), []string{customerColumn, "shard", "log_offset", "log_index"}},
	VisibleIDs.Name:      {parquet.SchemaOf(new(VisibleID)), []string{customerColumn, "shard", "log_offset", "log_index"}},
	Withdrawals.Name:     {parquet.SchemaOf(new(Withdrawal)), []string{customerColumn, "shard", "log_offset", "log_index"}},
	Customers.Name:       {parquet.SchemaOf(new(Customer)), []string{customerColumn, "day"}},
	Scores.Name:          {parquet.SchemaOf(new(Score)), []string{customerColumn, "day", "model"}},
	Outcomes.Name:        {parquet.SchemaOf(new(Outcome)), []string{customerColumn, "day", "model"}},
	QualityOfModels.Name: {parquet.SchemaOf(new(Quality)), []string{"model", "day", "bin"}},
	Distributions.Name:   {parquet.SchemaOf(new(Distribution)), []string{"feature", "day", "value"}},
	Tombstones.Name:      {parquet.SchemaOf(new(Tombstone)), []string{"customer", "shard", "log_offset"}},
	ProductsTable:        {parquet.SchemaOf(new(Product)), []string{"product_id"}},
	Transitions.Name:     {parquet.SchemaOf(new(Transition)), []string{customerColumn, "shard", "sequence"}},
}

// merge returns a file with the rows of several files of a table, still in order, and their number.
// It leaves out the rows for which drop is true.
func (w *Warehouse) merge(ctx context.Context, files []File, drop func(parquet.Row) bool, yield yieldFunc) (body []byte, rows int64, err error) {
	table := layouts[files[0].Table]
	var groups []parquet.RowGroup
	for _, f := range files {
		content, size, err := w.files.open(ctx, f.Path())
		if err != nil {
			return nil, 0, err
		}
		defer func() { _ = content.Close() }() // only read
		file, err := parquet.OpenFile(content, size, parquet.SkipBloomFilters(true))
		if err != nil {
			return nil, 0, err
		}
		// The groups of a file follow each other, so they need no merging.
		all := file.RowGroups()
		if len(all) > 1 {
			one, err := parquet.MergeRowGroups(all)
			if err != nil {
				return nil, 0, err
			}
			all = []parquet.RowGroup{one}
		}
		groups = append(groups, all...)
	}
	order := make([]parquet.SortingColumn, len(table.order))
	for i, name := range table.order {
		order[i] = parquet.Ascending(name)
	}
	merged, err := parquet.MergeRowGroups(groups, table.schema, parquet.SortingRowGroupConfig(parquet.SortingColumns(order...)))
	if err != nil {
		return nil, 0, err
	}
	from := merged.Rows()
	defer func() { err = errors.Join(err, from.Close()) }()
	var out bytes.Buffer
	to := parquet.NewWriter(&out, append(writerOptions(table.schema), table.schema)...)
	// The reader keeps the memory of the rows in buffer, so the remaining rows need a list of their
	// own.
	buffer, kept := make([]parquet.Row, 256), make([]parquet.Row, 0, 256)
	for {
		if err := yield(); err != nil {
			return nil, 0, err
		}
		n, err := from.ReadRows(buffer)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, 0, err
		}
		kept = kept[:0]
		for _, row := range buffer[:n] {
			if drop == nil || !drop(row) {
				kept = append(kept, row)
			}
		}
		rows += int64(len(kept))
		if _, failed := to.WriteRows(kept); failed != nil {
			return nil, 0, failed
		}
		if err != nil {
			break
		}
	}
	err = to.Close()
	return out.Bytes(), rows, err
}
