package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/behavior/behaviortest"
	"footfall/deploy/local"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
	"footfall/store/storage"
)

// logRow is what the log, and the table events, say of an event.
type logRow struct {
	Shard      int32  `parquet:"shard"`
	LogOffset  int64  `parquet:"log_offset"`
	LogIndex   int32  `parquet:"log_index"`
	CustomerID string `parquet:"customer_id"`
	EventID    string `parquet:"event_id"`
}

func compareLogRows(a, b logRow) int {
	return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
}

// logRows reads the whole log.
func (n *testNode) logRows(t *testing.T) (out []logRow) {
	t.Helper()
	for shard := range n.cfg.Shards {
		_, end, err := n.storage.Log.Bounds(t.Context(), shard)
		require.NoError(t, err)
		reader, err := n.storage.Log.Open(t.Context(), shard, messages.LogPosition{})
		require.NoError(t, err)
		var batch messages.RecordBatch
		for next := uint64(0); next < end; next = batch.Records[len(batch.Records)-1].Offset + 1 {
			require.NoError(t, reader.Next(t.Context(), &batch))
			for _, rec := range batch.Records {
				if rec.Type == messages.ControlRecord {
					if c := new(footfallv1.Control); c.UnmarshalVT(rec.Body) != nil || c.GetDecided() == nil { // the table omits those
						out = append(out, logRow{Shard: int32(shard), LogOffset: int64(rec.Offset)})
					}
					continue
				}
				events, err := messages.DecodeEvents(rec.Type, rec.Body)
				require.NoError(t, err)
				for i, ev := range events {
					out = append(out, logRow{int32(shard), int64(rec.Offset), int32(i), ev.CustomerID, ev.EventID})
				}
			}
		}
		require.NoError(t, reader.Close())
	}
	return out
}

// warehouseRows reads the table events from its valid files. It leaves out the second rows of early
// events, which have the offset of the control record that let them count.
func (n *testNode) warehouseRows(t require.TestingT) (out []logRow) {
	_, shards := n.warehouse.Files()
	assert.Len(t, shards, n.cfg.Shards)
	out = rowsOf[logRow](t, n, warehouse.Events.Name)
	slices.SortFunc(out, compareLogRows)
	control := logRow{}
	return slices.DeleteFunc(out, func(r logRow) bool {
		if r.LogIndex == 0 {
			control = r
		}
		return r.LogIndex > 0 && control.EventID == ""
	})
}

// TestWarehouseOfKilledNode kills a node with kill -9 while it writes and merges files. In the end
// the table events equals the log, row for row, and no other files are left.
func TestWarehouseOfKilledNode(t *testing.T) {
	rounds := local.Size(2, 20)
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	dir := t.TempDir()
	pub := &publisher{rng: random, accepted: map[string][]string{}}
	for range rounds {
		p := testProcess(t, dir, map[string]string{"warehouse.interval": "1ms", "checkpoint.interval": "10ms"})
		require.NoError(t, p.Start(t.Context()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(random.IntN(3000))*time.Millisecond)
		var wg sync.WaitGroup
		wg.Go(func() { _ = pub.run(ctx, p, func() bool { return false }) }) // it returns an error at the end
		<-ctx.Done()
		require.NoError(t, p.Kill())
		cancel()
		wg.Wait()
	}

	c := testConfig(dir)
	c.WarehouseInterval = time.Millisecond
	n := startNode(t, c)
	require.NoError(t, pub.run(t.Context(), n.IngestServiceClient, func() bool { return true }))
	n.waitIdle(t)
	want := n.logRows(t)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		have := n.warehouseRows(t)
		for i := range want { // shorter than require.Equal
			if i >= len(have) || want[i] != have[i] {
				assert.Fail(t, "rows differ", "%d of %d: %v, not %v", i, len(have), have[i:min(i+5, len(have))], want[i:min(i+5, len(want))])
				return
			}
		}
		assert.Len(t, have, len(want))
	}, time.Minute, 100*time.Millisecond)

	files := 0
	require.Eventually(t, func() bool { // the node still merges files, and has not removed all garbage
		list, err := n.ListWarehouseFiles(t.Context(), &footfallv1.ListWarehouseFilesRequest{})
		there, other := n.warehouse.Warehouse.List(t.Context(), "")
		files = len(there)
		return errors.Join(err, other) == nil && len(list.GetMissing()) == 0 && files == len(list.GetFiles())
	}, time.Minute, 10*time.Millisecond)
	t.Logf("%d rounds, %d rows, %d files", rounds, len(want), files)
}

