package rabbitmq

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// DeadLetterQueue is the queue of events and messages that could not be accepted. All methods may
// be called from any goroutine.
//
// Invariants:
//
//  1. A dead letter stays in the queue until it was processed with RemoveDeadLetter and acked.
//     After a failure it is still there, or there twice with the same ID.
//  2. Dead letters keep their order. Process consumes them without ack, and returns the kept ones
//     by closing the channel. (If the process dies meanwhile, dead letters of different windows may
//     change places.)
//  3. The queue may also hold messages of other programs, and messages that a policy of the broker
//     moved there. Process reports their known fields. Only the ID of a message from a node is
//     trusted; any other gets a digest as its ID.
type DeadLetterQueue struct {
	o DeadLetterQueueOptions
	// processing is a lock: two calls of Process at the same time would each get a part of the
	// queue.
	processing chan struct{}
}

// DeadLetterQueueOptions configures a [DeadLetterQueue].
type DeadLetterQueueOptions struct {
	// Topology must be declared already.
	Topology Topology
	// Publisher is used by Put, Conn by Process. Both must have the nodes' user. A connection on
	// which the broker does not answer is dropped.
	Publisher *Publisher
	Conn      *Conn
}

// NewDeadLetterQueue returns the queue of a declared topology.
func NewDeadLetterQueue(o DeadLetterQueueOptions) *DeadLetterQueue {
	return &DeadLetterQueue{o: o, processing: make(chan struct{}, 1)}
}

// Put adds dead letters, in order, and returns nil once the broker has confirmed all of them. After
// an error some may be in the queue, and the caller may put all of them again: Process recognises
// equal IDs. The dead letters must not change until Put returns.
func (q *DeadLetterQueue) Put(ctx context.Context, deadLetters ...*footfallv1.DeadLetter) error {
	confirmations := make([]*Confirmation, 0, len(deadLetters))
	for _, l := range deadLetters {
		if l.GetId() == "" || len(l.GetId()) > maxShort {
			return fmt.Errorf("dead letter: the ID must have 1 to %d bytes, not %d", maxShort, len(l.GetId()))
		}
		c, err := q.o.Publisher.Publish(ctx, q.o.Topology.DeadLetterName(), "", deadLetterMessage(l, q.o.Conn.User()))
		if err != nil {
			return err
		}
		confirmations = append(confirmations, c)
	}
	for _, c := range confirmations {
		if err := c.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// deadLetterMessage converts a dead letter into a message of a node.
func deadLetterMessage(l *footfallv1.DeadLetter, user string) amqp.Publishing {
	invalid := messages.FieldError{Field: clip(l.GetField(), maxReasonText), Reason: clip(l.GetReason(), maxReasonText)}
	position := strconv.FormatUint(uint64(l.GetIndex()), 10)
	if _, ok := shardOfSource(l.GetSource()); ok {
		position = strconv.FormatInt(l.GetOffset(), 10) + "/" + position
	}
	headers := amqp.Table{
		HeaderReason:   invalid.Error(),
		HeaderSource:   clip(l.GetSource(), maxShort),
		HeaderPosition: position,
	}
	for key, value := range map[string]string{
		HeaderField:      invalid.Field,
		HeaderEventID:    clip(l.GetEventId(), maxShort),
		HeaderCustomerID: clip(l.GetCustomerId(), maxShort),
	} {
		if value != "" {
			headers[key] = value
		}
	}
	return amqp.Publishing{
		Headers:      headers,
		ContentType:  clip(l.GetContentType(), maxShort),
		Type:         clip(l.GetType(), maxShort),
		MessageId:    l.GetId(),
		UserId:       user,
		DeliveryMode: amqp.Persistent,
		Timestamp:    time.Now(),
		Body:         l.GetBody(),
	}
}

// parseDeadLetter converts a message of the queue from any publisher into a dead letter.
func parseDeadLetter(d *amqp.Delivery, user string) *footfallv1.DeadLetter {
	l := &footfallv1.DeadLetter{
		Id:          d.MessageId,
		Field:       header(d.Headers, HeaderField),
		Reason:      header(d.Headers, HeaderReason),
		Source:      header(d.Headers, HeaderSource),
		EventId:     header(d.Headers, HeaderEventID),
		CustomerId:  header(d.Headers, HeaderCustomerID),
		ContentType: clip(d.ContentType, maxShort),
		Type:        clip(d.Type, maxShort),
		Body:        d.Body,
	}
	if l.Field != "" {
		l.Reason = strings.TrimPrefix(l.Reason, l.Field+": ")
	}
	offset, index, ok := strings.Cut(header(d.Headers, HeaderPosition), "/")
	if !ok {
		offset, index = "", offset
	}
	if n, err := strconv.ParseInt(offset, 10, 64); err == nil {
		l.Offset = n
	}
	if n, err := strconv.ParseUint(index, 10, 32); err == nil {
		l.Index = uint32(n)
	}
	if l.Reason == "" {
		l.Reason, l.Source = foreignReason(d)
	}
	if shard, ok := shardOfSource(l.Source); ok {
		l.Shard = uint32(shard)
	}
	if d.UserId != user || l.Id == "" {
		l.Id = foreignID(d)
	}
	return l
}

// foreignReason returns the reason and the source of a message without our headers.
func foreignReason(d *amqp.Delivery) (reason, source string) {
	deaths, _ := d.Headers["x-death"].([]any)
	if len(deaths) == 0 {
		return "the publisher gave no reason", ""
	}
	death, _ := deaths[0].(amqp.Table)
	return "the broker moved it here: " + header(death, "reason"), header(death, "queue")
}

// foreignID returns the ID of a message that is not from a node: a digest.
func foreignID(d *amqp.Delivery) string {
	h := sha256.New()
	for _, part := range [][]byte{[]byte(d.MessageId), []byte(d.ContentType), []byte(d.Type), d.Body} {
		fmt.Fprintf(h, "%d:", len(part))
		h.Write(part)
	}
	return "foreign-" + hex.EncodeToString(h.Sum(nil)[:16])
}

// header returns a text header; "" if it is missing or has another type.
func header(t amqp.Table, key string) string {
	switch v := t[key].(type) {
	case string:
		return clip(v, 2*maxReasonText+2)
	case []byte:
		return clip(string(v), 2*maxReasonText+2)
	default:
		return ""
	}
}

// shardOfSource parses the shard in the name of a stream.
func shardOfSource(name string) (int, bool) {
	i := strings.LastIndex(name, ".events.")
	if i < 0 {
		return 0, false
	}
	shard, err := strconv.ParseUint(name[i+len(".events."):], 10, 32)
	return int(shard), err == nil && shard < messages.MaxShards
}
