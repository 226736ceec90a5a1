package node

import (
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/messages"
	"footfall/messages/health"
	"footfall/messages/redact"
)

// failures returns the background work whose last attempt has failed: that which reports to the
// monitor, and that which keeps its own last error.
func (n *Node) failures() []health.Failure {
	all := append(n.health.Failures(),
		health.Failure{Part: health.Catalogue, What: "changes of products are not seen", Err: n.products.Err()},
		health.Failure{Part: health.Trackers, What: "the counts of trackers are not saved", Err: n.trackers.Err()},
	)
	if n.broker != nil {
		all = append(all, health.Failure{Part: health.Bridge, What: "events of publishers that name no shard wait", Err: n.broker.BridgeErr()})
	}
	return slices.DeleteFunc(all, func(f health.Failure) bool { return f.Err == nil })
}

// failureNotes returns the failures for /readyz. An outage of the store has a note of its own, so
// the work that fails because of it is left out.
func (n *Node) failureNotes() (notes []string) {
	outage := n.storage.Store.Err() != nil
	for _, f := range n.failures() {
		if u, ok := errors.AsType[*messages.UnavailableError](f.Err); !outage || !ok || u.What != "store" {
			notes = append(notes, redact.Text(f.String()))
		}
	}
	return notes
}

// healthCollector exports which parts of the node are failing.
type healthCollector struct{ *Node }

var failingDesc = prometheus.NewDesc("footfall_part_failing",
	"1 while the last attempt of a part's background work has failed. The notes of /readyz say why.", []string{"part"}, nil)

// Describe implements prometheus.Collector.
func (healthCollector) Describe(ch chan<- *prometheus.Desc) { ch <- failingDesc }

// Collect implements prometheus.Collector.
func (c healthCollector) Collect(ch chan<- prometheus.Metric) {
	failing := map[health.Part]float64{}
	for _, f := range c.failures() {
		failing[f.Part] = 1
	}
	if c.scoring != nil && c.scoring.Failing() { // its notes come from Health
		failing[health.Models] = 1
	}
	for _, part := range health.Parts() {
		ch <- prometheus.MustNewConstMetric(failingDesc, prometheus.GaugeValue, failing[part], string(part))
	}
}
