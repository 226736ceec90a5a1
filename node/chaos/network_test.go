package chaos

import (
	"io"
	"maps"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// network connects the processes of a test: everything between two nodes, and between a node and a
// server, passes a proxy in this process that knows the sender.
//
//	n1 ──► proxy of n2's gRPC (TCP) ────────────► n2      n1 ──► proxy of n1's broker ────► broker
//	n1 ──► proxy of n2's gossip (TCP, UDP) ─────► n2      n1 ──► proxy of n1's database ──► PostgreSQL
//
// A test can block each direction of each pair. The proxies then drop packets of UDP, and hold back
// the data of TCP connections until the direction is open again, as if TCP had repeated it.
//
// Each node has its own proxies of the servers. All nodes share the proxies of a node, and connect
// from any port; the kernel knows which process that is.
type network struct {
	work sync.WaitGroup

	mu      sync.Mutex // guards what follows
	blocked map[direction]bool
	changed chan struct{} // closed by every change of blocked
	closed  bool
	pids    map[int]string        // nodes by process
	hosts   map[netip.Addr]string // nodes by the address that they send packets from
	closers []io.Closer
	conns   map[*net.TCPConn]direction

	searches  atomic.Int64         // begun ones
	searching sync.Mutex           // held during a search; guards what follows
	senders   map[addresses]string // nodes by connection, as the last search found them
}

// addresses are a connection's local and remote address.
type addresses struct{ own, other string }

// direction is the traffic from one node or server to another.
type direction struct{ from, to string }

func newNetwork(t *testing.T) *network {
	n := &network{
		blocked: map[direction]bool{}, changed: make(chan struct{}),
		pids: map[int]string{}, hosts: map[netip.Addr]string{}, conns: map[*net.TCPConn]direction{},
	}
	t.Cleanup(func() {
		n.mu.Lock()
		n.closed = true
		close(n.changed)
		for _, c := range n.closers {
			_ = c.Close()
		}
		for c := range n.conns {
			_ = c.Close()
		}
		n.mu.Unlock()
		n.work.Wait()
	})
	return n
}

// block blocks directions until heal is called.
func (n *network) block(directions ...direction) (heal func()) {
	n.set(directions, true)
	return func() { n.set(directions, false) }
}

func (n *network) set(directions []direction, blocked bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range directions {
		n.blocked[d] = blocked
	}
	if !n.closed {
		close(n.changed)
		n.changed = make(chan struct{})
	}
}

// reset ends all connections between a and b with an RST, as a firewall does that has restarted.
func (n *network) reset(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c, d := range n.conns {
		if d == (direction{a, b}) || d == (direction{b, a}) {
			_ = c.SetLinger(0)
			_ = c.Close()
		}
	}
}

// both returns the two directions between a and b.
func both(a, b string) []direction { return []direction{{a, b}, {b, a}} }

func (n *network) open(d direction) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.blocked[d] && !n.closed
}

// awaitOpen returns true once a direction is open, and false at the end of the test.
func (n *network) awaitOpen(d direction) bool {
	for {
		n.mu.Lock()
		if n.closed || !n.blocked[d] {
			defer n.mu.Unlock()
			return !n.closed
		}
		changed := n.changed
		n.mu.Unlock()
		<-changed
	}
}

// process registers the process of a node, in place of its last one.
func (n *network) process(pid int, name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.pids, func(_ int, other string) bool { return other == name })
	n.pids[pid] = name
}

// sender registers the address that a node sends packets from.
func (n *network) sender(addr netip.Addr, name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[addr] = name
}

// tcp starts a proxy that listens on an address and forwards connections of the node from, or of
// any if that is empty, to target, the address of the node or server to.
func (n *network) tcp(t *testing.T, at, from, to, target string) {
	t.Helper()
	l, err := net.Listen("tcp4", at)
	require.NoError(t, err)
	n.closeAtEnd(l)
	n.work.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			n.work.Go(func() { n.serve(conn.(*net.TCPConn), from, to, target) })
		}
	})
}

func (n *network) closeAtEnd(c io.Closer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closers = append(n.closers, c)
}

// identify returns the node that has made a connection; "" if it has closed it already.
//
// Each search serves all connections that were there when it began: it takes milliseconds, and
// after a failure nodes open hundreds of connections.
func (n *network) identify(client *net.TCPConn) string {
	before := n.searches.Load()
	n.searching.Lock()
	defer n.searching.Unlock()
	if n.searches.Load() == before {
		n.searches.Add(1)
		n.mu.Lock()
		pids := maps.Clone(n.pids)
		n.mu.Unlock()
		n.senders = findSenders(pids)
	}
	return n.senders[addressesOf(client)]
}

// serve forwards a connection that a node has made.
func (n *network) serve(client *net.TCPConn, from, to, target string) {
	defer client.Close()
	if from == "" {
		if from = n.identify(client); from == "" {
			return
		}
	}
	request, response := direction{from, to}, direction{to, from}
	if !n.awaitOpen(request) || !n.awaitOpen(response) { // TCP's handshake needs both directions
		return
	}
	conn, err := net.Dial("tcp4", target)
	if err != nil {
		return
	}
	server := conn.(*net.TCPConn)
	defer server.Close()
	n.mu.Lock()
	if n.closed {
		n.mu.Unlock()
		return
	}
	n.conns[client], n.conns[server] = request, response
	n.mu.Unlock()
	var both sync.WaitGroup
	both.Go(func() { n.copy(server, client, request) })
	both.Go(func() { n.copy(client, server, response) })
	both.Wait()
	n.mu.Lock()
	delete(n.conns, client)
	delete(n.conns, server)
	n.mu.Unlock()
}

// copy forwards data in one direction while that is open, and then the end of the stream.
func (n *network) copy(to, from *net.TCPConn, d direction) {
	buf := make([]byte, 64<<10)
	for {
		read, err := from.Read(buf)
		if !n.awaitOpen(d) {
			return
		}
		if read > 0 {
			if _, err := to.Write(buf[:read]); err != nil {
				_ = from.CloseRead()
				return
			}
		}
		if err != nil {
			_ = to.CloseWrite()
			return
		}
	}
}

// udp starts a proxy that listens on an address and forwards packets of nodes to target, the
// address of the node to.
func (n *network) udp(t *testing.T, at, to, target string) {
	t.Helper()
	addr, err := net.ResolveUDPAddr("udp4", at)
	require.NoError(t, err)
	c, err := net.ListenUDP("udp4", addr)
	require.NoError(t, err)
	n.closeAtEnd(c)
	destination, err := netip.ParseAddrPort(target)
	require.NoError(t, err)
	n.work.Go(func() {
		buf := make([]byte, 64<<10)
		for {
			size, source, err := c.ReadFromUDPAddrPort(buf)
			if err != nil {
				if n.isClosed() {
					return
				}
				continue // the destination did not listen for an earlier packet
			}
			n.mu.Lock()
			from := n.hosts[source.Addr().Unmap()]
			n.mu.Unlock()
			if n.open(direction{from, to}) {
				_, _ = c.WriteToUDPAddrPort(buf[:size], destination) // packets may be lost
			}
		}
	})
}

func (n *network) isClosed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.closed
}
