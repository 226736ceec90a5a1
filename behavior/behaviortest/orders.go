package behaviortest

import (
	"cmp"
	"maps"
	"slices"
)

// dayLimit is the maximum number of orders that one person has on a day.
const dayLimit = 200

// rest returns the amount that refunds have left of an order, or the held amount of a refund.
func (f *fact) rest() int64 { return f.paid - f.refunded }

// counts reports whether the order makes its day a shopping day.
func (f *fact) counts() bool { return f.refunded == 0 || f.rest() > 0 }

// sorted returns the events of some kinds by time, then by the hash of their IDs.
func (m *Model) sorted(kinds ...string) (out []*fact) {
	for _, f := range m.facts {
		if f.event != nil && slices.Contains(kinds, f.kind) {
			out = append(out, f)
		}
	}
	slices.SortFunc(out, func(a, b *fact) int { return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.hash, b.hash)) })
	return out
}

// all returns the orders, oldest first.
func (m *Model) all() []*fact { return m.sorted("purchase") }

// settle assigns all refunds to orders.
func (m *Model) settle() {
	orders, refunds := m.all(), m.sorted("refund")
	for _, f := range m.facts {
		f.refunded, f.matched, f.outranked = 0, false, false
		f.returned = make([]Line, len(f.event.GetPurchase().GetLines()))
	}
	where := func(list []*fact, keep func(*fact) bool) []*fact {
		return slices.DeleteFunc(slices.Clone(list), func(f *fact) bool { return !keep(f) })
	}
	for _, r := range where(refunds, func(r *fact) bool { return r.number != "" }) {
		same := func(f *fact) bool { return f.number == r.number }
		parts := where(orders, same)
		if r.matched, r.outranked = len(parts) > 0, isOutranked(r, where(refunds, same)); !r.outranked {
			repay(r, parts)
		}
	}
	perDay := map[int]int{}
	m.shared = false
	for _, o := range where(orders, (*fact).counts) {
		perDay[o.day]++
		m.shared = m.shared || perDay[o.day] > dayLimit
	}
	for _, r := range where(refunds, func(r *fact) bool { return r.number == "" && !m.shared }) {
		earlier := where(orders, func(o *fact) bool { return o.time <= r.time })
		if enough := where(earlier, func(o *fact) bool { return o.rest() >= r.paid }); len(enough) > 0 {
			earlier = enough[len(enough)-1:]
		}
		repay(r, earlier)
		r.matched = r.refunded > 0
	}
}

// isOutranked reports whether others of the refunds of an order count instead of r.
func isOutranked(r *fact, refunds []*fact) bool {
	fromPage := func(f *fact) bool { return revisionOf(f.event) == 0 }
	// Single imported refunds compete with live ones, and then an imported total with the winners.
	isTotal := func(f *fact) bool { return f.event.Import != nil && f.id == f.number }
	served := slices.ContainsFunc(refunds, func(f *fact) bool { return !fromPage(f) })
	var totals, singles, live []*fact
	for _, f := range refunds {
		switch {
		case isTotal(f):
			totals = append(totals, f)
		case f.event.Import != nil:
			singles = append(singles, f)
		case !served || !fromPage(f):
			live = append(live, f)
		}
	}
	return !slices.Contains(larger(totals, larger(singles, live)), r)
}

// larger returns the refunds that count: the imported ones or the others up to their export, whichever
// are more money, and the later others.
func larger(imported, others []*fact) []*fact {
	var exported, difference int64
	for _, f := range imported {
		difference, exported = difference+f.paid, max(exported, asOf(f.event))
	}
	winners := imported
	for _, f := range others {
		if f.time <= exported {
			difference -= f.paid
		} else {
			winners = append(winners, f)
		}
	}
	if difference > 0 {
		return winners
	}
	return others
}

// repay gives a refund to orders: the lines that it names first, and the newest order first.
func repay(r *fact, orders []*fact) {
	give := func(o *fact, amount int64) int64 {
		amount = max(0, min(amount, o.rest(), r.rest()))
		o.refunded, r.refunded = o.refunded+amount, r.refunded+amount
		return amount
	}
	var named []Line
	for _, l := range r.event.GetRefund().Lines {
		named = append(named, Line{Product: l.ProductId, Amount: money(l.Amount)})
	}
	for _, o := range slices.Backward(orders) {
		for k := range named {
			for i, l := range o.event.GetPurchase().Lines {
				if l.ProductId == named[k].Product {
					amount := give(o, min(named[k].Amount, money(l.Amount)-o.returned[i].Repaid))
					o.returned[i].Repaid += amount
					named[k].Amount -= amount
				}
			}
		}
	}
	for _, o := range slices.Backward(orders) {
		give(o, r.rest())
	}
}

// Order is an order after corrections and refunds. Money is in ten-thousandths, Time in Unix
// milliseconds.
type Order struct {
	Store, Channel     string
	Time, Paid, Repaid int64
	Lines              []Line
}

// Line is a line item with its share of the refunds.
type Line struct {
	Product        string
	Amount, Repaid int64
}

// Orders returns all orders by event ID, including fully refunded ones.
func (m *Model) Orders() map[string]Order {
	out := map[string]Order{}
	for _, f := range m.all() {
		p := f.event.GetPurchase()
		o := Order{Store: p.StoreId, Channel: p.Channel, Time: f.time, Paid: f.paid, Repaid: f.refunded}
		refund, lines, largest := f.refunded, int64(0), 0
		rest := func(i int) int64 { return o.Lines[i].Amount - f.returned[i].Repaid }
		for i, l := range p.Lines {
			o.Lines = append(o.Lines, Line{l.ProductId, money(l.Amount), f.returned[i].Repaid})
			if refund, lines = refund-f.returned[i].Repaid, lines+rest(i); rest(i) > rest(largest) {
				largest = i
			}
		}
		if total := lines + money(p.Shipping) + money(p.Tax); lines > 0 {
			refund -= money(p.Shipping)*refund/total + money(p.Tax)*refund/total
			o.Lines[largest].Repaid += refund
			for i := range o.Lines {
				o.Lines[i].Repaid += rest(i) * refund / lines
				o.Lines[largest].Repaid -= rest(i) * refund / lines
			}
		}
		out[f.id] = o
	}
	return out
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
