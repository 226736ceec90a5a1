package node

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/datasets/datasetstest"
	"footfall/internal/rebuild"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
	"footfall/store/storage"
)

// households loads the purchases of some households of Complete Journey: 120 days, or the whole
// year in a heavy run.
func households(t *testing.T) (orders []*footfallv1.Event, location *time.Location) {
	d := datasetstest.Open(t, "completejourney")
	for ev, err := range d.Events(t.Context()) {
		require.NoError(t, err)
		if !local.Heavy() && len(orders) > 0 && ev.GetTime().AsTime().Sub(orders[0].GetTime().AsTime()) > 120*24*time.Hour {
			break
		}
		if ev.GetPurchase() != nil && behavior.EventID(ev.GetCustomerId())%200 == 0 {
			ev.Producer, ev.Sequence = "", 0 // else a second version counts as sent before
			orders = append(orders, ev)
		}
	}
	return orders, d.Location
}

// TestCustomerAt publishes real orders. Some come late, some are corrected, withdrawn or refunded
// later, and a part of each customer's orders is of a guest who is identified in the end. At any
// earlier time, each customer is as if only what counts today had been published up to then. One
// part of the events is in files, the other only in the log.
func TestCustomerAt(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	orders, location := households(t)
	c := testConfig(t.TempDir())
	c.Location = location
	n := startNode(t, c)

	// counts are the events that count in the end, by customer.
	counts := map[string][]*footfallv1.Event{}
	var published, later []*footfallv1.Event
	change := func(ev *footfallv1.Event, do func(*footfallv1.Event)) *footfallv1.Event {
		ev = proto.CloneOf(ev)
		do(ev)
		return ev
	}
	publish := func(events []*footfallv1.Event) {
		for some := range slices.Chunk(events, 500) {
			n.publish(t, some...)
		}
	}
	begin := orders[0].GetTime().AsTime()
	for i, ev := range orders {
		if ev.GetTime().AsTime().Sub(begin) > 30*24*time.Hour {
			publish(published)
			n.waitIdle(t)
			publish(later)
			published, later, begin = nil, nil, ev.GetTime().AsTime()
		}
		id := ev.GetCustomerId()
		counts[id] = append(counts[id], ev)
		if i%5 == 0 {
			ev = change(ev, func(ev *footfallv1.Event) { ev.CustomerId = "guest:" + id })
		}
		switch random.IntN(12) {
		case 0:
			later = append(later, ev)
			continue
		case 1: // a correction moves it to its day
			published = append(published, change(ev, func(ev *footfallv1.Event) {
				ev.Time = timestamppb.New(ev.GetTime().AsTime().AddDate(0, 0, -random.IntN(5)))
				ev.GetPurchase().Lines = append(ev.GetPurchase().GetLines(), &footfallv1.Line{ProductId: "x", Quantity: 1, Amount: "9.00"})
			}))
			later = append(later, ev)
			continue
		case 2:
			counts[id] = counts[id][:len(counts[id])-1]
			later = append(later, &footfallv1.Event{
				EventId: ev.GetEventId(), CustomerId: ev.GetCustomerId(), Time: timestamppb.New(ev.GetTime().AsTime().AddDate(0, 0, 3)),
				Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{}},
			})
		case 3:
			refund := &footfallv1.Event{
				EventId: fmt.Sprint("r", i), CustomerId: ev.GetCustomerId(), Time: timestamppb.New(ev.GetTime().AsTime().AddDate(0, 0, 1+random.IntN(9))),
				Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: ev.GetPurchase().GetBasketId(), Amount: "0.50"}},
			}
			counts[id] = append(counts[id], refund)
			later = append(later, refund)
		case 4:
			later = append(later, ev) // again
		}
		published = append(published, ev)
	}
	publish(published)
	n.waitIdle(t)
	require.Eventually(t, func() bool { files, _ := n.warehouse.Files(); return len(files) > 0 }, time.Minute, 10*time.Millisecond)
	publish(later)
	last := orders[len(orders)-1].GetTime().AsTime()
	for id := range counts {
		n.publish(t, &footfallv1.Event{
			EventId: "i", CustomerId: "guest:" + id, Time: timestamppb.New(last), Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: id}},
		})
	}
	n.waitIdle(t)
	n.waitIdle(t) // what the guests' shards have passed on

	calendar := behavior.NewCalendar(location)
	for _, id := range slices.Sorted(maps.Keys(counts)) {
		all := counts[id]
		if len(all) == 0 { // every order was voided
			continue
		}
		slices.SortStableFunc(all, func(a, b *footfallv1.Event) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
		for range 3 {
			at := all[random.IntN(len(all))].GetTime().AsTime().Add(time.Duration(random.IntN(100)) * time.Hour).Truncate(time.Millisecond)
			var rec behavior.Record
			for _, ev := range all {
				if ev.GetTime().AsTime().After(at) {
					break
				}
				var flat behavior.Event
				require.NoError(t, behavior.Flatten(ev, &flat))
				rec, _ = behavior.Apply(rec, &flat, calendar)
			}
			have, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "guest:" + id, At: timestamppb.New(at)})
			require.NoError(t, err, "%s at %s", id, at)
			require.Equal(t, id, have.GetCustomerId())
			require.Equal(t, []string{"guest:" + id}, have.GetAlsoKnownAs())
			var features behavior.Features
			rec.Features(at.UnixMilli(), calendar, &features)
			for i, name := range behavior.FeatureNames {
				require.InDelta(t, features[i], have.GetFeatures()[name], 1e-9, "%s of %s at %s", name, id, at)
			}
			l := rec.Lifetime()
			require.Equal(t, l.Purchases, have.GetLifetime().GetPurchases(), "%s at %s", id, at)
			require.Equal(t, messages.FormatMoney(l.Spend), have.GetLifetime().GetSpend(), "%s at %s", id, at)
		}
		_, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id, At: timestamppb.New(all[0].GetTime().AsTime().AddDate(0, 0, -1))})
		require.Equal(t, codes.NotFound, status.Code(err), "%v", err)
	}
	require.Equal(t, http.StatusOK, n.get(t, customerPath(orders[0].GetCustomerId())+"?at="+last.In(location).Format("2006-01-02"), &struct{}{}))
}

