package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"footfall/behavior"
	"footfall/internal/api/deadletters"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// maxDifferences bounds the differences that Verify describes for one shard.
const maxDifferences = 20

// clockShard is the shard whose owner sets the clock mode of the cluster and ends its days.
const clockShard = 0

// Admin serves the calls for operators: members, shards, models, the clock, verification, dead
// letters and roll-outs. In a cluster it merges the members' responses.
type Admin struct {
	footfallv1.UnimplementedAdminServiceServer

	host        AdminHost
	id          Identity
	models      Models          // may be nil
	router      *routing.Router // nil for a single node
	cluster     Cluster         // nil for a single node
	deadLetters *deadletters.Service
	logErr      func(context.Context) error
	logProblems func() []string
	refreshShop func(context.Context) error
	// unsharded is nil if the log is not on RabbitMQ.
	unsharded Unsharded
	// warehouse is nil without one.
	warehouse Warehouse
	backups   Backups
	trainings Trainings
	trackers  Trackers
	state     func() string
	now       func() time.Time
	logger    *slog.Logger
}

// firstDay is the earliest day that Tick can end: events cannot be older.
const firstDay = "1970-01-01"

// validateTick checks the day that Tick is to end. A tick cannot be undone: one far in the future
// would admit events of all days until then, and stall the wall clock. So the day must have begun
// by this node's clock. Today is allowed, since a replay may shift a history to end today.
func (s *Admin) validateTick(date string) *messages.FieldError {
	day, err := behavior.ParseDate(date)
	switch today := s.id.Calendar.DayOf(s.now()); {
	case err != nil:
		return &messages.FieldError{Field: "date", Reason: fmt.Sprintf("must be a day such as \"2017-01-31\", not %q", abbreviate(date))}
	case day < 0:
		return &messages.FieldError{Field: "date", Reason: fmt.Sprintf("must not be before %s, not %s", firstDay, date)}
	case day > today:
		return &messages.FieldError{Field: "date", Reason: fmt.Sprintf("must not be after %s, which is today in %s: %s has not begun",
			behavior.FormatDate(today), s.id.Timezone, date)}
	}
	return nil
}

// Tick implements the gRPC service.
func (s *Admin) Tick(ctx context.Context, r *footfallv1.TickRequest) (*footfallv1.TickResponse, error) {
	if f := s.validateTick(r.GetDate()); f != nil {
		return nil, f
	}
	return routing.Route(ctx, s.router, clockShard,
		func(ctx context.Context) (*footfallv1.TickResponse, error) {
			appended, err := s.host.Tick(ctx, r.GetDate())
			if err != nil {
				return nil, err
			}
			return &footfallv1.TickResponse{Appended: appended}, nil
		},
		func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.TickResponse, error) {
			return footfallv1.NewAdminServiceClient(conn).Tick(ctx, r)
		})
}

// SetClock implements the gRPC service.
func (s *Admin) SetClock(ctx context.Context, r *footfallv1.SetClockRequest) (*footfallv1.SetClockResponse, error) {
	switch r.GetMode() {
	case footfallv1.ClockMode_CLOCK_MODE_WALL, footfallv1.ClockMode_CLOCK_MODE_DRIVEN:
	default:
		return nil, &messages.FieldError{Field: "mode", Reason: "must be wall or driven"}
	}
	if err := s.host.SetClock(ctx, r.GetMode()); err != nil {
		return nil, err
	}
	if err := s.waitIdle(ctx, s.allShards(), false); err != nil {
		return nil, err
	}
	return &footfallv1.SetClockResponse{}, nil
}

