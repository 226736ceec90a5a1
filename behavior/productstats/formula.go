package productstats

import (
	"cmp"
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"
)

// Formula scores the products that a customer has bought: recent and frequent purchases count most,
// and the product's popularity a little.
type Formula struct {
	// HalfLife is the age at which a purchase counts half, in days.
	HalfLife float64
	// Power is the exponent of popularity.
	Power float64
}

// DefaultFormula is the best formula for a grocer.
var DefaultFormula = Formula{HalfLife: 84, Power: 0.1}

// Decay returns the weight of a purchase of an age in days.
func (f Formula) Decay(age int32) float64 { return math.Exp2(-float64(age) / f.HalfLife) }

// decays returns the weights of all ages below a number of days.
func (f Formula) decays(days int32) []float64 {
	weights := make([]float64, days)
	for age := range days {
		weights[age] = f.Decay(age)
	}
	return weights
}

// Score returns the score of a product. decayed is the sum of the weights of the customer's
// purchases of it, and popular is [Product.Popular].
func (f Formula) Score(decayed float64, popular float32) float64 {
	return decayed * math.Pow(1+float64(popular), f.Power)
}

// NDCG returns the normalised discounted cumulative gain of the first k products of a list, from 0
// to 1. hits has the positions in the list, from 0, of the products that the customer went on to
// buy, and bought is the number of all products that they bought.
func NDCG(hits []int, bought, k int) float64 {
	var gain, ideal float64
	for _, position := range hits {
		if position < k {
			gain += 1 / math.Log2(float64(position+2))
		}
	}
	for position := range min(bought, k) {
		ideal += 1 / math.Log2(float64(position+2))
	}
	if ideal == 0 {
		return 0
	}
	return gain / ideal
}

// A backtest tries these multiples of the assumed half-life with these powers.
var (
	halfLifeFactors = []float64{1. / 3, 2. / 3, 1, 2, 4}
	powers          = []float64{0, 0.1, 0.2, 0.3, 0.5}
)

const (
	// halfLifeGaps is the minimum of the assumed half-life, in median gaps between shopping days.
	halfLifeGaps = 3
	// A backtest needs minCases customers who came back, and uses at most maxCases.
	minCases, maxCases = 50, 2000
	// minEvidence is the number of standard errors by which a formula must beat the assumed one.
	minEvidence = 2.5
	// listLength is the number of products that a backtest recommends.
	listLength = 10
)

// tune chooses the formula that would have predicted the latest orders best. It assumes the default
// formula, with a longer half-life in a slow shop, unless another one is clearly better: the best
// of many similar formulas is mostly luck.
func (s *Sample) tune(now *Stats) Formula {
	gap := s.medianGap(now.Day)
	assumed := Formula{max(DefaultFormula.HalfLife, halfLifeGaps*float64(gap)), DefaultFormula.Power}
	then := &Stats{Day: min(now.From-1, now.Through-gap), Share: now.Share}
	cases := s.backtestCases(then.Day, now.Day)
	if len(cases) < minCases {
		return assumed
	}
	b := newBacktest(cases, s.tally(then), then)
	b.setHalfLife(assumed.HalfLife)
	baseline := b.run(assumed)
	best, bestGain := assumed, 0.0
	for _, factor := range halfLifeFactors {
		f := Formula{HalfLife: math.Round(factor * assumed.HalfLife)}
		b.setHalfLife(f.HalfLife)
		for _, f.Power = range powers {
			gains := b.run(f)
			for i := range gains {
				gains[i] -= baseline[i]
			}
			if gain, deviation := stat.MeanStdDev(gains, nil); gain > bestGain && gain > minEvidence*stat.StdErr(deviation, float64(len(gains))) {
				best, bestGain = f, gain
			}
		}
	}
	return best
}

// medianGap returns the median number of days between two shopping days of a customer, or 0.
func (s *Sample) medianGap(day int32) int32 {
	var gaps []int32
	for _, own := range s.customers(day) {
		for i := 1; i < len(own); i++ {
			if gap := own[i].Day - own[i-1].Day; gap > 0 {
				gaps = append(gaps, gap)
			}
		}
	}
	if len(gaps) == 0 {
		return 0
	}
	slices.Sort(gaps)
	return gaps[len(gaps)/2]
}

