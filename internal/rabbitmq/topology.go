package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

// DefaultPrefix is the default prefix of all names on the broker.
const DefaultPrefix = "footfall"

// Headers of messages.
const (
	// HeaderMessageID carries messages.Record.MessageID, as bytes.
	HeaderMessageID = "footfall-origin"
	// HeaderReason, HeaderSource and HeaderPosition say why a message is a dead letter, and where
	// it was before.
	HeaderReason   = "footfall-reason"
	HeaderSource   = "footfall-source"
	HeaderPosition = "footfall-position"
	// HeaderField, HeaderEventID and HeaderCustomerID give details, if known.
	HeaderField      = "footfall-field"
	HeaderEventID    = "footfall-event-id"
	HeaderCustomerID = "footfall-customer-id"
)

// deliveryLimit of the quorum queues is practically unlimited, but must be set. Without a limit, or
// with the default of 20 of newer brokers, messages that return when a channel closes go to the
// tail of the queue or are dropped.
const deliveryLimit = 1_000_000_000

// Retention bounds the size of a stream. The broker drops whole segments, oldest first, when it
// begins a new one. It always keeps the last segment.
type Retention struct {
	// MaxAge bounds the age of the oldest segment: 0 is 35 days, negative is no bound.
	MaxAge time.Duration
	// MaxBytes bounds each stream: 0 is no bound.
	MaxBytes int64
	// SegmentBytes is the size of a segment, at most 3 GB. 0 is 64 MiB, or an eighth of MaxBytes if
	// that is less.
	SegmentBytes int64
}

const (
	defaultMaxAge       = 35 * 24 * time.Hour
	defaultSegmentBytes = 64 << 20
	minSegmentBytes     = 64 << 10
)

func (r Retention) withDefaults() Retention {
	if r.MaxAge == 0 {
		r.MaxAge = defaultMaxAge
	}
	if r.SegmentBytes == 0 {
		r.SegmentBytes = defaultSegmentBytes
		if r.MaxBytes > 0 {
			r.SegmentBytes = max(minSegmentBytes, min(r.SegmentBytes, r.MaxBytes/8))
		}
	}
	return r
}

// arguments returns the arguments of a stream's declaration. They cannot change later.
func (r Retention) arguments() amqp.Table {
	r = r.withDefaults()
	t := amqp.Table{
		amqp.QueueTypeArg:                 amqp.QueueTypeStream,
		amqp.StreamMaxSegmentSizeBytesArg: r.SegmentBytes,
	}
	if r.MaxAge > 0 {
		t[amqp.StreamMaxAgeArg] = brokerAge(r.MaxAge)
	}
	if r.MaxBytes > 0 {
		t[amqp.StreamMaxLenBytesArg] = r.MaxBytes
	}
	return t
}

// brokerAge formats an age for the broker, in days if it is a multiple of a day.
func brokerAge(d time.Duration) string {
	const day = 24 * time.Hour
	if d%day == 0 {
		return strconv.FormatInt(int64(d/day), 10) + "D"
	}
	return strconv.FormatInt(int64((d+time.Second-1)/time.Second), 10) + "s"
}

// Topology names everything that Footfall has on a broker, and declares it.
//
//	publisher ─► events ──── by shard number ──► events.0 …  (streams, the log)
//	               │ any other key
//	               ▼
//	            unsharded (exchange, quorum queue) ─► the bridge ─► events.0 … by name
//
//	models (topic exchange) ── retrain.requested ──► training (quorum queue) ─► workers
//
//	dead (exchange, quorum queue) ──► dead.copies (quorum queue) ─► the warehouse
//
//	transitions (topic exchange)    identity.…
type Topology struct {
	// Prefix begins all names: "" is [DefaultPrefix]. Clusters that share a virtual host need
	// different prefixes.
	Prefix string
	// Identity has the settings of the log. The store keeps the fold version.
	Identity  messages.Identity
	Retention Retention
	// CopyDeadLetters adds a queue that receives each dead letter a second time, for the warehouse.
	CopyDeadLetters bool
}