// WaitIdle implements the gRPC service.
func (s *Admin) WaitIdle(ctx context.Context, r *footfallv1.WaitIdleRequest) (*footfallv1.WaitIdleResponse, error) {
	shards, err := s.selectShards(r.GetShards())
	if err == nil && s.unsharded != nil && !routing.IsForwarded(ctx) {
		err = s.unsharded.Flush(ctx)
		if _, blocked := errors.AsType[*messages.BlockedError](err); blocked {
			err = nil // queued events reach no log until the broker unblocks
		}
	}
	if err == nil && r.GetScored() { // the caller has finished loading
		s.host.FlushCatalogue()
		err = s.awaitFit(ctx, len(r.GetShards()) == 0)
	}
	switch {
	case err != nil:
	case s.router == nil && len(r.GetShards()) == 0:
		err = s.host.WaitIdle(ctx, r.GetScored())
	default:
		err = s.waitIdle(ctx, shards, r.GetScored())
	}
	if err != nil {
		return nil, err
	}
	return &footfallv1.WaitIdleResponse{}, nil
}

// awaitFit brings the horizons and fitted models up to date, since audiences depend on them. For
// the whole cluster it first waits for all events, and for the owner of shard 0, which fits them.
// The other owners read the fit when the call reaches them.
func (s *Admin) awaitFit(ctx context.Context, wholeCluster bool) (err error) {
	if s.refreshShop == nil {
		return nil
	}
	if wholeCluster {
		err = s.waitIdle(ctx, s.allShards(), false)
	}
	if err == nil && wholeCluster && s.router != nil {
		_, err = routing.Route(ctx, s.router, 0,
			func(context.Context) (*footfallv1.WaitIdleResponse, error) { return nil, nil },
			func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.WaitIdleResponse, error) {
				return footfallv1.NewAdminServiceClient(owner).WaitIdle(ctx, &footfallv1.WaitIdleRequest{Scored: true, Shards: []uint32{0}})
			})
	}
	if err == nil {
		_ = s.refreshShop(ctx) // the previous fit stays valid, and the node's health reports the failure
	}
	return err
}

// waitIdle waits for all shards concurrently, each at its owner.
func (s *Admin) waitIdle(ctx context.Context, shards []uint32, scored bool) error {
	return s.atOwners(ctx, shards,
		func(ctx context.Context, shard int) error { return s.host.WaitShardIdle(ctx, shard, scored) },
		func(ctx context.Context, owner footfallv1.AdminServiceClient, shard uint32) error {
			_, err := owner.WaitIdle(ctx, &footfallv1.WaitIdleRequest{Scored: scored, Shards: []uint32{shard}})
			return err
		})
}

