package oip

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"google.golang.org/grpc/status"
)

// The labels of calls and transports.
const (
	callLive          = "server_live"
	callReady         = "server_ready"
	callModelReady    = "model_ready"
	callMetadata      = "server_metadata"
	callModelMetadata = "model_metadata"
	callInfer         = "model_infer"

	transportGRPC = "grpc"
	transportHTTP = "http"
)

// Metrics has the series of a server. Their labels are bounded by calls, transports and the codes
// of gRPC.
type Metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
}

// NewMetrics registers the metrics of this package. With a nil reg they are not exported.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	factory := promauto.With(reg)
	m := &Metrics{
		requests: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_oip_requests_total",
			Help: "Calls of the Open Inference Protocol, by result.",
		}, []string{"call", "transport", "code"}),
		seconds: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "footfall_oip_infer_seconds",
			Help:    "Duration of model_infer, including the encoding.",
			Buckets: prometheus.ExponentialBuckets(250e-6, 2, 14),
		}, []string{"transport"}),
	}
	for _, transport := range []string{transportGRPC, transportHTTP} {
		m.requests.WithLabelValues(callInfer, transport, "OK")
		m.seconds.WithLabelValues(transport)
	}
	return m
}

// observeCall counts and times a call.
func observeCall[T any](s *Server, call, transport string, f func() (T, error)) (T, error) {
	start := time.Now()
	v, err := f()
	s.Metrics.requests.WithLabelValues(call, transport, status.Code(err).String()).Inc()
	if call == callInfer {
		s.Metrics.seconds.WithLabelValues(transport).Observe(time.Since(start).Seconds())
	}
	return v, err
}
