package actors

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

func identify(customer, id, as string, at time.Time, merge bool) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at),
		Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: as, Merge: merge}},
	}
}

// askPerson follows redirects.
func (n *testNode) askPerson(id string) *Answer {
	n.t.Helper()
	for range 10 {
		a, err := n.host.Ask(n.t.Context(), id)
		require.NoError(n.t, err, id)
		if a.Redirect == "" {
			return a
		}
		id = a.Redirect
	}
	n.t.Fatal("the redirects of " + id + " do not end")
	return nil
}

func (n *testNode) settle() {
	n.t.Helper()
	settle(n.t, n.host)
}

// TestOnePerson publishes the events of a person under several IDs in random order, with identify
// events among them and crashes. There is one person in the end, with each event once.
func TestOnePerson(t *testing.T) {
	for seed := range local.Size[uint64](20, 120) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 3))
			n := newTestNode(t, nil)
			n.start()
			defer func() { n.stop() }()
			ids := []string{"anna", "b-17", "guest:x", "guest:y", "zoe"}
			var events []*footfallv1.Event
			for i := range 30 {
				events = append(events, purchase(ids[rnd.IntN(len(ids))], fmt.Sprintf("o%d", i), day1.Add(time.Duration(i)*time.Hour), "2.00"))
			}
			for i, pair := range [][2]string{{"guest:x", "zoe"}, {"guest:y", "anna"}, {"b-17", "anna"}, {"zoe", "b-17"}} {
				events = append(events, identify(pair[0], fmt.Sprintf("i%d", i), pair[1], day1.Add(time.Hour), true))
			}
			rnd.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
			for i, ev := range events {
				n.publish(ev)
				switch rnd.IntN(12) {
				case 0:
					n.crash()
					n.start()
				case 1:
					n.settle()
				case 2:
					n.publish(events[rnd.IntN(i+1)]) // again
				}
			}
			n.settle()
			for _, id := range ids {
				a := n.askPerson(id)
				require.EqualValues(t, 30, a.Record.Lifetime().Purchases, "seed %d, %s", seed, id)
				require.Equal(t, "anna", a.CustomerID)
				require.Len(t, a.Record.Aliases(), 4)
			}
			n.verify()
			customers := uint64(0)
			for _, st := range n.host.Status() {
				customers += st.Customers
			}
			require.EqualValues(t, 1, customers)

			// Erased under one ID, the person is gone under all. Late events are refused, a new
			// order is a new customer's.
			erase := &footfallv1.Event{EventId: "e", CustomerId: "guest:x", Time: timestamppb.New(day1.AddDate(0, 0, 3)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}}
			n.publish(erase)
			n.settle()
			for _, id := range ids {
				n.publish(purchase(id, "late", day1, "2.00"))
			}
			n.settle()
			for _, id := range ids {
				_, err := n.host.Ask(t.Context(), id)
				var notFound *NotFoundError
				require.ErrorAs(t, err, &notFound, "seed %d, %s", seed, id)
			}
			n.publish(purchase("anna", "new", day1.AddDate(0, 0, 4), "2.00"))
			n.settle()
			require.EqualValues(t, 1, n.askPerson("anna").Record.Lifetime().Purchases)
			n.verify()
		})
	}
}

// TestGuestsAsGuests identifies a guest as another guest, before and after a login. If that
// counted, their shards would pass events on in a circle, without an end.
func TestGuestsAsGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		for i, pair := range [][2]string{{"guest:x", "guest:y"}, {"guest:x", "zoe"}, {"guest:x", "guest:y"}} {
			n.publish(identify(pair[0], fmt.Sprint("i", i), pair[1], day1.Add(time.Duration(i)*time.Hour), false))
			n.settle()
		}
		require.NoError(t, n.host.Checkpoint(t.Context()))
		require.Len(t, n.store.dead, 2)
		require.Contains(t, n.store.dead[0].Reason, "not a guest")
		require.Equal(t, "zoe", n.askPerson("guest:x").CustomerID)
	})
}

