package value

import (
	"math"

	"footfall/behavior"
	"footfall/behavior/cycle"
)

// Returns predicts whether a customer orders again within a shop's horizon. It is immutable.
//
// It describes the gap after a shopping day much as BG/NBD does: the customer has lapsed with some
// chance, and otherwise buys at a rate with a gamma distribution. But BG/NBD computes both from
// lifetime totals, as if habits never changed, and so gives up on a frequent buyer after one
// holiday. Here they are regressions on the customer's past, fitted to the gaps of the shop, and
// some lapsed customers come back. See docs/design/decisions/returns.md.
type Returns struct {
	cycle.Horizons
	// Day is the day of the fit, which has used no later order.
	Day     int32   `json:"day"`
	Weights weights `json:"weights"`
	// Threshold is the chance below which a late regular customer is about to leave.
	Threshold float64 `json:"threshold"`
	// Likely is the chance above which a regular customer is likely to buy.
	Likely float64 `json:"likely"`
	// Assumed is set if fewer than [MinRepeatBuyers] have come back. The weights are then close to
	// a typical shop's.
	Assumed bool `json:"assumed"`
}

// Probability returns the chance that a customer orders in the horizon after a day that has ended.
// The customer must have a shopping day.
func (m *Returns) Probability(v *behavior.View, day int32) float64 {
	p := newPast(m.Long)
	v.Gaps(p.add)
	return m.probabilityAfter(&p, day-v.Lifetime().LastShoppingDay, m.Long)
}

// ProbabilityOf is [Returns.Probability] for some shopping days, oldest first.
func (m *Returns) ProbabilityOf(days []int32, day int32) float64 {
	p := newPast(m.Long)
	for i := 1; i < len(days); i++ {
		p.add(days[i] - days[i-1])
	}
	return m.probabilityAfter(&p, day-days[len(days)-1], m.Long)
}

// ProbabilityOfNew returns the chance of a customer whose first shopping day has just ended.
func (m *Returns) ProbabilityOfNew() float64 { return m.ProbabilityOf([]int32{0}, 0) }

// probabilityInYear returns the chance that a buyer orders within a [Year]. A buyer has only totals,
// so it assumes that the shopping days were evenly spaced.
func (m *Returns) probabilityInYear(b Buyer) float64 {
	p := newPast(m.Long)
	for i := range b.Repeats {
		p.add((b.Last + i) / b.Repeats)
	}
	return m.probabilityAfter(&p, b.Age-b.Last, Year)
}

// probabilityAfter returns the chance of an order within some days.
func (m *Returns) probabilityAfter(p *past, daysAway int32, days int) float64 {
	g, away := m.Weights.gapAfter(p.covariates()), float64(max(0, daysAway))/p.horizon
	if float64(daysAway) <= p.resolution() { // the fit cannot tell such a gap from the shortest ones
		away = min(away, math.Exp(g.lnScale))
	}
	return g.endsWithin(away, float64(days)/p.horizon)
}

// past sums up a customer's shopping days, as of the last one.
type past struct {
	// horizon is the unit of time, in days.
	horizon float64
	days    float64
	// slow and fast count the shopping days after the first. The weight of a day halves every
	// slowHalfLife horizons, and every horizon. firstWeight is the slow weight of the first day.
	slow, fast, firstWeight float64
}

const slowHalfLife = 4

func newPast(horizon int) past { return past{horizon: float64(horizon), days: 1, firstWeight: 1} }

// add adds a shopping day that is some days after the last one.
func (p *past) add(days int32) {
	decay := math.Exp2(-float64(days) / (slowHalfLife * p.horizon))
	squared := decay * decay
	p.days, p.slow, p.fast, p.firstWeight = p.days+1, 1+p.slow*decay, 1+p.fast*squared*squared, p.firstWeight*decay
}

// covered returns the horizons that the slow count covers, plus half a horizon.
func (p *past) covered() float64 { return (1-p.firstWeight)*slowHalfLife/math.Ln2 + .5 }

// covariates are the inputs of the regressions.
type covariates [7]float64

// covariates returns a constant, the recent count of shopping days, the time that it covers, the
// lifetime count in two forms, the very recent count, and the squared logarithm of the recent rate.
func (p *past) covariates() covariates {
	const maxSquare = 9 // beyond 20 shopping days in a horizon, too few customers determine the curve
	count, covered := math.Log1p(p.slow), math.Log(p.covered())
	rate := count - covered
	return covariates{1, count, covered, math.Log(p.days), 1 / p.days, math.Log1p(p.fast), min(rate*rate, maxSquare) / 2}
}

