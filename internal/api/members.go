package api

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/behavior"
	"footfall/internal/api/merge"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// GetCluster implements the gRPC service.
func (s *Admin) GetCluster(ctx context.Context, r *footfallv1.GetClusterRequest) (*footfallv1.Cluster, error) {
	local := s.localCluster()
	if routing.IsForwarded(ctx) {
		return local, nil
	}
	shards := make(chan *footfallv1.ListShardsResponse, 1)
	go func() {
		list, _ := s.ListShards(ctx, &footfallv1.ListShardsRequest{}) // never fails
		shards <- list
	}()
	out := local
	if s.router != nil {
		responses := routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.Cluster, error) {
			return footfallv1.NewAdminServiceClient(conn).GetCluster(ctx, r)
		})
		responses[s.id.Name] = local
		out = merge.Clusters(responses, s.cluster.Members(), s.id.Name, s.cluster.Locate(clockShard).Owner)
	}
	list := <-shards
	out.Outages, out.Unsharded = list.GetOutages(), list.GetUnsharded()
	return out, nil
}

// localCluster describes the cluster with this node as its only member.
func (s *Admin) localCluster() *footfallv1.Cluster {
	statuses := s.host.Status()
	me := &footfallv1.Member{
		Name:         s.id.Name,
		State:        s.state(),
		Roles:        s.id.Roles,
		HttpAddress:  s.id.HTTPAddress,
		GrpcAddress:  s.id.GRPCAddress,
		Version:      s.id.Version,
		Started:      timestamppb.New(s.id.Started),
		Zone:         s.id.Zone,
		MemoryBudget: uint64(s.id.MemoryBudget),
	}
	if s.models != nil {
		me.Devices = s.models.Devices()
	}
	if s.router != nil { // other members report the shards that they own
		statuses = slices.DeleteFunc(statuses, func(st actors.Status) bool { return st.State != messages.ShardActive || st.LeaseExpired })
	}
	for _, st := range statuses {
		if st.State == messages.ShardActive {
			me.Shards++
		}
	}
	return &footfallv1.Cluster{
		Name:        s.id.Cluster,
		Members:     []*footfallv1.Member{me},
		Shards:      uint32(s.id.Shards),
		Timezone:    s.id.Timezone,
		Currency:    s.id.Currency,
		Clock:       s.host.Clock(),
		FoldVersion: behavior.FoldVersion,
		LastTick:    lastTick(statuses),
	}
}

// lastTick returns the last day that has ended in every shard. ISO dates sort as text.
func lastTick(statuses []actors.Status) string {
	if len(statuses) == 0 {
		return ""
	}
	ticks := make([]string, len(statuses))
	for i, st := range statuses {
		ticks[i] = st.LastTick
	}
	return slices.Min(ticks)
}

// DrainMembers implements the gRPC service.
func (s *Admin) DrainMembers(ctx context.Context, r *footfallv1.DrainMembersRequest) (*footfallv1.DrainMembersResponse, error) {
	if err := s.checkMemberNames(r.GetMembers()); err != nil {
		return nil, err
	}
	return &footfallv1.DrainMembersResponse{}, s.cluster.DrainMembers(ctx, r.GetMembers(), r.GetForce())
}

// AdmitMembers implements the gRPC service.
func (s *Admin) AdmitMembers(ctx context.Context, r *footfallv1.AdmitMembersRequest) (*footfallv1.AdmitMembersResponse, error) {
	if err := s.checkMemberNames(r.GetMembers()); err != nil {
		return nil, err
	}
	return &footfallv1.AdmitMembersResponse{}, s.cluster.AdmitMembers(ctx, r.GetMembers())
}

// checkMemberNames validates the members that a request drains or admits.
func (s *Admin) checkMemberNames(names []string) error {
	if s.router == nil {
		return status.Error(codes.FailedPrecondition, "this node is not part of a cluster, so no other node can take over its shards: stop it instead")
	}
	if len(names) == 0 {
		return &messages.FieldError{Field: "members", Reason: "must name at least one member"}
	}
	return nil
}