func (t Topology) name(s string) string {
	if t.Prefix == "" {
		return DefaultPrefix + s
	}
	return t.Prefix + s
}

// EventsExchange routes events to the stream of the shard whose number is the routing key, and all
// others to the unsharded queue.
func (t Topology) EventsExchange() string { return t.name(".events") }

// StreamName is the name of a shard's stream.
func (t Topology) StreamName(shard int) string { return t.name(".events." + strconv.Itoa(shard)) }

// UnshardedName is the name of the exchange and the queue for messages without a shard.
func (t Topology) UnshardedName() string { return t.name(".unsharded") }

// DeadLetterName is the name of the exchange and the queue for dead letters.
func (t Topology) DeadLetterName() string { return t.name(".dead") }

// DeadLetterCopyName is the name of the queue whose dead letters wait to be copied to the warehouse.
func (t Topology) DeadLetterCopyName() string { return t.name(".dead.copies") }

// TransitionsExchange is the exchange for customers who enter and leave audiences.
func (t Topology) TransitionsExchange() string { return t.name(".transitions") }

// ModelsExchange is the exchange for news about models.
func (t Topology) ModelsExchange() string { return t.name(".models") }

// TrainingQueue is the queue from which workers take requests to train models.
func (t Topology) TrainingQueue() string { return t.name(".training") }

// RetrainRequested is the routing key of these requests.
const RetrainRequested = "retrain.requested"

// trainingTimeout is how long a worker may train a request until the broker gives it to another
// one. The default is 30 minutes. Brokers before RabbitMQ 3.12 ignore the argument: there,
// consumer_timeout in rabbitmq.conf sets it for all queues.
const trainingTimeout = 12 * time.Hour

// Declare creates everything that is missing and changes nothing that exists. It returns
// *messages.IdentityError, and creates nothing, if the log was created for other settings; and
// *TopologyError if something exists with other arguments.
//
// The exchange for events exists only once the broker has written the list of its streams to disk.
// See [firstWriteDelay].
func (t Topology) Declare(ctx context.Context, c *Conn) error {
	if err := t.check(); err != nil {
		return err
	}
	isNew, err := t.isNew(ctx, c)
	if err != nil {
		return err
	}
	ch, err := c.Channel(ctx)
	if err != nil {
		return err
	}
	return c.await(ctx, func() error {
		defer ch.Close() //nolint:errcheck // a channel that the broker has closed is closed
		return t.identityError(t.declare(ctx, ch, isNew))
	}, nil)
}

// firstWriteDelay is how long a broker may take to write the list of its first streams to disk. If
// it crashes before that, they stay inaccessible, and all events that it has confirmed are lost. So
// nobody may publish earlier. Tests that kill no broker do not wait.
var firstWriteDelay = defaultFirstWrite

const defaultFirstWrite = 1500 * time.Millisecond

// isNew reports whether the exchange for events is missing.
func (t Topology) isNew(ctx context.Context, c *Conn) (bool, error) {
	ch, err := c.Channel(ctx)
	if err != nil {
		return false, err
	}
	defer c.closeChannel(ch)
	err = c.await(ctx, func() error {
		return ch.ExchangeDeclarePassive(t.EventsExchange(), amqp.ExchangeDirect, true, false, false, false, nil)
	}, nil)
	if reply, ok := errors.AsType[*amqp.Error](err); ok && reply.Code == amqp.NotFound {
		return true, nil
	}
	return false, err
}

// check returns an error for settings that the broker would refuse or misunderstand.
func (t Topology) check() error {
	if n := t.Identity.Shards; n < 1 || n > messages.MaxShards {
		return fmt.Errorf("topology: %d shards; must be 1 to %d", n, messages.MaxShards)
	}
	if p := t.name(""); len(p) > maxPrefix || strings.ContainsFunc(p, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("._-", r)
	}) {
		return fmt.Errorf("topology: prefix %q: must have at most %d characters out of letters, digits, '.', '_' and '-'", p, maxPrefix)
	}
	return nil
}

// maxPrefix keeps the broker's error for a differing setting, which contains both values, below its
// limit of 255 bytes.
const maxPrefix = 32

