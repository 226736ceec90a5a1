package inference

import (
	"math"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/behavior"
	"footfall/messages"
)

// inputCounter counts the values of one column of an input by the bins of the training data. Models
// that were trained on the same rows have the same edges and share one.
type inputCounter struct {
	input string
	// column is the index of the values in a row, or -1 if expression identifies them.
	column     int
	expression messages.FeatureExpression
	edges      []float32
	// keys are the edges as ordered integers, padded with the largest.
	keys [maxEdges + 1]int32
	// counters are by model, in the order of models, then by bin.
	models   []string
	counters [][]prometheus.Counter
}

// newInputCounters returns the counters for the serving models.
func newInputCounters(versions []*loadedVersion, m *Metrics) []inputCounter {
	var all []inputCounter
	for _, v := range versions {
		for _, b := range v.contract.Bins {
			for _, in := range v.contract.Inputs {
				column := slices.Index(in.Features, b.Feature)
				if column < 0 {
					continue
				}
				var expression messages.FeatureExpression
				if in.Name == Sequence {
					column += Width(Sequence) - len(in.Features) // the newest day is the last one
				} else if f := v.contract.Expressions.Find(b.Feature); f != nil {
					column, expression = -1, f.Key()
				} else if in.Name == Features {
					column = behavior.FeatureIndex(b.Feature)
				}
				i := slices.IndexFunc(all, func(c inputCounter) bool {
					return c.input == in.Name && c.column == column && c.expression == expression && slices.Equal(c.edges, b.Edges)
				})
				if i < 0 {
					all = append(all, newInputCounter(in.Name, column, b.Edges))
					i = len(all) - 1
					all[i].expression = expression
				}
				all[i].models = append(all[i].models, v.contract.Name)
				all[i].counters = append(all[i].counters, m.inputs(v.contract.Name, b))
				break
			}
		}
	}
	return all
}

func newInputCounter(input string, column int, edges []float32) inputCounter {
	c := inputCounter{input: input, column: column, edges: edges}
	for i := range c.keys {
		c.keys[i] = math.MaxInt32
	}
	for i, e := range edges {
		c.keys[i] = key(e)
	}
	return c
}

// key maps floats to integers in the same order. -0 equals 0; the result for NaN is undefined.
func key(v float32) int32 {
	b := int32(math.Float32bits(v + 0))
	return b ^ b>>31&math.MaxInt32
}

// count adds the rows of a request, each weight times, to the counters of the models that it asks
// for.
func (c *inputCounter) count(r *messages.ScoreRequest, weight int) {
	model, column, width := r.Model, c.column, RowWidth(r, c.input)
	if i := slices.Index(r.Expressions, c.expression); i >= 0 {
		column = Width(Features) + i
	}
	if column < 0 || model != "" && !slices.Contains(c.models, model) {
		return
	}
	var bins [maxEdges + 1]int
	_, values := MatrixOf(r, c.input)
	for i := column; i < len(values); i += width {
		bins[c.bin(values[i])] += weight
	}
	for i, n := range bins[:len(c.edges)+1] {
		if n == 0 {
			continue
		}
		for m, counters := range c.counters {
			if model == "" || c.models[m] == model {
				counters[i].Add(float64(n))
			}
		}
	}
}

// bin returns the number of edges below the value, 0 for NaN. The search has no branches, which
// would be mispredicted: 6 ns instead of 20 for values in random order.
func (c *inputCounter) bin(value float32) int {
	if value != value {
		return 0
	}
	k, n := int64(key(value)), 0
	if len(c.edges) > 15 {
		n = int((int64(c.keys[15])-k)>>63) & 16
	}
	n += int((int64(c.keys[(n+7)&maxEdges])-k)>>63) & 8
	n += int((int64(c.keys[(n+3)&maxEdges])-k)>>63) & 4
	n += int((int64(c.keys[(n+1)&maxEdges])-k)>>63) & 2
	n += int((int64(c.keys[n&maxEdges])-k)>>63) & 1
	return n
}
