package productstats

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/blas/blas32"
	"gonum.org/v1/gonum/blas/blas64"
	"gonum.org/v1/gonum/lapack/lapack64"
)

const (
	// maxRelated is the number of the most popular products that EASE relates. The time of a fit
	// grows with its cube.
	maxRelated = 1000
	// regularization is EASE's λ, in customers.
	regularization = 300
	// trendPower is the exponent of [Product.Trend] in the score of a new product.
	trendPower = 0.5
	// A product is trending if the last quarter of the window has trendingShare of its purchases,
	// and at least minTrending in the sample.
	trendingShare = 0.5
	minTrending   = 10
)

// ease is the model of Steck, "Embarrassingly Shallow Autoencoders for Sparse Data" (2019), for the
// first size products of [Stats.Popular]. It predicts by linear regression whether a customer buys a
// product, from the other products that they have bought.
type ease struct {
	size int
	// weights is the matrix B by rows. B[i][j] is the weight of a bought product i for product j.
	weights []float32
	// boosts has the trend of each product to the trendPower.
	boosts []float32
}

func newEASE(products []Product, weights []float32) ease {
	e := ease{size: min(len(products), maxRelated), weights: weights}
	for _, p := range products[:e.size] {
		e.boosts = append(e.boosts, float32(math.Pow(float64(p.Trend), trendPower)))
	}
	return e
}

// fitEASE computes P = (XᵀX + λI)⁻¹ and B[i][j] = −P[i][j] / P[j][j], where X says which customer
// has ever bought which product. positions has the index in stats of each product number.
func (s *Sample) fitEASE(stats *Stats, positions []int32) ease {
	n := min(len(stats.products), maxRelated)
	if n == 0 {
		return ease{}
	}
	p := blas64.Symmetric{Uplo: blas.Upper, N: n, Stride: n, Data: make([]float64, n*n)}
	var bought []int
	for _, own := range s.customers(stats.Day) {
		bought = bought[:0]
		for _, purchase := range own {
			if i := int(positions[purchase.Product]); i < n {
				bought = append(bought, i)
			}
		}
		slices.Sort(bought)
		bought = slices.Compact(bought)
		for k, i := range bought {
			row := p.Data[i*n:][:n]
			for _, j := range bought[k:] {
				row[j]++
			}
		}
	}
	for i := range n {
		p.Data[i*n+i] += regularization
	}
	factor, _ := lapack64.Potrf(p) // λ makes the matrix positive definite
	p, _ = lapack64.Potri(factor)
	weights := make([]float32, n*n)
	for i := range n {
		for j := i + 1; j < n; j++ {
			weights[i*n+j] = float32(-p.Data[i*n+j] / p.Data[j*n+j])
			weights[j*n+i] = float32(-p.Data[i*n+j] / p.Data[i*n+i])
		}
	}
	return newEASE(stats.products, weights)
}

func (e *ease) row(i int) []float32 { return e.weights[i*e.size:][:e.size] }

// Suggestion is a product that is new to a customer.
type Suggestion struct {
	ProductID string
	// Score is EASE's prediction times the trend. It is 0 for a product that is merely popular.
	Score float64
	// Because is the bought product that adds most to the score; "" if the score is 0.
	Because string
	// Trending is set if the product has lately sold twice as fast as in its whole window.
	Trending bool
}

// New returns up to limit products that are not among the distinct products that a customer has
// bought, the best first. Popular products fill the list. If allowed is not nil, it must return
// true for a product's ID.
func (s *Stats) New(bought []string, limit int, allowed func(id string) bool) []Suggestion {
	if s == nil || limit <= 0 {
		return nil
	}
	var (
		e      = &s.ease
		scores = blas32.Vector{N: e.size, Inc: 1, Data: make([]float32, e.size)}
		rows   []int // of the bought products
		taken  = make([]int, 0, len(bought)+limit)
	)
	for _, id := range bought {
		if i, ok := s.index[id]; ok {
			if taken = append(taken, int(i)); int(i) < e.size {
				rows = append(rows, int(i))
				blas32.Axpy(1, blas32.Vector{N: e.size, Inc: 1, Data: e.row(int(i))}, scores)
			}
		}
	}
	for _, i := range rows {
		scores.Data[i] = 0
	}
	best := topList{limit: limit}
	for j, prediction := range scores.Data {
		if score := float64(prediction * e.boosts[j]); score > 0 && best.accepts(score) && (allowed == nil || allowed(s.products[j].ID)) {
			best.add(j, score)
		}
	}
	list := make([]Suggestion, 0, limit)
	for _, entry := range best.entries {
		strongest := rows[0]
		for _, i := range rows {
			if e.row(i)[entry.index] > e.row(strongest)[entry.index] {
				strongest = i
			}
		}
		p := &s.products[entry.index]
		list, taken = append(list, Suggestion{p.ID, entry.score, s.products[strongest].ID, s.isTrending(p)}), append(taken, entry.index)
	}
	for j := 0; len(list) < limit && j < len(s.products); j++ {
		if p := &s.products[j]; !slices.Contains(taken, j) && (allowed == nil || allowed(p.ID)) {
			list = append(list, Suggestion{ProductID: p.ID, Trending: s.isTrending(p)})
		}
	}
	return list
}

func (s *Stats) isTrending(p *Product) bool {
	return p.Recent >= trendingShare*p.Popular && float64(p.Recent)*s.Share >= minTrending
}

// Related returns EASE's weights of other products for a product, by their IDs. Their sum over a
// customer's products predicts whether the customer buys it, too. The result is nil for a product
// that is not popular enough for EASE.
func (s *Stats) Related(id string) map[string]float32 {
	if s == nil {
		return nil
	}
	j, ok := s.index[id]
	if !ok || int(j) >= s.ease.size {
		return nil
	}
	weights := make(map[string]float32, s.ease.size)
	for i := range s.ease.size {
		if w := s.ease.row(i)[j]; w != 0 {
			weights[s.products[i].ID] = w
		}
	}
	return weights
}
