package chaos

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// load is clients that publish and read concurrently, and records their history. They call any
// node, running or not, and repeat failed calls at random.
//
// A customer that has all its events is replaced by a new one, and still read for a while.
//
// The events come again, are corrected, withdrawn, refunded and restated. Customers turn out to be
// one person, and are erased: see person.
type load struct {
	c       *cluster
	history *history
	stop    context.CancelFunc
	done    sync.WaitGroup
	// calling is locked for reading during each call of a client. Locking it for writing pauses the
	// load.
	calling sync.RWMutex

	mu        sync.Mutex // guards what follows
	active    []*person
	completed []*person
	created   int
	clients   int
	confirmed map[string]int // number of confirmed steps, by kind

	answered, unanswered, published, unpublished atomic.Int64
	sequence                                     atomic.Uint64 // of the last event with a producer
	wrong                                        chan string   // the first answer that is wrong whatever the faults
	bridged                                      int           // number of events of awaitBridge
}

const (
	// activeCustomers is the number of customers that get events at the same time.
	activeCustomers = 24
	// interval is the shortest time between two calls of a client.
	interval = 15 * time.Millisecond
	// callTimeout bounds a call.
	callTimeout = 4 * time.Second
)

func (c *cluster) load() *load {
	ctx, stop := context.WithCancel(context.Background())
	l := &load{c: c, history: newHistory(), stop: stop, confirmed: map[string]int{}, wrong: make(chan string, 1)}
	c.t.Cleanup(l.end)
	rng := rand.New(rand.NewPCG(c.seed, 0))
	for range activeCustomers {
		l.active = append(l.active, l.newPerson(rng))
	}
	for range 4 {
		l.client(ctx, l.publishThroughNode)
	}
	for range 3 {
		l.client(ctx, l.readOne)
	}
	l.client(ctx, l.readSeveral)
	l.client(ctx, l.publishToBroker(true))
	l.client(ctx, l.publishToBroker(false))
	return l
}

// end stops all clients and waits for them.
func (l *load) end() {
	l.stop()
	l.done.Wait()
}

// client starts a client, which repeats call with its number and its random numbers.
func (l *load) client(ctx context.Context, call func(context.Context, int, *rand.Rand)) {
	l.clients++
	client := l.clients
	rng := rand.New(rand.NewPCG(l.c.seed, uint64(client)))
	l.done.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				l.calling.RLock()
				call(ctx, client, rng)
				l.calling.RUnlock()
			case <-ctx.Done():
				return
			}
		}
	})
}

// nextStep returns a step that no client has taken yet.
func (l *load) nextStep(rng *rand.Rand) step {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := rng.IntN(len(l.active))
	p := l.active[at]
	s := p.steps[0]
	if p.steps = p.steps[1:]; len(p.steps) == 0 {
		l.completed = append(l.completed, p)
		l.active[at] = l.newPerson(rng)
	}
	return s
}

// anyPerson returns an active customer, or one of the last that were completed.
func (l *load) anyPerson(rng *rand.Rand) *person {
	l.mu.Lock()
	defer l.mu.Unlock()
	const recent = 16
	if n := len(l.completed); n > 0 && rng.IntN(4) == 0 {
		return l.completed[n-1-rng.IntN(min(n, recent))]
	}
	return l.active[rng.IntN(len(l.active))]
}

// anyNode returns a running node, and sometimes another one, since clients do not know which nodes
// run.
func (l *load) anyNode(rng *rand.Rand) *local.Node {
	all := l.c.running()
	if len(all) == 0 || rng.IntN(10) == 0 {
		return l.c.nodes[rng.IntN(3)]
	}
	return all[rng.IntN(len(all))]
}

// fail records a wrong answer, which ends the test.
func (l *load) fail(format string, args ...any) {
	select {
	case l.wrong <- fmt.Sprintf(format, args...):
	default:
	}
}

// publishThroughNode takes a step, and often reads the customer then through another node.
func (l *load) publishThroughNode(ctx context.Context, client int, rng *rand.Rand) {
	l.take(ctx, client, rng, l.nextStep(rng))
}

// take publishes the events of a step through nodes, and ends with the first one that fails.
func (l *load) take(ctx context.Context, client int, rng *rand.Rand, s step) {
	for _, e := range s.events {
		if len(e.fillers) > 0 {
			l.history.addFillers(s.customer, e.fillers, false)
			if !l.publishWithRetries(ctx, rng, e.fillers...) {
				return
			}
			l.history.addFillers(s.customer, e.fillers, true)
		}
		if e.Import != nil && e.Import.AsOf == nil {
			e.Import.AsOf = timestamppb.Now()
		}
		if e.retracted { // without a sequence, a delayed attempt would count again after the retract
			e.Producer, e.Sequence = "client-"+strconv.Itoa(client), l.sequence.Add(1)
		}
		l.history.write(s.customer, client, e.change)
		if !l.publishWithRetries(ctx, rng, e.Event) {
			return
		}
		l.history.confirm(s.customer, e.change)
	}
	l.count(s)
	if s.awaits != "" && rng.IntN(3) > 0 {
		l.get(ctx, client, l.anyNode(rng), &footfallv1.GetCustomerRequest{CustomerId: s.customer, WaitFor: s.awaits}, s.events[len(s.events)-1].change.adds)
	}
}

