package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"footfall/actors/audiences/expression"
	"footfall/actors/audiences/registry"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Definitions has the definitions of the audiences. *registry.Registry implements it.
type Definitions interface {
	// List returns all definitions, in order of name; nil as long as the node has not read them. Get returns nil if there is none.
	List() []*footfallv1.Audience
	Get(name string) *footfallv1.Audience
	// Save and Delete change an audience on all nodes. With a generation, Save fails with *messages.GenerationError if the audience has another one.
	Save(ctx context.Context, a *footfallv1.Audience, generation *uint64) (*footfallv1.Audience, error)
	Delete(ctx context.Context, name string) error
}

// Audiences serves the audiences, their members, and the destinations of transitions. Any node answers for the whole cluster.
type Audiences struct {
	footfallv1.UnimplementedAudienceServiceServer
	host  Host
	id    Identity
	nodes *router // nil for a single node
	now   func() time.Time

	definitions Definitions
	customers   *Customers

	delivery Delivery
	// feeds limits the live feeds.
	feeds chan struct{}
}

// ListAudiences implements the gRPC service.
func (s *Audiences) ListAudiences(ctx context.Context, r *footfallv1.ListAudiencesRequest) (*footfallv1.ListAudiencesResponse, error) {
	local, err := s.localAudiences()
	if err != nil || s.nodes == nil || forwarded(ctx) {
		return local, err
	}
	for attempt := 1; ; attempt++ {
		responses := others(ctx, s.nodes, memberTimeout, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListAudiencesResponse, error) {
			return footfallv1.NewAudienceServiceClient(conn).ListAudiences(ctx, r)
		})
		responses[s.id.Name] = local
		out, twice := s.mergeAudiences(responses)
		if !twice || attempt == countAttempts || rest(ctx, joinPause) != nil {
			return out, nil
		}
		if local, err = s.localAudiences(); err != nil {
			return nil, err
		}
	}
}

// countAttempts bounds how often the members of audiences are counted again because a shard moved meanwhile, so that two nodes counted it.
const countAttempts = 5

// localAudiences counts the members in the shards that this node owns. The others are missing in the response.
func (s *Audiences) localAudiences() (*footfallv1.ListAudiencesResponse, error) {
	out := &footfallv1.ListAudiencesResponse{}
	definitions := s.definitions.List()
	if definitions == nil {
		return nil, status.Error(codes.Unavailable, "the node has not read the audiences yet; its log says why")
	}
	for _, a := range definitions {
		out.Audiences = append(out.Audiences, proto.CloneOf(a))
	}
	for shard := range s.id.Shards {
		sizes, evaluating, err := s.host.AudienceSizes(shard)
		if err != nil {
			out.Missing = append(out.Missing, uint32(shard))
			continue
		}
		for _, a := range out.GetAudiences() {
			a.Customers += sizes[a.GetName()]
			if evaluating {
				a.Evaluating = append(a.Evaluating, uint32(shard))
			}
		}
	}
	for _, a := range out.GetAudiences() {
		a.Missing = out.GetMissing()
	}
	return out, nil
}

// mergeAudiences adds up what the nodes have counted. It reports whether two nodes have counted the same shard. A node that does not have the
// definition of this node yet is still evaluating.
func (s *Audiences) mergeAudiences(responses map[string]*footfallv1.ListAudiencesResponse) (out *footfallv1.ListAudiencesResponse, twice bool) {
	out = &footfallv1.ListAudiencesResponse{}
	counted := make([]bool, s.id.Shards)
	for _, a := range responses[s.id.Name].GetAudiences() {
		a = proto.CloneOf(a)
		a.Customers, a.Evaluating = 0, nil
		out.Audiences = append(out.Audiences, a)
	}
	for _, r := range responses {
		byName := map[string]*footfallv1.Audience{}
		for _, a := range r.GetAudiences() {
			byName[a.GetName()] = a
		}
		var owned []uint32
		for shard := range uint32(s.id.Shards) {
			if !slices.Contains(r.GetMissing(), shard) {
				owned, twice, counted[shard] = append(owned, shard), twice || counted[shard], true
			}
		}
		for _, a := range out.GetAudiences() {
			part := byName[a.GetName()]
			if part.GetWhere() == a.GetWhere() && part.GetStay() == a.GetStay() && part.GetReentry() == a.GetReentry() {
				a.Evaluating = append(a.Evaluating, part.GetEvaluating()...)
			} else {
				a.Evaluating = append(a.Evaluating, owned...)
			}
			a.Customers += part.GetCustomers()
		}
	}
	for shard, has := range counted {
		if !has {
			out.Missing = append(out.Missing, uint32(shard))
		}
	}
	for _, a := range out.GetAudiences() {
		slices.Sort(a.Evaluating)
		a.Missing = out.GetMissing()
	}
	return out, twice
}

