package service

import (
	"cmp"
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"footfall/inference"
	"footfall/inference/rollout"
)

// metrics has the series of a [Controller]. Their labels are bounded by models with two versions
// each, and reasons.
type metrics struct {
	share     *prometheus.GaugeVec
	trial     *prometheus.GaugeVec
	rollbacks *prometheus.CounterVec
	errors    *prometheus.CounterVec

	mu sync.Mutex
	// failing has the sources whose last read failed.
	failing map[string]error
}

// newMetrics registers the metrics. With a nil reg they are not exported.
func newMetrics(reg prometheus.Registerer) *metrics {
	factory := promauto.With(reg)
	m := &metrics{
		share: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "footfall_model_rollout_share",
			Help: "Share of the customers that a version scores, by its part: champion, canary or shadow.",
		}, []string{"model", "version", "part"}),
		trial: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "footfall_model_trial",
			Help: "This node's comparison of a canary or shadow with the champion, by measure: rows, errors, shift, difference, absolute_difference, seconds or champion_seconds.",
		}, []string{"model", "version", "measure"}),
		rollbacks: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_model_rollbacks_total",
			Help: "Versions that this node has rolled back, by reason: errors, latency, shift, hang, load, or asked (by an operator).",
		}, []string{"model", "reason"}),
		errors: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_models_watch_errors_total",
			Help: "Failed reads of the versions of models (registry) or of roll-out decisions (store).",
		}, []string{"what"}),
		failing: make(map[string]error),
	}
	for _, source := range []string{"registry", "store"} {
		m.errors.WithLabelValues(source)
	}
	return m
}

// failed counts a failed read. It reports whether the last one succeeded.
func (m *metrics) failed(source string, err error) bool {
	m.errors.WithLabelValues(source).Inc()
	m.mu.Lock()
	defer m.mu.Unlock()
	first := m.failing[source] == nil
	m.failing[source] = err
	return first
}

func (m *metrics) succeeded(source string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.failing, source)
}

// readErr returns the error of the last read of versions, or else of decisions.
func (m *metrics) readErr() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return cmp.Or(m.failing["registry"], m.failing["store"])
}

func (m *metrics) rolledBack(model, reason string) { m.rollbacks.WithLabelValues(model, reason).Inc() }

// update replaces the series of states and trials.
func (m *metrics) update(plan rollout.Plan, figures func(model string, c *rollout.Challenger) rollout.Figures) {
	m.share.Reset()
	m.trial.Reset()
	for _, s := range plan {
		rest := 1.
		if c := s.Challenger; c != nil {
			m.share.WithLabelValues(s.Model, c.Version, string(c.Mode)).Set(c.Share)
			if c.Mode == rollout.Canary {
				rest -= c.Share
			}
			f := figures(s.Model, c)
			seconds, championSeconds := f.MeanSeconds()
			n := max(float64(f.Rows), 1)
			for measure, value := range map[string]float64{
				"rows": float64(f.Rows), "errors": float64(f.Errors), "shift": f.Shift(), "difference": f.Difference / n,
				"absolute_difference": f.Absolute / n, "seconds": seconds, "champion_seconds": championSeconds,
			} {
				m.trial.WithLabelValues(s.Model, c.Version, measure).Set(value)
			}
		}
		m.share.WithLabelValues(s.Model, s.Champion, "champion").Set(rest)
	}
}

// inputShares exports the distribution of each serving model's training rows, for comparison with
// its current inputs.
type inputShares struct{ serving func() []*inference.Contract }

var inputShareDesc = prometheus.NewDesc("footfall_model_input_share", "Share of a model's training rows in a bin of a feature.", []string{"model", "feature", "bin"}, nil)

// Describe implements prometheus.Collector.
func (inputShares) Describe(ch chan<- *prometheus.Desc) { ch <- inputShareDesc }

// Collect implements prometheus.Collector.
func (s inputShares) Collect(ch chan<- prometheus.Metric) {
	last := ""
	for _, c := range s.serving() {
		if c.Name == last { // the challenger follows the champion, which counts
			continue
		}
		last = c.Name
		for _, b := range c.Bins {
			for bin, share := range b.Shares {
				ch <- prometheus.MustNewConstMetric(inputShareDesc, prometheus.GaugeValue, share, c.Name, b.Feature, strconv.Itoa(bin))
			}
		}
	}
}
