package inference

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/messages"
)

// The binary search finds the same bin as a linear search.
func TestBin(t *testing.T) {
	special := []float32{
		0, float32(math.Copysign(0, -1)), 1, -1, math.MaxFloat32, -math.MaxFloat32, math.SmallestNonzeroFloat32,
		float32(math.Inf(1)), float32(math.Inf(-1)), float32(math.NaN()),
	}
	rapid.Check(t, func(t *rapid.T) {
		number := rapid.OneOf(rapid.SampledFrom(special), rapid.Float32(), rapid.Float32Range(-3, 3))
		edges := rapid.SliceOfNDistinct(number.Filter(func(v float32) bool { return v == v }), 0, maxEdges, func(v float32) float32 { return v + 0 }).Draw(t, "edges")
		slices.Sort(edges)
		counter := newInputCounter(Features, 0, edges)
		for _, v := range append(rapid.SliceOf(number).Draw(t, "values"), append(special, edges...)...) {
			want := 0
			for want < len(edges) && edges[want] < v {
				want++
			}
			require.Equal(t, want, counter.bin(v), "%v among %v", v, edges)
		}
	})
}

// Up to a rate, every row is counted; beyond it, batches are sampled.
func TestInputsAreSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &batcher{device: &Device{}, credit: maxCountedRows}
		for range 1000 {
			require.Equal(t, 1, g.weight(maxCountedRows/100))
			pass(10 * time.Millisecond)
		}
		counted, once := 0, 0
		for range 10_000 { // a million rows a second
			switch w := g.weight(1000); w {
			case 1:
				once++
				counted++
			default:
				require.Contains(t, []int{0, sampleEvery}, w)
				counted += w
			}
			pass(time.Millisecond)
		}
		require.InDelta(t, 10_000, counted, sampleEvery)
		require.InDelta(t, 11*maxCountedRows/1000, once, 10)
		pass(time.Hour)
		require.Equal(t, 1, g.weight(maxCountedRows), "unused credit is limited to one second")
		require.NotEqual(t, 1, g.weight(1))
	})
}

func BenchmarkInputCounter(b *testing.B) {
	edges := []float32{.4, 1.2, 2.2, 3.3, 5.3, 7.6, 12.3, 20.5, 42.1}
	counter := newInputCounter(Features, 3, edges)
	// More rows than the branch predictor can learn.
	const rows = 400_000
	values := make([]float32, Width(Features)*rows)
	rnd := rand.New(rand.NewPCG(1, 1))
	for i := range values {
		values[i] = float32(rnd.ExpFloat64() * 8)
	}
	in := &messages.ScoreRequest{Rows: rows, Features: values}
	for b.Loop() {
		counter.count(in, 1)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/rows, "ns/value")
}
