package behavior

import (
	"math/rand/v2"
	"slices"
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

// Any order of a customer's events within the window gives the same bytes.
func TestOrderOfArrival(t *testing.T) {
	cal := NewCalendar(time.UTC)
	at := func(day, hour int64) int64 { return benchStart + day*dayMillis + hour*3600_000 }
	events := []Event{
		{ID: 1, Digest: 1, Revision: 1, Kind: Purchase, Time: at(0, 1), Spend: 100, Discount: 10, Departments: []uint32{5, 9}},
		{ID: 2, Digest: 2, Revision: 1, Kind: Purchase, Time: at(3, 1), Spend: 50, Departments: []uint32{7}},
		{ID: 2, Digest: 3, Revision: 2, Kind: Purchase, Time: at(4, 1), Spend: 60, Departments: []uint32{8}},
		{ID: 3, Digest: 4, Revision: 1, Kind: Purchase, Time: at(9, 1), Spend: 70, Departments: []uint32{1, 2, 3}},
		{ID: 4, Digest: 5, Revision: 1, Kind: Refund, Time: at(10, 1), Spend: 100, Order: 1},
		{ID: 5, Digest: 5, Revision: 1, Kind: Refund, Time: at(10, 2), Spend: 20},
		{ID: 3, Digest: 9, Revision: 1, Kind: Void, Voids: Purchase, Time: at(10, 5)},
		{ID: 6, Digest: 10, Revision: 1, Kind: PageView, Time: at(10, 5)},
		{ID: 7, Digest: 11, Revision: 1, Kind: Profile, Time: at(10, 6), Attributes: []Attribute{{"city", "Basel"}}},
		{ID: 8, Digest: 12, Revision: 1, Kind: Profile, Time: at(9, 6), Attributes: []Attribute{{"city", "Bern"}, {"age", "3"}}},
		{ID: 9, Digest: 13, Revision: 1, Kind: Consent, Time: at(9, 6), Name: "email", Granted: true},
		{ID: 10, Digest: 14, Revision: 1, Kind: CampaignReceived, Time: at(9, 7), Until: at(30, 0), Campaign: 8},
		{ID: 11, Digest: 15, Revision: 1, Kind: CouponRedeemed, Time: at(9, 8)},
	}
	var want Record
	for i := range 500 {
		rand.New(rand.NewPCG(1, uint64(i))).Shuffle(len(events), func(a, b int) { events[a], events[b] = events[b], events[a] })
		var rec Record
		for k := range events {
			rec, _ = Apply(rec, &events[k], cal)
			require.NoError(t, rec.Validate())
			if k%3 == 0 {
				again, out := Apply(append(Record(nil), rec...), &events[k/2], cal)
				require.Equal(t, Repeated, out, "%+v", events[k/2])
				require.Equal(t, rec, again)
			}
		}
		if want == nil {
			want = rec
			l := rec.Lifetime()
			require.Equal(t, []any{uint64(1), uint64(2), int64(40), int64(120)}, []any{l.Purchases, l.Refunds, l.Spend, l.Refunded})
		}
		require.Equal(t, want, rec)
	}
}

// decodedApply is Apply by the long way: it decodes the record.
func decodedApply(rec Record, ev *Event, at stamp) Record {
	p := decoded(rec)
	defer p.release()
	p.apply(ev, at)
	return p.store(rec)
}

// The usual events give the same record in place as by decoding it.
func TestExtend(t *testing.T) {
	cal := NewCalendar(zone(t, "America/New_York"))
	quick := 0
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(1, seed))
		var fast, slow Record
		now := benchStart
		for i := range 150 {
			now += rng.Int64N(int64(1+rng.IntN(1+int(seed%20))) * dayMillis)
			ev := Event{ID: rng.Uint64N(1 << 40), Digest: rng.Uint32(), Revision: 1, Time: now, Kind: Purchase}
			switch rng.IntN(12) {
			case 0:
				ev.Kind = []Kind{PageView, CartAdd}[rng.IntN(2)]
				ev.Time -= rng.Int64N(12*dayMillis) * rng.Int64N(2)
			case 1:
				ev.Time -= rng.Int64N(100 * dayMillis)
			case 2:
				ev.Kind = CouponRedeemed
			default:
				ev.Spend, ev.Discount = rng.Int64N(1e6), rng.Int64N(1e5)
				for range rng.IntN(4) {
					ev.Departments = append(ev.Departments, uint32(rng.IntN(1+int(seed%60))))
				}
			}
			at := stampOf(cal.Day(ev.Time), ev.Time)
			slow = decodedApply(slow, &ev, at)
			if r, ok := fast.extend(&ev, at, nil); ok {
				fast = r
				quick++
			} else {
				fast, _ = Apply(fast, &ev, cal)
			}
			require.NoError(t, fast.Validate(), "seed %d, event %d", seed, i)
			require.Equal(t, slow, fast.Tidy(), "seed %d, event %d: %+v", seed, i, ev)
		}
	}
	require.Greater(t, quick, 150*300/5)
}

