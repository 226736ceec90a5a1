package value

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"gonum.org/v1/gonum/mathext"
	"gonum.org/v1/gonum/optimize"
)

// MinRepeatBuyers is the smallest number of customers with two shopping days from which [Fit]
// learns.
const MinRepeatBuyers = 100

// maxRepeats bounds the shopping days of a customer, and so the tables of [Fit].
const maxRepeats = 10_000

// ErrTooFew says that a shop has too few customers who came back.
var ErrTooFew = fmt.Errorf("fewer than %d customers have come back: too few for a forecast", MinRepeatBuyers)

// Fit returns the most likely parameters for the customers. It sorts them. A million customers take
// about a second.
func Fit(buyers []Buyer) (*Model, error) {
	slices.SortFunc(buyers, func(a, b Buyer) int {
		return cmp.Or(cmp.Compare(a.Repeats, b.Repeats), cmp.Compare(a.Last, b.Last), cmp.Compare(a.Age, b.Age), cmp.Compare(a.Spend, b.Spend))
	})
	first, _ := slices.BinarySearchFunc(buyers, 1, func(b Buyer, repeats int32) int { return cmp.Compare(b.Repeats, repeats) })
	if len(buyers)-first < MinRepeatBuyers {
		return nil, ErrTooFew
	}
	orders, err := maximize(newOrders(buyers), []float64{1, 8, 1, 2})
	if err != nil {
		return nil, fmt.Errorf("orders: %w", err)
	}
	m := &Model{R: orders[0], Alpha: orders[1], A: orders[2], B: orders[3], Tail: tail}
	amounts := newAmounts(buyers[first:])
	if len(amounts.rows) < MinRepeatBuyers {
		return nil, ErrTooFew
	}
	spend, err := maximize(amounts, []float64{2, 2, amounts.mean()})
	if err != nil {
		return nil, fmt.Errorf("money: %w", err)
	}
	m.P, m.Q, m.V = spend[0], 1+spend[1], spend[2]
	return m, nil
}

// likelihood is the mean log-likelihood of some data for parameters above zero.
type likelihood interface {
	// at returns it, and adds its derivatives to gradient.
	at(parameters, gradient []float64) float64
}

// maximize returns the parameters at which a likelihood is largest. It varies their logarithms, so
// that they stay above zero.
func maximize(l likelihood, start []float64) ([]float64, error) {
	var at []float64 // where value and gradient are known
	var value float64
	parameters, gradient := make([]float64, len(start)), make([]float64, len(start))
	evaluate := func(x []float64) float64 {
		if !slices.Equal(x, at) {
			at = append(at[:0], x...)
			clear(gradient)
			for i := range x {
				parameters[i] = math.Exp(min(max(x[i], -maxLog), maxLog))
			}
			value = -l.at(parameters, gradient)
		}
		return value
	}
	logs := make([]float64, len(start))
	for i, v := range start {
		logs[i] = math.Log(v)
	}
	result, err := optimize.Minimize(optimize.Problem{
		Func: evaluate,
		Grad: func(out, x []float64) {
			evaluate(x)
			for i := range out {
				out[i] = -gradient[i] * parameters[i]
			}
		},
	}, logs, &optimize.Settings{GradientThreshold: 1e-6, MajorIterations: 500}, &optimize.BFGS{})
	if result == nil || math.IsNaN(result.F) {
		return nil, errors.Join(errors.New("the customers do not follow the model"), err)
	}
	// A line search that finds no better point has come as close as numbers allow: that is no failure.
	evaluate(result.X)
	return parameters, nil
}

// maxLog bounds the logarithms of parameters. Where all customers are alike, the best ones would be
// infinite.
const maxLog = 15

// ordersLikelihood is the likelihood of BG/NBD.
type ordersLikelihood struct {
	rows  []orderRow
	count float64
	// counts has the number of buyers by Repeats.
	counts []float64
	// logs has the logarithm of alpha + weeks for each day.
	logs []float64
}

// orderRow are buyers with equal days.
type orderRow struct {
	repeats, last, age int32
	count              float64
}

func newOrders(sorted []Buyer) *ordersLikelihood {
	l := &ordersLikelihood{count: float64(len(sorted)), counts: make([]float64, 1+sorted[len(sorted)-1].Repeats)}
	var oldest int32
	for _, b := range sorted {
		l.counts[b.Repeats]++
		oldest = max(oldest, b.Age)
		if n := len(l.rows); n > 0 && l.rows[n-1].repeats == b.Repeats && l.rows[n-1].last == b.Last && l.rows[n-1].age == b.Age {
			l.rows[n-1].count++
			continue
		}
		l.rows = append(l.rows, orderRow{b.Repeats, b.Last, b.Age, 1})
	}
	l.logs = make([]float64, oldest+1)
	return l
}

