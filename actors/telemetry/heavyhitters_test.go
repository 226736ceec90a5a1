package telemetry

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// exactCounts counts the events of every customer, to compare with.
type exactCounts struct {
	weight map[string]float64
	all    float64
}

func (x *exactCounts) add(id string) {
	x.weight[id]++
	x.all++
}

func (x *exactCounts) halve() {
	for id := range x.weight {
		x.weight[id] /= 2
	}
	x.all /= 2
}

func (x *exactCounts) forget(id string) {
	x.all -= x.weight[id]
	delete(x.weight, id)
}

// check compares a sketch with the exact counts, and checks its order. After forget its error may
// be larger.
func (x *exactCounts) check(t require.TestingT, h *heavyHitters, forgot bool) {
	// Each halving rounds up by at most half an event, and halves the previous rounding errors.
	const rounding = 2
	found := map[string]bool{}
	for place := range h.n {
		e := &h.entries[h.at[place]]
		require.Equal(t, place, int(e.place))
		id, count, fault := h.ids[h.at[place]].String(), float64(h.counts[place]), float64(e.err)
		require.Equal(t, xxhash.Sum64String(id), e.hash)
		require.GreaterOrEqual(t, count, x.weight[id], id)
		require.LessOrEqual(t, count-fault, x.weight[id], id)
		found[id] = true
		if place > 0 {
			require.LessOrEqual(t, h.counts[place-1], h.counts[place])
		}
	}
	require.Len(t, found, h.n)
	entries := map[uint8]bool{}
	for _, e := range h.table {
		if e > 0 {
			require.False(t, entries[e])
			entries[e] = true
		}
	}
	require.Len(t, entries, h.n)
	minCount := float64(h.floor)
	if h.n == counters {
		minCount = float64(h.counts[0])
	}
	if !forgot {
		require.LessOrEqual(t, minCount, x.all/counters+rounding)
	}
	for id, weight := range x.weight {
		if !found[id] {
			require.LessOrEqual(t, weight, minCount, id)
		}
	}
}

func TestHeavyHittersAgainstExactCounts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h, exact := &heavyHitters{}, &exactCounts{weight: map[string]float64{}}
		customers := rapid.SampledFrom([]int{1, 40, counters, counters + 1, 500}).Draw(t, "customers")
		skew := rapid.Float64Range(1.01, 3).Draw(t, "skew")
		rnd := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
		zipf := rand.NewZipf(rnd, skew, 1, uint64(customers-1))
		forgot := false
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.SampledFrom([]string{"many", "many", "one", "halve", "forget"}).Draw(t, "step") {
			case "many":
				for range rapid.IntRange(1, 2000).Draw(t, "events") {
					id := strconv.FormatUint(zipf.Uint64(), 10)
					h.add(id)
					exact.add(id)
				}
			case "one":
				id := strconv.Itoa(rapid.IntRange(0, customers-1).Draw(t, "customer"))
				h.add(id)
				exact.add(id)
			case "halve":
				h.halve()
				exact.halve()
			case "forget":
				if id := strconv.Itoa(rapid.IntRange(0, customers-1).Draw(t, "customer")); h.n > 0 {
					h.remove(id)
					exact.forget(id)
					forgot = true
				}
			}
			exact.check(t, h, forgot)
		}
	})
}

// TestHeavyHittersAreFound checks that the sketch finds every customer with more than one event in
// 64.
func TestHeavyHittersAreFound(t *testing.T) {
	h := &heavyHitters{}
	rnd := rand.New(rand.NewPCG(1, 2))
	const events = 200_000
	for i := range events {
		switch {
		case i%10 == 0:
			h.add("a tenth")
		case i%40 == 1:
			h.add("a fortieth")
		default:
			h.add("one of many " + strconv.Itoa(rnd.IntN(50_000)))
		}
	}
	top := h.top(2)
	require.Equal(t, "a tenth", top[0].CustomerID)
	require.Equal(t, "a fortieth", top[1].CustomerID)
	require.InDelta(t, events/10, float64(top[0].Events), events/counters)

	// Customers without new events decay to nothing.
	for range 40 {
		h.halve()
	}
	h.add("a new one")
	require.Equal(t, []string{"a new one"}, names(h.top(counters)))
	h.remove("a new one")
	require.Empty(t, h.top(counters))
}

func names(top []HeavyHitter) (out []string) {
	for _, c := range top {
		out = append(out, c.CustomerID)
	}
	return out
}

func TestHeavyHittersDoNotAllocate(t *testing.T) {
	ids := make([]string, 4096)
	for i := range ids {
		ids[i] = fmt.Sprintf("household-%d", 10_000_000+i)
	}
	h := &heavyHitters{}
	i := 0
	require.Zero(t, testing.AllocsPerRun(20_000, func() {
		h.add(ids[i%len(ids)])
		i++
	}))
	require.True(t, slices.IsSorted(h.counts[:]))
}

func BenchmarkHeavyHitters(b *testing.B) {
	for _, customers := range []int{32, 15_000} {
		b.Run(strconv.Itoa(customers), func(b *testing.B) {
			ids := make([]string, 1<<16)
			rnd := rand.New(rand.NewPCG(1, 2))
			for i := range ids {
				ids[i] = fmt.Sprintf("household-%d", 10_000_000+rnd.IntN(customers))
			}
			h := &heavyHitters{}
			b.ReportAllocs()
			i := 0
			for b.Loop() {
				h.add(ids[i%len(ids)])
				i++
			}
		})
	}
}
