package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// maxReply bounds the reply of another node: a batch of a thousand customers, or a long history.
const maxReply = 256 << 20

// ForwardedKey is the metadata key of calls that a node makes for a caller, with the node's name.
const ForwardedKey = "footfall-forwarded-by"

// Forward returns the context of a call from one node to another, which must not forward it again.
// It keeps the deadline.
func Forward(ctx context.Context, node string) context.Context {
	return metadata.NewOutgoingContext(ctx, metadata.Pairs(ForwardedKey, node))
}

// peers keeps a gRPC connection to each member that was called, until the member leaves. Calls in
// flight end with the connection.
type peers struct {
	options     []grpc.DialOption
	credentials func(address string) credentials.TransportCredentials

	mu    sync.Mutex // guards conns
	conns map[string]*peerConn
}

func newPeers(secure func(expected func() string) credentials.TransportCredentials, nameAt func(address string) string, version string) *peers {
	credentialsOf := func(address string) credentials.TransportCredentials {
		if secure != nil {
			if c := secure(func() string { return nameAt(address) }); c != nil {
				return c
			}
		}
		return insecure.NewCredentials()
	}
	retry := backoff.DefaultConfig
	retry.BaseDelay, retry.MaxDelay = 50*time.Millisecond, time.Second
	return &peers{conns: map[string]*peerConn{}, credentials: credentialsOf, options: []grpc.DialOption{
		grpc.WithUserAgent("footfall-node/" + version),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: time.Second}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 15 * time.Second, Timeout: 2 * time.Second}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxReply)),
		grpc.WithIdleTimeout(0),
	}}
}

// conn returns the connection to an address. It does not wait until the connection is established.
func (p *peers) conn(address string) (grpc.ClientConnInterface, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c, ok := p.conns[address]; ok {
		return c, nil
	}
	c, err := p.dial(address)
	if err != nil {
		return nil, err
	}
	p.conns[address] = &peerConn{current: &link{conn: c}}
	return p.conns[address], nil
}

func (p *peers) dial(address string) (*grpc.ClientConn, error) {
	return grpc.NewClient(address, append(slices.Clip(p.options), grpc.WithTransportCredentials(p.credentials(address)))...)
}

// renew makes later calls use new connections: this node has a new certificate, and the others may
// soon reject the old one.
func (p *peers) renew() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for address, c := range p.conns {
		if next, err := p.dial(address); err == nil { // the address was valid before
			c.replace(next)
		}
	}
}

// retain closes the connections to all addresses that are not wanted.
func (p *peers) retain(wanted func(address string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for address, c := range p.conns {
		if !wanted(address) {
			delete(p.conns, address)
			c.close()
		}
	}
}

func (p *peers) close() { p.retain(func(string) bool { return false }) }

// peerConn is the connection to one member. It can be replaced while calls are in flight.
//
// Invariant: a replaced connection is closed once, when the last of its calls has ended.
type peerConn struct {
	mu      sync.Mutex // guards the fields below
	current *link      // nil once closed
	old     []*link    // replaced, with calls that have not ended
}

// link is one connection with the number of its calls.
type link struct {
	conn  *grpc.ClientConn
	calls int
}

var _ grpc.ClientConnInterface = (*peerConn)(nil)

// Invoke implements grpc.ClientConnInterface.
func (p *peerConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	l, err := p.acquire()
	if err != nil {
		return err
	}
	defer p.release(l)
	return l.conn.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements grpc.ClientConnInterface.
func (p *peerConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	l, err := p.acquire()
	if err != nil {
		return nil, err
	}
	s, err := l.conn.NewStream(ctx, desc, method, opts...)
	if err != nil {
		p.release(l)
		return nil, err
	}
	context.AfterFunc(s.Context(), func() { p.release(l) }) // the stream's context ends with it
	return s, nil
}

func (p *peerConn) acquire() (*link, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current == nil {
		return nil, status.Error(codes.Canceled, "the member has gone") // as for a closed connection
	}
	p.current.calls++
	return p.current, nil
}

func (p *peerConn) release(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.calls--
	if i := slices.Index(p.old, l); l.calls == 0 && i >= 0 {
		p.old = slices.Delete(p.old, i, i+1)
		_ = l.conn.Close()
	}
}

func (p *peerConn) replace(next *grpc.ClientConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.current
	p.current = &link{conn: next}
	if last.calls == 0 {
		_ = last.conn.Close()
		return
	}
	p.old = append(p.old, last)
}

func (p *peerConn) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range append(p.old, p.current) {
		_ = l.conn.Close() // its calls end
	}
	p.current, p.old = nil, nil
}
