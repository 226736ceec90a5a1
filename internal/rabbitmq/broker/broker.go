package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/internal/rabbitmq"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Options configures a [Broker]. All fields but Files and CopyDeadLetters are required.
type Options struct {
	// URL and Files are as in [rabbitmq.Options].
	URL   string
	Files rabbitmq.TLSFiles
	// Node is the name that the broker's management page shows for each connection.
	Node      string
	Identity  messages.Identity
	Retention rabbitmq.Retention
	// CopyDeadLetters is as in [rabbitmq.Topology]. Set it if the cluster has a warehouse.
	CopyDeadLetters bool
	Logger          *slog.Logger
	Registry        prometheus.Registerer
}

// Broker holds a node's connections to RabbitMQ. It has separate connections for appending, for
// reading, and for the bridge with the dead letters: the broker may block a connection that
// publishes, and that must not stop readers.
type Broker struct {
	log       *rabbitmq.Log
	conn      *rabbitmq.Conn // of the bridge, the dead letters and the transitions
	publisher *rabbitmq.Publisher
	// transitions has a publisher of its own, so that its messages do not wait behind dead letters.
	transitions *rabbitmq.Publisher
	topology    rabbitmq.Topology
	queue       *rabbitmq.DeadLetterQueue
	bridge      *rabbitmq.Bridge
	moved       prometheus.Counter
	logger      *slog.Logger
	// reports is the last inspection of the brokers; nil before the first.
	reports atomic.Pointer[[]rabbitmq.BrokerReport]
}

// Open connects to the broker and declares the topology. While the broker is still starting, it
// retries until ctx ends.
//
// Close closes everything but the log. The storage that uses the log closes it.
func Open(ctx context.Context, o Options) (_ *Broker, err error) {
	b := &Broker{logger: o.Logger}
	defer func() {
		if err != nil {
			if b.log != nil {
				err = errors.Join(err, b.log.Close())
			}
			err = errors.Join(err, b.Close())
		}
	}()
	with := promauto.With(o.Registry)
	metrics, bridgeMetrics := rabbitmq.NewMetrics(o.Registry), rabbitmq.NewBridgeMetrics(o.Registry)
	b.moved = with.NewCounter(prometheus.CounterOpts{
		Name: "footfall_dead_letters_moved_total",
		Help: "Dead letters of shards that were moved from the store to the queue.",
	})
	topology := rabbitmq.Topology{Identity: o.Identity, Retention: o.Retention, CopyDeadLetters: o.CopyDeadLetters}
	connection := rabbitmq.Options{URL: o.URL, Files: o.Files, Client: "footfall " + o.Node, Logger: o.Logger, Metrics: metrics}
	b.log, err = retryWhileStarting(ctx, o.Logger, func() (*rabbitmq.Log, error) {
		return rabbitmq.OpenLog(ctx, rabbitmq.LogOptions{Connection: connection, Topology: topology})
	})
	if err != nil {
		return nil, fmt.Errorf("log.url: %w", err)
	}
	connection.Name, connection.Heartbeat, connection.Accept = "bridge", bridgeHeartbeat, topology.Holds(b.log.UUID())
	if b.conn, err = retryWhileStarting(ctx, o.Logger, func() (*rabbitmq.Conn, error) { return rabbitmq.Open(ctx, connection) }); err != nil {
		return nil, err
	}
	if b.publisher, err = rabbitmq.NewPublisher(ctx, b.conn, rabbitmq.PublisherOptions{Name: "dead", Logger: o.Logger, Metrics: metrics}); err != nil {
		return nil, err
	}
	if b.transitions, err = rabbitmq.NewPublisher(ctx, b.conn, rabbitmq.PublisherOptions{Name: "transitions", Logger: o.Logger, Metrics: metrics}); err != nil {
		return nil, err
	}
	b.topology = topology
	b.queue = rabbitmq.NewDeadLetterQueue(rabbitmq.DeadLetterQueueOptions{Topology: topology, Publisher: b.publisher, Conn: b.conn})
	if b.bridge, err = rabbitmq.NewBridge(rabbitmq.BridgeOptions{Conn: b.conn, Topology: topology, Logger: o.Logger, Metrics: bridgeMetrics}); err != nil {
		return nil, err
	}
	with.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "footfall_bridge_waiting_messages", Help: "Messages of the unsharded queue that no node has received yet.",
	}, func() float64 {
		waiting, _ := b.bridge.Backlog()
		return float64(waiting)
	})
	with.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "footfall_bridge_oldest_seconds", Help: "How long the oldest message of the unsharded queue has waited to be moved, whatever node has received it.",
	}, func() float64 {
		_, oldest := b.bridge.Backlog()
		return oldest.Seconds()
	})
	o.Registry.MustRegister(replicaCollector{b})
	return b, nil
}

// bridgeHeartbeat lets another node take over the unsharded queue within four to six seconds after
// this one was suspended or cut off.
const bridgeHeartbeat = 2 * time.Second

