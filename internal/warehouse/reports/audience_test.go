package reports_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/internal/warehouse"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
)

// TestAudienceHistory counts members by hand. A repeated entry counts once.
func TestAudienceHistory(t *testing.T) {
	first := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	s := reportstest.NewShop(t, first.AddDate(0, 0, 3))
	for i, tr := range []struct {
		audience, id, change string
		day                  int
	}{
		{"vip", "ann", "entered", 0},
		{"vip", "bob", "entered", 0},
		{"other", "ann", "entered", 1},
		{"vip", "ann", "entered", 2},
		{"vip", "cem", "entered", 2},
		{"vip", "cem", "left", 2},
		{"vip", "bob", "left", 2},
	} {
		at := first.AddDate(0, 0, tr.day)
		file := warehouse.File{Log: fmt.Sprint("t", i), Shard: messages.ShardOf(tr.id, reportstest.Shards)}
		_, err := warehouse.Transitions.Write(t.Context(), s.Warehouse, file, []warehouse.Transition{
			{Audience: tr.audience, CustomerID: tr.id, Change: tr.change, Time: at, AsOf: at, Sequence: int64(i)},
		})
		require.NoError(t, err)
	}
	var got []string
	for _, row := range reportstest.Rows(s.Report("audience", "audience", "vip", "from", "2026-06-02")) {
		got = append(got, fmt.Sprintf("%v: %v +%v -%v", row["day"], row["members"], row["entered"], row["left"]))
	}
	require.Equal(t, []string{"2026-06-02: 2 +0 -0", "2026-06-03: 1 +1 -2", "2026-06-04: 1 +0 -0"}, got)
	require.Contains(t, s.Report("audience").GetNotes()[0], "Nobody has entered")
}
