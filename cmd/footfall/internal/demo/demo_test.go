package demo

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/internal/datasets"
	"footfall/messages/footfallv1"
)

// demoAt returns a demo at the end of its Sunday.
func demoAt(t *testing.T, f *clitest.Fake, state demoState) *demo {
	t.Helper()
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	path := clitest.WriteFile(t, "history.ndjson", clitest.ViewLine("e1", "900", "2017-01-01T10:00:00Z")+"\n"+clitest.ViewLine("e2", "901", "2017-01-01T11:00:00Z"))
	data, err := datasets.Open(t.Context(), path, datasets.Options{})
	require.NoError(t, err)
	d := &demo{App: cli.New(nil, nil, nil, func(string) string { return "" }), dir: t.TempDir(), data: data, state: state}
	d.Node = clitest.Serve(t, f)
	d.client, err = d.Dial()
	require.NoError(t, err)
	t.Cleanup(d.Close)
	return d
}

// The demo waits for shards that lag behind the log: they report the previous day until they have
// processed the end of the Sunday.
func TestCaptureScoresWaitsForTheEndOfTheDay(t *testing.T) {
	f := clitest.Example()
	f.Cluster.LastTick = "2016-12-31"
	var waits []bool
	f.OnWaitIdle = func(scored bool) {
		waits = append(waits, scored)
		f.Cluster.LastTick = "2017-01-01"
		if !scored {
			f.Customer.Scores[0].Value = .5 // the score of the previous day; the new one follows with scored
		} else {
			f.Customer.Scores[0].Value = .25
		}
	}
	d := demoAt(t, f, demoState{Digest: "x", Sunday: "2017-01-01"})
	require.NoError(t, d.captureScores(t.Context()))
	require.Equal(t, []bool{false, true}, waits)
	want := map[string]map[string]float64{
		"churn_risk": {"900": .25}, "customer_segmentation": {"900": 2}, "next_order_value": {"900": 34.5}, "purchase_prediction": {"900": .8125},
	}
	require.Equal(t, want, d.state.Scores)

	again := demo{App: d.App, dir: d.dir}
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
		"too late":    {"2017-01-02", clitest.Example().Customer.GetScores(), "No model quality: the demo was interrupted after Sunday 2017-01-01 and could not save the scores of that day."},
		"other kinds": {"2017-01-01", clitest.Example().Customer.GetScores()[1:2], "No model quality: no model on Sunday 2017-01-01 predicts purchases or churn."},
	} {
		t.Run(name, func(t *testing.T) {
			f := clitest.Example()
			f.Cluster.LastTick, f.Customer.Scores = tt.lastTick, tt.scores
			f.OnWaitIdle = func(bool) {}
			d := demoAt(t, f, demoState{Digest: "x", Sunday: "2017-01-01"})
			require.NoError(t, d.captureScores(t.Context()))
			require.NoError(t, d.saveState())
			again := demo{App: d.App, dir: d.dir}
			require.NoError(t, again.loadState())
			require.Equal(t, tt.want, noQualityReason(&again.state))
		})
	}
}
