package reports

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/deploy/local"
)

// shop has made customers as the history and as the fold have them.
type shop struct {
	today     int32
	calendar  *behavior.Calendar
	customers []*Customer
	records   []behavior.Record
}

// newShop makes customers, of whom each has a usual gap between orders around some days. About one
// in ten never buys.
func newShop(t *testing.T, customers int, gap float64) *shop {
	t.Helper()
	rnd := rand.New(rand.NewPCG(7, uint64(gap)))
	s := &shop{today: 20_800, calendar: behavior.NewCalendar(time.UTC)}
	for i := range customers {
		c := &Customer{ID: fmt.Sprint(1000 + i)}
		var rec behavior.Record
		own := gap * (.3 + 2*rnd.Float64())
		at := float64(s.today) - rnd.Float64()*3*year
		for quits := rnd.IntN(60); at < float64(s.today) && len(c.Orders) < quits; at += rnd.ExpFloat64() * own {
			o := Order{Day: int32(at), Paid: Money(1_0000 + rnd.IntN(100)*100)}
			c.Orders = append(c.Orders, o)
			ev := &behavior.Event{
				ID: uint64(len(c.Orders)), Revision: 1, Kind: behavior.Purchase, Time: int64(at * 86_400_000), Spend: int64(o.Paid),
			}
			rec, _ = behavior.Apply(rec, ev, s.calendar)
		}
		s.customers, s.records = append(s.customers, c), append(s.records, rec)
	}
	return s
}

// query returns a call for a report about the shop.
func (s *shop) query(r *Report, p Parameters) *Query {
	q := &Query{Today: s.today, Currency: "EUR", Parameters: p}
	q.Cube = func(ctx context.Context, name string, more Parameters) (Cube, error) {
		all := maps.Clone(q.Parameters)
		maps.Copy(all, more)
		return r.Cubes[name](ctx, HistoryOf(s.today, s.customers...), all)
	}
	return q
}

// TestRowsListTheirCustomers checks for all reports of this package that the expression of each row
// finds as many customers as the row says.
func TestRowsListTheirCustomers(t *testing.T) {
	for _, gap := range []float64{7, 90} {
		s := newShop(t, local.Size(1000, 3000), gap)
		for _, tt := range []struct {
			report     *Report
			parameters Parameters
		}{
			{rfm, Parameters{}},
			{rfm, Parameters{"by": "cell", "date": behavior.FormatDate(s.today - 400)}},
			{flow, Parameters{}},
			{flow, Parameters{"from": behavior.FormatDate(s.today - 700), "to": behavior.FormatDate(s.today - 100)}},
			{cohorts, Parameters{}},
			{cohorts, Parameters{"date": behavior.FormatDate(s.today - 100), "months": "5"}},
		} {
			table, err := tt.report.Table(t.Context(), s.query(tt.report, tt.parameters))
			require.NoError(t, err)
			require.NotEmpty(t, table.Rows)
			customers, where := table.column(t, "customers"), table.column(t, "where")
			for _, row := range table.Rows {
				text := fmt.Sprint(row[where])
				e, err := expression.Condition(text, nil)
				require.NoError(t, err, text)
				n := int64(0)
				for _, rec := range s.records {
					var f expression.Facts
					f.Load(e.Needs(), &expression.Source{History: behavior.History{Record: rec}, Calendar: s.calendar, At: int64(s.today) * 86_400_000})
					if e.True(&f) {
						n++
					}
				}
				require.Equal(t, row[customers], n, "%s %v", tt.report.Name, row)
			}
		}
	}
}

func (t *Table) column(test *testing.T, name string) int {
	test.Helper()
	for i, c := range t.Columns {
		if c.Name == name {
			return i
		}
	}
	test.Fatalf("no column %s", name)
	return -1
}
