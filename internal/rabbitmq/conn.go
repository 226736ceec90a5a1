package rabbitmq

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages/redact"
)

const (
	// handshakeTimeout bounds dialling, TLS and the AMQP handshake.
	handshakeTimeout = 15 * time.Second
	// closeTimeout bounds a graceful close; after it the socket is closed.
	closeTimeout = 2 * time.Second
	// minBackoff and defaultMaxBackoff bound the backoff before another attempt to connect or to
	// open a channel. It doubles with each attempt.
	minBackoff        = 100 * time.Millisecond
	defaultMaxBackoff = 5 * time.Second
	// defaultHeartbeat is the interval of heartbeats. A connection without any traffic for one and
	// a half of it is lost.
	defaultHeartbeat = 10 * time.Second
)

// Options configures a [Conn]. Only URL is required.
type Options struct {
	// URL is amqp://user:password@host:port/vhost, or amqps:// for TLS. Special characters of user
	// and password are percent-encoded. The URL names the user also where a client certificate
	// authenticates it (?auth_mechanism=external).
	URL string
	// Files are the PEM files for amqps. They are read again for each connection, so that
	// certificates can be renewed while a node runs. Without them the URL's cacertfile, certfile
	// and keyfile apply, else the system's certificate authorities.
	Files TLSFiles
	// Name distinguishes the connections of a process in logs and metrics: "publish".
	Name string
	// Client is the program that the broker's management page shows before Name: "footfall node-1".
	// Default: "footfall".
	Client string
	// Logger logs each lost connection and each reconnect; nil discards them.
	Logger *slog.Logger
	// Metrics may be nil.
	Metrics *Metrics

	// Heartbeat is the interval of heartbeats in whole seconds; 0 means 10 s. The broker closes a
	// connection after two to three of them without traffic, which is how it notices that a node is
	// suspended or cut off.
	Heartbeat time.Duration

	// For tests.
	dial       func(network, addr string) (net.Conn, error)
	maxBackoff time.Duration
}

// Conn is an AMQP connection that reconnects until Close. All methods may be called from any
// goroutine.
//
//	               lost
//	connected ───────────────► disconnected ◄──┐ dial failed: wait,
//	 ▲  │ ▲                    │ │         └───┘ twice as long each time
//	 │  │ └────── dialled ─────┘ │
//	 │  ▼ alarm          ▲       │
//	 blocked ─────── lost┘       │
//	    │                        │
//	    └──────► closed ◄────────┘
//
// Each reconnect begins a new generation. A channel belongs to one generation and ends with it;
// the code that opened the channel must open another one, and declare and consume again.
//
// A broker with a memory or disk alarm stops reading from connections that publish. Writes then
// hang inside amqp091-go, which ignores contexts and holds its locks meanwhile. Therefore
//
//   - a blocked connection opens no channels;
//   - calls that write run in goroutines of their own, and their callers can stop waiting;
//   - a lost or closed connection closes its socket first, which releases those locks.
type Conn struct {
	o      Options
	user   string
	addr   string
	secure bool // TLS
	log    *slog.Logger
	m      *connSeries

	// state is replaced, never changed; mu orders replacements.
	mu    sync.Mutex
	state atomic.Pointer[connState]

	// writing is held by the publisher that writes a batch.
	writing sync.Mutex

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	work   sync.WaitGroup // the reconnect loop, and calls that outlive their callers
}

// connState is an immutable snapshot of a connection's state.
type connState struct {
	link    *link  // nil while disconnected
	err     error  // the reason while disconnected
	gen     uint64 // counts connections
	blocked bool
	reason  string        // why the broker blocks publishers
	changed chan struct{} // closed when another state replaces this one
}

// link is one AMQP connection, from dial to loss.
type link struct {
	gen     uint64
	conn    *amqp.Connection
	raw     net.Conn // below TLS
	out     *bufferedConn
	closes  chan *amqp.Error
	blocks  chan amqp.Blocking
	dropped sync.Once
}

