package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	maxBatchEvents = 1_000
	maxBatchBytes  = 1 << 20
	// maxBulkBytes is the size of a bulk batch, and maxBulkPending bounds the incomplete ones of all
	// shards together.
	maxBulkBytes   = 256 << 10
	maxBulkPending = 64 << 20
	// queueCount is the maximum number of concurrent requests.
	queueCount = 8
)

// Rejection is an event that the node has rejected.
type Rejection struct {
	// Row is the number of the event among all that were added to the publisher, from 1.
	Row     uint64
	EventID string
	Field   string
	Reason  string
}

func (r Rejection) String() string {
	reason := messages.FieldError{Field: r.Field, Reason: r.Reason}
	return fmt.Sprintf("event %d (%s): %s", r.Row, r.EventID, reason.Error())
}

// Result is the outcome of an event, such as applied or repeated.
type Result struct {
	// Row is as in Rejection.
	Row uint64
	*footfallv1.EventResult
}

// Counts are the totals of a publisher.
type Counts struct {
	// Sent counts all acknowledged events, accepted or rejected.
	Sent, Accepted, Rejected uint64
	// Resent counts the retries of batches.
	Resent uint64
}

// Ingest is the destination of a [Publisher]. [Client] implements it.
type Ingest interface {
	Publish(ctx context.Context, in *footfallv1.EventBatch, opts ...grpc.CallOption) (*footfallv1.PublishResponse, error)
}

// Publisher sends events in batches, several batches at a time. Its methods are not safe for
// concurrent use. It keeps two guarantees through errors and restarts of nodes:
//
//  1. The events of a shard arrive in order. The next batch is sent only after the previous one is
//     acknowledged, because a shard ignores sequence numbers up to the highest that it has seen
//     from a producer.
//  2. A batch without a response is sent again as a whole. Shards recognize the duplicates by
//     producer and sequence number, or else by event ID.
type Publisher struct {
	ctx          context.Context
	cancel       context.CancelCauseFunc
	ingest       Ingest
	shards       int
	retryTimeout time.Duration
	onRejected   func(Rejection)
	onResult     func(Result)

	maxEvents, maxBytes int // of a batch

	rows uint64
	// pending has the incomplete batches, and queues the full ones. Both are indexed by shard, modulo
	// their length. A queue sends one batch at a time, which keeps each shard in order.
	pending  []batch
	queues   [queueCount]chan batch
	free     chan []byte    // buffers of sent batches
	inFlight sync.WaitGroup // unacknowledged batches
	running  sync.WaitGroup // goroutines of the queues

	mu     sync.Mutex // guards counts, and serializes the callbacks
	counts Counts
}

type batch struct {
	// events come before encoded, which has further events as the fields of an EventBatch.
	events  []*footfallv1.Event
	encoded []byte
	rows    []uint64
	bytes   int
}

// PublisherOptions configure a [Publisher]. All fields are optional. The callbacks are called one
// at a time, from other goroutines.
type PublisherOptions struct {
	// Shards is the number of shards of the cluster. Without it, batches are sent one at a time.
	Shards int
	// Bulk collects a large batch for each shard, which costs the cluster less per event. It suits
	// many events that may wait until Flush.
	Bulk bool
	// RetryTimeout is how long the node may be unavailable before publishing fails. The default is
	// [DefaultRetryTimeout].
	RetryTimeout time.Duration
	// OnRejected is called for every invalid event. The other events of its batch are accepted.
	OnRejected func(Rejection)
	// OnResult is called with the outcome of every event. If it is set, the publisher of
	// [Client.NewPublisher] waits until events are applied, not only until they are durable.
	OnResult func(Result)
}

// appliedIngest publishes events and waits until they are applied.
type appliedIngest struct{ footfallv1.IngestServiceClient }

func (a appliedIngest) Publish(ctx context.Context, in *footfallv1.EventBatch, opts ...grpc.CallOption) (*footfallv1.PublishResponse, error) {
	return a.PublishApplied(ctx, in, opts...)
}

// NewPublisher starts a publisher that sends to the client's node; the caller must close it. If
// o.Shards is zero, it asks the node for the number. A token with only the role ingest may not do
// that, and the publisher then sends one batch at a time.
func (c *Client) NewPublisher(ctx context.Context, o PublisherOptions) (*Publisher, error) {
	if o.Shards == 0 {
		err := Retry(ctx, cmp.Or(o.RetryTimeout, DefaultRetryTimeout), func(ctx context.Context) error {
			cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
			o.Shards = int(cluster.GetShards())
			return err
		})
		if err != nil && status.Code(err) != codes.PermissionDenied {
			return nil, err
		}
	}
	if o.OnResult != nil {
		return NewPublisher(ctx, appliedIngest{c}, o), nil
	}
	return NewPublisher(ctx, c, o), nil
}

// NewPublisher starts a publisher that sends to any destination; the caller must close it. When ctx
// ends, Add and Flush return its cause. Most callers use [Client.NewPublisher].
func NewPublisher(ctx context.Context, ingest Ingest, o PublisherOptions) *Publisher {
	p := &Publisher{
		ingest: ingest, shards: max(o.Shards, 1), retryTimeout: cmp.Or(o.RetryTimeout, DefaultRetryTimeout),
		onRejected: o.OnRejected, onResult: o.OnResult,
		pending: make([]batch, queueCount), maxEvents: maxBatchEvents, maxBytes: maxBatchBytes,
	}
	if o.Bulk {
		p.pending, p.maxEvents, p.maxBytes = make([]batch, p.shards), messages.MaxEvents, min(maxBulkBytes, maxBulkPending/p.shards)
	}
	p.free = make(chan []byte, len(p.pending))
	p.ctx, p.cancel = context.WithCancelCause(ctx)
	for i := range p.queues {
		p.queues[i] = make(chan batch, 1)
		p.running.Go(func() {
			for b := range p.queues[i] {
				if err := p.publish(b); err != nil {
					p.cancel(err)
				}
				if b.encoded != nil {
					select {
					case p.free <- b.encoded:
					default:
					}
				}
				p.inFlight.Done()
			}
		})
	}
	return p
}

