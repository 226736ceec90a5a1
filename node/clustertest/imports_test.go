package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/internal/datasets/orders"
	"footfall/internal/imports"
	"footfall/messages/footfallv1"
)

// countOrders scans all shards through a node, and returns the number of orders by visible ID.
func countOrders(t *testing.T, m *member) map[string]int {
	t.Helper()
	counts := map[string]int{}
	eachScanned(t, m, func(c *footfallv1.ScannedCustomer) { counts[c.GetCustomerId()] += len(c.GetOrders()) })
	return counts
}

func eachScanned(t *testing.T, m *member, visit func(*footfallv1.ScannedCustomer)) {
	t.Helper()
	for shard := range uint32(shards) {
		stream, err := m.ScanOrders(t.Context(), &footfallv1.ScanOrdersRequest{Shard: shard, SkipRelays: shard > 0})
		require.NoError(t, err)
		for {
			response, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				break
			}
			require.NoError(t, err)
			for _, c := range response.GetCustomers() {
				visit(c)
			}
		}
	}
}

// TestImports scans and undoes an import on three nodes, while the shards of one leave and come back.
func TestImports(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t)
	n1 := c.member(t, "n1").run(t)
	n2, n3 := c.member(t, "n2", n1).run(t), c.member(t, "n3", n1).run(t)
	awaitBalance(t, n1, n2, n3)

	var writers errgroup.Group
	for i := range 12 {
		writers.Go(func() error {
			_, err := []*member{n1, n2, n3}[i%3].PutImport(t.Context(), &footfallv1.ImportInfo{Id: fmt.Sprint("i", i%2), State: footfallv1.ImportState_IMPORT_STATE_DONE})
			return err
		})
	}
	require.NoError(t, writers.Wait())

	order := func(customer, id string, from *footfallv1.Import) *footfallv1.Event {
		return &footfallv1.Event{
			EventId: id, CustomerId: customer, Time: timestamppb.New(monday), Import: from,
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{ProductId: "p", Amount: "2.50"}}}},
		}
	}
	var events []*footfallv1.Event
	live, all := map[string]int{}, map[string]int{}
	for i := range customers { // the imported orders reach each customer by relays
		id, old := customer(i), fmt.Sprint("old-", i)
		events = append(events, order(id, "live", nil), &footfallv1.Event{
			EventId: "i", CustomerId: old, Time: timestamppb.New(monday), Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: id, Merge: true}},
		})
		for k := range 100 {
			events = append(events, order(old, fmt.Sprint(k), &footfallv1.Import{Id: "i0", AsOf: timestamppb.New(monday)}))
		}
		live[id], all[id] = 1, 101
	}
	published, err := n1.Publish(t.Context(), &footfallv1.EventBatch{Events: events})
	require.NoError(t, err)
	require.Empty(t, published.GetRejected())
	require.Equal(t, all, countOrders(t, n2))

	// during repeats check until a change of the members has moved all shards.
	during := func(change error, check func(), members ...*member) {
		t.Helper()
		require.NoError(t, change)
		require.NoError(t, local.Await(t.Context(), func(ctx context.Context) error {
			check()
			_, err := local.Owners(ctx, n1.Client, len(members))
			return err
		}))
		awaitBalance(t, members...)
	}
	_, err = n1.DrainMembers(t.Context(), &footfallv1.DrainMembersRequest{Members: []string{"n3"}})
	during(err, func() { require.Equal(t, all, countOrders(t, n1)) }, n1, n2)
	_, err = n1.AdmitMembers(t.Context(), &footfallv1.AdmitMembersRequest{Members: []string{"n3"}})
	during(err, func() {
		_, err := n2.UndoImport(t.Context(), &footfallv1.UndoImportRequest{Id: "i0"})
		require.NoError(t, err)
		require.Equal(t, live, countOrders(t, n3))
	}, n1, n2, n3)

	list, err := n3.ListImports(t.Context(), &footfallv1.ListImportsRequest{})
	require.NoError(t, err)
	states := map[string]footfallv1.ImportState{}
	for _, info := range list.GetImports() {
		states[info.GetId()] = info.GetState()
	}
	require.Equal(t, map[string]footfallv1.ImportState{"i0": footfallv1.ImportState_IMPORT_STATE_UNDONE, "i1": footfallv1.ImportState_IMPORT_STATE_DONE}, states)
}

