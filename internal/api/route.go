package api

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"footfall/actors"
	"footfall/cluster"
	"footfall/messages"
)

// Cluster locates the owners of shards and connects to the other nodes. A single node has no
// Cluster.
type Cluster interface {
	// Locate returns where a shard is now. Wait returns when the shard is active on this node, or
	// will not be.
	Locate(shard int) cluster.Location
	Wait(ctx context.Context, shard int) (cluster.Location, error)
	// Members returns all members, including this node and those that do not run, which have no
	// addresses. Owners returns the intended owner of each shard.
	Members() []cluster.Member
	Owners() []string
	// Conn returns a connection to another node's gRPC API. It does not wait until the node is
	// reachable.
	Conn(address string) (grpc.ClientConnInterface, error)
	// Stale returns how long this node has run a shard without a valid lease.
	Stale(shard int) time.Duration
	// ShardErr returns why the database of a shard does not answer; nil while it does.
	ShardErr(shard int) error
	// Prepare loads a shard that its owner is about to hand over to this node, up to a log
	// position.
	Prepare(ctx context.Context, shard int, at messages.LogPosition) error
	// DrainMembers makes members hand over their shards and get none until AdmitMembers.
	DrainMembers(ctx context.Context, names []string, force bool) error
	AdmitMembers(ctx context.Context, names []string) error
}

// router forwards calls to the owners of their shards.
//
//	locate ──┬─ active or draining here ──► answer, and check the lease again ──► response
//	   ▲     ├─ coming here: wait
//	   │     ├─ failed here: the response has the reason
//	   │     ├─ on another node, and the call was not forwarded yet ──► forward ──► its response
//	   │     └─ else: not the owner
//	   └──── the shard moved, or its owner is unreachable: try again until the deadline
//
// Invariants:
//  1. A call is forwarded once. The node that receives it answers, or returns the owner that it
//     knows.
//  2. The node that answers still holds the lease after it computed the response. So a process that
//     was suspended, and lost the lease, does not answer.
type router struct {
	Cluster
	name string
}

// answers reports whether this node holds a valid lease for a shard. The shard may not be active
// yet.
func (r *router) answers(shard int) bool {
	l := r.Locate(shard)
	return l.Here || l.Leaving
}

// forwardedKey is the metadata key of a forwarded call. The value is the name of the forwarding
// node.
const forwardedKey = cluster.ForwardedKey

// forwarded reports whether another node forwarded the call.
func forwarded(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0
}

// forward returns the context of a call to another node. It keeps the deadline.
func (r *router) forward(ctx context.Context) context.Context { return cluster.Forward(ctx, r.name) }

// newCall returns the context of a call that this node makes while it serves ctx, and that another node may have to answer.
func newCall(ctx context.Context) context.Context {
	md, _ := metadata.FromIncomingContext(ctx) // a copy
	delete(md, forwardedKey)
	return metadata.NewIncomingContext(ctx, md)
}

// pauseLeast and pauseMost bound the time between two attempts to find the owner.
const (
	pauseLeast = 2 * time.Millisecond
	pauseMost  = 50 * time.Millisecond
)

// pauseAfter returns the time until the next attempt of a call that has waited for some time: an eighth of that, so that a call does not
// wait much longer than its shard takes to move.
func pauseAfter(waited time.Duration) time.Duration { return min(max(waited/8, pauseLeast), pauseMost) }

// route runs a call at the owner of a shard: here on this node, or there through the connection to
// another one. It may call both more than once. A single node owns every shard.
func route[T any](ctx context.Context, r *router, shard int, here func(context.Context) (T, error), there func(context.Context, grpc.ClientConnInterface) (T, error)) (T, error) {
	if r == nil {
		return here(ctx)
	}
	var none T
	last := forwarded(ctx)
	began := time.Now()
	why := "" // the owner does not answer for the shard
	for l := r.Locate(shard); ; {
		switch {
		case l.Here || l.Leaving:
			v, err := here(ctx)
			if err != nil && !moved(err) || err == nil && r.answers(shard) {
				return v, err
			}
		case l.Coming:
			next, err := r.wait(ctx, shard, last)
			if err != nil {
				return none, err
			}
			l = next
			continue
		case l.State == messages.ShardFailed && l.Owner == r.name:
			return here(ctx)
		case last:
			return none, r.reject(l)
		case l.Owner != r.name && l.Address != "":
			conn, err := r.Conn(l.Address)
			if err != nil {
				return none, err
			}
			noteForwarded(ctx)
			v, err := there(r.forward(ctx), conn)
			owner, again := notAnswered(ctx, err)
			if !again {
				return v, r.explain(ctx, l, why, err)
			}
			if why = owner.Why; why == "" && owner.Owner == "" {
				why = l.Owner + ", which has it, does not answer"
			}
			// During a hand-over this node may still know the old owner, which returned the new
			// one.
			if owner.Owner != "" && owner.Owner != r.name && owner.Owner != l.Owner && owner.Address != "" {
				l = cluster.Location{Shard: shard, Owner: owner.Owner, Address: owner.Address}
				if conn, err = r.Conn(l.Address); err == nil {
					v, err = there(r.forward(ctx), conn)
					if _, again = notAnswered(ctx, err); !again {
						return v, err
					}
				}
			}
		}
		if err := rest(ctx, pauseAfter(time.Since(began))); err != nil {
			return none, r.notServed(shard, why, err)
		}
		l = r.Locate(shard)
	}
}

// waitForwarded bounds how long a forwarded call waits for a shard to become active here. If this
// node cannot reach the store, another one may own the shard by now.
const waitForwarded = time.Second

