package api

import (
	"net/http"
	"runtime"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"footfall/inference/oip"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Metrics are the metrics of a node's API. Their labels are bounded: reasons by the fields of an
// event, methods by the services.
type Metrics struct {
	query           *prometheus.HistogramVec
	rejections      *prometheus.CounterVec
	unnotified      prometheus.Counter
	members         *prometheus.GaugeVec
	panics          prometheus.Counter
	rejectionOf     map[string]prometheus.Counter
	oip             *oip.Metrics
	trackers        *prometheus.CounterVec
	rankerFallbacks prometheus.Counter
}

// Reasons of rejections that are not a field of an event.
const (
	reasonUnreadable = "unreadable"
	reasonOther      = "other"
)

// NewMetrics registers the API's metrics.
func NewMetrics(reg prometheus.Registerer, version string) *Metrics {
	factory := promauto.With(reg)
	m := &Metrics{
		query: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "footfall_query_seconds",
			Help:    "Duration of customer queries, by the node that answered: the owner, or another one to which the call was forwarded.",
			Buckets: []float64{50e-6, 100e-6, 200e-6, 500e-6, 1e-3, 2e-3, 5e-3, 10e-3, 25e-3, 50e-3, 100e-3, 250e-3, 1, 2.5, 10},
		}, []string{"method", "where"}),
		rejections: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_events_rejected_total",
			Help: "Events that the API rejected, by the invalid field.",
		}, []string{"reason"}),
		members: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "footfall_cluster_members",
			Help: "Members of the cluster, by state.",
		}, []string{"state"}),
		unnotified: factory.NewCounter(prometheus.CounterOpts{
			Name: "footfall_rejections_untold_total",
			Help: "Rejected events of which the shard's owner could not be notified: a query with wait_for for one of them ends at its deadline.",
		}),
		panics: factory.NewCounter(prometheus.CounterOpts{
			Name: "footfall_api_panics_total",
			Help: "Calls that panicked. Each is a bug; the log has its stack.",
		}),
		trackers: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_tracker_requests_total",
			Help: "Requests with events from the SDKs of trackers, by protocol and result: accepted, refused, or unavailable, after which SDKs retry.",
		}, []string{"protocol", "result"}),
		rankerFallbacks: factory.NewCounter(prometheus.CounterOpts{
			Name: "footfall_ranker_fallbacks_total",
			Help: "Recommendations that the formula ordered, because the model product_ranker failed or did not answer in time.",
		}),
		oip:         oip.NewMetrics(reg),
		rejectionOf: map[string]prometheus.Counter{},
	}
	factory.NewGauge(prometheus.GaugeOpts{
		Name:        "footfall_build_info",
		Help:        "Always 1; the labels are the versions of Footfall and Go.",
		ConstLabels: prometheus.Labels{"version": version, "go": runtime.Version()},
	}).Set(1)
	for _, reason := range rejectionReasons() {
		m.rejectionOf[reason] = m.rejections.WithLabelValues(reason)
	}
	for _, method := range footfallv1.CustomerService_ServiceDesc.Methods {
		m.query.WithLabelValues(method.MethodName, whereOwner)
	}
	for _, protocol := range []string{"segment", "snowplow"} {
		for _, result := range []string{"accepted", "refused", "unavailable"} {
			m.trackers.WithLabelValues(protocol, result)
		}
	}
	return m
}

// RegisterMembers registers footfall_cluster_members for a single node. In a cluster the reconciler
// registers it.
func (m *Metrics) RegisterMembers(reg prometheus.Registerer) {
	for _, state := range memberStates {
		m.members.WithLabelValues(state)
	}
	reg.MustRegister(m.members)
}

// InitForwarded creates the series of forwarded queries, so that they begin at 0.
func (m *Metrics) InitForwarded() {
	for _, method := range footfallv1.CustomerService_ServiceDesc.Methods {
		m.query.WithLabelValues(method.MethodName, whereForwarded)
	}
}

// The values of the label where: the node that received the query answered it, or it forwarded the
// query or a part of it.
const (
	whereOwner     = "owner"
	whereForwarded = "forwarded"
)

// stateDraining is the state of a node that accepts no new work.
const stateDraining = "draining"

var memberStates = [...]string{"joining", "active", stateDraining}

// SetState sets the state of a single node.
func (m *Metrics) SetState(state string) {
	for _, s := range memberStates {
		n := 0.0
		if s == state {
			n = 1
		}
		m.members.WithLabelValues(s).Set(n)
	}
}

// rejectionReasons returns the top-level fields of an event, its kinds, and the reasons that are
// neither.
func rejectionReasons() []string {
	reasons := []string{reasonUnreadable, reasonOther, "kind"}
	fields := (*footfallv1.Event)(nil).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		reasons = append(reasons, string(fields.Get(i).Name()))
	}
	return reasons
}

// countTrackerRequest counts a tracker request by protocol and result.
func (m *Metrics) countTrackerRequest(r *http.Request, status int) {
	protocol, result := "segment", "refused"
	if strings.Contains(r.URL.Path, "snowplow") {
		protocol = "snowplow"
	}
	switch status {
	case http.StatusOK:
		result = "accepted"
	case http.StatusServiceUnavailable:
		result = "unavailable"
	}
	m.trackers.WithLabelValues(protocol, result).Inc()
}

func (m *Metrics) countRejection(f *messages.FieldError) {
	reason := f.Field
	if i := strings.IndexAny(reason, ".["); i >= 0 {
		reason = reason[:i]
	}
	if reason == "" {
		reason = reasonUnreadable
	}
	c, ok := m.rejectionOf[reason]
	if !ok {
		c = m.rejectionOf[reasonOther]
	}
	c.Inc()
}
