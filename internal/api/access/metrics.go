package access

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// The values of the label transport.
const (
	transportGRPC = "grpc"
	transportHTTP = "http"
)

type metrics struct {
	refused     *prometheus.CounterVec
	limited     *prometheus.CounterVec
	rejected    *prometheus.CounterVec
	connections *prometheus.GaugeVec
	failed      *prometheus.CounterVec
	tokens      prometheus.Gauge
	expiry      prometheus.Gauge
}

// The values of the label file.
const (
	fileTokens = "tokens"
	fileTLS    = "tls"
)

func newMetrics(reg prometheus.Registerer) *metrics {
	factory := promauto.With(reg)
	m := &metrics{
		refused: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_auth_refused_total",
			Help: "Refused calls and handshakes, by reason.",
		}, []string{"transport", "reason"}),
		limited: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_requests_limited_total",
			Help: "Calls refused because their caller exceeded its rate limit.",
		}, []string{"transport"}),
		rejected: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_connections_refused_total",
			Help: "Connections closed at once because too many were open.",
		}, []string{"listener"}),
		connections: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "footfall_connections",
			Help: "Open connections.",
		}, []string{"listener"}),
		failed: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_auth_reload_failures_total",
			Help: "Changed files that were invalid, so that the previous ones stayed in use.",
		}, []string{"file"}),
		tokens: factory.NewGauge(prometheus.GaugeOpts{
			Name: "footfall_auth_tokens",
			Help: "Tokens in the tokens file.",
		}),
		expiry: factory.NewGauge(prometheus.GaugeOpts{
			Name: "footfall_tls_certificate_expiry_timestamp_seconds",
			Help: "Time at which the node's certificate expires; 0 without one.",
		}),
	}
	for _, transport := range []string{transportGRPC, transportHTTP} {
		m.limited.WithLabelValues(transport)
		for _, reason := range []Reason{ReasonMissing, ReasonMalformed, ReasonUnknown, ReasonExpired, ReasonRole, ReasonOrigin} {
			m.refused.WithLabelValues(transport, string(reason))
		}
	}
	for _, reason := range []Reason{ReasonForged, ReasonCertificate, ReasonPeer} {
		m.refused.WithLabelValues(transportGRPC, string(reason))
	}
	for _, file := range []string{fileTokens, fileTLS} {
		m.failed.WithLabelValues(file)
	}
	return m
}