// TestStoreOlderThanWarehouse starts a node with an old copy of its store, and then with an empty
// one. Since the copy, the warehouse has merged files, ended a day and begun an erasure.
func TestStoreOlderThanWarehouse(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c, old := testConfig(t.TempDir()), t.TempDir()
	c.Shards, c.WarehouseInterval = 2, time.Millisecond
	orders := 0
	run := func(do func(*testNode)) (snapshot *warehouse.Snapshot, customers []warehouse.Customer) {
		n := startNode(t, c)
		do(n)
		for range 2 {
			orders++
			n.publish(t, purchase("a", fmt.Sprint(orders), monday.Add(time.Duration(orders)*time.Minute), "2.50"))
			n.waitIdle(t)
			require.NoError(t, n.host.Checkpoint(t.Context()))
			notErased := func(rows []logRow) []logRow {
				return slices.DeleteFunc(rows, func(r logRow) bool { return r.CustomerID == "erased" })
			}
			want := notErased(n.logRows(t))
			require.EventuallyWithT(t, func(c *assert.CollectT) {
				require.Equal(c, want, notErased(n.warehouseRows(c)))
				var err error
				snapshot, err = n.warehouse.Warehouse.Snapshot(t.Context())
				require.NoError(c, err)
				present, err := n.warehouse.Warehouse.List(t.Context(), "")
				require.NoError(c, err)
				require.Len(c, present, len(snapshot.Files))
				totals, err := n.warehouse.Warehouse.Totals(t.Context(), snapshot, nil)
				require.NoError(c, err)
				require.Equal(c, warehouse.Totals{Orders: int64(orders), Spend: 25_000 * int64(orders)}, totals)
			}, time.Minute, 10*time.Millisecond)
		}
		report, err := n.GetReport(t.Context(), &footfallv1.GetReportRequest{Name: "sales", Parameters: map[string]string{"by": "month", "from": "2017-01-01"}})
		require.NoError(t, err)
		require.EqualValues(t, orders, report.GetRows()[0].GetFields()["orders"].GetNumberValue())
		customers = rowsOf[warehouse.Customer](t, n, warehouse.Customers.Name)
		n.stop(t)
		return snapshot, customers
	}
	run(func(*testNode) {})
	require.NoError(t, os.CopyFS(old, os.DirFS(c.StoreDir)))
	before, days := run(func(n *testNode) {
		n.publish(t, purchase("erased", "1", monday, "9"), &footfallv1.Event{
			EventId: "e", CustomerId: "erased", Time: timestamppb.New(monday.Add(time.Hour)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}},
		})
		_, err := n.Tick(t.Context(), &footfallv1.TickRequest{Date: "2017-01-04"})
		require.NoError(t, err)
		require.Eventually(t, func() bool { return len(rowsOf[warehouse.Customer](t, n, warehouse.Customers.Name)) > 0 }, time.Minute, 10*time.Millisecond)
	})
	require.Len(t, before.Erasures, 1)
	for _, copied := range []string{old, t.TempDir()} {
		require.NoError(t, errors.Join(os.RemoveAll(c.StoreDir), os.CopyFS(c.StoreDir, os.DirFS(copied))))
		after, customers := run(func(*testNode) {})
		require.Equal(t, before.Erasures, after.Erasures)
		require.Equal(t, days, customers)
	}
}

// rowsOf reads a table from its valid files. If merging removes one meanwhile, it begins again with
// the new files.
func rowsOf[R any](t require.TestingT, n *testNode, table string) []R {
	for {
		var out []R
		var err error
		files, _ := n.warehouse.Files()
		for _, f := range files {
			if f.Table == table && err == nil {
				err = warehouse.Read(context.Background(), n.warehouse.Warehouse, f.File, nil, func(rows []R) error {
					out = append(out, rows...)
					return nil
				})
			}
		}
		if !errors.Is(err, fs.ErrNotExist) {
			require.NoError(t, err)
			return out
		}
	}
}

