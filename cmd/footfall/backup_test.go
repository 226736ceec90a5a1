package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/internal/format"
	"footfall/cmd/footfall/internal/offline"
	"footfall/deploy/local"
	"footfall/internal/warehouse"
	"footfall/messages/footfallv1"
)

// backedUpNode is a single node in which each order has one unit of money.
type backedUpNode struct {
	*client.Client
	dir, addr string
	stop      func()
}

func startBackedUpNode(t *testing.T, dir string) *backedUpNode {
	t.Helper()
	n := &backedUpNode{dir: dir}
	n.addr, n.stop = clitest.StartNode(t, dir, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	var err error
	n.Client, err = client.Dial(n.addr, client.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = n.Conn.Close() })
	return n
}

func (n *backedUpNode) buy(t *testing.T, customer, order string) {
	answer, err := n.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{{
		EventId: order, CustomerId: customer, Time: timestamppb.New(time.Date(2017, 1, 2, 12, 0, 0, 0, time.UTC)),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{ProductId: "1", Quantity: 1, Amount: "1"}}}},
	}}})
	if assert.NoError(t, err) {
		assert.Empty(t, answer.GetRejected())
	}
}

func (n *backedUpNode) flush(t *testing.T) {
	_, err := n.FlushWarehouse(t.Context(), &footfallv1.FlushWarehouseRequest{Wait: true})
	assert.NoError(t, err)
}

// orders returns the number of valid orders in the warehouse, once it has all events.
func (n *backedUpNode) orders(t *testing.T) (orders int64) {
	t.Helper()
	n.flush(t)
	w, err := warehouse.Open(t.Context(), filepath.Join(n.dir, "warehouse"))
	require.NoError(t, err)
	require.NoError(t, warehouse.Retry(func() error {
		content, err := w.Snapshot(t.Context())
		require.NoError(t, err)
		for _, at := range content.Positions {
			require.False(t, at.Partial)
		}
		totals, err := w.Totals(t.Context(), content, nil)
		orders = totals.Orders
		return err
	}))
	return orders
}

// Orders arrive and the warehouse is written throughout the backups.
func TestBackupOfRunningNode(t *testing.T) {
	dir := t.TempDir()
	n := startBackedUpNode(t, filepath.Join(dir, "old"))
	succeed(t, "import", clitest.WriteFile(t, "products.csv", "sku,name\n1,Tea\n"), "--yes", "--node", n.addr)
	succeed(t, "audiences", "save", "everyone", "--where", "true", "--node", n.addr)
	var (
		accepted atomic.Int64
		stopped  atomic.Bool
		load     sync.WaitGroup
	)
	buy := func() {
		n.buy(t, fmt.Sprint(accepted.Load()%20), fmt.Sprint(accepted.Load()))
		accepted.Add(1)
	}
	for range 20 {
		buy()
	}
	n.flush(t)
	for _, work := range []func(){buy, func() { n.flush(t) }} {
		load.Go(func() {
			for !stopped.Load() {
				work()
			}
		})
	}
	type span struct{ before, after int64 }
	backups := map[string]span{}
	for i := range local.Size(1, 10) {
		file, before := filepath.Join(dir, fmt.Sprint(i, ".footfall")), accepted.Load()
		assert.Contains(t, footfall(t, "", "backup", file, "--node", n.addr).out, "has log, store and warehouse of 4 shards as of ")
		backups[file] = span{before, accepted.Load() + 1}
	}
	stopped.Store(true)
	load.Wait()
	require.NoDirExists(t, filepath.Join(n.dir, "store", "snapshot.tmp"))

	for file, accepted := range backups {
		succeed(t, "restore", file, "--data", file+".data")
		restored := startBackedUpNode(t, file+".data")
		orders := restored.orders(t)
		require.GreaterOrEqual(t, orders, accepted.before)
		require.LessOrEqual(t, orders, accepted.after)
		require.Equal(t, "4 shards, 20 customers, "+format.Count(orders)+" events: equal\n", succeed(t, "verify", "--node", restored.addr))
		require.Contains(t, succeed(t, "products", "--node", restored.addr), "Tea")
		require.Contains(t, succeed(t, "audiences", "--node", restored.addr), "everyone")
		restored.stop()

		require.Contains(t, footfall(t, "", "restore", file, "--data", file+".data").err, "already exists: choose another folder")
		require.NoError(t, os.Mkdir(filepath.Join(file+".data", "restore.tmp"), 0o700))
		require.Contains(t, footfall(t, "", "restore", file, "--data", file+".data").err, "from an interrupted restore: delete it")
	}
}

