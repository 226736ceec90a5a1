package warehouse_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/fold"
	"footfall/behavior/behaviortest"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const shardCount = 3

// randomHistories returns the logs of n groups of IDs. Some span years, some have a shared ID.
func randomHistories(n int) (logs [][]*footfallv1.Event) {
	for i := range n {
		g := behaviortest.Generator{
			Rand: rand.New(rand.NewPCG(uint64(i), 1)), Zone: time.UTC, Imports: true, OnNode: true,
			Customers: []string{fmt.Sprint("lee-", i), fmt.Sprint("guest:", i), fmt.Sprint("kim-", i)}[:1+i%3],
		}
		switch i % 10 {
		case 0:
			logs = append(logs, g.People(60))
		case 1, 2:
			g.Shape = behaviortest.Years
			logs = append(logs, g.Shuffle(g.Events(150)))
		default:
			logs = append(logs, g.Shuffle(g.Events(60)))
		}
		var newest *timestamppb.Timestamp // an erase is newer than all that happened
		for _, ev := range logs[i] {
			if ev.GetTime().AsTime().After(newest.AsTime()) {
				newest = ev.GetTime()
			} else if ev.GetErase() != nil {
				ev.Time = newest
			}
		}
	}
	return logs
}

// folded implements warehouse.Shards.
type folded struct{ *warehousetest.Cluster }

func (f folded) ReadFolded(_ context.Context, shard int, _ uint64, from messages.LogPosition, _ int, each func(*warehouse.LogEvent) error) (messages.LogPosition, error) {
	for _, e := range f.Log(shard)[from.Next:] {
		if err := each(e); err != nil {
			return from, err
		}
		from.Next++
	}
	return from, nil
}

func (folded) DropFolded(context.Context, int, uint64, messages.LogPosition) ([]messages.ShardValue, error) {
	return nil, nil
}

func (folded) States(context.Context, int, func(string) bool, func(*actors.State)) error { return nil }

func (folded) WaitShardIdle(context.Context, int, bool) error { return nil }

func (folded) CheckpointShard(context.Context, int) error { return nil }

func (folded) ShardStatus(int) actors.Status { return actors.Status{} }

// TestViewsAgainstModel writes random histories in several rounds, with compaction, and compares the
// views with the naive model: before the files of erased customers are rewritten, and after.
func TestViewsAgainstModel(t *testing.T) {
	cluster, logs := warehousetest.NewCluster(t, shardCount, time.UTC), randomHistories(120)
	house, err := warehouse.Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	now := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	write := warehouse.Rounds(t, house, folded{cluster}, shardCount, func() time.Time { return now })
	const rounds = 2
	for round := range rounds {
		for _, log := range logs {
			for _, ev := range log[len(log)*round/rounds : len(log)*(round+1)/rounds] {
				cluster.Publish(ev)
			}
		}
		write()
	}

	want, unclear, happened := map[string][]string{}, map[string]bool{}, map[behaviortest.Happening]bool{}
	for _, log := range logs {
		people := behaviortest.NewPeople(time.UTC)
		for _, ev := range log {
			people.Apply(ev)
		}
		for _, id := range people.IDs() {
			if unclear[id] = people.Unclear; people.Unclear {
				continue
			}
			m := people.Model(id)
			if rows := modelRows(m); len(rows) > 0 {
				want[visibleID(cluster, id)] = rows
			}
			for _, h := range m.Happened {
				happened[h] = true
			}
		}
	}
	require.Len(t, happened, len(behaviortest.Happenings)+1) // and a shared ID
	check := func() {
		have := viewRows(t, house)
		for id := range unclear {
			if !unclear[id] {
				require.Equal(t, want[id], have[id], id)
			}
		}
	}
	check()
	require.NotEmpty(t, erasedRows(t, cluster, house))
	now = now.Add(warehouse.ErasedWithin)
	write()
	check()
	require.Empty(t, erasedRows(t, cluster, house))
}

// visibleID returns the ID under which users see the person that has an ID.
func visibleID(c *warehousetest.Cluster, id string) string {
	rec := c.Records(messages.ShardOf(id, shardCount))[id]
	switch {
	case rec == nil:
		return id
	case rec.Redirect() != "":
		return visibleID(c, rec.Redirect())
	}
	return cmp.Or(rec.KnownAs(), id)
}

