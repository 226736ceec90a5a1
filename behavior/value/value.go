package value

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/mathext"

	"footfall/behavior"
)

// Buyer is what the models know of a customer.
type Buyer struct {
	// Repeats is the number of shopping days after the first.
	Repeats int32
	// Last is the last shopping day and Age the current day, both counted from the first shopping day.
	Last, Age int32
	// Spend is what the customer paid on the days after the first, in ten-thousandths.
	Spend int64
}

// BuyerOf returns what the models know of a customer on a day. ok is false for customers without a
// purchase.
func BuyerOf(l *behavior.Lifetime, today int32) (b Buyer, ok bool) {
	if l.ShoppingDays == 0 {
		return b, false
	}
	return Buyer{
		Repeats: int32(min(l.ShoppingDays-1, maxRepeats)),
		Last:    l.LastShoppingDay - l.FirstShoppingDay,
		Age:     max(today, l.LastShoppingDay) - l.FirstShoppingDay,
		Spend:   max(0, l.Spend-l.FirstDaySpend),
	}, true
}

// Model has the parameters for all customers of a shop. Time is in weeks, as in the literature, and
// money in units of the currency.
type Model struct {
	// R and Alpha are the shape and rate of the gamma distribution of buying rates; A and B are the
	// parameters of the beta distribution of the chance to stop after an order.
	R, Alpha, A, B float64
	// P, Q and V describe the money of one shopping day.
	P, Q, V float64
	// Tail is the chance of the values on either side of a range: see [Model.Widen].
	Tail float64
}

// Forecast is what to expect of a customer. Low and high are the ends of a range: see
// [Model.Widen].
type Forecast struct {
	// Orders are days with a purchase.
	Orders                float64
	LowOrders, HighOrders int
	// Revenue is in units of the currency.
	Revenue, LowRevenue, HighRevenue float64
}

// Year is the number of days of the usual forecast.
const Year = 365

const (
	daysPerWeek = 7
	moneyUnit   = 10_000
	// tail is the chance of the values on either side of a range, if customers do what the models say.
	tail = .1
	// negligible is the chance below which further orders are left out.
	negligible = 1e-4
)

// active returns the chance that a customer has not left. It is 1 for every customer who bought
// once; compare these by [Model.Orders].
func (m *Model) active(b Buyer) float64 {
	if b.Repeats == 0 {
		return 1
	}
	x := float64(b.Repeats)
	odds := m.A / (m.B + x - 1) * math.Pow((m.Alpha+weeks(b.Age))/(m.Alpha+weeks(b.Last)), m.R+x)
	return 1 / (1 + odds)
}

func weeks(days int32) float64 { return float64(days) / daysPerWeek }

// eachOrder calls do with the chance that a customer comes at least n times in the next days, for n
// = 1, 2 …, until it returns false. The chances decrease.
//
// A customer who is active would come N times if they never stopped, and N has a negative binomial
// distribution. They come at least n times if N is at least n and they do not stop after one of the
// first n-1.
func (m *Model) eachOrder(b Buyer, days int, do func(n int, atLeast float64) bool) {
	x := float64(b.Repeats)
	shape, now, more := m.R+x, m.Alpha+weeks(b.Age), float64(days)/daysPerWeek
	share := more / (now + more)
	ln := shape * math.Log1p(-share) // of the chance that N = n
	exactly := math.Exp(ln)
	stays := m.active(b)
	rest := 1.0
	for n := range days { // a day counts once
		rest -= exactly
		if step := (shape + float64(n)) / float64(n+1) * share; exactly > 1e-290 {
			exactly *= step
		} else { // too small for a number, as for customers who come every day
			ln += math.Log(step)
			exactly = math.Exp(ln)
		}
		chance := stays * rest
		if chance < negligible || !do(n+1, chance) {
			return
		}
		stays *= (m.B + x + float64(n)) / (m.A + m.B + x + float64(n))
	}
}

// Orders returns the expected number of shopping days in the next days.
func (m *Model) Orders(b Buyer, days int) (sum float64) {
	m.eachOrder(b, days, func(_ int, atLeast float64) bool {
		sum += atLeast
		return true
	})
	return sum
}

// Spend returns the expected money of one shopping day, in units of the currency. The fewer orders
// a customer has, the closer it is to the mean of all customers.
func (m *Model) Spend(b Buyer) float64 {
	return m.P * (m.V + money(b)) / (m.P*float64(b.Repeats) + m.Q - 1)
}

