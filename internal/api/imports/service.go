// Package imports serves ImportService: it keeps the list of imports, scans the orders in the shards'
// state so that an import can be compared with them, and undoes imports.
package imports

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/actors"
	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/behavior"
	"footfall/internal/api/access"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// Host reads and changes the customers of this node's shards. *actors.Host implements it.
type Host interface {
	Select(ctx context.Context, shard int, sel *listing.Request) (*listing.Page, error)
	AskWithOrders(ctx context.Context, customerID string) (*actors.Answer, error)
	Append(ctx context.Context, shard int, events []*footfallv1.Event) error
	WaitShardIdle(ctx context.Context, shard int, scored bool) error
}

// Store keeps one document per import.
type Store interface {
	store.DocumentStore
	store.LargeDocumentStore
}

// Admin is the part of AdminService that the service calls.
type Admin interface {
	WaitIdle(context.Context, *footfallv1.WaitIdleRequest) (*footfallv1.WaitIdleResponse, error)
	FlushWarehouse(context.Context, *footfallv1.FlushWarehouseRequest) (*footfallv1.FlushWarehouseResponse, error)
}

// Service implements ImportService. Router is nil for a single node; the other fields are required.
type Service struct {
	footfallv1.UnimplementedImportServiceServer

	Host   Host
	Store  Store
	Admin  Admin
	Router *routing.Router
	Shards int
	Now    func() time.Time
}

const (
	// stepTimeout bounds the wait for relays and the work on one shard, unless the call has a deadline.
	stepTimeout = 5 * time.Minute
	// relayHops is the longest usual chain of relays: a merge of two customers takes an identify event
	// from an alias to its record, a request, its answer, and the history.
	relayHops = 4
	// maxWalkPages is the maximum number of a customer's pages that are read during a walk, which may
	// block the shard.
	maxWalkPages = 16
)

func withStepTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, stepTimeout)
}

func refuseWriteKey(ctx context.Context) error {
	if access.Public(ctx) {
		return status.Error(codes.PermissionDenied, "a write key has no access to imports: use a token without origins")
	}
	return nil
}

func (s *Service) checkShard(shard uint32) error {
	if int(shard) >= s.Shards {
		return &messages.FieldError{Field: "shard", Reason: fmt.Sprintf("must be from 0 to %d, not %d", s.Shards-1, shard)}
	}
	return nil
}

// waitForRelays waits until the relays of all accepted events are in the logs of their last shards.
// Each wait for all shards advances them by one hop. The node that forwards a call has done that.
func (s *Service) waitForRelays(ctx context.Context) error {
	if routing.IsForwarded(ctx) {
		return nil
	}
	ctx, cancel := withStepTimeout(ctx)
	defer cancel()
	for range relayHops {
		if _, err := s.Admin.WaitIdle(ctx, &footfallv1.WaitIdleRequest{}); err != nil {
			return err
		}
	}
	return nil
}

// eachCustomer waits until a shard of this node has folded its log. Then it calls visit with each
// customer, guest and shared ID whose record is wanted, resident or not. at is the customer's current
// time. visit may block the shard, and must not keep its arguments.
func (s *Service) eachCustomer(ctx context.Context, shard int, want func(behavior.Record) bool, visit func(id string, h behavior.History, at int64)) error {
	if err := s.Host.WaitShardIdle(ctx, shard, false); err != nil {
		return err
	}
	long := map[string]int64{} // the customers with many pages, and their times
	_, err := s.Host.Select(ctx, shard, &listing.Request{Guests: true, Limit: 1, Each: func(c *expression.Source) {
		switch {
		case !want(c.Record):
		case hasManyPages(c.Record):
			long[strings.Clone(c.ID)] = c.At
		default:
			visit(c.ID, c.History, c.At)
		}
	}})
	if err != nil {
		return err
	}
	for id, at := range long {
		a, err := s.Host.AskWithOrders(ctx, id)
		if _, erased := errors.AsType[*actors.NotFoundError](err); erased {
			continue
		}
		if err != nil {
			return err
		}
		if a.Redirect == "" {
			visit(id, a.History(), at)
		}
	}
	return nil
}

func hasManyPages(r behavior.Record) bool {
	n := 0
	for range r.OrderPages {
		if n++; n > maxWalkPages {
			return true
		}
	}
	return false
}
