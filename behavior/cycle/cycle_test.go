package cycle_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/behavior/cycle"
)

// habit describes the customers of a made-up shop.
type habit struct {
	// gap is the mean number of days between orders. The gaps are regular, or else exponential.
	gap     float64
	regular bool
	// back is the share of the customers who ever come back. They join within joinDays.
	back, joinDays float64
}

// customers returns the shopping days of 2,000 customers in four years.
func (h habit) customers() (all [][]int32) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		at := h.joinDays * random.Float64()
		days, gap := []int32{int32(at)}, h.gap*math.Exp(.2*random.NormFloat64())
		for back := random.Float64() < h.back; back && at < 1460 && len(days) < 100; {
			if h.regular {
				at += gap * (.8 + .4*random.Float64())
			} else {
				at += gap * random.ExpFloat64()
			}
			if int32(at) > days[len(days)-1] {
				days = append(days, int32(at))
			}
		}
		all = append(all, days)
	}
	return all
}

func choose(customers [][]int32, today int32, previous cycle.Shop) cycle.Shop {
	var s cycle.Sample
	for _, days := range customers {
		s.AddDays(days, today)
	}
	return s.Choose(previous, cycle.Settings{})
}

func TestHorizonsFollowTheGaps(t *testing.T) {
	for name, c := range map[string]struct {
		habit
		today       int32
		cycle, long int
		basis       cycle.Basis
	}{
		"daily":                            {habit{1, true, 1, 30}, 90, 1, 14, cycle.Gaps},
		"weekly":                           {habit{10, false, 1, 30}, 365, 7, 28, cycle.Gaps},
		"weekly, in the first month":       {habit{10, false, 1, 10}, 30, 7, 28, cycle.ShortHistory},
		"monthly":                          {habit{30, true, 1, 365}, 730, 28, 56, cycle.Gaps},
		"monthly, and few come back":       {habit{30, true, .05, 365}, 730, 28, 56, cycle.Gaps},
		"twice a year":                     {habit{182, true, 1, 365}, 1095, 182, 364, cycle.Gaps},
		"twice a year, after eight months": {habit{182, true, 1, 182}, 240, 182, 364, cycle.ShortHistory},
		// The gaps that have ended by then have a median of about 20 and 30 days.
		"random, after 60 days":          {habit{182, false, 1, 30}, 60, 91, 182, cycle.ShortHistory},
		"random, after 120 days":         {habit{182, false, 1, 120}, 120, 91, 182, cycle.ShortHistory},
		"nobody is due yet":              {habit{182, true, 1, 60}, 60, 28, 56, cycle.FewRepeats},
		"hardly anybody ever comes back": {habit{5, true, .005, 730}, 730, 182, 364, cycle.FewRepeats},
	} {
		s := choose(c.customers(), c.today, cycle.Shop{})
		assert.Equal(t, []any{c.cycle, c.long, c.basis}, []any{s.Cycle, s.Long, s.Basis}, "%s: %s", name, s.Describe())
	}
	none := choose(nil, 0, cycle.Shop{})
	require.Equal(t, cycle.Shop{Horizons: cycle.Default, Derived: cycle.Default, Basis: cycle.NoOrders}, none)
}

// An old export has the same horizons whenever it is imported.
func TestDaysWithoutOrdersChangeNothing(t *testing.T) {
	customers := habit{10, false, .5, 30}.customers()
	require.Equal(t, choose(customers, 2000, cycle.Shop{}), choose(customers, 20_000, cycle.Shop{}))
}

// Test orders long after an old export, by a known and by a new customer, do not lengthen its history.
func TestStrayOrdersChangeNothing(t *testing.T) {
	customers := habit{90, false, .5, 90}.customers()
	for i, days := range customers {
		customers[i] = slices.DeleteFunc(days, func(day int32) bool { return day > 270 })
	}
	before := choose(customers, 10_000, cycle.Shop{})
	customers[0] = append(customers[0], 10_000)
	after := choose(append(customers, []int32{10_000}), 10_000, before)
	require.Equal(t, []any{before.Horizons, before.HistoryDays}, []any{after.Horizons, after.HistoryDays})
}

// Gaps near the limit between two steps keep the step that was chosen, and clearly longer ones do not.
func TestHorizonsDoNotFlap(t *testing.T) {
	every := func(gap int32) (all [][]int32) {
		for range 50 {
			all = append(all, []int32{0, gap}, []int32{1000, 1000 + gap})
		}
		return all
	}
	var s cycle.Shop
	var horizons []int
	for _, gap := range []int32{27, 29, 27, 31, 33, 29, 27, 23} {
		s = choose(every(gap), 2000, s)
		horizons = append(horizons, s.Derived.Cycle)
	}
	require.Equal(t, []int{28, 28, 28, 28, 28, 28, 28, 28}, horizons)
	horizons = nil
	for _, gap := range []int32{39, 41, 44, 47, 41, 38, 35, 33} {
		s = choose(every(gap), 2000, s)
		horizons = append(horizons, s.Long)
	}
	require.Equal(t, []int{56, 56, 56, 91, 91, 91, 91, 56}, horizons)
}

func TestSettings(t *testing.T) {
	derived := cycle.Horizons{Cycle: 56, Long: 182}
	for settings, want := range map[cycle.Settings]cycle.Horizons{
		{}:                       derived,
		{Cycle: 2}:               {Cycle: 2, Long: 14},
		{Cycle: 30}:              {Cycle: 30, Long: 120},
		{Cycle: 120}:             {Cycle: 120, Long: 364},
		{Cycle: 365}:             {Cycle: 365, Long: 730},
		{Horizon: 90}:            {Cycle: 45, Long: 90},
		{Horizon: 365}:           {Cycle: 56, Long: 365},
		{Cycle: 20, Horizon: 30}: {Cycle: 20, Long: 30},
	} {
		assert.Equal(t, want, settings.Apply(derived), "%+v", settings)
	}
}

func TestFormatDays(t *testing.T) {
	for days, want := range map[int]string{1: "1 day", 7: "7 days", 28: "4 weeks", 30: "30 days", 91: "3 months", 364: "12 months", 1092: "3 years"} {
		assert.Equal(t, want, cycle.FormatDays(days))
	}
}
