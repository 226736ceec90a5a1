package behavior

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior/behaviortest"
	"footfall/messages/footfallv1"
)

// TestView compares what views read from the bytes of random records with what follows from the
// decoded ones.
func TestView(t *testing.T) {
	fast, slow := 0, 0
	for seed := range uint64(heavy(400)) {
		rnd := rand.New(rand.NewPCG(seed, 300))
		loc := zone(t, hardZones[seed%uint64(len(hardZones))])
		cal := NewCalendar(loc)
		g := behaviortest.Generator{Rand: rnd, Zone: loc, Customers: []string{"900"}, Shape: behaviortest.Shape(seed % 5)}
		events := g.Shuffle(g.Events(1 + rnd.IntN(80)))
		if seed%4 > 0 { // most real customers have no refunds, voids and corrections
			seen := map[string]bool{}
			events = slices.DeleteFunc(events, func(ev *footfallv1.Event) bool {
				again := seen[ev.GetEventId()]
				seen[ev.GetEventId()] = true
				return again || ev.GetRefund() != nil || ev.GetVoid() != nil
			})
		}
		var rec Record
		var flat Event
		for _, ev := range events {
			require.NoError(t, Flatten(ev, &flat))
			rec, _ = Apply(rec, &flat, cal)
			checkView(t, rec, cal)
			if rec.head().u8(hFlags)&flagSettle == 0 {
				fast++
			} else {
				slow++
			}
		}
	}
	require.Greater(t, fast, 1000)
	require.Greater(t, slow, 1000)
}

func checkView(t *testing.T, rec Record, cal *Calendar) {
	v, p := rec.View(), decoded(rec)
	defer v.Close()
	defer p.release()
	want := p.lifetime()
	want.LastEvent = rec.LastEvent()
	require.Equal(t, want, v.Lifetime())

	for _, a := range p.attributes {
		require.Equal(t, a.value, rec.Attribute(a.key))
	}
	require.Empty(t, rec.Attribute("none"))

	days := slices.Collect(leftDays(p.days))
	basket, departments := Baskets{-1, -1, -1}, map[int32]map[int]bool{}
	for i := range p.orders {
		o := &p.orders[i]
		if !p.counts(i) {
			continue
		}
		day := o.at.day()
		days = append(days, day)
		basket.Last = o.paid - p.repaid[i]
		if o.busy {
			basket.Last /= int64(o.number)
		}
		if departments[day] == nil {
			departments[day] = map[int]bool{}
		}
		for bit := range p.departments {
			if p.masks[int(o.mask)+bit>>5]&(1<<(bit&31)) != 0 {
				departments[day][bit] = true
			}
		}
	}
	slices.Sort(days)
	days = slices.Compact(days)
	for _, day := range append(slices.Clone(days), 0, math.MaxInt32) {
		for _, at := range [...]int32{day - 1, day} {
			n, found := slices.BinarySearch(days, at)
			last := int32(noDay)
			if found {
				n++
			}
			if n > 0 {
				last = days[n-1]
			}
			count, latest := v.DaysUntil(at)
			require.Equal(t, []int32{int32(n), last}, []int32{count, latest})
		}
	}
	if n := len(days); len(departments) > 0 && n > 1 {
		basket.Gap = days[n-1] - days[n-2]
		if len(departments) > 1 {
			basket.NewDepartments = 0
			for bit := range departments[days[n-1]] {
				isNew := true
				for day := range departments {
					isNew = isNew && (day == days[n-1] || !departments[day][bit])
				}
				if isNew {
					basket.NewDepartments++
				}
			}
		}
	}
	require.Equal(t, basket, v.Baskets())

	paid := map[int32]int64{} // by day
	v.Sales(noDay, func(day int32, _ uint64, sum int64) { paid[day] = sum })
	v.ShoppingDays(noDay, func(day int32, spend, _ int64, count int) {
		require.Equal(t, []int64{paid[day], int64(len(departments[day]))}, []int64{spend, int64(count)})
		delete(paid, day)
	})
	require.Empty(t, paid)
	for day := range departments {
		first, ok := v.FirstOrder(day-1, day)
		require.True(t, ok)
		for i := range p.orders {
			if o := &p.orders[i]; o.at.day() == day && p.counts(i) {
				if !o.busy {
					require.Equal(t, o.paid-p.repaid[i], first)
				}
				break
			}
		}
	}
	for i := range p.redemptions {
		day := p.redemptions[i].at.day()
		require.True(t, v.Redeemed(day-1, day))
		require.False(t, v.Redeemed(day, day))
	}

	for bit, name := range append(p.departments, 1) {
		for _, span := range [][2]int32{{noDay, math.MaxInt32}, {p.newestOrder - KeptDays, p.newestOrder - 28}, {p.newestOrder - 9, p.newestOrder}} {
			count := int32(0)
			for day, all := range departments {
				if span[0] <= day && day <= span[1] && all[bit] {
					count++
				}
			}
			for day := range leftDays(p.days) {
				if span[0] <= day && day <= span[1] {
					count = -1
				}
			}
			require.Equal(t, count, v.DepartmentDays(name, span[0], span[1]))
		}
	}

	today := cal.Day(rec.LastEvent() + 9*dayMillis)
	rhythm := Rhythm{Days: -1}
	if n := len(days); n > 0 {
		rhythm.Days = today - days[n-1]
		for i := 1; i < n; i++ {
			if gap := days[i] - days[i-1]; gap >= rhythm.Days {
				rhythm.Longer++
				if gap <= rhythm.Days+7 {
					rhythm.Within7++
				}
				if gap <= rhythm.Days+28 {
					rhythm.Within28++
				}
			}
		}
	}
	require.Equal(t, rhythm, v.Rhythm(today))
}