func TestRestoreRepeatsErasures(t *testing.T) {
	dir := t.TempDir()
	file, data := filepath.Join(dir, "monday.footfall"), filepath.Join(dir, "restored")
	n := startBackedUpNode(t, filepath.Join(dir, "old"))
	erase := func(id string) { succeed(t, "erase", id, "--yes", "--node", n.addr) }
	n.buy(t, "returned", "1")
	erase("returned")
	n.buy(t, "in the store", "2")
	n.flush(t)
	n.buy(t, "in the log", "3")
	n.buy(t, "kept", "4")
	succeed(t, "backup", file, "--node", n.addr)
	n.buy(t, "after the backup", "5")
	erased := []string{"in the store", "in the log", "after the backup"}
	for _, id := range erased {
		erase(id)
	}
	n.stop()

	var result offline.BackupResult
	require.NoError(t, json.Unmarshal([]byte(succeed(t, "restore", file, "--data", data, "--erasures", n.dir, "-o", "json")), &result))
	require.Equal(t, len(erased), result.Erased)
	n = startBackedUpNode(t, data)
	n.buy(t, "after the backup", "5") // its publisher sends it again
	require.EqualValues(t, 1, n.orders(t))
	for _, id := range erased {
		_, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
		require.Equal(t, codes.NotFound, status.Code(err), id)
	}
	succeed(t, "verify", "--node", n.addr)

	// The same for a stopped node, and for damaged files.
	stopped := filepath.Join(dir, "stopped.footfall")
	require.Contains(t, footfall(t, "", "backup", stopped, "--data", data).err, "for a node that runs, leave out --data")
	require.NoFileExists(t, stopped)
	n.stop()
	succeed(t, "backup", stopped, "--data", data)
	require.Contains(t, footfall(t, "", "backup", stopped, "--data", data).err, "already exists")
	require.Contains(t, footfall(t, "", "restore", stopped, "--data", data).err, "already exists")
	whole, err := os.ReadFile(stopped)
	require.NoError(t, err)
	flipped := []byte(string(whole))
	flipped[len(flipped)/2] ^= 1
	again := filepath.Join(dir, "again")
	for _, content := range [][]byte{nil, []byte("hello"), whole[:len(whole)/2], whole[:len(whole)-1], flipped} {
		r := footfall(t, "", "restore", clitest.WriteFile(t, "damaged", string(content)), "--data", again)
		require.Contains(t, r.err, "the file is damaged, incomplete or no backup", len(content))
		require.NoDirExists(t, filepath.Join(again, "log"))
	}
	require.Contains(t, succeed(t, "restore", stopped, "--data", again), "erased after the backup are back")
	n = startBackedUpNode(t, again)
	require.EqualValues(t, 1, n.orders(t))
	n.stop()
	require.Contains(t, succeed(t, "rebuild", "--from", again, "--data", filepath.Join(dir, "rebuilt")), "Rebuilt 1 customer in")
	n = startBackedUpNode(t, filepath.Join(dir, "rebuilt"))
	n.buy(t, "after the backup", "5")
	require.EqualValues(t, 1, n.orders(t), "a rebuild keeps the repeated erasures")
}

func TestBackupRejectsWrongUsage(t *testing.T) {
	dir := t.TempDir()
	for _, tt := range []struct {
		args string
		code int
		want string
	}{
		{"backup", cli.ExitUsage, "FILE is missing"},
		{"backup " + dir + "/f --data no/such", cli.ExitFailed, "is not the data folder of a node"},
		{"restore f", cli.ExitUsage, "--data is missing"},
		{"restore no-such --data " + dir + "/x", cli.ExitFailed, "no such file"},
		{"restore f --data " + dir + "/x --erasures " + dir, cli.ExitFailed, "no warehouse is there"},
	} {
		r := footfall(t, "", strings.Fields(tt.args)...)
		require.Equal(t, tt.code, r.code, "%s: %s", tt.args, r.err)
		require.Contains(t, r.err, tt.want, tt.args)
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
