package rabbitmq

import (
	"context"
	"errors"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Calls of amqp091-go ignore contexts and may hang until their connection ends. The methods here
// run them so that callers can stop waiting.

// callTimeout is how long the broker may leave a call, or all published messages, unanswered before
// its connection is dropped.
const callTimeout = 5 * time.Second

var errNoAnswer = errors.New("the broker does not answer")

// outageTimeout is how long after the loss of a connection callers still wait for the next one.
const outageTimeout = 10 * time.Second

// awaitConnected waits until there is a connection, for work that outlasts any outage.
func (c *Conn) awaitConnected(ctx context.Context) error {
	for s := c.state.Load(); s.link == nil; s = c.state.Load() {
		if err := c.awaitChange(ctx, s, nil); err != nil {
			return err
		}
	}
	return nil
}

// awaitChange waits until a state is replaced. At the timeout it returns the state's error.
func (c *Conn) awaitChange(ctx context.Context, s *connState, timeout <-chan time.Time) error {
	select {
	case <-s.changed:
		return nil
	case <-timeout:
		return s.err
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-c.ctx.Done():
		return c.closedError()
	}
}

// Channel opens a channel on the current connection. While the connection is blocked, it waits
// until ctx ends. It waits for a reconnect, too, but fails with the error of Err once the
// connection has been lost for ten seconds.
func (c *Conn) Channel(ctx context.Context) (*amqp.Channel, error) {
	for {
		s := c.state.Load()
		if s.link == nil || s.blocked {
			var timeout <-chan time.Time
			if s.link == nil {
				timeout = time.After(time.Until(s.lost.Add(outageTimeout)))
			}
			if err := c.awaitChange(ctx, s, timeout); err != nil {
				return nil, err
			}
			continue
		}
		var ch *amqp.Channel
		err := c.await(ctx, func() (err error) {
			ch, err = s.link.conn.Channel()
			return err
		}, func() { _ = ch.Close() })
		if err == nil {
			return ch, nil
		}
		if ctx.Err() != nil || !s.link.conn.IsClosed() {
			return nil, err
		}
		select { // until watch has seen the loss
		case <-s.changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// await runs a call of amqp091-go and waits for it until ctx ends. If the call succeeds later, undo
// runs. The call itself ends with the connection at the latest.
func (c *Conn) await(ctx context.Context, call func() error, undo func()) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	done := make(chan error)
	abandoned := make(chan struct{})
	if !c.spawn(func() {
		err := call()
		select {
		case done <- err:
		case <-abandoned:
			if err == nil && undo != nil {
				undo()
			}
		}
	}) {
		return c.closedError()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		close(abandoned)
		return context.Cause(ctx)
	case <-c.ctx.Done():
		close(abandoned)
		return c.closedError()
	}
}

// call is await with callTimeout. It drops the connection when the broker does not answer in time:
// a broker that starts may never answer a call.
func (c *Conn) call(ctx context.Context, call func() error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, errNoAnswer)
	defer cancel()
	err := c.await(ctx, call, nil)
	if errors.Is(err, errNoAnswer) {
		c.drop()
	}
	return err
}

// closeChannel closes a channel. If the broker does not confirm that within closeTimeout, it drops
// the connection, which closes the channel as well.
func (c *Conn) closeChannel(ch *amqp.Channel) {
	ctx, cancel := context.WithTimeout(c.ctx, closeTimeout)
	defer cancel()
	if err := c.await(ctx, ch.Close, nil); err != nil && !errors.Is(err, amqp.ErrClosed) {
		c.drop()
	}
}

// spawn runs f in a goroutine that Close waits for. After Close it returns false and does not run
// f.
func (c *Conn) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.work.Go(f)
	return true
}

// untilBlocked returns a context that ends with ctx, or with *messages.BlockedError when the broker
// blocks publishers: it answers no call on a blocked connection.
func (c *Conn) untilBlocked(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	c.spawn(func() {
		for {
			s := c.state.Load()
			if s.blocked {
				cancel(blockedError(s.reason))
				return
			}
			select {
			case <-s.changed:
			case <-ctx.Done():
				return
			case <-c.ctx.Done():
				return
			}
		}
	})
	return ctx, func() { cancel(nil) }
}
