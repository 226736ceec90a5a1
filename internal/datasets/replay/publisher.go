package replay

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	maxBatch      = 1_000 // events
	maxBatchBytes = 1 << 20
	queues        = 8
	callTimeout   = 30 * time.Second
	firstPause    = 50 * time.Millisecond
	longestPause  = 2 * time.Second
	// DefaultRetryTimeout is how long a node may be unavailable before publishing fails.
	DefaultRetryTimeout = 2 * time.Minute
)

// Rejection is an event that the node has rejected.
type Rejection struct {
	// Row counts the events added to the publisher, from 1.
	Row     uint64
	EventID string
	Field   string
	Reason  string
}

func (r Rejection) String() string {
	reason := messages.FieldError{Field: r.Field, Reason: r.Reason}
	return fmt.Sprintf("event %d (%s): %s", r.Row, r.EventID, reason.Error())
}

// Result is what became of an event.
type Result struct {
	// Row is as in Rejection.
	Row uint64
	*footfallv1.EventResult
}

// Counts sums up the events so far.
type Counts struct {
	// Sent counts all acknowledged events, accepted or rejected.
	Sent, Accepted, Rejected uint64
	// Resent counts the retries of batches.
	Resent uint64
}

// Ingest accepts events: a footfallv1.IngestServiceClient, or a broker.
type Ingest interface {
	Publish(ctx context.Context, in *footfallv1.EventBatch, opts ...grpc.CallOption) (*footfallv1.PublishResponse, error)
}

// Publisher sends events in batches, several at a time. Its methods are not safe for concurrent use.
type Publisher struct {
	ctx          context.Context
	cancel       context.CancelCauseFunc
	client       Ingest
	shards       int
	retryTimeout time.Duration
	rejected     func(Rejection)
	result       func(Result)

	rows   uint64
	queues [queues]queue
	// inFlight counts the batches that are not acknowledged yet, running the goroutines of the queues.
	inFlight, running sync.WaitGroup

	mu     sync.Mutex // guards counts, and serializes calls of rejected and result
	counts Counts
}

// queue sends the events of some shards, one batch after another, which keeps the order within each shard.
type queue struct {
	pending batch
	send    chan batch
}

type batch struct {
	events []*footfallv1.Event
	rows   []uint64
	bytes  int
}

// PublisherOptions configure a Publisher. Only Shards is required.
type PublisherOptions struct {
	// Shards is the number of shards of the cluster.
	Shards int
	// RetryTimeout is how long the node may be unavailable before publishing fails; 0 means DefaultRetryTimeout.
	RetryTimeout time.Duration
	// Rejected is called for every rejected event, one call at a time.
	Rejected func(Rejection)
	// Result is called for the result of every event, if the node returns results. See Applying.
	Result func(Result)
}

// Applying publishes events and waits until they are folded: the node returns the result of each.
type Applying struct{ footfallv1.IngestServiceClient }

// Publish implements Ingest.
func (a Applying) Publish(ctx context.Context, in *footfallv1.EventBatch, opts ...grpc.CallOption) (*footfallv1.PublishResponse, error) {
	return a.PublishApplied(ctx, in, opts...)
}

// NewPublisher starts a publisher; the caller must Close it. When ctx ends, all methods return its cause.
func NewPublisher(ctx context.Context, client Ingest, o PublisherOptions) *Publisher {
	p := &Publisher{client: client, shards: max(o.Shards, 1), retryTimeout: o.RetryTimeout, rejected: o.Rejected, result: o.Result}
	if p.retryTimeout <= 0 {
		p.retryTimeout = DefaultRetryTimeout
	}
	p.ctx, p.cancel = context.WithCancelCause(ctx)
	for i := range p.queues {
		q := &p.queues[i]
		q.send = make(chan batch, 1)
		p.running.Go(func() {
			for b := range q.send {
				if err := p.publish(b); err != nil {
					p.cancel(err)
				}
				p.inFlight.Done()
			}
		})
	}
	return p
}

// Add adds an event, which the caller must not change afterwards. It blocks while too many batches are in flight. Its
// error may be that of an earlier batch.
func (p *Publisher) Add(ev *footfallv1.Event) error {
	if p.ctx.Err() != nil {
		return context.Cause(p.ctx)
	}
	p.rows++
	q := &p.queues[messages.ShardOf(ev.GetCustomerId(), p.shards)%queues]
	size := ev.SizeVT()
	if q.pending.bytes+size > maxBatchBytes {
		p.dispatch(q)
	}
	q.pending.events = append(q.pending.events, ev)
	q.pending.rows = append(q.pending.rows, p.rows)
	q.pending.bytes += size
	if len(q.pending.events) == maxBatch {
		p.dispatch(q)
	}
	return nil
}

// Send sends incomplete batches without waiting for acknowledgements.
func (p *Publisher) Send() {
	for i := range p.queues {
		p.dispatch(&p.queues[i])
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
		close(p.queues[i].send)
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

func (p *Publisher) dispatch(q *queue) {
	if len(q.pending.events) == 0 {
		return
	}
	p.inFlight.Add(1)
	q.send <- q.pending // the goroutine of the queue receives until Close, even after an error
	q.pending = batch{}
}

// publish sends one batch and retries until it is acknowledged.
func (p *Publisher) publish(b batch) error {
	var answer *footfallv1.PublishResponse
	sent := 0
	err := Retry(p.ctx, p.retryTimeout, func(ctx context.Context) (err error) {
		sent++
		answer, err = p.client.Publish(ctx, &footfallv1.EventBatch{Events: b.events})
		return err
	})
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts.Sent += uint64(len(b.events))
	p.counts.Accepted += uint64(answer.GetAccepted())
	p.counts.Rejected += uint64(len(answer.GetRejected()))
	p.counts.Resent += uint64(sent - 1)
	for _, r := range answer.GetRejected() {
		if int(r.GetIndex()) >= len(b.rows) {
			return fmt.Errorf("invalid response: the node rejected event %d of a batch of %d; use footfall and footfall-node of the same version", r.GetIndex(), len(b.rows))
		}
		if p.rejected != nil {
			p.rejected(Rejection{Row: b.rows[r.GetIndex()], EventID: r.GetEventId(), Field: r.GetField(), Reason: r.GetReason()})
		}
	}
	for i, r := range answer.GetResults() {
		if i < len(b.rows) && p.result != nil {
			p.result(Result{b.rows[i], r})
		}
	}
	if n := uint64(answer.GetAccepted()) + uint64(len(answer.GetRejected())); n != uint64(len(b.events)) {
		return fmt.Errorf("invalid response: the node answered for %d events of a batch of %d; use footfall and footfall-node of the same version", n, len(b.events))
	}
	return nil
}

// Retry repeats a call with exponential backoff while the node is unavailable or overloaded, for at most timeout. It
// returns any other error at once.
func Retry(ctx context.Context, timeout time.Duration, call func(context.Context) error) error {
	began := time.Now()
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := once(ctx, call)
		switch status.Code(err) {
		case codes.Unavailable, codes.ResourceExhausted, codes.DeadlineExceeded:
		default:
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if time.Since(began) >= timeout {
			return err
		}
		// Jitter keeps the queues from retrying all at the same time.
		t := time.NewTimer(pause/2 + rand.N(pause/2))
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return context.Cause(ctx)
		}
	}
}

func once(ctx context.Context, call func(context.Context) error) error {
	each, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err := call(each)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
