package api

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"footfall/cluster"
	"footfall/messages/footfallv1"
)

// modelOf reads a model from JSON.
func modelOf(t *testing.T, text string) *footfallv1.Model {
	t.Helper()
	m := new(footfallv1.Model)
	require.NoError(t, protojson.Unmarshal([]byte(text), m))
	return m
}

// threeMembers is a cluster of a member without devices, one that responds, and one that does not.
type threeMembers struct{ *newerNode }

func (threeMembers) Members() []cluster.Member {
	return []cluster.Member{
		{Name: "n1", GRPC: "n1:8081", Roles: cluster.RoleShards},
		{Name: "n2", GRPC: "n2:8081", Roles: cluster.RoleInference},
		{Name: "n3", Roles: cluster.RoleInference | cluster.RoleShards},
	}
}

func (c threeMembers) Conn(string) (grpc.ClientConnInterface, error) { return c.newerNode, nil }

// A node without models lists the other nodes' models and names members that do not respond. A
// forwarded call returns only the node's own models.
func TestListModelsInCluster(t *testing.T) {
	c := threeMembers{&newerNode{answers: map[string]proto.Message{
		footfallv1.AdminService_ListModels_FullMethodName: &footfallv1.ListModelsResponse{Models: []*footfallv1.Model{
			modelOf(t, `{"name":"m","versions":[{"version":"1","state":"serving","traffic":1,"device":"CPU:0"}]}`),
		}},
	}, asked: map[string][]byte{}}}
	s := serve(t, &scripted{}, func(o *Options) { o.Cluster, o.Identity.Name = c, "n1" })
	list, err := s.ListModels(t.Context(), &footfallv1.ListModelsRequest{})
	require.NoError(t, err)
	require.Equal(t, []string{"n3"}, list.GetMissing())
	require.Equal(t, "n2/CPU:0", list.GetModels()[0].GetVersions()[0].GetDevice())
	list, err = s.ListModels(metadata.AppendToOutgoingContext(t.Context(), cluster.ForwardedKey, "n2"), &footfallv1.ListModelsRequest{})
	require.NoError(t, err)
	require.Empty(t, list.GetModels())
	require.Empty(t, list.GetMissing())
}
