package inference

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
)

// InputCounts counts rows by the bins of the training data, as devices do for the input metrics.
// Benchmarks use it.
type InputCounts struct {
	bins     []Bins
	counters []inputCounter
	tallies  [][]*readableCounter
}

// readableCounter is a counter that can be read.
type readableCounter struct {
	prometheus.Counter
	n float64
}

func (t *readableCounter) Add(n float64) { t.n += n }

// NewInputCounts returns counts of rows whose columns have these bins, in order.
func NewInputCounts(columns []Bins) *InputCounts {
	c := &InputCounts{bins: columns}
	for i, b := range columns {
		counter, tallies := newInputCounter(Features, len(columns), i, b.Edges), make([]*readableCounter, len(b.Edges)+1)
		counters := make([]prometheus.Counter, len(tallies))
		for bin := range tallies {
			tallies[bin] = &readableCounter{}
			counters[bin] = tallies[bin]
		}
		counter.models, counter.counters = []string{""}, [][]prometheus.Counter{counters}
		c.counters, c.tallies = append(c.counters, counter), append(c.tallies, tallies)
	}
	return c
}

// Add counts rows.
func (c *InputCounts) Add(b Batch) {
	for i := range c.counters {
		c.counters[i].count(b, "", 1)
	}
}

// Shares returns the share of the rows in each bin of a column.
func (c *InputCounts) Shares(column int) []float64 {
	shares, sum := make([]float64, len(c.tallies[column])), 0.
	for _, t := range c.tallies[column] {
		sum += t.n
	}
	for bin, t := range c.tallies[column] {
		shares[bin] = t.n / sum
	}
	return shares
}

// Stability returns the population stability index of each column, as the recording rules compute
// it.
func (c *InputCounts) Stability() []float64 {
	out := make([]float64, len(c.bins))
	for column, b := range c.bins {
		for bin, now := range c.Shares(column) {
			now, then := max(now, 1e-4), max(b.Shares[bin], 1e-4)
			out[column] += (now - then) * math.Log(now/then)
		}
	}
	return out
}

// CountedShare returns the share of rows that a device samples at the given rate in rows per
// second.
func CountedShare(rate float64) float64 {
	if rate <= maxCountedRows {
		return 1
	}
	return (maxCountedRows + (rate-maxCountedRows)/sampleEvery) / rate
}