// backtestCases returns customers who have bought both up to a cut-off day and after it.
func (s *Sample) backtestCases(cutOff, day int32) []Comeback {
	cases := slices.SortedFunc(s.Comebacks(cutOff, day-cutOff), func(a, b Comeback) int { return cmp.Compare(a.Customer, b.Customer) })
	return cases[:min(len(cases), maxCases)]
}

// backtest ranks the earlier products of its cases by formulas.
type backtest struct {
	cases  []Comeback
	cutOff int32
	// candidates has the distinct products of each case. slots has, for each of the case's past
	// purchases, the index of its candidate.
	candidates [][]candidate
	slots      [][]int32
	// levels has the distinct values of [Product.Popular].
	levels []float32
}

type candidate struct {
	decayed float64
	// level is an index of backtest.levels.
	level int32
	hit   bool
}

func newBacktest(cases []Comeback, tallies []tally, then *Stats) *backtest {
	b := &backtest{cases: cases, cutOff: then.Day, candidates: make([][]candidate, len(cases)), slots: make([][]int32, len(cases))}
	levels := map[int32]int32{}
	slotOf := make([]int32, len(tallies)) // 1 + the index of the candidate
	for i, c := range cases {
		b.slots[i] = make([]int32, len(c.past))
		for j, p := range c.past {
			if slotOf[p.Product] == 0 {
				popular := tallies[p.Product].popular
				if _, known := levels[popular]; !known {
					levels[popular], b.levels = int32(len(b.levels)), append(b.levels, float32(float64(popular)/then.Share))
				}
				b.candidates[i] = append(b.candidates[i], candidate{level: levels[popular]})
				slotOf[p.Product] = int32(len(b.candidates[i]))
			}
			b.slots[i][j] = slotOf[p.Product] - 1
		}
		for _, p := range c.next {
			if slot := slotOf[p.Product]; slot > 0 {
				b.candidates[i][slot-1].hit = true
			}
		}
		for _, p := range c.past {
			slotOf[p.Product] = 0
		}
	}
	return b
}

// setHalfLife computes the decayed purchases of all candidates.
func (b *backtest) setHalfLife(days float64) {
	oldest := b.cutOff
	for _, c := range b.cases {
		oldest = min(oldest, c.past[0].Day)
	}
	decay := Formula{HalfLife: days}.decays(b.cutOff - oldest + 1)
	for i, c := range b.cases {
		for j := range b.candidates[i] {
			b.candidates[i][j].decayed = 0
		}
		for j, p := range c.past {
			b.candidates[i][b.slots[i][j]].decayed += decay[b.cutOff-p.Day]
		}
	}
}

// run returns the NDCG of each case for a formula with the current half-life.
func (b *backtest) run(f Formula) []float64 {
	boosts := make([]float64, len(b.levels))
	for i, popular := range b.levels {
		// The second term breaks ties in favour of the more popular product.
		boosts[i] = f.Score(1, popular) + 1e-12*float64(popular)
	}
	var (
		results = make([]float64, len(b.cases))
		best    = topList{limit: listLength}
		hits    []int
	)
	for i, candidates := range b.candidates {
		best.entries, hits = best.entries[:0], hits[:0]
		for j, c := range slices.Backward(candidates) {
			if score := c.decayed * boosts[c.level]; best.accepts(score) {
				best.add(j, score)
			}
		}
		for position, e := range best.entries {
			if candidates[e.index].hit {
				hits = append(hits, position)
			}
		}
		results[i] = NDCG(hits, len(b.cases[i].next), listLength)
	}
	return results
}

// topList keeps a positive number of the highest scores, sorted. Ties go to the earlier entry.
type topList struct {
	limit   int
	entries []scored
}

type scored struct {
	index int
	score float64
}

func (t *topList) accepts(score float64) bool {
	return len(t.entries) < t.limit || score > t.entries[t.limit-1].score
}

// add adds a score that the list accepts.
func (t *topList) add(index int, score float64) {
	if len(t.entries) < t.limit {
		t.entries = append(t.entries, scored{})
	}
	i := len(t.entries) - 1
	for ; i > 0 && t.entries[i-1].score < score; i-- {
		t.entries[i] = t.entries[i-1]
	}
	t.entries[i] = scored{index, score}
}
