package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protojson"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// faultShards is more than the number of channels on which a node appends.
	faultShards           = 8
	customersPerPublisher = 48 // so many that nodes keep the whole history of each
	// publishEvery limits the rate of each publisher: the tests need concurrent load, not throughput.
	publishEvery = 40 * time.Millisecond
	retryEvery   = 50 * time.Millisecond
)

// load runs publishers of every kind. They follow the rules of docs/guides/publish-events.md: they
// send unconfirmed events again, in order, and those without a sequence never have more than 32
// unconfirmed events of a customer.
//
//	start ─► faults, with awaitBatches in between ─► finish ─► check
type load struct {
	t          *testing.T
	seed       uint64
	brokerURL  string
	shards     int
	publishers []*loadPublisher

	finishing chan struct{} // closed by finish
	stop      context.CancelFunc
	work      sync.WaitGroup

	// extraEvents and deadLetters are the numbers of valid events and dead letters that a test has
	// published itself.
	extraEvents, deadLetters int

	// pikaErr is the error with which the Python publisher has ended.
	pikaErr error

	mu sync.Mutex
	// batches is the number of confirmed batches. waiting has the channels to close at each number.
	batches int
	waiting map[int][]chan struct{}
}

// newLoad creates publishers to a broker, and to the node with the gRPC address api.
func newLoad(t *testing.T, seed uint64, broker, api string, shards int) *load {
	t.Helper()
	t.Logf("seed %d", seed)
	l := &load{t: t, seed: seed, brokerURL: broker, shards: shards, finishing: make(chan struct{}), waiting: map[int][]chan struct{}{}}
	conn, err := grpc.NewClient(api,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: retryEvery, Multiplier: 1, MaxDelay: retryEvery}, MinConnectTimeout: time.Second}))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close()) })
	client := footfallv1.NewIngestServiceClient(conn)

	l.add(loadPublisher{name: "api", maxBatch: 20}, &grpcTransport{client: client})
	l.add(loadPublisher{name: "api-sequenced", maxBatch: 50, sequenced: true}, &grpcTransport{client: client})
	l.add(loadPublisher{name: "direct-json", maxBatch: 12}, l.amqpTransport(true, jsonEach))
	l.add(loadPublisher{name: "direct-array", maxBatch: 12}, l.amqpTransport(true, jsonTogether))
	l.add(loadPublisher{name: "direct-batch", maxBatch: 60, sequenced: true}, l.amqpTransport(true, protobufTogether))
	l.add(loadPublisher{name: "any-json", maxBatch: 12}, l.amqpTransport(false, jsonEach))
	l.add(loadPublisher{name: "any-protobuf", maxBatch: 12}, l.amqpTransport(false, protobufEach))
	l.add(loadPublisher{name: "any-batch", maxBatch: 60, sequenced: true}, l.amqpTransport(false, protobufTogether))
	// Only the bridge prevents duplicates of these events.
	l.add(loadPublisher{name: "any-once", maxBatch: 120, sendOnce: true, oneCustomer: true}, l.amqpTransport(false, jsonTogether))
	return l
}

// add adds a publisher; start starts it.
func (l *load) add(s loadPublisher, w transport) *loadPublisher {
	s.load, s.transport = l, w
	s.rng = rand.New(rand.NewPCG(l.seed, uint64(len(l.publishers))))
	s.published, s.unconfirmed = map[string][]string{}, map[string]bool{}
	l.publishers = append(l.publishers, &s)
	return &s
}

func (l *load) amqpTransport(direct bool, encode encoding) *amqpTransport {
	return &amqpTransport{url: l.brokerURL, shards: l.shards, direct: direct, encode: encode}
}

// start starts the publishers, which publish until finish.
func (l *load) start() {
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	l.t.Cleanup(func() { // if the test fails before finish
		stop()
		l.work.Wait()
	})
	for _, p := range l.publishers {
		if p.transport != nil {
			l.work.Go(func() { p.run(ctx) })
		}
	}
}

// finish stops the publishers, and returns when all their events are confirmed.
func (l *load) finish() {
	l.t.Helper()
	close(l.finishing)
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.work.Wait()
	}()
	select {
	case <-done:
	case <-time.After(2 * time.Minute):
		l.t.Fatal("timed out waiting for the last confirms")
	}
	require.NoError(l.t, l.pikaErr)
}

// awaitBatches returns when n more batches are confirmed.
func (l *load) awaitBatches(n int) {
	l.t.Helper()
	if n == 0 {
		return
	}
	ch := make(chan struct{})
	l.mu.Lock()
	at := l.batches + n
	l.waiting[at] = append(l.waiting[at], ch)
	l.mu.Unlock()
	select {
	case <-ch:
	case <-time.After(2 * time.Minute):
		l.t.Fatal("timed out: no batch is confirmed any more")
	}
}

