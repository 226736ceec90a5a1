package expression

import (
	"math"
	"sync"
	"sync/atomic"

	"footfall/behavior"
)

// longestGap is the number of days up to which gaps are distinguished.
const longestGap = 365

// Gaps counts the gaps between the shopping days of many customers. Element n is the number of gaps
// of at least n days that ended with a purchase. The second half has the gaps that have not ended:
// the days since the last purchase of each customer. Sums of several Gaps are Gaps.
type Gaps [2 * (longestGap + 1)]uint64

// Add counts the gaps of a customer, as they are on a day.
func (g *Gaps) Add(rec behavior.Record, today int32) {
	v := rec.View()
	v.Gaps(func(days int32) { raise(g[:longestGap+1], days) })
	if days := v.Rhythm(today).Days; days >= 0 {
		raise(g[longestGap+1:], days)
	}
}

func raise(counts []uint64, days int32) {
	for i := range counts[:min(int(days), longestGap)+1] {
		counts[i]++
	}
}

// priorGaps is how many gaps of the population count with the customer's own.
const priorGaps = 3

// returns estimates the chances that a customer buys within 7 and 28 days: the share of the own
// gaps that ended so soon, among the gaps that were at least as long as today's. A few gaps of the
// population are added, since most customers have few. They are missing without a purchase.
func (g *Gaps) returns(r behavior.Rhythm) (within7, within28 float64) {
	if r.Days < 0 {
		return math.NaN(), math.NaN()
	}
	within7, within28 = g.chances(int(r.Days))
	total := float64(r.Longer) + priorGaps
	return (float64(r.Within7) + priorGaps*within7) / total, (float64(r.Within28) + priorGaps*within28) / total
}

// chances estimates how likely a gap ends within 7 and 28 days after it has taken some days, by all
// customers. Like Kaplan and Meier, it multiplies the shares of customers who stay away on each
// day, so that customers who have not come back count as long as they are known. The chances are
// near a half while hardly any gaps are known, so that nobody seems to leave a new shop.
func (g *Gaps) chances(days int) (within7, within28 float64) {
	switch {
	case g == nil:
		return .5, .5
	case days >= longestGap:
		return 0, 0
	}
	ended, open := g[:longestGap+1], g[longestGap+1:]
	at := func(day int) float64 { return float64(int64(ended[day] + open[day+1])) } // the gaps that a purchase could end on a day
	all, away, known := at(days), 1., 0.
	chance := func(n float64) float64 {
		if known < n && known > 0 { // a new shop has no longer gaps
			return ((1-math.Pow(away, n/known))*all + 1) / (all + 2)
		}
		return ((1-away)*all + 1) / (all + 2)
	}
	for day := days; day <= min(days+28, longestGap-1); day++ {
		if some := at(day); some > 0 {
			away *= 1 - float64(int64(ended[day]-ended[day+1]))/(some+1)
			known++
		}
		if day == days+7 {
			within7 = chance(8)
		}
	}
	return within7, chance(29)
}

// GapTotals adds up the gaps of a node's shards. It is safe for concurrent use.
type GapTotals struct {
	sum    atomic.Pointer[Gaps]
	mu     sync.Mutex // guards shards
	shards map[int]*Gaps
}

// Load returns the sum; nil before the first call of Set.
func (t *GapTotals) Load() *Gaps { return t.sum.Load() }

// Set replaces the gaps of a shard.
func (t *GapTotals) Set(shard int, gaps *Gaps) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.shards == nil {
		t.shards = map[int]*Gaps{}
	}
	t.shards[shard] = gaps
	sum := &Gaps{}
	for _, one := range t.shards {
		for i, n := range one {
			sum[i] += n
		}
	}
	t.sum.Store(sum)
}
