package recommend

import (
	"cmp"
	"slices"
	"strings"

	"footfall/behavior/catalogue"
	"footfall/behavior/productstats"
)

// Source says why a product is recommended.
type Source string

// The sources of candidates.
const (
	// Bought is a product that the customer has bought before.
	Bought Source = "bought"
	// Related is a product that the buyers of the customer's products buy, too.
	Related Source = "related"
	// Popular is a best seller that fills a short list.
	Popular Source = "popular"
)

// Candidate is a product to recommend.
type Candidate struct {
	ID string
	// Product is nil if the customer has never bought it.
	Product *Product
	// Score orders a list; it is 0 for a popular product.
	Score float64
	// Because is the ID of the customer's product that a related product owes most of its score to.
	Because string
	// Trending is set for a related product that sells clearly faster than before.
	Trending bool

	popular float32 // breaks ties
}

// Source returns why the product is recommended.
func (c *Candidate) Source() Source {
	switch {
	case c.Product != nil:
		return Bought
	case c.Because != "":
		return Related
	default:
		return Popular
	}
}

// compareCandidates puts the higher score first, then the more popular product, then the smaller ID.
func compareCandidates(a, b Candidate) int {
	if a.Score != b.Score {
		return cmp.Compare(b.Score, a.Score)
	}
	return cmp.Or(cmp.Compare(b.popular, a.popular), strings.Compare(a.ID, b.ID))
}

// BuyAgain returns up to limit of the customer's products, the highest score of a formula first. It
// leaves out the products that the catalogue excludes from recommendations.
func (p *Purchases) BuyAgain(f productstats.Formula, s *productstats.Stats, c *catalogue.Catalogue, limit int) []Candidate {
	if limit <= 0 {
		return nil
	}
	maxBoost := 1.0
	for mostPopular := range s.Popular() {
		maxBoost = f.Score(1, mostPopular.Popular)
		break
	}
	p.weights = p.Weights(f.HalfLife, p.weights)
	best := make([]Candidate, 0, limit+1)
	for i := range p.Products {
		product := &p.Products[i]
		decayed := product.Decayed(p.weights)
		if len(best) == limit && decayed*maxBoost < best[limit-1].Score {
			continue // most products need no look-up
		}
		popular := s.Get(product.ID).Popular
		next := Candidate{ID: product.ID, Product: product, Score: f.Score(decayed, popular), popular: popular}
		if at, _ := slices.BinarySearchFunc(best, next, compareCandidates); at < limit && !isExcluded(c, product.ID) {
			best = slices.Insert(best, at, next)
			best = best[:min(len(best), limit)]
		}
	}
	return best
}

// New returns up to limit products that the customer has never bought: related ones, best first,
// and then popular ones. It leaves out the products that the customer has returned, and the ones that
// the catalogue excludes.
func (p *Purchases) New(s *productstats.Stats, c *catalogue.Catalogue, limit int) []Candidate {
	bought := make([]string, len(p.Products))
	for i := range p.Products {
		bought[i] = p.Products[i].ID
	}
	list := make([]Candidate, 0, limit)
	for _, n := range s.New(bought, limit, func(id string) bool { return !p.returned[id] && !isExcluded(c, id) }) {
		next := Candidate{ID: n.ProductID}
		if n.Because != "" {
			next.Score, next.Because, next.Trending = n.Score, n.Because, n.Trending
		}
		list = append(list, next)
	}
	return list
}

// Fill appends popular products to a result of [Purchases.BuyAgain] until it has limit products.
func (p *Purchases) Fill(list []Candidate, s *productstats.Stats, c *catalogue.Catalogue, limit int) []Candidate {
	for product := range s.Popular() {
		if len(list) >= limit {
			break
		}
		if p.Find(product.ID) == nil && !p.returned[product.ID] && !isExcluded(c, product.ID) {
			list = append(list, Candidate{ID: product.ID})
		}
	}
	return list
}

func isExcluded(c *catalogue.Catalogue, id string) bool {
	product, _ := c.Get(id)
	return product.ExcludeFromRecommendations
}

// Reason says in a few words why a product is recommended.
func (p *Purchases) Reason(candidate *Candidate, c *catalogue.Catalogue) string {
	switch candidate.Source() {
	case Bought:
		return describePurchases(len(candidate.Product.Visits), p.age(candidate.Product.Visits))
	case Related:
		reason := "goes with " + cmp.Or(c.Name(candidate.Because), "product "+candidate.Because)
		if candidate.Trending {
			reason += ", and sells faster than before"
		}
		return reason
	default:
		return "one of the shop's best sellers"
	}
}