// gapFields has a number for each field of [gap]: for the log-odds of lapse, and for the logarithms
// of the others.
type gapFields [5]float64

// The indexes of [gapFields].
const (
	lapse = iota
	scale
	shape
	revival
	regularity
)

// terms are the terms of the regressions, with their weights in a shop without data: customers go on
// at their recent rate, and each shopping day makes a lapse less likely.
//
// Only scale has the squared rate, which would distort the others for very frequent buyers. revival
// and regularity are the same for all customers, because few shops have the data for more.
var terms = [...]struct {
	field, covariate int
	typical          float64
}{
	{lapse, 0, -1},
	{lapse, 1, 0},
	{lapse, 2, 0},
	{lapse, 3, -1},
	{lapse, 4, 0},
	{lapse, 5, 0},
	{scale, 0, 0},
	{scale, 1, -1},
	{scale, 2, 1},
	{scale, 3, 0},
	{scale, 4, 0},
	{scale, 5, 0},
	{scale, 6, 0},
	{shape, 0, .5},
	{shape, 1, 0},
	{shape, 2, 0},
	{shape, 3, .3},
	{shape, 4, 0},
	{shape, 5, 0},
	{revival, 0, -1},
	{regularity, 0, -2},
}

// weights has a weight for each of [terms].
type weights [len(terms)]float64

// gap is the distribution of the time from a shopping day to the next, in horizons. It is a mixture
// of a Burr distribution for active customers and a Lomax distribution for lapsed ones.
type gap struct {
	// lapse is the chance that the customer has lapsed.
	lapse float64
	// Active customers buy at a rate with the mean exp(-lnScale), which is the more certain the
	// higher shape is. Lapsed customers buy at the rate revival / (1 + time away).
	lnScale, shape, revival float64
	// regularity is 0 if active customers buy at random times, and high if they keep a rhythm.
	regularity float64
}

// maxExponent bounds the results of the regressions.
const maxExponent = 30

func (w *weights) gapAfter(c covariates) gap {
	var out gapFields
	for k, weight := range w {
		out[terms[k].field] += weight * c[terms[k].covariate]
	}
	for i := range out {
		out[i] = min(max(out[i], -maxExponent), maxExponent)
	}
	odds := math.Exp(out[lapse])
	return gap{odds / (1 + odds), out[scale], math.Exp(out[shape]), math.Exp(out[revival]), math.Exp(out[regularity])}
}

// logTime has the logarithms of a time t in horizons, and of 1 + t. A fit computes them only once.
// The zero value is the time 0.
type logTime struct{ ln, ln1p float64 }

func newLogTime(t float64) logTime {
	if t == 0 {
		return logTime{}
	}
	return logTime{math.Log(t), math.Log1p(t)}
}

// longer returns the chance that a gap is longer than a time, and its derivatives.
func (g gap) longer(t logTime) (chance float64, derivatives gapFields) {
	if t == (logTime{}) {
		return 1, gapFields{}
	}
	power, lnTime := 1+g.regularity, t.ln-g.lnScale
	due := math.Exp(min(power*lnTime, maxExponent))
	lnActive, lnLapsed := -g.shape*math.Log1p(due/g.shape), -g.revival*t.ln1p
	active, lapsed := (1-g.lapse)*math.Exp(lnActive), g.lapse*math.Exp(lnLapsed)
	byDue := g.shape * due / (g.shape + due)
	return active + lapsed, gapFields{
		lapse:      lapsed*(1-g.lapse) - active*g.lapse,
		scale:      active * byDue * power,
		shape:      active * (byDue + lnActive),
		revival:    lapsed * lnLapsed,
		regularity: -active * byDue * lnTime * g.regularity,
	}
}

// tiny keeps chances that are too small for a number from becoming 0.
const tiny = 1e-300

// endsWithin returns the chance that a gap ends within a period after it has taken some time.
func (g gap) endsWithin(away, period float64) float64 {
	now, _ := g.longer(newLogTime(away))
	then, _ := g.longer(newLogTime(away + period))
	return max(0, now-then) / (now + tiny)
}
