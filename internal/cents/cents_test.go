package cents

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/messages"
)

func TestSpread(t *testing.T) {
	require.Equal(t, []int64{3300, 3400, 3300}, Spread(10000, []int64{99900, 100000, 100000}))
	require.Equal(t, []int64{500, 0}, Spread(500, []int64{10000, -5000}))
	require.Equal(t, []int64{500, 0}, Spread(500, []int64{0, 0}))
	require.Equal(t, []int64{9968, 9966, 9966}, Spread(29900, []int64{10000, 10000, 10000}), "no line falls below zero")
}

func TestPartsAddUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		total := rapid.Int64Range(-10, messages.MaxOrder).Draw(t, "total")
		if rapid.Bool().Draw(t, "cents") {
			total -= total % Cent
		}
		weights := rapid.SliceOfN(rapid.Int64Range(0, messages.MaxMoney), 1, 20).Draw(t, "weights")
		sum, all := int64(0), int64(0)
		for _, w := range weights {
			all += w
		}
		for i, part := range Spread(total, weights) {
			sum += part
			if all > 0 {
				require.InDelta(t, float64(total)*float64(weights[i])/float64(all), float64(part), float64(Cent*len(weights)))
			}
		}
		require.Equal(t, total, sum)
	})
}
