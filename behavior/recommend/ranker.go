package recommend

import (
	"cmp"
	"math"
	"slices"

	"footfall/behavior/productstats"
)

// Reranked is the number of the formula's best products that the ranker orders. More do not improve
// the first ten.
const Reranked = 64

// FeatureNames names the values of a candidate that the ranker reads, in order. A visit is a shopping
// day with a product. docs/reference/models.md defines them. After any change, rankers must be
// trained again, so give a changed feature a new name.
var FeatureNames = [...]string{
	// The customer's purchases of the product.
	"log_purchases", "log_decayed_14", "log_decayed_56", "log_decayed_224",
	"visit_share", "visit_share_4", "visit_share_16", "mean_gain", "gain_16", "gain_64",
	"log_days_since_last", "log_days_since_first", "log_visits_since_last", "log_purchase_gap",
	// The customer.
	"log_visits", "log_decayed_visits", "log_days_away", "log_basket_size", "log_last_basket_size", "log_purchases_per_product",
	// The product in the whole shop.
	"log_recent", "log_popular", "log_growth", "log_buyers", "log_popular_per_buyer", "repeat_rate",
}

// The half-lives of features, in days and in visits.
var (
	dayHalfLives   = [...]float64{14, 56, 224}
	visitHalfLives = [...]float64{4, 16, 64}
)

// basket has the weights of one shopping day, or the sums of several.
type basket struct {
	// size counts the products, and later the visits that followed.
	size, later int32
	// gain is [Gain] of the size.
	gain float64
	// byDay and byVisit halve with each of dayHalfLives and visitHalfLives. gains are byVisit × gain.
	byDay, byVisit, gains [3]float64
}

func (b *basket) add(other *basket) {
	b.size += other.size
	b.gain += other.gain
	for i := range b.byDay {
		b.byDay[i] += other.byDay[i]
		b.byVisit[i] += other.byVisit[i]
		b.gains[i] += other.gains[i]
	}
}

// gains has [Gain] by the size of a basket.
var gains = func() (all [ListLength + 1]float64) {
	for size := range all {
		all[size] = productstats.NDCG([]int{0}, size, ListLength)
	}
	return all
}()

// Gain returns the NDCG of a list whose first product, and no other, is in a basket of a size. A hit
// in a small basket counts more, so that every basket counts the same.
func Gain(basketSize int) float64 { return gains[min(basketSize, ListLength)] }

// weighBaskets sets p.baskets as of a day, one for each of p.Days. It returns their sum, the newest
// one with a product, and the number of visits.
func (p *Purchases) weighBaskets(today int32) (sum basket, newest int, visits int32) {
	p.baskets = append(p.baskets[:0], make([]basket, len(p.Days))...)
	for _, b := range p.purchases {
		p.baskets[b.visit].size++
	}
	for i := range slices.Backward(p.baskets) {
		b := &p.baskets[i]
		if b.size == 0 {
			continue
		}
		b.later, b.gain = visits, Gain(int(b.size))
		for j := range b.byDay {
			b.byDay[j] = math.Exp2(-float64(today-p.Days[i]) / dayHalfLives[j])
			b.byVisit[j] = math.Exp2(-float64(visits) / visitHalfLives[j])
			b.gains[j] = b.byVisit[j] * b.gain
		}
		sum.add(b)
		newest, visits = max(newest, i), visits+1
	}
	return sum, newest, visits
}

// AppendFeatures appends a row of [FeatureNames] for each result of [Purchases.BuyAgain]. Training and
// serving both use it.
func (p *Purchases) AppendFeatures(rows []float32, list []Candidate, s *productstats.Stats) []float32 {
	if len(list) == 0 {
		return rows
	}
	today := p.Today
	if s.SalesEnded() { // the ranker has learned from days with sales, and knows no pause of years
		today = max(s.Through, p.Days[len(p.Days)-1])
	}
	all, newest, n := p.weighBaskets(today)
	visits := float64(n)
	customer := [...]float32{
		log1p(visits), log1p(all.byDay[1]), log1p(today - p.Days[newest]),
		log1p(float64(all.size) / visits), log1p(p.baskets[newest].size), log1p(float64(all.size) / float64(len(p.Products))),
	}
	rows = slices.Grow(rows, len(list)*len(FeatureNames))
	for i := range list {
		var own basket
		bought := list[i].Product.Visits
		for _, visit := range bought {
			own.add(&p.baskets[visit])
		}
		purchases, first, last := float64(len(bought)), bought[0], bought[len(bought)-1]
		rows = append(rows,
			log1p(purchases), log1p(own.byDay[0]), log1p(own.byDay[1]), log1p(own.byDay[2]),
			float32(purchases/visits), float32(own.byVisit[0]/all.byVisit[0]), float32(own.byVisit[1]/all.byVisit[1]),
			float32(own.gain/purchases), float32(own.gains[1]/all.byVisit[1]), float32(own.gains[2]/all.byVisit[2]),
			log1p(today-p.Days[last]), log1p(today-p.Days[first]), log1p(p.baskets[last].later),
			log1p(float64(p.Days[last]-p.Days[first])/max(purchases-1, 1)))
		rows = append(rows, customer[:]...)
		shop := s.Get(list[i].ID)
		rows = append(rows,
			log1p(shop.Recent), log1p(shop.Popular), logRatio(4*shop.Recent+4, shop.Popular+4),
			log1p(shop.Buyers), logRatio(shop.Popular+1, shop.Buyers+20), (shop.RepeatRate*shop.Buyers+1)/(shop.Buyers+5))
	}
	return rows
}

func log1p[N int32 | float32 | float64](x N) float32 { return float32(math.Log(1 + float64(x))) }

func logRatio(a, b float32) float32 { return float32(math.Log(float64(a / b))) }

// Rerank orders the first products of a list by the ranker's scores, one for each of them. Equal
// scores keep the formula's order. The remaining products get a score of 0, because the formula's
// scores have another scale.
func Rerank(list []Candidate, scores []float32) {
	ranked := slices.Clone(list[:len(scores)])
	for position, i := range order(scores) {
		list[position] = ranked[i]
		list[position].Score = float64(scores[i])
	}
	for i := len(scores); i < len(list); i++ {
		list[i].Score = 0
	}
}

// order returns the indexes of scores, the highest first, and equal ones in their order.
func order(scores []float32) []int {
	indexes := make([]int, len(scores))
	for i := range indexes {
		indexes[i] = i
	}
	slices.SortFunc(indexes, func(a, b int) int { return cmp.Or(cmp.Compare(scores[b], scores[a]), a-b) })
	return indexes
}
