package rabbitmq

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// BridgeMetrics are the metrics of a [Bridge]. A nil *BridgeMetrics counts nothing.
type BridgeMetrics struct {
	isActive                   prometheus.Gauge
	messages, events, restarts prometheus.Counter
	rejected                   [rejectReasons]prometheus.Counter
}

// NewBridgeMetrics registers the metrics.
func NewBridgeMetrics(reg prometheus.Registerer) *BridgeMetrics {
	with := promauto.With(reg)
	counter := func(name, help string) prometheus.Counter {
		return with.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	m := &BridgeMetrics{
		isActive: with.NewGauge(prometheus.GaugeOpts{
			Name: "footfall_bridge_active", Help: "1 while this node receives the messages of the unsharded queue.",
		}),
		messages: counter("footfall_bridge_messages_total", "Messages of the unsharded queue that were split and acked."),
		events:   counter("footfall_bridge_events_total", "Events from the unsharded queue that were published to their shards."),
		restarts: counter("footfall_bridge_restarts_total", "Failures that interrupted the bridge."),
	}
	rejected := with.NewCounterVec(prometheus.CounterOpts{
		Name: "footfall_bridge_rejected_total", Help: "Events and whole messages of the unsharded queue that became dead letters.",
	}, []string{"reason"})
	for reason := range rejectReasons {
		m.rejected[reason] = rejected.WithLabelValues(reason.String())
	}
	return m
}

func (m *BridgeMetrics) active(yes bool) {
	switch {
	case m == nil:
	case yes:
		m.isActive.Set(1)
	default:
		m.isActive.Set(0)
	}
}

func (m *BridgeMetrics) restarted() {
	if m != nil {
		m.restarts.Inc()
	}
}

func (m *BridgeMetrics) settled(messages, events int, rejected *rejectCounts) {
	if m == nil {
		return
	}
	m.messages.Add(float64(messages))
	m.events.Add(float64(events))
	for reason, n := range rejected {
		m.rejected[reason].Add(float64(n))
	}
}
