package telemetry

import (
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// PendingTraces holds the traces of records that are appended and not yet folded, for logs whose
// records cannot carry a trace. With such a log the appending process also folds, and finds the
// trace by the record's checksum. An unsampled record costs one comparison.
type PendingTraces struct {
	n        atomic.Int32
	mu       sync.Mutex // guards the fields below
	byRecord map[recordKey]string
	// ring has the keys in order: a new one replaces the oldest, which may never be folded here.
	ring [maxPendingTraces]recordKey
	next int
}

type recordKey struct {
	shard int
	sum   uint32
}

const maxPendingTraces = 256

// Put stores the trace parent of a shard's record with a checksum.
func (p *PendingTraces) Put(shard int, sum uint32, parent string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byRecord == nil {
		p.byRecord = make(map[recordKey]string, maxPendingTraces)
	}
	delete(p.byRecord, p.ring[p.next])
	key := recordKey{shard, sum}
	p.ring[p.next], p.byRecord[key] = key, parent
	p.next = (p.next + 1) % maxPendingTraces
	p.n.Store(int32(len(p.byRecord)))
}

// Take removes and returns the trace parent of a record, or "" if there is none.
func (p *PendingTraces) Take(shard int, sum uint32) string {
	if p.n.Load() == 0 {
		return ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	key := recordKey{shard, sum}
	parent := p.byRecord[key]
	delete(p.byRecord, key)
	p.n.Store(int32(len(p.byRecord)))
	return parent
}

// EndSpan ends a span and records err in it. Both may be nil.
func EndSpan(span trace.Span, err error) {
	if span == nil {
		return
	}
	if err != nil {
		span.RecordError(err)
		span.SetStatus(codes.Error, err.Error())
	}
	span.End()
}

// ObserveWithTrace observes a value with a trace ID as its exemplar, unless the ID is empty.
func ObserveWithTrace(o prometheus.Observer, v float64, traceID string) {
	if e, ok := o.(prometheus.ExemplarObserver); ok && traceID != "" {
		e.ObserveWithExemplar(v, prometheus.Labels{"trace_id": traceID})
		return
	}
	o.Observe(v)
}

// TraceID returns the ID of a sampled trace; "" if there is none.
func TraceID(span trace.Span) string {
	if span == nil || !span.SpanContext().IsSampled() {
		return ""
	}
	return span.SpanContext().TraceID().String()
}