// count counts a step whose events were all confirmed.
func (l *load) count(s step) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.confirmed[s.what]++
}

// publishWithRetries publishes a batch through any nodes, with up to four attempts.
func (l *load) publishWithRetries(ctx context.Context, rng *rand.Rand, events ...*footfallv1.Event) (confirmed bool) {
	for attempts := 1 + rng.IntN(4); attempts > 0 && ctx.Err() == nil; attempts-- {
		if l.publish(ctx, l.anyNode(rng), events) {
			return true
		}
		backOff(ctx, rng)
	}
	return false
}

func (l *load) publish(ctx context.Context, n *local.Node, events []*footfallv1.Event) (confirmed bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answer, err := n.Publish(ctx, &footfallv1.EventBatch{Events: events})
	switch {
	case err != nil:
		l.unpublished.Add(1)
		return false
	case int(answer.GetAccepted()) != len(events):
		l.fail("a valid event was rejected: %v", answer)
	}
	l.published.Add(1)
	return true
}

// readOne reads a customer. Under another ID the answer may lack what is on its way between two
// shards, but no order counts twice.
func (l *load) readOne(ctx context.Context, client int, rng *rand.Rand) {
	p, n := l.anyPerson(rng), l.anyNode(rng)
	id := p.anyID(rng)
	if id == p.id {
		l.get(ctx, client, n, &footfallv1.GetCustomerRequest{CustomerId: id}, 0)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if c, err := n.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id}); err == nil {
		if _, err := applied(c); err != nil {
			l.fail("%s through %s: %v", id, n.Name, err)
		}
	}
}

// get queries a customer through a node and records the answer, which must have the order must,
// corrected or not.
func (l *load) get(ctx context.Context, client int, n *local.Node, r *footfallv1.GetCustomerRequest, must set) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	called := l.history.now()
	c, err := n.GetCustomer(ctx, r)
	switch status.Code(err) {
	case codes.OK:
	case codes.NotFound:
		if must != 0 {
			l.fail("%s, after waiting for %s through %s: %v", r.GetCustomerId(), r.GetWaitFor(), n.Name, err)
			return
		}
		l.history.read(r.GetCustomerId(), client, called, 0)
		l.answered.Add(1)
		return
	case codes.InvalidArgument, codes.Internal, codes.FailedPrecondition, codes.Aborted:
		l.fail("%s through %s: %v", r, n.Name, err)
		return
	default:
		l.unanswered.Add(1)
		return
	}
	l.record(r.GetCustomerId(), client, called, n, c, must)
}

// record checks an answer and adds it to the history of a customer, whom the answer may call by
// another ID.
func (l *load) record(id string, client int, called int64, n *local.Node, c *footfallv1.Customer, must set) {
	s, err := applied(c)
	switch {
	case err != nil:
		l.fail("through %s: %v", n.Name, err)
	case c.GetAsOf().GetStaleMs() != 0:
		l.fail("%s through %s: the answer is %d ms stale, and the client does not accept stale ones", id, n.Name, c.GetAsOf().GetStaleMs())
	case must != 0 && s&withCorrections(must) == 0:
		l.fail("%s through %s, answered by %s: the client waited for %b, and the answer has only %b", id, n.Name, c.GetOwner(), must, s)
	default:
		l.history.read(id, client, called, s)
		l.answered.Add(1)
	}
}

// readSeveral reads customers of several owners in one call.
func (l *load) readSeveral(ctx context.Context, client int, rng *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	ids := map[string]bool{}
	for range 8 {
		ids[l.anyPerson(rng).id] = true
	}
	r := &footfallv1.BatchGetCustomersRequest{}
	for id := range ids {
		r.CustomerIds = append(r.CustomerIds, id)
	}
	n := l.anyNode(rng)
	called := l.history.now()
	all, err := n.BatchGetCustomers(ctx, r)
	if err != nil {
		l.unanswered.Add(1)
		return
	}
	for id, c := range answers(r, all) {
		if c == nil {
			l.history.read(id, client, called, 0)
		} else {
			l.record(id, client, called, n, c, 0)
		}
	}
}

// answers yields the requested IDs with their customers, nil for one without events.
func answers(r *footfallv1.BatchGetCustomersRequest, all *footfallv1.BatchGetCustomersResponse) iter.Seq2[string, *footfallv1.Customer] {
	return func(yield func(string, *footfallv1.Customer) bool) {
		found := all.GetCustomers() // in the order of the request
		for _, id := range r.GetCustomerIds() {
			var c *footfallv1.Customer
			if !slices.Contains(all.GetNotFound(), id) {
				c, found = found[0], found[1:]
			}
			if !yield(id, c) {
				return
			}
		}
	}
}

