package behavior

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior/behaviortest"
	"footfall/messages/footfallv1"
)

// heavy multiplies the number of random histories.
func heavy(n int) int {
	if os.Getenv("FOOTFALL_HEAVY") == "1" {
		return 8 * n
	}
	return n
}

// TestFoldAgainstModel folds random histories. After each event, the record must say what a model
// says that keeps all events. Every pair of things that can happen to a customer must have come up,
// in both orders.
func TestFoldAgainstModel(t *testing.T) {
	pairs := map[[2]behaviortest.Happening]int{}
	for _, c := range []struct {
		name             string
		shape            behaviortest.Shape
		histories, limit int
	}{
		{"week", behaviortest.Week, 300, 40},
		{"season", behaviortest.Season, 300, 40},
		{"visits", behaviortest.Visits, 300, 40},
		{"years", behaviortest.Years, 200, 150},
		{"walk-in", behaviortest.WalkIn, 20, 60},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range uint64(heavy(c.histories)) {
				rnd := rand.New(rand.NewPCG(seed, uint64(c.shape)))
				loc := zone(t, hardZones[seed%uint64(len(hardZones))])
				cal := NewCalendar(loc)
				g := behaviortest.Generator{Rand: rnd, Zone: loc, Customers: []string{"900"}, Shape: c.shape, Imports: seed%2 == 0}
				events := g.Shuffle(g.Events(1 + rnd.IntN(c.limit)))
				if c.shape == behaviortest.WalkIn { // the ID is shared only after most of its events
					events = append(events, g.More(30)...)
				}
				model := behaviortest.NewModel(loc)
				for _, ev := range events {
					model.Apply(ev)
				}
				behaviortest.Pairs(pairs, model.Happened)
				failsNever(t, seed, events, func(events []*footfallv1.Event) string { return difference(events, loc, cal) })
			}
		})
	}
	require.Empty(t, behaviortest.Missing(pairs, []behaviortest.Happening{
		behaviortest.Repeat, behaviortest.Correction, behaviortest.Void, behaviortest.Refund, behaviortest.LateOrder, behaviortest.SharedID,
		behaviortest.Restatement, behaviortest.Retract,
	}))
}

// TestAnyOrderGivesTheSameState folds histories in several orders.
func TestAnyOrderGivesTheSameState(t *testing.T) {
	for _, shape := range []behaviortest.Shape{behaviortest.Week, behaviortest.Season, behaviortest.Visits, behaviortest.Years} {
		for seed := range uint64(heavy(200)) {
			rnd := rand.New(rand.NewPCG(seed, 100+uint64(shape)))
			loc := zone(t, hardZones[seed%uint64(len(hardZones))])
			cal := NewCalendar(loc)
			g := behaviortest.Generator{Rand: rnd, Zone: loc, Customers: []string{"900"}, Shape: shape, Exact: true}
			failsNever(t, seed, g.Shuffle(g.Events(1+rnd.IntN(60))), func(events []*footfallv1.Event) string {
				want := foldEvents(events, cal).String()
				shuffle := behaviortest.Generator{Rand: rand.New(rand.NewPCG(seed, 1))}
				for _, other := range [][]*footfallv1.Event{behaviortest.Reverse(events), shuffle.Shuffle(events), shuffle.Shuffle(events)} {
					if got := foldEvents(other, cal).String(); want != got {
						return fmt.Sprintf("gives\n%s\nbut in this order:\n%sgives\n%s", want, behaviortest.Format(other), got)
					}
				}
				return ""
			})
		}
	}
}

// The past of a customer ends in the current state.
func TestPastEndsInThePresent(t *testing.T) {
	cal := NewCalendar(time.UTC)
	for seed := range uint64(heavy(100)) {
		g := behaviortest.Generator{Rand: rand.New(rand.NewPCG(seed, 400)), Zone: time.UTC, Customers: []string{"900"}, Shape: behaviortest.Years, Imports: true}
		c := foldEvents(g.Shuffle(g.Events(120)), cal)
		past := c.history().Past()
		past.Advance(c.rec.LastEvent(), cal)
		var want, got Features
		c.rec.Features(c.rec.LastEvent(), cal, &want)
		past.Record.Features(c.rec.LastEvent(), cal, &got)
		require.Equal(t, want, got, "seed %d", seed)
		require.Equal(t, ordersOf(c.history()), ordersOf(History{past.Record, past.Pages}), "seed %d", seed)
	}
}