// TestErasedWhileJoining erases a person while its IDs are being merged, between late and repeated
// events and crashes. Only what happened after the erase remains, under whichever ID something old
// came.
func TestErasedWhileJoining(t *testing.T) {
	for seed := range local.Size[uint64](20, 120) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 4))
			n := newTestNode(t, nil)
			n.start()
			defer func() { n.stop() }()
			ids := []string{"anna", "b-17", "guest:x", "guest:y", "zoe"}
			var events, identities []*footfallv1.Event
			for i := range 20 {
				events = append(events, purchase(ids[rnd.IntN(len(ids))], fmt.Sprintf("o%d", i), day1.Add(time.Duration(i)*time.Hour), "2.00"))
			}
			for i, pair := range [][2]string{{"guest:x", "zoe"}, {"guest:y", "anna"}, {"b-17", "anna"}, {"zoe", "b-17"}} {
				identities = append(identities, identify(pair[0], fmt.Sprintf("i%d", i), pair[1], day1.Add(time.Hour), true))
			}
			events = append(events, identities...)
			rnd.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
			erase := &footfallv1.Event{EventId: "e", CustomerId: "anna", Time: timestamppb.New(day1.AddDate(0, 0, 3)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}}
			erased := rnd.IntN(len(events))
			for i, ev := range events {
				n.publish(ev)
				if i == erased {
					n.publish(erase)
					n.publish(purchase("anna", "new", day1.AddDate(0, 0, 4), "3.00"))
				}
				switch rnd.IntN(12) {
				case 0:
					n.crash()
					n.start()
				case 1:
					n.settle()
				case 2:
					n.publish(events[rnd.IntN(i+1)])
				}
			}
			n.settle()
			n.publish(erase)
			n.publish(identities...)
			n.settle()
			for _, id := range ids {
				a, err := n.host.Ask(t.Context(), id)
				for err == nil && a.Redirect != "" {
					a, err = n.host.Ask(t.Context(), a.Redirect)
				}
				if notFound := (*NotFoundError)(nil); errors.As(err, &notFound) && id != "anna" {
					continue
				}
				require.NoError(t, err)
				require.Equal(t, "anna", a.CustomerID, "seed %d, %s", seed, id)
				require.EqualValues(t, 30_000, a.Record.Lifetime().Spend, "seed %d, %s", seed, id)
			}
			n.verify()
		})
	}
}

// TestWalkInCustomer publishes thousands of orders of one customer, some again much later, with
// memory for a few customers and with crashes. Each order counts once, and none of its parts stays
// after an erase.
func TestWalkInCustomer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.cfg.MemoryBudget = 1
		n.start()
		defer func() { n.stop() }()
		order := func(i int) *footfallv1.Event {
			return purchase("walk-in", fmt.Sprintf("o%d", i), day1.Add(time.Duration(i)*2*time.Minute), "1.00")
		}
		const orders, batch = 12_000, 500
		for i := 0; i < orders; i += batch {
			var events []*footfallv1.Event
			for k := range batch {
				events = append(events, order(i+k))
			}
			for range 20 {
				events = append(events, order((i*7+len(events)*13)%(i+1))) // again
			}
			n.publish(events...)
			switch i / batch {
			case 10, 21:
				n.crash()
				n.start()
			case 19:
				n.settle()
			}
			for k := range 50 { // others need the memory
				n.publish(purchase(fmt.Sprintf("c%d", i+k), "o", day1, "1.00"))
			}
		}
		n.settle()
		rec := n.askPerson("walk-in").Record
		require.EqualValues(t, orders, rec.Lifetime().Purchases)
		require.True(t, rec.Paged())
		require.Less(t, len(rec), 10_000)
		n.verify()

		// A guest turns out to be this customer. What either has reported before does not count
		// again.
		const more = 10
		both := func(customer string) (events []*footfallv1.Event) {
			for i := range more {
				again := order(i * 1000)
				again.CustomerId = customer
				events = append(events, again, purchase(customer, fmt.Sprintf("g%d", i), day1.AddDate(0, 0, i), "1.00"))
			}
			return events
		}
		n.publish(both("guest:w")...)
		n.publish(identify("guest:w", "i", "walk-in", day1, false))
		n.settle()
		for i := range 500 { // others need the memory
			n.publish(purchase(fmt.Sprintf("d%d", i), "o", day1, "1.00"))
		}
		n.publish(both("guest:w")...)
		n.publish(both("walk-in")...)
		n.settle()
		require.EqualValues(t, orders+more, n.askPerson("guest:w").Record.Lifetime().Purchases)
		n.verify()

		n.publish(&footfallv1.Event{EventId: "e", CustomerId: "walk-in", Time: timestamppb.New(day1.AddDate(1, 0, 0)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}})
		n.settle()
		n.verify()
		for _, values := range n.store.values {
			for id := range values {
				require.NotContains(t, id, "walk-in")
			}
		}
	})
}

