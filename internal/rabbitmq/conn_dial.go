package rabbitmq

import (
	"context"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// handshakeTimeout bounds dialling, TLS and the AMQP handshake. With several brokers the bound
	// is failOverTimeout, since a broker that hangs delays the next attempt at the others.
	handshakeTimeout = 15 * time.Second
	failOverTimeout  = 5 * time.Second
	// headStart is how long a broker may take to accept a connection before the next one is tried
	// as well.
	headStart = time.Second
)

// dialAny makes one attempt at each broker, in order from the one with the index first, and returns
// the first connection that succeeds. An error is, or wraps, a *ConnectError for each broker.
func (c *Conn) dialAny(ctx context.Context, first int) (*link, error) {
	n := len(c.brokers)
	if n == 1 {
		return c.dial(ctx, 0, handshakeTimeout)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type attempt struct {
		broker int
		link   *link
		err    error
	}
	var (
		ended   = make(chan attempt)
		errs    = make(connectErrors, n)
		winner  *link
		started int
	)
	for done := 0; done < started || started < n && winner == nil; {
		var next <-chan time.Time
		if started < n && winner == nil {
			broker := (first + started) % n
			go func() {
				l, err := c.dial(ctx, broker, failOverTimeout)
				ended <- attempt{broker, l, err}
			}()
			started++
			next = time.After(headStart)
		}
		select {
		case <-next:
		case a := <-ended:
			done++
			switch {
			case a.err != nil:
				errs[a.broker] = a.err
			case winner == nil:
				winner = a.link
				cancel()
			default:
				a.link.drop()
			}
		}
	}
	if winner == nil {
		return nil, errs
	}
	return winner, nil
}

// dial makes one attempt to connect to a broker. An error is a *ConnectError.
func (c *Conn) dial(ctx context.Context, broker int, timeout time.Duration) (*link, error) {
	to := c.brokers[broker]
	l := &link{broker: broker}
	config := amqp.Config{
		Heartbeat:  c.o.Heartbeat,
		Locale:     "en_US",
		Properties: amqp.NewConnectionProperties(),
	}
	config.Properties.SetClientConnectionName(c.o.Client + " " + c.o.Name)
	if c.o.Files != (TLSFiles{}) {
		t, err := c.o.Files.Config()
		if err != nil {
			return nil, &ConnectError{Addr: to.addr, Reason: "TLS files", Err: err}
		}
		config.TLSClientConfig = t
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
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
	conn, err := amqp.DialConfig(to.url, config)
	var unsuitable error
	if err == nil && c.o.Accept != nil && len(c.brokers) > 1 {
		unsuitable = c.o.Accept(conn)
	}
	if !unwatch() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		if l.raw != nil {
			l.drop()
		}
		return nil, connectError(ctx, to.addr, to.uri.Username, l.raw != nil, to.uri.Scheme == "amqps", err)
	}
	if unsuitable != nil {
		l.drop()
		return nil, &ConnectError{Addr: to.addr, Reason: "the broker is not used", Err: unsuitable}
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
