package behavior

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const hour = int64(3_600_000)

func zone(t require.TestingT, name string) *time.Location {
	loc, err := time.LoadLocation(name)
	require.NoError(t, err)
	return loc
}

// linesOf returns lines with departments that are named by numbers.
func linesOf(departments ...int) (lines []Line) {
	for _, d := range departments {
		lines = append(lines, Line{ProductID: "p", Department: strconv.Itoa(d)})
	}
	return lines
}

// The usual events give the same state in place as by decoding the record.
func TestExtend(t *testing.T) {
	cal := NewCalendar(zone(t, "America/New_York"))
	inPlace := 0
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(1, seed))
		fast, slow, now := newCustomer(cal), newCustomer(cal), benchStart
		for i := range 150 {
			now += rng.Int64N(int64(1+rng.IntN(1+int(seed%20)))*dayMillis) * min(1, rng.Int64N(9))
			ev := Event{ID: rng.Uint64(), EventID: strconv.Itoa(i), Digest: rng.Uint32(), Revision: 1, Time: now, Kind: Purchase}
			switch rng.IntN(12) {
			case 0:
				ev.Kind = []Kind{PageView, CartAdd}[rng.IntN(2)]
				ev.Time -= rng.Int64N(12*dayMillis) * rng.Int64N(2)
			case 1:
				ev.Time -= rng.Int64N(100 * dayMillis)
			case 2:
				ev.Kind, ev.Spend = Refund, rng.Int64N(1e6)
			default:
				ev.Spend, ev.Discount = rng.Int64N(1e6), rng.Int64N(1e5)
				ev.Lines = linesOf(rng.IntN(1+int(seed%60)), rng.IntN(3))[:rng.IntN(3)]
			}
			at, ok := stampOf(cal.Day(ev.Time), ev.Time), false
			slow.rec, _, _ = slow.env.applyDecoded(slow.rec, &ev, at)
			if fast.rec, ok = fast.env.extend(fast.rec, &ev, at); ok {
				inPlace++
			} else {
				fast.rec, _, _ = fast.env.Apply(fast.rec, &ev)
			}
			require.NoError(t, fast.rec.Validate(), "seed %d, event %d", seed, i)
			if i%10 == 9 {
				require.Equal(t, slow.String(), fast.String(), "seed %d, event %d", seed, i)
			}
		}
	}
	require.Greater(t, inPlace, 150*200/2)
}

// A crawler has one ID and thousands of views: the oldest leave for the newest, in place.
func TestExtendManyViews(t *testing.T) {
	env := Env{Calendar: utc}
	var fast, slow Record
	inPlace := 0
	for i := range maxTouches + 200 {
		ev := Event{ID: uint64(i) << 12, Digest: uint32(i), Revision: 1, Time: benchStart + int64(i)*60_000, Kind: PageView}
		at := stampOf(utc.Day(ev.Time), ev.Time)
		if i == maxTouches-2 {
			slow = slices.Clone(fast)
		}
		if r, ok := env.extend(fast, &ev, at); ok {
			fast = r
			inPlace++
		} else {
			fast, _ = Apply(fast, &ev, utc)
		}
		if slow != nil {
			slow, _, _ = env.applyDecoded(slow, &ev, at)
			require.Equal(t, slow, fast, i)
		}
	}
	require.Greater(t, inPlace, maxTouches+190)
	require.EqualValues(t, maxTouches+200, fast.Lifetime().Events)
}

// countedPages counts the bytes that are read and written.
type countedPages struct {
	PageMap
	bytes int
}

func (p *countedPages) Page(n int) Record {
	p.bytes += len(p.PageMap[n])
	return p.PageMap[n]
}

func (p *countedPages) SetPage(n int, page Record) {
	p.bytes += len(page)
	p.PageMap.SetPage(n, page)
}

