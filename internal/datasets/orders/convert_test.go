package orders

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/internal/datasets/tables"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

var now = time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)

func open(t *testing.T, paths ...string) (*tables.Table, []tables.Row) {
	t.Helper()
	table, err := tables.Open(t.Context(), paths, tables.Options{Layouts: Layouts(nil)})
	require.NoError(t, err)
	sample, err := table.Sample(t.Context(), SampleRows)
	require.NoError(t, err)
	return table, sample
}

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "orders.csv")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// convert converts files with the proposed mapping.
func convert(t *testing.T, currency string, paths ...string) (*Mapping, *History) {
	t.Helper()
	table, sample := open(t, paths...)
	m := Propose(table, sample)
	return m, convertWith(t, table, m, currency)
}

func convertWith(t *testing.T, table *tables.Table, m *Mapping, currency string) *History {
	t.Helper()
	h, err := Convert(t.Context(), table, m, Options{Location: time.UTC, Currency: currency, Now: now, Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Close()) })
	return h
}

// shop folds events into customers, as a node does.
type shop map[string]behavior.Record

func (s shop) add(t *testing.T, h *History) (outcomes map[string]int) {
	t.Helper()
	outcomes = map[string]int{}
	cal := behavior.NewCalendar(time.UTC)
	for ev, err := range h.Events(t.Context(), 0) {
		require.NoError(t, err)
		var flat behavior.Event
		require.NoError(t, behavior.Flatten(ev, &flat))
		r, outcome := behavior.Apply(s[ev.CustomerId], &flat, cal)
		s[strings.Clone(ev.CustomerId)] = r
		outcomes[outcome.String()]++
	}
	return outcomes
}

// customers describes everybody in a line each.
func (s shop) customers() []string {
	var all []string
	for _, id := range slices.Sorted(maps.Keys(s)) {
		l := s[id].Lifetime()
		days := ""
		if l.ShoppingDays > 0 {
			days = " from " + behavior.FormatDate(l.FirstShoppingDay) + " to " + behavior.FormatDate(l.LastShoppingDay)
		}
		all = append(all, fmt.Sprintf("%s: %d purchases, %d refunds, spent %s, repaid %s, saved %s%s", id, l.Purchases, l.Refunds,
			messages.FormatMoney(l.Spend), messages.FormatMoney(l.Refunded), messages.FormatMoney(l.Discount), days))
	}
	return all
}

func months(h *History) []string {
	var all []string
	for _, m := range h.Months {
		var noCustomer int64
		for _, s := range m.Skipped {
			if s.Reason == "the order has no customer" {
				noCustomer = s.Revenue - s.Refunded
			}
		}
		all = append(all, fmt.Sprintf("%s: %d orders, %s, refunded %s, without customer %s", m.Month, m.Orders, messages.FormatMoney(m.Revenue),
			messages.FormatMoney(m.Refunded), messages.FormatMoney(noCustomer)))
	}
	return all
}

func skipped(h *History) []string {
	var all []string
	for _, s := range h.Skipped {
		all = append(all, fmt.Sprintf("%d %s (line %d, invalid %t)", s.Rows, s.Reason, s.Line, s.Invalid))
	}
	return all
}

