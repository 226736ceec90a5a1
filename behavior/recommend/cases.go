package recommend

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"footfall/behavior/catalogue"
	"footfall/behavior/productstats"
)

// ListLength is the number of products by which lists are judged: the 10 of NDCG@10.
const ListLength = 10

// Case has a customer's candidates at the end of a past day, and what the customer bought next. The
// ranker learns from cases, and is judged by them.
type Case struct {
	// Customer is the hash of the customer's ID.
	Customer uint32
	// Products has the IDs of the candidates in the formula's order, and Features a row of
	// [FeatureNames] for each.
	Products []string
	Features []float32
	// Bought says for each candidate whether it is in the next basket, which has BasketSize products.
	Bought     []bool
	BasketSize int
}

// NDCG returns the NDCG@10 of the candidates in the order of their scores.
func (c *Case) NDCG(scores []float32) float64 {
	var hits []int
	for position, i := range order(scores) {
		if c.Bought[i] {
			hits = append(hits, position)
		}
	}
	return productstats.NDCG(hits, c.BasketSize, ListLength)
}

// RankerQuality compares a version of the ranker with the formula on the same cases.
type RankerQuality struct {
	Version string `json:"version"`
	// Horizon is the [Backtest]'s. From and To are the first and last day of its weeks.
	Horizon int32 `json:"horizon"`
	From    int32 `json:"from"`
	To      int32 `json:"to"`
	Cases   int   `json:"cases"`
	// NDCG and FormulaNDCG are means. Margin is half the 95% interval of their difference.
	NDCG        float64 `json:"ndcg"`
	FormulaNDCG float64 `json:"formula_ndcg"`
	Margin      float64 `json:"margin"`
}

// Backtest makes the cases of past days.
type Backtest struct {
	Sample  *productstats.Sample
	Formula productstats.Formula
	// Catalogue may be nil. The products that it excludes are neither candidates nor outcomes.
	Catalogue *catalogue.Catalogue
	// Horizon is the number of days within which the next basket counts.
	Horizon int32
}

// LastSunday returns the newest Sunday whose outcomes are known at the end of a day.
func LastSunday(day, horizon int32) int32 {
	const sunday = 3 // 1970-01-01 was a Thursday
	return day - horizon - (day-horizon-sunday)%7
}

// Cases yields a case for each customer who has bought products both up to a day and within the
// horizon after it. Candidates and features use no order after the day, but later refunds apply. If
// the cases would have more than about maxRows candidates, it draws some of them, different ones
// for each day.
func (b *Backtest) Cases(day int32, maxRows int) iter.Seq[Case] {
	return func(yield func(Case) bool) {
		rows := 0
		for c := range b.Sample.Comebacks(day, b.Horizon) {
			rows += min(c.PastCount(), Reranked)
		}
		if rows == 0 {
			return
		}
		var p Purchases
		stats := b.Sample.Counts(day)
		for back := range b.Sample.Comebacks(day, b.Horizon) {
			if draw(back.Customer, day) >= float64(maxRows)/float64(rows) {
				continue
			}
			past, next := b.Sample.Purchases(back)
			p.loadSampled(past, day)
			list := p.BuyAgain(b.Formula, stats, b.Catalogue, Reranked)
			c := Case{Customer: back.Customer, Features: p.AppendFeatures(nil, list, stats)}
			for _, bought := range next {
				if !isExcluded(b.Catalogue, bought.ProductID) {
					c.BasketSize++
				}
			}
			for _, candidate := range list {
				c.Products = append(c.Products, candidate.ID)
				c.Bought = append(c.Bought, slices.Contains(next, productstats.Purchase{ProductID: candidate.ID, Day: next[0].Day}))
			}
			if len(list) > 0 && c.BasketSize > 0 && !yield(c) {
				return
			}
		}
	}
}

// draw returns a number from 0 to 1 that depends only on a customer and a day.
func draw(customer uint32, day int32) float64 {
	var key [8]byte
	binary.LittleEndian.PutUint64(key[:], uint64(customer)<<32|uint64(uint32(day)))
	return math.Ldexp(float64(xxhash.Sum64(key[:])>>11), -53)
}
