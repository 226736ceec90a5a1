package warehouse

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// TestMergeable adds files of one size to a month, and counts the files and the rewritten rows.
func TestMergeable(t *testing.T) {
	for name, tt := range map[string]struct {
		rows, writes int64
		past         bool
		// maxFiles is the most files at any time. maxRewritten is the most rewritten rows per write.
		maxFiles     int
		maxRewritten int64
	}{
		"an import":                     {rows: 60_000, writes: 6, past: true, maxFiles: 6},
		"large files":                   {rows: 180_000, writes: 20, past: true, maxFiles: 20},
		"a small shard's past":          {rows: 100, writes: 10, past: true, maxFiles: 1, maxRewritten: 1000},
		"a flush a minute for a month":  {rows: 20, writes: 43_200, maxFiles: 24, maxRewritten: 600},
		"a large shop's hourly batches": {rows: 14_000, writes: 720, maxFiles: 40, maxRewritten: 2 * 14_000},
	} {
		t.Run(name, func(t *testing.T) {
			var (
				files     []FileInfo
				rewritten int64
			)
			for range tt.writes {
				files = append(files, FileInfo{Rows: tt.rows})
				if merged := mergeable(files, tt.past); len(merged) > 0 {
					var one FileInfo
					for _, f := range merged {
						one.Rows += f.Rows
					}
					rewritten += one.Rows
					files = slices.Replace(files, 0, len(merged), one)
				}
				require.LessOrEqual(t, len(files), tt.maxFiles)
			}
			require.LessOrEqual(t, rewritten/tt.writes, tt.maxRewritten)
		})
	}
}

// TestImportIsWrittenByMonth writes an import that needs several chunks. A chunk has a few months of
// all shards, not all months of a few shards.
func TestImportIsWrittenByMonth(t *testing.T) {
	const parts, months, ordersPerMonth = 3, 8, eventsPerRead
	log, first := make(shards, parts), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	lines := slices.Repeat([]*footfallv1.Line{{Amount: "1"}}, 12)
	for shard := range log {
		for i := range months * ordersPerMonth {
			log[shard] = append(log[shard], &footfallv1.Event{
				EventId: fmt.Sprint(i), CustomerId: "c", Time: timestamppb.New(first.AddDate(0, i/ordersPerMonth, 0)),
				Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: lines}},
			})
		}
	}
	house, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	g := ownerOf(t, house, log, parts, time.Now)
	g.Memory = 3 << 20
	require.NoError(t, g.writePending(t.Context()))
	var files, rows int64
	for _, f := range g.catalog.list() {
		if f.Table == Orders.Name {
			files, rows = files+1, rows+f.Rows
		}
	}
	require.EqualValues(t, parts*months*ordersPerMonth, rows)
	require.Equal(t, 3, g.number, "chunks")
	require.LessOrEqual(t, files, int64(months+2))
}
