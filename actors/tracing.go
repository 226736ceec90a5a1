package actors

import (
	"context"
	"strconv"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"footfall/actors/telemetry"
	"footfall/messages"
)

// A trace follows an event from the call or message that brought it, through the log, to the scores
// of its customer:
//
//	call ─► append ─ ─ the log ─ ─► fold ─► score

func (h *Host) isTraced(ctx context.Context) bool {
	return h.cfg.Tracer != nil && trace.SpanContextFromContext(ctx).IsSampled()
}

// startAppendSpan starts the span of an append if its call is traced, and adds the trace to the
// records.
func (h *Host) startAppendSpan(ctx context.Context, events int, appends []messages.ShardRecords) (context.Context, trace.Span) {
	if !h.isTraced(ctx) {
		return ctx, nil
	}
	ctx, span := h.cfg.Tracer.Start(ctx, "append", trace.WithSpanKind(trace.SpanKindProducer),
		trace.WithAttributes(attribute.Int("shards", len(appends)), attribute.Int("events", events)))
	parent := messages.TraceParent(span.SpanContext())
	for _, a := range appends {
		for i := range a.Records {
			a.Records[i].TraceParent = parent
			h.traces.Put(a.Shard, messages.RecordSum(a.Records[i].Type, a.Records[i].Body), parent)
		}
	}
	return ctx, span
}

// startQuerySpan starts the span of a query if its call is traced.
func (s *shard) startQuerySpan(ctx context.Context, customers int) trace.Span {
	if !s.host.isTraced(ctx) {
		return nil
	}
	_, span := s.host.cfg.Tracer.Start(ctx, "query", trace.WithAttributes(
		attribute.Int("shard", s.id), attribute.String("customers", strconv.Itoa(customers))))
	return span
}

// tracedRecord is a folded record whose customers are not at the scorer yet.
type tracedRecord struct {
	parent trace.SpanContext
	offset uint64
	// until is the value of pipeline.live.Popped at which the record's customers have left the queue.
	until uint64
}

// maxTraced bounds the traced records of a shard.
const maxTraced = 16

// foldTraced folds a record, in a span if it is traced.
func (s *shard) foldTraced(rec *messages.Record) error {
	if s.host.cfg.Tracer == nil {
		return s.fold.Apply(rec, s)
	}
	parent := s.host.traces.Take(s.id, rec.Sum)
	if rec.TraceParent != "" {
		parent = rec.TraceParent
	}
	if parent == "" {
		return s.fold.Apply(rec, s)
	}
	sc, ok := messages.ParseTraceParent(parent)
	if !ok || !sc.IsSampled() {
		return s.fold.Apply(rec, s)
	}
	before := s.fold.Processed()
	_, span := s.host.cfg.Tracer.Start(trace.ContextWithRemoteSpanContext(context.Background(), sc), "fold",
		trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(attribute.Int("shard", s.id), attribute.Int64("epoch", int64(s.epoch)), attribute.Int64("offset", int64(rec.Offset))))
	err := s.fold.Apply(rec, s)
	span.SetAttributes(attribute.Int64("events", int64(s.fold.Processed()-before)))
	telemetry.EndSpan(span, err)
	if of := span.SpanContext(); of.IsSampled() {
		s.inbox.exemplar = of.TraceID().String()
		if p := &s.pipeline; p.enabled() && len(p.traced) < maxTraced {
			p.traced = append(p.traced, tracedRecord{of, rec.Offset, p.live.Pushed()})
		}
	}
	return err
}

// startSpans starts the spans of a scoring request that contains customers of traced records.
func (p *pipeline) startSpans(job *scoringJob) {
	s := p.shard
	for len(p.traced) > 0 && p.traced[0].until <= p.live.Popped() {
		t := p.traced[0]
		p.traced = p.traced[:copy(p.traced, p.traced[1:])]
		_, span := s.host.cfg.Tracer.Start(trace.ContextWithSpanContext(context.Background(), t.parent), "score",
			trace.WithAttributes(attribute.Int("shard", s.id), attribute.Int64("epoch", int64(s.epoch)),
				attribute.Int64("offset", int64(t.offset)), attribute.Int("rows", job.request.Rows)))
		job.spans = append(job.spans, span)
	}
}

func endSpans(job *scoringJob, reply *messages.ScoreReply) {
	for _, span := range job.spans {
		for _, m := range reply.Models {
			span.AddEvent("scored", trace.WithAttributes(attribute.String("model", m.Model), attribute.String("version", m.Version)))
		}
		telemetry.EndSpan(span, reply.Err)
	}
	job.spans = nil
}