// A refund row that names a product reduces only that product, in each way that it finds its order.
func TestReturnedProducts(t *testing.T) {
	path := write(t, `order_id,customer_id,order_date,sku,quantity,unit_price,credits
1,same number,2024-03-01 10:00:00,hat,2,10.00,
1,same number,2024-03-01 10:00:00,scarf,1,30.00,
1,same number,2024-03-11 10:00:00,hat,-2,10.00,
2,credit note,2024-03-01 10:00:00,hat,2,10.00,
2,credit note,2024-03-01 10:00:00,scarf,1,30.00,
3,credit note,2024-03-11 10:00:00,hat,-2,10.00,
4,names order,2024-03-01 10:00:00,hat,2,10.00,
4,names order,2024-03-01 10:00:00,scarf,1,30.00,
5,names order,2024-03-11 10:00:00,hat,-2,10.00,4
`)
	table, sample := open(t, path)
	m := Propose(table, sample)
	m.Columns.RefundOf = []string{"credits"}
	s := shop{}
	s.add(t, convertWith(t, table, m, "USD"))
	require.Len(t, s, 3)
	for id, record := range s {
		orders := behavior.History{Record: record}.Orders(nil)
		require.Len(t, orders, 1, id)
		lines := orders[0].Lines(nil)
		require.Equal(t, "20.00", messages.FormatMoney(lines[0].Repaid), id)
		require.Zero(t, lines[0].Units(), id)
		require.Zero(t, lines[1].Repaid, id)
	}
}

func TestShopify(t *testing.T) {
	m, h := convert(t, "EUR", "testdata/shopify.csv")
	require.Equal(t, "shopify", m.Name)
	s := shop{}
	s.add(t, h)
	require.Equal(t, []string{
		"+491701234567: 1 purchases, 0 refunds, spent 12.00, repaid 0.00, saved 0.00 from 2026-04-01 to 2026-04-01",
		"ann@example.com: 1 purchases, 0 refunds, spent 49.90, repaid 0.00, saved 5.00 from 2026-03-02 to 2026-03-02",
		"bob@example.com: 1 purchases, 1 refunds, spent 40.00, repaid 20.00, saved 0.00 from 2026-03-05 to 2026-03-05",
	}, s.customers())
	require.Equal(t, []string{
		"2026-03: 2 orders, 109.90, refunded 20.00, without customer 0.00",
		"2026-04: 1 orders, 12.00, refunded 0.00, without customer 8.00",
	}, months(h))
	require.Equal(t, []string{"2 Financial Status is pending or expired (line 8, invalid false)", "1 the order has no customer (line 7, invalid false)"}, skipped(h))
	require.EqualValues(t, 1, h.Cancelled)
}

func TestWooCommerce(t *testing.T) {
	m, h := convert(t, "EUR", "testdata/woocommerce.csv")
	require.Equal(t, "woocommerce", m.Name)
	s := shop{}
	s.add(t, h)
	require.Equal(t, []string{
		"ann@example.com: 1 purchases, 0 refunds, spent 65.45, repaid 0.00, saved 0.00 from 2026-03-02 to 2026-03-02",
		"bob@example.com: 1 purchases, 1 refunds, spent 11.90, repaid 11.90, saved 5.00 from 2026-03-09 to 2026-03-09",
	}, s.customers())
	require.Equal(t, []string{"2026-03: 2 orders, 89.25, refunded 11.90, without customer 0.00"}, months(h))
	require.Equal(t, []string{"1 status is pending, on-hold or checkout-draft (line 6, invalid false)"}, skipped(h))
}

func TestUCIOnlineRetail(t *testing.T) {
	m, h := convert(t, "GBP", "testdata/uci.csv")
	require.Equal(t, "uci-online-retail", m.Name)
	require.Equal(t, MonthFirst, m.Dates)
	s := shop{}
	s.add(t, h)
	require.Equal(t, []string{
		"20001: 2 purchases, 1 refunds, spent 41.50, repaid 1.50, saved 0.00 from 2010-12-01 to 2011-01-08",
		"20002: 1 purchases, 1 refunds, spent 15.00, repaid 10.00, saved 0.00 from 2010-12-13 to 2010-12-13",
		"20003: 0 purchases, 1 refunds, spent 0.00, repaid 8.00, saved 0.00",
	}, s.customers())
	require.Equal(t, []string{
		"2010-12: 2 orders, 63.00, refunded 10.00, without customer 0.00",
		"2011-01: 2 orders, 13.00, refunded 9.50, without customer 12.00",
	}, months(h))
	require.Equal(t, []string{"2 the order has no customer (line 7, invalid false)", "1 StockCode is AMAZONFEE, BANK CHARGES, CRUK or one of 4 others (line 11, invalid false)"}, skipped(h))
}

