package forecast

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/deploy/local"
	"footfall/internal/datasets/datasetstest"
)

// testShop has the folded customers of a shop.
type testShop struct {
	calendar *behavior.Calendar
	records  map[string]behavior.Record
}

func (s *testShop) apply(id string, e *behavior.Event) {
	s.records[id], _ = behavior.Apply(s.records[id], e, s.calendar)
}

// check fits the shop at the end of a day. The horizons must be the given ones, the named audiences
// must have members, and no shipped audience may hold three quarters of the buyers.
func (s *testShop) check(t *testing.T, today int32, want cycle.Horizons, filled ...string) {
	t.Helper()
	var customers sample
	for _, r := range s.records {
		if v := r.View(); r.Lifetime().ShoppingDays > 0 {
			customers.add(&v, today, false)
		}
	}
	shop, err := customers.fit(value.NewShop(cycle.Settings{}), cycle.Settings{})
	require.NoError(t, err)
	set, errs := audiences.Compile(audiences.Shipped())
	require.Empty(t, errs)
	sizes := map[string]int{}
	var facts expression.Facts
	for id, r := range s.records {
		facts.Load(set.Needs(), &expression.Source{ID: id, History: behavior.History{Record: r}, Calendar: s.calendar, At: s.calendar.LastMilli(today), Shop: shop})
		changes, _ := set.Decide(nil, &facts, s.calendar, nil)
		for _, c := range changes {
			sizes[c.Audience.Name]++
		}
	}
	t.Logf("%s: %s Order %v, top %v. Of %d buyers: %v", behavior.FormatDate(today), shop.Describe(), shop.OrderValue, shop.TopSpend, shop.Buyers, sizes)
	assert.Equal(t, want, shop.Horizons)
	for _, name := range filled {
		assert.Positive(t, sizes[name], name)
	}
	for name, size := range sizes {
		assert.Less(t, 4*size, 3*shop.Buyers, name)
	}
}

// byRhythm are the shipped audiences that every shop with regular customers should fill.
var byRhythm = []string{"about_to_leave", "overdue", "spending_falls", "big_spender_back", "one_time_buyer", "two_orders_then_nothing", "likely_to_buy"}

func TestShippedAudiencesOfRealShops(t *testing.T) {
	local.SkipUnlessHeavy(t)
	type cutOff struct {
		date string
		want cycle.Horizons
	}
	for name, cutOffs := range map[string][]cutOff{
		"completejourney": {{"2017-04-30", cycle.Default}, {"2017-09-15", cycle.Default}, {"2017-12-31", cycle.Default}},
		"cdnow": {
			{"1997-06-30", cycle.Horizons{Cycle: 56, Long: 91}},
			{"1997-09-30", cycle.Horizons{Cycle: 56, Long: 91}},
			{"1997-12-31", cycle.Horizons{Cycle: 56, Long: 182}},
			{"1998-06-29", cycle.Horizons{Cycle: 56, Long: 182}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := datasetstest.Open(t, name)
			s := testShop{behavior.NewCalendar(d.Location), map[string]behavior.Record{}}
			checkBefore := func(day int32) {
				for ; len(cutOffs) > 0; cutOffs = cutOffs[1:] {
					today, err := behavior.ParseDate(cutOffs[0].date)
					require.NoError(t, err)
					if today >= day {
						return
					}
					s.check(t, today, cutOffs[0].want, byRhythm...)
				}
			}
			for ev, err := range d.Events(t.Context()) {
				require.NoError(t, err)
				var e behavior.Event
				require.NoError(t, behavior.Flatten(ev, &e))
				checkBefore(s.calendar.Day(e.Time))
				if e.Kind == behavior.Purchase {
					s.apply(ev.GetCustomerId(), &e)
				}
			}
			checkBefore(math.MaxInt32)
		})
	}
}

// TestShippedAudiencesOfSlowShops has customers who buy about twice a year, for amounts in the
// tens of thousands.
func TestShippedAudiencesOfSlowShops(t *testing.T) {
	for _, c := range []struct {
		days   int32
		back   float64 // the chance that an order is not the customer's last
		want   cycle.Horizons
		filled []string
	}{
		{1460, .9, cycle.Horizons{Cycle: 182, Long: 364}, byRhythm},
		{270, .9, cycle.Horizons{Cycle: 182, Long: 364}, []string{"first_order", "one_time_buyer"}},
		{730, .005, cycle.Horizons{Cycle: 182, Long: 364}, []string{"first_order", "one_time_buyer"}},
	} {
		s := testShop{behavior.NewCalendar(time.UTC), map[string]behavior.Record{}}
		const firstDay = 19_000
		random := rand.New(rand.NewPCG(3, 4))
		for i := range 3000 {
			gap := 182 * math.Exp(.5*random.NormFloat64())
			for day := random.Int32N(c.days); day < c.days; day += 1 + int32(gap*(random.ExpFloat64()+random.ExpFloat64())/2) {
				at := s.calendar.LastMilli(firstDay+day) - 1
				s.apply(fmt.Sprint(i), &behavior.Event{Kind: behavior.Purchase, ID: uint64(at), Revision: 1, Time: at, Spend: int64(2e8 * math.Exp(.7*random.NormFloat64()))})
				if random.Float64() > c.back {
					break
				}
			}
		}
		s.check(t, firstDay+c.days-1, c.want, c.filled...)
	}
}
