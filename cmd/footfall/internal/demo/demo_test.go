package demo

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/internal/datasets"
	"footfall/messages/footfallv1"
	"footfall/node"
	"footfall/store/storage"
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

// A node refuses data of an earlier fold version, and leaves them as they are. The demo sets them
// aside and starts over.
func TestDataOfAnotherFoldVersion(t *testing.T) {
	dir := t.TempDir()
	c := clitest.NodeConfig(dir, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	previous := storage.Identity(c.Shards, time.UTC, c.Currency)
	previous.FoldVersion--
	// acquire opens the data as the earlier version does, and returns the next epoch of a shard.
	acquire := func(dir string) uint64 {
		t.Helper()
		s, err := storage.Open(storage.Options{LogDir: filepath.Join(dir, "log"), StoreDir: filepath.Join(dir, "store"), Identity: previous})
		require.NoError(t, err)
		defer func() { require.NoError(t, s.Close()) }()
		epoch, err := s.Store.Acquire(t.Context(), 0, "old")
		require.NoError(t, err)
		return epoch
	}
	epoch := acquire(dir)
	require.NoError(t, os.WriteFile(filepath.Join(dir, stateFile), []byte(`{"digest":"x","replayed":{}}`), 0o600))

	_, err := node.New(node.Options{Config: c, Version: "test", Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
	require.ErrorContains(t, err, fmt.Sprintf("has fold version %d, and this version of Footfall needs %d: convert the data with 'footfall rebuild'", previous.FoldVersion, behavior.FoldVersion))

	var steps bytes.Buffer
	d := demo{App: cli.New(nil, nil, &steps, os.Getenv), dir: dir}
	require.NoError(t, d.loadState())
	require.Zero(t, d.state)
	aside, err := filepath.Glob(filepath.Join(dir, "previous-*"))
	require.NoError(t, err)
	require.Len(t, aside, 1)
	require.Contains(t, steps.String(), "making new data; the previous data are in "+aside[0])
	require.Equal(t, epoch+1, acquire(aside[0]))
	_, stop := clitest.StartNodeWith(t, c)
	stop()

	require.NoError(t, d.saveState())
	require.NoError(t, d.loadState())
	require.DirExists(t, filepath.Join(dir, "store"), "data of this version stay")
}