func TestGA4(t *testing.T) {
	text, err := os.ReadFile("testdata/ga4.json")
	require.NoError(t, err)
	views := bytes.Repeat(append(bytes.SplitN(text, []byte{'\n'}, 2)[0], '\n'), 300)
	for name, files := range map[string][]string{
		"JSON":                        {"testdata/ga4.json"},
		"Parquet":                     {write(t, ga4Parquet(t, text))},
		"intraday and daily tables":   {write(t, string(text)), "testdata/ga4.json"},
		"orders after a day of views": {write(t, string(views)+string(text))},
	} {
		t.Run(name, func(t *testing.T) {
			m, h := convert(t, "EUR", files...)
			require.Equal(t, "ga4", m.Name)
			s := shop{}
			s.add(t, h)
			require.Equal(t, []string{
				"ann@example.com: 1 purchases, 0 refunds, spent 55.00, repaid 0.00, saved 0.00 from 2026-03-02 to 2026-03-02",
				"bob: 1 purchases, 1 refunds, spent 27.50, repaid 30.00, saved 0.00 from 2026-03-19 to 2026-03-19",
				"cem: 2 purchases, 1 refunds, spent 19.80, repaid 12.50, saved 0.00 from 2026-04-01 to 2026-04-01",
				"guest:1203944.1772445000: 0 purchases, 0 refunds, spent 0.00, repaid 0.00, saved 0.00",
				"guest:998877.1770000000: 1 purchases, 0 refunds, spent 30.00, repaid 0.00, saved 0.00 from 2026-03-05 to 2026-03-05",
			}, s.customers())
			require.Equal(t, []string{"2026-03: 4 orders, 155.00, refunded 42.50, without customer 0.00", "2026-04: 2 orders, 19.80, refunded 0.00, without customer 12.50"}, months(h))
			if name == "JSON" {
				require.Equal(t, []string{
					"2 event_name has another value (line 1, invalid false)", "2 the row repeats an order (line 4, invalid false)", "1 the order has no customer (line 12, invalid false)",
					"1 the order is in CHF, but the cluster counts EUR (line 13, invalid false)",
				}, skipped(h))
			}
			var joined []string
			for ev, err := range h.Events(t.Context(), 0) {
				require.NoError(t, err)
				if i := ev.GetIdentify(); i != nil {
					joined = append(joined, ev.CustomerId+" is "+i.KnownAs)
				}
			}
			require.Equal(t, []string{"guest:1203944.1772445000 is ann@example.com", "guest:998877.1770000000 is bob"}, joined)
		})
	}
}

// Of a whole order that two exports have, the later export counts, and its lines are not added up.
func TestOverlappingExports(t *testing.T) {
	const order = `{"order_id":1,"created_at":"2026-03-02T10:00:00Z","email":"ann@example.com","items":[{"sku":"A","quantity":2,"price":10},{"sku":"B","quantity":1,"price":%d}]}` + "\n"
	_, h := convert(t, "EUR", write(t, fmt.Sprintf(order, 5)), write(t, fmt.Sprintf(order, 7)))
	s := shop{}
	s.add(t, h)
	require.Equal(t, []string{"ann@example.com: 1 purchases, 0 refunds, spent 27.00, repaid 0.00, saved 0.00 from 2026-03-02 to 2026-03-02"}, s.customers())
	require.Equal(t, []string{"2 the row repeats an order (line 1, invalid false)"}, skipped(h))
}

