package warehouse

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
)

// TestMerge merges files and drops some of their rows.
func TestMerge(t *testing.T) {
	w, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	column, _ := layouts[Events.Name].schema.Lookup("log_offset")
	at := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 2))
		var (
			all  []File
			want []string
		)
		offset := 0
		for part := range 2 + random.IntN(5) {
			var rows []Event
			for range 1 + random.IntN(100) {
				offset++
				rows = append(rows, Event{CustomerID: fmt.Sprint("c", random.IntN(30)), EventID: fmt.Sprint("event", offset), Time: at, Written: at, LogOffset: int64(offset)})
				if offset%3 > 0 {
					want = append(want, rows[len(rows)-1].EventID)
				}
			}
			files, err := Events.Write(t.Context(), w, File{Log: "a1", Epoch: seed, Number: part, Next: 1}, rows)
			require.NoError(t, err)
			all = append(all, files...)
		}
		body, n, err := w.merge(t.Context(), all, func(row parquet.Row) bool { return row[column.ColumnIndex].Int64()%3 == 0 }, t.Context().Err)
		require.NoError(t, err)
		require.EqualValues(t, len(want), n)
		f := File{Table: "events", Month: "2026-12", Log: "a1", Epoch: seed, Number: 99}
		require.NoError(t, w.files.write(t.Context(), f.Path(), body))
		var have []string
		require.NoError(t, Read(t.Context(), w, f, nil, func(some []Event) error {
			for _, r := range some {
				have = append(have, r.EventID)
			}
			return nil
		}))
		slices.Sort(want)
		slices.Sort(have)
		require.Equal(t, want, have, "seed %d", seed)
	}
}
