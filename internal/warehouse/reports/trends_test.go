package reports_test

import (
	"cmp"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// trend has the sums of a row in the three periods: now, before and a year ago.
type trend struct {
	label     string
	spend     [3]int64
	orders    [3]map[*itemOrder]bool
	customers [3]map[string]int64
}

func (r *trend) add(period int, o *itemOrder, amount int64) {
	if r.orders[period] == nil {
		r.orders[period], r.customers[period] = map[*itemOrder]bool{}, map[string]int64{}
	}
	r.spend[period] += amount
	if r.orders[period][o] = true; o.IsCustomer {
		r.customers[period][o.Customer] += amount
	}
}

func (r *trend) change() int64 { return r.spend[0] - r.spend[1] }

// causes returns the cells for the customers who stopped, or else for the ones who started.
func (r *trend) causes() (customers, spend any) {
	with, without, sign := r.customers[0], r.customers[1], int64(1)
	if r.change() < 0 {
		with, without, sign = without, with, -1
	}
	n, sum := 0., int64(0)
	for customer, amount := range with {
		if _, also := without[customer]; !also {
			n, sum = n+1, sum+amount
		}
	}
	if n == 0 || r.label == "all" {
		return nil, nil
	}
	return n, messages.FormatMoney(sign * sum)
}

// checkTrends compares the report trends with a plain loop over the line items. The shop needs
// orders in the first week of each period.
func (s *itemShop) checkTrends(t *testing.T, parameters ...string) {
	r := s.checked(t, "trends", parameters...)
	by, date := r.GetParameters()["by"], dayParameter(t, r, "date")
	all, rows := &trend{label: "all"}, map[string]*trend{}
	row := func(key, label string) *trend {
		rows[key] = cmp.Or(rows[key], &trend{label: label})
		return rows[key]
	}
	for period, last := range []int32{date, date - 28, dayParameter(t, r, "year_ago")} {
		for i := range s.orders {
			o := &s.orders[i]
			if o.Day > last || o.Day <= last-28 {
				continue
			}
			all.add(period, o, 0)
			for _, l := range o.lines {
				all.add(period, o, l.Amount-l.Repaid)
				row("="+l.item(r), cmp.Or(l.item(r), "no "+by)).add(period, o, l.Amount-l.Repaid)
			}
		}
	}
	size := func(key string) int64 { return max(rows[key].change(), -rows[key].change()) }
	keys := slices.SortedFunc(maps.Keys(rows), func(a, b string) int { return cmp.Or(cmp.Compare(size(b), size(a)), strings.Compare(a, b)) })
	rows["all"] = all
	got := reportstest.Rows(r)
	require.Len(t, got, 1+min(len(keys), intParameter(t, r, "rows")))
	for i, key := range append([]string{"all"}, keys...)[:len(got)] {
		w, g := rows[key], got[i]
		causes, causesSpend := w.causes()
		require.Equal(t, []any{
			w.label, messages.FormatMoney(w.spend[0]), messages.FormatMoney(w.change()), messages.FormatMoney(w.spend[0] - w.spend[2]),
			float64(len(w.orders[0])), float64(len(w.orders[0]) - len(w.orders[1])),
			float64(len(w.customers[0])), float64(len(w.customers[0]) - len(w.customers[1])), causes, causesSpend,
		}, []any{
			cmp.Or(g[by], g["product_name"]), g["spend"], g["spend_change"], g["spend_change_year"],
			g["orders"], g["orders_change"], g["customers"], g["customers_change"], g["causes"], g["causes_spend"],
		}, parameters)
	}
}

// TestTrendRows checks the table: order of the rows, what is new, gone or missing, and who caused a
// change.
func TestTrendRows(t *testing.T) {
	s := newBasketShop(t, time.Date(2024, 10, 5, 12, 0, 0, 0, time.UTC))
	line := func(department, product, amount string) *footfallv1.Line {
		return &footfallv1.Line{Department: department, ProductId: product, Amount: amount}
	}
	// Kim stops buying milk, Lee begins with bread, and tea has gone.
	s.order("kim", 30, line("DAIRY", "milk", "90"))
	s.order("kim", 3, line("BAKERY", "bread", "10"))
	s.order("lee", 29, line("DAIRY", "milk", "20"))
	s.order("lee", 4, line("DAIRY", "milk", "25"), line("BAKERY", "bread", "30"))
	s.order("lee", 50, line("TEA", "tea", "1"))
	old := s.order("lee", 364, line("BAKERY", "bread", "7"))
	s.Publish(&footfallv1.Event{
		CustomerId: "lee", EventId: "refund", Time: timestamppb.New(s.Now), Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: old, Amount: "0.50"}},
	})
	s.Flush()

	r := s.Report("trends")
	columns := []string{"department", "spend", "spend_change", "orders", "orders_change", "customers", "customers_change", "status", "causes", "causes_spend", "where"}
	require.ElementsMatch(t, columns, slices.Collect(maps.Keys(r.GetRows()[0].GetFields())), "last year has no column")
	const now, before = `.between("2024-09-07", "2024-10-04").days()`, `.between("2024-08-10", "2024-09-06").days()`
	rule := func(orders, with, without string) string {
		return orders + with + " > 0 && " + orders + without + " == 0"
	}
	require.Equal(t, [][]any{
		{"all", "65.00", "-46.00", 2., -1., 2., 0., nil, nil, nil, nil},
		{"DAIRY", "25.00", "-85.00", 1., -1., 1., -1., nil, 1., "-90.00", rule(`orders.department("DAIRY")`, before, now)},
		{"BAKERY", "40.00", "40.00", 2., 2., 2., 2., "back", 2., "40.00", rule(`orders.department("BAKERY")`, now, before)},
		{"TEA", "0.00", "-1.00", 0., -1., 0., -1., "gone", 1., "-1.00", rule(`orders.department("TEA")`, before, now)},
	}, cellsOf(r, columns...))
	require.Equal(t, []string{
		"2024-09-07 to 2024-10-04, compared with the four weeks before.", "The history begins too late to compare with 2023-09-09 to 2023-10-06.",
		"There are no orders from 2024-09-07 to 2024-09-27.", "There are no orders from 2024-08-17 to 2024-08-30.",
	}, r.GetNotes())
	require.Subset(t, exportedCells(t, r), map[string]float64{"/trends/all/spend": 65, "/trends/DAIRY/spend_change": -85})

	// A guest counts in spend and orders, but is no customer.
	s.order("guest:1", 2, line("FRIDGE", "milk", "5"))
	s.Flush()
	require.Equal(t, [][]any{
		{nil, "all", nil, "70.00", "-41.00", 3., 0., 2., 0., nil, nil, nil, nil},
		{"milk", "milk", "DAIRY", "30.00", "-80.00", 2., 0., 1., -1., nil, 1., "-90.00", rule(`orders.product("milk")`, before, now)},
	}, cellsOf(s.Report("trends", "by", "product", "rows", "1"), append([]string{"product", "product_name"}, columns...)...))
}

