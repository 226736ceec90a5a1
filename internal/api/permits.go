package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

const (
	// permitRetry is how long a node waits for a permit before it asks again. The node that it has
	// asked may hang, and another may own the shard by now.
	permitRetry = 15 * time.Second
	// releaseTimeout bounds the wait for the confirmation that a permit is released.
	releaseTimeout = time.Second
)

// permit allows one call to a destination, until ctx ends or release is called.
type permit struct {
	ctx     context.Context
	release func(delay time.Duration)
}

// permitCall waits until the owner of a shard, which enforces the limits of destinations, allows a
// call. It returns what Delivery.Permit does.
func (s *Audiences) permitCall(ctx context.Context, shard int, name string) (context.Context, func(time.Duration), error) {
	for {
		asking, cancel := context.WithCancel(ctx) // canceling it releases every permit
		timeout := time.AfterFunc(permitRetry, cancel)
		p, err := routing.Route(asking, s.router, shard,
			func(ctx context.Context) (p permit, err error) {
				p.ctx, p.release, err = s.delivery.Permit(ctx, name)
				return p, err
			},
			func(ctx context.Context, owner grpc.ClientConnInterface) (permit, error) {
				return requestPermit(ctx, owner, name)
			})
		inTime := timeout.Stop()
		if inTime && err == nil {
			return p.ctx, func(delay time.Duration) { p.release(delay); cancel() }, nil
		}
		cancel()
		if ctx.Err() != nil {
			return nil, nil, ctx.Err()
		}
		if inTime {
			return nil, nil, fmt.Errorf("the owner of shard %d, which enforces the limits, gives no permit: %w", shard, err)
		}
	}
}

// requestPermit asks another node for a permit. It lasts as long as the stream, so a crash of either
// node ends it.
func requestPermit(ctx context.Context, owner grpc.ClientConnInterface, name string) (permit, error) {
	stream, err := footfallv1.NewNodeServiceClient(owner).PermitCall(ctx)
	if err != nil {
		return permit{}, err
	}
	if err := stream.Send(&footfallv1.PermitCallRequest{Destination: name}); err != nil && !errors.Is(err, io.EOF) {
		return permit{}, err // after io.EOF, Recv returns the reason
	}
	if _, err := stream.Recv(); err != nil {
		return permit{}, err
	}
	permitted, end := context.WithCancel(ctx)
	go func() {
		_, _ = stream.Recv() // returns when the stream ends
		end()
	}()
	return permit{permitted, func(delay time.Duration) {
		_ = stream.Send(&footfallv1.PermitCallRequest{DelayMs: delay.Milliseconds()}) // a broken stream has released it
		select {
		case <-permitted.Done():
		case <-time.After(releaseTimeout):
		}
	}}, nil
}

// PermitCall implements the gRPC service.
func (s *peerService) PermitCall(stream grpc.BidiStreamingServer[footfallv1.PermitCallRequest, footfallv1.PermitCallResponse]) error {
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	permitted, release, err := s.delivery.Permit(stream.Context(), r.GetDestination())
	if err != nil {
		return err
	}
	defer release(0)
	if err := stream.Send(&footfallv1.PermitCallResponse{}); err != nil {
		return err
	}
	delay := make(chan time.Duration, 1)
	go func() {
		last, _ := stream.Recv() // nil if the caller has gone
		delay <- time.Duration(last.GetDelayMs()) * time.Millisecond
	}()
	select {
	case d := <-delay:
		release(d)
	case <-permitted.Done():
	}
	return nil
}