// A new order with a random number reads and writes at most three times as many bytes after
// thousands of orders as after 100, also for a shared ID. Any old order can still be changed.
func TestCostOfNewOrder(t *testing.T) {
	cost := func(orders int, gap int64) int {
		pages, rnd := &countedPages{PageMap: PageMap{}}, rand.New(rand.NewPCG(1, 1))
		env := Env{Calendar: utc, Pages: pages}
		var rec Record
		var sample []Event
		const measured = 100
		for i := range orders + measured {
			if i == orders {
				pages.bytes = 0
			}
			ev := Event{ID: rnd.Uint64(), EventID: "order-number", Revision: 1, Kind: Purchase, Time: benchStart + int64(i)*gap, Spend: 100, Lines: linesOf(1, 2, i%9)}
			rec, _, _ = env.Apply(rec, &ev)
			if pages.bytes += len(rec); i%(orders/50) == 0 && i < orders {
				sample = append(sample, ev)
			}
		}
		bytes := pages.bytes / measured
		for _, ev := range sample {
			for _, step := range []struct {
				change func()
				want   Outcome
			}{
				{func() {}, Repeated},
				{func() { ev.Digest, ev.Spend = 1, 50 }, Corrected},
				{func() { ev.Kind, ev.Order, ev.Spend = Refund, ev.ID, 20 }, Applied},
			} {
				step.change()
				var out Outcome
				rec, out, _ = env.Apply(rec, &ev)
				require.Equal(t, step.want, out)
			}
		}
		require.EqualValues(t, 100*(orders+measured)-70*len(sample), rec.Lifetime().Spend)
		require.Len(t, History{rec, pages}.Orders(nil), orders+measured)
		require.Equal(t, gap < dayMillis/SharedOrders, rec.Shared())
		require.Empty(t, env.Clear(rec))
		require.Empty(t, pages.PageMap)
		return bytes
	}
	usual := cost(100, 3*dayMillis)
	require.LessOrEqual(t, cost(10_000, dayMillis/3), 3*usual)
	require.LessOrEqual(t, cost(heavy(125_000), dayMillis/3000), 3*usual)
}

// One receipt with a wrong year does not change the usual gap, and rules get values above the limits
// of the models' inputs.
func TestTrueValues(t *testing.T) {
	c := newCustomer(utc).applyAll(Event{ID: 99, Kind: Purchase, Revision: 1, Time: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()})
	for week := range int64(3) {
		c.applyAll(Event{ID: uint64(week + 1), Kind: Purchase, Revision: 1, Time: benchStart + week*7*dayMillis})
	}
	var s Snapshot
	s.Load(c.rec, benchStart+(14+210)*dayMillis, utc)
	require.Equal(t, []float64{84, 84, 1}, []float64{s.Feature(RecencyDays), s.Feature(GapEWMA), s.Feature(Overdue)})
	s.Unlimited = true
	require.Equal(t, []float64{210, 7, 30}, []float64{s.Feature(RecencyDays), s.UsualGap(), s.Overdue()})
}

func TestUsualGap(t *testing.T) {
	for want, gaps := range map[float64][]int64{0: {}, 10.5: {9000, 7}, 77.5: {659, 11, 127, 28, 450, 9}} {
		c, at := newCustomer(utc), benchStart
		for i, gap := range append(gaps, 0) {
			c.applyAll(Event{ID: uint64(i + 1), Kind: Purchase, Revision: 1, Time: at})
			at += gap * dayMillis
		}
		v := c.rec.View()
		require.InDelta(t, want, v.UsualGap(), 0)
	}
}

// A record keeps the newest custom events of each name, each once.
func TestCustomEvents(t *testing.T) {
	c := newCustomer(utc)
	event := func(id int, name string, day int64) *Event {
		return &Event{ID: EventID(strconv.Itoa(id)), Digest: uint32(day), Kind: Custom, Revision: 1, Name: name, Value: float64(id), Time: benchStart + day*dayMillis}
	}
	values := func(name string) (all []float64) {
		for _, v := range c.rec.Custom(name) {
			all = append(all, v)
		}
		return all
	}
	c.apply(event(-1, "rated", 0))
	for i := MaxCustom + 50; i > 0; i-- {
		require.Equal(t, Applied, c.apply(event(i, "opened", int64(i))))
	}
	require.Equal(t, Repeated, c.apply(event(100, "opened", 300)), "it cannot be corrected")
	require.Len(t, values("opened"), MaxCustom)
	require.EqualValues(t, 51, values("opened")[0])
	require.Len(t, values("rated"), 1)
	c.apply(event(-2, "opened", CustomDays+4))
	require.Empty(t, values("rated"))
	require.EqualValues(t, MaxCustom+52, c.rec.Lifetime().Events)
}

