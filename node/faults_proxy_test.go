package node

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/url"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// proxy forwards connections from a node to its broker, and injects network faults.
type proxy struct {
	listener net.Listener
	broker   string
	work     sync.WaitGroup

	mu sync.Mutex
	// links are the open connections: true if no fault was injected into them.
	links map[*link]bool
}

// link is one connection through a proxy.
type link struct {
	node, broker     *net.TCPConn
	toBroker, toNode valve
}

// valve delays bytes, and the end of the connection, while it is closed.
type valve struct {
	mu   sync.Mutex
	open chan struct{} // this channel is closed while the valve is open
}

func (v *valve) set(open bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	was := v.open != nil && isClosed(v.open)
	switch {
	case open && !was:
		if v.open == nil {
			v.open = make(chan struct{})
		}
		close(v.open)
	case !open && (was || v.open == nil):
		v.open = make(chan struct{})
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// wait returns once the valve is open.
func (v *valve) wait() {
	v.mu.Lock()
	open := v.open
	v.mu.Unlock()
	<-open
}

func newProxy(t *testing.T, addr, broker string) *proxy {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	p := &proxy{listener: l, broker: broker, links: map[*link]bool{}}
	p.work.Go(p.accept)
	t.Cleanup(func() {
		require.NoError(t, l.Close())
		p.heal()
		p.inject((*link).cut)
		p.work.Wait()
	})
	return p
}

func (p *proxy) accept() {
	for {
		node, err := p.listener.Accept()
		if err != nil {
			return
		}
		broker, err := net.Dial("tcp", p.broker)
		if err != nil {
			_ = node.Close()
			continue
		}
		l := &link{node: node.(*net.TCPConn), broker: broker.(*net.TCPConn)}
		l.toBroker.set(true)
		l.toNode.set(true)
		p.mu.Lock()
		p.links[l] = true
		p.mu.Unlock()
		p.work.Go(func() {
			var both sync.WaitGroup
			both.Go(func() { forward(l.broker, l.node, &l.toBroker) })
			both.Go(func() { forward(l.node, l.broker, &l.toNode) })
			both.Wait()
			l.close()
			p.mu.Lock()
			delete(p.links, l)
			p.mu.Unlock()
		})
	}
}

func (l *link) close() {
	_ = l.node.Close()
	_ = l.broker.Close()
}

// forward copies bytes from one side to the other, and then closes it for writing.
func forward(to, from *net.TCPConn, v *valve) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		v.wait()
		if n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
		}
		if err != nil {
			_ = to.CloseWrite()
			return
		}
	}
}

// inject injects a fault into every connection without one.
func (p *proxy) inject(fault func(*link)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l, intact := range p.links {
		if intact {
			fault(l)
			p.links[l] = false
		}
	}
}

// cut resets both connections.
func (l *link) cut() {
	_ = l.node.SetLinger(0)
	_ = l.broker.SetLinger(0)
	l.close()
}

// heal opens all valves: delayed bytes arrive late.
func (p *proxy) heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.toBroker.set(true)
		l.toNode.set(true)
	}
}

// reconnects returns how often each of the node's connections to the broker was opened again.
func (n *testNode) reconnects(t *testing.T) map[string]float64 {
	t.Helper()
	out := map[string]float64{}
	for _, name := range []string{"consume-0", "consume-1", "publish", "bridge"} {
		out[name] = n.metric(t, "footfall_rabbitmq_reconnects_total", name)
	}
	return out
}

// testBrokerStartsLate checks that a node waits for its broker.
func testBrokerStartsLate(t *testing.T, b *local.Broker, vhost string) {
	ports, err := local.ReservePorts(1)
	require.NoError(t, err)
	defer ports.Release()
	addr := local.Address(ports.Next())
	cfg := brokerConfig(t.TempDir(), throughProxy(t, b.URLIn(vhost, "node"), addr))
	var network *proxy
	n := startNode(t, cfg, func(o *Options) {
		o.Logger = slog.New(slog.NewTextHandler(logTrigger{"waiting for the broker", func() {
			if network == nil {
				network = newProxy(t, addr, b.Address())
			}
		}}, nil))
	})
	require.NotNil(t, network, "the node did not wait")
	n.publish(t, view("early", "bird", monday))
	n.waitIdle(t)
	require.EqualValues(t, 1, n.replayAll(t))
}

// logTrigger is a log that calls do when a line contains some words.
type logTrigger struct {
	words string
	do    func()
}

func (w logTrigger) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(w.words)) {
		w.do()
	}
	return len(line), nil
}

// testConnectionLost injects faults into the connections between a node and its broker under load.
// It cuts them, or delays all bytes in one direction or both until each side times out. In one case
// the delayed bytes arrive after the node has connected again.
func testConnectionLost(t *testing.T, b *local.Broker, vhost string) {
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 1<<32))
	p := newProxy(t, local.Address(0), b.Address())
	const late = "no bytes, which then arrive late"
	proxyURL := throughProxy(t, b.URLIn(vhost, "node"), p.listener.Addr().String())
	n := startNode(t, brokerConfig(t.TempDir(), proxyURL))
	l := newLoad(t, seed, b.URLIn(vhost, publisherUser), n.GRPCAddr(), n.cfg.Shards)
	l.start()

	faults := []struct {
		name string
		do   func(*link)
	}{
		{"cut", (*link).cut},
		{"no bytes to the broker", func(l *link) { l.toBroker.set(false) }},
		{"no bytes to the node", func(l *link) { l.toNode.set(false) }},
		{"no bytes", func(l *link) { l.toBroker.set(false); l.toNode.set(false) }},
		{late, func(l *link) { l.toBroker.set(false); l.toNode.set(false) }},
	}
	rounds := 1
	if local.Heavy() {
		rounds = 3
	} else { // each delay lasts until the heartbeats time out, so keep only the hardest one
		faults = append(faults[:1], faults[len(faults)-1])
	}
	for range rounds {
		rng.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
		for _, f := range faults {
			l.awaitBatches(rng.IntN(25))
			t.Log(f.name)
			before := n.reconnects(t)
			p.inject(f.do)
			until(t, func(context.Context) error {
				for name, count := range n.reconnects(t) {
					if count == before[name] {
						return fmt.Errorf("%s has not reconnected", name)
					}
				}
				return nil
			})
			if f.name == late {
				p.heal()
			}
		}
	}
	l.awaitBatches(10)
	l.finish()
	l.check(n)
}

// throughProxy returns a broker's URL with the proxy's address, and with short heartbeats.
func throughProxy(t *testing.T, broker, addr string) string {
	t.Helper()
	u, err := url.Parse(broker)
	require.NoError(t, err)
	u.Host, u.RawQuery = addr, "heartbeat=1"
	return u.String()
}
