package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/propose"
	"footfall/internal/datasets/tables"
)

// importFile measures how fast an export of order lines is read and its lines are gathered to
// orders, and how fast it becomes events. If DuckDB is installed in the Python of $FOOTFALL_PYTHON,
// it runs interleaved as the baseline.
func (s *Suite) importFile(ctx context.Context) error {
	n := s.size(10_000_000)
	dir, remove, err := s.dir("import")
	if err != nil {
		return err
	}
	defer remove()
	path := filepath.Join(dir, "orders.csv")
	if err := writeOrderLines(path, n); err != nil {
		return err
	}
	peer := duckDBVersion(ctx)
	if peer == "" {
		s.say("import: runs without DuckDB; to compare with it, run `$FOOTFALL_PYTHON -m pip install duckdb`")
	}
	var own, other, events []float64
	for range 3 {
		for _, m := range []struct {
			rates *[]float64
			cpu   func() (time.Duration, error)
		}{
			{&own, func() (time.Duration, error) { return gatherOrders(ctx, dir, path, n) }},
			{&other, func() (time.Duration, error) { return groupInDuckDB(ctx, path, n) }},
			{&events, func() (time.Duration, error) { return convertOrders(ctx, dir, path, n) }},
		} {
			if m.rates == &other && peer == "" {
				continue
			}
			cpu, err := m.cpu()
			if err != nil {
				return err
			}
			*m.rates = append(*m.rates, perSecond(n, cpu))
		}
	}
	for _, r := range []struct {
		name  string
		rates []float64
	}{
		{count(n) + " order lines of a CSV file, read and gathered to orders, per core", own},
		{"the same, converted to events sorted by customer, per core", events},
	} {
		slices.Sort(r.rates)
		row := Row{Group: "import", Name: r.name, Value: r.rates[1], Unit: "lines/s"}
		if peer != "" {
			slices.Sort(other)
			row.Limit, row.Against = other[1], "DuckDB "+peer+", read and grouped to orders"
			row = row.ratioAtLeast(.5)
		}
		s.add(row)
	}
	return nil
}

// writeOrderLines writes lines in the format of UCI Online Retail.
func writeOrderLines(path string, n int) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	r := rand.New(rand.NewPCG(1, 2))
	at := time.Date(2025, 1, 1, 8, 0, 0, 0, time.UTC)
	_, _ = w.WriteString("InvoiceNo,StockCode,Description,Quantity,InvoiceDate,UnitPrice,CustomerID,Country\n")
	for order := 500_000; n > 0; order++ {
		at = at.Add(15 * time.Second)
		customer := 10_000 + r.IntN(500_000)
		for range min(1+r.IntN(12), n) {
			_, _ = fmt.Fprintf(w, "%d,%d,\"HEART T-LIGHT HOLDER, WHITE\",%d,%s,%d.%02d,%d,United Kingdom\n", order, 10_000+r.IntN(4_000), 1+r.IntN(12),
				at.Format(time.DateTime), r.IntN(20), r.IntN(100), customer)
			n--
		}
	}
	return errors.Join(w.Flush(), f.Close())
}

// gatherOrders reads the lines with all that an order needs, and returns the CPU time.
func gatherOrders(ctx context.Context, dir, path string, n int) (cpu time.Duration, err error) {
	u := measure()
	t, err := tables.Open(ctx, []string{path}, tables.Options{})
	if err != nil {
		return 0, err
	}
	groups := tables.NewGroups(tables.GroupOptions{Dir: dir})
	defer func() { err = errors.Join(err, groups.Close()) }()
	var line []byte
	err = t.Rows(ctx, func(row *tables.Row) error {
		line = line[:0]
		for _, f := range row.Fields[1:7] {
			line = append(append(line, byte(len(f))), f...)
		}
		return groups.Add(row.Fields[0], line)
	})
	if err != nil {
		return 0, err
	}
	got := 0
	err = groups.Each(ctx, func(_ []byte, lines [][]byte) error {
		got += len(lines)
		return nil
	})
	if err == nil && got != n {
		err = fmt.Errorf("the orders have %d lines, not %d", got, n)
	}
	_, cpu = u.since()
	return cpu, err
}

// convertOrders converts orders like `footfall import`, without publishing, and returns the CPU
// time.
func convertOrders(ctx context.Context, dir, path string, n int) (cpu time.Duration, err error) {
	u := measure()
	t, err := tables.Open(ctx, []string{path}, tables.Options{})
	if err != nil {
		return 0, err
	}
	sample, err := t.Sample(ctx, orders.SampleRows)
	if err != nil {
		return 0, err
	}
	h, err := orders.Convert(ctx, t, propose.Propose(t, sample), orders.Options{
		Location: time.UTC, Currency: "GBP", Now: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC), Dir: dir,
	})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, h.Close()) }()
	if err := h.Each(ctx, 0, func(orders.EncodedEvent) error { return nil }); err != nil {
		return 0, err
	}
	if _, cpu = u.since(); h.Rows != int64(n) || len(h.Skipped) > 0 {
		err = fmt.Errorf("%d of %d lines were read, and skipped: %v", h.Rows, n, h.Skipped)
	}
	return cpu, err
}

// python returns a command for the Python of $FOOTFALL_PYTHON.
func python(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, cmp.Or(os.Getenv("FOOTFALL_PYTHON"), "python3"), args...)
}

func duckDBVersion(ctx context.Context) string {
	out, err := python(ctx, "-c", "import duckdb; print(duckdb.__version__)").Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}

// groupLinesSQL groups the lines of each order into lists. It stores the orders in a table, because
// DuckDB skips columns that a query does not need. A list of structs would be slower.
const groupLinesSQL = `SET preserve_insertion_order = false;
CREATE TABLE orders AS
    SELECT InvoiceNo, min(InvoiceDate) AS placed, any_value(CustomerID) AS customer, list(StockCode) AS products,
        list(Quantity) AS quantities, list(UnitPrice) AS prices
    FROM read_csv('%s') GROUP BY InvoiceNo;
SELECT sum(len(products)) FROM orders;`

// groupInDuckDB groups a file of n lines into orders with DuckDB, and returns the CPU time.
func groupInDuckDB(ctx context.Context, path string, n int) (time.Duration, error) {
	lines, cpu, err := runDuckDB(ctx, filepath.Dir(path), "", fmt.Sprintf(groupLinesSQL, filepath.Base(path)))
	if err == nil && lines != int64(n) {
		err = fmt.Errorf("DuckDB found %d lines, not %d", lines, n)
	}
	return cpu, err
}
