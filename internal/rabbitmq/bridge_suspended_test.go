package rabbitmq

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// suspendable is a connection of a process that can be suspended: its reads and writes wait until
// it continues.
type suspendable struct {
	net.Conn
	running *sync.RWMutex // locked while the process is suspended
}

func (s *suspendable) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.running.RLock()
	defer s.running.RUnlock()
	return n, err
}

func (s *suspendable) Write(b []byte) (int, error) {
	s.running.RLock()
	defer s.running.RUnlock()
	return s.Conn.Write(b)
}

// TestBridgeSuspended suspends the node whose bridge is active, with messages that it has received
// and not moved. Another bridge takes over after a few missed heartbeats, and nothing is lost,
// doubled or out of order, also when the first node continues.
func TestBridgeSuspended(t *testing.T) {
	local.SkipUnlessHeavy(t)
	r := newBridgeTest(t, sharedBroker(t), 32) // with few shards a bridge often changes its channel, and another one takes over at once
	var running sync.RWMutex
	conn, err := Open(t.Context(), Options{
		URL: r.broker.URL(), Name: "suspended", Heartbeat: time.Second, maxBackoff: 200 * time.Millisecond, Logger: testLogger(t),
		dial: func(network, addr string) (net.Conn, error) {
			c, err := net.Dial(network, addr)
			return &suspendable{c, &running}, err
		},
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close()) }()
	// The broker closes a connection after two to three missed heartbeats, so this bounds the
	// takeover.
	require.Equal(t, time.Second, conn.state.Load().link.conn.Config.Heartbeat)
	first, err := NewBridge(BridgeOptions{Conn: conn, Topology: r.Topology, Logger: testLogger(t).With("bridge", "first")})
	require.NoError(t, err)
	stopFirst := r.run(first)
	defer stopFirst()
	await(t, "the first bridge is active", func() bool { return first.Status().State == BridgeActive })
	second := r.bridge("second")
	stopSecond := r.run(second)
	defer stopSecond()

	p, gen := newPublished(), &traffic{rng: rand.New(rand.NewPCG(4, 4)), customers: 300}
	r.fill(p, gen, 300)
	await(t, "the first bridge is working", func() bool { return first.Status().Messages > 0 })
	running.Lock()
	r.fill(p, gen, 300)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.NoError(t, second.Flush(ctx))
	require.Equal(t, BridgeActive, second.Status().State)
	running.Unlock()
	await(t, "the first node notices that the broker has closed its connection", func() bool { return conn.Generation() > 1 })

	r.fill(p, gen, 100)
	r.finish(p)
	await(t, "no message waits", func() bool { waiting, oldest := second.Backlog(); return waiting == 0 && oldest == 0 })
	stopSecond()
	stopFirst()
	r.check(p)
}
