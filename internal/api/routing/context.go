package routing

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"

	"footfall/cluster"
)

// IsForwarded reports whether another node forwarded the call.
func IsForwarded(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, cluster.ForwardedKey)) > 0
}

// forward returns the context of a call to another node. It keeps the deadline.
func (r *Router) forward(ctx context.Context) context.Context { return cluster.Forward(ctx, r.name) }

// NewCall returns the context of a nested call that this node makes while it serves ctx. The nested
// call may be forwarded even if ctx already was.
func NewCall(ctx context.Context) context.Context {
	md, _ := metadata.FromIncomingContext(ctx) // a copy
	delete(md, cluster.ForwardedKey)
	return metadata.NewIncomingContext(ctx, md)
}

// shardTimeoutShare is the share of a call's remaining time that it waits for one shard of many.
const shardTimeoutShare = .7

// WithShardTimeout returns the context of a call for one shard of many. It ends before ctx, which
// leaves time to respond with the other shards' results.
func WithShardTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok || IsForwarded(ctx) {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Duration(shardTimeoutShare*float64(time.Until(deadline))))
}

// remoteKey is the context key of the flag that [TrackRemote] returns.
type remoteKey struct{}

// TrackRemote returns a context and a flag that is set once another node answers the call, or a
// part of it.
func TrackRemote(ctx context.Context) (_ context.Context, remote *atomic.Bool) {
	remote = new(atomic.Bool)
	return context.WithValue(ctx, remoteKey{}, remote), remote
}

func markRemote(ctx context.Context) {
	if remote, ok := ctx.Value(remoteKey{}).(*atomic.Bool); ok {
		remote.Store(true)
	}
}
