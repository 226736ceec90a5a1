package recommend

import (
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/productstats"
)

// Prospects scores customers by how likely they are to buy a product or from a group. It is not
// safe for concurrent use.
//
// The score is the decayed number of days with a purchase of the target, as in the formula for
// products to buy again. Two smaller terms order the customers who have bought it rarely or never:
// how much they buy of anything, and how well their products go with the target.
type Prospects struct {
	target    Target
	stats     *productstats.Stats
	catalogue *catalogue.Catalogue
	share     float64
	related   map[string]float32

	purchases Purchases
	seen      map[string]bool // the related products of the current customer
}

const (
	// shareWeight and relatedWeight are the weights of the two smaller terms.
	shareWeight   = 0.25
	relatedWeight = 0.5
	// minShare stands in for the share of a target that nobody has bought yet.
	minShare = 1e-6
	// minRelated is the score of EASE from which a reason names related products.
	minRelated = 0.05
)

// NewProspects returns a scorer for a target, which must not be a store.
func NewProspects(target Target, s *productstats.Stats, c *catalogue.Catalogue) *Prospects {
	p := &Prospects{target: target, stats: s, catalogue: c, share: max(target.share(s, c), minShare), seen: map[string]bool{}}
	if target.Kind == KindProduct {
		p.related = s.Related(target.ID)
	}
	return p
}

// Target returns the product or group.
func (p *Prospects) Target() Target { return p.target }

// Prospect is the result for one customer. It does not point into the history.
type Prospect struct {
	Score float64
	// days is the number of days with a purchase of the target, and age the days since the last.
	// For a customer without one, they describe all shopping days.
	days   int
	age    int32
	source Source
}

// Score scores a customer at the end of a day. ok is false for a customer without an order, and for
// a shared ID.
func (p *Prospects) Score(h behavior.History, today int32) (_ Prospect, ok bool) {
	c := &p.purchases
	if c.loadOrders(h, Today(h.Record, today, p.stats)); len(c.Days) == 0 {
		return Prospect{}, false
	}
	c.weights, c.visits = c.Weights(p.stats.Formula().HalfLife, c.weights), c.visits[:0]
	clear(p.seen)
	var lines, related float64
	for visit, o := range c.eachOrder {
		c.lines = o.Lines(c.lines)
		for i := range c.lines {
			l := &c.lines[i]
			if !wasBought(l) {
				continue
			}
			lines += c.weights[visit]
			if p.target.includes(l, p.catalogue) && (len(c.visits) == 0 || c.visits[len(c.visits)-1] != visit) {
				c.visits = append(c.visits, visit)
			}
			if weight, ok := p.related[l.ProductID]; ok && !p.seen[l.ProductID] {
				p.seen[l.ProductID] = true
				related += float64(weight)
			}
		}
	}
	bought, last := Product{Visits: c.visits}, len(c.Days)-1
	out := Prospect{
		Score: bought.Decayed(c.weights) + shareWeight*p.share*lines + relatedWeight*max(related, 0)*c.weights[last],
		days:  len(c.Days), age: c.Today - c.Days[last],
	}
	switch {
	case len(c.visits) > 0:
		out.source, out.days, out.age = Bought, len(c.visits), c.age(c.visits)
	case related >= minRelated:
		out.source = Related
	}
	return out, true
}

// Reason says in a few words why the customer has the score.
func (p *Prospect) Reason() string {
	switch p.source {
	case Bought:
		return describePurchases(p.days, p.age)
	case Related:
		return "never bought it, but buys products that go with it"
	default:
		return "never bought it; " + countShoppingDays(p.days) + ", last " + formatAge(p.age)
	}
}
