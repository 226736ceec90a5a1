package oip

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/inference"
	"footfall/messages"
)

// remote is an inference server in the role of a device: an [inference.Target]. It has no queue,
// only a bounded number of calls.
//
// Invariants:
//
//  1. Score never blocks. An accepted request is answered once, within its deadline or the timeout
//     of [Remotes], whichever is earlier.
//  2. At most MaxCalls requests are active. A request that the server refuses as busy keeps its
//     slot, so that further ones are refused here.
//  3. A server's error for one model does not affect other models.
type remote struct {
	remotes  *Remotes
	endpoint Endpoint
	series   *inference.RemoteSeries
	client   atomic.Pointer[Client]

	// models are the models to request, as of the last probe.
	models atomic.Pointer[[]Model]
	// up is set while the server is in service.
	up atomic.Bool
	// failures counts consecutive requests without any scores.
	failures atomic.Int32
	calls    atomic.Int64
	rows     atomic.Int64
	// probes asks the supervisor for an early probe.
	probes chan probeRequest
}

// probeRequest has the error that took the server out of service. Without one, the server's models
// may have changed.
type probeRequest struct{ failure error }

var _ inference.Target = (*remote)(nil)

// Name implements [inference.Target].
func (r *remote) Name() string { return r.endpoint.Name }

// Load implements [inference.Target] with the rows that this process has sent.
func (r *remote) Load() int { return int(r.rows.Load()) }

// Retried counts rows that moved to another device.
func (r *remote) Retried(rows int) { r.series.Retried(rows) }

// Score implements [inference.Target].
func (r *remote) Score(q *messages.ScoreRequest) bool {
	if !r.up.Load() || !r.remotes.beginCall() {
		return false
	}
	if r.calls.Add(1) > int64(r.remotes.MaxCalls) {
		r.calls.Add(-1)
		r.remotes.running.Done()
		return false
	}
	r.rows.Add(int64(q.Rows))
	go func() {
		defer r.remotes.running.Done()
		reply := r.score(q)
		r.rows.Add(-int64(q.Rows))
		r.calls.Add(-1)
		q.Reply(reply)
	}()
	return true
}

func (r *remote) score(q *messages.ScoreRequest) messages.ScoreReply {
	timeout := r.remotes.Timeout
	if !q.Deadline.IsZero() {
		timeout = min(timeout, time.Until(q.Deadline))
	}
	ctx, cancel := context.WithTimeout(r.remotes.ctx, timeout)
	defer cancel()
	scores, errs := r.scoreAll(ctx, r.split(q))
	return r.reply(ctx, scores, errs, q)
}

// modelRequest is a request for one version of one model.
type modelRequest struct {
	messages.ScoreRequest
	// rows are the numbers of a canary's rows; nil means all. share is its share of the customers.
	rows  []uint32
	share float64
}

// split returns one request for the model that q names, or else for each model of customers, and one
// for each canary that may score rows.
func (r *remote) split(q *messages.ScoreRequest) (all []modelRequest) {
	if q.Model != "" {
		all = append(all, modelRequest{ScoreRequest: *q})
	}
	for _, m := range *r.models.Load() {
		if q.Model == "" && m.Name != messages.Ranker {
			own := modelRequest{ScoreRequest: *q}
			own.Model = m.Name
			all = append(all, own)
		} else if m.Name != q.Model {
			continue
		}
		if m.Canary != "" && q.AllowsChallenger() && len(q.Customers) == q.Rows {
			if c := canaryRequest(q, m); c.Rows > 0 {
				all = append(all, c)
			}
		}
	}
	return all
}

// canaryRequest returns a request for the rows of the canary's customers.
func canaryRequest(q *messages.ScoreRequest, m Model) modelRequest {
	c := modelRequest{ScoreRequest: *q, share: m.Share}
	c.Model, c.Version = m.Name, m.Canary
	c.Features, c.Sequences, c.Candidates, c.Rows = nil, nil, nil, 0
	hash := messages.ModelHash(m.Name)
	appendRow := func(to []float32, input string, row int) []float32 {
		if _, values := inference.MatrixOf(q, input); len(values) > 0 {
			width := inference.RowWidth(q, input)
			return append(to, values[row*width:(row+1)*width]...)
		}
		return nil
	}
	for row, customer := range q.Customers {
		if !messages.InShare(customer, hash, m.Share) {
			continue
		}
		c.rows = append(c.rows, uint32(row))
		c.Features = appendRow(c.Features, inference.Features, row)
		c.Sequences = appendRow(c.Sequences, inference.Sequence, row)
		c.Candidates = appendRow(c.Candidates, inference.Candidates, row)
	}
	c.Rows = len(c.rows)
	return c
}

