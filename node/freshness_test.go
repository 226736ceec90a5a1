package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/behavior/behaviortest"
	"footfall/deploy/local"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/duckdb"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

var testShards = []int{0, 1, 2, 3}

// lazyNode starts a node that writes neither checkpoints nor the warehouse unless it is asked to.
// skip advances its clock.
func lazyNode(t *testing.T, c *config.Config) (n *testNode, skip func(time.Duration)) {
	t.Helper()
	c.CheckpointInterval = 100 * time.Hour
	var skipped atomic.Int64
	n = startNode(t, c, withNow(func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }))
	return n, func(d time.Duration) { skipped.Add(int64(d)) }
}

func (n *testNode) requestFlush(t *testing.T) {
	t.Helper()
	_, err := n.FlushWarehouse(t.Context(), &footfallv1.FlushWarehouseRequest{})
	require.NoError(t, err)
}

// flushedOrders returns the orders in the warehouse after a flush, which must not be stale.
func (n *testNode) flushedOrders(t *testing.T) []warehouse.Order {
	t.Helper()
	_, stale := n.warehouse.Freshen(t.Context(), testShards, warehouse.FlushEvents)
	require.False(t, stale)
	return rowsOf[warehouse.Order](t, n, warehouse.Orders.Name)
}

// TestFlushOnceAMinute checks when a report writes the pending rows.
func TestFlushOnceAMinute(t *testing.T) {
	n, skip := lazyNode(t, testConfig(t.TempDir()))
	orders := 0
	order := func() {
		orders++
		n.publish(t, purchase(fmt.Sprint("c", orders), "1", monday, "2.50"))
	}
	require.Empty(t, n.flushedOrders(t)) // it writes the shards' first control records
	skip(warehouse.MaxReportAge + time.Second)
	require.Empty(t, n.flushedOrders(t))
	order()
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			n.warehouse.Freshen(t.Context(), testShards, warehouse.FlushEvents)
			assert.Len(t, rowsOf[warehouse.Order](t, n, warehouse.Orders.Name), 1, "a flush without rows does not count")
		})
	}
	wg.Wait()

	for range 8 { // also in the shards that had nothing to flush
		order()
	}
	accepted := n.now()
	require.Len(t, n.flushedOrders(t), 1, "no second flush within a minute")
	until, _ := n.warehouse.Freshen(t.Context(), testShards, warehouse.FlushEvents)
	require.True(t, !until.IsZero() && until.Before(accepted))

	skip(warehouse.MaxReportAge + time.Second)
	until, stale := n.warehouse.Freshen(t.Context(), testShards, warehouse.NoFlush)
	require.True(t, stale, "gauges do not flush")
	require.True(t, !until.IsZero() && until.Before(accepted))
	require.Len(t, n.flushedOrders(t), orders)

	order()
	n.requestFlush(t)
	until, stale = n.warehouse.Freshen(t.Context(), testShards, warehouse.NoFlush)
	require.True(t, stale && until.IsZero(), "an import is being written")
	require.Len(t, n.flushedOrders(t), orders, "a request lifts the limit")

	skip(time.Hour)
	asked := n.now()
	until, stale = n.warehouse.Freshen(t.Context(), testShards, warehouse.NoFlush)
	require.False(t, stale || until.Before(asked), "nothing is pending")
}

// TestFlushFollowsRelaysAndDays flushes a merge of two shards' customers and the end of a day.
func TestFlushFollowsRelaysAndDays(t *testing.T) {
	n, _ := lazyNode(t, testConfig(t.TempDir()))
	const customer, guest = "kim", "guest:1"
	require.NotEqual(t, messages.ShardOf(customer, len(testShards)), messages.ShardOf(guest, len(testShards)))
	login := view(guest, "2", monday)
	login.Kind = &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: customer}}
	_, err := n.Tick(t.Context(), &footfallv1.TickRequest{Date: "2017-01-02"})
	require.NoError(t, err)
	n.publish(t, purchase(guest, "1", monday, "2.50"), login)
	var owners []string
	for _, o := range n.flushedOrders(t) {
		owners = append(owners, o.CustomerID)
	}
	require.ElementsMatch(t, []string{guest, customer}, owners) // the guest's row is withdrawn
	_, stale := n.warehouse.Freshen(t.Context(), testShards, warehouse.FlushDays)
	require.False(t, stale)
	require.Equal(t, "2017-01-02", n.warehouse.LastDay(0))
}

