package rabbitmq

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Metrics are the metrics of all connections and publishers of a process. Label values are the
// names that the process gives them.
type Metrics struct {
	connected   *prometheus.GaugeVec
	blocked     *prometheus.GaugeVec
	reconnects  *prometheus.CounterVec
	published   *prometheus.CounterVec
	nacked      *prometheus.CounterVec
	returned    *prometheus.CounterVec
	lost        *prometheus.CounterVec
	unconfirmed *prometheus.GaugeVec
	confirm     *prometheus.HistogramVec
	deliveries  *prometheus.CounterVec
	bytes       *prometheus.CounterVec
	attached    *prometheus.CounterVec
}

// NewMetrics registers the metrics of this package; with a nil reg they are not exported.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	with := promauto.With(reg)
	counter := func(name, help, label string) *prometheus.CounterVec {
		return with.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	}
	gauge := func(name, help, label string) *prometheus.GaugeVec {
		return with.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, []string{label})
	}
	return &Metrics{
		connected:   gauge("footfall_rabbitmq_connected", "1 while the connection to the broker is up.", "connection"),
		blocked:     gauge("footfall_rabbitmq_blocked", "1 while the broker blocks publishers because of a memory or disk alarm.", "connection"),
		reconnects:  counter("footfall_rabbitmq_reconnects_total", "Reconnects after a lost connection.", "connection"),
		published:   counter("footfall_rabbitmq_published_total", "Messages that the broker confirmed.", "publisher"),
		nacked:      counter("footfall_rabbitmq_nacked_total", "Messages that the broker refused.", "publisher"),
		returned:    counter("footfall_rabbitmq_returned_total", "Messages that the broker could not route.", "publisher"),
		lost:        counter("footfall_rabbitmq_lost_total", "Messages that were not sent or have an unknown outcome, because their channel was lost.", "publisher"),
		unconfirmed: gauge("footfall_rabbitmq_unconfirmed", "Messages that were sent and are not confirmed yet.", "publisher"),
		confirm: with.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "footfall_rabbitmq_confirm_seconds",
			Help:    "Time from sending a message to its confirm.",
			Buckets: prometheus.ExponentialBuckets(250e-6, 2, 16),
		}, []string{"publisher"}),
		deliveries: counter("footfall_rabbitmq_deliveries_total", "Messages that readers of the log received.", "connection"),
		bytes:      counter("footfall_rabbitmq_delivered_bytes_total", "Size of the message bodies that readers of the log received.", "connection"),
		attached:   counter("footfall_rabbitmq_attached_total", "Consumers that readers of the log opened on their streams.", "connection"),
	}
}

// orNone returns m, or metrics that are not exported if m is nil.
func (m *Metrics) orNone() *Metrics {
	if m == nil {
		return NewMetrics(nil)
	}
	return m
}

// connSeries are the metrics of one connection.
type connSeries struct {
	connected, blocked prometheus.Gauge
	reconnects         prometheus.Counter
	deliveries, bytes  prometheus.Counter
	attached           prometheus.Counter
}

func (m *Metrics) conn(name string) *connSeries {
	m = m.orNone()
	return &connSeries{
		connected: m.connected.WithLabelValues(name), blocked: m.blocked.WithLabelValues(name), reconnects: m.reconnects.WithLabelValues(name),
		deliveries: m.deliveries.WithLabelValues(name), bytes: m.bytes.WithLabelValues(name), attached: m.attached.WithLabelValues(name),
	}
}

// publisherSeries are the metrics of one publisher.
type publisherSeries struct {
	published, nacked, returned, lost prometheus.Counter
	unconfirmed                       prometheus.Gauge
	confirm                           prometheus.Observer
}

func (m *Metrics) publisher(name string) *publisherSeries {
	m = m.orNone()
	return &publisherSeries{
		published: m.published.WithLabelValues(name), nacked: m.nacked.WithLabelValues(name), returned: m.returned.WithLabelValues(name),
		lost: m.lost.WithLabelValues(name), unconfirmed: m.unconfirmed.WithLabelValues(name), confirm: m.confirm.WithLabelValues(name),
	}
}
