package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"footfall/actors"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// outcomeAccepted is the outcome of an event that is in the log but whose result is unknown.
// Package behavior defines the other outcomes.
const outcomeAccepted = "accepted"

// unknownReason explains outcomeAccepted to the sender.
const unknownReason = "the event is in the log, but its outcome was not known in time: it counts once, even if you send it again"

// appendApplied appends events to the log of a shard and waits until its owner has folded them. It
// returns the result of each, without the event's ID.
//
// A node that loses the connection to the owner publishes the events again: the shard drops the
// second copy and answers repeated.
func (g *Ingest) appendApplied(ctx context.Context, shard int, events []messages.EncodedEvent) ([]*footfallv1.EventResult, error) {
	// The known results must reach the caller before its deadline.
	until, cancel := withEarlierDeadline(ctx)
	defer cancel()
	// Unlike the answer to a query, results stay valid if the shard moves afterwards.
	var known []*footfallv1.EventResult
	results, err := routing.Route(ctx, g.router, shard,
		func(context.Context) ([]*footfallv1.EventResult, error) {
			if known != nil {
				return known, nil
			}
			results, err := g.host.AppendApplied(until, shard, events)
			if _, appended := errors.AsType[*actors.UnknownResultError](err); err != nil && !appended {
				return nil, err
			}
			known = make([]*footfallv1.EventResult, len(events))
			memory := make([]footfallv1.EventResult, len(events))
			for i := range memory {
				r := &memory[i]
				r.Outcome, r.Reason = outcomeAccepted, unknownReason
				if i < len(results) {
					g.setFinalResult(until, shard, &results[i], r)
				}
				known[i] = r
			}
			return known, nil
		},
		func(ctx context.Context, owner grpc.ClientConnInterface) ([]*footfallv1.EventResult, error) {
			if known != nil {
				return known, nil
			}
			var body []byte
			for _, ev := range events {
				body = messages.AppendToBatch(body, ev.Body)
			}
			batch := &footfallv1.EventBatch{}
			keepEncoded(batch, body)
			r, err := footfallv1.NewIngestServiceClient(owner).PublishApplied(ctx, batch)
			if err == nil && len(r.GetResults()) != len(events) {
				return nil, fmt.Errorf("the owner of shard %d answered with %d results for %d events", shard, len(r.GetResults()), len(events))
			}
			return r.GetResults(), err
		})
	if known != nil {
		return known, nil
	}
	return results, err
}

// withEarlierDeadline returns a context that ends shortly before ctx does.
func withEarlierDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	end, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, end.Add(-min(time.Until(end)/4, 500*time.Millisecond)))
}

// setFinalResult sets the final outcome of an event, unless it stays unknown. The events of a merged
// ID are relayed to the shard of the ID it redirects to, possibly several times, and setFinalResult
// follows the relays.
func (g *Ingest) setFinalResult(ctx context.Context, shard int, first *fold.Result, into *footfallv1.EventResult) {
	if first.Outcome == behavior.Applied && first.Sequence == 0 { // nearly all events
		into.Outcome, into.Reason = behavior.Applied.String(), ""
		return
	}
	r := relayResult(first)
	for r.GetNextSequence() > 0 {
		var err error
		next := int(r.GetNextShard())
		r, err = g.awaitRelay(routing.NewCall(ctx), &footfallv1.AwaitRelayRequest{Shard: r.GetNextShard(), Source: uint32(shard), Sequence: r.GetNextSequence()})
		if err != nil {
			return
		}
		shard = next
	}
	into.Outcome, into.Field, into.Reason = r.GetOutcome(), r.GetField(), r.GetReason()
}

// awaitRelay returns the result of a relay from the owner of the shard that receives it.
func (g *Ingest) awaitRelay(ctx context.Context, r *footfallv1.AwaitRelayRequest) (*footfallv1.AwaitRelayResponse, error) {
	return routing.Route(ctx, g.router, int(r.GetShard()),
		func(ctx context.Context) (*footfallv1.AwaitRelayResponse, error) {
			result, err := g.host.AwaitRelay(ctx, int(r.GetShard()), int(r.GetSource()), r.GetSequence())
			if _, folded := errors.AsType[*actors.UnknownResultError](err); folded {
				return &footfallv1.AwaitRelayResponse{Outcome: outcomeAccepted, Reason: unknownReason}, nil
			}
			return relayResult(&result), err
		},
		func(ctx context.Context, owner grpc.ClientConnInterface) (*footfallv1.AwaitRelayResponse, error) {
			return footfallv1.NewNodeServiceClient(owner).AwaitRelay(ctx, r)
		})
}

func relayResult(r *fold.Result) *footfallv1.AwaitRelayResponse {
	out := &footfallv1.AwaitRelayResponse{Outcome: r.Outcome.String(), NextShard: uint32(r.Shard), NextSequence: r.Sequence}
	if r.Outcome == behavior.Joined || r.Outcome == behavior.Redirected {
		out.Outcome = behavior.Applied.String()
	}
	if r.FieldError != nil {
		out.Field, out.Reason = r.FieldError.Field, r.FieldError.Reason
	} else if r.Outcome == behavior.Early {
		out.Field, out.Reason = "time", "lies too far ahead: the event counts once its day has come"
	}
	return out
}

// refusedResult returns the result of an event that this node has refused.
func refusedResult(id string, f *messages.FieldError) *footfallv1.EventResult {
	return &footfallv1.EventResult{EventId: id, Outcome: behavior.Refused.String(), Field: f.Field, Reason: f.Reason}
}
