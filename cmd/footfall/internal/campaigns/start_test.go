package campaigns

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShareValue(t *testing.T) {
	for text, want := range map[string]float64{"10%": .1, "0.1": .1, "10": .1, "0.5%": .005, "1%": .01, "0": 0} {
		var v shareValue
		require.NoError(t, v.Set(text), text)
		require.InDelta(t, want, float64(v), 1e-12, text)
	}
	for _, text := range []string{"1", "100%", "-5%", "half", "NaN", ""} { // 1 could mean everybody or 1%
		require.Error(t, new(shareValue).Set(text), text)
	}
}
