package rabbitmq

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

// PublisherOptions configures a [Publisher]. The zero value is valid.
type PublisherOptions struct {
	// Name distinguishes the publishers of a process in logs and metrics.
	Name string
	// Window bounds the messages that are sent and not confirmed yet, and also messages that wait
	// in the queue. Default: 1000.
	Window  int
	Logger  *slog.Logger
	Metrics *Metrics
}

// Publisher publishes messages with publisher confirms. All methods may be called from any
// goroutine. Messages of one goroutine to one exchange and key are sent in order.
//
//	Publish ─► queue ─► write loop ─► broker
//	           bounded      │           │ confirm, nack, return
//	                        ▼           ▼
//	                   unconfirmed ─► confirm loop ─► Confirmation.Wait
//	                   (the window)
//
// Invariants:
//
//  1. Only the write loop touches the socket. It may hang there while the broker blocks publishers;
//     callers of Publish and Wait never do.
//  2. Each message has exactly one outcome: confirmed, nacked, returned, or lost with its channel.
//     A message that was sent and lost may be stored or not.
//  3. When a channel is lost, the messages in the queue fail with it. They are not sent on the next
//     channel: the caller decides which messages to resend, in order.
//  4. The publishers of one connection take turns writing. Each writes all that waits in its queue,
//     sorted by key, in one piece. The broker writes a stream in chunks, a chunk for all messages
//     that have arrived by then. If messages of many streams alternated, each would become a chunk
//     of its own, which doubles the broker's cost to write and to read.
//  5. The broker confirms a returned message, too. It sends the return first, and returns come in
//     the order of sending, so the confirm loop can tell which confirmed messages were returned.
type Publisher struct {
	conn *Conn
	o    PublisherOptions
	log  *slog.Logger
	m    *publisherSeries

	queue chan *outgoing
	// down is why messages fail at once; nil while a channel is open.
	down atomic.Pointer[error]
	// unconfirmed counts the messages that are being sent or wait for their confirm, and confirmed
	// all that were stored.
	unconfirmed atomic.Int64
	confirmed   atomic.Uint64

	stop sync.Once
	stopped,
	done chan struct{}
}

// outgoing is a message between Publish and its outcome.
type outgoing struct {
	conf          *Confirmation
	exchange, key string
	msg           amqp.Publishing

	// Set by the write loop for the confirm loop.
	confirm *amqp.DeferredConfirmation
	sent    time.Time
}

// Confirmation is the outcome of a published message, once it is known.
type Confirmation struct {
	p *Publisher
	// done is closed when the outcome is known; err does not change from then on.
	done chan struct{}
	err  error
}

// settle sets the outcome. It is called once.
func (c *Confirmation) settle(err error) {
	c.err = err
	close(c.done)
}

// Wait returns nil once the broker has routed and stored the message, else *ReturnedError,
// *NackedError, *LostError or *messages.BlockedError. After the last two, and if ctx ends first,
// the message may be stored or not.
func (c *Confirmation) Wait(ctx context.Context) error {
	for {
		state := c.p.conn.state.Load()
		if state.blocked {
			select {
			case <-c.done:
				return c.err
			default:
				return blockedError(state.reason)
			}
		}
		select {
		case <-c.done:
			return c.err
		case <-state.changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-c.p.done:
			// A message that entered the queue after its end has no outcome.
			select {
			case <-c.done:
				return c.err
			default:
				return c.p.notSent(&outgoing{})
			}
		}
	}
}

// NewPublisher opens a channel. When that is lost, the publisher opens another one, until Close.
func NewPublisher(ctx context.Context, conn *Conn, o PublisherOptions) (*Publisher, error) {
	if o.Window == 0 {
		o.Window = 1000
	}
	p := &Publisher{
		conn: conn, o: o, log: logger(o.Logger).With("publisher", o.Name), m: o.Metrics.publisher(o.Name),
		queue:   make(chan *outgoing, o.Window),
		stopped: make(chan struct{}),
		done:    make(chan struct{}),
	}
	ch, err := p.open(ctx)
	if err != nil {
		return nil, err
	}
	if !conn.spawn(func() { p.run(ch) }) {
		return nil, conn.closedError()
	}
	return p, nil
}

// Publish queues a message, persistent and mandatory, and returns before the broker has confirmed
// it. It fails with *messages.BlockedError while the broker blocks publishers, and with *LostError
// without a connection; the message was not sent then. The caller must not change the message until
// it has an outcome.
func (p *Publisher) Publish(ctx context.Context, exchange, key string, msg amqp.Publishing) (*Confirmation, error) {
	s := &struct { // one allocation
		Confirmation
		outgoing
	}{outgoing: outgoing{exchange: exchange, key: key, msg: msg}}
	s.p, s.done = p, make(chan struct{})
	s.conf = &s.Confirmation
	if err := p.enqueue(ctx, &s.outgoing); err != nil {
		return nil, err
	}
	return s.conf, nil
}