// TestImportFiles imports a file, corrects its mapping, moves orders with a newer export, and undoes
// that, each through another of three nodes.
func TestImportFiles(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c, dir := newCluster(t), t.TempDir()
	settings := map[string]string{"clock": "wall", "warehouse.url": "file:" + t.TempDir()}
	n1 := c.memberWith(t, local.NodeOptions{Name: "n1", Settings: settings}).run(t)
	n2 := c.memberWith(t, local.NodeOptions{Name: "n2", Settings: settings}, n1).run(t)
	n3 := c.memberWith(t, local.NodeOptions{Name: "n3", Settings: settings}, n1).run(t)
	awaitBalance(t, n1, n2, n3)

	// export writes a file, and returns what its clerks and buyers have spent.
	const count = 600
	export := func(name string, moves bool) (clerks, buyers map[string]int64) {
		var text strings.Builder
		text.WriteString("order,clerk,buyer,time,total,refunded\n")
		clerks, buyers = map[string]int64{}, map[string]int64{}
		for n := range count {
			clerk, buyer, total, refunded := fmt.Sprint("clerk-", n%7), customer(n), int64(10+n%90), int64(n%4)
			if moves && n%3 == 0 {
				buyer += "-new"
			}
			fmt.Fprintf(&text, "%d,%s,%s,%s,%d,%d\n", n, clerk, buyer, monday.Add(time.Duration(n)*time.Hour).Format(time.RFC3339), total, refunded)
			clerks[clerk] += (total - refunded) * 10_000
			buyers[buyer] += (total - refunded) * 10_000
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text.String()), 0o600))
		return clerks, buyers
	}
	run := func(m *member, name, column string) *imports.Result {
		t.Helper()
		mapping, err := orders.Parse([]byte("columns: {order: order, customer: " + column + ", time: time, total: total, refunded: refunded}"))
		require.NoError(t, err)
		i, err := imports.Open(t.Context(), m.Client, imports.Options{Files: []string{filepath.Join(dir, name)}, Mapping: mapping, Dir: dir})
		require.NoError(t, err)
		defer func() { require.NoError(t, i.Close()) }()
		r, err := i.Run(t.Context())
		require.NoError(t, err)
		require.Empty(t, r.Failures)
		return r
	}
	has := func(m *member, want map[string]int64) {
		t.Helper()
		spend := map[string]int64{}
		eachScanned(t, m, func(c *footfallv1.ScannedCustomer) {
			for _, o := range c.GetOrders() {
				if require.Zero(t, o.GetHeld()); !o.GetRefund() && !o.GetVoided() {
					spend[c.GetCustomerId()] += o.GetAmount() - o.GetRefunded()
				}
			}
		})
		require.Equal(t, want, spend)
	}
	clerks, buyers := export("first.csv", false)
	_, moved := export("second.csv", true)

	wrong := run(n1, "first.csv", "clerk")
	has(n2, clerks)
	right := run(n2, "first.csv", "buyer")
	require.Equal(t, []string{wrong.ID}, right.Replaces)
	has(n3, buyers)

	_, err := n3.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{{
		EventId: "live", CustomerId: customer(0), Time: timestamppb.New(monday.AddDate(1, 0, 0)),
		Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: "0", Amount: "1"}},
	}}})
	require.NoError(t, err)
	buyers[customer(0)] -= 10_000
	moved[customer(0)+"-new"] -= 10_000
	second := run(n3, "second.csv", "buyer")
	require.EqualValues(t, count/3, second.Comparison.Moved.Count)
	has(n1, moved)
	require.Zero(t, run(n1, "second.csv", "buyer").Sent)

	_, err = imports.Undo(t.Context(), n2.Client, second.ID, nil)
	require.NoError(t, err)
	has(n3, buyers)
}