func (l *ordersLikelihood) at(parameters, gradient []float64) (sum float64) {
	r, alpha, a, b := parameters[0], parameters[1], parameters[2], parameters[3]
	for day := range l.logs {
		l.logs[day] = math.Log(alpha + weeks(int32(day)))
	}
	// What depends on the number of repeats only: ratios of gamma functions, which are products.
	var lnRate, lnStay, dR, dA, dB float64
	for x, count := range l.counts {
		if x > 0 {
			i := float64(x - 1)
			lnRate += math.Log(r + i)
			lnStay += math.Log((b + i) / (a + b + i))
			dR += 1 / (r + i)
			dA -= 1 / (a + b + i)
			dB += 1/(b+i) - 1/(a+b+i)
		}
		sum += count * (lnRate + lnStay)
		gradient[0] += count * dR
		gradient[2] += count * dA
		gradient[3] += count * dB
	}
	sum += l.count * r * math.Log(alpha)
	gradient[0] += l.count * math.Log(alpha)
	gradient[1] += l.count * r / alpha
	for _, row := range l.rows {
		x := float64(row.repeats)
		now := l.logs[row.age]
		active := -(r + x) * now
		if row.repeats == 0 {
			sum += row.count * active
			gradient[0] -= row.count * now
			gradient[1] -= row.count * (r + x) / (alpha + weeks(row.age))
			continue
		}
		// The customer is active, or has stopped after the last order.
		last := l.logs[row.last]
		odds := a / (b + x - 1) * math.Exp((r+x)*(now-last))
		stopped := 1 - 1/(1+odds)
		sum += row.count * (active + math.Log1p(odds))
		gradient[0] -= row.count * ((1-stopped)*now + stopped*last)
		gradient[1] -= row.count * (r + x) * ((1-stopped)/(alpha+weeks(row.age)) + stopped/(alpha+weeks(row.last)))
		gradient[2] += row.count * stopped / a
		gradient[3] -= row.count * stopped / (b + x - 1)
	}
	return scaled(sum, gradient, l.count)
}

// scaled divides a sum and its derivatives by the number of customers.
func scaled(sum float64, gradient []float64, count float64) float64 {
	for i := range gradient {
		gradient[i] /= count
	}
	return sum / count
}

// amountsLikelihood is the likelihood of Gamma-Gamma. Its second parameter is Q - 1, so that Q
// stays above 1 and the mean finite.
type amountsLikelihood struct {
	rows []amountRow
}

type amountRow struct {
	repeats float64
	spend   float64
}

func newAmounts(repeatBuyers []Buyer) *amountsLikelihood {
	l := &amountsLikelihood{}
	for _, b := range repeatBuyers {
		if b.Spend > 0 { // the others paid nothing, by vouchers for example
			l.rows = append(l.rows, amountRow{float64(b.Repeats), money(b)})
		}
	}
	return l
}

func (l *amountsLikelihood) mean() float64 {
	var sum, orders float64
	for _, row := range l.rows {
		sum += row.spend
		orders += row.repeats
	}
	return sum / orders
}

func (l *amountsLikelihood) at(parameters, gradient []float64) (sum float64) {
	p, q, v := parameters[0], 1+parameters[1], parameters[2]
	lnQ, _ := math.Lgamma(q)
	lnV, psiQ := math.Log(v), mathext.Digamma(q)
	var lnBeta, psiP, psiPQ, last float64
	for _, row := range l.rows {
		x := row.repeats
		if x != last { // the rows are sorted
			last = x
			both, _ := math.Lgamma(p*x + q)
			one, _ := math.Lgamma(p * x)
			lnBeta, psiP, psiPQ = both-one-lnQ, mathext.Digamma(p*x), mathext.Digamma(p*x+q)
		}
		lnSpend, lnBoth := math.Log(row.spend), math.Log(v+row.spend)
		sum += lnBeta + q*lnV + p*x*lnSpend - (p*x+q)*lnBoth
		gradient[0] += x * (psiPQ - psiP + lnSpend - lnBoth)
		gradient[1] += psiPQ - psiQ + lnV - lnBoth
		gradient[2] += q/v - (p*x+q)/(v+row.spend)
	}
	return scaled(sum, gradient, float64(len(l.rows)))
}