// TestGuestOfWalkIn identifies a guest as an ID that stands for many people, whose orders are in
// pages. What the guest does counts once, and no page is lost.
func TestGuestOfWalkIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.cfg.MemoryBudget = 1
		n.start()
		defer func() { n.stop() }()
		const orders = 12_000
		var events []*footfallv1.Event
		for i := range orders {
			events = append(events, purchase("walk-in", fmt.Sprintf("o%d", i), day1.Add(time.Duration(i)*2*time.Minute), "1.00"))
		}
		n.publish(events...)
		n.settle()
		require.True(t, n.askPerson("walk-in").Record.Paged())
		n.publish(purchase("guest:1", "g-0", day1, "1.00"), identify("guest:1", "i-1", "walk-in", day1.Add(time.Hour), false), purchase("guest:1", "g-1", day1, "1.00"))
		n.settle()
		for i := range 30 { // others need the memory, and the orders come again
			n.publish(purchase(fmt.Sprintf("c%d", i), "o", day1, "1.00"))
			n.publish(events[i*100], purchase("guest:1", "g-0", day1, "1.00"), purchase("guest:1", fmt.Sprintf("g-%d", i), day1, "1.00"))
		}
		n.settle()
		require.EqualValues(t, orders+30, n.askPerson("walk-in").Record.Lifetime().Purchases)
		n.verify()

		// Orders that have waited for their day need pages, too, which the memory does not have by
		// then.
		_, err := n.host.Tick(t.Context(), "2017-01-20")
		require.NoError(t, err)
		n.settle()
		var early []*footfallv1.Event
		for i := range 40 {
			early = append(early, purchase("walk-in", fmt.Sprintf("e%d", i), day1.AddDate(0, 0, 25), "1.00"))
		}
		n.publish(early...)
		n.crash()
		n.start()
		_, err = n.host.Tick(t.Context(), "2017-01-25")
		require.NoError(t, err)
		n.settle()
		n.publish(append(early, events...)...)
		n.settle()
		require.EqualValues(t, orders+30+40, n.askPerson("walk-in").Record.Lifetime().Purchases)
		n.verify()
	})
}

// TestRefusedLink identifies a customer as an ID that the other shard refuses. The customer stays as
// it was, and can still be identified as somebody else.
func TestRefusedLink(t *testing.T) {
	var crowd []*footfallv1.Event
	for i := range behavior.SharedOrders + 1 {
		crowd = append(crowd, purchase("zoe", fmt.Sprint(i), day1, "1.00"))
	}
	for name, before := range map[string][]*footfallv1.Event{"erased": {erase("zoe", "e", day1.Add(2*time.Hour))}, "shared": crowd} {
		for _, merge := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				n := newTestNode(t, nil)
				n.start()
				defer n.stop()
				n.publish(append(before, purchase("anna", "o", day1, "2.00"))...)
				n.settle()
				was := slices.Clone(n.askPerson("anna").Record)
				n.publish(identify("anna", "i1", "zoe", day1.Add(time.Hour), merge))
				n.settle()
				require.Equal(t, was, n.askPerson("anna").Record, name)
				n.publish(identify("anna", "i2", "ben", day1, false))
				n.settle()
				require.Equal(t, "ben", n.askPerson("anna").Record.KnownAs(), name)
				n.verify()
			})
		}
	}
}

// TestIdentifyAsSharedID identifies customers as a shared ID that sorts before them, also under an
// alias. Only a guest joins it.
func TestIdentifyAsSharedID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		for i := range behavior.SharedOrders + 1 {
			n.publish(purchase("till", fmt.Sprint(i), day1, "1.00"))
		}
		n.publish(purchase("yves", "o", day1, "2.00"))
		n.settle()
		require.Contains(t, n.outcome(identify("yves", "i1", "till", day1, false)), "many people")
		n.settle()
		require.Equal(t, "joined", n.outcome(identify("zoe", "i2", "yves", day1, false)))
		for _, id := range []string{"yves", "zoe"} {
			require.Contains(t, n.outcome(identify(id, "i3", "till", day1, true)), "many people", id)
			require.Equal(t, "yves", n.askPerson(id).CustomerID)
		}
		require.Equal(t, "joined", n.outcome(identify("guest:x", "i4", "till", day1, false)))
		n.settle()
		n.verify()
	})
}

// TestAliasOfSharedID merges an ID with another customer after its own has become a shared ID.
func TestAliasOfSharedID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		n.publish(identify("zoe", "i1", "till", day1, true), purchase("yves", "o", day1, "2.00"))
		n.settle()
		for i := range behavior.SharedOrders + 1 {
			n.publish(purchase("till", fmt.Sprint(i), day1, "1.00"))
		}
		n.publish(identify("zoe", "i2", "yves", day1, true))
		n.settle()
		require.Equal(t, "yves", n.askPerson("yves").CustomerID)
	})
}

// TestSecondUserWasErased has a late log-in of an erased customer on a shared device. The guest
// does not redirect to the erased ID afterwards.
func TestSecondUserWasErased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		n.publish(identify("guest:x", "i1", "anna", day1, false), erase("zoe", "e", day1.Add(2*time.Hour)))
		n.settle()
		n.publish(identify("guest:x", "i2", "zoe", day1.Add(time.Hour), false))
		n.settle()
		n.publish(purchase("guest:x", "o", day1.Add(3*time.Hour), "2.00"))
		n.settle()
		require.Equal(t, "guest:x", n.askPerson("guest:x").CustomerID)
		n.verify()
	})
}
