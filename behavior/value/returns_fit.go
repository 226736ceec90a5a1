package value

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/mat"
	"gonum.org/v1/gonum/optimize"

	"footfall/behavior/cycle"
)

const (
	// shrinkage pulls the weights towards the typical ones, like a normal prior with this precision.
	shrinkage = 8
	// minChance limits the influence of a single gap.
	minChance = 1e-12
	// maxGaps bounds the gaps of a fit, and so its time: about half a second.
	maxGaps = 80_000
	// sampledGaps is the number of gaps that suffice to come close to the best weights.
	sampledGaps = 8000
)

// FitReturns fits a model to the shopping days of customers, each oldest first. It ignores the days
// after today, and works with any number of customers. The result is deterministic.
func FitReturns(customers [][]int32, today int32, h cycle.Horizons) *Returns {
	customers = until(customers, today)
	m := &Returns{Horizons: h, Day: today}
	repeatBuyers := 0
	for _, days := range customers {
		repeatBuyers += min(1, len(days)-1)
	}
	m.Assumed = repeatBuyers < MinRepeatBuyers
	m.Weights = fitWeights(observeGaps(customers, LastBusyDay(customers, today), h.Long))
	m.Threshold, m.Likely = m.chooseThresholds(customers)
	return m
}

// until returns the customers as they were on a day.
func until(customers [][]int32, today int32) (out [][]int32) {
	for _, days := range customers {
		if n, _ := slices.BinarySearch(days, today+1); n > 0 {
			out = append(out, days[:n])
		}
	}
	return out
}

// LastBusyDay returns the [cycle.EndOfHistory] of some customers, at most today.
func LastBusyDay(customers [][]int32, today int32) int32 {
	if len(customers) == 0 {
		return today
	}
	last := make([]int32, 0, len(customers))
	for _, days := range customers {
		last = append(last, days[len(days)-1])
	}
	return min(today, cycle.EndOfHistory(last))
}

// observedGap is the time after a shopping day, in horizons. The gap was longer than from. It ended
// at to or before; to is 0 if it has not ended.
type observedGap struct {
	covariates
	from, to logTime
	weight   float64
}

// observeGaps returns the gaps as they were known at the end of a day, or a sample of them.
//
// The gaps of frequent buyers weigh less, since they would otherwise decide the fit, and only some
// of the lightest are kept. Both depend on the time before a gap only, so neither favours short gaps.
func observeGaps(customers [][]int32, end int32, horizon int) (out []observedGap) {
	const minWeight = .3
	each := func(visit func(p *past, rest []int32, weight float64)) {
		for _, days := range customers {
			p := newPast(horizon)
			for i := 0; i < len(days) && days[i] < end; i++ {
				if i > 0 {
					p.add(days[i] - days[i-1])
				}
				visit(&p, days[i:], min(1, 1.5/(1+p.fast)))
			}
		}
	}
	var total, credit float64
	each(func(_ *past, _ []int32, weight float64) { total += min(1, weight/minWeight) })
	each(func(p *past, rest []int32, weight float64) {
		if credit += min(1, weight/minWeight) * min(1, maxGaps/total); credit < 1 {
			return
		}
		credit--
		from, to := float64(end-rest[0])/p.horizon, 0.
		if len(rest) > 1 && rest[1] <= end {
			step := p.resolution()
			steps := math.Ceil(float64(rest[1]-rest[0]) / step)
			from, to = (steps-1)*step/p.horizon, min(steps*step/p.horizon, from)
		}
		out = append(out, observedGap{p.covariates(), newLogTime(from), newLogTime(to), max(weight, minWeight)})
	})
	return out
}

// resolution returns the days to which a fit rounds the next gap: a quarter of the horizon, or down
// to a week for a frequent buyer, whose gaps would else all look alike. A finer one would spend the
// weights on weekdays and on orders that follow each other at once.
func (p *past) resolution() float64 {
	return min(p.horizon/4, max(daysPerWeek, 2*p.horizon*p.covered()/(1+p.slow)))
}

// logLikelihood returns the logarithm of the chance of an observation, and its derivatives as
// [gap.longer] does.
func (g gap) logLikelihood(o *observedGap) (ln float64, derivatives gapFields) {
	chance, derivatives := g.longer(o.from)
	if o.to != (logTime{}) {
		later, less := g.longer(o.to)
		chance -= later
		for i := range derivatives {
			derivatives[i] -= less[i]
		}
	}
	chance = max(chance, minChance)
	for i := range derivatives {
		derivatives[i] /= chance
	}
	return math.Log(chance), derivatives
}

const weightCount = len(weights{})

// gapsLoss is the negative log-likelihood of some gaps plus the shrinkage, at some weights. The
// products of the gaps' gradients stand for its Hessian (Berndt, Hall, Hall and Hausman, 1974).
// It only steers the search, so a sample of the gaps suffices for it.
type gapsLoss struct {
	gaps     []observedGap
	prior    weights
	at       []float64
	value    float64
	gradient [weightCount]float64
	hessian  [weightCount * weightCount]float64 // the upper triangle
}

// sampleStride returns n such that every n-th of the gaps is a sample of about sampledGaps.
func sampleStride(gaps []observedGap) int { return max(1, len(gaps)/sampledGaps) }