func TestHolidays(t *testing.T) {
	s := newBasketShop(t, time.Date(2026, 4, 13, 12, 0, 0, 0, time.UTC))
	s.buy("kim", 364+27, "tea")
	s.Flush()
	require.Contains(t, s.Report("trends").GetNotes(),
		"Easter Sunday (2026-04-05) is in these four weeks, but not in the same weeks of last year. Set year_ago to compare other weeks.")
	notes := strings.Join(s.Report("trends", "date", "2025-11-30", "year_ago", "2025-04-13").GetNotes(), " ")
	require.Contains(t, notes, "Black Friday (2025-11-28) is in these four weeks")
	require.NotContains(t, notes, "Easter")
}

// TestHolidayDates reads the view holidays of the report's file for many years.
func TestHolidayDates(t *testing.T) {
	text, err := os.ReadFile("sql/trends.sql")
	require.NoError(t, err)
	s := reportstest.NewShop(t, newYear, withFile(t, `/*
parameters: [{name: year_ago, type: date}, {name: date, type: date}]
columns: [{name: day, type: date}]
*/
`+regexp.MustCompile(`(?s)CREATE VIEW holidays .*?;\n`).FindString(string(text))+`CREATE TABLE report_rows AS SELECT day FROM holidays;`))
	days := slices.Concat(cellsOf(s.Report("mine", "year_ago", "1981-06-01", "date", "2038-06-01"), "day")...)
	require.Subset(t, days, []any{"1981-04-19", "2000-04-23", "2008-03-23", "2025-04-20", "2026-04-05", "2038-04-25"}, "Easter")
	require.Subset(t, days, []any{"2018-11-23", "2024-11-29", "2026-11-27"}, "Black Friday")
}
