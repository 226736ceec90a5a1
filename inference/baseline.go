package inference

import "fmt"

// The columns that distinguish the days of a sequence. In the baseline, each day is one gap older
// than the next, up to maxAgeDays.
const (
	ageColumn  = "age_days"
	gapColumn  = "gap_days"
	maxAgeDays = 84
)

// BaselineError reports a feature without a baseline value, which explanations need.
type BaselineError struct{ Model, Version, Feature string }

func (e *BaselineError) Error() string {
	return fmt.Sprintf("inference: %s %s has no baseline for %s: its model.yaml needs bins or a baseline for it", e.Model, e.Version, e.Feature)
}

// BaselineOf returns the value of a feature, or of the newest day of a sequence, with which
// explanations compare a customer: the baseline of the contract, else the median of the training
// rows according to its bins.
func (c *Contract) BaselineOf(feature string) (float32, bool) {
	if v, ok := c.Baseline[feature]; ok {
		return v, true
	}
	for _, b := range c.Bins {
		if b.Feature == feature {
			return b.median(), true
		}
	}
	return 0, false
}

// median returns the upper edge of the bin with the median. That is exact if a bin is one whole
// number, or if the edges are deciles. Beyond the last edge it returns that edge.
func (b Bins) median() float32 {
	// Shares are rounded: the sum of five tenths must reach the half.
	const half = .5 - 1e-4
	sum := 0.0
	for i, edge := range b.Edges {
		if sum += b.Shares[i]; sum >= half {
			return edge
		}
	}
	return b.Edges[len(b.Edges)-1]
}

// baseline returns the baseline row of an input, as rows of customers are: the values of
// [Contract.BaselineOf], 0 for features that the model does not read. A sequence repeats the same
// shopping day, one gap apart, the newest last.
func (c *Contract) baseline(in Input) ([]float32, error) {
	row := make([]float32, Width(in.Name))
	if in.Name == Features {
		row = append(row, make([]float32, len(c.Expressions))...)
		for _, feature := range in.Features {
			v, ok := c.BaselineOf(feature)
			if !ok {
				return nil, &BaselineError{c.Name, c.VersionString(), feature}
			}
			row[c.Expressions.column(feature)] = v
		}
		return row, nil
	}
	columns := len(in.Features)
	newest := row[len(row)-columns:]
	var age, gap float32
	ageAt := -1
	for i, feature := range in.Features {
		v, ok := c.BaselineOf(feature)
		if !ok {
			return nil, &BaselineError{c.Name, c.VersionString(), feature}
		}
		newest[i] = v
		switch feature {
		case ageColumn:
			age, ageAt = v, i
		case gapColumn:
			gap = v
		}
	}
	for day := len(row)/columns - 2; day >= 0; day-- {
		at := row[day*columns : (day+1)*columns]
		copy(at, newest)
		if ageAt >= 0 {
			age = min(age+gap, maxAgeDays)
			at[ageAt] = age
		}
	}
	return row, nil
}
