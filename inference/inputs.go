package inference

import (
	"math"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/behavior"
)

// inputCounter counts the values of one column of an input by the bins of the training data. Models
// that were trained on the same rows have the same edges and share one.
type inputCounter struct {
	input string
	// width is the number of values in a row, column the one to count.
	width, column int
	edges         []float32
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
				width := Width(in.Name)
				if in.Name == Sequence {
					column += width - len(in.Features) // the newest day is the last one
				} else {
					column = behavior.FeatureIndex(b.Feature)
				}
				i := slices.IndexFunc(all, func(c inputCounter) bool {
					return c.input == in.Name && c.column == column && slices.Equal(c.edges, b.Edges)
				})
				if i < 0 {
					all = append(all, newInputCounter(in.Name, width, column, b.Edges))
					i = len(all) - 1
				}
				all[i].models = append(all[i].models, v.contract.Name)
				all[i].counters = append(all[i].counters, m.inputs(v.contract.Name, b))
				break
			}
		}
	}
	return all
}

func newInputCounter(input string, width, column int, edges []float32) inputCounter {
	c := inputCounter{input: input, width: width, column: column, edges: edges}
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

// count adds the rows, each weight times, to the counters of one model, or of all models if model
// is empty.
func (c *inputCounter) count(b Batch, model string, weight int) {
	if model != "" && !slices.Contains(c.models, model) {
		return
	}
	var bins [maxEdges + 1]int
	for _, piece := range b.Input(c.input) {
		for i := c.column; i < len(piece); i += c.width {
			bins[c.bin(piece[i])] += weight
		}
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
