package reports_test

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/behavior/value"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
)

// TestValue compares the report with the forecasts for the customers' records.
func TestValue(t *testing.T) {
	s := reportstest.RandomShop(t, 2, 300)
	none := s.Report("value")
	require.Empty(t, none.GetRows())
	require.Contains(t, none.GetNotes()[0], fmt.Sprint(value.MinRepeatBuyers, " customers"))

	s.Value = &value.Model{R: .5, Alpha: 6, A: .8, B: 3, P: 4, Q: 4, V: 20}
	today, histories := behavior.NewCalendar(s.Now.Location()).Day(s.Now.UnixMilli()), s.Histories()
	standings := standingsOn(s.Orders(), today)
	rows := reportstest.Rows(s.Report("value"))
	require.Len(t, rows, 6)
	below, counted, shares := math.Inf(1), 0, 0.
	for i, row := range rows {
		from, err := strconv.ParseFloat(row["from"].(string), 64)
		require.NoError(t, err)
		require.Regexp(t, `^\d\d?0*\.00$`, row["from"], "two digits")
		var customers, spend, lastYear int64
		var orders, justAbove float64
		for id, h := range histories {
			l := h.Record.Lifetime()
			b, ok := value.BuyerOf(&l, today)
			if !ok || strings.HasPrefix(id, messages.GuestPrefix) || h.Record.Shared() {
				continue
			}
			f := s.Value.Forecast(b, value.Year)
			if f.Revenue >= from && f.Revenue < below {
				if known := h.Record.KnownAs(); known != "" {
					id = known
				}
				customers, orders, lastYear = customers+1, orders+f.Orders, lastYear+standings[id].spend
				spend += 100 * int64(math.Round(100*f.Revenue))
			}
			if step := math.Pow10(max(0, len(fmt.Sprint(from))-2)); f.Revenue >= from+step {
				justAbove++
			}
		}
		require.Equal(t, []any{float64(customers), messages.FormatMoney(spend), messages.FormatMoney(lastYear)}, []any{row["customers"], row["spend"], row["last_year"]})
		require.InDelta(t, orders, row["orders"], .55)
		require.EqualValues(t, customers, s.Count(row["where"].(string)), row["where"])
		below, counted, shares = from, counted+int(customers), shares+row["spend_share"].(float64)
		// The row ends with the first round amount that reaches its share of the customers.
		wanted := []float64{.01, .05, .1, .2, .5, 1}[i] * float64(len(standings))
		require.GreaterOrEqual(t, float64(counted), wanted)
		require.Less(t, justAbove, wanted)
	}
	require.Len(t, standings, counted)
	require.InDelta(t, 1, shares, 1e-9)
	require.Regexp(t, `^expected_spend >= \d+$`, rows[0]["where"])
	require.Regexp(t, `^purchases > 0 && expected_spend < \d+$`, rows[5]["where"])
}
