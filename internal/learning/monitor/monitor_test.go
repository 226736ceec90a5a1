package monitor

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	"footfall/inference"
	"footfall/messages/footfallv1"
	"footfall/store/pebblestore"
)

func report(t *testing.T, date string, rows ...map[string]any) *footfallv1.Report {
	r := &footfallv1.Report{AsOf: date}
	for _, cells := range rows {
		row, err := structpb.NewStruct(cells)
		require.NoError(t, err)
		r.Rows = append(r.Rows, row)
	}
	return r
}

func TestFindings(t *testing.T) {
	kept, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, kept.Close()) }()
	s := &Service{Store: kept, Serving: func() []*inference.Contract {
		inputs := []inference.Input{{Name: inference.Features, Features: []string{"log_spend_28"}}}
		return []*inference.Contract{{Name: "churn_risk", Version: 2, Inputs: inputs}, {Name: "churn_risk", Version: 3, Inputs: inputs}} // a champion and a canary
	}}
	reg := prometheus.NewRegistry()
	s.Register(reg)
	none, err := s.Findings(t.Context())
	require.NoError(t, err)
	require.Empty(t, none)

	drift := report(t, "2026-05-08",
		map[string]any{"feature": "publisher shop", "state": "missing", "change": -1, "since": "2026-05-07"},
		map[string]any{"feature": "spend", "state": "drift", "change": .243, "since": "2026-05-02", "psi": .05, "limit": .03},
		map[string]any{"feature": "discounts", "state": "drift", "change": -.5, "since": "2026-05-02", "psi": 1, "limit": .03}, // the model is not fed with them
		map[string]any{"feature": "visits", "state": "usual", "change": .01, "psi": .001, "limit": .0075})
	loss, avoidable := .35, .02
	quality := report(t, "2026-05-08",
		map[string]any{"model": "churn_risk 3", "period": "four weeks", "state": "worse"},
		map[string]any{"model": "churn_risk 2", "period": "four weeks", "state": "worse", "from": "2026-03-14", "to": "2026-04-10", "log_loss": loss, "avoidable_loss": avoidable})
	require.NoError(t, s.Update(t.Context(), drift, quality))
	found, err := s.Findings(t.Context())
	require.NoError(t, err)
	day := dayOf("2026-05-08")
	require.Equal(t, []Finding{
		{"churn_risk", "2", Feed, "publisher shop", day - 1, day, 0, 0, "publisher shop: data are missing since 2026-05-07"},
		{"churn_risk", "2", Drift, "spend", day - 6, day, .05, .03, "Since 2026-05-02 customers spend 24% more on a shopping day than in the weeks before"},
		{
			"churn_risk", "2", Quality, "", day - 55, day - 28, loss, loss - avoidable,
			"From 2026-03-14 to 2026-04-10, what customers did no longer fits the scores of churn risk: their log-loss is 0.350, calibrated scores would have 0.330",
		},
	}, found)
	require.Equal(t, 3, testutil.CollectAndCount(reg))

	require.NoError(t, s.Update(t.Context(), report(t, "2026-05-09"), report(t, "2026-05-09")))
	found, err = s.Findings(t.Context())
	require.NoError(t, err)
	require.Empty(t, found)
	require.Zero(t, testutil.CollectAndCount(reg))
}
