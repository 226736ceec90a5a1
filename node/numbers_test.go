package node

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/behavior/behaviortest"
	"footfall/behavior/label"
	"footfall/deploy/local"
	"footfall/internal/datasets"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/export"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestEveryNumberAgrees sends random histories of several years to a node: with corrections, voids,
// refunds, imports, merged IDs and an erasure. Each way to read them must agree with a model.
func TestEveryNumberAgrees(t *testing.T) {
	for seed := range local.Size[uint64](1, 8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := newRandomShop(t, rand.New(rand.NewPCG(seed, 3)))
			t.Run("live", s.checkLive)
			t.Run("list", s.checkList)
			t.Run("SQL", s.checkSQL)
			t.Run("report", s.checkReport)
			t.Run("export and past", s.checkExport)
			s.node.stop(t)
		})
	}
}

// randomShop is a node with the models of its customers.
type randomShop struct {
	node     *testNode
	calendar *behavior.Calendar
	models   map[string]*behaviortest.Model
	// orders has each customer's orders that count, oldest first.
	orders map[string][]behaviortest.Order
}

func newRandomShop(t *testing.T, random *rand.Rand) *randomShop {
	c := testConfig(t.TempDir())
	c.Location, c.WarehouseInterval = mustZone("America/New_York"), time.Millisecond
	s := &randomShop{
		node: startNode(t, c), calendar: behavior.NewCalendar(c.Location),
		models: map[string]*behaviortest.Model{}, orders: map[string][]behaviortest.Order{},
	}
	for i := range 13 {
		id, hasGuest := fmt.Sprint("customer-", i), i%2 == 0
		g := behaviortest.Generator{Rand: random, Zone: c.Location, Customers: []string{id}, Shape: behaviortest.Years, Imports: !hasGuest, OnNode: true}
		model, events := behaviortest.NewModel(c.Location), g.Shuffle(g.Events(20+random.IntN(400)))
		for _, ev := range events {
			model.Apply(ev)
			if hasGuest && behavior.EventID(ev.GetEventId())%2 == 0 {
				ev.CustomerId = messages.GuestPrefix + id
			}
		}
		last := time.UnixMilli(model.Newest())
		if hasGuest {
			events = append(events, identify(messages.GuestPrefix+id, "login", id, last))
		}
		s.node.publish(t, events...)
		s.node.waitIdle(t)
		s.node.waitIdle(t) // relays
		if i == 0 {
			s.node.publish(t, &footfallv1.Event{EventId: "e", CustomerId: id, Time: timestamppb.New(last), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}})
			continue
		}
		s.models[id] = model
		orders := slices.SortedFunc(maps.Values(model.Orders()), func(a, b behaviortest.Order) int { return int(a.Time - b.Time) })
		s.orders[id] = slices.DeleteFunc(orders, func(o behaviortest.Order) bool { return o.Repaid > 0 && o.Repaid >= o.Paid })
	}
	return s
}

// sum returns the number and the spend of a customer's orders after one day and up to another.
func (s *randomShop) sum(id string, after, through int32) (orders int, spend int64) {
	for _, o := range s.orders[id] {
		if day := s.calendar.Day(o.Time); day > after && day <= through {
			orders, spend = orders+1, spend+o.Paid-o.Repaid
		}
	}
	return orders, spend
}

func (s *randomShop) checkLive(t *testing.T) {
	for id, model := range s.models {
		c, err := s.node.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
		require.NoError(t, err)
		want := model.Totals()
		require.EqualValues(t, want.Purchases, c.GetLifetime().GetPurchases(), id)
		require.Equal(t, messages.FormatMoney(want.Spend), c.GetLifetime().GetSpend(), id)

		wantOrders, orders := map[string]string{}, map[string]string{}
		for eventID, o := range model.Orders() {
			wantOrders[eventID] = fmt.Sprintln(o.Time, messages.FormatMoney(o.Paid), messages.FormatMoney(o.Repaid), len(o.Lines))
		}
		for request := (&footfallv1.ListOrdersRequest{CustomerId: id, Limit: 7}); ; {
			page, err := s.node.ListOrders(t.Context(), request)
			require.NoError(t, err)
			for _, o := range page.GetOrders() {
				orders[o.GetEventId()] += fmt.Sprintln(o.GetTime().AsTime().UnixMilli(), o.GetAmount(), o.GetRepaid(), len(o.GetLines()))
			}
			if request.Page = page.GetNextPage(); request.GetPage() == "" {
				break
			}
		}
		require.Equal(t, wantOrders, orders, id)
	}
}

// netSales returns the net sales of a customer by product, without fully refunded lines.
func (s *randomShop) netSales(id string) map[string]int64 {
	sales := map[string]int64{}
	for _, o := range s.orders[id] {
		for _, l := range o.Lines {
			if l.Amount <= 0 || l.Repaid < l.Amount {
				sales[l.Product] += l.Amount - l.Repaid
			}
		}
	}
	return sales
}

func (s *randomShop) checkList(t *testing.T) {
	const rule = `orders.product("p1").spend()`
	want := map[string]string{}
	for id := range s.models {
		if sales := s.netSales(id)["p1"]; sales > 0 {
			want[id] = fmt.Sprintf("%.4f", float64(sales)/messages.MoneyScale)
		}
	}
	require.NotEmpty(t, want)
	list, err := s.node.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: rule + " > 0", Order: rule})
	require.NoError(t, err)
	have := map[string]string{}
	for _, c := range list.GetCustomers() {
		have[c.GetCustomerId()] = fmt.Sprintf("%.4f", c.GetOrder())
	}
	require.Equal(t, want, have)
}