// TestWarehouseOfRestoredNode copies the checkpoints. The new warehouse lacks the earlier events, but
// the records have the orders. An answer says if other events are missing.
func TestWarehouseOfRestoredNode(t *testing.T) {
	old, restored := testConfig(t.TempDir()), testConfig(t.TempDir())
	n := startNode(t, old)
	n.publish(t, purchase("anna", "b-1", monday, "1.00"), purchase("anna", "b-2", monday.AddDate(0, 0, 2), "1.00"))
	view := func(id string, days int) *footfallv1.Event {
		return &footfallv1.Event{
			EventId: fmt.Sprint("v", days), CustomerId: id, Time: timestamppb.New(monday.AddDate(0, 0, days)), Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{Url: "/"}},
		}
	}
	n.publish(t, view("carl", 0), purchase("carl", "b-0", monday.AddDate(0, 0, 2), "1.00"))
	n.waitIdle(t)
	n.stop(t)
	identity := storage.Identity(old.Shards, old.Location, old.Currency)
	open := func(c *config.Config) *storage.Storage {
		s, err := storage.Open(storage.Options{LogDir: c.LogDir, StoreDir: c.StoreDir, Identity: identity})
		require.NoError(t, err)
		return s
	}
	from, to := open(old), open(restored)
	_, err := rebuild.CopyCheckpoints(t.Context(), rebuild.Options{From: rebuild.Source{Store: from.Store}, To: rebuild.Target{Storage: to, Identity: identity}})
	require.NoError(t, errors.Join(err, from.Close(), to.Close()))

	n = startNode(t, restored)
	n.publish(t, view("carl", 4), view("bob", 1))
	n.publish(t, purchase("anna", "b-3", monday.AddDate(0, 0, 4), "1.00"), purchase("bob", "b-4", monday, "1.00"), purchase("bob", "b-5", monday.AddDate(0, 0, 4), "1.00"))
	n.waitIdle(t)
	ask := func(id string, days int) (*footfallv1.Customer, error) {
		return n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id, At: timestamppb.New(monday.AddDate(0, 0, days))})
	}
	var c *footfallv1.Customer
	require.Eventually(t, func() bool { // the warehouse is being filled
		c, err = ask("anna", 3)
		return status.Code(err) != codes.Unavailable
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, err)
	require.EqualValues(t, 2, c.GetLifetime().GetPurchases())
	require.False(t, c.GetAsOf().GetPartial(), "she has only orders")
	c, err = ask("anna", 4)
	require.NoError(t, err)
	require.EqualValues(t, 3, c.GetLifetime().GetPurchases())
	require.Eventually(t, func() bool { // his view has to reach a checkpoint
		c, err = ask("bob", 3)
		return err == nil && c.GetLifetime().GetPageViews() == 1
	}, time.Minute, 10*time.Millisecond)
	require.EqualValues(t, 1, c.GetLifetime().GetPurchases())
	require.False(t, c.GetAsOf().GetPartial(), "he is new")
	c, err = ask("carl", 3)
	require.NoError(t, err)
	require.True(t, c.GetAsOf().GetPartial())
	_, err = ask("carl", 1)
	require.ErrorContains(t, err, "the warehouse lacks some")
}