func (l *load) batchConfirmed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.batches++
	for _, ch := range l.waiting[l.batches] {
		close(ch)
	}
	delete(l.waiting, l.batches)
}

// loadPublisher publishes random batches with a transport.
type loadPublisher struct {
	name     string
	maxBatch int // events
	// oneCustomer: all events of a batch are of one customer.
	oneCustomer bool
	// sequenced: events have producer and sequence.
	sequenced bool
	// sendOnce: unconfirmed events are not sent again, so they may be lost.
	sendOnce bool

	load      *load
	transport transport
	rng       *rand.Rand
	next      uint64
	// published has the event IDs of each customer, in order. unconfirmed has the IDs that a
	// sendOnce publisher has given up.
	published   map[string][]string
	unconfirmed map[string]bool
}

// run publishes one batch after the other. It continues after errors of the node and the broker.
func (s *loadPublisher) run(ctx context.Context) {
	defer s.transport.close()
	defer context.AfterFunc(ctx, s.transport.close)()
	t := time.NewTicker(publishEvery)
	defer t.Stop()
	for ctx.Err() == nil {
		if s.publish(ctx, s.batch()) {
			s.load.batchConfirmed()
		}
		select {
		case <-s.load.finishing:
			return
		default:
		}
		select {
		case <-t.C:
		case <-s.load.finishing:
		}
	}
}

// publish reports whether the events were confirmed. It sends them again until then, unless
// sendOnce is set.
func (s *loadPublisher) publish(ctx context.Context, events []*footfallv1.Event) bool {
	s.transport.take(events)
	for ctx.Err() == nil {
		err := s.transport.send(ctx)
		if err == nil {
			return true
		}
		if s.sendOnce && !errors.Is(err, errNotSent) {
			for _, e := range events {
				s.unconfirmed[e.GetEventId()] = true
			}
			return false
		}
		select {
		case <-time.After(retryEvery):
		case <-ctx.Done():
		}
	}
	return false
}

// errNotSent means that there was no connection, so nothing was sent.
var errNotSent = errors.New("not sent")

// batch creates random events. Publishers without sequences have their own customers, so that other
// publishers' events do not displace their event IDs, of which a customer's record keeps only a
// few.
func (s *loadPublisher) batch() []*footfallv1.Event {
	events := make([]*footfallv1.Event, 1+s.rng.IntN(s.maxBatch))
	customer := 0
	for i := range events {
		if !s.oneCustomer || i == 0 {
			customer = s.rng.IntN(customersPerPublisher)
		}
		id := fmt.Sprintf("%s-%d", s.name, customer)
		if s.sequenced {
			id = sharedCustomer(customer)
		}
		s.next++
		e := view(id, s.name+"/"+strconv.FormatUint(s.next, 10), monday.Add(time.Duration(s.next)*time.Second))
		if s.rng.IntN(4) == 0 {
			e = purchase(id, e.GetEventId(), e.GetTime().AsTime(), "1.25")
		}
		if s.sequenced {
			e.Producer, e.Sequence = s.name, s.next
		}
		s.published[id] = append(s.published[id], e.GetEventId())
		events[i] = e
	}
	return events
}

// sharedCustomer returns a customer of all sequenced publishers.
func sharedCustomer(i int) string { return fmt.Sprintf("shared-%d", i) }

// transport sends events to a node.
type transport interface {
	// take sets the next batch.
	take(events []*footfallv1.Event)
	// send returns nil when the whole batch is confirmed. After an error, the next call sends the
	// events that are not confirmed, in order.
	send(ctx context.Context) error
	// close cancels send. Any goroutine may call it.
	close()
}

// grpcTransport publishes to a node's gRPC API.
type grpcTransport struct {
	client footfallv1.IngestServiceClient
	batch  *footfallv1.EventBatch
}

func (w *grpcTransport) take(events []*footfallv1.Event) {
	w.batch = &footfallv1.EventBatch{Events: events}
}

func (w *grpcTransport) send(ctx context.Context) error {
	answer, err := w.client.Publish(ctx, w.batch)
	if err == nil && int(answer.GetAccepted()) != len(w.batch.GetEvents()) {
		panic(fmt.Sprintf("a valid event was rejected: %v", answer))
	}
	return err
}

func (w *grpcTransport) close() {}

// encoding encodes events as messages.
type encoding func([]*footfallv1.Event) []amqp.Publishing

// eventJSON encodes an event on one line.
func eventJSON(e *footfallv1.Event) string {
	text, _ := protojson.MarshalOptions{UseProtoNames: true}.Marshal(e) // these events can always be encoded
	return string(text)
}

func jsonEach(events []*footfallv1.Event) []amqp.Publishing {
	out := make([]amqp.Publishing, len(events))
	for i, e := range events {
		out[i] = jsonMessage(eventJSON(e))
	}
	return out
}

