package rabbitmq

import (
	"bytes"
	"errors"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// writes is a connection that records what is written to it.
type writes struct {
	net.Conn
	pieces [][]byte
	err    error
	closed bool
}

func (w *writes) Write(p []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	w.pieces = append(w.pieces, bytes.Clone(p))
	return len(p), nil
}

func (w *writes) Close() error {
	w.closed = true
	return nil
}

func write(t *testing.T, c *bufferedConn, texts ...string) {
	t.Helper()
	for _, text := range texts {
		n, err := c.Write([]byte(text))
		require.NoError(t, err)
		require.Equal(t, len(text), n)
	}
}

func TestBufferedConnWritesOnce(t *testing.T) {
	w := &writes{}
	c := &bufferedConn{Conn: w}
	write(t, c, "a", "b")
	require.Equal(t, [][]byte{[]byte("a"), []byte("b")}, w.pieces)
	for range 2 {
		w.pieces = nil
		c.startBuffering()
		write(t, c, "c", "d", "e")
		require.Empty(t, w.pieces)
		require.NoError(t, c.stopBuffering())
		require.Equal(t, [][]byte{[]byte("cde")}, w.pieces)
	}
	w.pieces = nil
	write(t, c, "f")
	require.NoError(t, c.stopBuffering())
	require.Equal(t, [][]byte{[]byte("f")}, w.pieces)
}

func TestBufferedConnIsBounded(t *testing.T) {
	w := &writes{}
	c := &bufferedConn{Conn: w}
	c.startBuffering()
	var all []byte
	for i := range 100 {
		piece := bytes.Repeat([]byte{byte(i)}, i*i*10)
		all = append(all, piece...)
		write(t, c, string(piece))
		require.LessOrEqual(t, len(c.buffer), maxBuffered)
	}
	require.NoError(t, c.stopBuffering())
	require.Equal(t, all, bytes.Join(w.pieces, nil))
}

func TestBufferedConnClosesAfterFailedWrite(t *testing.T) {
	w := &writes{err: errors.New("broken")}
	c := &bufferedConn{Conn: w}
	c.startBuffering()
	write(t, c, "a")
	require.False(t, w.closed)
	require.ErrorIs(t, c.stopBuffering(), w.err)
	require.True(t, w.closed)
	require.NoError(t, c.stopBuffering(), "nothing is left to write")
}