// Open connects to the broker. An error is a *ConnectError that gives the cause in one line.
// After Open has succeeded, the connection reconnects by itself until Close.
func Open(ctx context.Context, o Options) (*Conn, error) {
	if err := redact.CheckURL(o.URL); errors.Is(err, redact.ErrList) {
		return nil, &ConnectError{Addr: "the broker", Reason: "the URL " + err.Error()}
	}
	uri, err := amqp.ParseURI(o.URL)
	if err != nil || redact.CheckURL(o.URL) != nil {
		// The cause may contain parts of the password.
		return nil, &ConnectError{Addr: "the broker", Reason: "the URL is not of the form amqp://user:password@host:port/vhost; " +
			"special characters of user and password must be percent-encoded"}
	}
	if o.Heartbeat == 0 {
		o.Heartbeat = defaultHeartbeat
	}
	if o.maxBackoff == 0 {
		o.maxBackoff = defaultMaxBackoff
	}
	if o.Client == "" {
		o.Client = "footfall"
	}
	c := &Conn{
		o: o, user: uri.Username, addr: address(uri), secure: uri.Scheme == "amqps",
		log: logger(o.Logger).With("connection", o.Name),
	}
	c.m = o.Metrics.conn(o.Name)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.state.Store(&connState{changed: make(chan struct{})})
	l, err := c.dial(ctx)
	if err != nil {
		c.cancel()
		return nil, err
	}
	c.setConnected(l)
	c.work.Go(func() { c.run(l) })
	return c, nil
}

// User returns the name of the broker's user that the connection authenticates as.
func (c *Conn) User() string { return c.user }

// Addr returns host and port of the broker.
func (c *Conn) Addr() string { return c.addr }

// Err returns nil while connected, else a *ConnectError with the reason.
func (c *Conn) Err() error {
	if s := c.state.Load(); s.link == nil {
		return s.err
	}
	return nil
}

// ending reports whether the current connection is lost or closing.
func (c *Conn) ending() bool {
	l := c.state.Load().link
	return c.ctx.Err() != nil || l == nil || l.conn.IsClosed()
}

// Blocked reports whether the broker blocks publishers (a memory or disk alarm), and its reason.
func (c *Conn) Blocked() (reason string, blocked bool) {
	s := c.state.Load()
	return s.reason, s.blocked
}

// Changed returns a channel that is closed when the result of Err, Blocked or Generation may have
// changed.
func (c *Conn) Changed() <-chan struct{} { return c.state.Load().changed }

// Generation counts the connections: 1 is the first.
func (c *Conn) Generation() uint64 { return c.state.Load().gen }

// Close ends the connection and everything on it within two seconds. It is idempotent.
func (c *Conn) Close() error {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.work.Wait()
	return nil
}

func (c *Conn) closedError() error { return &ConnectError{Addr: c.addr, Reason: "closed"} }

// drop closes the current socket, which ends all calls that hang in it. The connection then
// reconnects.
func (c *Conn) drop() {
	if l := c.state.Load().link; l != nil {
		l.drop()
	}
}

// run reconnects until Close.
func (c *Conn) run(l *link) {
	for l != nil {
		why := c.watch(l)
		l.drop()
		c.setDisconnected(why)
		if c.ctx.Err() != nil {
			return
		}
		c.log.Warn("broker connection lost", "reason", why)
		l = c.redial()
	}
}

// watch follows one connection until it ends, and returns the reason.
func (c *Conn) watch(l *link) error {
	for {
		select {
		case e := <-l.closes:
			if e == nil {
				e = amqp.ErrClosed
			}
			return &ConnectError{Addr: c.addr, Reason: "the connection was lost", Err: e}
		case b, ok := <-l.blocks:
			if !ok { // lost
				l.blocks = nil
				continue
			}
			c.setBlocked(b.Active, b.Reason)
		case <-c.ctx.Done():
			c.closeLink(l)
			return c.closedError()
		}
	}
}

// closeLink closes a connection gracefully, or by its socket if the broker does not read from it.
func (c *Conn) closeLink(l *link) {
	if _, blocked := c.Blocked(); blocked {
		l.drop()
		return
	}
	stop := time.AfterFunc(closeTimeout, l.drop)
	defer stop.Stop()
	_ = l.conn.CloseDeadline(time.Now().Add(closeTimeout))
}

// drop closes the socket. amqp091-go then releases its locks and ends.
func (l *link) drop() { l.dropped.Do(func() { l.raw.Close() }) }

