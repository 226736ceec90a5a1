package rabbitmq

import (
	"context"
	"errors"
	"math"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// minWindow is the size of the first window, in dead letters. Later windows have as many as fit
	// into windowBytes at the mean size so far, between minWindow and maxWindow.
	minWindow, maxWindow = 32, 4096
	windowBytes          = 8 << 20
	// deadLetterConsumer is the tag of the consumer on each channel.
	deadLetterConsumer = "process"
	// idleCheck is how long Process waits for a dead letter before it asks whether the queue is
	// empty.
	idleCheck = 20 * time.Millisecond
	// returnPoll is how often Process checks whether returned dead letters are in the queue again,
	// returnTimeout how long.
	returnPoll    = 2 * time.Millisecond
	returnTimeout = 30 * time.Second
)

// Process calls do with the dead letters that are in the queue now, oldest first, until do returns
// messages.StopProcessing or an error, which Process returns. It removes the dead letters for which
// do returned messages.RemoveDeadLetter. Dead letters with the same ID are processed once, and
// removed together.
//
// Process receives all dead letters even if do stops early: another one with a removed ID may be
// anywhere in the queue, and only dead letters that are returned together keep their order.
// Meanwhile no other consumer sees them. The broker ends a consumer after half an hour; all dead
// letters that were not removed then stay.
func (q *DeadLetterQueue) Process(ctx context.Context, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error {
	select {
	case q.processing <- struct{}{}:
		defer func() { <-q.processing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	p := deadLetterPass{q: q, do: do, actions: map[string]messages.DeadLetterAction{}}
	defer p.close()
	return errors.Join(p.run(ctx), p.err)
}

// deadLetterPass is one call of Process.
//
// The broker delivers returned messages before all others, in the order in which they were
// returned. So the pass receives the whole queue and returns the kept messages in order: when a
// channel closes, the broker returns the messages of its consumer in order. (It does not do so for
// messages received with basic.get.)
//
// To bound memory, the pass consumes in windows, each with a channel of its own. It opens the next
// window when the last one is full, since a full one receives no more.
type deadLetterPass struct {
	q  *DeadLetterQueue
	do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)

	windows      []*deadLetterWindow // oldest first
	count, bytes int                 // of all received dead letters

	actions map[string]messages.DeadLetterAction // by ID
	stopped bool
	err     error // of do
}

// deadLetterWindow is a consumer that holds up to size dead letters.
type deadLetterWindow struct {
	ch         *amqp.Channel
	deliveries <-chan amqp.Delivery
	size       int
	// kept counts the received dead letters that were not removed.
	kept int
	// ready is how many other dead letters the queue had when the window was opened.
	ready int
}

// run processes the dead letters that are in the queue when it begins. Later ones wait for the next
// pass, otherwise a pass might never end.
func (p *deadLetterPass) run(ctx context.Context) error {
	for left := unknown; left > 0; {
		w, err := p.open(ctx)
		if err != nil {
			return err
		}
		if left == unknown && w.ready > 0 {
			left = w.size + w.ready
		}
		for w.kept < w.size && left > 0 {
			d, err := p.next(ctx, w)
			if err != nil || d == nil {
				return err
			}
			left--
			p.count, p.bytes = p.count+1, p.bytes+len(d.Body)
			if p.process(parseDeadLetter(d, p.q.o.Conn.User())) != messages.RemoveDeadLetter {
				w.kept++
				continue
			}
			if err := w.ch.Ack(d.DeliveryTag, false); err != nil {
				return err
			}
		}
	}
	return nil
}

// unknown is the number of dead letters that are left while all of them may fit into the first
// window.
const unknown = math.MaxInt

// windowSize returns the size of the next window.
func (p *deadLetterPass) windowSize() int {
	if p.bytes == 0 {
		return minWindow
	}
	return min(maxWindow, max(minWindow, windowBytes/(p.bytes/p.count+1)))
}

// open opens the next window.
func (p *deadLetterPass) open(ctx context.Context) (*deadLetterWindow, error) {
	conn, name := p.q.o.Conn, p.q.o.Topology.DeadLetterName()
	ch, err := conn.Channel(ctx)
	if err != nil {
		return nil, err
	}
	w := &deadLetterWindow{ch: ch, size: p.windowSize()}
	p.windows = append(p.windows, w)
	consuming := make(chan (<-chan amqp.Delivery), 1)
	if err := conn.call(ctx, func() error {
		if err := ch.Qos(w.size, 0, false); err != nil {
			return err
		}
		deliveries, err := ch.Consume(name, deadLetterConsumer, false, false, false, false, nil)
		consuming <- deliveries
		return err
	}); err != nil {
		return nil, declareError("queue", name, err)
	}
	w.deliveries = <-consuming
	// The queue is asked after it has accepted the consumer: while it starts, it says that it is
	// empty.
	now, err := p.queueState(ctx, ch)
	w.ready = now.Messages
	return w, err
}

// next returns the next delivery, or nil if the queue is empty.
func (p *deadLetterPass) next(ctx context.Context, w *deadLetterWindow) (*amqp.Delivery, error) {
	for empty := 0; empty < 3; {
		select {
		case d, ok := <-w.deliveries:
			if !ok {
				return nil, amqp.ErrClosed
			}
			return &d, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(idleCheck):
		}
		// A message that is not ready was delivered before this answer, and may still be on its way
		// within this process.
		now, err := p.queueState(ctx, w.ch)
		if err != nil {
			return nil, err
		}
		if empty++; now.Messages > 0 {
			empty = 0
		}
	}
	return nil, nil
}

// process calls do, once for each ID.
func (p *deadLetterPass) process(l *footfallv1.DeadLetter) messages.DeadLetterAction {
	if action, ok := p.actions[l.GetId()]; ok {
		return action
	}
	if p.stopped {
		return messages.KeepDeadLetter
	}
	action, err := p.do(l)
	if err != nil {
		p.err, action = err, messages.StopProcessing
	}
	if action == messages.StopProcessing {
		p.stopped = true
	}
	p.actions[l.GetId()] = action
	return action
}

// close returns the kept dead letters to the queue, oldest first. The broker does that some moments
// after a channel has closed, so close waits for each window: the next one, and the next pass, must
// not be quicker.
func (p *deadLetterPass) close() {
	ctx, cancel := context.WithTimeout(p.q.o.Conn.ctx, returnTimeout)
	defer cancel()
	kept := p.cancelConsumer(ctx)
	var ready int
	for i, w := range p.windows {
		before, err := p.queueState(ctx, w.ch)
		if i == 0 {
			ready = before.Messages
		}
		p.q.o.Conn.closeChannel(w.ch)
		if err != nil || kept == 0 {
			continue
		}
		p.awaitQueue(ctx, func(now amqp.Queue) bool {
			if i == len(p.windows)-1 {
				return now.Messages >= ready+kept
			}
			return now.Consumers < before.Consumers
		})
	}
}

// cancelConsumer ends the consumer of the last window, which would receive the messages that the
// other windows return. It returns the number of kept dead letters of all windows.
func (p *deadLetterPass) cancelConsumer(ctx context.Context) (kept int) {
	for i, w := range p.windows {
		if i == len(p.windows)-1 && w.deliveries != nil {
			if p.q.o.Conn.call(ctx, func() error { return w.ch.Cancel(deadLetterConsumer, false) }) == nil {
				for range w.deliveries {
					w.kept++
				}
			}
		}
		kept += w.kept
	}
	return kept
}

// awaitQueue polls the queue's state until done returns true. If another consumer takes the
// returned dead letters, that never happens, and it returns when ctx ends.
func (p *deadLetterPass) awaitQueue(ctx context.Context, done func(amqp.Queue) bool) {
	ch, err := p.q.o.Conn.Channel(ctx)
	if err != nil {
		return
	}
	defer p.q.o.Conn.closeChannel(ch)
	for {
		if now, err := p.queueState(ctx, ch); err != nil || done(now) {
			return
		}
		select {
		case <-time.After(returnPoll):
		case <-ctx.Done():
			return
		}
	}
}

// queueState returns the numbers of ready messages and of consumers.
func (p *deadLetterPass) queueState(ctx context.Context, ch *amqp.Channel) (amqp.Queue, error) {
	state := make(chan amqp.Queue, 1)
	err := p.q.o.Conn.call(ctx, func() error {
		queue, err := ch.QueueDeclarePassive(p.q.o.Topology.DeadLetterName(), true, false, false, false, nil)
		state <- queue
		return err
	})
	if err != nil {
		return amqp.Queue{}, declareError("queue", p.q.o.Topology.DeadLetterName(), err)
	}
	return <-state, nil
}
