package fold

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/messages/footfallv1"
)

// TestServingVersionsRoundTrip checks that a checkpoint keeps the serving versions.
func TestServingVersionsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := rapid.SliceOfNDistinct(rapid.StringMatching(`[a-c]{1,2}`), 0, 4, rapid.ID[string]).Draw(t, "names")
		v := ServingVersions{}
		for _, name := range names {
			v[name] = rapid.SliceOfNDistinct(rapid.StringMatching(`[1-9]`), 1, 3, rapid.ID[string]).Draw(t, "versions")
		}
		again := ServingOfRefs(v.Refs())
		if len(v) == 0 {
			require.Nil(t, again)
			return
		}
		require.Equal(t, v, again)
	})
}

func TestReplacedVersions(t *testing.T) {
	table := ModelTable{Refs: []*footfallv1.ModelRef{{Model: "a", Version: "1"}, {Model: "a", Version: "2"}, {Model: "b", Version: "1"}}}
	v := ServingVersions{"a": {"2", "3"}}
	require.True(t, v.Replaced(table, 0))
	require.False(t, v.Replaced(table, 1), "the version serves")
	require.False(t, v.Replaced(table, 2), "the model has no serving versions")
	require.False(t, v.Replaced(table, 9), "the number is unknown")
	require.False(t, ServingVersions(nil).Replaced(table, 0))
}
