package api

import (
	"context"
	"sync"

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
	shards := map[routing.Target][]int{}
	for shard := range s.id.Shards {
		owner := s.router.Owner(shard)
		shards[owner] = append(shards[owner], shard)
	}
	var (
		sample lists.NameSample
		wg     sync.WaitGroup
	)
	if !routing.IsForwarded(ctx) {
		for owner := range shards {
			if !owner.Local {
				wg.Go(func() { sample.Merge(s.peerNames(ctx, owner.Address, r)) })
			}
		}
		sample.ReadCatalogue(s.customers.host.Catalogue())
	}
	local, cancel := routing.WithShardTimeout(ctx)
	defer cancel()
	sample.ReadShards(local, shards[routing.Target{Local: true}], s.customers.host.Select)
	wg.Wait()
	return sample.Response(), nil
}

// peerNames returns the names of another node's shards. The response is partial if the node does
// not answer, or if address is empty because the shards have no owner.
func (s *Audiences) peerNames(ctx context.Context, address string, r *footfallv1.ListNamesRequest) *footfallv1.ListNamesResponse {
	missing := &footfallv1.ListNamesResponse{Partial: true}
	if address == "" {
		return missing
	}
	ctx, cancel := routing.WithShardTimeout(ctx)
	defer cancel()
	ctx, conn, err := s.router.Connect(ctx, address)
	if err != nil {
		return missing
	}
	names, err := footfallv1.NewAudienceServiceClient(conn).ListNames(ctx, r)
	if err != nil {
		return missing
	}
	return names
}
