package node

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/actors/fold"
	"footfall/deploy/local"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/copies"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// refuse makes a dead letter of a customer, and waits until the warehouse has its copy.
func (n *testNode) refuse(t *testing.T, customer string) {
	t.Helper()
	n.appendRecords(t, messages.ShardOf(customer, n.cfg.Shards), eventRecord(t, view(customer, "", monday)))
	n.awaitCopy(t, customer)
}

func (n *testNode) awaitCopy(t *testing.T, customer string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.Contains(c, customersOf(copiedDeadLetters(t.Context(), c, n.files)), customer)
	}, time.Minute, 10*time.Millisecond)
}

// copiedDeadLetters returns the dead letters that a rebuild would restore.
func copiedDeadLetters(ctx context.Context, t require.TestingT, w *warehouse.Warehouse) (all []*footfallv1.DeadLetter) {
	require.NoError(t, warehouse.Retry(func() error {
		all = nil
		_, err := copies.RestoreDeadLetters(ctx, copies.DeadLetterSources{Warehouse: w}, 1, func(_ context.Context, letters []*footfallv1.DeadLetter) error {
			all = append(all, letters...)
			return nil
		})
		return err
	}))
	return all
}

func customersOf(letters []*footfallv1.DeadLetter) (ids []string) {
	for _, l := range letters {
		ids = append(ids, l.GetCustomerId())
	}
	return ids
}

func TestOldStoreCatchesUp(t *testing.T) { testOldStoreCatchesUp(t, testConfig(t.TempDir())) }

func testOldStoreCatchesUp(t *testing.T, c *config.Config) {
	if c.LogBroker != "" {
		local.SkipUnlessHeavy(t)
	}
	ctx := t.Context()
	n := startNode(t, c)
	save := func(name string) {
		_, err := n.audiences.Save(ctx, &footfallv1.Audience{Name: name, Where: "true"}, nil)
		require.NoError(t, err)
	}
	save("deleted")
	n.refuse(t, "dropped before")
	n.stop(t)
	old := c.StoreDir + ".old"
	require.NoError(t, os.CopyFS(old, os.DirFS(c.StoreDir)))

	n = startNode(t, c)
	save("saved")
	require.NoError(t, n.audiences.Delete(ctx, "deleted"))
	n.putProducts(t, &footfallv1.Product{ProductId: "tea", Name: "Tea"})
	for _, customer := range []string{"dropped after", "erased", "kept"} {
		n.refuse(t, customer)
	}
	for _, customer := range []string{"dropped before", "dropped after"} {
		dropped, err := n.DropDeadLetters(ctx, &footfallv1.DropDeadLettersRequest{All: true, CustomerId: customer})
		require.NoError(t, err)
		require.EqualValues(t, 1, dropped.GetDropped())
	}
	_, err := n.EraseCustomer(ctx, &footfallv1.EraseCustomerRequest{CustomerId: "erased"})
	require.NoError(t, err)
	n.stop(t)

	c.StoreDir = old
	n = startNode(t, c)
	require.NotNil(t, n.audiences.Get("saved"))
	require.Nil(t, n.audiences.Get("deleted"))
	require.Equal(t, 1, n.host.Catalogue().Len())
	n.waitIdle(t)
	require.NoError(t, n.host.Checkpoint(ctx))
	require.Equal(t, []string{"kept"}, customersOf(n.listDeadLetters(t)))
	require.Equal(t, []string{"kept"}, customersOf(copiedDeadLetters(ctx, t, n.files)))
}

// The dead letters of the bridge are in no log and no store.
func testDeadLettersOfBridgeAreCopied(t *testing.T, b *local.Broker, vhost string) {
	n := startNode(t, brokerConfig(t.TempDir(), b.URLIn(vhost, "node")))
	newExternalPublisher(t, b.URLIn(vhost, publisherUser)).publish(t, "", jsonMessage(viewJSON("900", "")))
	n.awaitCopy(t, "900")
	queued := n.listDeadLetters(t)
	require.Len(t, queued, 1)
	require.EqualExportedValues(t, queued, copiedDeadLetters(t.Context(), t, n.files))
}

func TestReceiptWaitsForTheWarehouse(t *testing.T) {
	ctx, c := t.Context(), testConfig(t.TempDir())
	c.CheckpointInterval = time.Hour
	n := startNode(t, c)
	const main = "900"
	guest := idElsewhere("guest:", c.Shards, main)
	n.publish(t, purchase(main, "o1", monday, "7.00"), purchase(guest, "o2", monday, "5.00"), identify(guest, "i", main, monday.Add(time.Hour)))
	n.waitIdle(t)
	n.waitIdle(t)
	_, err := n.FlushWarehouse(ctx, &footfallv1.FlushWarehouseRequest{Wait: true})
	require.NoError(t, err)
	require.NotEmpty(t, rowsOf[warehouse.Order](t, n, warehouse.Orders.Name))

	blocked := c.Warehouse() + "/" + warehouse.Tombstones.Name
	require.NoError(t, os.WriteFile(blocked, nil, 0o600))
	_, err = n.EraseCustomer(ctx, &footfallv1.EraseCustomerRequest{CustomerId: guest})
	require.Equal(t, codes.Unavailable, status.Code(err), err)
	require.ErrorContains(t, err, "the customer is erased, but the warehouse does not have the tombstone yet")
	n.unknown(t, main)

	// The second call no longer knows the other ID.
	require.NoError(t, os.Remove(blocked))
	_, err = n.EraseCustomer(ctx, &footfallv1.EraseCustomerRequest{CustomerId: guest})
	require.NoError(t, err)
	content, err := n.files.Snapshot(ctx)
	require.NoError(t, err)
	totals, err := n.files.Totals(ctx, content, nil)
	require.NoError(t, err)
	require.Zero(t, totals)
	tombstones, err := warehouse.ReadTombstones(ctx, n.files, content.Table(warehouse.Tombstones.Name))
	require.NoError(t, err)
	for _, id := range []string{main, guest} {
		covers := func(at time.Time) bool {
			return slices.ContainsFunc(tombstones, func(s warehouse.Tombstone) bool {
				return s.Proto().GetCustomer() == fold.HashErased(s.EraseKey().GetKey(), id) && !s.Until.Before(at)
			})
		}
		require.True(t, covers(monday.Add(time.Hour)), id)
		require.False(t, covers(monday.AddDate(1, 0, 0)), id)
	}
}