// Google Analytics and the tracker of a shop report the same orders. They count once, whichever
// comes first.
func TestGA4AndTracker(t *testing.T) {
	reported, err := messages.DecodeEvents(messages.JSONRecord, []byte(`{"event_id":"1003","customer_id":"bob","time":"2026-03-19T20:15:02Z","purchase":{"lines":[`+
		`{"product_id":"P-7","quantity":1,"amount":"30.00"},{"product_id":"T-1","quantity":2,"amount":"25.00"},{"product_id":"gift","quantity":1,"amount":"2.50"}]}}`))
	require.NoError(t, err)
	_, h := convert(t, "EUR", "testdata/ga4.json")
	imported, before, after := shop{}, shop{}, shop{}
	imported.add(t, h)
	live := func(s shop) {
		var flat behavior.Event
		require.NoError(t, behavior.Flatten(reported[0].Event, &flat))
		s["bob"], _ = behavior.Apply(s["bob"], &flat, behavior.NewCalendar(time.UTC))
	}
	live(before)
	before.add(t, h)
	after.add(t, h)
	live(after)
	require.Equal(t, imported.customers(), before.customers())
	require.Equal(t, imported.customers(), after.customers())
}

// An order is the same wherever its lines stand.
func TestShuffledLines(t *testing.T) {
	for _, name := range []string{"shopify", "woocommerce", "uci"} {
		text, err := os.ReadFile("testdata/" + name + ".csv")
		require.NoError(t, err)
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		_, h := convert(t, "", "testdata/"+name+".csv")
		want, wantMonths := shop{}, months(h)
		want.add(t, h)
		r := rand.New(rand.NewPCG(1, 2))
		for range 10 {
			rows := slices.Clone(lines[1:])
			r.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
			_, h := convert(t, "", write(t, strings.Join(append(lines[:1:1], rows...), "\n")+"\n"))
			have := shop{}
			have.add(t, h)
			require.Equal(t, want.customers(), have.customers(), name)
			require.Equal(t, wantMonths, months(h))
			// A record has the lines in the order of the file, so only the fold can compare the events.
			require.Equal(t, map[string]int{"repeated": int(h.Total())}, want.add(t, h), name)
		}
	}
}

// Events and examples keep their texts, although the converter uses the memory of their lines
// again.
func TestTextsStay(t *testing.T) {
	const orders = 5000
	var rows []string
	for order := range orders {
		for i := range 1 + order%3 {
			rows = append(rows, fmt.Sprintf("%d,customer %d,2026-03-%02d 10:%02d,tea %d-%d,shelf %d,%d.%02d\n", order, order/2, 1+order%28, order%60, order, i, order, order, i))
		}
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
	_, h := convert(t, "EUR", write(t, "order,customer,date,product,department,amount\n"+strings.Join(rows, "")))
	check := func(ev *footfallv1.Event) {
		order, err := strconv.Atoi(ev.EventId)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("customer %d", order/2), ev.CustomerId)
		require.Len(t, ev.GetPurchase().Lines, 1+order%3)
		for _, line := range ev.GetPurchase().Lines {
			var i int
			_, err := fmt.Sscanf(line.ProductId, fmt.Sprintf("tea %d-%%d", order), &i)
			require.NoError(t, err, line.ProductId)
			require.Equal(t, fmt.Sprintf("shelf %d", order), line.Department)
			require.Equal(t, fmt.Sprintf("%d.%02d", order, i), line.Amount)
		}
	}
	var events []*footfallv1.Event
	for ev, err := range h.Events(t.Context(), 0) {
		require.NoError(t, err)
		events = append(events, ev)
	}
	require.Len(t, events, orders)
	require.Len(t, h.Examples, maxExamples)
	for _, ev := range events {
		check(ev)
	}
	for _, e := range h.Examples {
		check(e.Event)
	}
}

