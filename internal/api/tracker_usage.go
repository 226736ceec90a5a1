package api

import (
	"context"

	"footfall/internal/trackers"
	"footfall/messages/footfallv1"
)

// Trackers counts the calls that trackers send. *usage.Service implements it.
type Trackers interface {
	// Count counts the calls of an accepted request. caller is the name of its key. Refused events
	// have their FieldError set.
	Count(caller string, calls []trackers.Call)
	// Refuse counts a request that was refused as a whole. from is the origin of the web page, or
	// the name of the program.
	Refuse(from, reason string)
	List(ctx context.Context) (*footfallv1.ListTrackersResponse, error)
}

// ListTrackers implements the gRPC service.
func (s *Admin) ListTrackers(ctx context.Context, _ *footfallv1.ListTrackersRequest) (*footfallv1.ListTrackersResponse, error) {
	return s.trackers.List(ctx)
}
