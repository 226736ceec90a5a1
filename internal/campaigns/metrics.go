package campaigns

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"footfall/behavior"
)

// registerMetrics creates the series. None has a campaign's name, because a shop may have thousands.
func (s *Service) registerMetrics() {
	with := promauto.With(s.o.Registry)
	s.assignments = with.NewCounterVec(prometheus.CounterOpts{
		Name: "footfall_campaign_assignments_total",
		Help: "Customers whom campaigns have considered, by group: treated, held_out, or suppressed with no_consent or frequency_cap.",
	}, []string{"group"})
	for _, group := range []behavior.Group{behavior.Treated, behavior.HeldOut, behavior.NoConsent, behavior.Capped} {
		s.assignments.WithLabelValues(group.String())
	}
	with.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "footfall_campaigns_running", Help: "Running campaigns of the cluster.",
	}, func() float64 { return float64(len(s.running(s.shopTime()))) })
	with.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "footfall_campaigns_stuck", Help: "Running campaigns of the cluster whose audience or destination no longer exists.",
	}, func() (stuck float64) {
		for _, c := range s.running(s.shopTime()) {
			if s.problem(c) != "" {
				stuck++
			}
		}
		return stuck
	})
}
