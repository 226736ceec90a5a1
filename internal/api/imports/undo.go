package imports

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// maxRounds bounds how often retracts are sent until no customer has anything of the import.
	maxRounds = 3
	// appendEvents is the number of retracts in one write to the log.
	appendEvents = 1000
	// undoShards is the number of shards that UndoImport retracts concurrently.
	undoShards = 8
)

// RetractImport implements the gRPC service.
func (s *Service) RetractImport(ctx context.Context, r *footfallv1.RetractImportRequest) (*footfallv1.RetractImportResponse, error) {
	if err := cmp.Or(refuseWriteKey(ctx), s.checkShard(r.GetShard())); err != nil {
		return nil, err
	}
	probe := newRetract(r.GetId(), "probe", "probe", s.Now().UnixMilli())
	if f := (messages.Validator{Rules: messages.NoRules}).Validate(probe); f != nil {
		return nil, &messages.FieldError{Field: "id", Reason: f.Reason}
	}
	if !r.GetSkipRelays() {
		if err := s.waitForRelays(ctx); err != nil {
			return nil, err
		}
	}
	ctx, cancel := withStepTimeout(ctx)
	defer cancel()
	return routing.Route(ctx, s.Router, int(r.GetShard()),
		func(ctx context.Context) (*footfallv1.RetractImportResponse, error) {
			return s.retractShard(ctx, int(r.GetShard()), r.GetId())
		},
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.RetractImportResponse, error) {
			return footfallv1.NewImportServiceClient(owner).RetractImport(ctx, r)
		})
}

func newRetract(importID, eventID, customer string, at int64) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: eventID, CustomerId: customer, Time: timestamppb.New(time.UnixMilli(at)),
		Kind: &footfallv1.Event_Retract{Retract: &footfallv1.Retract{ImportId: importID}},
	}
}

// retractShard retracts an import in a shard of this node. It succeeds only after a walk that finds
// nothing of the import.
func (s *Service) retractShard(ctx context.Context, shard int, importID string) (*footfallv1.RetractImportResponse, error) {
	key, out := behavior.ImportKey(importID), &footfallv1.RetractImportResponse{}
	for round := 0; ; round++ {
		eventID := "undo-" + rand.Text()
		var events []*footfallv1.Event
		err := s.eachCustomer(ctx, shard, behavior.Record.Exists, func(id string, h behavior.History, at int64) {
			if h.HasImport(key) { // this time is neither early under a driven clock, nor before an erasure
				events = append(events, newRetract(importID, eventID, strings.Clone(id), max(at, h.Record.LastEvent())))
			}
		})
		switch {
		case err != nil:
			return nil, err
		case len(events) == 0:
			return out, nil
		case round == maxRounds:
			return nil, notUndoneError(importID)
		}
		for batch := range slices.Chunk(events, appendEvents) {
			if err := s.Host.Append(ctx, shard, batch); err != nil {
				return nil, err
			}
		}
		out.Customers += uint64(len(events))
	}
}

func notUndoneError(id string) error {
	return status.Errorf(codes.Aborted, "customers still have events of import %s: stop the import if it is running, "+
		"look for refused retracts with 'footfall deadletters', and undo it again", id)
}

// UndoImport implements the gRPC service.
func (s *Service) UndoImport(ctx context.Context, r *footfallv1.UndoImportRequest) (*footfallv1.UndoImportResponse, error) {
	if err := refuseWriteKey(ctx); err != nil {
		return nil, err
	}
	setState := func(state footfallv1.ImportState) (*footfallv1.ImportInfo, error) {
		return s.changeImport(ctx, r.GetId(), func(info *footfallv1.ImportInfo) (*footfallv1.ImportInfo, error) {
			if info == nil {
				return nil, status.Errorf(codes.NotFound, "there is no import %q: 'footfall imports' lists them", messages.TruncateText(r.GetId(), messages.MaxID))
			}
			if state == footfallv1.ImportState_IMPORT_STATE_UNDONE && info.GetState() < footfallv1.ImportState_IMPORT_STATE_UNDOING {
				return nil, notUndoneError(r.GetId())
			}
			info.State = state
			return info, nil
		})
	}
	if _, err := setState(footfallv1.ImportState_IMPORT_STATE_UNDOING); err != nil {
		return nil, err
	}
	out := &footfallv1.UndoImportResponse{}
	// A merge may take a customer to a shard that is done, so the last round must find nobody.
	for round := 0; ; round++ {
		customers, err := s.retractAll(ctx, r.GetId())
		if err != nil {
			return nil, err
		}
		if out.Customers += customers; customers == 0 {
			break
		}
		if round == maxRounds {
			return nil, notUndoneError(r.GetId())
		}
	}
	flushCtx, cancel := withStepTimeout(ctx)
	defer cancel()
	_, err := s.Admin.FlushWarehouse(flushCtx, &footfallv1.FlushWarehouseRequest{})
	if err == nil {
		out.Import, err = setState(footfallv1.ImportState_IMPORT_STATE_UNDONE)
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// retractAll retracts an import in all shards, and returns the number of its customers.
func (s *Service) retractAll(ctx context.Context, id string) (uint64, error) {
	if err := s.waitForRelays(ctx); err != nil {
		return 0, err
	}
	var customers atomic.Uint64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(undoShards)
	for shard := range uint32(s.Shards) {
		group.Go(func() error {
			response, err := s.RetractImport(ctx, &footfallv1.RetractImportRequest{Id: id, Shard: shard, SkipRelays: true})
			customers.Add(response.GetCustomers())
			return err
		})
	}
	err := group.Wait()
	return customers.Load(), err
}