// Importing an export twice, and then a longer one in which orders have changed, is the same as
// importing only the longer one.
func TestLongerExport(t *testing.T) {
	before := `order_id;customer;date;product;quantity;price;status
1;ann;02.03.2026 10:00;tea;2;10,00;paid
2;bob;03.03.2026 10:00;tea;1;10,00;paid
3;bob;14.03.2026 10:00;pot;1;30,00;paid
`
	after := `order_id;customer;date;product;quantity;price;status
1;ann;02.03.2026 10:00;tea;2;10,00;paid
1;ann;02.03.2026 10:00;cup;1;1.005,50;paid
2;bob;03.03.2026 10:00;tea;1;10,00;cancelled
3;bob;14.03.2026 10:00;pot;1;30,00;paid
3;bob;20.03.2026 10:00;pot;1;-30,00;paid
4;cem;21.03.2026 10:00;pot;1;30,00;paid
`
	_, short := convert(t, "EUR", write(t, before))
	_, long := convert(t, "EUR", write(t, after))
	twice, once := shop{}, shop{}
	require.Equal(t, map[string]int{"applied": 3}, twice.add(t, short))
	require.Equal(t, map[string]int{"repeated": 3}, twice.add(t, short))
	require.Equal(t, map[string]int{"corrected": 1, "applied": 3, "repeated": 1}, twice.add(t, long))
	once.add(t, long)
	require.Equal(t, []string{
		"ann: 1 purchases, 0 refunds, spent 1025.50, repaid 0.00, saved 0.00 from 2026-03-02 to 2026-03-02",
		"bob: 0 purchases, 1 refunds, spent 0.00, repaid 30.00, saved 0.00",
		"cem: 1 purchases, 0 refunds, spent 30.00, repaid 0.00, saved 0.00 from 2026-03-21 to 2026-03-21",
	}, once.customers())
	require.Equal(t, once.customers(), twice.customers())
	require.Equal(t, map[string]int{"repeated": 5}, twice.add(t, long))
	require.Equal(t, once.customers(), twice.customers())
}

// The first dates of a file may leave open whether they begin with the day. A later one decides.
func TestDatesThatDecideLate(t *testing.T) {
	for _, tt := range []struct {
		first, last string
		want        DateOrder
	}{{"02/02/2026", "02/13/2026", MonthFirst}, {"02/02/2026", "13/02/2026", DayFirst}, {"01/02/2026", "13/02/2026", DayFirst}, {"01/02/2026", "02/13/2026", MonthFirst}} {
		text := "order,customer,date,amount\n" + strings.Repeat("1,ann,"+tt.first+",1.00\n", 10_000) + "2,ann," + tt.last + ",1.00\n3,ann,"
		m, h := convert(t, "EUR", write(t, text+tt.last+",1.00\n"))
		require.Equal(t, tt.want, m.Dates, tt)
		require.EqualValues(t, 3, h.Orders)
		require.Equal(t, "2026-02-13", h.Last.Format(time.DateOnly))
	}
}

// Spreadsheets show long numbers as 1.23E+12, so that different orders and customers would become
// one.
func TestRoundedNumbers(t *testing.T) {
	_, h := convert(t, "EUR", write(t, `order,customer,date,amount
1.23E+12,ann,2026-03-02,3.00
1.23E+12,ann,2026-03-03,4.00
1001,5.01E+11,2026-03-04,5.00
1002,5E+11,2026-03-04,5.00
1003,1E5,2026-03-04,6.00
00123,C+12,2026-03-04,7.00
123,C+12,2026-03-04,8.00
`))
	require.EqualValues(t, 3, h.Orders)
	const rounded = " was rounded by a spreadsheet, such as 1.23E+12: export it again, and do not save it with the spreadsheet"
	require.Equal(t, []string{"2 customer" + rounded + " (line 4, invalid true)", "2 order" + rounded + " (line 2, invalid true)"}, skipped(h))

	for text, rounded := range map[string]bool{"1,23E+12": true, "1.2e+16": true, "1.E+12": false, "E+12": false, "12E+12": false, "1.23E+1": false, "": false} {
		require.Equal(t, rounded, isRounded([]byte(text)), text)
	}
}