// TestMerge folds each event into one of two records, some into both, and merges them. The result
// must be the person that the model has of all events.
func TestMerge(t *testing.T) {
	for _, shape := range []behaviortest.Shape{behaviortest.Week, behaviortest.Season, behaviortest.Years} {
		for seed := range uint64(heavy(200)) {
			rnd := rand.New(rand.NewPCG(seed, 200+uint64(shape)))
			loc := zone(t, hardZones[seed%uint64(len(hardZones))])
			cal := NewCalendar(loc)
			g := behaviortest.Generator{Rand: rnd, Zone: loc, Customers: []string{"900"}, Shape: shape}
			failsNever(t, seed, g.Shuffle(g.Events(1+rnd.IntN(60))), func(events []*footfallv1.Event) (failure string) {
				defer func() {
					if p := recover(); p != nil {
						failure = fmt.Sprint("panic: ", p)
					}
				}()
				model := behaviortest.NewModel(loc)
				reports := map[string]int{}
				for _, ev := range events {
					model.Apply(ev)
					reports[ev.EventId]++
				}
				var parts [2][]*footfallv1.Event
				for _, ev := range events {
					part := EventID(ev.EventId) % 4
					parts[part%2] = append(parts[part%2], ev)
					lasts := shape == behaviortest.Week || ev.GetPurchase() != nil || ev.GetRefund() != nil
					if part > 1 && reports[ev.EventId] == 1 && lasts {
						parts[1-part%2] = append(parts[1-part%2], ev)
					}
				}
				c := foldEvents(parts[0], cal)
				c.merge(foldEvents(parts[1], cal), 0)
				return c.compare(model, model.Newest())
			})
		}
	}
}

// Of two versions of an order under two IDs, the higher revision counts, then the one that was
// accepted later. An order that an import has moved from one ID to the other survives.
func TestMergeConflicts(t *testing.T) {
	order := func(spend int64, revision uint32, accepted int64) Event {
		return Event{ID: 1, Kind: Purchase, Revision: revision, Digest: uint32(spend), Time: benchStart, AsOf: benchStart + accepted, Spend: spend}
	}
	moved, voided := order(30, 1, 9), Event{ID: 1, Kind: Void, Voids: Purchase, Time: benchStart, Import: 7, AsOf: benchStart + 9}
	moved.Import = 7
	for name, c := range map[string]struct {
		a, b []Event
		want int64
	}{
		"revision": {[]Event{order(10, 2, 1)}, []Event{order(20, 1, 5)}, 10},
		"accepted": {[]Event{order(10, 1, 5)}, []Event{order(20, 1, 1)}, 10},
		"retry":    {[]Event{order(10, 1, 1), order(20, 1, 2)}, []Event{order(10, 1, 3)}, 20},
		"moved":    {[]Event{order(10, 3, 1), voided}, []Event{moved}, 30},
	} {
		for _, lists := range [][2][]Event{{c.a, c.b}, {c.b, c.a}} {
			into := newCustomer(utc).applyAll(lists[0]...)
			into.merge(newCustomer(utc).applyAll(lists[1]...), 0)
			require.Equal(t, c.want, into.rec.Lifetime().Spend, name)
		}
	}
}

// A merge into an erased person leaves out the events up to the erasure.
func TestMergeAfterErase(t *testing.T) {
	other, c := newCustomer(utc), newCustomer(utc)
	for day := range int64(20) {
		other.applyAll(Event{ID: uint64(day + 1), Kind: Purchase, Revision: 1, Time: benchStart + day*30*dayMillis, Spend: 1})
	}
	other.applyAll(Event{ID: 1, Kind: Profile, Revision: 1, Time: benchStart, Attributes: []Attribute{{"city", "Ulm"}}})
	c.merge(other, benchStart+4*30*dayMillis)
	require.EqualValues(t, 15, c.rec.Lifetime().Events)
	require.Empty(t, c.rec.Attributes())
}