// scoreAll sends all requests in parallel. The results have their order.
func (r *remote) scoreAll(ctx context.Context, requests []modelRequest) ([]messages.ModelScores, []error) {
	scores, errs := make([]messages.ModelScores, len(requests)), make([]error, len(requests))
	var wg sync.WaitGroup
	for i, q := range requests {
		wg.Go(func() {
			scores[i], errs[i] = r.scoreModel(ctx, q.ScoreRequest)
			scores[i].Rows, scores[i].Share = q.rows, q.share
		})
	}
	wg.Wait()
	return scores, errs
}

// The backoff for a busy server.
const (
	minBusyBackoff = 5 * time.Millisecond
	maxBusyBackoff = 250 * time.Millisecond
)

// scoreModel retries a request while the server is busy.
func (r *remote) scoreModel(ctx context.Context, q messages.ScoreRequest) (messages.ModelScores, error) {
	retry := backoff.ExponentialBackOff{InitialInterval: minBusyBackoff, Multiplier: 2, MaxInterval: maxBusyBackoff}
	for {
		scores, err := r.client.Load().Score(ctx, q)
		if !errors.Is(err, inference.ErrBusy) {
			return scores, err
		}
		select {
		case <-time.After(retry.NextBackOff()):
		case <-ctx.Done():
			return scores, err
		}
	}
}

// reply merges the results, and asks for a probe if they suggest one.
func (r *remote) reply(ctx context.Context, scores []messages.ModelScores, errs []error, q *messages.ScoreRequest) messages.ScoreReply {
	var (
		reply       messages.ScoreReply
		unavailable error // the server as a whole does not work
		invalid,
		changed bool
	)
	for i, err := range errs {
		var serverError *ServerError
		switch {
		case err == nil:
			reply.Models = append(reply.Models, scores[i])
		case isNotServing(err):
			changed = true
		case errors.As(err, &serverError):
			invalid = true
		case isServerError(err):
			unavailable = err
		}
	}
	reply.Whole = q.Model == "" && len(reply.Models) == len(errs)
	if len(reply.Models) > 0 {
		r.series.Scored(q.Rows)
	} else {
		reply.Err = errors.Join(errs...)
	}
	if r.remotes.ctx.Err() != nil {
		if reply.Err != nil {
			reply = messages.ScoreReply{Err: inference.ErrClosed}
		}
		return reply
	}
	if unavailable != nil || invalid {
		reply.DeviceErr = &messages.DeviceError{Device: r.endpoint.Name, Reason: messages.DeviceRunFailed, Whole: len(reply.Models) == 0, Err: errors.Join(errs...)}
		if ctx.Err() != nil {
			reply.DeviceErr.Reason = messages.DeviceHangs
		}
	}
	switch {
	case len(reply.Models) > 0:
		r.failures.Store(0)
	case unavailable != nil && status.Code(unavailable) == codes.Unavailable:
		r.requestProbe(reply.DeviceErr) // the server is down
	case reply.DeviceErr != nil && int(r.failures.Add(1)) >= r.remotes.MaxFailures:
		r.failures.Store(0)
		r.requestProbe(reply.DeviceErr)
	}
	if changed {
		r.requestProbe(nil)
	}
	return reply
}

// isServerError distinguishes a failure of the whole server from an error about one request or
// model.
func isServerError(err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.NotFound, codes.Internal, codes.FailedPrecondition, codes.OutOfRange:
		return false
	default:
	}
	_, invalid := errors.AsType[*inference.RequestError](err)
	return !invalid
}

// requestProbe asks the supervisor for a probe. A failure takes the server out of service at once.
func (r *remote) requestProbe(failure error) {
	if failure != nil && !r.up.CompareAndSwap(true, false) {
		return
	}
	select {
	case r.probes <- probeRequest{failure}:
	default:
		if failure == nil {
			return
		}
		// The waiting request may only be about models: a failure replaces it.
		select {
		case <-r.probes:
		default:
		}
		select {
		case r.probes <- probeRequest{failure}:
		default: // another request came first: its probe will find the failure
		}
	}
}

// probe checks that the server is ready and reads its models.
func (r *remote) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := r.remotes.Dial(r.endpoint.Address)
	if err != nil {
		return err
	}
	client := r.client.Load()
	if client == nil || client.conn != conn {
		client = NewClient(conn)
		r.client.Store(client)
	}
	ready, err := client.Ready(ctx)
	if err != nil {
		return err
	}
	if !ready {
		return errors.New("it is not ready")
	}
	models, err := r.endpoint.Models(ctx, conn)
	if err != nil {
		return fmt.Errorf("its models: %w", err)
	}
	if len(models) == 0 {
		return errors.New("it serves none of the known models")
	}
	r.models.Store(&models)
	return nil
}
