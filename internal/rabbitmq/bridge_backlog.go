package rabbitmq

import (
	"context"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The broker counts only messages that no consumer has received, and does not say how long they
// wait. So every bridge sends a marker through the queue from time to time. The active bridge
// returns it once all messages before it are in their streams, also the messages that a suspended
// node had received.
const (
	markerType = "footfall.marker"
	// directReply is the broker's pseudo-queue for replies to a channel.
	directReply = "amq.rabbitmq.reply-to"
	// markerInterval is the time between two markers, and markerBackoff the delay after a failure.
	// After markerTimeout another marker is sent, since the queue may have been deleted.
	markerInterval = 5 * time.Second
	markerBackoff  = time.Second
	markerTimeout  = 30 * time.Second
)

// Backlog returns how many messages wait in the queue that no bridge has received, and how long the
// oldest message has waited to be moved.
func (b *Bridge) Backlog() (waiting int, oldest time.Duration) {
	if since := b.marked.Load(); since != nil {
		oldest = time.Since(*since)
	}
	return int(b.waiting.Load()), oldest
}

// Flush returns once all messages that are in the queue now have been moved. It fails with
// *messages.BlockedError while the broker accepts no messages.
func (b *Bridge) Flush(ctx context.Context) error {
	if reason, blocked := b.o.Conn.Blocked(); blocked {
		return blockedError(reason)
	}
	ch, err := b.o.Conn.Channel(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := b.o.Conn.untilBlocked(ctx)
	defer cancel()
	defer func() {
		if _, blocked := b.o.Conn.Blocked(); blocked { // the broker answers later, and the active bridge waits for it on this connection
			b.o.Conn.spawn(func() { _ = ch.Close() })
			return
		}
		b.o.Conn.closeChannel(ch)
	}()
	name := b.o.Topology.UnshardedName()
	replies := make(chan (<-chan amqp.Delivery), 1)
	if err := b.o.Conn.call(ctx, func() error {
		q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
		if err != nil {
			return err
		}
		b.waiting.Store(int64(q.Messages))
		returned, err := ch.Consume(directReply, "", true, false, false, false, nil)
		if err != nil {
			return err
		}
		replies <- returned
		return ch.PublishWithContext(ctx, "", name, false, false, amqp.Publishing{
			Type: markerType, ReplyTo: directReply, UserId: b.o.Conn.User(), DeliveryMode: amqp.Persistent,
		})
	}); err != nil {
		return declareError("queue", name, err)
	}
	select {
	case _, ok := <-<-replies:
		if !ok {
			return amqp.ErrClosed
		}
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// measure keeps the result of Backlog up to date until ctx ends.
func (b *Bridge) measure(ctx context.Context) {
	for delay := markerBackoff; ; {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return
		}
		if b.marked.Load() == nil {
			now := time.Now()
			b.marked.Store(&now)
		}
		delay = markerBackoff
		if b.Status().State == BridgeDisconnected {
			continue
		}
		call, cancel := context.WithTimeout(ctx, markerTimeout)
		if b.Flush(call) == nil {
			b.marked.Store(nil)
			delay = markerInterval
		}
		cancel()
	}
}
