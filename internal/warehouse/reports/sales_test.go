package reports_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// salesSums are the measures of a row in the naive model.
type salesSums struct {
	net, discounts, refunds, units int64
	orders, customers, newcomers   map[string]bool
}

// salesQuery is a call of the report, with what the naive model needs to know about it.
type salesQuery struct {
	by, from, to string
	// more has further parameters. matches is the model of the parameter where.
	more    []string
	matches func(o *reportstest.Order) bool
	// earlier maps the first and the last day of a row to the days of its comparison.
	earlier func(first, last time.Time) (time.Time, time.Time)
}

func dateOf(day int32) time.Time { return time.Unix(int64(day)*86_400, 0).UTC() }

// timeLabel returns the value of a time dimension; "" for other dimensions.
func timeLabel(dimension string, day time.Time) string {
	return map[string]string{
		"day": day.Format(time.DateOnly), "month": day.Format("2006-01"), "week": day.AddDate(0, 0, -(int(day.Weekday())+6)%7).Format(time.DateOnly),
	}[dimension]
}

// modelSales adds up the line items of some days, by their values of the dimensions that are no times.
func modelSales(s *reportstest.Shop, orders []reportstest.Order, q *salesQuery, first, last time.Time) map[string]*salesSums {
	rows := map[string]*salesSums{}
	selectsLines := regexp.MustCompile("department|category|brand|product").MatchString(fmt.Sprint(q.by, q.more))
	for _, o := range orders {
		if day := dateOf(o.Day); day.Before(first) || day.After(last) || q.matches != nil && !q.matches(&o) {
			continue
		}
	lines:
		for _, l := range o.Items {
			p, _ := s.Catalogue.Get(l.ProductID)
			values := map[string]string{
				"store": o.Store, "channel": o.Channel, "department": l.Department, "product": l.ProductID, "brand": p.Brand, "category": p.Category,
			}
			for pair := range slices.Chunk(q.more, 2) {
				if value, isFocus := values[pair[0]]; isFocus && value != pair[1] {
					continue lines
				}
			}
			if !strings.HasPrefix(o.Customer, messages.GuestPrefix) {
				values["segment"], values["attribute"] = s.Segments[o.Customer], o.Record.Attribute("tier")
			}
			var parts strings.Builder
			for dimension := range strings.SplitSeq(q.by, ",") {
				parts.WriteString(values[dimension] + "|")
			}
			key := parts.String()
			if rows[key] == nil {
				rows[key] = &salesSums{orders: map[string]bool{}, customers: map[string]bool{}, newcomers: map[string]bool{}}
			}
			sum := rows[key]
			if sum.discounts += l.Discount; o.Counts() && l.Counts() {
				sum.net, sum.refunds = sum.net+l.Amount-l.Repaid, sum.refunds+l.Repaid
				sum.units += cmp.Or(l.Quantity, 1000) - l.Returned
			} else if sum.refunds += l.Amount; !o.Counts() || selectsLines { // otherwise the order's shipping was kept
				continue
			}
			if sum.orders[o.EventID] = true; o.IsCustomer {
				sum.customers[o.Customer] = true
				if !dateOf(o.Record.Lifetime().FirstShoppingDay).Before(first) {
					sum.newcomers[o.Customer] = true
				}
			}
		}
	}
	return rows
}

// check compares the columns of a row that have a suffix with the sums, which may be nil.
func (s *salesSums) check(t *testing.T, row map[string]any, suffix string) {
	t.Helper()
	s = cmp.Or(s, &salesSums{})
	for name, want := range map[string]any{
		"net_sales": messages.FormatMoney(s.net), "discounts": messages.FormatMoney(s.discounts), "refunds": messages.FormatMoney(s.refunds),
		"units": float64(s.units) / 1000, "orders": float64(len(s.orders)), "customers": float64(len(s.customers)),
		"new_customers": float64(len(s.newcomers)), "returning_customers": float64(len(s.customers) - len(s.newcomers)),
	} {
		require.Equal(t, want, row[name+suffix], "%s of %v", name+suffix, row)
	}
	if len(s.orders) == 0 {
		require.Nil(t, row["average_order"+suffix])
		return
	}
	average, err := messages.ParseMoney(row["average_order"+suffix].(string))
	require.NoError(t, err)
	require.InDelta(t, float64(s.net)/float64(len(s.orders)), average, 50.001)
}

