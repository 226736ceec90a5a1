package comparison

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

func TestOnlyClearDifferencesAreTraits(t *testing.T) {
	shard := &footfallv1.ProfileShardResponse{
		Members: &footfallv1.GroupProfile{Customers: 50, Traits: map[string]uint64{
			"brand\nmore": 30, "brand\nchance": 13, "attributes.name\nAnn": 2, "attributes.zip\n1": 50,
		}},
		Others: &footfallv1.GroupProfile{Customers: 1000, Traits: map[string]uint64{"brand\nmore": 200, "brand\nchance": 200, "store\nless": 500}},
	}
	var got [][]any
	for _, trait := range Compare([]*footfallv1.ProfileShardResponse{shard, nil, shard, {Skipped: []string{"attributes.zip"}}}).GetTraits() {
		got = append(got, []any{trait.GetKind(), trait.GetValue(), trait.GetMembers(), trait.GetOthers()})
	}
	require.Equal(t, [][]any{{"store", "less", 0.0, .5}, {"brand", "more", .6, .2}}, got)
}
