package orders

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/internal/datasets/tables"
)

// writeLines writes order lines as the export of UCI Online Retail has them.
func writeLines(tb testing.TB, lines int) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "orders.csv")
	f, err := os.Create(path)
	require.NoError(tb, err)
	w := bufio.NewWriter(f)
	r := rand.New(rand.NewPCG(1, 1))
	fmt.Fprintln(w, "InvoiceNo,StockCode,Description,Quantity,InvoiceDate,UnitPrice,CustomerID,Country")
	at := time.Date(2025, 1, 1, 8, 0, 0, 0, time.UTC)
	for n, order := 0, 500_000; n < lines; order++ {
		customer := 10_000 + r.IntN(100_000)
		at = at.Add(time.Minute)
		for range min(1+r.IntN(40), lines-n) {
			fmt.Fprintf(w, "%d,%d,WHITE HANGING HEART T-LIGHT HOLDER,%d,%s,%d.%02d,%d,United Kingdom\n", order, 10_000+r.IntN(4_000), 1+r.IntN(12),
				at.Format("1/2/2006 15:04"), r.IntN(20), r.IntN(100), customer)
			n++
		}
	}
	require.NoError(tb, w.Flush())
	require.NoError(tb, f.Close())
	return path
}

func BenchmarkConvert(b *testing.B) {
	const lines = 1_000_000
	table, err := tables.Open(b.Context(), []string{writeLines(b, lines)}, tables.Options{})
	require.NoError(b, err)
	sample, err := table.Sample(b.Context(), SampleRows)
	require.NoError(b, err)
	m := Propose(table, sample)
	for b.Loop() {
		h, err := Convert(b.Context(), table, m, Options{Location: time.UTC, Currency: "GBP", Now: now, Dir: b.TempDir()})
		require.NoError(b, err)
		require.NoError(b, h.Close())
	}
	b.ReportMetric(float64(b.N)*lines/b.Elapsed().Seconds(), "lines/s")
}