// A shop's page and its server report the same refund, each under its own ID. The server's counts,
// in any order of arrival, and the page's again once the server has withdrawn its own.
func TestRefundsOfPagesAndServers(t *testing.T) {
	cal := NewCalendar(time.UTC)
	event := func(id uint64, kind Kind, revision uint32, spend int64) *Event {
		return &Event{ID: id, Kind: kind, Revision: revision, Digest: uint32(id), Time: benchStart + int64(id), Spend: spend, Order: 1}
	}
	order, page, server := event(1, Purchase, 1, 100), event(2, Refund, 0, 30), event(3, Refund, 1, 20)
	for _, events := range [][]*Event{{order, page, server}, {order, server, page}, {page, server, order}, {server, order, page}} {
		var rec Record
		for _, ev := range events {
			rec, _ = Apply(rec, ev, cal)
		}
		l := rec.Lifetime()
		require.Equal(t, []any{int64(80), uint64(1), uint64(2)}, []any{l.Spend, l.Refunds, l.Events})
		rec, _ = Apply(rec, &Event{ID: 3, Kind: Void, Voids: Refund, Revision: 1, Time: benchStart + 4}, cal)
		require.EqualValues(t, 70, rec.Lifetime().Spend)
	}
}

// A void takes back what a profile or consent event has set, also long after the record has
// forgotten the event itself.
func TestVoidOfSettings(t *testing.T) {
	cal := NewCalendar(time.UTC)
	var rec Record
	for i, c := range []struct {
		ev   Event
		want Outcome
	}{
		{Event{ID: 1, Kind: Profile, Attributes: []Attribute{{"city", "Basel"}}}, Applied},
		{Event{ID: 1, Kind: Consent, Name: "email", Granted: true}, Applied},
		{Event{ID: 2, Kind: Consent, Name: "sms", Granted: true}, Applied},
		{Event{ID: 3, Kind: PageView, Time: 30 * dayMillis}, Applied},
		{Event{ID: 1, Kind: Void, Voids: Consent}, Applied},
		{Event{ID: 1, Kind: Void, Voids: Profile}, Applied},
		{Event{ID: 1, Kind: Consent, Name: "email", Granted: true}, Repeated},
	} {
		c.ev.Time += benchStart
		c.ev.Revision = 1
		var outcome Outcome
		rec, outcome = Apply(rec, &c.ev, cal)
		require.Equal(t, c.want, outcome, "event %d", i+1)
	}
	require.Empty(t, rec.Attributes())
	require.Equal(t, []Decision{{Purpose: "sms", Granted: true, At: benchStart}}, rec.Consents())
}

// TestFoldInPlace applies a history to a record in a cell of an arena, and to copies without spare
// capacity. The bytes are equal, and none is written outside the cell.
func TestFoldInPlace(t *testing.T) {
	loc := zone(t, "America/New_York")
	cal := NewCalendar(loc)
	for seed := range uint64(heavy(100)) {
		g := behaviortest.Generator{Rand: rand.New(rand.NewPCG(seed, 300)), Zone: loc, Customers: []string{"900"}, Shape: behaviortest.Shape(seed % 4)}
		arena := bytes.Repeat([]byte{0xAA}, 1<<17)
		const from, to = 1 << 8, 1<<17 - 1<<8
		cell := Record(arena[from:from:to])
		var copied Record
		var flat Event
		for _, ev := range g.Shuffle(g.Events(100)) {
			require.NoError(t, Flatten(ev, &flat))
			var outcomes [2]Outcome
			cell, outcomes[0] = Apply(cell, &flat, cal)
			copied, outcomes[1] = Apply(slices.Clip(slices.Clone(copied)), &flat, cal)
			require.Equal(t, outcomes[0], outcomes[1])
			require.Equal(t, copied, cell)
			require.Same(t, &arena[from], &cell[:1][0])
		}
		require.Equal(t, bytes.Repeat([]byte{0xAA}, from), arena[:from])
		require.Equal(t, bytes.Repeat([]byte{0xAA}, 1<<17-to), arena[to:])
	}
}

var utc = NewCalendar(time.UTC)

