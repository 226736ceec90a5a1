// Package productstats computes the statistics of a shop's products that recommendations use:
// popularity, trend, which products have the same buyers, and the shop's own [Formula].
//
// A purchase is one product, customer and local day. A [Sample] collects the purchases of a bounded
// number of customers, and computes [Stats] from them as of any day. The package has no I/O and no
// clock, so training rows and serving use the same code.
package productstats

import (
	"cmp"
	"iter"
	"slices"
	"sync/atomic"

	"footfall/behavior/catalogue"
)

// Stats are the statistics of a shop's products as of one day. They contain no customer IDs, are
// immutable, and are safe for concurrent use. All methods accept nil, which has no products. Days
// count from 1970-01-01.
type Stats struct {
	// Day is the last day whose purchases count.
	Day int32
	// From and Through are the first and last day of the window of [Product.Popular]. It has 28
	// days, or more in a shop with few sales, and ends before Day if the shop's sales have ended.
	From, Through int32
	// Share is the share of the customers that were read. Below 1, all counts are estimates for
	// the whole shop.
	Share float64
	// Customers counts the customers with a purchase, and Purchases all purchases.
	Customers, Purchases float64

	formula Formula
	// products has the most popular product first. index has their positions by ID.
	products []Product
	index    map[string]int32
	ease     ease
	shares   atomic.Pointer[Shares]
}

// Product has the statistics of one product.
type Product struct {
	// Department is the department that the product's line items name.
	ID, Department string
	// Popular counts the purchases in the window, and Recent those in its last quarter: usually 28
	// and 7 days.
	Recent, Popular float32
	// Buyers and Purchases count the whole history. RepeatRate is the share of the buyers who have
	// bought the product on several days.
	Buyers, Purchases, RepeatRate float32
	// Trend relates recent purchases to all buyers. It is high for a new or seasonal product.
	Trend float32
}

// Get returns the statistics of a product. They are zero if no sampled customer has bought it.
func (s *Stats) Get(id string) Product {
	if s != nil {
		if i, ok := s.index[id]; ok {
			return s.products[i]
		}
	}
	return Product{ID: id}
}

// Popular yields all products, the most popular first. Ties go to the smaller ID; products without
// a purchase in the window follow in the order of all their purchases.
func (s *Stats) Popular() iter.Seq[Product] {
	if s == nil {
		return slices.Values([]Product(nil))
	}
	return slices.Values(s.products)
}

// SalesEnded reports whether the shop has sold next to nothing for four weeks, as in an old export.
func (s *Stats) SalesEnded() bool { return s != nil && s.Day-s.Through >= usualWindow }

// comparePopularity defines the order of [Stats.Popular].
func comparePopularity(a, b *Product) int {
	switch {
	case a.Popular != b.Popular:
		return cmp.Compare(b.Popular, a.Popular)
	case a.Popular == 0 && a.Purchases != b.Purchases:
		return cmp.Compare(b.Purchases, a.Purchases)
	default:
		return cmp.Compare(a.ID, b.ID)
	}
}

func (s *Stats) buildIndex() {
	s.index = make(map[string]int32, len(s.products))
	for i := range s.products {
		s.index[s.products[i].ID] = int32(i)
	}
}

// Formula returns the shop's formula, or [DefaultFormula] for nil.
func (s *Stats) Formula() Formula {
	if s == nil {
		return DefaultFormula
	}
	return s.formula
}

// Shares has each group's share of all purchases of the shop, by the group's name.
type Shares struct {
	Department, Category, Brand map[string]float64

	// version is the GroupVersion of the catalogue.
	version uint64
}

// Shares returns the shares of the groups of a catalogue, which may be nil. The result is cached
// until the catalogue's groups change, and must not be modified.
func (s *Stats) Shares(c *catalogue.Catalogue) *Shares {
	if s == nil {
		return &Shares{}
	}
	if cached := s.shares.Load(); cached != nil && cached.version == c.GroupVersion() {
		return cached
	}
	out := &Shares{Department: map[string]float64{}, Category: map[string]float64{}, Brand: map[string]float64{}, version: c.GroupVersion()}
	for _, p := range s.products {
		add := func(shares map[string]float64, name string) {
			if name != "" {
				shares[name] += float64(p.Purchases) / s.Purchases
			}
		}
		listed, _ := c.Get(p.ID)
		add(out.Department, p.Department)
		add(out.Category, listed.Category)
		add(out.Brand, listed.Brand)
	}
	s.shares.Store(out)
	return out
}