// atOwners calls local or remote for each shard concurrently, depending on the shard's owner.
func (s *Admin) atOwners(ctx context.Context, shards []uint32, local func(context.Context, int) error, remote func(context.Context, footfallv1.AdminServiceClient, uint32) error) error {
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		errs []error
	)
	for _, shard := range shards {
		wg.Go(func() {
			_, err := routing.Route(ctx, s.router, int(shard),
				func(ctx context.Context) (struct{}, error) {
					return struct{}{}, local(ctx, int(shard))
				},
				func(ctx context.Context, conn grpc.ClientConnInterface) (struct{}, error) {
					return struct{}{}, remote(ctx, footfallv1.NewAdminServiceClient(conn), shard)
				})
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Verify implements the gRPC service.
func (s *Admin) Verify(r *footfallv1.VerifyRequest, stream grpc.ServerStreamingServer[footfallv1.VerifyProgress]) error {
	shards, err := s.selectShards(r.GetShards())
	if err != nil {
		return err
	}
	for i, shard := range shards {
		p, err := s.verify(stream.Context(), shard)
		if err != nil {
			return err
		}
		p.Done, p.Total = uint32(i+1), uint32(len(shards))
		if err := stream.Send(p); err != nil {
			return err
		}
	}
	return nil
}

// verify verifies a shard at its owner. That may take hours, so it has no deadline; instead it
// fails once the shard or its log has been unavailable for a while.
func (s *Admin) verify(ctx context.Context, shard uint32) (*footfallv1.VerifyProgress, error) {
	if routing.IsForwarded(ctx) {
		return s.verifyAtOwner(ctx, shard)
	}
	ctx, cancel := context.WithCancel(ctx)
	outage := make(chan error)
	go func() {
		err := s.awaitOutage(ctx, shard)
		cancel()
		outage <- err
	}()
	p, err := s.verifyAtOwner(ctx, shard)
	cancel()
	if unavailable := <-outage; err != nil && unavailable != nil {
		return nil, unavailable
	}
	return p, err
}

// A shard has an outage once outageChecks checks in a row, outageInterval apart, have found it
// without an owner that reads its log. That is longer than a fail-over or a hand-over takes.
const (
	outageInterval = 5 * time.Second
	outageChecks   = 4
)

// awaitOutage returns an error when a shard has an outage, and nil when ctx ends.
func (s *Admin) awaitOutage(ctx context.Context, shard uint32) error {
	for failed := 0; ; {
		select {
		case <-time.After(outageInterval):
		case <-ctx.Done():
			return nil
		}
		list, _ := s.ListShards(ctx, &footfallv1.ListShardsRequest{}) // never fails
		sh := list.GetShards()[shard]
		if sh.GetLag() >= 0 && sh.GetError() == "" && sh.GetOwner() != "" {
			failed = 0
		} else if failed++; failed == outageChecks {
			return &messages.UnavailableError{What: fmt.Sprint("shard ", shard), Reason: cmp.Or(sh.GetError(), "no owner answers for it")}
		}
	}
}

func (s *Admin) verifyAtOwner(ctx context.Context, shard uint32) (*footfallv1.VerifyProgress, error) {
	return routing.Route(ctx, s.router, int(shard),
		func(ctx context.Context) (*footfallv1.VerifyProgress, error) { return s.verifyLocal(ctx, shard) },
		func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.VerifyProgress, error) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel() // the stream has one message
			stream, err := footfallv1.NewAdminServiceClient(conn).Verify(ctx, &footfallv1.VerifyRequest{Shards: []uint32{shard}})
			if err != nil {
				return nil, err
			}
			return stream.Recv()
		})
}

// verifyLocal replays the log of a shard that this node owns and compares the result with its
// state.
func (s *Admin) verifyLocal(ctx context.Context, shard uint32) (*footfallv1.VerifyProgress, error) {
	v, err := s.host.Verify(ctx, int(shard))
	if err != nil {
		return nil, fmt.Errorf("shard %d: %w", shard, err)
	}
	p := &footfallv1.VerifyProgress{Shard: shard, Events: v.Events, Customers: v.Customers, Offset: int64(v.Next) - 1}
	for _, d := range v.Differences[:min(len(v.Differences), maxDifferences)] {
		p.Differences = append(p.Differences, fmt.Sprintf("customer %q: %s", d.CustomerID, d.What))
	}
	if more := len(v.Differences) - maxDifferences; more > 0 {
		p.Differences = append(p.Differences, fmt.Sprintf("and %d more", more))
	}
	return p, nil
}

func (s *Admin) allShards() []uint32 {
	all := make([]uint32, s.id.Shards)
	for i := range all {
		all[i] = uint32(i)
	}
	return all
}

// selectShards returns the shards that a request names, sorted and without duplicates; all if it
// names none.
func (s *Admin) selectShards(named []uint32) ([]uint32, error) {
	if len(named) == 0 {
		return s.allShards(), nil
	}
	shards := slices.Compact(slices.Sorted(slices.Values(named)))
	if last := shards[len(shards)-1]; int(last) >= s.id.Shards {
		return nil, &messages.FieldError{Field: "shards", Reason: fmt.Sprintf("must be from 0 to %d, not %d", s.id.Shards-1, last)}
	}
	return shards, nil
}

// abbreviate shortens a client's text for an error message.
func abbreviate(s string) string {
	const limit = 64
	if len(s) > limit {
		return s[:limit] + "…"
	}
	return s
}