// Add buffers an event, which the caller must not change afterwards. The event is sent when its
// batch is full, or by Send or Flush. Add blocks while too many batches are in flight, and may
// return the error of an earlier batch.
func (p *Publisher) Add(ev *footfallv1.Event) error { return p.add(ev, nil, false) }

// AddEncoded is Add for an event of which some fields are already encoded. head has the others,
// among them the customer ID. The caller may reuse both arguments. The destination must be a gRPC
// client, because the batch has such events as unknown fields.
func (p *Publisher) AddEncoded(head *footfallv1.Event, fields []byte) error {
	return p.add(head, fields, true)
}

func (p *Publisher) add(ev *footfallv1.Event, fields []byte, encode bool) error {
	if p.ctx.Err() != nil {
		return context.Cause(p.ctx)
	}
	i := messages.ShardOf(messages.NormalizeID(ev.GetCustomerId()), p.shards) % len(p.pending)
	b, headSize := &p.pending[i], ev.SizeVT()
	size := protowire.SizeTag(eventsField) + protowire.SizeBytes(headSize+len(fields))
	if b.bytes+size > p.maxBytes {
		p.dispatch(i)
	}
	if encode || len(b.encoded) > 0 {
		if b.encoded == nil {
			b.encoded = p.newBuffer()
		}
		encoded := protowire.AppendVarint(protowire.AppendTag(b.encoded, eventsField, protowire.BytesType), uint64(headSize+len(fields)))
		encoded = slices.Grow(encoded, headSize)[:len(encoded)+headSize]
		if _, err := ev.MarshalToSizedBufferVT(encoded); err != nil {
			return err
		}
		b.encoded = append(encoded, fields...)
	} else {
		b.events = append(b.events, ev)
	}
	p.rows++
	if b.rows, b.bytes = append(b.rows, p.rows), b.bytes+size; len(b.rows) == p.maxEvents {
		p.dispatch(i)
	}
	return nil
}

// newBuffer returns an empty buffer for encoded events, if possible from a sent batch.
func (p *Publisher) newBuffer() []byte {
	select {
	case buffer := <-p.free:
		return buffer[:0]
	default:
		return make([]byte, 0, p.maxBytes)
	}
}

// eventsField is the number of EventBatch.events.
const eventsField = 1

// Send sends incomplete batches without waiting for acknowledgements.
func (p *Publisher) Send() {
	for i := range p.pending {
		p.dispatch(i)
	}
}

// Flush sends incomplete batches and waits until all events are acknowledged.
func (p *Publisher) Flush() error {
	p.Send()
	p.inFlight.Wait()
	if p.ctx.Err() != nil {
		return context.Cause(p.ctx)
	}
	return nil
}

// Close stops the publisher. Events that are not flushed may be lost.
func (p *Publisher) Close() {
	p.cancel(context.Canceled)
	for i := range p.queues {
		close(p.queues[i])
	}
	p.running.Wait()
}

// Counts returns the current counts.
func (p *Publisher) Counts() Counts {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts
}

// Rows returns the number of added events.
func (p *Publisher) Rows() uint64 { return p.rows }

func (p *Publisher) dispatch(i int) {
	if len(p.pending[i].rows) == 0 {
		return
	}
	p.inFlight.Add(1)
	p.queues[i%queueCount] <- p.pending[i] // its goroutine receives until Close, even after an error
	p.pending[i] = batch{}
}

// publish sends one batch and retries until it is acknowledged.
func (p *Publisher) publish(b batch) error {
	var response *footfallv1.PublishResponse
	request, attempts := &footfallv1.EventBatch{Events: b.events}, 0
	request.ProtoReflect().SetUnknown(b.encoded)
	err := Retry(p.ctx, p.retryTimeout, func(ctx context.Context) (err error) {
		attempts++
		response, err = p.ingest.Publish(ctx, request)
		return err
	})
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts.Sent += uint64(len(b.rows))
	p.counts.Accepted += uint64(response.GetAccepted())
	p.counts.Rejected += uint64(len(response.GetRejected()))
	p.counts.Resent += uint64(attempts - 1)
	for _, r := range response.GetRejected() {
		if int(r.GetIndex()) >= len(b.rows) {
			return fmt.Errorf("invalid response: the node rejected event %d of a batch of %d; use a client of the same version as the node", r.GetIndex(), len(b.rows))
		}
		if p.onRejected != nil {
			p.onRejected(Rejection{Row: b.rows[r.GetIndex()], EventID: r.GetEventId(), Field: r.GetField(), Reason: r.GetReason()})
		}
	}
	for i, r := range response.GetResults() {
		if i < len(b.rows) && p.onResult != nil {
			p.onResult(Result{b.rows[i], r})
		}
	}
	if n := uint64(response.GetAccepted()) + uint64(len(response.GetRejected())); n != uint64(len(b.rows)) {
		return fmt.Errorf("invalid response: the node answered for %d events of a batch of %d; use a client of the same version as the node", n, len(b.rows))
	}
	return nil
}
