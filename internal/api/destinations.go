package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/api/feed"
	"footfall/internal/api/merge"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Delivery sends the transitions of this node's shards to destinations. *delivery.Service
// implements it.
type Delivery interface {
	feed.Reader
	// Shards returns the shards that the other methods cover.
	Shards() []uint32
	Destinations() []*footfallv1.Destination
	Test(ctx context.Context, name string) (*footfallv1.TestDestinationResponse, error)
	// Permit waits until the limits of a destination allow a call, which must end when permitted
	// does. release takes the delay that the receiver has requested.
	Permit(ctx context.Context, name string) (permitted context.Context, release func(time.Duration), err error)
	Pause(ctx context.Context, name string) error
	Resume(ctx context.Context, name string) error
	Replay(ctx context.Context, name string, since time.Time) error
	Failed(ctx context.Context, name string, limit int) (calls []*footfallv1.FailedCall, more bool, err error)
	Retry(name string, ids []string) (uint64, error)
}

const (
	// defaultFailedCalls and maxFailedCalls bound a list of failed calls.
	defaultFailedCalls = 100
	maxFailedCalls     = 10_000
)

// ListDestinations implements the gRPC service.
func (s *Audiences) ListDestinations(ctx context.Context, r *footfallv1.ListDestinationsRequest) (*footfallv1.ListDestinationsResponse, error) {
	out := &footfallv1.ListDestinationsResponse{Destinations: s.delivery.Destinations()}
	missing := s.unownedShards()
	for _, d := range out.GetDestinations() {
		d.Missing = slices.Clone(missing)
		for _, name := range d.GetAudiences() {
			if s.definitions.List() != nil && s.definitions.Get(name) == nil {
				d.LastErrorTime = nil
				d.LastError = fmt.Sprintf("there is no audience %s: correct its name in destinations, or save it", name)
			}
		}
	}
	for _, part := range routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListDestinationsResponse, error) {
		return footfallv1.NewAudienceServiceClient(conn).ListDestinations(ctx, r)
	}) {
		for _, d := range out.GetDestinations() {
			i := slices.IndexFunc(part.GetDestinations(), func(o *footfallv1.Destination) bool { return o.GetName() == d.GetName() })
			if i >= 0 {
				addDestination(d, part.GetDestinations()[i])
			}
		}
	}
	return out, nil
}

// addDestination adds another node's state of a destination to d.
func addDestination(d, other *footfallv1.Destination) {
	d.Waiting += other.GetWaiting()
	d.OldestSeconds = max(d.GetOldestSeconds(), other.GetOldestSeconds())
	d.Delivered += other.GetDelivered()
	d.Failed += other.GetFailed()
	d.Lost += other.GetLost()
	for reason, n := range other.GetSuppressed() {
		d.Suppressed[reason] += n
	}
	d.Missing = merge.Missing(d.GetMissing(), other.GetMissing())
	if d.GetState() == "running" || d.GetState() == "throttled" && other.GetState() == "failing" {
		d.State = other.GetState()
	}
	if at := d.GetLastErrorTime(); d.GetLastError() == "" || at != nil && other.GetLastErrorTime().AsTime().After(at.AsTime()) {
		d.LastError, d.LastErrorTime = other.GetLastError(), other.GetLastErrorTime()
	}
}

// unownedShards returns the shards that this node does not own.
func (s *Audiences) unownedShards() (missing []uint32) {
	here := s.delivery.Shards()
	for shard := range uint32(s.id.Shards) {
		if _, ok := slices.BinarySearch(here, shard); !ok {
			missing = append(missing, shard)
		}
	}
	return missing
}

// destination returns the named destination, or NotFound if none is configured.
func (s *Audiences) destination(ctx context.Context, name string) (*footfallv1.Destination, error) {
	list, err := s.ListDestinations(ctx, &footfallv1.ListDestinationsRequest{})
	if err != nil {
		return nil, err
	}
	for _, d := range list.GetDestinations() {
		if d.GetName() == name {
			return d, nil
		}
	}
	return nil, s.checkDestination(name)
}

func (s *Audiences) checkDestination(name string) error {
	if slices.ContainsFunc(s.delivery.Destinations(), func(d *footfallv1.Destination) bool { return d.GetName() == name }) {
		return nil
	}
	return status.Error(codes.NotFound, fmt.Sprintf("the configuration of %s has no destination %q: footfall destinations lists them", s.id.Name, abbreviate(name)))
}

