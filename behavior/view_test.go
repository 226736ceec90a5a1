package behavior

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior/behaviortest"
)

// TestView compares the summary of random records with sums over their orders.
func TestView(t *testing.T) {
	for seed := range uint64(heavy(300)) {
		rnd := rand.New(rand.NewPCG(seed, 300))
		loc := zone(t, hardZones[seed%uint64(len(hardZones))])
		g := behaviortest.Generator{Rand: rnd, Zone: loc, Customers: []string{"900"}, Shape: behaviortest.Shape(seed % 5), Exact: true, Imports: true}
		checkView(t, foldEvents(g.Shuffle(g.Events(1+rnd.IntN(120))), NewCalendar(loc)).history())
	}
}

func checkView(t *testing.T, h History) {
	type sums struct {
		orders          uint64
		paid, discount  int64
		departmentCount int
	}
	byDay, departments, want := map[int32]sums{}, map[int32]map[string]bool{}, Baskets{-1, -1, -1}
	orders := slices.DeleteFunc(h.Orders(nil), func(o Order) bool { return !o.Counts() })
	slices.SortFunc(orders, func(a, b Order) int {
		return cmp.Or(cmp.Compare(a.Day, b.Day), cmp.Compare(a.Time, b.Time), cmp.Compare(a.Paid-a.Repaid, b.Paid-b.Repaid))
	})
	for _, o := range orders {
		if departments[o.Day] == nil {
			departments[o.Day] = map[string]bool{}
		}
		for _, l := range o.Lines(nil) {
			departments[o.Day][l.Department] = true
		}
		delete(departments[o.Day], "")
		s := byDay[o.Day]
		byDay[o.Day], want.Last = sums{s.orders + 1, s.paid + o.Paid - o.Repaid, s.discount + o.Discount, len(departments[o.Day])}, o.Paid-o.Repaid
	}
	v, days := h.Record.View(), slices.Sorted(maps.Keys(byDay))
	require.Equal(t, days, slices.Collect(v.eachDay))
	n := len(days)
	for i, day := range days {
		count, last := v.DaysUntil(day)
		require.Equal(t, []int32{int32(i + 1), day}, []int32{count, last})
		switch {
		case i < n-SequenceDays && day < days[n-1]-RecentDays:
			delete(byDay, day)
		case i < n-1:
			maps.DeleteFunc(departments[days[n-1]], func(name string, _ bool) bool { return departments[day][name] })
			want.Gap, want.NewDepartments = days[n-1]-day, len(departments[days[n-1]])
		}
	}
	require.Equal(t, want, v.Baskets())

	got := map[int32]sums{}
	v.Sales(noDay, func(day int32, orders uint64, _ int64) { got[day] = sums{orders: orders} })
	v.ShoppingDays(noDay, func(day int32, paid, discount int64, count int) {
		got[day] = sums{got[day].orders, paid, discount, count}
	})
	require.Equal(t, byDay, got)
}
