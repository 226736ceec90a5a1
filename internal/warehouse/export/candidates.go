package export

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/productstats"
	"footfall/behavior/recommend"
)

// The limits of an export of candidates, which has at most 2.6 million rows. The newest Sundays are
// the test of a training, so they get more customers.
const (
	maxSundays, rowsPerSunday        = 52, 26_000
	denseSundays, rowsPerDenseSunday = 9, 160_000
)

// Candidates selects the training rows of the ranker.
type Candidates struct {
	// FirstDay and LastDay are the days of the history, since 1970-01-01. Later orders are ignored.
	FirstDay, LastDay int32
	// Horizon is the number of days within which the next basket counts.
	Horizon int32
	// Share is the share of the shop's customers that the history has.
	Share float64
	// Catalogue, which may be nil, excludes products.
	Catalogue *catalogue.Catalogue
	// Progress may be nil.
	Progress ProgressFunc
}

// Write writes the [recommend.Case] of customers at the end of the newest Sundays as Parquet, one row
// for each candidate, in the formula's order. The file has no rows if no customer has bought
// products on two days.
//
// The label, next_basket_<Horizon>d, is [recommend.Gain] of the next basket if that has the product,
// and else 0. customer_id is a hash of the ID. The metadata footfall.products counts the products.
// A later export of h does not read the events again.
func (c *Candidates) Write(ctx context.Context, w io.Writer, h *History, metadata ...Metadata) error {
	known, err := h.fold(ctx)
	if err != nil {
		return err
	}
	sample := productstats.NewSample(c.LastDay)
	sample.Offered = c.Share
	for _, id := range slices.Sorted(maps.Keys(known.Customers)) {
		sample.Add(id, known.Customers[id])
	}
	newest := recommend.LastSunday(c.LastDay, c.Horizon)
	firstDense := newest - 7*(denseSundays-1)
	backtest := recommend.Backtest{
		Sample: sample, Horizon: c.Horizon, Catalogue: c.Catalogue,
		Formula: sample.Tuned(firstDense - 1).Formula(), // without the outcomes of the test
	}
	products := len(slices.Collect(sample.Counts(c.LastDay).Popular()))
	out := c.newFile(w, append(metadata, Metadata{"footfall.products", strconv.Itoa(products)}))
	for day, rows := newest-7*(maxSundays-1), 0; day <= newest; day += 7 {
		maxRows := rowsPerSunday
		if day >= firstDense {
			maxRows = rowsPerDenseSunday
		}
		cases := slices.Collect(backtest.Cases(day, maxRows))
		if err := cmp.Or(ctx.Err(), c.writeDay(out, day, cases)); err != nil {
			return err
		}
		for i := range cases {
			rows += len(cases[i].Products)
		}
		if c.Progress != nil && rows > 0 {
			c.Progress(day, rows)
		}
	}
	return out.Close()
}

// candidateColumn is a column of an export of candidates.
type candidateColumn struct {
	column
	// cell returns the value of a case's i-th candidate.
	cell func(c *recommend.Case, i int) parquet.Value
}

// columns returns the columns, with the values of a day.
func (c *Candidates) columns(day int32) []candidateColumn {
	date := []byte(behavior.FormatDate(day))
	all := []candidateColumn{
		{column{name: "customer_id", model: "", tag: ",dict"}, func(k *recommend.Case, _ int) parquet.Value {
			return parquet.ByteArrayValue(strconv.AppendUint(nil, uint64(k.Customer), 16))
		}},
		{column{name: "day", model: int32(0), tag: ",delta"}, func(*recommend.Case, int) parquet.Value { return parquet.Int32Value(day - c.FirstDay + 1) }},
		{column{name: "date", model: "", tag: ",dict"}, func(*recommend.Case, int) parquet.Value { return parquet.ByteArrayValue(date) }},
		{column{name: "product_id", model: "", tag: ",dict"}, func(k *recommend.Case, i int) parquet.Value { return parquet.ByteArrayValue([]byte(k.Products[i])) }},
		{column{name: "position", model: int32(0), tag: ",delta"}, func(_ *recommend.Case, i int) parquet.Value { return parquet.Int32Value(int32(i + 1)) }},
	}
	for feature, name := range recommend.FeatureNames {
		all = append(all, candidateColumn{column{name: name, model: float32(0)}, func(k *recommend.Case, i int) parquet.Value {
			return parquet.FloatValue(k.Features[i*len(recommend.FeatureNames)+feature])
		}})
	}
	return append(all, candidateColumn{column{name: fmt.Sprintf("next_basket_%dd", c.Horizon), model: 0.}, func(k *recommend.Case, i int) parquet.Value {
		if !k.Bought[i] {
			return parquet.DoubleValue(0)
		}
		return parquet.DoubleValue(recommend.Gain(k.BasketSize))
	}})
}

func (c *Candidates) newFile(w io.Writer, metadata []Metadata) *parquet.GenericWriter[any] {
	var columns []column
	for _, one := range c.columns(c.FirstDay) {
		columns = append(columns, one.column)
	}
	return newParquetFile(w, columns, append(metadata, Metadata{"footfall.features", strings.Join(recommend.FeatureNames[:], ",")}))
}

// writeDay writes the cases of a day as one row group.
func (c *Candidates) writeDay(w *parquet.GenericWriter[any], day int32, cases []recommend.Case) error {
	if len(cases) == 0 {
		return nil
	}
	var values []parquet.Value
	for n, column := range c.columns(day) {
		values = values[:0]
		for k := range cases {
			for i := range cases[k].Products {
				values = append(values, column.cell(&cases[k], i))
			}
		}
		if _, err := w.ColumnWriters()[n].WriteRowValues(values); err != nil {
			return err
		}
	}
	return w.Flush()
}
