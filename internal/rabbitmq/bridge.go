package rabbitmq

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

const (
	// bridgePrefetch is how many unacked messages the broker sends to a bridge. All bridges of a
	// queue must use the same: see invariant 2 of [Bridge]. A higher one costs the broker less per
	// message, but where one shard has more than a quarter of the messages, the bridge must open
	// new channels more often.
	bridgePrefetch = 4 * maxRecentBatches
	// bridgeWindow bounds the messages that a bridge has published and that are not confirmed yet.
	bridgeWindow = 1024
	// stopTimeout is how long a bridge that stops waits for outstanding confirms.
	stopTimeout = 2 * time.Second
)

// BridgeOptions configures a [Bridge].
type BridgeOptions struct {
	// Conn should be used by few others: the bridge drops this connection when a call hangs in it.
	// Its user must be the nodes' user.
	Conn *Conn
	// Topology must be declared already. Events are sharded and validated according to its
	// identity.
	Topology Topology
	// Logger logs each interruption; nil discards them.
	Logger *slog.Logger
	// Metrics may be nil.
	Metrics *BridgeMetrics

	maxBackoff time.Duration // for tests; 0 is 5 s
}

// Bridge moves messages from publishers that do not know shards to the streams of their shards.
// Every node runs one. The queue delivers to one of them at a time; when its channel ends, another
// bridge takes over.
//
//	              attached            first message
//	disconnected ───────────► standby ─────────────► active
//	 ▲ backoff                   │                     │
//	 └───────────────────────────┴── the channel ends ─┘
//
// A bridge splits each message into batches of events, one or more for each shard, and dead
// letters. It publishes all of them, and acks the message once all are confirmed:
//
//	queue ─► split ─► batches to the streams by name ─► confirms ─► ack, in order
//	              └─► rejected events to the dead letters
//
// Invariants:
//
//  1. A message is acked only after all its batches and dead letters are confirmed, so each is
//     stored at least once.
//  2. At most 64 republished batches of a shard belong to messages that the queue may deliver
//     again. Readers cache the last 64 message IDs of a stream, so a batch that is republished
//     after a failure counts once. An ack does not prove that a message has left the queue: the
//     broker may crash before it writes the ack. A later delivery proves it: the queue sends no
//     more unacked messages than the prefetch, so message n+prefetch comes after it has written the
//     ack of message n. When a shard would exceed the limit, the bridge settles everything and
//     consumes on a new channel, whose first delivery proves that all messages before it are gone.
//  3. A customer's events have the same order in the stream as in the queue. The bridge publishes
//     to each stream in order on a channel of its own (see bridgeTarget). All channels belong to
//     one connection, and the publishing channels are closed before the one that consumes. So a
//     message that the queue delivers to another bridge can no longer reach a stream through this
//     one.
//  4. The bridge never nacks or requeues, since that would change the order. To hand over, and
//     after any failure, it closes its channels, and the messages return to the head of the queue
//     in order. (They would go behind messages that were returned earlier, but there are none: each
//     bridge receives as many messages as the one before could return.) A broker that does not
//     answer counts as a failure.
//  5. Batches go to the streams by name, through the default exchange, as mandatory messages. The
//     events exchange would route a batch whose stream is not bound back to the queue, and confirm
//     it.
//  6. The broker decides which bridge is active: it closes the connection of a node that sends no
//     heartbeats, such as a suspended one. Messages that it sends after resuming do not arrive.
//  7. An invalid message never delays the ones behind it. A problem of the broker, such as a
//     missing stream, delays all of them: no message is dropped because of it.
type Bridge struct {
	o        BridgeOptions
	log      *slog.Logger
	splitter *splitter // used by Run only

	channel  atomic.Pointer[amqp.Channel] // nil while disconnected
	state    atomic.Int32
	err      atomic.Pointer[error]
	messages atomic.Uint64
	events   atomic.Uint64
	rejected atomic.Uint64
	restarts atomic.Uint64

	// waiting and marked are the results of measure; marked is when it has sent the marker that has
	// not returned.
	waiting atomic.Int64
	marked  atomic.Pointer[time.Time]
}

// BridgeState is the state of a bridge's consumer.
type BridgeState int32

// The states.
const (
	// BridgeDisconnected has no channel.
	BridgeDisconnected BridgeState = iota
	// BridgeStandby is attached and has not received a message: another node's bridge is active, or
	// the queue is empty.
	BridgeStandby
	// BridgeActive receives the messages of the queue.
	BridgeActive
)

// BridgeStatus is the status of a bridge. The counters begin with the process and count settled
// messages only.
type BridgeStatus struct {
	State BridgeState
	// Err is the reason of the last interruption; nil once messages are settled again.
	Err error
	// Messages counts messages from the queue, Events the events from them that reached their
	// streams, and Rejected the dead letters.
	Messages, Events, Rejected uint64
	// Restarts counts interruptions.
	Restarts uint64
}