// customer is a record with small pages. It keeps a copy of the orders from their changes alone, as
// the warehouse does.
type customer struct {
	env    Env
	rec    Record
	pages  PageMap
	copies map[string]behaviortest.Order
}

func newCustomer(cal *Calendar) *customer {
	c := &customer{pages: PageMap{}, copies: map[string]behaviortest.Order{}}
	c.env = Env{Calendar: cal, Pages: c.pages, Changes: &Changes{}, pageBytes: 400}
	return c
}

func (c *customer) history() History { return History{c.rec, c.pages} }

func (c *customer) apply(ev *Event) (out Outcome) {
	c.rec, out, _ = c.env.Apply(c.rec, ev)
	if out == Applied && ev.Kind == Purchase && len(c.env.Changes.Orders) == 0 {
		c.copies[ev.EventID] = orderWithLines(ev.NewOrder(nil))
	}
	c.takeChanges()
	return out
}

func (c *customer) applyAll(events ...Event) *customer {
	for i := range events {
		events[i].EventID = fmt.Sprint(events[i].ID)
		c.apply(&events[i])
	}
	return c
}

func (c *customer) merge(other *customer, after int64) {
	c.rec = c.env.Merge(c.rec, other.history(), "guest:a", after)
	c.takeChanges()
}

func (c *customer) takeChanges() {
	changes, err := DecodeChanges(c.env.Changes.Orders)
	if err != nil {
		panic(err)
	}
	for _, change := range changes {
		id := change.Order.EventID
		if _, known := c.copies[id]; change.Kind != Purchase {
			continue
		} else if known != change.Withdraws {
			panic(fmt.Sprintf("order %s: known %v, withdrawn %v", id, known, change.Withdraws))
		}
		if delete(c.copies, id); change.Adds {
			c.copies[id] = orderOf(&change.Order)
		}
	}
	*c.env.Changes = Changes{}
}

// String describes the state, except for the order of the lines.
func (c *customer) String() string {
	var f Features
	var s [10][5]float64
	at, v := int64(1_900_000_000_000), c.rec.View()
	c.rec.Features(c.rec.LastEvent(), c.env.Calendar, &f)
	c.rec.Sequence(at, c.env.Calendar, &s)
	orders := ordersOf(c.history())
	for id, o := range orders {
		o.Lines = nil
		orders[id] = o
	}
	return fmt.Sprintf("%+v\n%v\n%v\n%+v %v %v %v\n%v", c.rec.Lifetime(), f, s, v.Baskets(), c.rec.Attributes(), c.rec.Consents(), c.rec.Cart(), orders)
}

func orderOf(o *Order) behaviortest.Order { return orderWithLines(*o, o.Lines(nil)) }

func orderWithLines(o Order, lines []OrderLine) behaviortest.Order {
	out := behaviortest.Order{Store: strings.Clone(o.Store), Channel: strings.Clone(o.Channel), Time: o.Time, Paid: o.Paid, Repaid: o.Repaid}
	for _, l := range lines {
		out.Lines = append(out.Lines, behaviortest.Line{Product: strings.Clone(l.ProductID), Amount: l.Amount, Repaid: l.Repaid})
	}
	return out
}

func ordersOf(h History) map[string]behaviortest.Order {
	all := map[string]behaviortest.Order{}
	for _, o := range h.Orders(nil) {
		all[strings.Clone(o.EventID)] = orderOf(&o)
	}
	return all
}

func foldEvents(events []*footfallv1.Event, cal *Calendar) *customer {
	c := newCustomer(cal)
	var flat Event
	for _, ev := range events {
		if err := Flatten(ev, &flat); err != nil {
			panic(err)
		}
		c.apply(&flat)
	}
	return c
}

// failsNever fails the test if check returns a failure. It shows the smallest history for which
// check does so.
func failsNever(t *testing.T, seed uint64, events []*footfallv1.Event, check func([]*footfallv1.Event) string) {
	t.Helper()
	if check(events) == "" {
		return
	}
	events = behaviortest.Shrink(events, func(events []*footfallv1.Event) bool { return check(events) != "" })
	t.Fatalf("seed %d:\n%s%s", seed, behaviortest.Format(events), check(events))
}

