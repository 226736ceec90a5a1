package routing

import (
	"context"
	"iter"
	"sync"
	"time"

	"google.golang.org/grpc"

	"footfall/cluster"
)

// peerTimeout bounds the wait for another member's part of a merged response.
const peerTimeout = time.Second

// ShouldFanOut reports whether this node has to add the other members' parts to its response: it is
// in a cluster, and the call comes from a client.
func (r *Router) ShouldFanOut(ctx context.Context) bool { return r != nil && !IsForwarded(ctx) }

// CallPeers calls all other members concurrently and returns their responses by member name.
// Members that fail or time out are left out. Unless [Router.ShouldFanOut], it calls none.
func CallPeers[T any](ctx context.Context, r *Router, call func(context.Context, grpc.ClientConnInterface) (T, error)) map[string]T {
	out := map[string]T{}
	if !r.ShouldFanOut(ctx) {
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var (
		wg sync.WaitGroup
		mu sync.Mutex
	)
	for _, m := range r.cluster.Members() {
		if m.Name == r.name || m.GRPC == "" {
			continue
		}
		wg.Go(func() {
			ctx, conn, err := r.Connect(ctx, m.GRPC)
			if err != nil {
				return
			}
			v, err := call(ctx, conn)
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

// Connect returns the connection to another node, and the context that marks a call as forwarded.
func (r *Router) Connect(ctx context.Context, address string) (context.Context, grpc.ClientConnInterface, error) {
	conn, err := r.cluster.Conn(address)
	return r.forward(ctx), conn, err
}

// Target is the node to call for a shard: this node, or another one at an address. The zero Target
// means that the owner is unknown.
type Target struct {
	Local   bool
	Address string
}

// Owner returns the node that probably serves a shard now, possibly while handing it over.
func (r *Router) Owner(shard int) Target {
	if r == nil {
		return Target{Local: true}
	}
	return r.target(r.cluster.Locate(shard))
}

// SettledOwner is like Owner, but a shard that is leaving this node has no owner. It suits long
// polls, which should not start on a node that is about to release the shard.
func (r *Router) SettledOwner(shard int) Target {
	if r == nil {
		return Target{Local: true}
	}
	l := r.cluster.Locate(shard)
	if l.Leaving && !l.Here {
		return Target{}
	}
	return r.target(l)
}

func (r *Router) target(l cluster.Location) Target {
	switch {
	case l.Here || l.Leaving:
		return Target{Local: true}
	case l.Coming || l.Owner == r.name:
		return Target{}
	default:
		return Target{Address: l.Address}
	}
}

// groupByOwner groups shards by the node to call for them.
func (r *Router) groupByOwner(ctx context.Context, shards iter.Seq[int]) map[Target][]int {
	out := map[Target][]int{}
	forwarded := IsForwarded(ctx)
	for shard := range shards {
		t := r.Owner(shard)
		if forwarded { // a call is forwarded only once
			t.Address = ""
		}
		out[t] = append(out[t], shard)
	}
	return out
}