func jsonTogether(events []*footfallv1.Event) []amqp.Publishing {
	texts := make([]string, len(events))
	for i, e := range events {
		texts[i] = eventJSON(e)
	}
	return []amqp.Publishing{jsonArray(texts...)}
}

func protobufEach(events []*footfallv1.Event) []amqp.Publishing {
	out := make([]amqp.Publishing, len(events))
	for i, e := range events {
		body, _ := e.MarshalVT() // as in eventJSON
		out[i] = amqp.Publishing{ContentType: messages.ContentProtobuf, Type: messages.TypeEvent, Body: body}
	}
	return out
}

func protobufTogether(events []*footfallv1.Event) []amqp.Publishing {
	body, _ := (&footfallv1.EventBatch{Events: events}).MarshalVT() // as in eventJSON
	return []amqp.Publishing{{ContentType: messages.ContentProtobuf, Type: messages.TypeBatch, Body: body}}
}

// amqpTransport publishes to the broker's exchange. If direct, the routing keys are the events'
// shards.
type amqpTransport struct {
	url    string
	shards int
	direct bool
	encode encoding

	// pending are the messages that are not confirmed.
	pending []*pendingMessage

	conn *amqp.Connection
	// channels has a channel for each routing key, which keeps the order: see
	// docs/guides/publish-to-rabbitmq.md.
	channels map[string]*confirmChannel

	mu     sync.Mutex
	socket net.Conn
	closed bool
}

type pendingMessage struct {
	key     string
	msg     amqp.Publishing
	from    *confirmChannel
	confirm *amqp.DeferredConfirmation
}

type confirmChannel struct {
	ch      *amqp.Channel
	returns <-chan amqp.Return
}

func (w *amqpTransport) take(events []*footfallv1.Event) {
	w.pending = nil
	if !w.direct {
		w.queue("any key", events)
		return
	}
	byShard := make([][]*footfallv1.Event, w.shards)
	for _, e := range events {
		shard := messages.ShardOf(e.GetCustomerId(), w.shards)
		byShard[shard] = append(byShard[shard], e)
	}
	for shard, events := range byShard {
		w.queue(strconv.Itoa(shard), events)
	}
}

func (w *amqpTransport) queue(key string, events []*footfallv1.Event) {
	if len(events) == 0 {
		return
	}
	for _, msg := range w.encode(events) {
		msg.DeliveryMode = amqp.Persistent
		w.pending = append(w.pending, &pendingMessage{key: key, msg: msg})
	}
}

// send publishes the pending messages, and then waits for their confirms.
func (w *amqpTransport) send(ctx context.Context) error {
	err := w.publish(ctx)
	var left []*pendingMessage
	for _, o := range w.pending {
		switch {
		case o.confirm == nil:
			left = append(left, o)
		case !o.confirm.Wait():
			left, err = append(left, o), errors.Join(err, errors.New("not confirmed"))
		case len(o.from.returns) > 0:
			left, err = append(left, o), errors.Join(err, errors.New("returned"))
		}
		o.confirm = nil
	}
	w.pending = left
	if err != nil && w.conn != nil {
		w.drop()
		w.conn, w.channels = nil, nil
	}
	return err
}

func (w *amqpTransport) publish(ctx context.Context) error {
	if w.conn == nil {
		if err := w.connect(); err != nil {
			w.conn = nil
			return errors.Join(errNotSent, err)
		}
	}
	for _, o := range w.pending {
		l := w.channels[o.key]
		if l == nil {
			ch, err := w.conn.Channel()
			if err != nil {
				return err
			}
			if err := ch.Confirm(false); err != nil {
				return err
			}
			l = &confirmChannel{ch, ch.NotifyReturn(make(chan amqp.Return, 1024))}
			w.channels[o.key] = l
		}
		c, err := l.ch.PublishWithDeferredConfirmWithContext(ctx, "footfall.events", o.key, true, false, o.msg)
		if err != nil {
			return err
		}
		o.from, o.confirm = l, c
	}
	return nil
}

func (w *amqpTransport) connect() (err error) {
	w.channels = map[string]*confirmChannel{}
	w.conn, err = amqp.DialConfig(w.url, amqp.Config{Dial: func(network, addr string) (net.Conn, error) {
		c, err := net.Dial(network, addr)
		if err != nil {
			return nil, err
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.closed {
			return nil, errors.Join(net.ErrClosed, c.Close())
		}
		w.socket = c
		return c, nil
	}})
	if err != nil {
		w.drop()
	}
	return err
}

// drop closes the socket of the connection, on which the connection may block.
func (w *amqpTransport) drop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.socket != nil {
		_ = w.socket.Close()
	}
}

func (w *amqpTransport) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.drop()
}