func money(b Buyer) float64 { return float64(b.Spend) / moneyUnit }

// Forecast returns what to expect of a customer in the next days.
func (m *Model) Forecast(b Buyer, days int) Forecast { return m.forecast(b, days, 0) }

// forecast raises the chance of a first order if the expected orders are below minOrders.
func (m *Model) forecast(b Buyer, days int, minOrders float64) Forecast {
	var f Forecast
	atLeast := []float64{1}
	m.eachOrder(b, days, func(_ int, chance float64) bool {
		atLeast = append(atLeast, chance)
		f.Orders += chance
		return true
	})
	if atLeast = append(atLeast, 0); f.Orders < minOrders {
		atLeast[1] += minOrders - f.Orders
		atLeast, f.Orders = append(atLeast, 0), minOrders
	}
	for n, chance := range atLeast[1:] {
		if chance > 1-m.Tail {
			f.LowOrders = n + 1
		}
		if chance > m.Tail {
			f.HighOrders = n + 1
		}
	}
	f.Revenue = f.Orders * m.Spend(b)
	f.LowRevenue, f.HighRevenue = m.revenueAbove(b, atLeast, 1-m.Tail), m.revenueAbove(b, atLeast, m.Tail)
	return f
}

// revenueAbove returns the amount that a customer exceeds with a chance. The money of n orders has
// a beta prime distribution.
func (m *Model) revenueAbove(b Buyer, atLeast []float64, chance float64) float64 {
	if atLeast[1] <= chance {
		return 0
	}
	q, v := m.P*float64(b.Repeats)+m.Q, m.V+money(b)
	above := func(part float64) (sum float64) { // part is amount / (amount + v)
		for n := 1; n+1 < len(atLeast); n++ {
			if exactly := atLeast[n] - atLeast[n+1]; exactly > negligible {
				sum += exactly * mathext.RegIncBeta(q, m.P*float64(n), 1-part)
			}
		}
		return sum
	}
	low, high := 0.0, 1.0
	for range 40 {
		if mid := (low + high) / 2; above(mid) > chance {
			low = mid
		} else {
			high = mid
		}
	}
	return v * low / (1 - low)
}

// Tried is what was known of a customer some days ago, and on how many of them they have shopped
// since.
type Tried struct {
	Buyer
	Days, Shopped int32
}

// TriedOf returns what was known of a customer at the middle of the time since the first order, at
// most a year ago. ok is false if that says little.
func TriedOf(v *behavior.View, l *behavior.Lifetime, today int32) (t Tried, ok bool) {
	if l.ShoppingDays == 0 || today-l.FirstShoppingDay < leastTried {
		return t, false
	}
	t.Days = min(Year, (today-l.FirstShoppingDay)/2)
	t.Age = today - l.FirstShoppingDay - t.Days
	day := int32(0)
	v.Gaps(func(days int32) {
		if day += days; day <= t.Age {
			t.Repeats, t.Last = t.Repeats+1, day
		} else {
			t.Shopped++
		}
	})
	return t, true
}

// leastTried is the age from which a customer is a trial.
const leastTried = 56

// Widen makes the ranges so wide that they would have held for 8 of 10 customers. People change
// their habits, which the models do not know: of the households of a grocer, two thirds were in the
// ranges of the models.
func (m *Model) Widen(tried []Tried) {
	m.Tail = tail
	if len(tried) < MinRepeatBuyers {
		return
	}
	fits := make([]float64, len(tried)) // the highest Tail at which the range holds what happened
	for i := range tried {
		t := &tried[i]
		atLeast, more := 1.0, 0.0 // the chances of at least so many shopping days, and of more
		m.eachOrder(t.Buyer, int(t.Days), func(n int, chance float64) bool {
			switch int32(n) {
			case t.Shopped:
				atLeast = chance
			case t.Shopped + 1:
				more = chance
			}
			return int32(n) <= t.Shopped
		})
		if t.Shopped > 0 && atLeast == 1 { // so many had no chance at all
			atLeast = 0
		}
		fits[i] = min(atLeast, 1-more)
	}
	slices.Sort(fits)
	m.Tail = max(negligible, min(tail, fits[len(fits)/5]))
}