func (s *randomShop) checkSQL(t *testing.T) {
	var want [2]warehousetest.Table
	for _, id := range slices.Sorted(maps.Keys(s.models)) {
		if total := s.models[id].Totals(); total.Purchases > 0 {
			want[0] = append(want[0], []string{id, fmt.Sprint(total.Purchases), fmt.Sprint(total.Spend)})
		}
		sales := s.netSales(id)
		for _, product := range slices.Sorted(maps.Keys(sales)) {
			want[1] = append(want[1], []string{id, product, fmt.Sprint(sales[product])})
		}
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) { // the node still writes and merges files
		have, err := warehousetest.Query(t, warehouse.Views(s.node.warehouse.Warehouse.Location()),
			"SELECT customer_id, count(*), CAST(10000 * sum(spend) AS BIGINT) FROM valid_orders GROUP BY ALL ORDER BY ALL",
			"SELECT customer_id, product_id, CAST(10000 * sum(net_sales) AS BIGINT) FROM valid_order_lines GROUP BY ALL ORDER BY ALL")
		require.NoError(c, err)
		require.Equal(c, want[0], have[0][1:])
		require.Equal(c, want[1], have[1][1:])
	}, 2*time.Minute, time.Second)
}

// someDay returns the day of an order in the middle of a customer's history.
func (s *randomShop) someDay(id string) int32 {
	return s.calendar.Day(s.orders[id][len(s.orders[id])/2].Time)
}

func (s *randomShop) checkReport(t *testing.T) {
	day := s.someDay("customer-1")
	var want, have [2]int64 // customers, and their spend in a year
	for id := range s.models {
		orders, _ := s.sum(id, 0, day)
		_, spend := s.sum(id, day-365, day)
		want = [2]int64{want[0] + int64(min(orders, 1)), want[1] + spend}
	}
	report, err := s.node.GetReport(t.Context(), &footfallv1.GetReportRequest{Name: "rfm", Parameters: map[string]string{"date": behavior.FormatDate(day)}})
	require.NoError(t, err)
	for _, row := range report.GetRows() {
		spend, err := messages.ParseMoney(row.GetFields()["spend"].GetStringValue())
		require.NoError(t, err)
		have = [2]int64{have[0] + int64(row.GetFields()["customers"].GetNumberValue()), have[1] + spend}
	}
	require.Equal(t, want, have)
}

// rowsByDate keeps exported rows.
type rowsByDate map[string][]export.Row

func (r rowsByDate) Write(rows []export.Row) error {
	for _, row := range rows {
		r[row.Date] = append(r[row.Date], row)
	}
	return nil
}

func (rowsByDate) Close() error { return nil }

// checkExport exports training rows from the warehouse. It compares their features with the node's
// answer for that time, and their labels with the models.
func (s *randomShop) checkExport(t *testing.T) {
	c := s.node.cfg
	past, err := export.OpenPast(t.Context(), s.node.warehouse.Warehouse, 0, 1)
	require.NoError(t, err)
	data := datasets.Of(datasets.Dataset{
		Name: "warehouse", Producer: "warehouse", Location: c.Location, Currency: c.Currency, FirstDay: past.FirstDay, LastDay: past.LastDay,
	}, past.Events)
	rows := rowsByDate{}
	source := export.History{Name: data.Name, Location: c.Location, Currency: c.Currency, Events: data.Events(t.Context()), FirstDay: past.FirstDay, LastDay: past.LastDay}
	_, err = export.Features(t.Context(), source, export.Days{Every: export.Daily}, export.LabelsOf(data, label.ForHorizons(7, 28)), rows, nil)
	require.NoError(t, err)

	for _, day := range []int32{s.someDay("customer-1") - 1, s.someDay("customer-2"), s.someDay("customer-3") + 100, past.LastDay} {
		// An order that is refunded later still counts on this day.
		var least, most, have []string
		for id, model := range s.models {
			if orders, _ := s.sum(id, 0, day); orders > 0 {
				least = append(least, id)
			}
			for _, o := range model.Orders() {
				if s.calendar.Day(o.Time) <= day {
					most = append(most, id)
				}
			}
		}
		at := timestamppb.New(time.UnixMilli(s.calendar.LastMilli(day)))
		for _, row := range rows[behavior.FormatDate(day)] {
			id := row.CustomerID
			have = append(have, id)
			customer, err := s.node.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id, At: at})
			require.NoError(t, err, "%s on %s", id, row.Date)
			compareRows(t, map[string]*footfallv1.Customer{id: customer}, exported{id: row})
			if day == past.LastDay {
				want := s.models[id].Features(s.calendar.LastMilli(day))
				for name, value := range customer.GetFeatures() {
					require.InDelta(t, want[name], value, 1e-9, "%s of %s", name, id)
				}
			} else if row.Churn != nil {
				week, _ := s.sum(id, day, day+7)
				month, _ := s.sum(id, day, day+28)
				require.Equal(t, []bool{week > 0, month == 0}, []bool{*row.Purchase, *row.Churn}, "%s on %s", id, row.Date)
			}
		}
		require.Subset(t, have, least, behavior.FormatDate(day))
		require.Subset(t, most, have, behavior.FormatDate(day))
	}
}