// TestSalesWithoutScores checks that only the reports on models are incomplete while no model can
// score the customers of an ended day.
func TestSalesWithoutScores(t *testing.T) {
	c := testConfig(t.TempDir())
	c.Roles, c.InferenceDevices = append(c.Roles, "inference"), []string{"CPU:0"}
	writeModel(t, c.ModelsDir, "churn_risk", "    kind: probability")
	runner := &failingRunner{fixedRunner: fixedRunner{map[string]float32{"churn_risk": .25}}, device: "CPU:0"}
	n := startNode(t, c, withRunner(runner))
	runner.failing.Store(true)
	n.publish(t, purchase("a", "1", monday, "2.50"))
	_, err := n.Tick(t.Context(), &footfallv1.TickRequest{Date: "2017-01-02"})
	require.NoError(t, err)
	sales, err := n.GetReport(t.Context(), &footfallv1.GetReportRequest{Name: "sales"})
	require.NoError(t, err)
	require.False(t, sales.GetStale())
	require.Contains(t, sales.GetNotes()[0], "2.50")

	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, stale := n.warehouse.Freshen(ctx, testShards, warehouse.FlushDays)
	require.True(t, stale)
}

// TestFlushAfterRestart checks that a new owner does not lose the request of an import.
func TestFlushAfterRestart(t *testing.T) {
	dir := t.TempDir()
	n, _ := lazyNode(t, testConfig(dir))
	n.publish(t, purchase("a", "1", monday, "2.50"))
	require.Len(t, n.flushedOrders(t), 1)
	n.publish(t, purchase("b", "1", monday, "2.50"))
	n.requestFlush(t)
	n.stop(t)
	n, _ = lazyNode(t, testConfig(dir))
	require.Len(t, n.flushedOrders(t), 2)
}

// TestUnwritableWarehouseIsStale breaks the warehouse after a flush.
func TestUnwritableWarehouseIsStale(t *testing.T) {
	c, place := testConfig(t.TempDir()), filepath.Join(t.TempDir(), "warehouse")
	c.WarehouseURL = "file:" + place
	n, _ := lazyNode(t, c)
	require.Empty(t, n.flushedOrders(t))
	require.NoError(t, os.RemoveAll(place))
	require.NoError(t, os.WriteFile(place, nil, 0o600)) // it should be a folder
	n.publish(t, purchase("a", "1", monday, "2.50"))
	accepted := n.now()
	n.requestFlush(t)
	for range 2 { // the second call finds a failed writer
		until, stale := n.warehouse.Freshen(t.Context(), testShards, warehouse.FlushEvents)
		require.True(t, stale)
		require.True(t, !until.IsZero() && until.Before(accepted))
	}
}

