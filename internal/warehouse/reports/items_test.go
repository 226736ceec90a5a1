package reports_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/deploy/local"
	"footfall/internal/datasets/datasetstest"
	"footfall/internal/warehouse/reports"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// itemShop is a shop with the orders that count, for the naive models of the reports about products.
type itemShop struct {
	*reportstest.Shop
	orders []itemOrder
}

type itemOrder struct {
	reportstest.Order
	// lines has the line items that count.
	lines []itemLine
}

type itemLine struct {
	behavior.OrderLine
	// of has the product, brand, category, department and store.
	of map[string]string
}

func itemsOf(s *reportstest.Shop) *itemShop {
	out := &itemShop{Shop: s}
	for _, o := range s.Orders() {
		if !o.Counts() {
			continue
		}
		order := itemOrder{Order: o}
		for _, l := range o.Items {
			if p, _ := s.Catalogue.Get(l.ProductID); l.Counts() {
				order.lines = append(order.lines, itemLine{l, map[string]string{
					"product": l.ProductID, "brand": p.Brand, "category": p.Category, "department": l.Department, "store": o.Store,
				}})
			}
		}
		out.orders = append(out.orders, order)
	}
	return out
}

// purchases returns the line items of an order for a report. If only stores matter, an order without
// line items gets an empty one.
func (o *itemOrder) purchases(r *footfallv1.Report) []itemLine {
	if len(o.lines) == 0 && r.GetParameters()["by"] == "store" && !hasLineFocus(r) {
		return []itemLine{{of: map[string]string{"store": o.Store}}}
	}
	return o.lines
}

func hasLineFocus(r *footfallv1.Report) bool {
	p := r.GetParameters()
	return p["product"]+p["brand"]+p["category"]+p["department"] != ""
}

func (l *itemLine) inFocus(r *footfallv1.Report) bool {
	for _, name := range []string{"product", "brand", "category", "department", "store"} {
		if wanted := r.GetParameters()[name]; wanted != "" && wanted != l.of[name] {
			return false
		}
	}
	return true
}

func (l *itemLine) item(r *footfallv1.Report) string { return l.of[r.GetParameters()["by"]] }

// rowItem returns the item of a row; "" for a missing one.
func rowItem(r *footfallv1.Report, row map[string]any) string {
	item, _ := row[r.GetParameters()["by"]].(string)
	return item
}

func dayParameter(t *testing.T, r *footfallv1.Report, name string) int32 {
	day, err := behavior.ParseDate(r.GetParameters()[name])
	require.NoError(t, err, name)
	return day
}

func intParameter(t *testing.T, r *footfallv1.Report, name string) int {
	n, err := strconv.Atoi(r.GetParameters()[name])
	require.NoError(t, err, name)
	return n
}

// checked makes a report. It checks the names of products, and that the expressions of the first
// rows select the customers that they count.
func (s *itemShop) checked(t *testing.T, name string, parameters ...string) *footfallv1.Report {
	t.Helper()
	r, err := s.Try(t.Context(), name, parameters...)
	require.NoError(t, err)
	rows := reportstest.Rows(r)
	for _, row := range rows[:min(len(rows), 25)] {
		var count any
		for _, c := range r.GetColumns() {
			cell := row[c.GetName()]
			switch {
			case c.GetType() == "count":
				count = cell
			case c.GetType() == "where" && count == nil:
				require.Nil(t, cell)
			case c.GetType() == "where":
				require.EqualValues(t, count, s.Count(cell.(string)), cell)
			case c.GetIdentifies() == "product" && cell != nil:
				if p, _ := s.Catalogue.Get(cell.(string)); p.Name != "" {
					cell = p.Name
				}
				require.Equal(t, cell, row[c.GetName()+"_name"])
			}
		}
	}
	return r
}

// cellsOf returns some columns of all rows.
func cellsOf(r *footfallv1.Report, columns ...string) (out [][]any) {
	for _, row := range reportstest.Rows(r) {
		var cells []any
		for _, c := range columns {
			cells = append(cells, row[c])
		}
		out = append(out, cells)
	}
	return out
}

// exportedCells returns the gauges of a report by their labels: column, report, row and value.
func exportedCells(t *testing.T, r *footfallv1.Report) map[string]float64 {
	gauges, registry, out := &reports.Gauges{}, prometheus.NewRegistry(), map[string]float64{}
	for _, report := range reports.Shipped() {
		if report.Name == r.GetName() {
			gauges.Set(report, r)
		}
	}
	require.NoError(t, registry.Register(gauges))
	families, err := registry.Gather()
	require.NoError(t, err)
	for _, family := range families {
		for _, m := range family.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, l.GetValue())
			}
			out[strings.Join(labels, "/")] = m.GetGauge().GetValue()
		}
	}
	return out
}

// basketShop builds a shop from orders.
type basketShop struct {
	*reportstest.Shop
	orders int
}

func newBasketShop(t *testing.T, now time.Time) *basketShop {
	return &basketShop{Shop: reportstest.NewShop(t, now)}
}

