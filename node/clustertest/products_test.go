package clustertest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// TestProducts changes the catalogue on two nodes at once. Both have all products, and the
// warehouse has them in one file. One node answers for the products of all customers.
func TestProducts(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t)
	settings := map[string]string{"warehouse.url": "file:" + t.TempDir(), "warehouse.interval": "200ms"}
	first := c.memberWith(t, local.NodeOptions{Name: "n1", Settings: settings}).run(t)
	nodes := []*member{first, c.memberWith(t, local.NodeOptions{Name: "n2", Settings: settings}, first).run(t)}
	awaitBalance(t, nodes...)
	put := func(m *member, id string) error {
		_, err := footfallv1.NewProductServiceClient(m.Conn).PutProducts(t.Context(), &footfallv1.PutProductsRequest{
			Products: []*footfallv1.Product{{ProductId: id, Name: "Name of " + id}},
		})
		return err
	}
	var writers errgroup.Group
	for i := range 40 {
		writers.Go(func() error { return put(nodes[i%2], fmt.Sprint(i)) })
	}
	require.NoError(t, writers.Wait())
	for _, m := range nodes {
		list, err := footfallv1.NewProductServiceClient(m.Conn).ListProducts(t.Context(), &footfallv1.ListProductsRequest{})
		require.NoError(t, err)
		require.EqualValues(t, 40, list.GetTotal())
	}

	// The second node learns this product only by polling.
	require.NoError(t, put(first, "p"))
	var events []*footfallv1.Event
	for i := range customers {
		events = append(events, &footfallv1.Event{
			EventId: "b", CustomerId: customer(i), Time: timestamppb.New(monday),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{ProductId: "p", Amount: "2.50"}}}},
		})
	}
	_, err := first.Publish(t.Context(), &footfallv1.EventBatch{Events: events})
	require.NoError(t, err)
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		for i := range customers {
			orders, err := first.ListOrders(t.Context(), &footfallv1.ListOrdersRequest{CustomerId: customer(i)})
			require.NoError(ct, err)
			require.Equal(ct, "Name of p", orders.GetOrders()[0].GetLines()[0].GetName())
			list, err := first.Recommend(t.Context(), &footfallv1.RecommendRequest{CustomerId: customer(i)})
			require.NoError(ct, err)
			require.Len(ct, list.GetProducts(), 1)
			require.Equal(ct, "bought", list.GetProducts()[0].GetSource())
			likes, err := first.GetFavourites(t.Context(), &footfallv1.GetFavouritesRequest{CustomerId: customer(i)})
			require.NoError(ct, err)
			require.Len(ct, likes.GetProducts(), 1)
		}
		buyers, err := first.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{LikelyToBuy: "p", Limit: 2000})
		require.NoError(ct, err)
		require.Len(ct, buyers.GetCustomers(), customers)
		for _, c := range buyers.GetCustomers() {
			require.Contains(ct, c.GetReason(), "bought once")
		}
		files, err := first.ListWarehouseFiles(t.Context(), &footfallv1.ListWarehouseFilesRequest{Table: "products"})
		require.NoError(ct, err)
		require.Len(ct, files.GetFiles(), 1)
		require.EqualValues(ct, 41, files.GetFiles()[0].GetRows())
	}, 2*time.Minute, 100*time.Millisecond)

	// The statistics of products count the customers of both nodes, and both nodes have them.
	events = events[:0]
	for i := range customers {
		events = append(events, &footfallv1.Event{
			EventId: "own", CustomerId: customer(i), Time: timestamppb.New(monday),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{ProductId: "of " + customer(i), Amount: "1"}}}},
		})
	}
	_, err = first.Publish(t.Context(), &footfallv1.EventBatch{Events: events})
	require.NoError(t, err)
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		for i := range customers {
			list, err := first.Recommend(t.Context(), &footfallv1.RecommendRequest{CustomerId: customer(i), New: true, Limit: 100})
			require.NoError(ct, err)
			require.Len(ct, list.GetProducts(), customers-1)
		}
	}, waitTimeout, 100*time.Millisecond)
}
