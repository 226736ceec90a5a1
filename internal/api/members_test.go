package api

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"footfall/cluster"
	"footfall/messages/footfallv1"
)

// drainable is a cluster whose member n2 answers, n3 has stopped and n4 is missing.
type drainable struct {
	newerNode
	n2      cluster.MemberState
	drained []string
	err     error
}

func (c *drainable) Members() []cluster.Member {
	return []cluster.Member{
		{Name: "n1", State: cluster.MemberActive, GRPC: "n1:8081"},
		{Name: "n2", State: c.n2, GRPC: "n2:8081"},
		{Name: "n3", State: cluster.MemberStopped},
		{Name: "n4", State: cluster.MemberMissing},
	}
}

func (c *drainable) DrainMembers(_ context.Context, names []string, _ bool) error {
	c.drained = names
	return c.err
}

func TestMemberStates(t *testing.T) {
	c := &drainable{newerNode: newerNode{answers: map[string]proto.Message{
		footfallv1.AdminService_GetCluster_FullMethodName: &footfallv1.Cluster{Members: []*footfallv1.Member{{Name: "n2", State: "active", Shards: 3}}},
	}, asked: map[string][]byte{}}}
	s := serve(t, &scripted{}, func(o *Options) { o.Cluster, o.Identity.Name = c, "n1" })
	for state, want := range map[cluster.MemberState]string{
		cluster.MemberActive: "active", cluster.MemberDrained: "drained", cluster.MemberMissing: "missing",
	} {
		c.n2 = state
		list, err := s.GetCluster(t.Context(), &footfallv1.GetClusterRequest{})
		require.NoError(t, err)
		var states []string
		for _, m := range list.GetMembers()[1:] {
			states = append(states, m.GetState())
		}
		require.Equal(t, []string{want, "stopped", "missing"}, states)
		require.EqualValues(t, 3, list.GetMembers()[1].GetShards())
	}
}

func TestDrainMembers(t *testing.T) {
	c := &drainable{}
	s := serve(t, &scripted{}, func(o *Options) { o.Cluster, o.Identity.Name = c, "n1" })
	for _, test := range []struct {
		err  error
		code codes.Code
	}{
		{nil, codes.OK},
		{&cluster.UnknownMemberError{Names: []string{"n9"}}, codes.NotFound},
		{&cluster.LastOwnerError{Names: []string{"n1"}}, codes.FailedPrecondition},
	} {
		c.err = test.err
		_, err := s.DrainMembers(t.Context(), &footfallv1.DrainMembersRequest{Members: []string{"n2", "n3"}})
		require.Equal(t, test.code, status.Code(err))
		require.Equal(t, []string{"n2", "n3"}, c.drained)
	}
	_, err := s.DrainMembers(t.Context(), &footfallv1.DrainMembersRequest{})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}
