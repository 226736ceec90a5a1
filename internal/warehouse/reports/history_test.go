package reports

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/behavior/behaviortest"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/warehousetest"
)

// TestHistory writes random histories into a warehouse and compares the orders that count, and
// their lines, with the records of the customers.
func TestHistory(t *testing.T) {
	zone, err := time.LoadLocation("America/New_York")
	require.NoError(t, err)
	cluster := warehousetest.NewCluster(t, 3, zone)
	o := Options{Warehouse: cluster.Warehouse, Calendar: behavior.NewCalendar(zone)}
	o.Files = func(ctx context.Context, shards []int, table string) ([]warehouse.File, error) {
		return o.Warehouse.List(ctx, table)
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	for i := range 300 {
		g := behaviortest.Generator{Rand: rnd, Zone: zone, Shape: behaviortest.Shape(i % 2), Customers: []string{fmt.Sprint("customer-", i)}, Imports: true}
		for _, ev := range g.Shuffle(g.Events(rnd.IntN(60))) {
			cluster.Publish(ev)
		}
		if i%200 == 0 {
			cluster.Flush()
		}
	}
	cluster.Flush()
	records := cluster.Histories()

	sql := map[string][]string{}
	for _, row := range warehousetest.DuckDB(t, o.Warehouse.Location(), zone.String(), `
		SELECT o.customer_id, count(*), CAST(sum(spend) * 10000 AS BIGINT), count(DISTINCT day), min(day) - DATE '1970-01-01',
			CAST(coalesce(sum(l.amount), 0) * 10000 AS BIGINT), CAST(sum(o.net_sales) * 10000 AS BIGINT)
		FROM valid_orders o LEFT JOIN (SELECT customer_id, event_id, sum(net_sales) AS amount FROM valid_order_lines GROUP BY ALL) l USING (customer_id, event_id)
		GROUP BY ALL`)[0][1:] {
		sql[row[0]] = row[1:]
	}
	p, err := o.load(t.Context(), []int{0, 1, 2})
	require.NoError(t, err)
	g := newGoods()
	sold, err := p.baskets(t.Context(), &o, g, []window{{0, 30_000}})
	require.NoError(t, err)
	checked := 0
	for _, all := range p {
		found := map[string][]basket{}
		sold[all.shard].each(func(int32) bool { return true }, func(customer string, orders []basket) {
			for _, b := range orders {
				b.lines = append([]line(nil), b.lines...)
				found[customer] = append(found[customer], b)
			}
		})
		for c := range all.all() {
			want, paid, lines, days := records[c.ID].Record.Lifetime(), Money(0), Money(0), map[int32]bool{}
			for _, o := range c.Orders {
				paid += o.Paid
				days[o.Day] = true
			}
			for _, b := range found[c.ID] {
				lines -= Money(b.repaid)
				for _, l := range b.lines {
					lines += Money(l.amount)
				}
			}
			require.EqualValues(t, want.Spend, paid, c.ID)
			require.Len(t, c.Orders, int(want.Purchases), c.ID)
			withLines := slices.DeleteFunc(records[c.ID].Orders(nil), func(o behavior.Order) bool {
				return !o.Counts() || !slices.ContainsFunc(o.Lines(nil), func(l behavior.OrderLine) bool { return l.Counts() })
			})
			require.Len(t, found[c.ID], len(withLines))
			require.Len(t, days, int(want.ShoppingDays))
			require.Equal(t, want.FirstShoppingDay, c.Orders[0].Day)
			require.LessOrEqual(t, lines, paid, "shipping and tax are no lines")
			net := fmt.Sprint(int64(lines))
			require.Equal(t, []string{fmt.Sprint(want.Purchases), fmt.Sprint(want.Spend), fmt.Sprint(want.ShoppingDays), fmt.Sprint(want.FirstShoppingDay), net, net}, sql[c.ID], c.ID)
			checked++
			delete(records, c.ID)
		}
	}
	require.Greater(t, checked, 200)
	require.Len(t, sql, checked)
	for id, h := range records {
		require.Zero(t, h.Record.Lifetime().Purchases, id)
	}
}

func openWarehouse(t testing.TB) *warehouse.Warehouse {
	w, err := warehouse.Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	return w
}
