package warehouse

import (
	"bytes"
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
		drop := &filter{drops: func(row parquet.Row) bool { return row[column.ColumnIndex].Int64()%3 == 0 }}
		merged, err := w.merge(t.Context(), all, drop, t.Context().Err)
		require.NoError(t, err)
		require.EqualValues(t, len(want), merged.rows)
		f := File{Table: "events", Month: "2026-12", Log: "a1", Epoch: seed, Number: 99}
		require.NoError(t, w.files.write(t.Context(), f.Path(), merged.body))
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

// TestMergeCopies merges two large files and two small ones, and erases a customer of the second.
// The bytes of the first one are copied, and every customer can still be looked up.
// It needs copiedFilter: parquet-go v0.32.0 encodes a row group again if a dictionary column with
// repeated values has a Bloom filter (findings/parquet-go-bloom-filter-prevents-copying.sh).
func TestMergeCopies(t *testing.T) {
	w, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	at := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	var all []File
	want := map[string][]Event{}
	for part, n := range []int{minCopiedRows, minCopiedRows + 10, 20, 30} {
		var rows []Event
		for i := range n {
			row := Event{CustomerID: fmt.Sprint("c", i%50), EventID: fmt.Sprint(part, "-", i), Time: at, Written: at, LogOffset: int64(part<<16 + i)}
			if part == 1 && i < 10 {
				row.CustomerID = "erased"
			} else {
				want[row.CustomerID] = append(want[row.CustomerID], row)
			}
			rows = append(rows, row)
		}
		files, err := Events.Write(t.Context(), w, File{Log: "a1", Number: part}, rows)
		require.NoError(t, err)
		all = append(all, files...)
	}
	merged, err := w.merge(t.Context(), all, dropErased([]Erasure{{Customer: "erased", Offset: 1 << 20}}, Events.Name, true), t.Context().Err)
	require.NoError(t, err)
	require.EqualValues(t, 2*minCopiedRows+50, merged.rows)
	require.EqualValues(t, minCopiedRows, merged.copied)

	// parquet-go silently encodes a group again if it cannot copy it. It would then choose another
	// size of pages for this one.
	var paged bytes.Buffer
	to := parquet.NewGenericWriter[Event](&paged, layouts[Events.Name].writerOptions(0)...)
	for range 20 {
		_, err = to.Write(want["c1"])
		require.NoError(t, err)
	}
	require.NoError(t, to.Close())
	source, err := parquet.OpenFile(bytes.NewReader(paged.Bytes()), int64(paged.Len()))
	require.NoError(t, err)
	copied, err := layouts[Events.Name].concatenate(source.RowGroups(), t.Context().Err)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(copied, paged.Bytes()[:4+source.Metadata().RowGroups[0].TotalCompressedSize]))

	f := File{Table: Events.Name, Month: "2026-12", Log: "a1", Number: 99}
	require.NoError(t, w.files.write(t.Context(), f.Path(), merged.body))
	for _, id := range []string{"c0", "c7", "c49", "erased"} {
		var have []Event
		require.NoError(t, Read(t.Context(), w, f, []string{id}, func(rows []Event) error {
			have = append(have, rows...)
			return nil
		}))
		slices.SortFunc(have, func(a, b Event) int { return Events.compare(&a, &b) })
		require.Equal(t, want[id], have, id)
	}
}

// TestEraseAfterMerge erases customers from a merged file, whose copied row groups have several
// pages of long IDs. Unlike the other tables, visible_ids has no dictionary for its Bloom filter.
func TestEraseAfterMerge(t *testing.T) {
	testEraseAfterMerge(t, VisibleIDs, func(id string) VisibleID { return VisibleID{CustomerID: id} })
	testEraseAfterMerge(t, Withdrawals, func(id string) Withdrawal { return Withdrawal{CustomerID: id} })
}

func testEraseAfterMerge[R any](t *testing.T, table Table[R], rowOf func(id string) R) {
	t.Helper()
	w, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	id := func(part, i int) string { return fmt.Sprintf("guest:a-long-common-prefix-%06d-%d", i, part) }
	var (
		files    []File
		erasures []Erasure
		total    int
	)
	for part, n := range []int{rowsPerGroup + 100, 5 * minCopiedRows, 20} {
		rows := make([]R, n)
		for i := range rows {
			rows[i] = rowOf(id(part, i))
		}
		written, err := table.Write(t.Context(), w, File{Log: "a1", Number: part}, rows)
		require.NoError(t, err)
		files, total = append(files, written...), total+n
		for _, i := range []int{0, n / 2, n - 1} {
			erasures = append(erasures, Erasure{Customer: id(part, i), Offset: 1})
		}
	}
	merge := func(drop *filter) int64 {
		merged, err := w.merge(t.Context(), files, drop, t.Context().Err)
		require.NoError(t, err)
		files = files[:1]
		files[0].Epoch++
		require.NoError(t, w.files.write(t.Context(), files[0].Path(), merged.body))
		return merged.rows
	}
	has := func(e ...Erasure) bool {
		found, err := w.has(t.Context(), files[0], dropErased(e, table.Name, true))
		require.NoError(t, err)
		return found
	}
	require.EqualValues(t, total, merge(nil))
	for _, e := range erasures {
		require.True(t, has(e), "%s: %s", table.Name, e.Customer)
	}
	require.EqualValues(t, total-len(erasures), merge(dropErased(erasures, table.Name, true)))
	require.False(t, has(erasures...))
	require.True(t, has(Erasure{Customer: id(1, 1)}))
}
