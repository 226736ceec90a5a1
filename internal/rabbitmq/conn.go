package rabbitmq

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// closeTimeout bounds a graceful close; after it the socket is closed.
	closeTimeout = 2 * time.Second
	// minBackoff and defaultMaxBackoff bound the backoff before another attempt to connect or to
	// open a channel. It doubles with each attempt.
	minBackoff        = 100 * time.Millisecond
	defaultMaxBackoff = 2 * time.Second
	// defaultHeartbeat is the interval of heartbeats. A connection without any traffic for one and
	// a half of it is lost.
	defaultHeartbeat = 5 * time.Second
)

// Options configures a [Conn]. Only URL is required.
type Options struct {
	// URL is amqp://user:password@host:port/vhost, or amqps:// for TLS. Special characters of user
	// and password are percent-encoded. The URL names the user also where a client certificate
	// authenticates it (?auth_mechanism=external). It may name several brokers of one cluster: see
	// [SplitURL].
	URL string
	// Accept, if set, checks each new connection to one of several brokers. After an error the next
	// broker is tried. See [Topology.Holds].
	Accept func(*amqp.Connection) error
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

	// Heartbeat is the interval of heartbeats in whole seconds; 0 means 5 s. The broker closes a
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
// Of several brokers it uses the first that answers, and after a lost connection the next one.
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
	o       Options
	brokers []endpoint
	log     *slog.Logger
	m       *connSeries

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
	link    *link     // nil while disconnected
	err     error     // the reason while disconnected
	lost    time.Time // since when it is disconnected
	gen     uint64    // counts connections
	broker  int       // the index of the current or the last broker
	blocked bool
	reason  string        // why the broker blocks publishers
	changed chan struct{} // closed when another state replaces this one
}

// link is one AMQP connection, from dial to loss.
type link struct {
	gen     uint64
	broker  int
	conn    *amqp.Connection
	raw     net.Conn // below TLS
	out     *bufferedConn
	closes  chan *amqp.Error
	blocks  chan amqp.Blocking
	dropped sync.Once
	// left is why this side has dropped the connection, if it has said so.
	left atomic.Pointer[error]
}

// Open connects to a broker. An error is one line, and has a *ConnectError for each broker.
// After Open has succeeded, the connection reconnects by itself until Close.
func Open(ctx context.Context, o Options) (*Conn, error) {
	brokers, err := parseEndpoints(o.URL)
	if err != nil {
		return nil, err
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
	c := &Conn{o: o, brokers: brokers, log: logger(o.Logger).With("connection", o.Name)}
	c.m = o.Metrics.conn(o.Name)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.state.Store(&connState{changed: make(chan struct{})})
	l, err := c.dialAny(ctx, 0)
	if err != nil {
		c.cancel()
		return nil, err
	}
	c.setConnected(l)
	c.work.Go(func() { c.run(l) })
	return c, nil
}

// User returns the name of the broker's user that the connection authenticates as.
func (c *Conn) User() string { return c.brokers[0].uri.Username }

// Addr returns host and port of the current broker, or of the last one while disconnected.
func (c *Conn) Addr() string { return c.brokers[c.state.Load().broker].addr }

// Err returns nil while connected, else the reason, as Open does.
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

func (c *Conn) closedError() error { return &ConnectError{Addr: c.Addr(), Reason: "closed"} }

// drop closes the current socket, which ends all calls that hang in it. The connection then
// reconnects.
func (c *Conn) drop() {
	if l := c.state.Load().link; l != nil {
		l.drop()
	}
}

// leave drops the connection of a generation, if it is still the current one, so that the next
// broker is tried.
func (c *Conn) leave(gen uint64, why error) {
	if l := c.state.Load().link; l != nil && l.gen == gen {
		l.left.Store(&why)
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
			if why := l.left.Load(); why != nil {
				return &ConnectError{Addr: c.Addr(), Reason: "the connection was given up: " + (*why).Error()}
			}
			if e == nil {
				e = amqp.ErrClosed
			}
			return &ConnectError{Addr: c.Addr(), Reason: "the connection was lost", Err: e}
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
	l.close()
}

// close closes a connection gracefully, within closeTimeout.
func (l *link) close() {
	defer l.drop()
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
		l, err := c.dialAny(c.ctx, c.state.Load().broker+1)
		if c.ctx.Err() != nil {
			if l != nil {
				c.closeLink(l)
			}
			return nil
		}
		if err == nil {
			c.setConnected(l)
			c.m.reconnects.Inc()
			c.log.Info("broker connection restored", "broker", c.Addr())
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
		l.gen, s.broker = s.gen, l.broker
		s.link, s.err, s.blocked, s.reason = l, nil, false, ""
	})
	c.m.connected.Set(1)
}

func (c *Conn) setDisconnected(why error) {
	c.setState(func(s *connState) {
		if s.link != nil {
			s.lost = time.Now()
		}
		s.link, s.err, s.blocked, s.reason = nil, why, false, ""
	})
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
