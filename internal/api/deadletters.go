package api

import (
	"context"
	"fmt"

	"footfall/internal/api/deadletters"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// defaultDeadLetters is the number of dead letters in a list without a limit.
const defaultDeadLetters = 100

// ListDeadLetters implements the gRPC service.
func (s *Admin) ListDeadLetters(ctx context.Context, r *footfallv1.ListDeadLettersRequest) (*footfallv1.ListDeadLettersResponse, error) {
	limit := int(r.GetLimit())
	switch {
	case limit == 0:
		limit = defaultDeadLetters
	case limit > deadletters.MaxPerCall:
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d", deadletters.MaxPerCall)}
	}
	letters, more, err := s.deadLetters.List(ctx, deadletters.Filter{Reason: r.GetReason(), CustomerID: r.GetCustomerId(), Source: r.GetSource()}, limit)
	if err != nil {
		return nil, err
	}
	return &footfallv1.ListDeadLettersResponse{Letters: letters, More: more}, nil
}

// GetDeadLetter implements the gRPC service.
func (s *Admin) GetDeadLetter(ctx context.Context, r *footfallv1.GetDeadLetterRequest) (*footfallv1.GetDeadLetterResponse, error) {
	l, err := s.deadLetters.Find(ctx, r.GetId())
	if err != nil {
		return nil, err
	}
	response := &footfallv1.GetDeadLetterResponse{Letter: l}
	if response.EventsJson, err = deadletters.EventsJSON(l); err != nil {
		response.Unreadable = err.Error()
	}
	return response, nil
}

// ReplayDeadLetters implements the gRPC service.
func (s *Admin) ReplayDeadLetters(ctx context.Context, r *footfallv1.ReplayDeadLettersRequest) (*footfallv1.ReplayDeadLettersResponse, error) {
	sel, err := deadletters.Select(r.GetIds(), r.GetAll(), deadletters.Filter{Reason: r.GetReason(), CustomerID: r.GetCustomerId(), Source: r.GetSource()})
	if err != nil {
		return nil, err
	}
	return s.deadLetters.Replay(ctx, sel)
}

// FixDeadLetter implements the gRPC service.
func (s *Admin) FixDeadLetter(ctx context.Context, r *footfallv1.FixDeadLetterRequest) (*footfallv1.FixDeadLetterResponse, error) {
	n := len(r.GetEvents())
	if n == 0 || n > messages.MaxEvents {
		return nil, &messages.FieldError{Field: "events", Reason: fmt.Sprintf("must hold 1 to %d events, not %d", messages.MaxEvents, n)}
	}
	if err := s.deadLetters.Fix(ctx, r.GetId(), r.GetEvents()); err != nil {
		return nil, err
	}
	return &footfallv1.FixDeadLetterResponse{Accepted: uint32(n)}, nil
}

// DropDeadLetters implements the gRPC service.
func (s *Admin) DropDeadLetters(ctx context.Context, r *footfallv1.DropDeadLettersRequest) (*footfallv1.DropDeadLettersResponse, error) {
	sel, err := deadletters.Select(r.GetIds(), r.GetAll(), deadletters.Filter{Reason: r.GetReason(), CustomerID: r.GetCustomerId(), Source: r.GetSource()})
	if err != nil {
		return nil, err
	}
	return s.deadLetters.Drop(ctx, sel)
}
