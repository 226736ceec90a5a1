package tensorflow

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/inference"
	"footfall/inference/rollout"
	"footfall/messages"
)

const (
	manyModels   = 16
	manyVersions = 5
)

// original returns the model of the repository that a version copies. The versions of a model
// differ, so that the test notices scores of the wrong one; but champion and challenger must have
// the same kind of output.
func original(model, version int) string {
	if model%4 == 3 {
		return "customer_segmentation"
	}
	return []string{"purchase_prediction", "churn_risk", "purchase_sequence"}[(model+version)%3]
}

// manyDir returns a directory with all versions.
func manyDir(t *testing.T) string {
	dir := t.TempDir()
	for model := range manyModels {
		for version := 1; version <= manyVersions; version++ {
			from := filepath.Join("../testdata/models", original(model, version), "1")
			text, err := os.ReadFile(filepath.Join(from, "model.yaml"))
			require.NoError(t, err)
			was := fmt.Sprintf("\nname: %s\nversion: 1\n", original(model, version))
			require.Contains(t, string(text), was)
			yaml := strings.Replace(string(text), was, fmt.Sprintf("\nname: model_%02d\nversion: %d\n", model, version), 1)
			to := filepath.Join(dir, fmt.Sprintf("model_%02d", model), fmt.Sprint(version))
			require.NoError(t, os.CopyFS(to, os.DirFS(from)))
			require.NoError(t, os.WriteFile(filepath.Join(to, "model.yaml"), []byte(yaml), 0o600))
		}
	}
	return dir
}

// One device serves 16 models with two of their five versions each. Requests for a version get its
// scores.
func TestManyModels(t *testing.T) {
	local.SkipUnlessHeavy(t)
	rows := readCases(t, "dense")
	want := map[string][]float32{}
	for _, name := range []string{"purchase_prediction", "churn_risk", "purchase_sequence", "customer_segmentation"} {
		dir := filepath.Join("../testdata/models", name, "1")
		c, err := inference.ReadContract(dir)
		require.NoError(t, err)
		s, err := newRunner(t, Options{}).Load(t.Context(), dir, c, inference.DefaultDevice)
		require.NoError(t, err)
		want[name] = make([]float32, rows.Rows)
		require.NoError(t, s.Run(rows.batch(0, rows.Rows, rows.Rows), want[name]))
		require.NoError(t, s.Close())
	}
	require.NotEqual(t, want["purchase_prediction"], want["churn_risk"])
	require.NotEqual(t, want["purchase_prediction"], want["purchase_sequence"])

	registry, err := inference.OpenRegistry(manyDir(t))
	require.NoError(t, err)
	require.Len(t, registry.Models(), manyModels)
	plan := func(champion, challenger int) rollout.Plan {
		p := rollout.Plan{}
		for _, m := range registry.Models() {
			require.Len(t, m.Versions, manyVersions)
			p[m.Name] = rollout.State{Champion: fmt.Sprint(champion), Challenger: &rollout.Challenger{
				Version: fmt.Sprint(challenger), Mode: rollout.Canary, Share: .1,
			}}
		}
		return p
	}
	quiet := slog.New(slog.DiscardHandler)
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return quiet }))
	defer system.Shutdown()
	empty := allocated(t)
	pool, err := inference.StartPool(t.Context(), inference.PoolConfig{Config: inference.Config{
		System: system, Registry: registry, Plan: plan(1, 2), Runner: newRunner(t, Options{}), Probe: true,
	}})
	require.NoError(t, err)
	defer func() { require.NoError(t, pool.Close()) }()

	ask := func(model, version string) []messages.ModelScores {
		replies := make(chan messages.ScoreReply, 1)
		require.True(t, pool.Score(&messages.ScoreRequest{
			Rows: rows.Rows, Features: customers(rows.Features), Sequences: rows.Sequences, Model: model, Version: version,
			Reply: func(r messages.ScoreReply) { replies <- r },
		}))
		r := <-replies
		require.NoError(t, r.Err, "%s %s", model, version)
		return r.Models
	}
	answers := func(s messages.ModelScores, model, version int) {
		require.Equal(t, []string{fmt.Sprintf("model_%02d", model), fmt.Sprint(version)}, []string{s.Model, s.Version})
		require.InDeltaSlice(t, want[original(model, version)], s.Values, 1e-6, "%s %s", s.Model, s.Version)
	}
	for _, versions := range [][2]int{{1, 2}, {3, 4}, {5, 1}} {
		require.NoError(t, pool.Apply(t.Context(), registry, plan(versions[0], versions[1])))
		// The request names no customers, so challengers score no rows.
		champions := slices.DeleteFunc(ask("", ""), func(s messages.ModelScores) bool { return s.Rows != nil && len(s.Rows) == 0 })
		require.Equal(t, manyModels, len(champions)) //nolint:testifylint // Len would print thousands of values
		for model, s := range champions {
			answers(s, model, versions[0])
			for _, version := range versions {
				one := ask(s.Model, fmt.Sprint(version))
				require.Equal(t, 1, len(one)) //nolint:testifylint // as above
				answers(one[0], model, version)
			}
		}
		t.Logf("%d models, versions %d and %d of each: %d MiB allocated, %d before the first was loaded", manyModels, versions[0], versions[1], allocated(t), empty)
	}
}
