package productstats

import (
	"iter"
	"maps"
	"slices"
)

const (
	// usualWindow is the number of days in which purchases make a product popular.
	usualWindow = 28
	maxWindow   = 16 * usualWindow
	// A window doubles while it has fewer than minInWindow purchases and less than minWindowShare
	// of all.
	minInWindow    = 1000
	minWindowShare = 0.1
	// strayShare is the share of a shop's mean sales below which its sales count as ended.
	strayShare = 0.05
	// priorBuyers is added to the buyers of a product, so that a few purchases make no trend.
	priorBuyers = 20
)

// Counts returns the statistics as of a day with the [DefaultFormula], and without related products.
func (s *Sample) Counts(day int32) *Stats {
	stats, _ := s.count(day)
	return stats
}

// Tuned is like Counts, but also chooses the shop's formula.
func (s *Sample) Tuned(day int32) *Stats {
	stats := s.Counts(day)
	stats.formula = s.tune(stats)
	return stats
}

// Fit is like Tuned, but also finds the related products for [Stats.New].
func (s *Sample) Fit(day int32) *Stats {
	stats, positions := s.count(day)
	stats.formula = s.tune(stats)
	stats.ease = s.fitEASE(stats, positions)
	return stats
}

// tally has the counts of one product in a sample.
type tally struct {
	recent, popular, buyers, repeaters, purchases int32
	// buyer and repeater are 1 + the index of the last customer who was counted as such.
	buyer, repeater int32
	decayed         float64
}

// tally counts the purchases up to a day by product number, and sets the window and the totals of
// stats.
func (s *Sample) tally(stats *Stats) []tally {
	stats.From, stats.Through = s.window(stats.Day)
	quarter := (stats.Through - stats.From + 1) / 4
	decay := Formula{HalfLife: float64(quarter)}.decays(16 * quarter)
	tallies := make([]tally, len(s.products))
	for i, own := range s.customers(stats.Day) {
		stats.Customers++
		stats.Purchases += float64(len(own))
		for _, p := range own {
			t, customer, age := &tallies[p.Product], int32(i+1), max(0, stats.Through-p.Day)
			t.purchases++
			if t.buyer != customer {
				t.buyer, t.buyers = customer, t.buyers+1
			} else if t.repeater != customer {
				t.repeater, t.repeaters = customer, t.repeaters+1
			}
			if int(age) < len(decay) {
				t.decayed += decay[age]
			}
			if p.Day >= stats.From {
				t.popular++
			}
			if age < quarter {
				t.recent++
			}
		}
	}
	stats.Customers, stats.Purchases = stats.Customers/stats.Share, stats.Purchases/stats.Share
	return tallies
}

// count implements Counts. positions has the index of each product in the result, by its number.
func (s *Sample) count(day int32) (stats *Stats, positions []int32) {
	stats = &Stats{Day: day, Share: s.Share(), formula: DefaultFormula}
	scaled := func(n int32) float32 { return float32(float64(n) / stats.Share) }
	products, sold := make([]Product, len(s.products)), []int32(nil)
	for n, t := range s.tally(stats) {
		if t.purchases == 0 {
			continue
		}
		sold = append(sold, int32(n))
		products[n] = Product{
			ID: s.products[n].ID, Department: s.products[n].Department,
			Recent: scaled(t.recent), Popular: scaled(t.popular), Buyers: scaled(t.buyers), Purchases: scaled(t.purchases),
			RepeatRate: float32(t.repeaters) / float32(t.buyers), Trend: float32((t.decayed + 1) / float64(t.buyers+priorBuyers)),
		}
	}
	slices.SortFunc(sold, func(a, b int32) int { return comparePopularity(&products[a], &products[b]) })
	stats.products, positions = make([]Product, len(sold)), make([]int32, len(s.products))
	for i, n := range sold {
		stats.products[i], positions[n] = products[n], int32(i)
	}
	stats.buildIndex()
	return stats, positions
}

// window returns the first and last day of the window of popularity as of a day.
//
// The window ends with the shop's sales, so that an old export still has popular products. A few
// later orders, such as test orders, do not move it; they count as if placed on its last day.
func (s *Sample) window(day int32) (from, through int32) {
	perDay, total := map[int32]float64{}, 0.0
	for _, own := range s.customers(day) {
		for basket := range baskets(own) {
			perDay[basket[0].Day] += float64(len(basket))
		}
		total += float64(len(own))
	}
	periods := map[int32]bool{}
	for d := range perDay {
		periods[(day-d)/usualWindow] = true
	}
	sum := func(through, days int32) (purchases float64) {
		for age := range days {
			purchases += perDay[through-age]
		}
		return purchases
	}
	through = day
	for _, through = range slices.Backward(slices.Sorted(maps.Keys(perDay))) {
		if sum(through, usualWindow) >= strayShare*total/float64(len(periods)) {
			break
		}
	}
	days := int32(usualWindow)
	for sum(through, days) < min(minInWindow, minWindowShare*total) && days < maxWindow {
		days *= 2
	}
	return through - days + 1, through
}

// baskets yields a customer's purchases day by day.
func baskets(own []purchase) iter.Seq[[]purchase] {
	return func(yield func([]purchase) bool) {
		for start, end := 0, 1; start < len(own); end++ {
			if end < len(own) && own[end].Day == own[start].Day {
				continue
			}
			if !yield(own[start:end]) {
				return
			}
			start = end
		}
	}
}