// startBackoff is the backoff between attempts to reach a broker that is starting.
const startBackoff = 500 * time.Millisecond

// retryWhileStarting calls open until the broker has started or ctx ends. It returns all other
// errors at once.
func retryWhileStarting[T any](ctx context.Context, logger *slog.Logger, open func() (T, error)) (T, error) {
	var lastErr error
	opened, err := backoff.Retry(ctx, func() (T, error) {
		opened, err := open()
		if err != nil && !isStarting(err) {
			lastErr = err
			return opened, backoff.Permanent(err)
		}
		if err != nil && lastErr == nil {
			logger.Warn("waiting for the broker", "reason", err)
		}
		lastErr = err
		return opened, err
	}, backoff.WithBackOff(backoff.NewConstantBackOff(startBackoff)), backoff.WithMaxElapsedTime(0))
	if err != nil {
		return opened, lastErr // it says more than the end of ctx
	}
	return opened, nil
}

// isStarting reports whether an error is typical of a broker that starts or stops: it does not
// listen yet, a proxy in front of it closes the connection, it shuts down, or it has not loaded all
// queues and says that a declared one does not exist.
func isStarting(err error) bool {
	if op, network := errors.AsType[*net.OpError](err); network {
		return op.Op == "dial"
	}
	reply, answered := errors.AsType[*amqp.Error](err)
	return answered && slices.Contains([]int{amqp.NotFound, amqp.FrameError, amqp.ConnectionForced, amqp.ErrClosed.Code}, reply.Code)
}

// Log returns the log on streams.
func (b *Broker) Log() *rabbitmq.Log { return b.log }

// RunBridge moves events from publishers that do not know shards to the streams, until ctx ends.
func (b *Broker) RunBridge(ctx context.Context) error { return b.bridge.Run(ctx) }

// Flush returns once all events that now wait in the unsharded queue are in the logs of their
// shards.
func (b *Broker) Flush(ctx context.Context) error {
	if err := b.bridge.Flush(ctx); err != nil {
		return fmt.Errorf("events of publishers that name no shard wait in %s: %w", b.topology.UnshardedName(), err)
	}
	return nil
}

// Backlog returns how many messages wait in the unsharded queue, how long the oldest one has
// waited, and whether this node moves them.
func (b *Broker) Backlog() (waiting int, oldest time.Duration, active bool) {
	waiting, oldest = b.bridge.Backlog()
	return waiting, oldest, b.bridge.Status().State == rabbitmq.BridgeActive
}

// BridgeErr returns why the bridge was interrupted; nil while it works.
func (b *Broker) BridgeErr() error { return b.bridge.Status().Err }

// Notes returns problems of the brokers and of reading the log for the operator.
func (b *Broker) Notes() []string {
	notes := b.Problems()
	if err := b.log.Refused(); err != nil {
		notes = append(notes, err.Error())
	}
	return notes
}

// Close closes the connections, but not the log.
func (b *Broker) Close() error {
	var errs []error
	for _, p := range []*rabbitmq.Publisher{b.publisher, b.transitions} {
		if p != nil {
			errs = append(errs, p.Close())
		}
	}
	if b.conn != nil {
		errs = append(errs, b.conn.Close())
	}
	return errors.Join(errs...)
}

// DeadLetters are dead letters in a store or a queue. Process works as in
// [rabbitmq.DeadLetterQueue].
type DeadLetters interface {
	Process(ctx context.Context, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error
}

// DeadLetters returns the dead letters that are still in the store, followed by the queue's.
func (b *Broker) DeadLetters(store DeadLetters) DeadLetters { return deadLetterChain{store, b.queue} }

// QueuedDeadLetters returns the dead letters of the queue.
func (b *Broker) QueuedDeadLetters() DeadLetters { return b.queue }

// PutDeadLetters is [rabbitmq.DeadLetterQueue.Put].
func (b *Broker) PutDeadLetters(ctx context.Context, letters []*footfallv1.DeadLetter) error {
	return b.queue.Put(ctx, letters...)
}

// ConsumeDeadLetters is [rabbitmq.DeadLetterQueue.ConsumeCopies].
func (b *Broker) ConsumeDeadLetters(ctx context.Context, write func([]*footfallv1.DeadLetter, []time.Time) error) error {
	return b.queue.ConsumeCopies(ctx, write)
}

// deadLetterChain processes the dead letters of several sources, one after the other.
type deadLetterChain []DeadLetters

// Process implements [DeadLetters]. While a dead letter moves from one source to the next, it may
// be in both: it is processed once.
func (sources deadLetterChain) Process(ctx context.Context, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error {
	stopped := false
	actions := map[string]messages.DeadLetterAction{}
	for _, source := range sources {
		err := source.Process(ctx, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
			if action, known := actions[l.GetId()]; known {
				return action, nil
			}
			action, err := do(l)
			stopped = action == messages.StopProcessing
			actions[l.GetId()] = action
			return action, err
		})
		if err != nil || stopped {
			return err
		}
	}
	return nil
}
