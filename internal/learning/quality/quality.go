// Package quality evaluates predicted probabilities: [Measure] compares them with the outcomes.
//
// The definitions follow scikit-learn, so that the results are comparable with the evaluation of a
// model in training: AUC counts ties as one half, average precision is the step-wise sum over
// distinct scores, and the calibration error uses ten equally wide bins.
package quality

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Bins is the number of equally wide bins for ECE.
const Bins = 10

// Measures describes the quality of predictions.
type Measures struct {
	// Rows is the number of outcomes, Base the share of true ones.
	Rows int     `json:"rows"`
	Base float64 `json:"base_rate"`
	// AUC is the probability that a row with a true outcome has a higher prediction than one with a
	// false outcome. It is NaN if all outcomes are the same; AP is NaN if none is true.
	AUC float64 `json:"auc"`
	// LogLoss is the mean of −ln of the predicted probability of the actual outcome.
	LogLoss float64 `json:"log_loss"`
	// ECE is the expected calibration error: the mean difference between prediction and outcome, by
	// bin.
	ECE float64 `json:"ece"`
	// AP is the average precision.
	AP float64 `json:"ap"`
}

// Measure compares predicted probabilities with the outcomes of the same rows. It fails if the
// lengths differ, if there are no rows, or if a value is not a probability.
func Measure(predicted []float64, outcomes []bool) (Measures, error) {
	if len(predicted) != len(outcomes) {
		return Measures{}, fmt.Errorf("quality: %d predictions for %d outcomes", len(predicted), len(outcomes))
	}
	if len(predicted) == 0 {
		return Measures{}, fmt.Errorf("quality: there are no outcomes")
	}
	rows := make([]row, len(predicted))
	for i, p := range predicted {
		if !(p >= 0 && p <= 1) {
			return Measures{}, fmt.Errorf("quality: row %d: %v is not a probability", i, p)
		}
		rows[i] = row{p, outcomes[i]}
	}
	slices.SortFunc(rows, func(a, b row) int { return cmp.Compare(b.p, a.p) })

	m := Measures{Rows: len(rows), LogLoss: logLoss(rows), ECE: ece(rows)}
	m.AUC, m.AP = ranked(rows)
	for _, r := range rows {
		if r.y {
			m.Base++
		}
	}
	m.Base /= float64(len(rows))
	return m, nil
}

type row struct {
	p float64
	y bool
}

// ranked computes AUC and average precision of rows in descending order, one group of equal
// predictions at a time.
func ranked(rows []row) (auc, ap float64) {
	var hits, misses int // above the group
	var pairs float64    // (hit, miss) pairs in the right order, ties as a half
	for i := 0; i < len(rows); {
		j, h := i, 0
		for ; j < len(rows) && rows[j].p == rows[i].p; j++ {
			if rows[j].y {
				h++
			}
		}
		m := j - i - h
		pairs += float64(m) * (float64(hits) + float64(h)/2)
		hits += h
		misses += m
		ap += float64(h) * float64(hits) / float64(hits+misses)
		i = j
	}
	return pairs / (float64(hits) * float64(misses)), ap / float64(hits)
}

// logLoss clips probabilities: otherwise a single wrong prediction of 0 or 1 would make the sum
// infinite.
func logLoss(rows []row) float64 {
	const step = 1e-15
	var sum float64
	for _, r := range rows {
		p := min(max(r.p, step), 1-step)
		if !r.y {
			p = 1 - p
		}
		sum -= math.Log(p)
	}
	return sum / float64(len(rows))
}

func ece(rows []row) float64 {
	var predicted, happened [Bins]float64
	for _, r := range rows {
		b := min(int(r.p*Bins), Bins-1)
		predicted[b] += r.p
		if r.y {
			happened[b]++
		}
	}
	var sum float64
	for b := range predicted {
		sum += math.Abs(predicted[b] - happened[b])
	}
	return sum / float64(len(rows))
}
