package actors

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/fold"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/behavior/behaviortest"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// settle waits until all shards have folded their logs, and what they append to each other's.
func settle(t *testing.T, host *Host) {
	t.Helper()
	before := uint64(0)
	for range 100 {
		require.NoError(t, host.WaitIdle(t.Context(), false))
		sum := uint64(0)
		for shard := range host.cfg.Shards {
			_, next, err := host.log.Bounds(t.Context(), shard)
			require.NoError(t, err)
			sum += next
		}
		if sum == before {
			return
		}
		before = sum
	}
	t.Fatal("the shards pass events on to each other without an end")
}

// TestPeopleAgainstModel publishes histories of people with several IDs. Every person must be the
// one of a model that keeps all events, and every pair of things that can happen to a person must
// have come up, in both orders.
func TestPeopleAgainstModel(t *testing.T) {
	pairs := map[[2]behaviortest.Happening]int{}
	for seed := range local.Size[uint64](30, 250) {
		ids := []string{"guest:a", "guest:b", "k", "l", "shop-guest"}
		rnd := rand.New(rand.NewPCG(seed, 7))
		g := behaviortest.Generator{Rand: rnd, Zone: newYork, Customers: ids, Imports: seed%2 == 0, OnNode: true}
		events := g.People(2 + rnd.IntN(80))
		if peopleDifference(t, events, ids, pairs) != "" {
			events = behaviortest.Shrink(events, func(events []*footfallv1.Event) bool { return peopleDifference(t, events, ids, nil) != "" })
			t.Fatalf("seed %d:\n%s%s", seed, behaviortest.Format(events), peopleDifference(t, events, ids, nil))
		}
	}
	// Rare in random histories: a late order before a day with hundreds of orders, and a guest who
	// turns out to be that customer.
	walkIn := []*footfallv1.Event{purchase("k", "a", day1, "1.00"), purchase("k", "b", day1.AddDate(0, 0, -9), "1.00")}
	for i := range behavior.SharedOrders + 1 {
		walkIn = append(walkIn, purchase("k", fmt.Sprint(i), day1.AddDate(0, 0, 2).Add(time.Duration(i)*time.Minute), "1.00"))
	}
	walkIn = append(walkIn, purchase("guest:a", "c", day1, "2.00"), identify("guest:a", "i", "k", day1.AddDate(0, 0, 3), false))
	require.Empty(t, peopleDifference(t, walkIn, []string{"guest:a", "k"}, pairs))
	if local.Heavy() { // only all seeds together cover every pair
		require.Empty(t, behaviortest.Missing(pairs, behaviortest.Happenings))
	}
}

// peopleDifference folds events on a new node and returns the first difference between its people
// and the model's.
func peopleDifference(t *testing.T, events []*footfallv1.Event, ids []string, pairs map[[2]behaviortest.Happening]int) (difference string) {
	t.Helper()
	n := newTestNode(t, nil)
	n.start()
	defer n.stop()
	host := n.host
	people := behaviortest.NewPeople(newYork)
	memory, err := fold.NewMemory(newYork, "USD")
	require.NoError(t, err)
	now := time.Time{} // an erase is newer than all that happened
	for i, ev := range events {
		if ev.GetErase() != nil && now.After(ev.GetTime().AsTime()) {
			events[i] = proto.CloneOf(ev)
			events[i].Time = timestamppb.New(now)
		}
		if at := events[i].GetTime().AsTime(); at.After(now) {
			now = at
		}
	}
	verify := func() string {
		for shard := range host.cfg.Shards {
			v, err := host.Verify(t.Context(), shard)
			require.NoError(t, err)
			if len(v.Differences) > 0 {
				return fmt.Sprintf("shard %d: %+v", shard, v.Differences)
			}
		}
		return ""
	}
	steps := behaviortest.Steps(events)
	for i, step := range steps {
		if i > 0 { // the next checkpoint must have each later change
			if difference := verify(); difference != "" {
				return difference
			}
		}
		byShard := make([][]*footfallv1.Event, host.cfg.Shards)
		for _, ev := range step {
			people.Apply(ev)
			require.NoError(t, memory.Apply(ev))
			shard := messages.ShardOf(ev.CustomerId, host.cfg.Shards)
			byShard[shard] = append(byShard[shard], ev)
		}
		for shard, events := range byShard {
			require.NoError(t, host.Append(t.Context(), shard, events))
		}
		settle(t, host)
	}
	if people.Unclear {
		return ""
	}
	for _, id := range ids {
		model := people.Model(id)
		if pairs != nil {
			behaviortest.Pairs(pairs, model.Happened)
		}
		var l behavior.Lifetime
		a, err := host.Ask(t.Context(), id)
		for err == nil && a.Redirect != "" {
			a, err = host.Ask(t.Context(), a.Redirect)
		}
		if err == nil {
			l = a.Record.Lifetime()
		}
		if difference := disagreement(t, host, memory, a); difference != "" {
			return id + ": " + difference
		}
		m := model.Totals()
		want := fmt.Sprint(m.Purchases, m.ShoppingDays, m.Spend, m.Discount, m.PageViews, m.CartAdds, m.Redemptions, m.LastPurchase)
		got := fmt.Sprint(l.Purchases, l.ShoppingDays, l.Spend, l.Discount, l.PageViews, l.CartAdds, l.Redemptions, l.LastPurchase)
		if want != got {
			return fmt.Sprintf("%s: purchases, shopping days, spend, discount, views, carts, redemptions, last purchase are\n%s, not\n%s (%v)", id, got, want, err)
		}
	}
	return verify()
}

// disagreement compares what a node knows of a customer with the end of the customer's history, and
// with the fold of the same events in memory, which exports use.
func disagreement(t *testing.T, host *Host, memory *fold.Memory, a *Answer) string {
	t.Helper()
	if a == nil {
		return ""
	}
	// The bytes differ, because a node notes when it has accepted an order.
	describe := func(r behavior.Record) string {
		var f behavior.Features
		r.Features(r.LastEvent(), a.Calendar, &f)
		return fmt.Sprint(r.Lifetime(), f, r.Attributes(), r.Aliases(), r.KnownAs(), r.Shared())
	}
	if exported := memory.Record(a.CustomerID); describe(exported) != describe(a.Record) {
		return fmt.Sprintf("the node has %+v, an export %+v", a.Record.Lifetime(), exported.Lifetime())
	}
	var end behavior.Record
	_, err := host.History(t.Context(), a.CustomerID, 10_000, func(e logscan.HistoryEntry) error {
		end = e.Record
		return nil
	})
	require.NoError(t, err)
	if !bytes.Equal(end, a.Record) {
		return fmt.Sprintf("the node has %+v, the history ends with %+v", a.Record.Lifetime(), end.Lifetime())
	}
	return ""
}
