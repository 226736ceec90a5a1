package recommend

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/productstats"
)

// Favourites says what a customer likes. Its strings point into the history and the catalogue.
type Favourites struct {
	// ShoppingDays is the number of days with an order.
	ShoppingDays int
	// Top has the favourites of each kind: the most days first, then the highest spend.
	Top map[Kind][]Favourite
	// MoreThanOthers has the products, categories and brands that the customer buys far more than
	// other customers do, the clearest first. Stopped has the items that the customer no longer buys,
	// in the order of Top.
	MoreThanOthers, Stopped []Favourite
}

// Favourite sums up a customer's purchases of a target.
type Favourite struct {
	Target
	// Days is the number of days with a purchase, and LastDay the last one.
	Days    int
	LastDay int32
	// Spend is net of refunds, in ten-thousandths.
	Spend int64
	// TimesOthers is the target's share of the customer's purchases, divided by its share of the
	// other customers' purchases. It is 0 for stores and departments, and without statistics.
	TimesOthers float64
	Stopped     bool
	// Reason says in a few words why the favourite is in its list.
	Reason string
}

const (
	// minDays is the number of days from which purchases are a habit.
	minDays = 3
	// minTimesOthers is the ratio of shares that is far more than others buy.
	minTimesOthers = 3
	// minEvidence is the log-likelihood ratio from which a difference is hardly chance: 20 to 1.
	minEvidence = 3
	// A habit has ended after a pause of at least stoppedGaps mean gaps and stoppedDays days.
	stoppedGaps = 3
	stoppedDays = 28
)

// tally collects the purchases of a target.
type tally struct {
	Favourite
	visits []int32
	// purchases exceeds the visits for a group of which several products were bought on a day.
	purchases int
	// evidence is the log-likelihood ratio for buying more than others.
	evidence float64
}

// FindFavourites returns the favourites of a customer at the end of a day, with at most limit in
// each list. A shared ID has none.
func FindFavourites(h behavior.History, today int32, s *productstats.Stats, c *catalogue.Catalogue, limit int) *Favourites {
	var p Purchases
	p.loadOrders(h, today)
	tallies, purchases := p.tallyTargets(c)
	slices.SortFunc(tallies, func(a, b *tally) int {
		return cmp.Or(cmp.Compare(len(b.visits), len(a.visits)), cmp.Compare(b.Spend, a.Spend), strings.Compare(a.ID, b.ID), cmp.Compare(a.Kind, b.Kind))
	})
	f := &Favourites{ShoppingDays: len(p.Days), Top: map[Kind][]Favourite{}}
	var above []*tally
	for _, t := range tallies {
		t.Days, t.LastDay, t.Stopped = len(t.visits), p.Days[t.visits[len(t.visits)-1]], p.hasStopped(t.visits)
		if t.Kind != KindStore && t.Kind != KindDepartment {
			t.compareWithOthers(purchases, s, c)
			if t.Stopped && len(f.Stopped) < limit {
				f.Stopped = append(f.Stopped, t.withReason("%s; not on the %s since",
					describePurchases(t.Days, today-t.LastDay), countShoppingDays(p.countVisitsSince(t.visits))))
			}
			if !t.Stopped && t.Days >= minDays && t.TimesOthers >= minTimesOthers && t.evidence >= minEvidence {
				above = append(above, t)
			}
		}
		if len(f.Top[t.Kind]) < limit {
			f.Top[t.Kind] = append(f.Top[t.Kind], t.withReason("on %d of %s, last %s", t.Days, countShoppingDays(len(p.Days)), formatAge(today-t.LastDay)))
		}
	}
	slices.SortStableFunc(above, func(a, b *tally) int { return cmp.Compare(b.evidence, a.evidence) })
	for _, t := range above[:min(len(above), limit)] {
		f.MoreThanOthers = append(f.MoreThanOthers, t.withReason("%s times as much as others, on %d days", formatRatio(t.TimesOthers), t.Days))
	}
	return f
}

