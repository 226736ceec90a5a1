package tracing

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct{ sent, failed, limited prometheus.Counter }

func newMetrics(reg prometheus.Registerer) *metrics {
	factory := promauto.With(reg)
	spans := factory.NewCounterVec(prometheus.CounterOpts{
		Name: "footfall_trace_spans_total",
		Help: "Spans, by result: sent, or dropped because the export failed.",
	}, []string{"result"})
	limited := factory.NewCounter(prometheus.CounterOpts{
		Name: "footfall_trace_limited_total",
		Help: "Traces that were not sampled because the limit per second was reached.",
	})
	return &metrics{sent: spans.WithLabelValues("sent"), failed: spans.WithLabelValues("dropped"), limited: limited}
}
