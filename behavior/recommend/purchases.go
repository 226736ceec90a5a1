// Package recommend computes a customer's favourites and recommendations from the order history.
//
// Nothing is stored per customer: each answer reads the whole history, so it follows the latest
// order, refund or correction. A purchase is a product on a day, whatever its quantity. The numbers
// about the whole shop come from package productstats, and may be missing.
package recommend

import (
	"cmp"
	"slices"

	"footfall/behavior"
	"footfall/behavior/productstats"
)

// Purchases is a customer's order history by product. The zero value is a customer without orders.
// Its memory is reused by Load, and its strings point into the history.
type Purchases struct {
	// Today is the last day that was read, in days since 1970-01-01.
	Today int32
	// Days are the shopping days, ascending. They include days without a product.
	Days []int32
	// Products are in the order of their first purchase.
	Products []Product

	orders []behavior.Order // the orders that count, by day
	index  map[string]int32 // of Products, by ID
	// refunded has the fully refunded orders, and returned the IDs of the products of all fully
	// refunded orders and lines.
	refunded []behavior.Order
	returned map[string]bool
	// The remaining fields are buffers.
	lines     []behavior.OrderLine
	purchases []purchase
	tallies   []productTally
	visits    []int32
	weights   []float64
	baskets   []basket
}

// Product is a product that a customer has bought.
type Product struct {
	ID string
	// Visits are the days with a purchase, as ascending indexes into [Purchases.Days].
	Visits []int32
}

type purchase struct{ product, visit int32 }

type productTally struct{ purchases, lastVisit int32 }

// Today returns the day up to which a current answer reads a customer's orders. It is later than
// clockDay, the day of the customer's clock, in two cases. An order may be dated some hours ahead.
// And a driven clock stands at the customer's last event until a day has ended, whereas the
// statistics have the shop's day.
func Today(rec behavior.Record, clockDay int32, s *productstats.Stats) int32 {
	day := max(clockDay, rec.NewestDay())
	if s != nil {
		day = max(day, s.Day)
	}
	return day
}

// Load reads the orders up to the end of a day, which may lie in the past. It leaves out refunded
// orders and lines. A shared ID is no person, and has no purchases.
func (p *Purchases) Load(h behavior.History, today int32) {
	p.loadOrders(h, today)
	p.clearProducts()
	for visit, o := range p.eachOrder {
		p.lines = o.Lines(p.lines)
		for i := range p.lines {
			if l := &p.lines[i]; productstats.IsPurchase(l) {
				p.add(l.ProductID, visit)
			} else if !l.Counts() {
				p.returned[l.ProductID] = true
			}
		}
	}
	for i := range p.refunded {
		p.lines = p.refunded[i].Lines(p.lines)
		for j := range p.lines {
			p.returned[p.lines[j].ProductID] = true
		}
	}
	p.listVisits()
}

// loadSampled is Load for the purchases of a [productstats.Sample] up to a day.
func (p *Purchases) loadSampled(purchases []productstats.Purchase, today int32) {
	p.Today, p.Days, p.orders = today, p.Days[:0], p.orders[:0]
	p.clearProducts()
	for i, b := range purchases {
		if i == 0 || b.Day != purchases[i-1].Day {
			p.Days = append(p.Days, b.Day)
		}
		p.add(b.ProductID, int32(len(p.Days)-1))
	}
	p.listVisits()
}

func (p *Purchases) clearProducts() {
	if p.index == nil {
		p.index, p.returned = map[string]int32{}, map[string]bool{}
	}
	clear(p.index)
	clear(p.returned)
	p.Products, p.purchases, p.tallies = p.Products[:0], p.purchases[:0], p.tallies[:0]
}

// listVisits sets the visits of all products, which share one array.
func (p *Purchases) listVisits() {
	p.visits = slices.Grow(p.visits[:0], len(p.purchases))
	start := int32(0)
	for i, t := range p.tallies {
		p.Products[i].Visits = p.visits[start : start : start+t.purchases]
		start += t.purchases
	}
	for _, b := range p.purchases {
		product := &p.Products[b.product]
		product.Visits = append(product.Visits, b.visit)
	}
}

// loadOrders sets Today, Days, orders and refunded.
func (p *Purchases) loadOrders(h behavior.History, today int32) {
	p.Today, p.Days, p.orders, p.refunded = today, p.Days[:0], p.orders[:0], p.refunded[:0]
	if !h.Record.Exists() || h.Record.Shared() {
		return
	}
	p.orders = h.Orders(p.orders)
	for i := range p.orders {
		if o := &p.orders[i]; o.Day <= today && !o.Counts() {
			p.refunded = append(p.refunded, *o)
		}
	}
	p.orders = slices.DeleteFunc(p.orders, func(o behavior.Order) bool { return o.Day > today || !o.Counts() })
	slices.SortFunc(p.orders, func(a, b behavior.Order) int { return cmp.Compare(a.Day, b.Day) })
	for i := range p.orders {
		p.Days = append(p.Days, p.orders[i].Day)
	}
	p.Days = slices.Compact(p.Days)
}

// eachOrder yields the orders by day, each with the index of its day in Days.
func (p *Purchases) eachOrder(yield func(int32, *behavior.Order) bool) {
	visit := int32(0)
	for i := range p.orders {
		o := &p.orders[i]
		if o.Day != p.Days[visit] {
			visit++
		}
		if !yield(visit, o) {
			return
		}
	}
}

// add counts a product once per visit.
func (p *Purchases) add(id string, visit int32) {
	n, ok := p.index[id]
	if !ok {
		n = int32(len(p.Products))
		p.index[id] = n
		p.Products, p.tallies = append(p.Products, Product{ID: id}), append(p.tallies, productTally{lastVisit: -1})
	}
	if t := &p.tallies[n]; t.lastVisit != visit {
		t.purchases, t.lastVisit = t.purchases+1, visit
		p.purchases = append(p.purchases, purchase{n, visit})
	}
}

// Find returns a product by its ID, or nil if the customer has never bought it.
func (p *Purchases) Find(id string) *Product {
	if n, ok := p.index[id]; ok {
		return &p.Products[n]
	}
	return nil
}

// Weights returns the weight of each shopping day in the memory of buffer: 1 for today, and half as
// much for each halfLife days before.
func (p *Purchases) Weights(halfLife float64, buffer []float64) []float64 {
	weights, f := buffer[:0], productstats.Formula{HalfLife: halfLife}
	for _, day := range p.Days {
		weights = append(weights, f.Decay(p.Today-day))
	}
	return weights
}

// Decayed returns the sum of the [Purchases.Weights] of the days with a purchase.
func (p *Product) Decayed(weights []float64) (sum float64) {
	for _, visit := range p.Visits {
		sum += weights[visit]
	}
	return sum
}

// age returns the days since the last of some visits.
func (p *Purchases) age(visits []int32) int32 { return p.Today - p.Days[visits[len(visits)-1]] }
