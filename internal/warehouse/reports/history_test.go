package reports

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/behavior/behaviortest"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
)

// TestHistory writes random histories into a warehouse and compares the orders that count, and
// their lines, with the records of the customers.
func TestHistory(t *testing.T) {
	zone, err := time.LoadLocation("America/New_York")
	require.NoError(t, err)
	o := Options{Warehouse: openWarehouse(t), Calendar: behavior.NewCalendar(zone)}
	o.Files = func(ctx context.Context, shards []int, table string) ([]warehouse.File, error) {
		return o.Warehouse.List(ctx, table)
	}
	const shards = 3
	rnd := rand.New(rand.NewPCG(1, 2))
	records := map[string]behavior.Record{}
	var rows [shards]warehouse.Rows
	offset := [shards]uint64{}
	for i := range 300 {
		id := fmt.Sprint("customer-", i)
		shard := messages.ShardOf(id, shards)
		g := behaviortest.Generator{Rand: rnd, Zone: zone, Shape: behaviortest.Shape(i % 2), Customers: []string{id}}
		for _, ev := range g.Shuffle(g.Events(rnd.IntN(60))) {
			var flat behavior.Event
			require.NoError(t, behavior.Flatten(ev, &flat))
			var out behavior.Outcome
			records[id], out = behavior.Apply(records[id], &flat, o.Calendar)
			body, err := ev.MarshalVT()
			require.NoError(t, err)
			rows[shard].Add(shard, &logscan.Event{
				Position: messages.Position{Offset: offset[shard]}, CustomerID: id, Event: ev, Raw: body, Type: messages.EventRecord, Outcome: out.String(),
				Record: &messages.Record{Offset: offset[shard], Type: messages.EventRecord, Body: body, Time: int64(offset[shard])},
			})
			if offset[shard]++; offset[shard]%2000 == 0 {
				write(t, &o, shard, offset[shard], &rows[shard])
			}
		}
	}
	for shard := range shards {
		write(t, &o, shard, offset[shard], &rows[shard])
	}

	sql := map[string][]string{}
	for _, row := range warehousetest.DuckDB(t, o.Warehouse.Location(), zone.String(), `
		SELECT o.customer_id, count(*), CAST(sum(spend) * 10000 AS BIGINT), count(DISTINCT day), min(day) - DATE '1970-01-01',
			CAST(sum(l.amount - repaid) * 10000 AS BIGINT)
		FROM valid_orders o JOIN (SELECT customer_id, event_id, sum(amount) AS amount FROM valid_order_lines GROUP BY ALL) l USING (customer_id, event_id)
		GROUP BY ALL`)[0][1:] {
		sql[row[0]] = row[1:]
	}
	p, err := o.load(t.Context(), []int{0, 1, 2})
	require.NoError(t, err)
	g := newGoods()
	sold, err := p.baskets(t.Context(), &o, g, []window{{0, 30_000}})
	require.NoError(t, err)
	checked := 0
	for _, all := range p.shards {
		found := map[string][]basket{}
		sold[all.shard].each(func(int32) bool { return true }, func(customer string, orders []basket) {
			for _, b := range orders {
				b.lines = append([]line(nil), b.lines...)
				found[customer] = append(found[customer], b)
			}
		})
		for c := range all.all() {
			want, paid, lines, days := records[c.ID].Lifetime(), Money(0), Money(0), map[int32]bool{}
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
			require.EqualValues(t, want.Spend, lines, c.ID)
			require.Len(t, c.Orders, int(want.Purchases), c.ID)
			require.Len(t, found[c.ID], len(c.Orders))
			require.Len(t, days, int(want.ShoppingDays))
			require.Equal(t, want.FirstShoppingDay, c.Orders[0].Day)
			spend := fmt.Sprint(want.Spend)
			require.Equal(t, []string{fmt.Sprint(want.Purchases), spend, fmt.Sprint(want.ShoppingDays), fmt.Sprint(want.FirstShoppingDay), spend}, sql[c.ID], c.ID)
			checked++
			delete(records, c.ID)
		}
	}
	require.Greater(t, checked, 200)
	require.Len(t, sql, checked)
	for id, rec := range records {
		require.Zero(t, rec.Lifetime().Purchases, id)
	}
}

// An order that both IDs of a person have reported counts once, as the ID said that joined.
func TestOrderOfTwoIDs(t *testing.T) {
	order := func(amount, written int64) []orderVersion {
		return []orderVersion{{kind: behavior.Purchase, alone: true, id: 1, number: 1, revision: 1, amount: amount, logPosition: logPosition{written: written}}}
	}
	l := loader{ended: map[string][]life{"guest:1": {{versions: order(10, 5), until: 9}}}}
	own := life{versions: order(20, 7), joins: []join{{"guest:1", 10, 3}}}
	require.Equal(t, []Order{{Paid: 10}}, settle(l.gather(&own, nil), behavior.NewCalendar(time.UTC), nil))
}

func openWarehouse(t testing.TB) *warehouse.Warehouse {
	w, err := warehouse.Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	return w
}

var number int

// write writes rows into new files.
func write(t testing.TB, o *Options, shard int, next uint64, rows *warehouse.Rows) {
	number++
	of := warehouse.File{Log: "test", Shard: shard, Epoch: 1, Number: number, Next: next}
	_, err := warehouse.Events.Write(t.Context(), o.Warehouse, of, rows.Events)
	require.NoError(t, err)
	_, err = warehouse.OrderLines.Write(t.Context(), o.Warehouse, of, rows.Lines)
	require.NoError(t, err)
	*rows = warehouse.Rows{}
}