// NewBridge returns a bridge; Run starts it.
func NewBridge(o BridgeOptions) (*Bridge, error) {
	if n := o.Topology.Identity.Shards; n < 1 || n > messages.MaxShards {
		return nil, fmt.Errorf("bridge: %d shards; must be 1 to %d", n, messages.MaxShards)
	}
	if o.maxBackoff == 0 {
		o.maxBackoff = defaultMaxBackoff
	}
	rules := messages.Validator{Shards: o.Topology.Identity.Shards, Currency: o.Topology.Identity.Currency, Rules: messages.NoRules}
	return &Bridge{
		o:        o,
		log:      logger(o.Logger).With("queue", o.Topology.UnshardedName()),
		splitter: newSplitter(rules, o.Topology.UnshardedName()),
	}, nil
}

// Status returns the current status.
func (b *Bridge) Status() BridgeStatus {
	st := BridgeStatus{
		State: BridgeState(b.state.Load()), Restarts: b.restarts.Load(),
		Messages: b.messages.Load(), Events: b.events.Load(), Rejected: b.rejected.Load(),
	}
	if err := b.err.Load(); err != nil {
		st.Err = *err
	}
	return st
}

// Run moves messages until ctx ends, and returns nil at most two seconds later. After a failure it
// starts again; only a closed connection ends it. Run must be called once.
func (b *Bridge) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var measuring sync.WaitGroup
	measuring.Go(func() { b.measure(ctx) })
	defer measuring.Wait()
	defer cancel()
	delays := newBackoff(minBackoff, b.o.maxBackoff)
	for {
		before := b.messages.Load()
		err := b.runOnce(ctx)
		b.setState(BridgeDisconnected)
		switch {
		case ctx.Err() != nil:
			return nil
		case b.o.Conn.ctx.Err() != nil:
			return b.o.Conn.closedError()
		}
		b.err.Store(&err)
		b.restarts.Add(1)
		b.o.Metrics.restarted()
		b.log.Warn("bridge interrupted", "reason", err)
		if b.messages.Load() != before {
			delays.Reset()
		}
		select {
		case <-time.After(delays.NextBackOff()):
		case <-ctx.Done():
			return nil
		}
	}
}

func (b *Bridge) setState(s BridgeState) {
	if b.state.Swap(int32(s)) != int32(s) {
		b.o.Metrics.active(s == BridgeActive)
	}
}

// runOnce moves messages on one connection until a failure. It returns nil when ctx ends.
func (b *Bridge) runOnce(ctx context.Context) error {
	defer b.dropIfStuck(ctx)()
	targets := newBridgeTargets(b.o.Conn, b.o.Topology.Identity.Shards)
	for first := true; ; first = false {
		again, err := b.consume(ctx, targets, first)
		if err != nil || !again {
			return err
		}
	}
}

// consume moves messages from one channel. It reports whether the bridge must consume on another
// channel.
func (b *Bridge) consume(ctx context.Context, targets *bridgeTargets, first bool) (again bool, err error) {
	if err := b.o.Conn.awaitConnected(ctx); err != nil {
		return false, err
	}
	ch, err := b.o.Conn.Channel(ctx)
	if err != nil {
		return false, err
	}
	// Closing this channel returns the unacked messages to the queue, so it comes after the
	// channels for publishing.
	defer b.o.Conn.closeChannel(ch)
	defer func() {
		if !again || err != nil || targets.full() {
			targets.close()
		}
	}()
	// The generation is read after the channel is open: a channel of an older connection fails by
	// itself.
	switch gen := b.o.Conn.Generation(); {
	case first:
		targets.gen = gen
		if err := b.checkStreams(ctx, ch); err != nil {
			return false, err
		}
	case targets.gen != gen:
		return false, amqp.ErrClosed
	}
	c, err := b.attach(ctx, ch, targets)
	if err != nil {
		return false, err
	}
	b.channel.Store(ch)
	defer b.channel.Store(nil)
	b.setState(BridgeStandby)
	err = c.run(ctx)
	return c.stopping == forNewChannel, err
}

// dropIfStuck drops the connection if the bridge has not stopped some time after ctx: calls of
// amqp091-go ignore contexts. The caller calls stopped when the bridge has stopped.
func (b *Bridge) dropIfStuck(ctx context.Context) (stopped func()) {
	done := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-done:
			return
		case <-ctx.Done():
		}
		if _, blocked := b.o.Conn.Blocked(); !blocked {
			select {
			case <-done:
				return
			case <-time.After(stopTimeout + stopTimeout/4):
			}
		}
		b.o.Conn.drop()
	})
	return func() {
		close(done)
		watching.Wait()
	}
}