// A crawler has one ID and thousands of views: the oldest leave for the newest, in place.
func TestExtendManyViews(t *testing.T) {
	cal := NewCalendar(time.UTC)
	var fast, slow Record
	inPlace := 0
	for i := range maxTouches + 200 {
		ev := Event{ID: uint64(i) << 12, Digest: uint32(i), Revision: 1, Time: benchStart + int64(i)*60_000, Kind: []Kind{PageView, CartAdd}[i/10%2]}
		at := stampOf(cal.Day(ev.Time), ev.Time)
		if i == maxTouches-2 {
			slow = slices.Clone(fast)
		}
		if r, ok := fast.extend(&ev, at, nil); ok {
			fast = r
			inPlace++
		} else {
			fast, _ = Apply(fast, &ev, cal)
		}
		if slow == nil {
			continue
		}
		slow = decodedApply(slow, &ev, at)
		require.Equal(t, slow, fast, i)
	}
	require.Greater(t, inPlace, maxTouches+190)
	require.EqualValues(t, maxTouches+200, fast.Lifetime().Events)
}

// An order that was reported under two IDs of a person counts once, also if it has left only one of
// the two records.
func TestMergeKnowsOrdersThatLeft(t *testing.T) {
	cal := NewCalendar(time.UTC)
	old := Event{ID: 1, Digest: 1, Revision: 1, Kind: Purchase, Time: benchStart, Spend: 100, Discount: 10}
	long, _ := Apply(nil, &old, cal)
	for i := range int64(20) {
		long, _ = Apply(long, &Event{ID: uint64(i + 2), Digest: 1, Revision: 1, Kind: Purchase, Time: benchStart + (100+i)*dayMillis, Spend: 1000}, cal)
	}
	short, _ := Apply(nil, &old, cal)
	short, _ = Apply(short, &Event{ID: 99, Digest: 1, Revision: 1, Kind: Refund, Order: 1, Time: benchStart + 1, Spend: 30}, cal)
	for name, rec := range map[string]Record{
		"into the short one": Merge(slices.Clone(short), long, "long"),
		"into the long one":  Merge(slices.Clone(long), short, "short"),
	} {
		require.NoError(t, rec.Validate())
		l := rec.Lifetime()
		require.Equal(t, []any{uint64(21), uint64(21), int64(20_070), int64(30), int64(10)}, []any{l.Purchases, l.ShoppingDays, l.Spend, l.Refunded, l.Discount}, name)
	}
}

// memoryPages has the pages of one customer.
type memoryPages map[int]Record

func (p memoryPages) Page(n int) Record { return p[n] }

func (p memoryPages) ChangePage(n int, do func(Record) Record) { p[n] = do(p[n]) }

// The keys of a customer move to pages also if every order comes once and in order of time.
func TestPagesInOrder(t *testing.T) {
	cal := NewCalendar(time.UTC)
	pages, rnd := memoryPages{}, rand.New(rand.NewPCG(1, 1))
	var rec Record
	for i := range 12_000 {
		rec, _, _ = ApplyPaged(rec, &Event{ID: rnd.Uint64(), Kind: Purchase, Time: benchStart + int64(i)*3_600_000, Spend: 10_000}, cal, pages)
	}
	require.True(t, rec.Paged())
	require.NoError(t, rec.Validate())
	require.EqualValues(t, 12_000, rec.Lifetime().Purchases)
}

// A walk-in customer with very many orders needs little memory in its record, and still recognises
// each order.
func TestPages(t *testing.T) {
	cal := NewCalendar(time.UTC)
	pages, rnd := memoryPages{}, rand.New(rand.NewPCG(1, 1))
	var rec, inline Record
	var orders []Event
	for i := range 30_000 {
		ev := Event{ID: rnd.Uint64(), Digest: rnd.Uint32(), Revision: 1, Kind: Purchase, Time: benchStart + int64(i)*5*60_000, Spend: 10_000}
		if i%2 == 0 {
			ev.Order = rnd.Uint64()
		}
		orders = append(orders, ev)
		var a, b Outcome
		rec, a, _ = ApplyPaged(rec, &ev, cal, pages)
		inline, b = Apply(inline, &ev, cal)
		require.Equal(t, Applied, a)
		require.Equal(t, Applied, b)
		if i%7 == 0 {
			old := orders[rnd.IntN(len(orders))]
			switch rnd.IntN(4) {
			case 0:
				old.Kind, old.Voids = Void, Purchase
			case 1:
				old.Digest++
			case 2:
				if old.Order == 0 {
					old.Order = old.ID
				}
				old.Kind, old.ID, old.Spend = Refund, rnd.Uint64(), 5_000
			}
			rec, a, _ = ApplyPaged(rec, &old, cal, pages)
			inline, b = Apply(inline, &old, cal)
			require.Equal(t, b, a, "%d: %+v", i, old)
		}
	}
	require.True(t, rec.Paged())
	require.Equal(t, inline.Lifetime(), rec.Lifetime())
	require.NoError(t, rec.Validate())
	require.Less(t, len(rec), 20_000)
	require.Greater(t, len(inline), 200_000)
	for _, page := range pages {
		require.NoError(t, page.Validate())
		require.False(t, page.Exists())
	}
}