// TestWarehouseDays checks the rows that the end of a day writes: customers, their scores, and a
// week later what became of these.
func TestWarehouseDays(t *testing.T) {
	c := testConfig(t.TempDir())
	c.Roles = config.Roles{config.RoleShards, config.RoleInference}
	c.WarehouseInterval = time.Millisecond
	writeModel(t, c.ModelsDir, "churn_risk", "    kind: probability")
	contract := filepath.Join(c.ModelsDir, "churn_risk", "1", "model.yaml")
	text, err := os.ReadFile(contract)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(contract, bytes.Replace(text, []byte("name: out"), []byte("name: purchase_7d"), 1), 0o600))
	n := startNode(t, c, withRunner(linearRunner{}))
	endDay := func(date string) {
		_, err := n.Tick(t.Context(), &footfallv1.TickRequest{Date: date})
		require.NoError(t, err)
		n.waitIdle(t)
		day, err := behavior.ParseDate(date)
		require.NoError(t, err)
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			assert.True(t, slices.ContainsFunc(rowsOf[warehouse.Customer](t, n, "customers"), func(r warehouse.Customer) bool { return r.Day == day }))
		}, time.Minute, 20*time.Millisecond)
	}
	n.publish(t, purchase("a", "1", monday, "2.50"), purchase("b", "2", monday, "3"), view("guest:1", "3", monday))
	endDay("2017-01-02")
	n.publish(t, purchase("a", "4", monday.AddDate(0, 0, 3), "1"), view("b", "5", monday.AddDate(0, 0, 7)))
	endDay("2017-01-09")

	scores := rowsOf[warehouse.Score](t, n, "scores")
	require.NotEmpty(t, scores)
	outcomes := rowsOf[warehouse.Outcome](t, n, "outcomes")
	slices.SortFunc(outcomes, func(a, b warehouse.Outcome) int { return cmp.Compare(a.CustomerID, b.CustomerID) })
	require.Len(t, outcomes, 2)
	require.Equal(t, []string{"a", "b"}, []string{outcomes[0].CustomerID, outcomes[1].CustomerID})
	require.Equal(t, []bool{true, false}, []bool{outcomes[0].Happened, outcomes[1].Happened})
	require.Equal(t, "purchase_7d", outcomes[0].Label)
	var customers, happened int64
	for _, q := range rowsOf[warehouse.Quality](t, n, "quality") {
		customers, happened = customers+q.Customers, happened+q.Happened
	}
	require.Equal(t, []int64{2, 1}, []int64{customers, happened})
	report, err := n.GetReport(t.Context(), &footfallv1.GetReportRequest{Name: "quality", Parameters: map[string]string{"date": "2017-01-09"}})
	require.NoError(t, err)
	var periods []string
	for _, row := range report.GetRows() {
		periods = append(periods, fmt.Sprint(row.GetFields()["period"].GetStringValue(), " ", row.GetFields()["customers"].GetNumberValue()))
	}
	require.Equal(t, []string{"four weeks 2", "estimate 2", "week 2"}, periods)
	for _, r := range rowsOf[warehouse.Customer](t, n, "customers") {
		require.NotEqual(t, "guest:1", r.CustomerID)
		if r.CustomerID == "a" && r.Day == scores[0].Day {
			require.EqualValues(t, 25_000, r.Spend)
		}
	}
}

