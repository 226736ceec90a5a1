package rabbitmq

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// maxWriteBatch bounds the messages that a publisher writes before another one may write.
const maxWriteBatch = 256

// publisherChannel is the channel that a [Publisher] publishes on until the channel is lost. One
// goroutine runs the write loop, another one the confirm loop.
type publisherChannel struct {
	p           *Publisher
	ch          *amqp.Channel
	returns     chan amqp.Return
	closes      chan *amqp.Error
	unconfirmed chan *outgoing
	window      chan struct{} // a semaphore: one element for each message of the window

	// batch is used by the write loop only, returned by the confirm loop only.
	batch    []*outgoing
	returned []amqp.Return // not matched with a message yet
}

// publishOn publishes on a channel until the channel is lost or the publisher closed, and returns
// the reason.
func (p *Publisher) publishOn(ch *amqp.Channel) error {
	c := &publisherChannel{
		p: p, ch: ch,
		// amqp091-go drops returns that a channel has no capacity for: one for each message of the
		// window, one that is being written and one that is being settled.
		returns:     ch.NotifyReturn(make(chan amqp.Return, p.o.Window+2)),
		closes:      ch.NotifyClose(make(chan *amqp.Error, 1)),
		unconfirmed: make(chan *outgoing, p.o.Window),
		window:      make(chan struct{}, p.o.Window),
	}
	var confirming sync.WaitGroup
	confirming.Go(c.confirmLoop)
	why := c.writeLoop()
	// From here on new messages fail. Closing the channel settles the unconfirmed ones.
	p.down.Store(&why)
	close(c.unconfirmed)
	_ = ch.Close()
	confirming.Wait()
	return why
}

// writeLoop sends messages from the queue while the window has capacity.
func (c *publisherChannel) writeLoop() error {
	for {
		select {
		case c.window <- struct{}{}:
		case e := <-c.closes:
			return closeReason(e)
		case <-c.p.stopped:
			return errPublisherClosed
		}
		select {
		case m := <-c.p.queue:
			if err := c.writeBatch(m); err != nil {
				return err
			}
		case e := <-c.closes:
			return closeReason(e)
		case <-c.p.stopped:
			return errPublisherClosed
		}
	}
}

// writeBatch sends a message, which has its slot in the window, and the messages behind it in the
// queue. The other publishers of the connection wait meanwhile: see invariant 4 of [Publisher].
func (c *publisherChannel) writeBatch(first *outgoing) (err error) {
	c.p.conn.writing.Lock()
	defer c.p.conn.writing.Unlock()
	batch := c.nextBatch(first)
	if link := c.p.conn.state.Load().link; link != nil && len(batch) > 1 {
		link.out.startBuffering()
		defer func() { err = errors.Join(err, link.out.stopBuffering()) }()
	}
	for i, m := range batch {
		if err := c.write(m); err != nil {
			for _, m := range batch[i+1:] {
				m.conf.settle(&LostError{Exchange: m.exchange, Key: m.key, Err: err})
			}
			return err
		}
	}
	return nil
}

// nextBatch takes messages from the queue while the window has capacity, and sorts them by key.
func (c *publisherChannel) nextBatch(first *outgoing) []*outgoing {
	clear(c.batch)
	c.batch = append(c.batch[:0], first)
	for len(c.batch) < maxWriteBatch && len(c.p.queue) > 0 { // only this goroutine receives from the queue
		select {
		case c.window <- struct{}{}:
			c.batch = append(c.batch, <-c.p.queue)
			continue
		default:
		}
		break
	}
	slices.SortStableFunc(c.batch, func(a, b *outgoing) int {
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.exchange, b.exchange))
	})
	return c.batch
}

func (c *publisherChannel) write(m *outgoing) (err error) {
	m.sent = time.Now()
	c.p.unconfirmed.Add(1)
	m.confirm, err = c.ch.PublishWithDeferredConfirm(m.exchange, m.key, true, false, m.msg)
	if err != nil {
		c.p.unconfirmed.Add(-1)
		c.p.m.lost.Inc()
		m.conf.settle(&LostError{Exchange: m.exchange, Key: m.key, Sent: !errors.Is(err, amqp.ErrClosed), Err: err})
		// The broker's reason says more than the failed write.
		select {
		case e := <-c.closes:
			if e != nil {
				return e
			}
		default:
		}
		return err
	}
	c.p.m.unconfirmed.Inc()
	c.unconfirmed <- m // does not block: it has the capacity of the window
	return nil
}

func closeReason(e *amqp.Error) error {
	if e == nil {
		return amqp.ErrClosed
	}
	return e
}

var errChannelLost = errors.New("the channel was lost before the broker confirmed")

// confirmLoop settles the messages in the order of sending.
func (c *publisherChannel) confirmLoop() {
	for m := range c.unconfirmed {
		<-m.confirm.Done()
		<-c.window
		var err error
		switch {
		case m.confirm.Acked():
			err = c.returnedError(m)
		case c.ch.IsClosed(): // amqp091-go reports a lost channel as a nack
			err = &LostError{Exchange: m.exchange, Key: m.key, Sent: true, Err: errChannelLost}
			c.p.m.lost.Inc()
		default:
			err = &NackedError{Exchange: m.exchange, Key: m.key}
			c.p.m.nacked.Inc()
		}
		if err == nil {
			c.p.m.confirm.Observe(time.Since(m.sent).Seconds())
			c.p.m.published.Inc()
			c.p.confirmed.Add(1)
		}
		c.p.unconfirmed.Add(-1)
		c.p.m.unconfirmed.Dec()
		m.conf.settle(err)
	}
}

// returnedError returns a *ReturnedError if the broker has returned a confirmed message. The return
// arrives before the confirm. Among equal messages it does not matter which one gets the error.
func (c *publisherChannel) returnedError(m *outgoing) error {
	for {
		select {
		case r, ok := <-c.returns:
			if ok {
				c.returned = append(c.returned, r)
				continue
			}
		default:
		}
		break
	}
	for i, r := range c.returned {
		if r.Exchange == m.exchange && r.RoutingKey == m.key && r.MessageId == m.msg.MessageId && bytes.Equal(r.Body, m.msg.Body) {
			c.returned = append(c.returned[:i], c.returned[i+1:]...)
			c.p.m.returned.Inc()
			return &ReturnedError{Exchange: m.exchange, Key: m.key, Text: fmt.Sprintf("%d %s", r.ReplyCode, r.ReplyText)}
		}
	}
	return nil
}