func (t *tally) withReason(format string, args ...any) Favourite {
	f := t.Favourite
	f.Reason = fmt.Sprintf(format, args...)
	return f
}

// formatRatio rounds a ratio. Very high ones rest on a few purchases of others, and say no more.
func formatRatio(ratio float64) string {
	if ratio > 100 {
		return "over 100"
	}
	return fmt.Sprintf("%.0f", ratio)
}

// tallyTargets returns a tally for each target in the orders, and the number of purchases.
func (p *Purchases) tallyTargets(c *catalogue.Catalogue) (all []*tally, purchases int) {
	byTarget := map[Target]*tally{}
	// add adds spend to a target, and reports whether that is the first time in the visit.
	add := func(target Target, visit int32, spend int64) (t *tally, first bool) {
		if t = byTarget[target]; t == nil {
			t = &tally{Favourite: Favourite{Target: target}}
			byTarget[target], all = t, append(all, t)
		}
		if first = len(t.visits) == 0 || t.visits[len(t.visits)-1] != visit; first {
			t.visits = append(t.visits, visit)
		}
		t.Spend += spend
		return t, first
	}
	for visit, o := range p.eachOrder {
		add(Target{KindStore, o.Store}, visit, o.Paid-o.Repaid)
		p.lines = o.Lines(p.lines)
		for i := range p.lines {
			l := &p.lines[i]
			if !wasBought(l) {
				continue
			}
			add(Target{KindDepartment, l.Department}, visit, l.Amount-l.Repaid)
			if l.ProductID == "" {
				continue
			}
			listed, _ := c.Get(l.ProductID)
			product, isPurchase := add(Target{KindProduct, l.ProductID}, visit, l.Amount-l.Repaid)
			category, _ := add(Target{KindCategory, listed.Category}, visit, l.Amount-l.Repaid)
			brand, _ := add(Target{KindBrand, listed.Brand}, visit, l.Amount-l.Repaid)
			if isPurchase {
				purchases++
				product.purchases++
				category.purchases++
				brand.purchases++
			}
		}
	}
	return slices.DeleteFunc(all, func(t *tally) bool { return t.ID == "" }), purchases
}

// compareWithOthers sets TimesOthers and evidence. purchases is the number of all the customer's
// purchases.
func (t *tally) compareWithOthers(purchases int, s *productstats.Stats, c *catalogue.Catalogue) {
	own, all := float64(t.purchases), float64(purchases)
	if s == nil || s.Purchases <= all {
		return
	}
	// The statistics include the customer. A target that nobody else buys counts as bought once in
	// their sample, which can't tell a rarer one from that.
	others := max(t.share(s, c)*s.Purchases-own, 1/s.Share) / max(s.Purchases-all, 1)
	expected := others * all
	t.TimesOthers = own / expected
	t.evidence = own*math.Log(t.TimesOthers) - own + expected // of two Poisson distributions
}

// countVisitsSince returns the number of shopping days after the last of some visits.
func (p *Purchases) countVisitsSince(visits []int32) int {
	return len(p.Days) - 1 - int(visits[len(visits)-1])
}

// hasStopped reports whether a habit has ended although the customer kept shopping. The pause up to
// the customer's last order must be longer than any before, and too long for chance.
func (p *Purchases) hasStopped(visits []int32) bool {
	if len(visits) < minDays {
		return false
	}
	first, last, gaps := visits[0], visits[len(visits)-1], float64(len(visits)-1)
	pause := p.Days[len(p.Days)-1] - p.Days[last]
	if pause < stoppedDays || float64(pause) < stoppedGaps*float64(p.Days[last]-p.Days[first])/gaps {
		return false
	}
	for i := 1; i < len(visits); i++ {
		if p.Days[visits[i]]-p.Days[visits[i-1]] >= pause {
			return false
		}
	}
	chance := gaps / float64(last-first+1) // of a purchase on a shopping day
	return float64(p.countVisitsSince(visits))*-math.Log1p(-chance) >= minEvidence
}
