package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/cluster"
	"footfall/messages/footfallv1"
)

// lostShard is a cluster whose other node owns every shard but one, which has no owner.
type lostShard struct{ threeMembers }

func (c lostShard) Locate(shard int) cluster.Location {
	if shard == 0 {
		return cluster.Location{}
	}
	return c.threeMembers.Locate(shard)
}

// The names are partial if the owner of a shard does not answer. Members without shards do not matter.
func TestListNamesInCluster(t *testing.T) {
	const method = footfallv1.AudienceService_ListNames_FullMethodName
	peer := &newerNode{asked: map[string][]byte{}, answers: map[string]proto.Message{
		method: &footfallv1.ListNamesResponse{Kinds: map[string]*footfallv1.NameList{"store": {Names: []string{"Harbour"}}}},
	}}
	list := func(change func(*Options)) *footfallv1.ListNamesResponse {
		names, err := footfallv1.NewAudienceServiceClient(serve(t, &scripted{}, change).conn).ListNames(t.Context(), &footfallv1.ListNamesRequest{})
		require.NoError(t, err)
		return names
	}
	whole := func(o *Options) { o.Cluster, o.Identity.Name = threeMembers{peer}, "n1" }
	names := list(whole)
	require.Equal(t, []string{"Harbour"}, names.GetKinds()["store"].GetNames())
	require.False(t, names.GetPartial())
	require.True(t, list(func(o *Options) { o.Cluster, o.Identity.Name = lostShard{threeMembers{peer}}, "n1" }).GetPartial())
	clear(peer.answers)
	require.True(t, list(whole).GetPartial())
}

func TestComparisonHasTheTimeOfAScan(t *testing.T) {
	i := &interceptor{queryTimeout: time.Second}
	require.Equal(t, i.timeout("ListCustomers"), i.timeout("CompareAudience"))
}
