package api

import (
	"context"

	"google.golang.org/grpc"

	"footfall/actors/audiences/expression"
	"footfall/internal/api/lists"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// ConvertRule implements the gRPC service.
func (s *Audiences) ConvertRule(_ context.Context, r *footfallv1.ConvertRuleRequest) (*footfallv1.ConvertRuleResponse, error) {
	if r.GetTree() == nil {
		tree, err := expression.ParseTree(r.GetText())
		if err != nil {
			return nil, &messages.FieldError{Field: "text", Reason: err.Error()}
		}
		return &footfallv1.ConvertRuleResponse{Text: r.GetText(), Tree: tree}, nil
	}
	if r.GetText() != "" {
		return nil, &messages.FieldError{Field: "text", Reason: "must be empty if there is a tree; send one form of the rule"}
	}
	text, err := expression.FormatTree(r.GetTree())
	if err != nil {
		return nil, &messages.FieldError{Field: "tree", Reason: err.Error()}
	}
	return &footfallv1.ConvertRuleResponse{Text: text, Tree: r.GetTree()}, nil
}

// ListNames implements the gRPC service.
func (s *Audiences) ListNames(ctx context.Context, r *footfallv1.ListNamesRequest) (*footfallv1.ListNamesResponse, error) {
	peers := make(chan map[string]*footfallv1.ListNamesResponse, 1)
	go func() {
		peers <- routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListNamesResponse, error) {
			return footfallv1.NewAudienceServiceClient(conn).ListNames(ctx, r)
		})
	}()
	var local []int
	owners := map[routing.Target]bool{} // of the other shards
	for shard := range s.id.Shards {
		if owner := s.router.Owner(shard); owner.Local {
			local = append(local, shard)
		} else {
			owners[owner] = true
		}
	}
	var sample lists.NameSample
	sample.ReadShards(ctx, local, s.customers.host.Select)
	if routing.IsForwarded(ctx) {
		return sample.Response(), nil
	}
	sample.ReadCatalogue(s.customers.host.Catalogue())
	responses := <-peers
	for _, response := range responses {
		sample.Merge(response)
	}
	out := sample.Response()
	out.Partial = out.GetPartial() || len(responses) < len(owners)
	return out, nil
}