// checkSales compares a report with the naive model, and each row's customers with its rule.
func checkSales(t *testing.T, s *reportstest.Shop, q salesQuery) {
	t.Helper()
	r := s.Report("sales", append([]string{"by", q.by, "from", q.from, "to", q.to}, q.more...)...)
	dimensions, orders := strings.Split(q.by, ","), s.Orders()
	keyOf := func(value func(dimension string) string) (key string) {
		for _, d := range dimensions {
			key += value(d) + "|"
		}
		return key
	}
	spans := map[string][]time.Time{}
	from, _ := behavior.ParseDate(q.from)
	to, _ := behavior.ParseDate(q.to)
	for day := from; day <= to; day++ {
		key := keyOf(func(d string) string { return timeLabel(d, dateOf(day)) })
		spans[key] = append(spans[key], dateOf(day))
	}
	rows, values := map[string]map[string]map[string]any{}, map[string]bool{}
	for _, row := range reportstest.Rows(r) {
		text := func(times bool) func(string) string {
			return func(d string) (value string) {
				if (timeLabel(d, s.Now) != "") == times {
					value, _ = row[d].(string)
				}
				return value
			}
		}
		span, value := keyOf(text(true)), keyOf(text(false))
		if rows[span] == nil {
			rows[span] = map[string]map[string]any{}
		}
		require.NotContains(t, rows[span], value)
		rows[span][value], values[value] = row, true
		require.EqualValues(t, row["customers"], s.Count(row["where"].(string)), row["where"])
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(spans)), slices.Collect(maps.Keys(rows)))
	for span, days := range spans {
		require.Len(t, rows[span], len(values), "gaps in time have rows")
		first, last := days[0], days[len(days)-1]
		want := map[string]map[string]*salesSums{"": modelSales(s, orders, &q, first, last)}
		if q.earlier != nil {
			first, last = q.earlier(first, last)
			want["_before"] = modelSales(s, orders, &q, first, last)
		}
		for suffix, sums := range want {
			require.Subset(t, rows[span], slices.Collect(maps.Keys(sums)))
			for value, row := range rows[span] {
				sums[value].check(t, row, suffix)
				if before := want["_before"][value]; before != nil && before.net > 0 {
					require.InDelta(t, float64(cmp.Or(want[""][value], &salesSums{}).net)/float64(before.net)-1, row["net_sales_change"], 1e-9)
				} else {
					require.Nil(t, row["net_sales_change"])
				}
			}
		}
	}
}

func daysEarlier(n int) func(first, last time.Time) (time.Time, time.Time) {
	return func(first, last time.Time) (time.Time, time.Time) {
		return first.AddDate(0, 0, -n), last.AddDate(0, 0, -n)
	}
}

func monthsEarlier(n int) func(first, last time.Time) (time.Time, time.Time) {
	return func(first, last time.Time) (time.Time, time.Time) {
		if next := last.AddDate(0, 0, 1); next.Day() == 1 {
			return first.AddDate(0, -n, 0), next.AddDate(0, -n, -1)
		}
		return first.AddDate(0, -n, 0), last.AddDate(0, -n, 0)
	}
}

func segmentedShop(t *testing.T) *reportstest.Shop {
	s := reportstest.RandomShop(t, 7, 150)
	s.Segments = map[string]string{}
	for id, h := range s.Histories() {
		if !strings.HasPrefix(id, messages.GuestPrefix) {
			segment := []string{"", "loyal", "lapsed"}[h.Record.Lifetime().Purchases%3]
			s.Segments[id], s.Segments[h.Record.KnownAs()] = segment, segment
		}
	}
	return s
}

func TestSalesAgainstModel(t *testing.T) {
	s := segmentedShop(t)
	gold := func(o *reportstest.Order) bool { return o.IsCustomer && o.Record.Attribute("tier") == "gold" }
	queries := []salesQuery{
		{by: "month,department", from: "2025-01-10", to: "2026-03-18"},
		{by: "channel,month", from: "2025-12-05", to: "2026-03-17", more: []string{"compare", "previous"}, earlier: monthsEarlier(4)},
		{by: "week", from: "2026-01-01", to: "2026-03-17", more: []string{"compare", "year", "brand", "b1", "store", "s1"}, earlier: daysEarlier(364)},
		{by: "store,category", from: "2026-02-01", to: "2026-02-28", more: []string{"compare", "previous"}, earlier: monthsEarlier(1)},
		{by: "segment,attribute", from: "2025-06-01", to: "2026-03-18", more: []string{"attribute", "tier"}},
		{by: "product", from: "2024-01-01", to: "2026-03-18", more: []string{"where", `attributes.tier == "gold" || spend > 1e9 // the best`}, matches: gold},
	}
	for _, q := range queries[:local.Size(3, len(queries))] {
		t.Run(q.by, func(t *testing.T) { checkSales(t, s, q) })
	}
}

func TestSalesByAllPairs(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s := segmentedShop(t)
	all := []string{"day", "week", "month", "store", "channel", "department", "category", "brand", "product", "segment", "attribute"}
	for i, a := range all {
		for _, b := range all[i:] {
			q := salesQuery{by: strings.TrimPrefix(b+","+a, a+","), from: "2026-01-28", to: "2026-03-08", more: []string{"compare", "previous"}}
			if q.earlier = daysEarlier(40); a == "week" || b == "week" {
				q.earlier = daysEarlier(42)
			} else if a == "month" {
				q.earlier = monthsEarlier(3)
			}
			if b == "attribute" {
				q.more = append(q.more, "attribute", "tier")
			}
			t.Run(q.by, func(t *testing.T) { checkSales(t, s, q) })
		}
	}
}