// evaluate computes the loss at some weights, unless it is known there.
func (l *gapsLoss) evaluate(x []float64) *gapsLoss {
	if slices.Equal(x, l.at) {
		return l
	}
	*l = gapsLoss{gaps: l.gaps, prior: l.prior, at: slices.Clone(x)}
	w, stride := weights(x), sampleStride(l.gaps)
	for i := range l.gaps {
		o := &l.gaps[i]
		ln, derivatives := w.gapAfter(o.covariates).logLikelihood(o)
		l.value -= o.weight * ln
		var own [weightCount]float64
		for k := range own {
			own[k] = derivatives[terms[k].field] * o.covariates[terms[k].covariate]
			l.gradient[k] -= o.weight * own[k]
		}
		if i%stride != 0 {
			continue
		}
		for k, v := range &own {
			v *= o.weight * float64(stride)
			for j := k; j < weightCount; j++ {
				l.hessian[k*weightCount+j] += v * own[j]
			}
		}
	}
	for k, prior := range &l.prior {
		l.value += shrinkage * (x[k] - prior) * (x[k] - prior) / 2
		l.gradient[k] += shrinkage * (x[k] - prior)
		l.hessian[k*weightCount+k] += shrinkage
	}
	return l
}

// fitWeights returns the most likely weights. In a shop where nobody lapses, shrinkage would leave
// each customer a small chance to, which then decides the forecast after a long gap. So a model
// without lapses competes, and wins if it is clearly more likely.
func fitWeights(gaps []observedGap) weights {
	const never, clearly = -maxExponent, 3
	var prior weights
	for k := range terms {
		prior[k] = terms[k].typical
	}
	// Most steps of both searches need only a sample, and only the winner needs the last steps.
	var sample []observedGap
	stride := sampleStride(gaps)
	for i := 0; stride > 1 && i < len(gaps); i += stride {
		o := gaps[i]
		o.weight *= float64(stride)
		sample = append(sample, o)
	}
	exactly, roughly := optimize.FunctionConverge{Absolute: .1, Iterations: 2}, optimize.FunctionConverge{Absolute: 1, Iterations: 1}
	search := func(l *gapsLoss, start weights) (weights, float64) {
		if sample == nil {
			return l.minimize(start, exactly)
		}
		start, _ = (&gapsLoss{gaps: sample, prior: l.prior}).minimize(start, exactly)
		return l.minimize(start, roughly)
	}
	winner := &gapsLoss{gaps: gaps, prior: prior}
	best, loss := search(winner, prior)
	start, without := best, &gapsLoss{gaps: gaps, prior: prior}
	start[0], without.prior[0] = never, never
	if other, otherLoss := search(without, start); otherLoss < loss-clearly {
		winner, best = without, other
	}
	if sample != nil {
		best, _ = winner.minimize(best, exactly)
	}
	return best
}

// minimize returns the weights with the lowest loss, by Newton's method, and that loss.
func (l *gapsLoss) minimize(start weights, converged optimize.FunctionConverge) (weights, float64) {
	// A line search that finds no better point has come as close as numbers allow: that is no failure.
	result, _ := optimize.Minimize(optimize.Problem{
		Func: func(x []float64) float64 { return l.evaluate(x).value },
		Grad: func(out, x []float64) { copy(out, l.evaluate(x).gradient[:]) },
		Hess: func(out *mat.SymDense, x []float64) {
			out.CopySym(mat.NewSymDense(weightCount, l.evaluate(x).hessian[:]))
		},
	}, start[:], &optimize.Settings{MajorIterations: 40, Converger: &converged}, &optimize.Newton{Linesearcher: &optimize.Backtracking{}})
	if result == nil || math.IsNaN(result.F) || math.IsInf(result.F, 0) {
		return start, math.Inf(1)
	}
	return weights(result.X), result.F
}

// The rule of the audience about_to_leave, for which the threshold is chosen: regular customers have
// regularDays shopping days and have been away for less than two horizons. They are late after a
// purchase cycle.
const (
	regularDays = 4
	// leavingShare is the share of the regular customers who are late and below the threshold.
	leavingShare = .25
	// maxThreshold keeps the audience small in a shop that loses hardly anybody. defaultThreshold is
	// for a shop with fewer than minRegulars regular customers.
	maxThreshold, defaultThreshold = .8, .5
	minRegulars                    = 50
	// likelyShare of the regular customers are likely to buy, with a chance of at least minLikely.
	// So are all above maxLikely.
	likelyShare, minLikely, maxLikely = .1, .6, .98
)

// chooseThresholds returns the chance below which the late regular customers are a quarter of all
// regular ones, and the chance that a tenth of them exceed. Fixed thresholds would flag hardly any
// customer of a grocer, or most of a music shop.
func (m *Returns) chooseThresholds(customers [][]int32) (leaving, likely float64) {
	var regulars, late []float64
	for _, days := range customers {
		away := int(m.Day - days[len(days)-1])
		if len(days) < regularDays || away >= 2*m.Long {
			continue
		}
		chance := m.ProbabilityOf(days, m.Day)
		if regulars = append(regulars, chance); away >= m.Cycle {
			late = append(late, chance)
		}
	}
	if len(regulars) < minRegulars {
		return defaultThreshold, maxLikely
	}
	quantile := func(chances []float64, share float64) float64 {
		slices.Sort(chances)
		if n := int(share * float64(len(regulars))); n < len(chances) {
			return math.Round(chances[n]*1000) / 1000
		}
		return 1
	}
	leaving = min(quantile(late, leavingShare), maxThreshold)
	return leaving, min(max(quantile(regulars, 1-likelyShare), minLikely, leaving), maxLikely)
}