// difference folds events and returns the first difference between record and model; "" for none.
func difference(events []*footfallv1.Event, loc *time.Location, cal *Calendar) (failure string) {
	defer func() {
		if p := recover(); p != nil {
			failure = fmt.Sprint("panic: ", p)
		}
	}()
	model := behaviortest.NewModel(loc)
	c := newCustomer(cal)
	var flat Event
	for i, ev := range events {
		if err := Flatten(ev, &flat); err != nil {
			return err.Error()
		}
		outcome := c.apply(&flat)
		if want := model.Apply(ev); !slices.Contains(strings.Split(want, " or "), outcome.String()) {
			return fmt.Sprintf("event %d is %s, not %s", i+1, outcome, want)
		}
		if len(events) > 100 && i%20 > 0 && i < len(events)-1 {
			continue // the model is slow
		}
		if d := c.compare(model, max(0, model.Newest())+int64(i%4)*int64(i)*dayMillis/3); d != "" {
			return fmt.Sprintf("after event %d: %s", i+1, d)
		}
	}
	return ""
}

// compare returns the first difference from the model at a time. The model computes everything from
// the events, so this checks the record's cache of the history, too.
func (c *customer) compare(model *behaviortest.Model, at int64) string {
	rec, cal := c.rec, c.env.Calendar
	for _, r := range append(slices.Collect(maps.Values(c.pages)), rec) {
		if err := r.Validate(); err != nil {
			return err.Error()
		}
	}
	if want, got := model.Orders(), ordersOf(c.history()); !reflect.DeepEqual(want, got) || !reflect.DeepEqual(want, c.copies) {
		return fmt.Sprintf("orders are\n%v, by their changes\n%v, not\n%v", got, c.copies, want)
	}
	cart := map[string]int64{}
	for _, item := range rec.Cart() {
		cart[item.ProductID] = item.Quantity
	}
	if want := model.Cart(); !maps.Equal(want, cart) {
		return fmt.Sprintf("the cart is %v, not %v", cart, want)
	}
	var f Features
	rec.Features(at, cal, &f)
	want := model.Features(at)
	for i := range FeatureTable {
		if name := FeatureTable[i].Name; math.Abs(want[name]-f[i]) > 1e-9 {
			return fmt.Sprintf("%s is %v, not %v", name, f[i], want[name])
		}
	}
	var s [10][5]float64
	rec.Sequence(at, cal, &s)
	for i, row := range model.Sequence(at) {
		for k, v := range row {
			if math.Abs(v-s[i][k]) > 1e-9 {
				return fmt.Sprintf("sequence, row %d: is %v, not %v", i, s[i], row)
			}
		}
	}
	l := rec.Lifetime()
	got := behaviortest.Totals{
		Purchases: int(l.Purchases), ShoppingDays: int(l.ShoppingDays), FirstDay: int(l.FirstShoppingDay), LastDay: int(l.LastShoppingDay),
		Spend: l.Spend, Discount: l.Discount, PageViews: int(l.PageViews), CartAdds: int(l.CartAdds), CartRemoves: int(l.CartRemoves),
		Campaigns: int(l.Campaigns), Redemptions: int(l.Redemptions), LastPurchase: l.LastPurchase, LastPageView: l.LastPageView,
		LastCartAdd: l.LastCartAdd, LastRedemption: l.LastRedemption, LastCampaign: l.LastCampaign,
		Refunded: l.Refunded, Held: l.Held, FirstDaySpend: l.FirstDaySpend, Shared: rec.Shared(),
	}
	if want := model.Totals(); want != got {
		return fmt.Sprintf("totals are\n%+v, not\n%+v", got, want)
	}
	attributes := map[string]string{}
	for _, a := range rec.Attributes() {
		attributes[a.Key] = a.Value
	}
	if want := model.Attributes(); !maps.Equal(want, attributes) {
		return fmt.Sprintf("attributes are %v, not %v", attributes, want)
	}
	consents := map[string]behaviortest.Consent{}
	for _, c := range rec.Consents() {
		consents[c.Purpose] = behaviortest.Consent{Granted: c.Granted, Until: c.Until}
	}
	if want := model.Consents(); !maps.Equal(want, consents) {
		return fmt.Sprintf("consents are %v, not %v", consents, want)
	}
	return ""
}
