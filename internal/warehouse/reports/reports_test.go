package reports

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// TestLatestOrder checks that a report says if its last days have no orders, as after the import of
// an older export.
func TestLatestOrder(t *testing.T) {
	const today = 20_089 // 2025-01-01
	for _, c := range []struct {
		name, note string
		lastOrder  int32
	}{
		{"cohorts", "The latest order is from 2024-12-22. The days since count as days without sales: choose 2024-12-22 as the last day.", today - 10},
		{"flow", "The latest order is from 2024-12-22. The days since count as days without sales: choose 2024-12-22 as the last day.", today - 10},
		{"value", "The latest order is from 2024-12-22. The days since count as days without sales.", today - 10},
		{"cohorts", "", today - 1 - closedDays},
		{"cohorts", "", 0}, // no order at all
	} {
		report, err := New(Options{}).Make(t.Context(), &footfallv1.GetReportRequest{Name: c.name}, func(context.Context, *footfallv1.GetReportCubeRequest) ([]*footfallv1.ReportCube, error) {
			return []*footfallv1.ReportCube{{Today: today, LastOrder: c.lastOrder}}, nil
		})
		require.NoError(t, err)
		if c.note == "" {
			require.NotContains(t, strings.Join(report.GetNotes(), "\n"), "The latest order")
			continue
		}
		require.Contains(t, report.GetNotes(), c.note)
	}
}
