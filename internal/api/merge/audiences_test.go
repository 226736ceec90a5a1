package merge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// TestSizesOfSeveralNodes adds up the responses of nodes.
func TestSizesOfSeveralNodes(t *testing.T) {
	response := func(rule string, customers uint64, evaluating, missing []uint32) *footfallv1.ListAudiencesResponse {
		return &footfallv1.ListAudiencesResponse{Missing: missing, Audiences: []*footfallv1.Audience{{Name: "x", Where: rule, Customers: customers, Evaluating: evaluating}}}
	}
	out, twice := Audiences(map[string]*footfallv1.ListAudiencesResponse{
		"a": response("new", 5, []uint32{1}, []uint32{2, 3}),
		"b": response("old", 7, nil, []uint32{0, 1, 3}),
	}, "a", 4)
	require.False(t, twice)
	require.EqualValues(t, 12, out.GetAudiences()[0].GetCustomers())
	require.Equal(t, []uint32{1, 2}, out.GetAudiences()[0].GetEvaluating(), "node b does not have the new rule yet")
	require.Equal(t, []uint32{3}, out.GetMissing())
	_, twice = Audiences(map[string]*footfallv1.ListAudiencesResponse{
		"a": response("x", 5, nil, []uint32{2, 3}), "b": response("x", 7, nil, []uint32{0}),
	}, "a", 4)
	require.True(t, twice, "both nodes have counted shard 1")
}
