package reports_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestLeaving counts by hand how recomputed flags, and then stored ones, turned out.
func TestLeaving(t *testing.T) {
	flagged := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	s := reportstest.NewShop(t, flagged.AddDate(0, 0, 40))
	for id, days := range map[string][]int{
		"gone": {-49, -46, -43, -40, 29}, "back": {-59, -56, -53, -50, 28}, "active": {-22, -15, -8, -1, 6}, "sudden": {-23, -16, -9, -2},
		"rare": {-40}, "lost": {-90, -80, -70, -60}, "new": {3},
	} {
		for _, day := range days {
			order := fmt.Sprint(id, day)
			s.Publish(&footfallv1.Event{
				EventId: order, CustomerId: id, Time: timestamppb.New(flagged.AddDate(0, 0, day)),
				Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{BasketId: order, Lines: []*footfallv1.Line{{ProductId: "p", Quantity: 1, Amount: "1"}}}},
			})
		}
	}
	s.Flush()
	check := func(note string, want ...string) {
		t.Helper()
		r := s.Report("leaving")
		var got []string
		for _, row := range reportstest.Rows(r) {
			got = append(got, fmt.Sprintf("%v of %v", row["stayed_away"], row["customers"]))
		}
		require.Equal(t, want, got)
		require.Contains(t, r.GetNotes()[0], note)
	}
	check("do not reach back")

	s.PastReturns = value.FitReturns(nil, behavior.NewCalendar(time.UTC).DayOf(flagged), cycle.Default)
	check("recomputed", "1 of 2", "1 of 2", "2 of 4")

	for i, tr := range []struct {
		id, change string
		day        int
	}{{"gone", "entered", -5}, {"gone", "left", 16}, {"active", "entered", -30}, {"active", "left", -22}, {"sudden", "entered", 9}} {
		at, shard := flagged.AddDate(0, 0, tr.day), messages.ShardOf(tr.id, reportstest.Shards)
		_, err := warehouse.Transitions.Write(t.Context(), s.Warehouse, warehouse.File{Log: fmt.Sprint("t", i), Shard: shard}, []warehouse.Transition{
			{Audience: "about_to_leave", CustomerID: tr.id, Change: tr.change, Time: at, AsOf: at},
		})
		require.NoError(t, err)
	}
	check("Chosen on 2026-06-01", "1 of 1", "0 of 1", "2 of 4")
}
