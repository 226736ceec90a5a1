package value

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
)

// shopper is a made customer: what is known on the current day, and what follows in a year.
type shopper struct {
	Buyer
	orders  int
	revenue float64
}

// shoppers simulates customers as the models describe them. m is in weeks.
func shoppers(m Model, n int) []shopper {
	rnd := rand.New(rand.NewPCG(1, 2))
	gamma := func(shape, rate float64) float64 { return gammaVariate(rnd, shape) / rate }
	out := make([]shopper, n)
	for i := range out {
		s := &out[i]
		s.Age = int32(rnd.IntN(500))
		rate := gamma(m.R, m.Alpha)
		a, b := gamma(m.A, 1), gamma(m.B, 1)
		stop, scale := a/(a+b), gamma(m.Q, m.V)
		for at := 0.0; ; {
			at += rnd.ExpFloat64() / rate * daysPerWeek
			if at > float64(s.Age)+365 {
				break
			}
			spend := gamma(m.P, scale)
			if at < float64(s.Age) {
				s.Repeats++
				s.Last = int32(at)
				s.Spend += int64(spend * moneyUnit)
			} else {
				s.orders++
				s.revenue += spend
			}
			if rnd.Float64() < stop {
				break
			}
		}
	}
	return out
}

// gammaVariate is the method of Marsaglia and Tsang.
func gammaVariate(rnd *rand.Rand, shape float64) float64 {
	if shape < 1 {
		return gammaVariate(rnd, shape+1) * math.Pow(rnd.Float64(), 1/shape)
	}
	d := shape - 1.0/3
	for {
		x := rnd.NormFloat64()
		v := math.Pow(1+x/math.Sqrt(9*d), 3)
		if v > 0 && math.Log(rnd.Float64()) < x*x/2+d-d*v+d*math.Log(v) {
			return d * v
		}
	}
}

func buyers(all []shopper) []Buyer {
	out := make([]Buyer, len(all))
	for i := range all {
		out[i] = all[i].Buyer
	}
	return out
}

func TestModel(t *testing.T) {
	truth := Model{R: .5, Alpha: 6, A: .8, B: 3, P: 4, Q: 4, V: 20}
	all := shoppers(truth, 60_000)
	m, err := Fit(buyers(all))
	require.NoError(t, err)
	for _, p := range [][2]float64{{m.R, truth.R}, {m.Alpha, truth.Alpha}, {m.A, truth.A}, {m.B, truth.B}, {m.P, truth.P}, {m.Q, truth.Q}, {m.V, truth.V}} {
		require.InEpsilon(t, p[1], p[0], .12, "%+v", m)
	}

	// What follows agrees with the forecasts, for customers who bought once, a few times and often.
	type group struct{ customers, orders, likely, revenue, foretold, ranges, inOrders, inRevenue float64 }
	var groups [3]group
	for i := range all {
		s := &all[i]
		expected := m.Orders(s.Buyer, 365)
		g := &groups[min(2, (s.Repeats+2)/3)]
		g.customers++
		g.orders += float64(s.orders)
		g.likely += expected
		g.revenue += s.revenue
		g.foretold += expected * m.Spend(s.Buyer)
		if g.ranges == 1000 { // they take longer
			continue
		}
		f := m.Forecast(s.Buyer, 365)
		require.InDelta(t, expected, f.Orders, 1e-9)
		g.ranges++
		if f.LowOrders <= s.orders && s.orders <= f.HighOrders {
			g.inOrders++
		}
		if f.LowRevenue <= s.revenue+.01 && s.revenue <= f.HighRevenue+.01 {
			g.inRevenue++
		}
	}
	for i, g := range groups {
		require.Equal(t, 1000.0, g.ranges)
		require.InEpsilon(t, g.orders, g.likely, .06, i)
		require.InEpsilon(t, g.revenue, g.foretold, .06, i)
		require.GreaterOrEqual(t, g.inOrders/g.ranges, .78, "the range of orders, group %d", i)
		require.GreaterOrEqual(t, g.inRevenue/g.ranges, .78, "the range of revenue, group %d", i)
	}
}

