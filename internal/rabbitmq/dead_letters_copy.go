package rabbitmq

import (
	"context"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages/footfallv1"
)

const (
	// copyBatch is the maximum number of dead letters in a batch of ConsumeCopies, and copyDelay
	// how long its first one waits for others.
	copyBatch = 256
	copyDelay = 500 * time.Millisecond
)

// ConsumeCopies passes the dead letters of the copy queue to write in batches, with the times at
// which they were published, until ctx ends or an error occurs. A batch stays in the queue unless
// write returns nil. The first batch is empty, and tells that the consumer runs. The topology must
// have CopyDeadLetters.
func (q *DeadLetterQueue) ConsumeCopies(ctx context.Context, write func(letters []*footfallv1.DeadLetter, queued []time.Time) error) error {
	conn, name := q.o.Conn, q.o.Topology.DeadLetterCopyName()
	ch, err := conn.Channel(ctx)
	if err != nil {
		return err
	}
	defer conn.closeChannel(ch)
	consuming := make(chan (<-chan amqp.Delivery), 1)
	if err := conn.call(ctx, func() error {
		if err := ch.Qos(copyBatch, 0, false); err != nil {
			return err
		}
		deliveries, err := ch.Consume(name, "", false, false, false, false, nil)
		consuming <- deliveries
		return err
	}); err != nil {
		return declareError("queue", name, err)
	}
	deliveries := <-consuming
	if err := write(nil, nil); err != nil {
		return err
	}
	for {
		letters, queued, lastTag, err := q.receiveCopies(ctx, deliveries)
		if err != nil {
			return err
		}
		if err := write(letters, queued); err != nil {
			return err
		}
		if err := ch.Ack(lastTag, true); err != nil {
			return err
		}
	}
}

// receiveCopies waits for a batch with at least one dead letter.
func (q *DeadLetterQueue) receiveCopies(ctx context.Context, deliveries <-chan amqp.Delivery) (letters []*footfallv1.DeadLetter, queued []time.Time, lastTag uint64, err error) {
	var due <-chan time.Time
	for size := 0; len(letters) < copyBatch && size < windowBytes; {
		select {
		case d, ok := <-deliveries:
			if !ok {
				return nil, nil, 0, amqp.ErrClosed
			}
			if due == nil {
				due = time.After(copyDelay)
			}
			if d.UserId != q.o.Conn.User() || d.Timestamp.IsZero() {
				d.Timestamp = time.Now()
			}
			letters, queued = append(letters, parseDeadLetter(&d, q.o.Conn.User())), append(queued, d.Timestamp)
			size, lastTag = size+len(d.Body), d.DeliveryTag
		case <-due:
			return letters, queued, lastTag, nil
		case <-ctx.Done():
			return nil, nil, 0, context.Cause(ctx)
		}
	}
	return letters, queued, lastTag, nil
}
