package actors

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/listing"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// Histories that fill several pages are listed, evaluated, corrected, merged and erased after a
// restart, when their pages are only in the store.
func TestPagesInTheStore(t *testing.T) {
	const customers, orders = 20, 400
	const rule = `orders.product("coat").count() > 0`
	n, _ := newAudienceNode(t)
	n.cfg.MemoryBudget = 1
	n.audiences = rules(t, "any", "purchases > 0")
	n.start()
	defer func() { n.stop() }()
	var events []*footfallv1.Event
	for c := range customers {
		for i := range orders {
			ev := purchase(fmt.Sprint("c", c), fmt.Sprint("o", c, "-", i), day1.AddDate(0, 0, 3*(i-orders)), "1.00")
			if i == 0 && c%2 == 0 {
				ev.GetPurchase().Lines[0].ProductId = "coat"
			}
			events = append(events, ev)
		}
	}
	n.publish(events...)
	restart := func() {
		settle(t, n.host)
		n.stop()
		n.start()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
	}
	check := func(want ...string) {
		t.Helper()
		var listed, members []string
		_, audiences := n.committed()
		for shard := range n.cfg.Shards {
			for _, c := range selectAll(t, n.host, shard, listing.Request{Where: condition(t, rule), Limit: 100}) {
				listed = append(listed, c.Place.ID)
			}
			v, err := n.host.Verify(t.Context(), shard)
			require.NoError(t, err)
			require.Empty(t, v.Differences)
		}
		for id, names := range audiences {
			if len(names) > 0 {
				members = append(members, id)
			}
		}
		require.ElementsMatch(t, want, listed)
		require.ElementsMatch(t, want, members)
	}
	n.audiences = rules(t, "coats", rule)
	restart()
	check("c0", "c2", "c4", "c6", "c8", "c10", "c12", "c14", "c16", "c18")

	restart()
	later := timestamppb.New(day1.Add(time.Hour))
	corrected := purchase("c1", "o1-7", day1.AddDate(0, 0, 3*(7-orders)), "5.00")
	corrected.GetPurchase().Lines[0].ProductId = "coat"
	n.publish(corrected, events[2*orders], // a repeat
		&footfallv1.Event{EventId: "o4-0", CustomerId: "c4", Time: later, Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{}}},
		&footfallv1.Event{EventId: "r", CustomerId: "c6", Time: later, Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: "o6-0", Amount: "1.00"}}},
		&footfallv1.Event{EventId: "e", CustomerId: "c10", Time: later, Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}},
		identify("c8", "i", "c3", day1, true))
	restart()
	check("c0", "c1", "c2", "c3", "c12", "c14", "c16", "c18")
	for id, want := range map[string]int{"c1": orders, "c2": orders, "c3": 2 * orders, "c4": orders - 1} {
		a, err := n.host.AskWithOrders(t.Context(), id)
		require.NoError(t, err)
		require.Greater(t, len(a.Pages), 2, id)
		require.Len(t, behavior.History{Record: a.Record, Pages: a.Pages}.Orders(nil), want, id)
	}
	for shard := range n.cfg.Shards {
		stored, err := n.host.store.Scan(t.Context(), shard, n.host.ShardStatus(shard).Epoch, "", 1<<30)
		require.NoError(t, err)
		for _, c := range stored {
			require.NotContains(t, string(c.Value), "o10-", "an order of the erased customer")
			require.False(t, c.ID != "c8" && behavior.PageOwner(c.ID) == "c8", "a page of the merged ID")
		}
	}
}
