package fold

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestServingVersionsRoundTrip checks that a checkpoint keeps the serving versions.
func TestServingVersionsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := rapid.SliceOfNDistinct(rapid.StringMatching(`[a-c]{1,2}`), 0, 4, rapid.ID[string]).Draw(t, "names")
		v := ServingVersions{}
		for _, name := range names {
			for _, version := range rapid.SliceOfNDistinct(rapid.StringMatching(`[1-9]`), 1, 3, rapid.ID[string]).Draw(t, "versions") {
				v[name] = append(v[name], servingVersion{version, rapid.Float64Range(0, 1).Draw(t, "share")})
			}
		}
		again := ServingOfRefs(v.Refs())
		if len(v) == 0 {
			require.Nil(t, again)
			return
		}
		require.Equal(t, v, again)
	})
}

func TestScoredByServingVersions(t *testing.T) {
	table := ModelTable{Refs: []*footfallv1.ModelRef{{Model: "a", Version: "1"}, {Model: "a", Version: "2"}, {Model: "b", Version: "1"}}}
	scored := func(serving []messages.ModelScores, numbers ...uint16) bool {
		var scores []PackedScore
		for _, n := range numbers {
			scores = append(scores, PackedScore{Model: n})
		}
		return ServingOf(serving).Scored(table, []byte("kim"), appendScores(nil, scores))
	}
	a2 := []messages.ModelScores{{Model: "a", Version: "2"}, {Model: "a", Version: "3"}}
	require.False(t, scored(a2, 0), "the version is replaced")
	require.True(t, scored(a2, 1), "the version serves")
	require.True(t, scored(a2, 1, 2), "a model that does not serve is ignored")
	require.True(t, scored(a2, 1, 9), "an unknown number is ignored")
	require.False(t, scored(a2, 2), "the model's score is missing")
	require.True(t, scored(nil, 0))

	for share, want := range map[float64]uint16{1e-12: 0, 1: 1} {
		canary := []messages.ModelScores{{Model: "a", Version: "1"}, {Model: "a", Version: "2", Share: share}}
		require.True(t, scored(canary, want), share)
		require.False(t, scored(canary, 1-want), share)
	}
}
