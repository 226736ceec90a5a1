package node

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"

	"footfall/cluster"
)

// shutdownDeadlines bound the phases of a graceful shutdown: the hand-over of shards, calls in
// progress, and the whole. Calls get half of the time, so that a slow call cannot prevent the final
// checkpoints; in a cluster they get half of the time that remains after the hand-over.
type shutdownDeadlines struct {
	shards, calls, all context.Context
	cancels            []context.CancelFunc
}

func newShutdownDeadlines(limit time.Duration, clustered bool) *shutdownDeadlines {
	d := &shutdownDeadlines{}
	within := func(parent context.Context, limit time.Duration) context.Context {
		ctx, cancel := context.WithTimeout(parent, limit)
		d.cancels = append(d.cancels, cancel)
		return ctx
	}
	d.all = within(context.Background(), limit)
	d.shards, d.calls = within(d.all, limit/2), within(d.all, limit/2)
	if clustered {
		d.calls = within(d.all, limit*3/4)
	}
	return d
}

func (d *shutdownDeadlines) cancel() {
	for _, cancel := range d.cancels {
		cancel()
	}
}

// moveClients asks gRPC clients to reconnect, which takes them to other nodes if their load
// balancer or address list has any. Calls in progress continue, and this node accepts new
// connections until stopGRPC.
func (n *Node) moveClients() {
	n.api.SetNotServing()
	// GracefulStop closes the listener. A duplicate keeps the port open, along with its backlog of
	// connections.
	again, err := duplicateListener(n.grpcListener)
	if err != nil {
		n.logger.Warn("new gRPC connections are refused while the node stops", "error", err)
	} else {
		go func() {
			if err := serverError("gRPC", n.api.DrainingGRPC.Serve(n.access.Listen("grpc", again))); err != nil {
				n.logger.Warn("new gRPC connections are refused while the node stops", "error", err)
			}
		}()
	}
	go n.api.GRPC.GracefulStop()
}

func duplicateListener(l net.Listener) (net.Listener, error) {
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	f, err := tcp.File()
	if err != nil {
		return nil, err
	}
	again, err := net.FileListener(f)
	return again, errors.Join(err, f.Close())
}

// awaitDrainDelay keeps serving until noticed, when load balancers have stopped sending calls. It
// returns early if no other member is active, since no node could answer the calls.
func (n *Node) awaitDrainDelay(noticed <-chan time.Time) {
	t := time.NewTicker(100 * time.Millisecond)
	defer t.Stop()
	for n.hasSuccessor() {
		select {
		case <-noticed:
			return
		case <-t.C:
		}
	}
}

func (n *Node) hasSuccessor() bool {
	for _, m := range n.members.Members() {
		if m.Name != n.cfg.Name && m.State == cluster.MemberActive {
			return true
		}
	}
	return false
}

// cancelGracePeriod is how long cancelled HTTP calls get to send their error.
const cancelGracePeriod = time.Second

// stopHTTP waits for calls in progress, and cancels them at the deadline.
func (n *Node) stopHTTP(deadline context.Context) {
	err := n.api.HTTP.Shutdown(deadline)
	if err == nil {
		return
	}
	n.logger.Warn("calls were cancelled at the deadline", "server", "http", "error", err)
	n.api.CancelCalls()
	ctx, cancel := context.WithTimeout(context.Background(), cancelGracePeriod)
	defer cancel()
	if n.api.HTTP.Shutdown(ctx) != nil {
		_ = n.api.HTTP.Close() // nothing is left to report
	}
}

// stopGRPC waits for calls in progress, and cancels them at the deadline.
func (n *Node) stopGRPC(deadline context.Context) {
	stop := context.AfterFunc(deadline, func() {
		n.logger.Warn("calls were cancelled at the deadline", "server", "grpc", "error", deadline.Err())
		n.api.GRPC.Stop()
		n.api.DrainingGRPC.Stop()
	})
	defer stop()
	var stopping sync.WaitGroup
	for _, server := range []*grpc.Server{n.api.GRPC, n.api.DrainingGRPC} {
		stopping.Go(server.GracefulStop)
	}
	stopping.Wait()
}
