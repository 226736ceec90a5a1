package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestFailoverToLaggingReplica promotes a replica that lacks checkpoints, transitions and warehouse
// commits. Afterwards half of the shards get events and the others stay idle. Every confirmed order
// and an erasure survive a restart, the receiver gets each transition under one ID, and the
// warehouse equals the log.
func TestFailoverToLaggingReplica(t *testing.T) {
	local.SkipUnlessHeavy(t)
	failOver(t, (*local.Replica).FailOver, func(p *local.Postgres, _ *local.Replica) string { return p.URL("") })
}

// TestFailoverToSecondHost is that failover to a replica that keeps its own address.
func TestFailoverToSecondHost(t *testing.T) {
	local.SkipUnlessHeavy(t)
	failOver(t, (*local.Replica).Promote, func(p *local.Postgres, r *local.Replica) string {
		return strings.Replace(p.URL(""), p.Address(), p.Address()+","+r.Address(), 1) + "&target_session_attrs=read-write"
	})
}

// TestFailoverBehindPgBouncer is that failover for a node whose connections end at a pooler.
func TestFailoverBehindPgBouncer(t *testing.T) {
	local.SkipUnlessHeavy(t)
	failOver(t, (*local.Replica).FailOver, func(p *local.Postgres, _ *local.Replica) string { return local.TestPgBouncer(t, p, nil).URL("") })
}

func failOver(t *testing.T, promote func(*local.Replica, context.Context) error, storeURL func(*local.Postgres, *local.Replica) string) {
	servers := local.TestCluster(t, local.BrokerOptions{}, local.PostgresOptions{Unsynced: true})
	broker, postgres := servers.Broker, servers.Postgres
	replica, err := postgres.StartReplica(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, replica.Stop(context.WithoutCancel(t.Context()))) })
	receiver := newHook(t)
	c := withHook(t, brokerConfig(t.TempDir(), broker.URL()), receiver)
	c.StoreDir, c.StoreDatabases, c.ClusterListen = "", []string{storeURL(postgres, replica)}, "127.0.0.1:0"
	c.Shards, c.CustomerMemory, c.WarehouseInterval, c.DrainDelay = 2, 1, 100*time.Millisecond, 0
	c.WarehouseURL, c.Destinations[0].Audiences = t.TempDir(), []string{"vips"}
	n := startWithVIPs(t, c)

	const customers, busyShard = 1800, 0 // more customers than fit in memory
	orders := map[string]uint64{}
	order := func(round int, wanted func(id string) bool) {
		var events []*footfallv1.Event
		for i := range customers {
			if id := fmt.Sprint("c", i); wanted(id) {
				events = append(events, purchase(id, fmt.Sprint("order-", round), monday.Add(time.Duration(round)*time.Hour), "1.00"))
				orders[id]++
			}
		}
		for batch := range slices.Chunk(events, 500) {
			n.publish(t, batch...)
		}
	}
	everyone := func(string) bool { return true }
	erased, stays := idInShard("erased", busyShard+1, c.Shards), idInShard("stays", busyShard+1, c.Shards)
	leaves, returns := idInShard("leaves", busyShard, c.Shards), idInShard("returns", busyShard, c.Shards)
	// settle waits until the store, the receiver and the warehouse have everything.
	settle := func(transitions map[string][]string) {
		t.Helper()
		_, err := n.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{}) // no member scores
		require.NoError(t, err)
		require.NoError(t, n.host.Checkpoint(t.Context()))
		notErased := func(rows []logRow) []logRow {
			return slices.DeleteFunc(rows, func(r logRow) bool { return r.CustomerID == erased })
		}
		want := notErased(n.logRows(t))
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			for customer, changes := range transitions {
				require.Equal(c, changes, receiver.of(customer), customer)
			}
			listed, _ := n.warehouse.Files()
			present, err := n.warehouse.Warehouse.List(t.Context(), "")
			require.NoError(c, err)
			require.Len(c, present, len(listed), "the warehouse has files that the store does not list, or lacks some")
			for _, f := range listed {
				require.Contains(c, present, f.File)
			}
			require.True(c, slices.Equal(want, notErased(n.warehouseRows(c))), "the warehouse differs from the log")
		}, 2*time.Minute, 100*time.Millisecond)
	}

	order(0, everyone)
	n.publish(t, purchase(erased, "order", monday, "1.00"))
	n.members(t, "yes", returns)
	settle(map[string][]string{returns: {"entered"}})
	require.NoError(t, replica.Disconnect(t.Context()))

	order(1, everyone)
	n.members(t, "yes", leaves, stays)
	n.members(t, "no", returns)
	_, err = n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: erased})
	require.NoError(t, err)
	settle(map[string][]string{returns: {"entered", "left"}, leaves: {"entered"}, stays: {"entered"}})
	before := n.host.Status()
	require.Less(t, before[busyShard].Resident, before[busyShard].Customers, "no customer is passivated")
	require.NoError(t, promote(replica, t.Context()))

	order(2, func(id string) bool { return messages.ShardOf(id, c.Shards) == busyShard && len(id)%2 == 1 })
	n.members(t, "no", leaves)
	n.members(t, "yes", returns)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for shard, status := range n.host.Status() {
			require.Equal(c, messages.ShardActive, status.State)
			require.Greater(c, status.Epoch, before[shard].Epoch, "shard %d was not reloaded", shard)
		}
	}, time.Minute, 10*time.Millisecond)
	require.EqualValues(t, c.Shards, n.metric(t, "footfall_store_regressions_total", "0"))
	final := map[string][]string{returns: {"entered", "left", "entered"}, leaves: {"entered", "left"}, stays: {"entered"}}
	settle(final)

	n.stop(t)
	n = startWithVIPs(t, c)
	settle(final)
	n.replayAll(t)
	n.unknown(t, erased)
	for id, count := range orders {
		if !local.Heavy() && !strings.HasSuffix(id, "7") {
			continue // replayAll has compared all customers with the log
		}
		customer, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
		require.NoError(t, err)
		require.Equal(t, count, customer.GetLifetime().GetPurchases(), id)
	}
	require.Zero(t, n.metric(t, "footfall_store_regressions_total", "0"))
}

// idInShard returns a customer ID of a shard.
func idInShard(prefix string, shard, shards int) string {
	for i := 0; ; i++ {
		if id := fmt.Sprint(prefix, i); messages.ShardOf(id, shards) == shard {
			return id
		}
	}
}