// publishToBroker publishes events to the broker directly, as docs/guides/publish-to-rabbitmq.md
// describes: with the number of the shard, or without a shard, so that the nodes' bridge moves them
// to one. It sends each event once. Steps that need a node go through one.
func (l *load) publishToBroker(sharded bool) func(context.Context, int, *rand.Rand) {
	p := &brokerPublisher{url: l.c.Broker.URL()}
	return func(ctx context.Context, client int, rng *rand.Rand) {
		s := l.nextStep(rng)
		if len(s.events) > 1 || s.events[0].GetIdentify() != nil {
			l.take(ctx, client, rng, s)
			return
		}
		e, key := s.events[0], unsharded
		if sharded {
			key = strconv.Itoa(messages.ShardOf(e.GetCustomerId(), shards))
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		l.history.write(s.customer, client, e.change)
		if err := p.publish(call, ctx, key, e.Event); err != nil {
			l.unpublished.Add(1)
			backOff(ctx, rng)
			return
		}
		l.history.confirm(s.customer, e.change)
		l.count(s)
		l.published.Add(1)
		if s.awaits != "" && rng.IntN(3) == 0 {
			l.get(ctx, client, l.anyNode(rng), &footfallv1.GetCustomerRequest{CustomerId: s.customer, WaitFor: s.awaits}, e.change.adds)
		}
	}
}

// unsharded is a routing key that is no shard's number.
const unsharded = "anywhere"

// brokerPublisher publishes to the broker without a node.
type brokerPublisher struct {
	url      string
	conn     *amqp.Connection
	channels map[string]*channel // by routing key
}

type channel struct {
	*amqp.Channel
	returns chan amqp.Return
}

var errUnconfirmed = errors.New("not confirmed, or returned")

// publish returns nil once the broker has confirmed the event. The end of lifetime closes the
// connection.
func (p *brokerPublisher) publish(ctx, lifetime context.Context, key string, e *footfallv1.Event) error {
	if p.conn == nil || p.conn.IsClosed() {
		var err error
		p.channels = map[string]*channel{}
		p.conn, err = amqp.DialConfig(p.url, amqp.Config{Dial: func(network, addr string) (net.Conn, error) {
			c, err := (&net.Dialer{}).DialContext(ctx, network, addr)
			if err == nil {
				context.AfterFunc(lifetime, func() { _ = c.Close() })
			}
			return c, err
		}})
		if err != nil {
			p.conn = nil
			return err
		}
	}
	err := p.send(ctx, key, e)
	if err != nil {
		_ = p.conn.CloseDeadline(time.Now()) // it may hang
		p.conn = nil
	}
	return err
}

func (p *brokerPublisher) send(ctx context.Context, key string, e *footfallv1.Event) error {
	c := p.channels[key]
	if c == nil {
		ch, err := p.conn.Channel()
		if err != nil {
			return err
		}
		c = &channel{ch, ch.NotifyReturn(make(chan amqp.Return, 1))}
		p.channels[key] = c
		if err := ch.Confirm(false); err != nil {
			return err
		}
	}
	body, err := e.MarshalVT()
	if err != nil {
		return err
	}
	sent, err := c.PublishWithDeferredConfirmWithContext(ctx, "footfall.events", key, true, false, amqp.Publishing{
		ContentType: messages.ContentProtobuf, Type: messages.TypeEvent, DeliveryMode: amqp.Persistent, Body: body,
	})
	if err != nil {
		return err
	}
	if acked, err := sent.WaitContext(ctx); err != nil || !acked || len(c.returns) > 0 {
		return errors.Join(errUnconfirmed, err)
	}
	return nil
}

// backOff waits before the next attempt.
func backOff(ctx context.Context, rng *rand.Rand) {
	timer := time.NewTimer(time.Duration(20+rng.IntN(200)) * time.Millisecond)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// check fails the test if a client got a wrong answer.
func (l *load) check() {
	l.c.t.Helper()
	select {
	case answer := <-l.wrong:
		require.Fail(l.c.t, "a wrong answer", answer)
	default:
	}
}

// wait lets the load run for a given duration. It fails the test at once if a client gets a wrong
// answer.
func (l *load) wait(d time.Duration) {
	l.c.t.Helper()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case answer := <-l.wrong:
		require.Fail(l.c.t, "a wrong answer", answer)
	}
}

// probes returns a customer of each shard that gets no events from clients.
var probes = sync.OnceValue(func() []string {
	out := make([]string, 0, shards)
	for shard := range shards {
		for i := 0; ; i++ {
			if id := fmt.Sprintf("probe-%d-%d", shard, i); messages.ShardOf(id, shards) == shard {
				out = append(out, id)
				break
			}
		}
	}
	return out
})

// awaitBridge waits until the bridge has moved all events without a shard: it sends further ones
// and waits for them.
func (l *load) awaitBridge(n *local.Node) {
	t := l.c.t
	t.Helper()
	p := &brokerPublisher{url: l.c.Broker.URL()}
	for _, id := range probes() {
		require.NoError(t, p.publish(t.Context(), context.WithoutCancel(t.Context()), unsharded, event(id, 0)))
	}
	require.NoError(t, p.conn.Close())
	l.bridged = len(probes())
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for _, id := range probes() {
		_, err := n.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id, WaitFor: eventID(0)})
		require.NoError(t, err)
	}
}
