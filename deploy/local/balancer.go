package local

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Balancer is a load balancer for connections: it forwards each new one to the next node that was
// ready when it last asked. It never retries a call, and neither do its clients.
type Balancer struct {
	nodes []backend
	next  atomic.Uint64
}

type backend struct {
	http, grpc string
	ready      *atomic.Bool
}

// NewBalancer returns a balancer that asks each node for its readiness at an interval until ctx
// ends. done waits for that.
func NewBalancer(ctx context.Context, every time.Duration, nodes ...*Node) (b *Balancer, done func()) {
	b = &Balancer{}
	var polls sync.WaitGroup
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 2 * time.Second}
	for _, n := range nodes {
		to := backend{n.HTTP, n.GRPC, &atomic.Bool{}}
		b.nodes = append(b.nodes, to)
		polls.Go(func() {
			t := time.NewTicker(every)
			defer t.Stop()
			for {
				to.ready.Store(isReady(ctx, client, to.http))
				select {
				case <-t.C:
				case <-ctx.Done():
					return
				}
			}
		})
	}
	return b, polls.Wait
}

func isReady(ctx context.Context, client *http.Client, address string) bool {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := client.Do(r)
	if err != nil {
		return false
	}
	_ = resp.Body.Close() // only the status counts
	return resp.StatusCode == http.StatusOK
}

// Await returns once a node is ready.
func (b *Balancer) Await(ctx context.Context) error {
	return Await(ctx, func(ctx context.Context) error {
		conn, err := b.DialGRPC(ctx, "")
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func (b *Balancer) dial(ctx context.Context, address func(backend) string) (net.Conn, error) {
	for range b.nodes {
		if to := b.nodes[b.next.Add(1)%uint64(len(b.nodes))]; to.ready.Load() {
			var d net.Dialer
			return d.DialContext(ctx, "tcp", address(to))
		}
	}
	return nil, errors.New("no node is ready")
}

// DialGRPC connects to the gRPC API of a node that is ready.
func (b *Balancer) DialGRPC(ctx context.Context, _ string) (net.Conn, error) {
	return b.dial(ctx, func(to backend) string { return to.grpc })
}

// HTTPClient is an HTTP/1.1 client without a connection pool: it sends its calls on one connection
// until a response closes that one, and never retries. It belongs to one goroutine.
type HTTPClient struct {
	Balancer *Balancer
	conn     net.Conn
	in       *bufio.Reader
}

// Publish sends an event as JSON. The node must accept it.
func (c *HTTPClient) Publish(ctx context.Context, event string) error {
	if c.conn == nil {
		var err error
		if c.conn, err = c.Balancer.dial(ctx, func(to backend) string { return to.http }); err != nil {
			return err
		}
		c.in = bufio.NewReader(c.conn)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.conn.RemoteAddr().String()+"/v1/events", strings.NewReader(event))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	if err := r.Write(c.conn); err != nil {
		return errors.Join(fmt.Errorf("sending to %s: %w", r.Host, err), c.Close())
	}
	resp, err := http.ReadResponse(c.in, r)
	if err != nil {
		return errors.Join(fmt.Errorf("no response from %s: %w", r.Host, err), c.Close())
	}
	answer, err := io.ReadAll(resp.Body)
	if resp.Close || err != nil {
		err = errors.Join(err, c.Close())
	}
	if resp.StatusCode != http.StatusOK || !bytes.Contains(answer, []byte(`"accepted":1`)) {
		err = errors.Join(err, fmt.Errorf("%s from %s: %s", resp.Status, r.Host, answer))
	}
	return err
}

// Close closes the connection; the next call opens another one.
func (c *HTTPClient) Close() error {
	if c.conn == nil {
		return nil
	}
	err := c.conn.Close()
	c.conn = nil
	return err
}