// modelRows describes the orders, lines and refunds that count, as viewRows does.
func modelRows(m *behaviortest.Model) (rows []string) {
	add := func(cells ...any) { rows = append(rows, strings.TrimSuffix(fmt.Sprintln(cells...), "\n")) }
	for id, o := range m.Orders() {
		if o.Repaid > 0 && o.Repaid >= o.Paid {
			continue
		}
		net := int64(0)
		for _, l := range o.Lines {
			if net += l.Amount - l.Repaid; l.Amount == 0 || l.Repaid < l.Amount {
				add("line", id, l.Product, l.Amount, l.Repaid)
				add("placed", o.Time, l.Product, l.Amount, l.Repaid)
			}
		}
		add("order", id, o.Time, o.Store, o.Channel, o.Paid, o.Repaid, o.Paid-o.Repaid, net)
	}
	if t := m.Totals(); t.Refunded+t.Held > 0 {
		add("refunds", t.Refunded, t.Held)
	}
	if m.Totals().Shared {
		add("shared")
	}
	slices.Sort(rows)
	return rows
}

// viewRows describes the rows of the views by customer.
func viewRows(t *testing.T, w *warehouse.Warehouse) map[string][]string {
	t.Helper()
	byCustomer := map[string][]string{}
	for _, table := range warehousetest.DuckDB(t, w.Location(),
		`CREATE MACRO money(x) AS CAST(x * 10000 AS BIGINT)`,
		`SELECT customer_id, 'order', event_id, epoch_ms(time), store_id, channel, money(amount), money(repaid), money(spend), money(net_sales) FROM valid_orders`,
		`SELECT customer_id, 'line', event_id, product_id, money(amount), money(repaid) FROM valid_order_lines`,
		`SELECT customer_id, 'placed', epoch_ms(time), product_id, money(amount), money(repaid) FROM placed_order_lines WHERE counts`,
		`SELECT visible_id, 'shared' FROM valid_ids WHERE shared`,
		`SELECT customer_id, 'refunds', money(sum(amount - held)), money(sum(held)) FROM valid_refunds GROUP BY customer_id`,
	) {
		for _, row := range table[1:] {
			byCustomer[row[0]] = append(byCustomer[row[0]], strings.Join(row[1:], " "))
		}
	}
	for _, rows := range byCustomer {
		slices.Sort(rows)
	}
	return byCustomer
}

// erasedRows counts by table the rows that an erase event covers.
func erasedRows(t *testing.T, c *warehousetest.Cluster, w *warehouse.Warehouse) map[string]int {
	t.Helper()
	erased := map[string]int64{}
	for shard := range shardCount {
		for _, e := range c.Log(shard) {
			if e.Event.GetErase() != nil && e.Outcome == "applied" {
				erased[e.CustomerID] = int64(e.Position.Offset)
			}
		}
	}
	type row struct {
		CustomerID string `parquet:"customer_id"`
		LogOffset  int64  `parquet:"log_offset"`
	}
	counts := map[string]int{}
	for _, table := range []string{"events", "orders", "order_lines", "refunds", "visible_ids", "withdrawals"} {
		rows := readAll[row](t, w, table)
		require.NotEmpty(t, rows, table)
		for _, r := range rows {
			if until, ok := erased[r.CustomerID]; ok && r.LogOffset <= until {
				counts[table]++
			}
		}
	}
	return counts
}

// TestTransitionsView shows the transitions of a record under its visible ID.
func TestTransitionsView(t *testing.T) {
	cluster := warehousetest.NewCluster(t, shardCount, time.UTC)
	cluster.Publish(&footfallv1.Event{
		EventId: "i", CustomerId: "ann", Time: timestamppb.New(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)),
		Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: "zoe"}},
	})
	cluster.Flush()
	rows := warehousetest.DuckDB(t, cluster.Warehouse.Location(),
		`CREATE TEMPORARY TABLE two AS SELECT * FROM transitions UNION ALL BY NAME SELECT unnest(['ann', 'bob']) AS customer_id`,
		`CREATE OR REPLACE TEMPORARY VIEW transitions AS SELECT * FROM two`,
		`SELECT customer_id FROM valid_transitions ORDER BY 1`)
	require.Equal(t, warehousetest.Table{{"customer_id"}, {"bob"}, {"zoe"}}, rows[2])
}

