package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/internal/datasets"
	"footfall/messages/footfallv1"
)

// demoAt returns a demo at the end of its Sunday.
func demoAt(t *testing.T, f *fake, state demoState) *demo {
	t.Helper()
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	path := writeFile(t, "history.ndjson", viewLine("e1", "900", "2017-01-01T10:00:00Z")+"\n"+viewLine("e2", "901", "2017-01-01T11:00:00Z"))
	data, err := datasets.Open(t.Context(), path, datasets.Options{})
	require.NoError(t, err)
	d := &demo{app: newApp(nil, nil, nil, func(string) string { return "" }), dir: t.TempDir(), data: data, state: state}
	d.app.node = serve(t, f)
	d.client, err = d.dial()
	require.NoError(t, err)
	t.Cleanup(d.close)
	return d
}

// The demo waits for shards that lag behind the log: they report the previous day until they have
// processed the end of the Sunday.
func TestCaptureScoresWaitsForTheEndOfTheDay(t *testing.T) {
	f := example()
	f.cluster.LastTick = "2016-12-31"
	var waits []bool
	f.onWaitIdle = func(scored bool) {
		waits = append(waits, scored)
		f.cluster.LastTick = "2017-01-01"
		if !scored {
			f.customer.Scores[0].Value = .5 // the score of the previous day; the new one follows with scored
		} else {
			f.customer.Scores[0].Value = .25
		}
	}
	d := demoAt(t, f, demoState{Digest: "x", Sunday: "2017-01-01"})
	require.NoError(t, d.captureScores(t.Context()))
	require.Equal(t, []bool{false, true}, waits)
	want := map[string]map[string]float64{
		"churn_risk": {"900": .25}, "customer_segmentation": {"900": 2}, "next_order_value": {"900": 34.5}, "purchase_prediction": {"900": .8125},
	}
	require.Equal(t, want, d.state.Scores)

	again := demo{app: d.app, dir: d.dir}
	require.NoError(t, again.loadState())
	require.Equal(t, want, again.state.Scores)
	require.NoError(t, d.captureScores(t.Context()))
	require.Len(t, waits, 2, "the scores are already saved")
}

// The summary explains missing model quality, also after a restart of the demo.
func TestNoQuality(t *testing.T) {
	for name, tt := range map[string]struct {
		lastTick string
		scores   []*footfallv1.Score
		want     string
	}{
		"no models":   {"2017-01-01", nil, "No model quality: the node had no models at the end of Sunday 2017-01-01."},
		"too late":    {"2017-01-02", example().customer.GetScores(), "No model quality: the demo was interrupted after Sunday 2017-01-01 and could not save the scores of that day."},
		"other kinds": {"2017-01-01", example().customer.GetScores()[1:2], "No model quality: no model on Sunday 2017-01-01 predicts purchases or churn."},
	} {
		t.Run(name, func(t *testing.T) {
			f := example()
			f.cluster.LastTick, f.customer.Scores = tt.lastTick, tt.scores
			f.onWaitIdle = func(bool) {}
			d := demoAt(t, f, demoState{Digest: "x", Sunday: "2017-01-01"})
			require.NoError(t, d.captureScores(t.Context()))
			require.NoError(t, d.saveState())
			again := demo{app: d.app, dir: d.dir}
			require.NoError(t, again.loadState())
			require.Equal(t, tt.want, noQualityReason(&again.state))
		})
	}
}
