package rabbitmq

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// cutAtConsume is a connection that breaks when the client opens a consumer, as often as left says.
type cutAtConsume struct {
	net.Conn
	left *atomic.Int32
}

func (c cutAtConsume) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte{0, 60, 0, 20}) && c.left.Add(-1) >= 0 { // basic.consume
		_ = c.Close()
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

// A reader retries as long as connections break: only answers of the broker count towards
// lagTimeout.
func TestReaderOutlivesConnections(t *testing.T) {
	var left atomic.Int32
	o := logOptions(t, sharedBroker(t).URL(), newTopology(1))
	o.consumers, o.lagTimeout = 1, time.Millisecond
	o.Connection.dial = func(network, addr string) (net.Conn, error) {
		c, err := net.Dial(network, addr)
		return cutAtConsume{c, &left}, err
	}
	l := openLog(t, o)
	r, err := l.Open(t.Context(), 0, messages.LogPosition{})
	require.NoError(t, err)
	defer func() { require.NoError(t, r.Close()) }()
	var batch messages.RecordBatch
	for _, body := range []string{"before", "after"} {
		require.NoError(t, l.Append(t.Context(), 0, []messages.Record{{Type: messages.EventRecord, Body: []byte(body)}}))
		require.NoError(t, r.Next(t.Context(), &batch))
		require.Equal(t, body, string(batch.Records[0].Body))
		left.Store(3)
		l.consume[0].drop()
	}
}