// TestWiden has customers who change their habits in the middle of their time.
func TestWiden(t *testing.T) {
	cal := behavior.NewCalendar(time.UTC)
	rnd := rand.New(rand.NewPCG(1, 2))
	const today = 20_000
	var all []Buyer
	var tried []Tried
	for range 400 {
		age, gap, change := 60+rnd.IntN(600), 2+rnd.ExpFloat64()*10, math.Exp(rnd.NormFloat64()/2)
		var rec behavior.Record
		early, late := int32(0), int32(0)
		middle := today - int32(min(365, age/2))
		for at, id := float64(today-age), uint64(1); at <= today; id++ {
			ev := behavior.Event{ID: id, Revision: 1, Kind: behavior.Purchase, Time: int64(at) * 86_400_000, Spend: 10_0000}
			rec, _ = behavior.Apply(rec, &ev, cal)
			if int32(at) <= middle {
				early++
				at += math.Ceil(rnd.ExpFloat64() * gap)
			} else {
				late++
				at += math.Ceil(rnd.ExpFloat64() * gap * change)
			}
		}
		v := rec.View()
		l := v.Lifetime()
		b, _ := BuyerOf(&l, today)
		one, ok := TriedOf(&v, &l, today)
		require.True(t, ok)
		require.Equal(t, []int32{early - 1, late, today - middle, int32(age)}, []int32{one.Repeats, one.Shopped, one.Days, one.Age + one.Days})
		all, tried = append(all, b), append(tried, one)
	}
	m, err := Fit(all)
	require.NoError(t, err)
	held := func() float64 {
		n := 0.0
		for i := range tried {
			if f := m.Forecast(tried[i].Buyer, int(tried[i].Days)); f.LowOrders <= int(tried[i].Shopped) && int(tried[i].Shopped) <= f.HighOrders {
				n++
			}
		}
		return n / float64(len(tried))
	}
	require.Less(t, held(), .77)
	m.Widen(tried)
	require.InDelta(t, .8, held(), .01)
	m.Widen(nil)
	require.Equal(t, tail, m.Tail)
}

// With a + b < 1, lifetimes 0.11.3 forecasts NaN for one-time buyers, because it takes the logarithm
// of a negative term. The expected value is from equation 10 of Fader, Hardie and Lee (2005).
func TestOneTimeBuyersOfLoyalShop(t *testing.T) {
	m := Model{R: 1, Alpha: 10. / daysPerWeek, A: .1, B: .5}
	require.InDelta(t, 3.527, m.Orders(Buyer{Age: 30}, 180), .01)
}

func TestForecastOfExtremeCustomers(t *testing.T) {
	m := Model{R: .243, Alpha: 4.414, A: .793, B: 2.426, P: 6.25, Q: 3.74, V: 15.4, Tail: tail}
	daily := Buyer{Repeats: 9_000, Last: 9_000, Age: 9_001, Spend: 9_000 * 25 * moneyUnit}
	f := m.Forecast(daily, 365)
	require.InDelta(t, 365, f.Orders, 25, "a customer who comes every day")
	require.InEpsilon(t, f.Orders*25, f.Revenue, .01)
	require.LessOrEqual(t, f.HighOrders, 365)

	once := m.Forecast(Buyer{Age: 7}, 365)
	silent := m.Forecast(Buyer{Age: 3_000}, 365)
	require.Less(t, silent.Orders, once.Orders/20, "long silence shows in the expected orders")
	require.Zero(t, silent.HighOrders)
	require.Zero(t, silent.HighRevenue)
	require.Zero(t, m.Forecast(daily, 0).Orders)
}

func TestFitRefusesTooFewCustomers(t *testing.T) {
	for _, list := range [][]Buyer{nil, make([]Buyer, 1000), {{Repeats: 1, Last: 3, Age: 9, Spend: 5}}} {
		_, err := Fit(list)
		require.ErrorIs(t, err, ErrTooFew)
	}
	free := make([]Buyer, 500)
	for i := range free {
		free[i] = Buyer{Repeats: 1 + int32(i%7), Last: 30, Age: 40}
	}
	_, err := Fit(free)
	require.ErrorIs(t, err, ErrTooFew, "nobody has paid anything")
}

func TestFitOfEqualCustomers(t *testing.T) {
	equal := make([]Buyer, 500)
	for i := range equal {
		equal[i] = Buyer{Repeats: 50, Last: 350, Age: 353, Spend: 50 * 30 * moneyUnit}
	}
	m, err := Fit(equal)
	require.NoError(t, err)
	f := m.Forecast(equal[0], 350)
	require.InDelta(t, 50, f.Orders, 3, "%+v", m)
	require.InDelta(t, 30, m.Spend(equal[0]), 1)
}

func BenchmarkFit(b *testing.B) {
	all := buyers(shoppers(Model{R: .5, Alpha: 6, A: .8, B: 3, P: 4, Q: 4, V: 20}, 1_000_000))
	for b.Loop() {
		m, err := Fit(all)
		require.NoError(b, err)
		b.Logf("%+v", m)
	}
}

func BenchmarkOrders(b *testing.B) {
	m := Model{R: .5, Alpha: 6, A: .8, B: 3, P: 4, Q: 4, V: 20}
	all := buyers(shoppers(m, 1000))
	for i := 0; b.Loop(); i++ {
		m.Orders(all[i%len(all)], 365)
	}
}