// TestViewsReadManifests keeps the replaced files of a merge in the folder. The views and the totals
// count each order once, and the views refuse a warehouse that lacks a shard.
func TestViewsReadManifests(t *testing.T) {
	t.Parallel()
	cluster, house := warehousetest.NewCluster(t, shardCount, time.UTC), open(t)
	write := warehouse.Rounds(t, house, folded{cluster}, shardCount, time.Now)
	log := slices.Concat(randomHistories(1)...)
	for events := range slices.Chunk(log, len(log)/3+1) {
		for _, ev := range events {
			cluster.Publish(ev)
		}
		write()
		files, err := house.List(t.Context(), "")
		require.NoError(t, err)
		_, release, err := house.LocalPaths(t.Context(), files)
		require.NoError(t, err)
		defer release()
	}
	snapshot, err := house.Snapshot(t.Context())
	require.NoError(t, err)
	totals, err := house.Totals(t.Context(), snapshot, nil)
	require.NoError(t, err)
	tables := warehousetest.DuckDB(t, house.Location(),
		"SELECT count(*), CAST(10000 * sum(spend) AS BIGINT) FROM valid_orders",
		"SELECT count(*) - count(DISTINCT (shard, log_offset, log_index, ordinal)) FROM orders",
		"SELECT count(*) > (SELECT count(*) FROM orders) FROM read_parquet(getvariable('warehouse') || '/orders/*/*.parquet')")
	require.Equal(t, [][]string{{fmt.Sprint(totals.Orders), fmt.Sprint(totals.Spend)}, {"0"}, {"True"}}, [][]string{tables[0][1], tables[1][1], tables[2][1]})

	cluster.Commit()
	require.NoError(t, os.RemoveAll(filepath.Join(cluster.Warehouse.Location(), "manifests", "shard-0001")))
	_, err = warehousetest.Query(t, warehouse.Views(cluster.Warehouse.Location()))
	require.ErrorContains(t, err, "Error: a shard has no manifest")
}

// TestViewsWithoutFiles queries a warehouse on its first day.
func TestViewsWithoutFiles(t *testing.T) {
	cluster := warehousetest.NewCluster(t, shardCount, time.UTC)
	cluster.Flush()
	require.Empty(t, viewRows(t, cluster.Warehouse))
	for _, table := range warehousetest.DuckDB(t, cluster.Warehouse.Location(), "SELECT lines[1].product_id FROM refunds", "SELECT upper(brand) FROM products WHERE exclude_from_recommendations") {
		require.Len(t, table, 1)
	}
}

// TestEventsFoldAgain folds the rows of the table events, and expects the same bytes as from the log.
func TestEventsFoldAgain(t *testing.T) {
	cluster := warehousetest.NewCluster(t, shardCount, time.UTC)
	for _, ev := range slices.Concat(randomHistories(60)...) {
		cluster.Publish(ev)
	}
	cluster.Flush()
	type position struct {
		shard  int32
		offset int64
	}
	lines := map[position][]warehouse.OrderLine{}
	for _, l := range readAll[warehouse.OrderLine](t, cluster.Warehouse, "order_lines") {
		at := position{l.Shard, l.LogOffset}
		lines[at] = append(lines[at], l)
	}
	var shards [shardCount]fold.Replay
	for i := range shards {
		shards[i].Reset(i, fold.Config{Shards: shardCount, Location: time.UTC, Currency: "USD"})
		require.NoError(t, shards[i].Fold.SetRules(fold.DefaultRules(time.UTC)))
	}
	rows := readAll[warehouse.Event](t, cluster.Warehouse, "events")
	// The row of a kept redirect is no record of the log. It shares the position of an erase event.
	rows = slices.DeleteFunc(rows, func(r warehouse.Event) bool { return r.Kind == "replacement" })
	slices.SortFunc(rows, func(a, b warehouse.Event) int { return cmp.Compare(a.LogOffset, b.LogOffset) })
	for _, r := range rows {
		rec := messages.Record{Offset: uint64(r.LogOffset), Type: messages.EventRecord, FromNode: r.FromNode, Time: r.Written.UnixMilli(), Body: r.Raw}
		switch {
		case r.RawType != nil:
			rec.Type = messages.RecordType(*r.RawType)
		case r.Kind != "": // the row of an erased customer's event is empty
			ev, err := r.Message(lines[position{r.Shard, r.LogOffset}])
			require.NoError(t, err)
			rec.Body, err = ev.MarshalVT()
			require.NoError(t, err)
		}
		require.NoError(t, shards[r.Shard].Fold.Apply(&rec, &shards[r.Shard]))
	}
	for i := range shards {
		for id, rec := range cluster.Records(i) {
			require.Equal(t, *rec, shards[i].Record(id), id)
		}
		require.Len(t, shards[i].Records, len(cluster.Records(i)))
	}
}
