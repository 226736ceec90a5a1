// Package routing sends calls to the nodes that own their shards. [Route] runs a call at the owner
// of one shard and follows the shard when it moves. [CallPeers], [Router.GetCustomers] and
// [Router.GatherReportParts] fan a call out to several nodes.
package routing

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"
	"google.golang.org/grpc"

	"footfall/cluster"
	"footfall/messages"
)

// Cluster locates the owners of shards and connects to the other nodes. *cluster.Members implements
// it.
type Cluster interface {
	// Locate returns the current location of a shard.
	Locate(shard int) cluster.Location
	// Wait returns when the shard is active on this node, or will not become active.
	Wait(ctx context.Context, shard int) (cluster.Location, error)
	// Members returns all members, including this node. Members that are not running have no
	// addresses.
	Members() []cluster.Member
	// Conn returns a connection to another node's gRPC API. It does not wait until the node is
	// reachable.
	Conn(address string) (grpc.ClientConnInterface, error)
	// Stale returns how long this node has run a shard without a valid lease.
	Stale(shard int) time.Duration
	// ShardErr returns why the database of a shard is unavailable, or nil.
	ShardErr(shard int) error
}

// Router forwards calls to the owners of their shards. A nil Router is a single node, which owns
// every shard.
//
//	locate ──┬─ active or draining here ──► answer, and check the lease again ──► response
//	   ▲     ├─ coming here: wait
//	   │     ├─ failed here: the response has the reason
//	   │     ├─ on another node, and the call was not forwarded yet ──► forward ──► its response
//	   │     └─ else: not the owner
//	   └──── the shard moved, or its owner is unreachable: retry until the deadline
//
// Invariants:
//  1. A call is forwarded once. The node that receives it answers, or returns the owner that it
//     knows.
//  2. The node that answers still holds the lease after it computed the response. So a process that
//     was suspended, and lost the lease, does not answer.
type Router struct {
	cluster Cluster
	name    string
}

// New returns the router of the named node.
func New(c Cluster, name string) *Router { return &Router{cluster: c, name: name} }

// HoldsLease reports whether this node holds a valid lease for a shard. The shard may not be active
// yet.
func (r *Router) HoldsLease(shard int) bool {
	if r == nil {
		return true
	}
	l := r.cluster.Locate(shard)
	return l.Here || l.Leaving
}

// Route runs a call at the owner of a shard: local on this node, or remote through the connection
// to another node. It may call both more than once.
func Route[T any](ctx context.Context, r *Router, shard int, local func(context.Context) (T, error), remote func(context.Context, grpc.ClientConnInterface) (T, error)) (result T, err error) {
	if r == nil {
		return local(ctx)
	}
	var (
		zero   T
		reason string // why the owner does not serve the shard
	)
	forwarded := IsForwarded(ctx)
	expired := Retry(ctx, func() (done bool) {
		l := r.cluster.Locate(shard)
		for l.Coming && !l.Here && !l.Leaving {
			if l, err = r.waitActive(ctx, shard, forwarded); err != nil {
				result = zero
				return true
			}
		}
		switch {
		case l.Here || l.Leaving:
			result, err = local(ctx)
			return err != nil && !IsMoved(err) || err == nil && r.HoldsLease(shard)
		case l.State == messages.ShardFailed && l.Owner == r.name:
			result, err = local(ctx)
			return true
		case forwarded:
			result, err = zero, r.notOwnerError(l)
			return true
		case l.Owner != r.name && l.Address != "":
			result, done, err = callOwner(ctx, r, l, &reason, remote)
			return done
		default:
			return false
		}
	})
	if expired != nil {
		return zero, r.notServedError(shard, reason, expired)
	}
	return result, err
}

// callOwner forwards a call to the owner at a location. If the call has to be retried, done is
// false and *reason says why.
func callOwner[T any](ctx context.Context, r *Router, l cluster.Location, reason *string, remote func(context.Context, grpc.ClientConnInterface) (T, error)) (result T, done bool, err error) {
	conn, err := r.cluster.Conn(l.Address)
	if err != nil {
		return result, true, err
	}
	markRemote(ctx)
	result, err = remote(r.forward(ctx), conn)
	owner, retry := retryable(ctx, err)
	if !retry {
		return result, true, r.explainDeadline(ctx, l, *reason, err)
	}
	if *reason = owner.Why; owner.Why == "" && owner.Owner == "" {
		*reason = l.Owner + ", which has it, does not answer"
	}
	// During a hand-over this node may still know the previous owner, which returned the new one.
	if owner.Owner == "" || owner.Owner == r.name || owner.Owner == l.Owner || owner.Address == "" {
		return result, false, err
	}
	if conn, err = r.cluster.Conn(owner.Address); err != nil {
		return result, false, err
	}
	result, err = remote(r.forward(ctx), conn)
	_, retry = retryable(ctx, err)
	return result, !retry, err
}

// forwardedWaitTimeout bounds how long a forwarded call waits for a shard to become active here. If
// this node cannot reach the store, another node may own the shard by now.
const forwardedWaitTimeout = time.Second

// waitActive returns when the shard is active here, or will not become active. A forwarded call
// times out early and returns to the forwarding node, which locates the shard again.
func (r *Router) waitActive(ctx context.Context, shard int, forwarded bool) (cluster.Location, error) {
	waitCtx := ctx
	if forwarded {
		var cancel context.CancelFunc
		waitCtx, cancel = context.WithTimeout(ctx, forwardedWaitTimeout)
		defer cancel()
	}
	l, err := r.cluster.Wait(waitCtx, shard)
	switch {
	case err == nil:
		return l, nil
	case ctx.Err() == nil:
		return l, r.notOwnerError(l)
	default:
		return l, r.notServedError(shard, "", err)
	}
}

// The backoff between attempts to reach an owner. It grows slowly, to about an eighth of the time
// waited so far, so that a call does not take much longer than its shard takes to move.
const (
	minBackoff        = 2 * time.Millisecond
	maxBackoff        = 50 * time.Millisecond
	backoffMultiplier = 1.125
)

var errNotDone = errors.New("not done")

// Retry calls attempt until it reports done, with a backoff that suits a moving shard. It returns
// ctx.Err() if ctx ends first.
func Retry(ctx context.Context, attempt func() (done bool)) error {
	if attempt() { // nearly always, so the first attempt does not pay for the backoff's allocations
		return nil
	}
	first := true
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		if first || !attempt() {
			first = false
			return struct{}{}, errNotDone
		}
		return struct{}{}, nil
	}, backoff.WithMaxElapsedTime(0), backoff.WithBackOff(&backoff.ExponentialBackOff{
		InitialInterval: minBackoff, MaxInterval: maxBackoff, Multiplier: backoffMultiplier,
	}))
	if err != nil {
		return ctx.Err()
	}
	return nil
}