func (t Topology) declare(ctx context.Context, ch *amqp.Channel, isNew bool) error {
	quorum := amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum, "x-delivery-limit": int64(deliveryLimit)}
	single := amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum, "x-delivery-limit": int64(deliveryLimit), amqp.SingleActiveConsumerArg: true}
	d := declarer{ctx: ctx, ch: ch}
	for _, f := range t.identity() {
		d.exchange(t.identityName(f.field), amqp.ExchangeFanout, true, amqp.Table{alternateArg: t.identityValue(f.value)})
	}
	d.exchange(t.UnshardedName(), amqp.ExchangeFanout, false, nil)
	d.queue(t.UnshardedName(), single)
	d.bind(t.UnshardedName(), "", t.UnshardedName())
	d.exchange(t.DeadLetterName(), amqp.ExchangeFanout, false, nil)
	d.queue(t.DeadLetterName(), quorum)
	d.bind(t.DeadLetterName(), "", t.DeadLetterName())
	if t.CopyDeadLetters {
		d.queue(t.DeadLetterCopyName(), quorum)
		d.bind(t.DeadLetterCopyName(), "", t.DeadLetterName())
	}
	d.exchange(t.TransitionsExchange(), amqp.ExchangeTopic, false, nil)
	d.exchange(t.ModelsExchange(), amqp.ExchangeTopic, false, nil)
	d.queue(t.TrainingQueue(), amqp.Table{
		amqp.QueueTypeArg: amqp.QueueTypeQuorum, "x-delivery-limit": int64(deliveryLimit), "x-consumer-timeout": trainingTimeout.Milliseconds(),
	})
	d.bind(t.TrainingQueue(), RetrainRequested, t.ModelsExchange())
	stream := t.Retention.arguments()
	for shard := range t.Identity.Shards {
		d.queue(t.StreamName(shard), stream)
	}
	if isNew {
		d.wait(firstWriteDelay)
	}
	d.exchange(t.EventsExchange(), amqp.ExchangeDirect, false, amqp.Table{alternateArg: t.UnshardedName()})
	for shard := range t.Identity.Shards {
		d.bind(t.StreamName(shard), strconv.Itoa(shard), t.EventsExchange())
	}
	return d.err
}

// declarer declares one thing after the other, until the first error.
type declarer struct {
	ctx context.Context
	ch  *amqp.Channel
	err error
}

func (d *declarer) do(kind, name string, declare func() error) {
	if d.err != nil {
		return
	}
	if d.err = context.Cause(d.ctx); d.err != nil {
		return
	}
	if err := declare(); err != nil {
		d.err = declareError(kind, name, err)
	}
}

// wait waits before the next declaration.
func (d *declarer) wait(duration time.Duration) {
	if d.err != nil {
		return
	}
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-d.ctx.Done():
		d.err = context.Cause(d.ctx)
	}
}

const alternateArg = "alternate-exchange"

func (d *declarer) exchange(name, kind string, internal bool, args amqp.Table) {
	d.do("exchange", name, func() error { return d.ch.ExchangeDeclare(name, kind, true, false, internal, false, args) })
}

func (d *declarer) queue(name string, args amqp.Table) {
	kind := "queue"
	if args[amqp.QueueTypeArg] == amqp.QueueTypeStream {
		kind = "stream"
	}
	d.do(kind, name, func() error {
		_, err := d.ch.QueueDeclare(name, true, false, false, false, args)
		return err
	})
}

func (d *declarer) bind(queue, key, exchange string) {
	d.do("binding", queue, func() error { return d.ch.QueueBind(queue, key, exchange, false, nil) })
}

// declareError converts the broker's error for a declaration.
func declareError(kind, name string, err error) error {
	var reply *amqp.Error
	if !errors.As(err, &reply) || !reply.Server {
		return fmt.Errorf("declaring %s %s: %w", kind, name, err)
	}
	argument, have, want := parseInequivalent(reply.Reason)
	return &TopologyError{Kind: kind, Name: name, Argument: argument, Have: have, Want: want, Err: reply}
}