// salesCells returns some columns of a report as text, a row in each string.
func salesCells(r *footfallv1.Report, columns ...string) (rows []string) {
	for _, row := range reportstest.Rows(r) {
		var cells []string
		for _, name := range columns {
			if n, ok := row[name].(float64); ok {
				row[name] = math.Round(100*n) / 100
			}
			cells = append(cells, fmt.Sprint(row[name]))
		}
		rows = append(rows, strings.Join(cells, " "))
	}
	return rows
}

func TestSalesPeriodsAndNotes(t *testing.T) {
	s := reportstest.NewShop(t, newYear.AddDate(0, 0, 14))
	buy(s, "ann", 60, "tea", "1000.00") // 16 November
	buy(s, "ann", 40, "tea", "10.00")
	buy(s, "ann", 2, "tea", "15.00")
	buy(s, "bob", 2, "cake", "4.00")
	buy(s, "guest:1", 1, "jam", "1.00")
	s.Flush()

	require.Equal(t, "2025-11-01", s.Report("sales").GetParameters()["from"], "no month before the first order")
	r := s.Report("sales", "from", "2025-02-01")
	require.Equal(t, []string{"2025-10 0.00", "2025-11 1000.00", "2025-12 10.00", "2026-01 20.00"}, salesCells(r, "month", "net_sales")[8:])
	require.Equal(t, []string{
		"Total for 2025-02-01 to 2026-01-15: 1,030.00 USD from 5 orders and 2 customers.",
		"The last month has only the days up to 2026-01-15.",
		"Today is not over.",
		"The first order is from 2025-11-16. Customers who bought before it count as new.",
		"Guests and shared IDs count in amounts and orders, but not as customers. They have net sales of 1.00 USD.",
	}, r.GetNotes())

	// The history covers only a part of November.
	r = s.Report("sales", "from", "2025-12-01", "to", "2025-12-31", "compare", "previous")
	require.Equal(t, []string{"10.00 <nil> <nil>"}, salesCells(r, "net_sales", "net_sales_before", "net_sales_change"))
	require.Contains(t, r.GetNotes(), "The comparison is with 2025-11-01 to 2025-11-30, but the first order is from 2025-11-16. Rows without that history have no comparison.")

	r = s.Report("sales", "by", "product", "compare", "previous", "rows", "1")
	require.Equal(t, []string{"tea 15.00 10.00 0.5"}, salesCells(r, "product_name", "net_sales", "net_sales_before", "net_sales_change"))
	require.Equal(t, []string{
		"Total for 2025-12-18 to 2026-01-14: 20.00 USD from 3 orders and 2 customers.",
		"Before, 2025-11-20 to 2025-12-17: 10.00 USD from 1 order and 1 customer. Net sales changed by +100.0%.",
		"Only the top 1 of 3 values of product have rows. The others have net sales of 5.00 USD; raise rows to see them.",
	}, r.GetNotes()[:3])

	for _, c := range [][]string{
		{`by: "shop" is unknown; the valid values are month, day, week, store,`, "by", "shop"},
		{"by: has 3 values; give at most 2 of month,", "by", "day,store,brand"},
		{"from: must be on or after 1995-12-01 and on or before 2025-12-01, not 2025-12-02", "from", "2025-12-02", "to", "2025-12-01"},
		{"to: must be on or before 2026-01-15, not 2026-01-16", "to", "2026-01-16"},
		{"attribute: is required", "by", "attribute"},
		{"attribute: applies only to the dimension attribute", "attribute", "tier"},
		{"by: gives 28536 rows, more than 25000", "by", "day,product", "from", "2000-01-01"},
	} {
		_, err := s.Try(t.Context(), "sales", c[1:]...)
		require.ErrorContains(t, err, c[0])
	}
}

// TestSalesFollowCustomers checks that new events end a cached selection, even if they are no orders.
func TestSalesFollowCustomers(t *testing.T) {
	s := reportstest.NewShop(t, newYear)
	buy(s, "ann", 1, "tea", "1.00")
	for _, city := range []string{"Bern", `"Rome"`} {
		s.Publish(&footfallv1.Event{
			CustomerId: "ann", EventId: "profile", Time: timestamppb.New(s.Now),
			Kind: &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"home town": city}}},
		})
		s.Flush()
		r := s.Report("sales", "by", "attribute", "attribute", "home town")
		require.Equal(t, []string{city + " 1"}, salesCells(r, "attribute", "customers"))
		require.Equal(t, 1, s.Count(salesCells(r, "where")[0]))
	}
}
