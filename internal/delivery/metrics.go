package delivery

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics are the series of a service. Their label is the name of a destination.
type metrics struct {
	service    *Service
	calls      *prometheus.CounterVec
	duration   *prometheus.HistogramVec
	lost       *prometheus.CounterVec
	suppressed *prometheus.CounterVec
}

var (
	label       = []string{"destination"}
	waitingDesc = prometheus.NewDesc("footfall_destination_waiting_transitions", "Transitions of this node's shards that a destination has not received.", label, nil)
	oldestDesc  = prometheus.NewDesc("footfall_destination_oldest_seconds", "Age of the oldest transition that waits for a destination.", label, nil)
	asideDesc   = prometheus.NewDesc("footfall_destination_failed_calls", "Refused calls that are set aside.", label, nil)
	pausedDesc  = prometheus.NewDesc("footfall_destination_paused", "1 if an operator has paused the destination.", label, nil)
)

// The results of a call.
const (
	accepted = "accepted"
	refused  = "refused"
	failed   = "failed"
)

func newMetrics(s *Service, reg prometheus.Registerer) *metrics {
	with := promauto.With(reg)
	return &metrics{
		service: s,
		calls: with.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_destination_calls_total",
			Help: "Calls to destinations: accepted, refused permanently, or failed and retried.",
		}, []string{"destination", "result"}),
		duration: with.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "footfall_destination_call_duration_seconds",
			Help:    "Duration of calls to destinations.",
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 15},
		}, label),
		suppressed: with.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_destination_suppressed_entries_total",
			Help: "Entries that were not sent to a destination, by reason, such as no_consent, erased or no_address.",
		}, []string{"destination", "reason"}),
		lost: with.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_destination_lost_transitions_total",
			Help: "Transitions that were deleted after audiences.retention, before a destination had received them.",
		}, label),
	}
}

// init creates the series of a destination, so that they exist before the first call.
func (m *metrics) init(destination string) {
	for _, result := range []string{accepted, refused, failed} {
		m.calls.WithLabelValues(destination, result)
	}
	for _, reason := range suppressions {
		m.suppressed.WithLabelValues(destination, string(reason))
	}
	m.duration.WithLabelValues(destination)
	m.lost.WithLabelValues(destination)
}

// observe counts a call.
func (m *metrics) observe(destination string, err error, took time.Duration) {
	result := failed
	switch {
	case err == nil:
		result = accepted
	case isRefusal(err):
		result = refused
	}
	m.calls.WithLabelValues(destination, result).Inc()
	m.duration.WithLabelValues(destination).Observe(took.Seconds())
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{waitingDesc, oldestDesc, asideDesc, pausedDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(out chan<- prometheus.Metric) {
	for _, d := range m.service.destinations {
		p := m.service.progress(d)
		paused := 0.
		if d.currentState().GetPaused() {
			paused = 1
		}
		for desc, value := range map[*prometheus.Desc]float64{
			waitingDesc: float64(p.waiting), oldestDesc: m.service.age(p), asideDesc: float64(p.setAside), pausedDesc: paused,
		} {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, d.Name)
		}
	}
}
