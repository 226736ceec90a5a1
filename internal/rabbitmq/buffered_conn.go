package rabbitmq

import (
	"net"
	"sync"
)

// maxBuffered bounds the bytes that a bufferedConn holds.
const maxBuffered = 64 << 10

// bufferedConn is a connection that can collect writes and send them in one piece. amqp091-go
// writes each message by itself, which costs a system call here and a wake-up of the broker.
//
// Between startBuffering and stopBuffering, the caller must not wait for an answer of the broker.
type bufferedConn struct {
	net.Conn

	mu        sync.Mutex // orders writes
	buffering bool
	buffer    []byte
}

func (c *bufferedConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.buffering {
		if len(c.buffer)+len(p) <= maxBuffered {
			c.buffer = append(c.buffer, p...)
			return len(p), nil
		}
		if err := c.flush(); err != nil {
			return 0, err
		}
	}
	return c.Conn.Write(p)
}

func (c *bufferedConn) startBuffering() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buffering = true
}

// stopBuffering sends the buffered bytes. If that fails it closes the connection, since the
// buffered writes have already reported success.
func (c *bufferedConn) stopBuffering() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buffering = false
	err := c.flush()
	if err != nil {
		_ = c.Close()
	}
	return err
}

func (c *bufferedConn) flush() error {
	if len(c.buffer) == 0 {
		return nil
	}
	_, err := c.Conn.Write(c.buffer)
	c.buffer = c.buffer[:0]
	return err
}
