package api

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"footfall/cluster"
	"footfall/internal/api/merge"
	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

// ListModels implements the gRPC service.
func (s *Admin) ListModels(ctx context.Context, r *footfallv1.ListModelsRequest) (*footfallv1.ListModelsResponse, error) {
	local := &footfallv1.ListModelsResponse{}
	if s.models != nil {
		local.Models = s.models.List()
	}
	switch {
	case s.router == nil:
		return &footfallv1.ListModelsResponse{Models: merge.Models([]merge.NodeModels{{Node: s.id.Name, Models: local.GetModels()}}, false)}, nil
	case routing.IsForwarded(ctx):
		return local, nil
	}
	responses := routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListModelsResponse, error) {
		return footfallv1.NewAdminServiceClient(conn).ListModels(ctx, r)
	})
	responses[s.id.Name] = local
	out := &footfallv1.ListModelsResponse{}
	var reports []merge.NodeModels
	for _, m := range s.cluster.Members() {
		switch r := responses[m.Name]; {
		case m.Roles&cluster.RoleInference == 0: // it reports models of other members
		case r != nil:
			reports = append(reports, merge.NodeModels{Node: m.Name, Models: r.GetModels()})
		default:
			out.Missing = append(out.Missing, m.Name)
		}
	}
	slices.Sort(out.Missing)
	out.Models = merge.Models(reports, true)
	return out, nil
}