// TestDestination implements the gRPC service.
func (s *Audiences) TestDestination(ctx context.Context, r *footfallv1.TestDestinationRequest) (*footfallv1.TestDestinationResponse, error) {
	if err := s.checkDestination(r.GetName()); err != nil {
		return nil, err
	}
	return s.delivery.Test(routing.NewCall(ctx), r.GetName())
}

// profile returns a customer for the fields of a destination; nil for an unknown ID.
func (s *Customers) profile(ctx context.Context, id string) (*footfallv1.Customer, error) {
	c, err := s.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id})
	if statusOf(err).Code() == codes.NotFound {
		err = nil
	}
	return c, err
}

// PauseDestination implements the gRPC service.
func (s *Audiences) PauseDestination(ctx context.Context, r *footfallv1.PauseDestinationRequest) (*footfallv1.Destination, error) {
	return s.changeDestination(ctx, r.GetName(), func() error { return s.delivery.Pause(ctx, r.GetName()) })
}

// ResumeDestination implements the gRPC service.
func (s *Audiences) ResumeDestination(ctx context.Context, r *footfallv1.ResumeDestinationRequest) (*footfallv1.Destination, error) {
	return s.changeDestination(ctx, r.GetName(), func() error { return s.delivery.Resume(ctx, r.GetName()) })
}

// ReplayDestination implements the gRPC service.
func (s *Audiences) ReplayDestination(ctx context.Context, r *footfallv1.ReplayDestinationRequest) (*footfallv1.Destination, error) {
	switch since := r.GetSince(); {
	case since == nil:
		return nil, &messages.FieldError{Field: "since", Reason: `is required, such as "2026-03-12T08:00:00Z"`}
	case since.AsTime().After(s.now()):
		return nil, &messages.FieldError{Field: "since", Reason: "must not be in the future"}
	}
	return s.changeDestination(ctx, r.GetName(), func() error { return s.delivery.Replay(ctx, r.GetName(), r.GetSince().AsTime()) })
}

func (s *Audiences) changeDestination(ctx context.Context, name string, change func() error) (*footfallv1.Destination, error) {
	if err := s.checkDestination(name); err != nil {
		return nil, err
	}
	if err := change(); err != nil {
		return nil, err
	}
	return s.destination(ctx, name)
}

// ListFailedCalls implements the gRPC service.
func (s *Audiences) ListFailedCalls(ctx context.Context, r *footfallv1.ListFailedCallsRequest) (*footfallv1.ListFailedCallsResponse, error) {
	if err := s.checkDestination(r.GetName()); err != nil {
		return nil, err
	}
	limit := int(cmp.Or(r.GetLimit(), defaultFailedCalls))
	if limit > maxFailedCalls {
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d, not %d", maxFailedCalls, limit)}
	}
	calls, more, err := s.delivery.Failed(ctx, r.GetName(), limit)
	if err != nil {
		return nil, err
	}
	out := &footfallv1.ListFailedCallsResponse{Calls: calls, More: more, Missing: s.unownedShards()}
	if !s.router.ShouldFanOut(ctx) {
		return out, nil
	}
	for _, part := range routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListFailedCallsResponse, error) {
		return footfallv1.NewAudienceServiceClient(conn).ListFailedCalls(ctx, r)
	}) {
		out.Calls, out.More = append(out.Calls, part.GetCalls()...), out.GetMore() || part.GetMore()
		out.Missing = merge.Missing(out.GetMissing(), part.GetMissing())
	}
	slices.SortStableFunc(out.Calls, func(a, b *footfallv1.FailedCall) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	if len(out.GetCalls()) > limit {
		out.Calls, out.More = out.GetCalls()[:limit], true
	}
	return out, nil
}

// RetryFailedCalls implements the gRPC service.
func (s *Audiences) RetryFailedCalls(ctx context.Context, r *footfallv1.RetryFailedCallsRequest) (*footfallv1.RetryFailedCallsResponse, error) {
	if err := s.checkDestination(r.GetName()); err != nil {
		return nil, err
	}
	retried, err := s.delivery.Retry(r.GetName(), r.GetIds())
	if err != nil {
		return nil, err
	}
	out := &footfallv1.RetryFailedCallsResponse{Retried: retried, Missing: s.unownedShards()}
	for _, part := range routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.RetryFailedCallsResponse, error) {
		return footfallv1.NewAudienceServiceClient(conn).RetryFailedCalls(ctx, r)
	}) {
		out.Retried += part.GetRetried()
		out.Missing = merge.Missing(out.GetMissing(), part.GetMissing())
	}
	return out, nil
}