// GetAudience implements the gRPC service.
func (s *Audiences) GetAudience(ctx context.Context, r *footfallv1.GetAudienceRequest) (*footfallv1.Audience, error) {
	list, err := s.ListAudiences(newCall(ctx), &footfallv1.ListAudiencesRequest{})
	if err != nil {
		return nil, err
	}
	for _, a := range list.GetAudiences() {
		if a.GetName() == r.GetName() {
			return a, nil
		}
	}
	return nil, noAudience(r.GetName())
}

func noAudience(name string) error {
	return status.Errorf(codes.NotFound, "there is no audience %q", brief(name))
}

// SaveAudience implements the gRPC service.
func (s *Audiences) SaveAudience(ctx context.Context, r *footfallv1.SaveAudienceRequest) (*footfallv1.Audience, error) {
	for _, rule := range []struct{ field, text string }{{"where", r.GetWhere()}, {"stay", r.GetStay()}} {
		if rule.text == "" {
			continue
		}
		if _, err := s.customers.compile(ctx, rule.field, rule.text, expression.Condition); err != nil {
			return nil, err
		}
	}
	saved, err := s.definitions.Save(ctx, &footfallv1.Audience{
		Name: r.GetName(), Title: r.GetTitle(), Description: r.GetDescription(), Where: r.GetWhere(), Stay: r.GetStay(), Reentry: r.GetReentry(),
	}, r.Generation)
	if other, ok := errors.AsType[*messages.GenerationError](err); ok {
		return nil, status.Errorf(codes.Aborted, "audience %s has changed: it has generation %d, not %d; load it again", brief(r.GetName()), other.Have, other.Want)
	}
	if err != nil {
		return nil, err
	}
	return s.GetAudience(ctx, &footfallv1.GetAudienceRequest{Name: saved.GetName()})
}

// DeleteAudience implements the gRPC service.
func (s *Audiences) DeleteAudience(ctx context.Context, r *footfallv1.DeleteAudienceRequest) (*footfallv1.DeleteAudienceResponse, error) {
	if s.definitions.Get(r.GetName()) == nil {
		return nil, noAudience(r.GetName())
	}
	return &footfallv1.DeleteAudienceResponse{}, s.definitions.Delete(ctx, r.GetName())
}

const (
	defaultExamples = 10
	maxExamples     = 1000
)

// TestAudience implements the gRPC service.
func (s *Audiences) TestAudience(ctx context.Context, r *footfallv1.TestAudienceRequest) (*footfallv1.TestAudienceResponse, error) {
	limit := r.GetLimit()
	switch {
	case limit == 0:
		limit = defaultExamples
	case limit > maxExamples:
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d, not %d", maxExamples, limit)}
	case r.GetWhere() == "":
		return nil, &messages.FieldError{Field: "where", Reason: "must not be empty; true stands for all customers"}
	}
	rule, err := s.customers.compile(ctx, "where", r.GetWhere(), expression.Condition)
	if err != nil {
		return nil, err
	}
	found, err := s.customers.list(ctx, &footfallv1.ListCustomersRequest{Where: r.GetWhere(), Limit: limit, Count: true, Guests: true}, "")
	if err != nil {
		return nil, err
	}
	all, err := s.customers.list(ctx, &footfallv1.ListCustomersRequest{Limit: 1, Count: true, Guests: true}, "")
	if err != nil {
		return nil, err
	}
	return &footfallv1.TestAudienceResponse{
		Customers: found.GetTotal(), Total: all.GetTotal(), Examples: found.GetCustomers(), Precision: registry.Precision(rule.Daily()),
		Missing: found.GetMissing(),
	}, nil
}

// ListAudienceCustomers implements the gRPC service.
func (s *Audiences) ListAudienceCustomers(ctx context.Context, r *footfallv1.ListAudienceCustomersRequest) (*footfallv1.ListCustomersResponse, error) {
	if s.definitions.Get(r.GetName()) == nil {
		return nil, noAudience(r.GetName())
	}
	return s.customers.list(ctx, &footfallv1.ListCustomersRequest{Order: r.GetOrder(), Limit: r.GetLimit(), Page: r.GetPage(), Guests: true}, r.GetName())
}
