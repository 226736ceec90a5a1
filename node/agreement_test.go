package node

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/internal/warehouse/export"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// exported keeps the last exported row of each customer.
type exported map[string]export.Row

func (e exported) Write(rows []export.Row) error {
	clear(e)
	for _, r := range rows {
		e[r.CustomerID] = r
	}
	return nil
}

func (exported) Close() error { return nil }

// TestExportHistoryAndCustomerAgree publishes a mixed history, and compares what a node says of
// each customer with the end of the customer's history, and with an export of the same events from
// a file.
func TestExportHistoryAndCustomerAgree(t *testing.T) {
	c := testConfig(t.TempDir())
	n := startNode(t, c)
	at := func(day, hour int) time.Time { return monday.AddDate(0, 0, day).Add(time.Duration(hour) * time.Hour) }
	with := func(ev *footfallv1.Event, change func(*footfallv1.Event)) *footfallv1.Event {
		ev = proto.CloneOf(ev)
		change(ev)
		return ev
	}
	event := func(customer, id string, at time.Time, kind *footfallv1.Event) *footfallv1.Event {
		kind.EventId, kind.CustomerId, kind.Time = id, customer, timestamppb.New(at)
		return kind
	}
	guest := idElsewhere("guest:", c.Shards, "900")
	silent := idElsewhere("guest:silent", c.Shards, "900", guest)
	order := purchase("900", "o1", at(0, 0), "10.00")
	refund := &footfallv1.Event{Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: "o2", Amount: "2.50"}}}
	void := &footfallv1.Event{Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{}}}
	erase := func() *footfallv1.Event {
		return &footfallv1.Event{Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}}
	}
	events := []*footfallv1.Event{
		purchase("901", "o1", at(0, 0), "1.00"), purchase("902", "o1", at(0, 0), "4.00"),
		view(silent, "v", at(0, 1)),
		order, order, // a repeat
		with(order, func(ev *footfallv1.Event) { ev.GetPurchase().Lines[0].Amount = "12.00" }), // a correction
		purchase(guest, "o2", at(1, 1), "6.00"), view(guest, "v1", at(1, 2)),
		event("900", "r1", at(1, 3), refund), // held until the guest is known
		identify(guest, "i1", "900", at(1, 4)),
		purchase("900", "o3", at(2, 0), "7.00"), event("900", "o3", at(2, 1), void),
		purchase(guest, "o4", at(3, 0), "8.00"),
		purchase("900", "late", at(0, 5), "3.00"),
		event("901", "e", at(3, 1), erase()), purchase("901", "o1", at(0, 0), "1.00"), // a repeat of what was forgotten
		event("902", "e", at(3, 1), erase()), purchase("902", "o2", at(3, 2), "5.00"),
	}
	for _, ev := range events {
		n.publish(t, ev)
		n.waitIdle(t)
		n.waitIdle(t) // relays
	}
	last := behavior.NewCalendar(c.Location).Day(at(3, 0).UnixMilli())
	_, err := n.Tick(t.Context(), &footfallv1.TickRequest{Date: behavior.FormatDate(last)})
	require.NoError(t, err)
	n.waitIdle(t)

	live := map[string]*footfallv1.Customer{}
	for _, id := range []string{"900", "902"} {
		customer, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
		require.NoError(t, err)
		live[id] = customer

		history, err := n.GetHistory(t.Context(), &footfallv1.GetHistoryRequest{CustomerId: id})
		require.NoError(t, err)
		require.False(t, history.GetTruncated())
		end := history.GetEntries()[len(history.GetEntries())-1].GetState()
		require.Equal(t, customer.GetLifetime().String(), end.GetLifetime().String())
		require.Equal(t, customer.GetAttributes(), end.GetAttributes())
		require.Equal(t, customer.GetAlsoKnownAs(), end.GetAlsoKnownAs())
		require.Equal(t, customer.GetLastEventTime().AsTime(), end.GetLastEventTime().AsTime())
		var outcomes []string
		for _, e := range history.GetEntries() {
			outcomes = append(outcomes, e.GetEvent().GetEventId()+" "+e.GetOutcome())
		}
		require.Equal(t, map[string][]string{
			"900": {"o1 applied", "o1 repeated", "o1 corrected", "r1 held", "o2 applied", "v1 applied", "i1 joined", "o3 applied", "o3 applied", "o4 applied", "late applied"},
			"902": {"o2 applied"},
		}[id], outcomes)
	}
	require.Equal(t, "26.50", live["900"].GetLifetime().GetSpend())
	require.EqualValues(t, 4, live["900"].GetLifetime().GetPurchases())
	n.unknown(t, "901")
	n.stop(t)

	// The same events from a file, sorted by time as a file must be: an erase forgets what was
	// before it.
	file := slices.Clone(events)
	slices.SortStableFunc(file, func(a, b *footfallv1.Event) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	source := export.History{Name: "file", Location: c.Location, Currency: c.Currency, Events: func(yield func(*footfallv1.Event, error) bool) {
		for _, ev := range file {
			if !yield(ev, nil) {
				return
			}
		}
	}}
	days, rows := export.Days{Every: export.Daily}, exported{}
	_, err = export.Features(t.Context(), source, days, nil, rows, nil)
	require.NoError(t, err)
	compareRows(t, live, rows)
	fold, err := export.FoldHistory(t.Context(), source, days, nil)
	require.NoError(t, err)
	for id, rec := range fold.Customers() {
		total, want := rec.Lifetime(), live[id].GetLifetime()
		require.Equal(t, want.GetSpend(), messages.FormatMoney(total.Spend), id)
		require.Equal(t, want.GetPurchases(), total.Purchases, id)
		require.Equal(t, want.GetShoppingDays(), total.ShoppingDays, id)
		require.Equal(t, want.GetRefunds(), total.Refunds, id)
	}
}

func compareRows(t *testing.T, live map[string]*footfallv1.Customer, rows exported) {
	t.Helper()
	require.Len(t, rows, len(live))
	for id, c := range live {
		row := rows[id]
		have := map[string]float64{}
		for i, name := range behavior.FeatureNames {
			have[name] = row.Features[i]
		}
		require.Equal(t, c.GetFeatures(), have, id)
		for i, d := range c.GetSequence() {
			require.Equal(t, [5]float64{d.GetAgeDays(), d.GetGapDays(), d.GetLogSpend(), d.GetDepartments(), d.GetDiscountShare()}, row.Sequence[i], id)
		}
	}
}