// redial dials until it is connected; nil after Close.
func (c *Conn) redial() *link {
	delays := newBackoff(minBackoff, c.o.maxBackoff)
	for {
		select { // also before the first attempt, so that the nodes do not reconnect together
		case <-time.After(delays.NextBackOff()):
		case <-c.ctx.Done():
			return nil
		}
		l, err := c.dial(c.ctx)
		if c.ctx.Err() != nil {
			if l != nil {
				c.closeLink(l)
			}
			return nil
		}
		if err == nil {
			c.setConnected(l)
			c.m.reconnects.Inc()
			c.log.Info("broker connection restored")
			return l
		}
		if previous := c.Err(); previous == nil || previous.Error() != err.Error() {
			c.log.Warn("cannot connect to the broker", "reason", err)
		}
		c.setDisconnected(err)
	}
}

// newBackoff returns an exponential backoff with jitter. Each delay is between half and all of its
// nominal value.
func newBackoff(first, limit time.Duration) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: first * 3 / 4, MaxInterval: limit * 3 / 4, Multiplier: 2, RandomizationFactor: 1. / 3,
	}
}

// dial makes one attempt to connect. An error is a *ConnectError.
func (c *Conn) dial(ctx context.Context) (*link, error) {
	l := &link{}
	config := amqp.Config{
		Heartbeat:  c.o.Heartbeat,
		Locale:     "en_US",
		Properties: amqp.NewConnectionProperties(),
	}
	config.Properties.SetClientConnectionName(c.o.Client + " " + c.o.Name)
	if c.o.Files != (TLSFiles{}) {
		t, err := c.o.Files.Config()
		if err != nil {
			return nil, &ConnectError{Addr: c.addr, Reason: "TLS files", Err: err}
		}
		config.TLSClientConfig = t
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	unwatch := func() bool { return true }
	config.Dial = func(network, addr string) (net.Conn, error) {
		raw, err := c.dialTCP(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		l.raw, l.out = raw, &bufferedConn{Conn: raw}
		// The handshake with a silent broker ends with ctx.
		unwatch = context.AfterFunc(ctx, l.drop)
		return l.out, nil
	}
	conn, err := amqp.DialConfig(c.o.URL, config)
	if !unwatch() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		if l.raw != nil {
			l.drop()
		}
		return nil, connectError(ctx, c.addr, c.user, l.raw != nil, c.secure, err)
	}
	// amqp091-go sets a read deadline with each frame that it reads, and clears it at the end of
	// the handshake. Without this deadline, a broker that falls silent right then would never time
	// out.
	if h := conn.Config.Heartbeat; h > 0 {
		_ = l.raw.SetReadDeadline(time.Now().Add(h * 3 / 2))
	}
	l.conn = conn
	l.closes = conn.NotifyClose(make(chan *amqp.Error, 1))
	l.blocks = conn.NotifyBlocked(make(chan amqp.Blocking, 8))
	return l, nil
}

func (c *Conn) dialTCP(ctx context.Context, network, addr string) (net.Conn, error) {
	if c.o.dial != nil {
		return c.o.dial(network, addr)
	}
	var d net.Dialer
	return d.DialContext(ctx, network, addr)
}

// setState replaces the state and wakes all goroutines that wait for a change.
func (c *Conn) setState(change func(s *connState)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.state.Load()
	s := *old
	s.changed = make(chan struct{})
	change(&s)
	c.state.Store(&s)
	close(old.changed)
}

func (c *Conn) setConnected(l *link) {
	c.setState(func(s *connState) {
		s.gen++
		l.gen = s.gen
		s.link, s.err, s.blocked, s.reason = l, nil, false, ""
	})
	c.m.connected.Set(1)
}

func (c *Conn) setDisconnected(why error) {
	c.setState(func(s *connState) { s.link, s.err, s.blocked, s.reason = nil, why, false, "" })
	c.m.connected.Set(0)
	c.m.blocked.Set(0)
}

func (c *Conn) setBlocked(blocked bool, reason string) {
	c.setState(func(s *connState) { s.blocked, s.reason = blocked, reason })
	if blocked {
		c.m.blocked.Set(1)
		c.log.Warn("broker blocks publishers", "reason", reason)
	} else {
		c.m.blocked.Set(0)
		c.log.Info("broker accepts messages again")
	}
}

func logger(l *slog.Logger) *slog.Logger {
	if l == nil {
		return slog.New(slog.DiscardHandler)
	}
	return l
}
