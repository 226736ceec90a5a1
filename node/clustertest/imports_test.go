package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// countOrders scans all shards through a node, and returns the number of orders by visible ID.
func countOrders(t *testing.T, m *member) map[string]int {
	t.Helper()
	orders := map[string]int{}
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
				orders[c.GetCustomerId()] += len(c.GetOrders())
			}
		}
	}
	return orders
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
