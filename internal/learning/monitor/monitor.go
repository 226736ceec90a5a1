// Package monitor detects when models no longer fit customer behavior.
//
//	end of a day ──► reports drift and quality ──► findings ──► document of the cluster, metrics, alerts
//
// The owner of shard 0 does this; all nodes can read the findings.
package monitor

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"footfall/inference"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// The kinds of findings.
const (
	// Drift means that customer behavior differs from the preceding weeks.
	Drift = "drift"
	// Quality means that observed outcomes no longer match the scores.
	Quality = "quality"
	// Feed means that data is missing, such as all of a shop's discounts. A new model would not
	// help.
	Feed = "feed"
)

// Finding describes one problem with a model.
type Finding struct {
	Model   string `json:"model"`
	Version string `json:"version"`
	// Kind is Drift, Quality or Feed.
	Kind string `json:"kind"`
	// Feature names the behavior that changed, such as spend, or the missing data. It is empty for
	// quality findings.
	Feature string `json:"feature,omitempty"`
	// Since and Through are the first and the last day that differ, in days since 1970-01-01. They
	// are days of the log, not of the clock.
	Since   int32 `json:"since"`
	Through int32 `json:"through"`
	// Value is the measure that is beyond Limit.
	Value float64 `json:"value"`
	Limit float64 `json:"limit"`
	// Text is a human-readable summary.
	Text string `json:"text"`
}

// Service keeps the findings of a cluster.
type Service struct {
	Store store.DocumentStore
	// Serving returns the contracts of the serving versions, the champion of each model first.
	Serving func() []*inference.Contract

	findings *prometheus.GaugeVec
}

// document is the name of the cluster's document with the findings.
const document = "findings"

// Register registers the metrics.
func (s *Service) Register(reg prometheus.Registerer) {
	s.findings = promauto.With(reg).NewGaugeVec(prometheus.GaugeOpts{
		Name: "footfall_model_findings", Help: "1 for each way in which a serving model no longer fits: drift, quality or feed. One node of a cluster exports it.",
	}, []string{"model", "version", "kind", "feature"})
}

// Clear removes the metrics, when another node exports them.
func (s *Service) Clear() { s.findings.Reset() }

// Update replaces the findings by the findings of the reports drift and quality.
func (s *Service) Update(ctx context.Context, drift, quality *footfallv1.Report) error {
	var all []Finding
	models := map[string]bool{}
	for _, c := range s.Serving() {
		if !models[c.Name] { // the champion
			models[c.Name] = true
			all = append(all, append(driftFindings(c, drift), qualityFindings(c, quality)...)...)
		}
	}
	s.findings.Reset()
	for _, f := range all {
		s.findings.WithLabelValues(f.Model, f.Version, f.Kind, f.Feature).Set(1)
	}
	if before, err := s.Findings(ctx); err == nil && slices.Equal(before, all) {
		return nil
	}
	body, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return store.ChangeDocument(ctx, s.Store, messages.ClusterDocument, document, func([]byte) ([]byte, error) { return body, nil })
}

// Findings returns the problems with the serving models as of the last completed day.
func (s *Service) Findings(ctx context.Context) ([]Finding, error) {
	documents, err := s.Store.Documents(ctx, messages.ClusterDocument)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(documents, func(d messages.Document) bool { return d.Name == document })
	if i < 0 {
		return nil, nil
	}
	var out []Finding
	if err := json.Unmarshal(documents[i].Body, &out); err != nil {
		return nil, &messages.CorruptError{What: "document " + document, Reason: err.Error()}
	}
	return out, nil
}