func (p *Publisher) enqueue(ctx context.Context, m *outgoing) error {
	if err := checkMessage(m.exchange, m.key, &m.msg); err != nil {
		return err
	}
	m.msg.DeliveryMode = amqp.Persistent
	for {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		state := p.conn.state.Load()
		if state.blocked {
			return blockedError(state.reason)
		}
		if p.down.Load() != nil {
			return p.notSent(m)
		}
		select {
		case p.queue <- m:
			return nil
		case <-state.changed:
		case <-ctx.Done():
		case <-p.done:
			return p.notSent(m)
		}
	}
}

// notSent returns the error of a message that was not sent.
func (p *Publisher) notSent(m *outgoing) error {
	why := errPublisherClosed
	if e := p.down.Load(); e != nil {
		why = *e
	}
	return &LostError{Exchange: m.exchange, Key: m.key, Err: why}
}

var errPublisherClosed = errors.New("the publisher is closed")

// Close ends the channel; messages that are not confirmed by then are lost. If the write loop hangs
// in a blocked connection for two seconds, Close drops the connection. It is idempotent.
func (p *Publisher) Close() error {
	p.stop.Do(func() { close(p.stopped) })
	timeout := time.NewTimer(closeTimeout)
	defer timeout.Stop()
	select {
	case <-p.done:
	case <-timeout.C:
		p.conn.drop()
		<-p.done
	}
	return nil
}

// open opens a channel in confirm mode.
func (p *Publisher) open(ctx context.Context) (*amqp.Channel, error) {
	ch, err := p.conn.Channel(ctx)
	if err != nil {
		return nil, err
	}
	if err := p.conn.await(ctx, func() error { return ch.Confirm(false) }, nil); err != nil {
		p.discard(ch)
		return nil, err
	}
	return ch, nil
}

// discard closes a channel without waiting for it.
func (p *Publisher) discard(ch *amqp.Channel) { p.conn.spawn(func() { _ = ch.Close() }) }

// run publishes on one channel after the other until Close.
func (p *Publisher) run(ch *amqp.Channel) {
	defer close(p.done)
	for ch != nil {
		why := p.publishOn(ch)
		p.down.Store(&why)
		p.failQueued()
		if p.isStopped() {
			return
		}
		if !p.conn.ending() { // the connection logs its own loss
			p.log.Warn("publishing channel lost", "reason", why)
		}
		if ch = p.reopen(); ch != nil {
			p.down.Store(nil)
		}
	}
}

func (p *Publisher) isStopped() bool {
	select {
	case <-p.stopped:
		return true
	default:
		return false
	}
}

// failQueued fails the messages in the queue.
func (p *Publisher) failQueued() {
	for {
		select {
		case m := <-p.queue:
			m.conf.settle(p.notSent(m))
		default:
			return
		}
	}
}

// reopen opens another channel, and fails new messages meanwhile. It returns nil after Close.
func (p *Publisher) reopen() *amqp.Channel {
	ctx, cancel := context.WithCancel(p.conn.ctx)
	opened := make(chan *amqp.Channel, 1)
	var opening sync.WaitGroup
	opening.Go(func() { opened <- p.openWithRetry(ctx) })
	defer opening.Wait()
	defer cancel()
	for {
		select {
		case ch := <-opened:
			return ch
		case m := <-p.queue:
			m.conf.settle(p.notSent(m))
		case <-p.stopped:
			cancel()
			opening.Wait()
			select {
			case ch := <-opened:
				if ch != nil {
					p.discard(ch)
				}
			default:
			}
			return nil
		case <-p.conn.ctx.Done():
			return nil
		}
	}
}

// openWithRetry opens a channel, with a backoff between attempts. It returns nil when ctx ends.
func (p *Publisher) openWithRetry(ctx context.Context) *amqp.Channel {
	open := func() (*amqp.Channel, error) {
		if err := p.conn.awaitConnected(ctx); err != nil {
			return nil, err
		}
		return p.open(ctx)
	}
	ch, _ := backoff.Retry(ctx, open, // fails only when ctx ends
		backoff.WithBackOff(newBackoff(minBackoff, p.conn.o.maxBackoff)), backoff.WithMaxElapsedTime(0),
		backoff.WithNotify(func(err error, _ time.Duration) { p.log.Warn("cannot open a publishing channel", "reason", err) }))
	return ch
}

func blockedError(reason string) error { return &messages.BlockedError{What: "log", Reason: reason} }