// TestFoldOfWarehouse makes a log from the rows of a warehouse. A node that folds it gives the same
// answers.
func TestFoldOfWarehouse(t *testing.T) {
	c := testConfig(t.TempDir())
	c.WarehouseInterval = time.Millisecond
	n := startNode(t, c)
	g := behaviortest.Generator{Rand: rand.New(rand.NewPCG(5, 6)), Zone: time.UTC, Customers: []string{"kim", "lee", "max"}}
	events := slices.DeleteFunc(g.Events(600), func(ev *footfallv1.Event) bool { return ev.GetErase() != nil }) // it would remove rows
	for batch := range slices.Chunk(events, 50) {
		_, err := n.Publish(t.Context(), &footfallv1.EventBatch{Events: batch})
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool {
		n.waitIdle(t) // events of customers with several IDs still move between shards
		return len(n.warehouseRows(t)) == len(n.logRows(t))
	}, time.Minute, 50*time.Millisecond)

	copied := testConfig(t.TempDir())
	log, err := storage.Open(storage.Options{
		LogDir: copied.LogDir, StoreDir: copied.StoreDir, Identity: storage.Identity(copied.Shards, copied.Location, copied.Currency), Logger: n.logger,
	})
	require.NoError(t, err)
	lines := map[logRow][]warehouse.OrderLine{}
	for _, l := range rowsOf[warehouse.OrderLine](t, n, "order_lines") {
		at := logRow{Shard: l.Shard, LogOffset: l.LogOffset, LogIndex: l.LogIndex}
		lines[at] = append(lines[at], l)
	}
	records := map[logRow]*messages.Record{}
	batches := map[logRow][]*footfallv1.Event{}
	rows := rowsOf[warehouse.Event](t, n, "events")
	slices.SortFunc(rows, func(a, b warehouse.Event) int {
		return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.LogOffset, b.LogOffset), cmp.Compare(a.LogIndex, b.LogIndex))
	})
	var order []logRow
	for i := range rows {
		r := &rows[i]
		message := logRow{Shard: r.Shard, LogOffset: r.LogOffset}
		rec := records[message]
		if rec == nil {
			rec = &messages.Record{Type: messages.BatchRecord, FromNode: r.FromNode, Time: r.Written.UnixMilli()}
			records[message], order = rec, append(order, message)
			if r.RawType != nil && messages.RecordType(*r.RawType) == messages.ControlRecord {
				rec.Type, rec.Body = messages.ControlRecord, r.Raw
			}
		}
		if rec.Type == messages.ControlRecord {
			continue // also an early event that counts from there on
		}
		ev, err := r.Message(lines[logRow{Shard: r.Shard, LogOffset: r.LogOffset, LogIndex: r.LogIndex}])
		require.NoError(t, err)
		batches[message] = append(batches[message], ev)
	}
	for _, message := range order {
		rec := records[message]
		if rec.Body == nil {
			rec.Body, err = (&footfallv1.EventBatch{Events: batches[message]}).MarshalVT()
			require.NoError(t, err)
		}
		require.NoError(t, log.Log.Append(t.Context(), int(message.Shard), []messages.Record{*rec}))
	}
	require.NoError(t, log.Close())
	again := startNode(t, copied)
	again.waitIdle(t)
	for _, id := range g.Customers {
		want, err := n.host.Ask(t.Context(), id)
		require.NoError(t, err)
		have, err := again.host.Ask(t.Context(), id)
		require.NoError(t, err)
		require.Equal(t, want.Record, have.Record, id)
	}
}

// TestWarehouseFails checks that a warehouse that cannot be written stops nothing else, shows, and
// goes on once it can be written.
func TestWarehouseFails(t *testing.T) {
	c := testConfig(t.TempDir())
	c.WarehouseInterval = time.Millisecond
	place := filepath.Join(t.TempDir(), "warehouse")
	require.NoError(t, os.WriteFile(place, nil, 0o600)) // it should be a folder
	c.WarehouseURL = "file:" + place
	n := startNode(t, c)
	n.publish(t, purchase("a", "1", monday, "2.50"))
	n.waitIdle(t)
	require.Eventually(t, func() bool { return n.metric(t, "footfall_warehouse_errors_total", c.ClusterName) > 0 }, time.Minute, 20*time.Millisecond)
	require.Equal(t, http.StatusOK, n.get(t, "/readyz", nil))
	require.Positive(t, n.metric(t, "footfall_warehouse_late_seconds", c.ClusterName))
	require.NoError(t, os.Remove(place))
	require.Eventually(t, func() bool { return len(rowsOf[warehouse.OrderLine](t, n, "order_lines")) == 1 }, time.Minute, 20*time.Millisecond)
}