// TestTodayEqualsReports compares the sales of the live records with the warehouse's, right
// after random histories with corrections, voids and refunds.
func TestTodayEqualsReports(t *testing.T) {
	n, _ := lazyNode(t, testConfig(t.TempDir()))
	g := behaviortest.Generator{Rand: rand.New(rand.NewPCG(7, 8)), Zone: time.UTC, Customers: []string{"kim", "lee", "max", "zoe"}}
	_, err := n.Publish(t.Context(), &footfallv1.EventBatch{Events: g.Events(600)})
	require.NoError(t, err)
	n.flushedOrders(t)
	sales, err := n.GetSales(t.Context(), &footfallv1.GetSalesRequest{})
	require.NoError(t, err)
	var live []string
	for _, d := range sales.GetDays() {
		if d.GetOrders() > 0 {
			live = append(live, fmt.Sprint(d.GetDate(), " ", d.GetOrders(), " ", d.GetCustomers(), " ", d.GetRevenue()))
		}
	}
	require.NotEmpty(t, live)

	files, _ := n.warehouse.Files()
	paths := map[string][]string{}
	for _, f := range files {
		local, release, err := n.warehouse.Warehouse.LocalPaths(t.Context(), []warehouse.File{f.File})
		require.NoError(t, err)
		defer release()
		paths[f.Table] = append(paths[f.Table], local...)
	}
	db, err := duckdb.Engine{}.Open(t.Context(), nil, nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	db.SetMaxOpenConns(1) // the views belong to a connection
	for _, table := range warehouse.TableNames() {
		_, err = db.ExecContext(t.Context(), warehouse.TableView(table, paths[table]))
		require.NoError(t, err)
	}
	_, err = db.ExecContext(t.Context(), warehouse.ValidViews)
	require.NoError(t, err)
	var stored string
	require.NoError(t, db.QueryRowContext(t.Context(), `
		SELECT string_agg(line, ',' ORDER BY line) FROM (
		  SELECT concat_ws(' ', day, count(*), count(DISTINCT customer_id), regexp_replace(sum(spend)::TEXT, '0{1,2}$', '')) AS line
		  FROM valid_orders WHERE day BETWEEN ?::DATE AND ?::DATE GROUP BY day)`,
		sales.GetDays()[0].GetDate(), sales.GetDays()[len(sales.GetDays())-1].GetDate()).Scan(&stored))
	require.Equal(t, live, strings.Split(stored, ","))
}

// TestGaugesOfBusyNode checks that reports are exported with their age, and that a postponed
// checkpoint does not keep an order out of the warehouse beyond its interval.
func TestGaugesOfBusyNode(t *testing.T) {
	c := testConfig(t.TempDir())
	c.WarehouseInterval = 500 * time.Millisecond
	n, skip := lazyNode(t, c)
	n.publish(t, purchase("a", "1", monday, "2.50"), purchase("a", "2", monday.AddDate(0, 0, 1), "2.50"))
	require.Len(t, n.flushedOrders(t), 2)
	n.publish(t, purchase("b", "1", monday, "2.50"))
	skip(10 * time.Minute)
	require.Eventually(t, func() bool {
		count, err := testutil.GatherAndCount(n.registry, "footfall_report_cell")
		return err == nil && count > 0
	}, time.Minute, 20*time.Millisecond)
	count, err := testutil.GatherAndCount(n.registry, "footfall_report_age_seconds")
	require.NoError(t, err)
	require.Positive(t, count)
	require.Eventually(t, func() bool {
		return len(rowsOf[warehouse.Order](t, n, warehouse.Orders.Name)) == 3
	}, time.Minute, 20*time.Millisecond)
}

// TestGaugesFollowReports checks that the gauges come to equal the report: after a few more
// customers, and while steady traffic keeps the warehouse of a young node behind.
func TestGaugesFollowReports(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := testConfig(t.TempDir())
	c.WarehouseInterval = 200 * time.Millisecond
	n, skip := lazyNode(t, c)
	customers := 0
	add := func(count int) {
		var events []*footfallv1.Event
		for range count {
			customers++
			events = append(events, purchase(fmt.Sprint("c", customers), "1", monday, "2.50"))
		}
		n.publish(t, events...)
	}
	awaitGauges := func() {
		t.Helper()
		require.EventuallyWithT(t, func(ct *assert.CollectT) {
			skip(time.Minute) // ends the pause between two exports
			families, err := n.registry.Gather()
			require.NoError(ct, err)
			var shown float64
			for _, family := range families {
				for _, m := range family.GetMetric() {
					labels := map[string]string{}
					for _, l := range m.GetLabel() {
						labels[l.GetName()] = l.GetValue()
					}
					if labels["report"] == "rfm" && labels["value"] == "customers" {
						shown += m.GetGauge().GetValue()
					}
				}
			}
			require.EqualValues(ct, customers, shown)
		}, 2*time.Minute, time.Second)
	}
	add(620)
	n.publish(t, purchase("c1", "2", monday.AddDate(0, 0, 1), "2.50")) // reports end with the day before
	n.flushedOrders(t)
	awaitGauges()

	add(148)
	skip(2 * warehouse.MaxReportAge)
	n.flushedOrders(t)
	awaitGauges()

	add(900)
	add(900)
	awaitGauges()
}
