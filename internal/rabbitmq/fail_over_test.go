package rabbitmq

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
)

// A connection passes over a broker that is down and one that hangs, and goes on to the next one
// when it loses its broker.
func TestConnFailsOver(t *testing.T) {
	b := sharedBroker(t)
	hung, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, and nobody answers
	require.NoError(t, err)
	t.Cleanup(func() { hung.Close() })
	first, second := newProxy(t, b.Address()), newProxy(t, b.Address())
	list := func(addrs ...string) string {
		return strings.Replace(b.URL(), b.Address(), strings.Join(addrs, ","), 1)
	}

	c := openConn(t, Options{URL: list("127.0.0.1:1", hung.Addr().String(), first.ln.Addr().String(), second.ln.Addr().String())})
	require.Equal(t, first.ln.Addr().String(), c.Addr())
	first.cut()
	until(t, c, func() bool { return c.Generation() > 1 })
	require.Equal(t, second.ln.Addr().String(), c.Addr())

	_, err = Open(t.Context(), Options{URL: "amqp://u:s3cret@127.0.0.1:1,amqp://u:s3cret@127.0.0.1:2"})
	require.Regexp(t, `^rabbitmq at 127.0.0.1:1: no connection: .*; rabbitmq at 127.0.0.1:2: no connection: .*$`, err.Error())
	require.NotContains(t, err.Error(), "s3cret")
}

// testStrayBroker lists a broker that is not in the shared broker's cluster. It must not get the
// log's streams or events, neither at the start nor in a fail-over.
func testStrayBroker(t *testing.T, stray *local.Broker) {
	topology, p := newTopology(1), newProxy(t, sharedBroker(t).Address())
	name := openLog(t, logOptions(t, sharedBroker(t).URL(), topology)).UUID()
	l := openLog(t, logOptions(t, stray.URL()+","+p.url(sharedBroker(t)), topology))
	require.Equal(t, name, l.UUID())
	reports := l.InspectBrokers(t.Context())
	require.Contains(t, reports[0].Problem(), "does not hold the log")
	require.Empty(t, reports[1].Problem())

	require.NotEqual(t, name, openLog(t, logOptions(t, stray.URL(), topology)).UUID())
	p.refuse(true)
	p.cut()
	until(t, l.publish, func() bool { return errors.Is(l.publish.Err(), errNoLog) })
	require.ErrorIs(t, l.Unreachable(), errNoLog)
	require.Error(t, l.Append(t.Context(), 0, []messages.Record{{Body: []byte("lost")}}))
}

// A broker that answers heartbeats but confirms nothing is left for the next one.
func TestAppendsLeaveStalledBroker(t *testing.T) {
	local.SkipUnlessHeavy(t)
	b := sharedBroker(t)
	other := newProxy(t, b.Address())
	o := logOptions(t, b.URL()+","+other.url(b), newTopology(1))
	var mute atomic.Bool
	o.Connection.dial = func(network, addr string) (net.Conn, error) {
		conn, err := net.Dial(network, addr)
		if err != nil || addr != b.Address() {
			return conn, err
		}
		return &onlyHeartbeats{conn, &mute}, nil
	}
	l, record := openLog(t, o), []messages.Record{{Body: []byte("event")}}
	require.NoError(t, l.Append(t.Context(), 0, record))
	mute.Store(true)
	failed := make(chan error, 1)
	go func() { failed <- l.Append(t.Context(), 0, record) }()
	require.Eventually(t, func() bool { return l.Unreachable() != nil }, time.Minute, 10*time.Millisecond)
	require.ErrorContains(t, l.ReadErr(0), "does not confirm appends")
	require.ErrorContains(t, <-failed, "send the events again")
	require.Eventually(t, func() bool { return l.Append(t.Context(), 0, record) == nil && l.Unreachable() == nil }, time.Minute, 100*time.Millisecond)
	require.Equal(t, other.ln.Addr().String(), l.publish.Addr())
	require.Equal(t, other.ln.Addr().String(), l.readConn(0).Addr())
}

// onlyHeartbeats discards all other writes while mute is set.
type onlyHeartbeats struct {
	net.Conn
	mute *atomic.Bool
}

func (c *onlyHeartbeats) Write(b []byte) (int, error) {
	const heartbeatFrame = 8
	if c.mute.Load() && b[0] != heartbeatFrame {
		return len(b), nil
	}
	return c.Conn.Write(b)
}
