package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/audiences/registry"
	"footfall/internal/api/feed"
	"footfall/internal/api/merge"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Definitions stores the definitions of the audiences. *registry.Registry implements it.
type Definitions interface {
	// List returns all definitions in order of name, or nil until the node has read them.
	List() []*footfallv1.Audience
	Get(name string) *footfallv1.Audience
	// Save and Delete change an audience on all nodes. If generation is set and does not match,
	// Save fails with *messages.GenerationError.
	Save(ctx context.Context, a *footfallv1.Audience, generation *uint64) (*footfallv1.Audience, error)
	Delete(ctx context.Context, name string) error
}

// Audiences serves the audiences, their members, and the destinations of transitions. Any node
// answers for the whole cluster.
type Audiences struct {
	footfallv1.UnimplementedAudienceServiceServer
	host   AudienceHost
	id     Identity
	router *routing.Router // nil for a single node
	now    func() time.Time

	definitions Definitions
	customers   *Customers
	campaigns   CampaignRunner

	delivery Delivery
	feeds    *feed.Service
}

// ListAudiences implements the gRPC service.
func (s *Audiences) ListAudiences(ctx context.Context, r *footfallv1.ListAudiencesRequest) (*footfallv1.ListAudiencesResponse, error) {
	if !s.router.ShouldFanOut(ctx) {
		return s.localAudiences()
	}
	var (
		out      *footfallv1.ListAudiencesResponse
		err      error
		attempts int
	)
	// If the call ends before the shard has settled, the last count is the best one there is.
	_ = routing.Retry(ctx, func() (done bool) {
		var local *footfallv1.ListAudiencesResponse
		if local, err = s.localAudiences(); err != nil {
			return true
		}
		responses := routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListAudiencesResponse, error) {
			return footfallv1.NewAudienceServiceClient(conn).ListAudiences(ctx, r)
		})
		responses[s.id.Name] = local
		var twice bool
		out, twice = merge.Audiences(responses, s.id.Name, s.id.Shards)
		attempts++
		return !twice || attempts == maxCountAttempts
	})
	return out, err
}

// maxCountAttempts bounds the recounts of audience members when two nodes have counted the same
// moving shard.
const maxCountAttempts = 16

// localAudiences counts the members in this node's shards, and lists all other shards as missing.
func (s *Audiences) localAudiences() (*footfallv1.ListAudiencesResponse, error) {
	out := &footfallv1.ListAudiencesResponse{}
	definitions := s.definitions.List()
	if definitions == nil {
		return nil, status.Error(codes.Unavailable, "the node has not read the audiences yet; its log says why")
	}
	for _, a := range definitions {
		a = proto.CloneOf(a)
		a.Title, a.Description = s.describe(a.GetTitle()), s.describe(a.GetDescription())
		out.Audiences = append(out.Audiences, a)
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

// describe fills in the shop's numbers in a title or description.
func (s *Audiences) describe(text string) string {
	return audiences.Describe(text, &s.customers.host.Shop().Shop, s.id.Currency)
}

// keepPlaceholders returns the stored text if a client sends it back as describe has filled it in,
// so that it goes on following the shop. Otherwise it returns the sent text.
func (s *Audiences) keepPlaceholders(sent, stored string) string {
	if sent == s.describe(stored) {
		return stored
	}
	return sent
}

// GetAudience implements the gRPC service.
func (s *Audiences) GetAudience(ctx context.Context, r *footfallv1.GetAudienceRequest) (*footfallv1.Audience, error) {
	list, err := s.ListAudiences(routing.NewCall(ctx), &footfallv1.ListAudiencesRequest{})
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
	return status.Errorf(codes.NotFound, "there is no audience %q", abbreviate(name))
}

// SaveAudience implements the gRPC service.
func (s *Audiences) SaveAudience(ctx context.Context, r *footfallv1.SaveAudienceRequest) (*footfallv1.Audience, error) {
	var compiled []*expression.Expression
	for _, rule := range []struct{ field, text string }{{"where", r.GetWhere()}, {"stay", r.GetStay()}} {
		if rule.text == "" {
			continue
		}
		e, err := s.customers.compile(ctx, rule.field, rule.text, expression.Condition)
		if err != nil {
			return nil, err
		}
		compiled = append(compiled, e)
	}
	if _, err := s.customers.compileSelection(ctx, &footfallv1.ListCustomersRequest{Order: r.GetOrder()}); err != nil {
		return nil, err
	}
	stored := s.definitions.Get(r.GetName())
	title, description := s.keepPlaceholders(r.GetTitle(), stored.GetTitle()), s.keepPlaceholders(r.GetDescription(), stored.GetDescription())
	saved, err := s.definitions.Save(ctx, &footfallv1.Audience{
		Name: r.GetName(), Title: title, Description: description, Where: r.GetWhere(), Stay: r.GetStay(), Reentry: r.GetReentry(), Order: r.GetOrder(),
	}, r.Generation)
	if other, ok := errors.AsType[*messages.GenerationError](err); ok {
		return nil, status.Errorf(codes.Aborted, "audience %s has changed: it has generation %d, not %d; load it again", abbreviate(r.GetName()), other.Have, other.Want)
	}
	if err != nil {
		return nil, err
	}
	out, err := s.GetAudience(ctx, &footfallv1.GetAudienceRequest{Name: saved.GetName()})
	if err == nil {
		out.Warnings = s.customers.names.Warnings(ctx, compiled...)
	}
	return out, err
}

// DeleteAudience implements the gRPC service.
func (s *Audiences) DeleteAudience(ctx context.Context, r *footfallv1.DeleteAudienceRequest) (*footfallv1.DeleteAudienceResponse, error) {
	if s.definitions.Get(r.GetName()) == nil {
		return nil, noAudience(r.GetName())
	}
	if err := s.campaigns.Sync(ctx); err != nil {
		return nil, err
	}
	if running := s.campaigns.Using(r.GetName()); len(running) > 0 {
		return nil, &messages.FieldError{Field: "name", Reason: fmt.Sprintf("%s is used by running campaigns; first stop %s", r.GetName(), strings.Join(running, ", "))}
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
	found, err := s.customers.ListCustomers(ctx, &footfallv1.ListCustomersRequest{Where: r.GetWhere(), Limit: limit, Count: true, Guests: true})
	if err != nil {
		return nil, err
	}
	return &footfallv1.TestAudienceResponse{
		Customers: found.GetTotal(), Total: found.GetPopulation(), Examples: found.GetCustomers(), Precision: registry.Precision(rule.Daily()),
		Missing: found.GetMissing(), Warnings: found.GetWarnings(),
	}, nil
}

// ListAudienceCustomers implements the gRPC service.
func (s *Audiences) ListAudienceCustomers(ctx context.Context, r *footfallv1.ListAudienceCustomersRequest) (*footfallv1.ListCustomersResponse, error) {
	a := s.definitions.Get(r.GetName())
	if a == nil {
		return nil, noAudience(r.GetName())
	}
	return s.customers.ListCustomers(ctx, &footfallv1.ListCustomersRequest{Audience: r.GetName(), Order: cmp.Or(r.GetOrder(), a.GetOrder()), Limit: r.GetLimit(), Page: r.GetPage()})
}
