package postgresstore

import (
	"bytes"
	"net"
	"net/url"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// verdict says what a proxy does with a piece of data.
type verdict int

const (
	pass verdict = iota
	// cutBefore and cutAfter close both connections, before or after forwarding the piece.
	cutBefore
	cutAfter
	// hold closes the connection to the client. The one to the server stays open, without the
	// piece, until the test calls deliver.
	hold
	// holdHalf forwards the first half of the piece, then does the same.
	holdHalf
)

// proxy forwards connections from a store to its database and injects faults.
type proxy struct {
	target string
	// decide returns the verdict for each piece.
	decide func(fromClient bool, piece []byte) verdict

	listener net.Listener
	mu       sync.Mutex
	conns    map[net.Conn]bool
	held     []heldPiece
	wg       sync.WaitGroup
}

type heldPiece struct {
	server net.Conn
	piece  []byte
}

// newProxy returns a proxy to the database of a URL, and the URL of the proxy.
func newProxy(t *testing.T, addr string, decide func(fromClient bool, piece []byte) verdict) (*proxy, string) {
	t.Helper()
	u, err := url.Parse(addr)
	require.NoError(t, err)
	p := &proxy{target: u.Host, decide: decide, conns: map[net.Conn]bool{}}
	p.listener, err = net.Listen("tcp4", "127.0.0.1:0")
	require.NoError(t, err)
	u.Host = p.listener.Addr().String()
	p.wg.Go(p.accept)
	t.Cleanup(func() {
		_ = p.listener.Close()
		p.mu.Lock()
		for c := range p.conns {
			_ = c.Close()
		}
		p.conns = nil
		p.mu.Unlock()
		p.wg.Wait()
	})
	return p, u.String()
}

func (p *proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp4", p.target)
		if err != nil {
			_ = client.Close()
			continue
		}
		p.mu.Lock()
		if p.conns == nil {
			_, _ = client.Close(), server.Close()
		} else {
			p.conns[client], p.conns[server] = true, true
			p.wg.Go(func() { p.pump(client, server, true) })
			p.wg.Go(func() { p.pump(server, client, false) })
		}
		p.mu.Unlock()
	}
}

func (p *proxy) pump(from, to net.Conn, fromClient bool) {
	holding := false
	defer func() {
		_ = from.Close()
		if !holding {
			_ = to.Close()
		}
	}()
	buf := make([]byte, 16<<10)
	for {
		n, err := from.Read(buf)
		if err != nil {
			p.mu.Lock()
			for _, h := range p.held {
				// hold has already closed the connection to the client.
				holding = holding || h.server == to
			}
			p.mu.Unlock()
			return
		}
		v := p.decide(fromClient, buf[:n])
		switch v {
		case cutBefore:
			return
		case cutAfter:
			_ = from.Close() // first, or a quick answer could still get through
		case hold, holdHalf:
			holding = true
			half := 0
			if v == holdHalf {
				half = n / 2
				if _, err := to.Write(buf[:half]); err != nil {
					return
				}
			}
			p.mu.Lock()
			p.held = append(p.held, heldPiece{to, bytes.Clone(buf[half:n])})
			p.mu.Unlock()
			return
		}
		if _, err := to.Write(buf[:n]); err != nil || v == cutAfter {
			return
		}
	}
}

// deliver sends the held pieces to the server.
func (p *proxy) deliver() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range p.held {
		_, _ = h.server.Write(h.piece)
	}
}
