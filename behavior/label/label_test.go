package label

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNames(t *testing.T) {
	var names []string
	for _, l := range ForHorizons(42, 182) {
		parsed, ok := Parse(l.String())
		require.True(t, ok)
		require.Equal(t, l, parsed)
		names = append(names, l.String())
	}
	require.Equal(t, []string{"purchase_42d", "churn_182d", "redeem_182d", "next_order_182d"}, names)
	require.Equal(t, "no order within 182 days", Label{Churn, 182}.Describe())
	for _, name := range []string{"", "churn", "churn_0d", "churn_028d", "churn_1000d", "my_churn_28d", "segment"} {
		_, ok := Parse(name)
		require.False(t, ok, name)
	}
}