// wait returns when the shard is active here, or will not be. A forwarded call waits for a short
// time only and then returns to the forwarding node, which locates the shard again.
func (r *router) wait(ctx context.Context, shard int, last bool) (cluster.Location, error) {
	patience := ctx
	if last {
		var cancel context.CancelFunc
		patience, cancel = context.WithTimeout(ctx, waitForwarded)
		defer cancel()
	}
	l, err := r.Wait(patience, shard)
	switch {
	case err == nil:
		return l, nil
	case ctx.Err() == nil:
		return l, r.reject(l)
	default:
		return l, r.notServed(shard, "", err)
	}
}

// reject returns the error of a forwarded call that this node does not answer. If it should, the error says why it does not.
func (r *router) reject(l cluster.Location) error {
	err := l.Err()
	if notOwner, ok := errors.AsType[*cluster.NotOwnerError](err); ok && l.Owner == r.name {
		notOwner.Why = r.lapse(l.Shard)
	}
	return err
}

// lapse says since when and why this node may not answer for a shard that it has; empty if its lease is in order.
func (r *router) lapse(shard int) string {
	why := r.ShardErr(shard)
	if why == nil {
		return ""
	}
	since := ""
	if stale := r.Stale(shard); stale > 0 {
		since = "since " + time.Now().Add(-stale).UTC().Format(time.RFC3339) + ": "
	}
	return since + reasonOf(why)
}

// reasonOf returns the part of an error that says what happened and what to do.
func reasonOf(err error) string {
	if away, ok := errors.AsType[*messages.UnavailableError](err); ok {
		return away.Reason
	}
	return err.Error()
}

// moved reports whether an error means that this node does not serve the shard any more.
func moved(err error) bool {
	var (
		notActive *actors.NotActiveError
		stale     *messages.StaleEpochError
		notOwner  *cluster.NotOwnerError
	)
	return errors.As(err, &notActive) || errors.As(err, &stale) || errors.As(err, &notOwner)
}

// notAnswered reports whether another node did not process a call, so that the call can be
// repeated, and returns the owner that the node knows.
func notAnswered(ctx context.Context, err error) (owner cluster.NotOwnerError, again bool) {
	if err == nil || ctx.Err() != nil {
		return owner, false
	}
	s := status.Convert(err)
	for _, detail := range s.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetReason() == notOwnerReason {
			return cluster.NotOwnerError{Owner: info.GetMetadata()["owner"], Address: info.GetMetadata()["address"], Why: info.GetMetadata()["why"]}, true
		}
	}
	switch s.Code() {
	case codes.Unavailable: // without details the error is gRPC's: the node is unreachable or stopping
		return owner, len(s.Details()) == 0
	case codes.Canceled: // the node closed the connection
		return owner, true
	default:
		return owner, false
	}
}

// notOwnerReason and errorDomain identify the error detail of a node that does not own the shard.
const (
	notOwnerReason = "NOT_OWNER"
	errorDomain    = "footfall"
)

func notOwnerDetail(e *cluster.NotOwnerError) protoadapt.MessageV1 {
	return &errdetails.ErrorInfo{Reason: notOwnerReason, Domain: errorDomain, Metadata: map[string]string{
		"shard": strconv.Itoa(e.Shard), "owner": e.Owner, "address": e.Address, "why": e.Why,
	}}
}

// notServed returns the error of a call whose shard no node answered for until the deadline. why is what its owner said about that.
func (r *router) notServed(shard int, why string, err error) error {
	if own := r.lapse(shard); own != "" {
		why = own
	}
	if why == "" {
		return fmt.Errorf("shard %d was not served by any node: %w", shard, err)
	}
	return fmt.Errorf("shard %d is not served: %s: %w", shard, why, err)
}

// explain says what is known about a call that has reached its deadline at the owner: why the shard is not served, or that the owner was silent.
func (r *router) explain(ctx context.Context, at cluster.Location, why string, err error) error {
	switch {
	case err == nil || ctx.Err() == nil:
		return err
	case why != "" || r.lapse(at.Shard) != "":
		return r.notServed(at.Shard, why, ctx.Err())
	case status.Convert(err).Message() == ctx.Err().Error(): // the owner's own error has other words
		return fmt.Errorf("%s, which has shard %d, did not answer: %w", at.Owner, at.Shard, ctx.Err())
	default:
		return err
	}
}

// rest waits for d or until ctx ends.
func rest(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// others calls all other members concurrently and returns their responses by name. Members that do
// not respond in time are missing.
func others[T any](ctx context.Context, r *router, patience time.Duration, ask func(context.Context, grpc.ClientConnInterface) (T, error)) map[string]T {
	ctx, cancel := context.WithTimeout(r.forward(ctx), patience)
	defer cancel()
	var (
		wg  sync.WaitGroup
		mu  sync.Mutex
		out = map[string]T{}
	)
	for _, m := range r.Members() {
		if m.Name == r.name || m.GRPC == "" {
			continue
		}
		wg.Go(func() {
			conn, err := r.Conn(m.GRPC)
			if err != nil {
				return
			}
			v, err := ask(ctx, conn)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out[m.Name] = v
		})
	}
	wg.Wait()
	return out
}

// whereKey is the context key for whether another node answers a query.
type whereKey struct{}

// withWhere returns a context that records whether another node answers its query.
func withWhere(ctx context.Context) (_ context.Context, remote *atomic.Bool) {
	remote = new(atomic.Bool)
	return context.WithValue(ctx, whereKey{}, remote), remote
}

// noteForwarded records that another node answers a query, or a part of it.
func noteForwarded(ctx context.Context) {
	if p, ok := ctx.Value(whereKey{}).(*atomic.Bool); ok {
		p.Store(true)
	}
}
