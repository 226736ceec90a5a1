package behavior

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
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
				g := behaviortest.Generator{Rand: rnd, Zone: loc, Customers: []string{"900"}, Shape: c.shape}
				events := g.Shuffle(g.Events(1 + rnd.IntN(c.limit)))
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
		behaviortest.Repeat, behaviortest.Correction, behaviortest.Void, behaviortest.Refund, behaviortest.LateOrder, behaviortest.Collapse,
	}))
}

// TestAnyOrderGivesTheSameBytes folds histories within the window in several orders.
func TestAnyOrderGivesTheSameBytes(t *testing.T) {
	for _, shape := range []behaviortest.Shape{behaviortest.Week, behaviortest.Season, behaviortest.Visits} {
		for seed := range uint64(heavy(300)) {
			rnd := rand.New(rand.NewPCG(seed, 100+uint64(shape)))
			loc := zone(t, hardZones[seed%uint64(len(hardZones))])
			cal := NewCalendar(loc)
			g := behaviortest.Generator{Rand: rnd, Zone: loc, Customers: []string{"900"}, Shape: shape, Exact: true}
			failsNever(t, seed, g.Shuffle(g.Events(1+rnd.IntN(40))), func(events []*footfallv1.Event) (failure string) {
				defer func() {
					if p := recover(); p != nil {
						failure = fmt.Sprint("panic: ", p)
					}
				}()
				want := foldEvents(events, cal)
				shuffle := behaviortest.Generator{Rand: rand.New(rand.NewPCG(seed, 1))}
				for _, other := range [][]*footfallv1.Event{behaviortest.Reverse(events), shuffle.Shuffle(events), shuffle.Shuffle(events)} {
					if got := foldEvents(other, cal); !slices.Equal(want, got) {
						return fmt.Sprintf("gives\n%x\nbut in this order:\n%sgives\n%x", want, behaviortest.Format(other), got)
					}
				}
				return ""
			})
		}
	}
}

// TestMerge folds each event into one of two records, some into both, and merges them. The result
// must be the person that the model has of all events.
func TestMerge(t *testing.T) {
	for _, shape := range []behaviortest.Shape{behaviortest.Week, behaviortest.Season} {
		for seed := range uint64(heavy(300)) {
			rnd := rand.New(rand.NewPCG(seed, 200+uint64(shape)))
			loc := zone(t, hardZones[seed%uint64(len(hardZones))])
			cal := NewCalendar(loc)
			g := behaviortest.Generator{Rand: rnd, Zone: loc, Customers: []string{"900"}, Shape: shape}
			failsNever(t, seed, g.Shuffle(g.Events(1+rnd.IntN(40))), func(events []*footfallv1.Event) (failure string) {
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
				rec := Merge(foldEvents(parts[0], cal), foldEvents(parts[1], cal), "guest:a")
				if err := rec.Validate(); err != nil {
					return err.Error()
				}
				return compare(model, rec, model.Newest(), cal)
			})
		}
	}
}

// A merged record recognises a retry of an order's earlier content, and [Forget] leaves what is
// newer than a time.
func TestMergeAndForget(t *testing.T) {
	cal := NewCalendar(time.UTC)
	order := func(id uint64, day int64, digest uint32) *Event {
		return &Event{ID: id, Kind: Purchase, Revision: 1, Digest: digest, Time: benchStart + day*dayMillis, Spend: int64(digest)}
	}
	fold := func(rec Record, events ...*Event) Record {
		for _, ev := range events {
			rec, _ = Apply(rec, ev, cal)
		}
		return rec
	}
	corrected := fold(nil, order(1, 0, 100), order(1, 0, 200), order(2, 5, 7))
	for name, rec := range map[string]Record{"new": nil, "reported there, too": fold(nil, order(1, 0, 100))} {
		merged := Merge(rec, corrected, "guest:a")
		merged, outcome := Apply(merged, order(1, 0, 100), cal)
		require.Equal(t, Repeated, outcome, name)
		require.EqualValues(t, 207, merged.Lifetime().Spend, name)
		require.NoError(t, merged.Validate())

		rest := Forget(merged, benchStart+dayMillis)
		require.NoError(t, rest.Validate())
		require.EqualValues(t, 7, rest.Lifetime().Spend)
		require.EqualValues(t, 1, rest.Lifetime().ShoppingDays)
		require.Nil(t, Forget(rest, benchStart+5*dayMillis))
		require.Equal(t, rest, Forget(rest, benchStart+dayMillis))
	}
	long := fold(nil, order(1, 0, 100))
	for day := range int64(20) {
		long = fold(long, order(uint64(10+day), 200+day, 1))
	}
	require.EqualValues(t, 20, Forget(long, benchStart).Lifetime().Spend)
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
		left := rec
		for day := range int64(12) {
			left, _ = Apply(slices.Clone(left), &Event{ID: uint64(10 + day), Kind: Purchase, Revision: 1, Time: benchStart + (200+day)*dayMillis}, cal)
		}
		l = left.Lifetime()
		require.Equal(t, []any{int64(80), uint64(1), uint64(14)}, []any{l.Spend, l.Refunds, l.Events})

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

func foldEvents(events []*footfallv1.Event, cal *Calendar) (rec Record) {
	var flat Event
	for _, ev := range events {
		if err := Flatten(ev, &flat); err != nil {
			panic(err)
		}
		rec, _ = Apply(rec, &flat, cal)
	}
	return rec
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
	var rec Record
	var flat Event
	for i, ev := range events {
		if err := Flatten(ev, &flat); err != nil {
			return err.Error()
		}
		var outcome Outcome
		rec, outcome = Apply(rec, &flat, cal)
		if want := model.Apply(ev); !slices.Contains(strings.Split(want, " or "), outcome.String()) {
			return fmt.Sprintf("event %d is %s, not %s", i+1, outcome, want)
		}
		if err := rec.Validate(); err != nil {
			return fmt.Sprintf("after event %d: %v", i+1, err)
		}
		if len(events) > 100 && i%20 > 0 && i < len(events)-1 {
			continue // the model is slow
		}
		if d := compare(model, rec, model.Newest()+int64(i%4)*int64(i)*dayMillis/3, cal); d != "" {
			return fmt.Sprintf("after event %d: %s", i+1, d)
		}
	}
	return ""
}

func compare(model *behaviortest.Model, rec Record, at int64, cal *Calendar) string {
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
