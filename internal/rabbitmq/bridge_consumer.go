package rabbitmq

import (
	"context"
	"errors"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

// bridgeConsumer moves the messages that a [Bridge] receives on one channel. It belongs to one
// goroutine, which waits only in run and in calls of amqp091-go.
type bridgeConsumer struct {
	b          *Bridge
	targets    *bridgeTargets
	ch         *amqp.Channel
	deliveries <-chan amqp.Delivery
	closes     <-chan *amqp.Error

	// current is the last received message after splitting. batchesSent and rejectedSent count its
	// published parts.
	current                   *splitResult
	batchesSent, rejectedSent int
	// trace is the trace context of the current message. Its batches carry it on.
	trace string

	// published and confirmed count publishes in order; unconfirmed holds the publishes between
	// them.
	published, confirmed uint64
	unconfirmed          []unconfirmed
	// unacked are the received messages, oldest first. The last one may still be the current
	// message.
	unacked []unackedMessage
	recent  recentBatches

	stopping stopReason
}

// stopReason is why a consumer receives no more messages.
type stopReason int

const (
	notStopping stopReason = iota
	// forNewChannel: the bridge must consume on another channel.
	forNewChannel
	// forShutdown: the bridge ends.
	forShutdown
)

// unconfirmed is a published message whose confirm is outstanding.
type unconfirmed struct {
	confirm *amqp.DeferredConfirmation
	target  *bridgeTarget
}

// unackedMessage is a message of the queue that is not acked yet.
type unackedMessage struct {
	tag uint64
	// lastPublish is the value of confirmed at which all parts of the message are confirmed.
	lastPublish uint64
	events      int
	rejected    rejectCounts
	// marker is where to return a marker to; empty for other messages.
	marker string
}

// attach starts to consume the queue on a channel.
func (b *Bridge) attach(ctx context.Context, ch *amqp.Channel, targets *bridgeTargets) (*bridgeConsumer, error) {
	t := b.o.Topology
	c := &bridgeConsumer{b: b, targets: targets, ch: ch, current: &splitResult{}, recent: newRecentBatches(t.Identity.Shards, bridgePrefetch)}
	c.closes = ch.NotifyClose(make(chan *amqp.Error, 1))
	consuming := make(chan (<-chan amqp.Delivery), 1)
	if err := b.o.Conn.call(ctx, func() error {
		if err := ch.Qos(bridgePrefetch, 0, false); err != nil {
			return err
		}
		deliveries, err := ch.Consume(t.UnshardedName(), "", false, false, false, false, nil)
		consuming <- deliveries
		return err
	}); err != nil {
		return nil, declareError("queue", t.UnshardedName(), err)
	}
	c.deliveries = <-consuming
	return c, nil
}

// checkStreams returns an error if a stream is missing, before the bridge receives a message. If
// the stream were declared between two messages, it would get the second without the first.
func (b *Bridge) checkStreams(ctx context.Context, ch *amqp.Channel) error {
	for shard := range b.o.Topology.Identity.Shards {
		name := b.o.Topology.StreamName(shard)
		if err := b.o.Conn.call(ctx, func() error {
			_, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
			return err
		}); err != nil {
			return declareError("stream", name, err)
		}
	}
	return nil
}

// run moves messages until ctx ends, the bridge needs another channel, or a failure.
func (c *bridgeConsumer) run(ctx context.Context) error {
	var (
		done      = ctx.Done()
		abort     <-chan time.Time
		nextCheck = time.After(callTimeout)
		// stalledAt is the value of confirmed at the last check, if confirms were outstanding then.
		stalledAt = noConfirms
	)
	for {
		changed := c.b.o.Conn.Changed()
		_, blocked := c.b.o.Conn.Blocked()
		if !blocked {
			if err := c.publishCurrent(ctx); err != nil {
				return err
			}
		} else if ctx.Err() != nil {
			return nil
		}
		if c.stopping != notStopping && len(c.unacked) == 0 {
			return nil
		}
		deliveries := c.deliveries
		if blocked || c.stopping != notStopping || c.hasCurrent() {
			deliveries = nil
		}
		var oldest <-chan struct{}
		if len(c.unconfirmed) > 0 {
			oldest = c.unconfirmed[0].confirm.Done()
		}
		select {
		case d, ok := <-deliveries:
			if !ok {
				return closeError(c.ch, c.closes, errConsumerLost)
			}
			c.receive(&d)
			if !c.hasCurrent() { // no confirm follows if it is a marker
				if err := c.settle(); err != nil {
					return err
				}
			}
		case <-oldest:
			if err := c.settle(); err != nil {
				return err
			}
		case e := <-c.closes:
			return closeReason(e)
		case <-changed:
		case <-nextCheck:
			now := noConfirms
			if !blocked && len(c.unconfirmed) > 0 {
				if now = c.confirmed; now == stalledAt {
					return errStalled
				}
			}
			stalledAt, nextCheck = now, time.After(callTimeout)
		case <-done:
			done, abort, c.stopping = nil, time.After(stopTimeout), forShutdown
		case <-abort:
			return nil
		}
	}
}

// noConfirms is not a valid number of confirms.
const noConfirms = ^uint64(0)

var (
	errConsumerLost = errors.New("the broker ended the consumer: the queue was deleted, or its broker left the cluster")
	errStalled      = errors.New("the broker does not confirm published messages")
)

// hasCurrent reports whether parts of the current message are still to be published.
func (c *bridgeConsumer) hasCurrent() bool {
	return c.batchesSent < len(c.current.batches) || c.rejectedSent < len(c.current.rejected)
}

// receive makes a delivery the current message.
func (c *bridgeConsumer) receive(d *amqp.Delivery) {
	c.b.setState(BridgeActive)
	marker := ""
	if d.Type == markerType && d.UserId == c.b.o.Conn.User() {
		c.current, marker = &splitResult{}, d.ReplyTo
	} else {
		c.current = c.b.splitter.split(sourceMessage{contentType: d.ContentType, encoding: d.ContentEncoding, typeName: d.Type, body: d.Body})
	}
	c.batchesSent, c.rejectedSent = 0, 0
	c.trace, _ = d.Headers[messages.HeaderTraceParent].(string)
	if !c.recent.add(d.DeliveryTag, c.current.batches) {
		// The new channel receives this message first, which proves that earlier messages are gone.
		c.current, c.stopping = &splitResult{}, forNewChannel
		return
	}
	m := unackedMessage{
		tag:         d.DeliveryTag,
		lastPublish: c.published + uint64(len(c.current.batches)+len(c.current.rejected)),
		events:      c.current.events,
		marker:      marker,
	}
	for i := range c.current.rejected {
		m.rejected[c.current.rejected[i].reason]++
	}
	c.unacked = append(c.unacked, m)
}

// publishCurrent publishes the parts of the current message while the window has capacity.
func (c *bridgeConsumer) publishCurrent(ctx context.Context) error {
	t := c.b.o.Topology
	for c.hasCurrent() && len(c.unconfirmed) < bridgeWindow {
		if c.batchesSent < len(c.current.batches) {
			batch := &c.current.batches[c.batchesSent]
			record := messages.Record{
				Type: messages.BatchRecord, FromNode: true, MessageID: batch.id, Time: time.Now().UnixMilli(), TraceParent: c.trace, Body: batch.body,
			}
			msg := publishing(&record, c.b.o.Conn.User())
			if err := c.publish(ctx, batch.shard, "", t.StreamName(batch.shard), &msg); err != nil {
				return err
			}
			c.batchesSent++
			continue
		}
		msg := deadLetterMessage(c.current.rejected[c.rejectedSent].deadLetter, c.b.o.Conn.User())
		if err := c.publish(ctx, t.Identity.Shards, t.DeadLetterName(), "", &msg); err != nil {
			return err
		}
		c.rejectedSent++
	}
	return nil
}

func (c *bridgeConsumer) publish(ctx context.Context, index int, exchange, key string, msg *amqp.Publishing) error {
	target, err := c.targets.get(ctx, index, exchange, key)
	if err != nil {
		return err
	}
	confirm, err := target.publish(msg)
	if err != nil {
		return err
	}
	c.unconfirmed = append(c.unconfirmed, unconfirmed{confirm, target})
	c.published++
	return nil
}

// settle takes confirms in the order of publishing, up to the first outstanding one, and acks the
// messages that are complete.
func (c *bridgeConsumer) settle() error {
	n := 0
	for n < len(c.unconfirmed) && isDone(c.unconfirmed[n].confirm) {
		if err := c.unconfirmed[n].target.outcome(c.unconfirmed[n].confirm); err != nil {
			return err
		}
		n++
	}
	c.unconfirmed = removeFirst(c.unconfirmed, n)
	c.confirmed += uint64(n)
	n = 0
	for n < len(c.unacked) && c.unacked[n].lastPublish <= c.confirmed {
		n++
	}
	if n == 0 {
		return nil
	}
	if err := c.ch.Ack(c.unacked[n-1].tag, true); err != nil {
		return closeError(c.ch, c.closes, err)
	}
	for i := range c.unacked[:n] {
		if to := c.unacked[i].marker; to != "" {
			if err := c.ch.Publish("", to, false, false, amqp.Publishing{}); err != nil {
				return closeError(c.ch, c.closes, err)
			}
		}
	}
	c.b.countSettled(c.unacked[:n])
	c.unacked = removeFirst(c.unacked, n)
	return nil
}

func isDone(c *amqp.DeferredConfirmation) bool {
	select {
	case <-c.Done():
		return true
	default:
		return false
	}
}

// removeFirst removes the first n elements and keeps the memory.
func removeFirst[T any](s []T, n int) []T {
	rest := copy(s, s[n:])
	clear(s[rest:])
	return s[:rest]
}

func (b *Bridge) countSettled(settled []unackedMessage) {
	moved, events := 0, 0
	var rejected rejectCounts
	for i := range settled {
		if settled[i].marker == "" {
			moved++
		}
		events += settled[i].events
		for reason, n := range settled[i].rejected {
			rejected[reason] += n
		}
	}
	b.messages.Add(uint64(moved))
	b.events.Add(uint64(events))
	b.rejected.Add(uint64(rejected.total()))
	b.err.Store(nil)
	b.o.Metrics.settled(moved, events, &rejected)
}
