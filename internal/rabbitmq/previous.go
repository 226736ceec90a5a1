package rabbitmq

import (
	"context"
	"math"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

// Oldest returns the first position at which a shard's log can be opened. In a trimmed stream that
// is after its first message, which proves the position.
func (l *Log) Oldest(ctx context.Context, shard int) (messages.LogPosition, error) {
	if err := l.check(ctx, shard); err != nil {
		return messages.LogPosition{}, err
	}
	got, err := l.fetch(ctx, shard, "first", 1)
	if err != nil {
		return messages.LogPosition{}, l.readError(ctx, err)
	}
	if len(got) == 0 || got[0].offset == 0 {
		return messages.LogPosition{}, nil
	}
	return messages.LogPosition{Next: got[0].offset + 1, Sum: got[0].sum}, nil
}

// DeadLetters returns the dead letters on the log's broker. They can only be processed.
func (l *Log) DeadLetters() *DeadLetterQueue {
	return NewDeadLetterQueue(DeadLetterQueueOptions{Topology: l.o.Topology, Conn: l.consume[0]})
}

// CopyUnsharded publishes the messages of the log's unsharded queue to another log's queue, and
// leaves them in the queue. No node may consume it. A consumer gets at most 65,535 messages without
// an ack; left counts the others.
func (l *Log) CopyUnsharded(ctx context.Context, to *Log) (left int, err error) {
	c, name := l.consume[0], l.o.Topology.UnshardedName()
	ch, err := c.Channel(ctx)
	if err != nil {
		return 0, err
	}
	defer c.closeChannel(ch) // that returns the messages
	type queue struct {
		amqp.Queue
		deliveries <-chan amqp.Delivery
	}
	opened := make(chan queue, 1)
	if err := c.call(ctx, func() (err error) {
		var q queue
		if q.Queue, err = ch.QueueDeclarePassive(name, true, false, false, false, nil); err == nil && q.Consumers == 0 && q.Messages > 0 {
			if err = ch.Qos(math.MaxUint16, 0, false); err == nil {
				q.deliveries, err = ch.Consume(name, "", false, false, false, false, nil)
			}
		}
		opened <- q
		return err
	}); err != nil {
		return 0, declareError("queue", name, err)
	}
	q := <-opened
	if q.deliveries == nil {
		return q.Messages, nil
	}
	publisher, err := NewPublisher(ctx, to.publish, PublisherOptions{Name: "log", Logger: to.o.Connection.Logger, Metrics: to.o.Connection.Metrics})
	if err != nil {
		return 0, err
	}
	defer func() { _ = publisher.Close() }() // the confirms say what has arrived
	var confirms []*Confirmation
	for range min(q.Messages, math.MaxUint16) {
		select {
		case d, ok := <-q.deliveries:
			if !ok {
				return 0, amqp.ErrClosed
			}
			if d.Type == markerType {
				continue
			}
			confirm, err := publisher.Publish(ctx, to.o.Topology.UnshardedName(), d.RoutingKey, amqp.Publishing{
				ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, Type: d.Type, MessageId: d.MessageId, Timestamp: d.Timestamp,
				DeliveryMode: amqp.Persistent, Body: d.Body,
			})
			if err != nil {
				return 0, err
			}
			confirms = append(confirms, confirm)
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	for _, confirm := range confirms {
		if err := confirm.Wait(ctx); err != nil {
			return 0, err
		}
	}
	return max(0, q.Messages-math.MaxUint16), nil
}