// order publishes an order some days before yesterday, and returns its number.
func (s *basketShop) order(customer string, daysAgo int, lines ...*footfallv1.Line) string {
	s.orders++
	id := strconv.Itoa(s.orders)
	s.Publish(&footfallv1.Event{
		CustomerId: customer, EventId: id, Time: timestamppb.New(s.Now.AddDate(0, 0, -1-daysAgo)),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: lines}},
	})
	return id
}

// buy is order for products that cost 1.00.
func (s *basketShop) buy(customer string, daysAgo int, products ...string) {
	var lines []*footfallv1.Line
	for _, p := range products {
		lines = append(lines, &footfallv1.Line{ProductId: p, Amount: "1.00"})
	}
	s.order(customer, daysAgo, lines...)
}

func (s *basketShop) flushed() *itemShop {
	s.Flush()
	return itemsOf(s.Shop)
}

// TestItemReportsOfRandomShop compares the reports about products with their naive models.
func TestItemReportsOfRandomShop(t *testing.T) {
	s := itemsOf(reportstest.RandomShop(t, 0, 1000))
	// The quick test makes only the first call of each report.
	run := func(check func(*testing.T, ...string), calls ...[]string) {
		for _, parameters := range calls[:local.Size(1, len(calls))] {
			check(t, parameters...)
		}
	}
	type call = []string
	run(s.checkTrends, call{"by", "brand"}, call{"by", "product", "rows", "7", "date", "2026-02-20"}, call{}, call{"by", "category"})
	run(s.checkTogether, call{"by", "product", "weeks", "53"}, call{"product", "p11", "weeks", "53", "store", "s2"},
		call{"by", "product", "weeks", "53", "store", "s0"})
	run(s.checkBuyers, call{}, call{"by", "brand", "store", "s1", "from", "2025-12-01"}, call{"product", "p3"},
		call{"by", "product", "category", "k1"}, call{"by", "store", "department", "d0", "to", "2026-02-28"})
	run(s.checkFirstOrders, call{"by", "category"}, call{"by", "store", "days", "30", "from", "2024-01-01"},
		call{"by", "product", "brand", "b1", "store", "s0"}, call{})
}

// TestItemReportsOfRealCustomers does the same for a quarter of the households of Complete Journey.
func TestItemReportsOfRealCustomers(t *testing.T) {
	local.SkipUnlessHeavy(t)
	d := datasetstest.Open(t, "completejourney")
	shop := reportstest.NewShop(t, time.Date(2018, 1, 1, 12, 0, 0, 0, d.Location))
	products, err := d.Products(t.Context())
	require.NoError(t, err)
	shop.Catalogue = catalogue.New(products)
	for ev, err := range d.Events(t.Context()) {
		require.NoError(t, err)
		if ev.GetPurchase() != nil && behavior.EventID(ev.GetCustomerId())%4 == 0 {
			shop.Publish(ev)
		}
	}
	shop.Flush()
	s := itemsOf(shop)
	for _, by := range []string{"department", "product", "category"} {
		s.checkTrends(t, "by", by, "rows", "200", "year_ago", "2017-08-31")
		s.checkTogether(t, "by", by, "weeks", "12")
		s.checkFirstOrders(t, "by", by, "rows", "1000")
	}
	s.checkTogether(t, "category", "Dry Noodles/Pasta")
	s.checkBuyers(t, "by", "category", "rows", "1000")
	s.checkBuyers(t, "rows", "1000")
	s.checkInstead(t, "product", "1029743")
}

func TestUnknownFocus(t *testing.T) {
	s := newBasketShop(t, newYear)
	s.Catalogue = catalogue.New([]catalogue.Product{{ID: "t1", Name: "Green tea", Brand: "Acme"}, {ID: "c1", Name: "Cake", Brand: "Zenith"}})
	s.order("ann", 1, &footfallv1.Line{ProductId: "t1", Department: "DRINKS", Amount: "1.00"}, &footfallv1.Line{ProductId: "x", Department: "BAKERY", Amount: "1.00"})
	s.Flush()
	r := s.Report("buyers", "product", "green tee", "brand", "acme", "category", `"; --`, "department", "DRINK", "store", "7")
	require.Empty(t, r.GetRows())
	require.Equal(t, []string{
		`No product in the catalogue has the brand "acme". The nearest is "Acme".`,
		`No product in the catalogue has the category "\"; --".`,
		`No order has the department "DRINK". The nearest is "DRINKS".`,
		`No order has the product "green tee". The nearest is "t1" (Green tea).`,
		`No order has the store "7".`,
	}, r.GetNotes()[:5])
	r = s.Report("buyers", "product", "x", "department", "BAKERY")
	require.Len(t, r.GetRows(), 1)
	require.False(t, slices.ContainsFunc(r.GetNotes(), func(note string) bool { return note[:3] == "No " }), r.GetNotes())

	_, err := s.Try(t.Context(), "instead")
	var refusal *messages.FieldError
	require.ErrorAs(t, err, &refusal)
	require.Contains(t, refusal.Reason, "give a product, brand, category, department or store")
}
