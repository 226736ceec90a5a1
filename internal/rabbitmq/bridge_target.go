package rabbitmq

import (
	"context"
	"fmt"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"
)

// maxTargets bounds the channels that a bridge publishes on. The broker allows some 2,000 per
// connection.
const maxTargets = 1024

// bridgeTarget is a stream, or the exchange for dead letters, that a [Bridge] publishes to. Each
// has a channel of its own, in confirm mode.
//
// A stream recognises duplicates by the numbers that the channel gives to its messages. When the
// stream's writer changes, which also happens some moments after a broker has started, the broker
// sends unconfirmed messages again with these numbers. With several streams on one channel, a
// stream would take new messages for duplicates, drop them and confirm them.
type bridgeTarget struct {
	ch            *amqp.Channel
	exchange, key string
	returns       <-chan amqp.Return
	closes        <-chan *amqp.Error
}

// publish sends a message. Once the confirmation is done, outcome returns its result.
func (t *bridgeTarget) publish(msg *amqp.Publishing) (*amqp.DeferredConfirmation, error) {
	c, err := t.ch.PublishWithDeferredConfirm(t.exchange, t.key, true, false, *msg)
	if err != nil {
		return nil, closeError(t.ch, t.closes, err)
	}
	return c, nil
}

// outcome returns nil if the message was stored. It must be called in the order of publishing.
func (t *bridgeTarget) outcome(c *amqp.DeferredConfirmation) error {
	if !c.Acked() {
		return closeError(t.ch, t.closes, &NackedError{Exchange: t.exchange, Key: t.key})
	}
	// The broker confirms a returned message, too, but sends the return first.
	select {
	case r, ok := <-t.returns:
		if ok {
			return &ReturnedError{Exchange: r.Exchange, Key: r.RoutingKey, Text: fmt.Sprintf("%d %s", r.ReplyCode, r.ReplyText)}
		}
	default:
	}
	return nil
}

// closeError returns the broker's reason if it has closed the channel, else err.
func closeError(ch *amqp.Channel, closes <-chan *amqp.Error, err error) error {
	if !ch.IsClosed() {
		return err
	}
	// amqp091-go closes closes with the channel at the latest.
	if e := <-closes; e != nil {
		return e
	}
	return err
}

// bridgeTargets are the targets of a bridge on one connection. Each is opened for its first
// message.
type bridgeTargets struct {
	conn *Conn
	// gen is the generation of the connection that all targets belong to.
	gen uint64
	// byIndex has the target of each shard, followed by the dead letters' target; nil before
	// the first message.
	byIndex []*bridgeTarget
	open    int
}

func newBridgeTargets(conn *Conn, shards int) *bridgeTargets {
	return &bridgeTargets{conn: conn, byIndex: make([]*bridgeTarget, shards+1)}
}

// full reports whether no further target may be opened.
func (t *bridgeTargets) full() bool { return t.open >= maxTargets }

// get returns the target at an index, and opens it for the first message.
func (t *bridgeTargets) get(ctx context.Context, index int, exchange, key string) (*bridgeTarget, error) {
	if target := t.byIndex[index]; target != nil {
		return target, nil
	}
	ch, err := t.conn.Channel(ctx)
	if err != nil {
		return nil, err
	}
	target := &bridgeTarget{
		ch: ch, exchange: exchange, key: key,
		// With the capacity of the window it is never full: amqp091-go would drop the return.
		returns: ch.NotifyReturn(make(chan amqp.Return, bridgeWindow)),
		closes:  ch.NotifyClose(make(chan *amqp.Error, 1)),
	}
	t.byIndex[index] = target
	t.open++
	if t.conn.Generation() != t.gen {
		return nil, amqp.ErrClosed
	}
	return target, t.conn.call(ctx, func() error { return ch.Confirm(false) })
}

// close closes all channels. After it, no message that was sent on them can reach the broker.
func (t *bridgeTargets) close() {
	var closing sync.WaitGroup
	for i, target := range t.byIndex {
		if target != nil {
			closing.Go(func() { t.conn.closeChannel(target.ch) })
			t.byIndex[i] = nil
		}
	}
	closing.Wait()
	t.open = 0
}
