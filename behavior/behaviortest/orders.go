package behaviortest

import (
	"cmp"
	"maps"
	"math"
	"slices"
)

const (
	windowDays   = 84  // orders this old, relative to the newest one, stay in the window
	windowVisits = 10  // and so do the orders of the last shopping days
	dayLimit     = 200 // a day with more orders collapses
)

// rest returns what refunds have left of an order.
func (f *fact) rest() int64 { return f.paid - f.refunded }

// counts reports whether the order makes its day a shopping day.
func (f *fact) counts() bool { return f.refunded == 0 || f.rest() > 0 }

// orders returns the orders in the window, sorted by time, and the order that each refund reduces.
// A collapsed day is one order.
func (m *Model) orders() ([]*fact, map[*fact]*fact) {
	orders, refunds := slices.Collect(maps.Values(m.crowds)), []*fact{}
	for _, f := range m.facts {
		switch {
		case f.event == nil || f.left:
		case f.kind == "purchase":
			orders = append(orders, f)
		case f.kind == "refund":
			refunds = append(refunds, f)
		}
	}
	slices.SortFunc(orders, older)
	slices.SortFunc(refunds, older)
	for _, o := range orders {
		o.refunded = 0
	}
	reduced := map[*fact]*fact{}
	for _, r := range refunds { // those that name an order, of which there may be several parts
		amount := r.paid
		if r.revision == 0 && slices.ContainsFunc(refunds, func(of *fact) bool { return of.revision > 0 && of.number == r.number }) {
			amount = 0 // a web page has reported what servers know better
		}
		for _, o := range slices.Backward(orders) {
			if r.number == "" || r.number != o.number {
				continue
			}
			if reduced[r] == nil {
				reduced[r] = o
			}
			part := min(amount, o.rest())
			o.refunded += part
			amount -= part
		}
	}
	for _, r := range refunds {
		for _, o := range slices.Backward(orders) {
			if r.number == "" && o.time <= r.time && o.rest() >= r.paid {
				reduced[r] = o
				o.refunded += r.paid
				break
			}
		}
	}
	return orders, reduced
}

// older compares events by time, then by the hash of their IDs.
func older(a, b *fact) int { return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.hash, b.hash)) }

// refundLate lets a refund reduce the totals if its order has left, and reports whether it did.
func (m *Model) refundLate(r *fact) bool {
	for _, o := range m.facts {
		if o.kind == "purchase" && o.left && r.number != "" && (o.number == r.number || o.id == r.number) {
			r.left = true
			m.refundedLate += r.paid
			return true
		}
	}
	return false
}

// expire collapses the days with too many orders, and removes the orders that are too old for the
// window.
func (m *Model) expire() {
	orders, refunds := m.orders()
	leave := func(o *fact) {
		o.left = true
		for r, of := range refunds {
			r.left = r.left || of == o
		}
	}
	single := map[int]int{}
	for _, o := range orders {
		if m.crowds[o.day] != o {
			single[o.day]++
		}
	}
	for day, n := range single {
		if n <= dayLimit && m.crowds[day] == nil {
			continue
		}
		if m.crowds[day] == nil {
			m.Happened = append(m.Happened, Collapse)
		}
		sum := &fact{day: day, departments: map[string]bool{}, number: "none"}
		for _, o := range orders {
			if o.day != day {
				continue
			}
			sum.time = max(sum.time, o.time)
			sum.paid += o.rest()
			if o.counts() {
				sum.orders += o.orders
				sum.discount += o.discount
				maps.Copy(sum.departments, o.departments)
			}
			leave(o)
		}
		m.crowds[day] = sum
	}

	orders, refunds = m.orders()
	limit := math.MinInt
	if days := shopping(orders); len(days) >= windowVisits {
		limit = min(m.newestOrder-windowDays, days[len(days)-windowVisits])
	}
	if days := shopping(m.past); len(days) > 0 {
		limit = max(limit, days[len(days)-1]+1) // the days that have left are older than all others
	}
	for _, o := range orders {
		if o.day < limit {
			leave(o)
			m.past = append(m.past, o)
			if m.crowds[o.day] == o {
				delete(m.crowds, o.day)
			}
		}
	}
}

// all returns the orders in the window, and those that have left it.
func (m *Model) all() []*fact {
	orders, _ := m.orders()
	return append(slices.Clone(m.past), orders...)
}

// shopping returns the shopping days, ascending.
func shopping(orders []*fact) []int {
	days := map[int]bool{}
	for _, o := range orders {
		if o.counts() {
			days[o.day] = true
		}
	}
	return slices.Sorted(maps.Keys(days))
}

// sums adds up the orders of the days for which in returns true.
func sums(orders []*fact, in func(day int) bool) (spend, discount float64, departments int) {
	var net, off int64
	names := map[string]bool{}
	for _, o := range orders {
		if o.counts() && in(o.day) {
			net += o.rest()
			off += o.discount
			maps.Copy(names, o.departments)
		}
	}
	return float64(net) / 10_000, float64(off) / 10_000, len(names)
}