// A customer who only has the events of an import is gone after its retract.
func TestRetractRemovesCustomer(t *testing.T) {
	c := newCustomer(utc).applyAll(Event{ID: 1, Kind: Consent, Import: 7, Revision: 1, Time: benchStart, Name: "email", Granted: true})
	for i := range int64(50) {
		c.applyAll(Event{ID: uint64(i + 1), Kind: Purchase, Import: 7, Revision: 1, Time: benchStart + i*dayMillis, Spend: 5, Lines: linesOf(1)})
	}
	require.True(t, c.rec.Paged())
	require.Equal(t, Applied, c.apply(&Event{Kind: Retract, Import: 7, Time: benchStart}))
	require.Empty(t, c.rec)
	require.Empty(t, c.pages)
	require.Empty(t, c.copies)
}

// Exports give a customer's current values with the time of the same order.
func TestNewerExportCorrectsSettings(t *testing.T) {
	c := newCustomer(utc)
	export := func(id uint64, asOf int64, city string, granted bool) {
		from := Event{ID: 1, Revision: 1, Time: benchStart, Import: id, AsOf: benchStart + asOf}
		profile, consent := from, from
		profile.Kind, profile.Attributes = Profile, []Attribute{{"city", city}}
		consent.Kind, consent.Name, consent.Granted = Consent, "email", granted
		c.applyAll(profile, consent)
	}
	has := func(city string, granted bool) {
		t.Helper()
		got, _ := c.rec.Consent("email", 0)
		require.Equal(t, []any{city, granted}, []any{c.rec.Attribute("city"), got})
	}
	for id := range uint64(2 * maxFallbacks) {
		export(100+id, hour, "Zug", false)
	}
	export(1, 2*hour, "Rome", true)
	has("Rome", true)
	export(2, hour, "Ulm", false)
	has("Rome", true)
	export(3, 2*hour, "Oslo", false)
	export(1, 2*hour, "Rome", true) // a repeat
	has("Oslo", false)
	c.apply(&Event{Kind: Retract, Import: 3, Time: benchStart})
	has("Rome", true)
	c.applyAll(Event{ID: 2, Kind: Consent, Revision: 1, Time: benchStart, Name: "email"})
	export(4, 3*hour, "Bern", true)
	has("Bern", false)
}

// Imports move an order back and forth between two or three IDs, often with the same time of export. It counts
// once after each merge with its last owner, and after a retract of the last move.
func TestMovedOrderSurvivesMerge(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(2, seed))
		ids := []*customer{newCustomer(utc), newCustomer(utc), newCustomer(utc)}[:2+seed%2]
		order := Event{ID: 1, Kind: Purchase, Digest: 5, Revision: 1, Time: benchStart, AsOf: benchStart + hour, Spend: 100, Import: seed % 3}
		owner := 0
		ids[owner].applyAll(order)
		for i := range 1 + rng.Uint64N(5) {
			order.Import, order.AsOf = 10+i, order.AsOf+max(0, rng.Int64N(4)-2)
			ids[owner].applyAll(Event{ID: 1, Kind: Void, Voids: Purchase, Digest: 9, Revision: 1, Time: benchStart, Import: order.Import, AsOf: order.AsOf})
			owner = (owner + 1 + rng.IntN(len(ids)-1)) % len(ids)
			ids[owner].applyAll(order)
		}
		merged, hasOwner := newCustomer(utc), false
		for _, i := range rng.Perm(len(ids)) {
			merged.merge(ids[i], 0)
			if hasOwner = hasOwner || i == owner; hasOwner {
				require.EqualValues(t, 100, merged.rec.Lifetime().Spend, "seed %d", seed)
			}
		}
		if len(ids) == 2 { // two of three IDs do not know the order of equally new imports
			merged.apply(&Event{Kind: Retract, Import: order.Import, Time: benchStart})
			require.EqualValues(t, 100, merged.rec.Lifetime().Spend, "seed %d, retracted", seed)
		}
	}
}

func TestSpread(t *testing.T) {
	require.Equal(t, []int64{33, 34, 33}, Spread(100, []int64{999, 1000, 1000}))
	require.Equal(t, []int64{12, -2}, Spread(10, []int64{60, -10}))
	require.Equal(t, []int64{maxMoney - 1, 0}, Spread(maxMoney-1, []int64{maxMoney, 1}))
	require.Equal(t, []int64{0, 0}, Spread(10, []int64{0, 0}))
}
