package tensorflow

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/inference"
	"footfall/inference/modelstore"
	"footfall/inference/rollout"
	"footfall/inference/service"
	"footfall/messages"
)

// deployment is a pool with a controller, for a directory with versions of dense.
type deployment struct {
	*inference.Pool
	*service.Controller
	models string
	reg    *prometheus.Registry
	rows   *cases
}

// addVersion adds a version of dense: a copy of a test model.
func addVersion(tb testing.TB, dir, version, of string) {
	tb.Helper()
	text, err := os.ReadFile("../testdata/model.yaml")
	require.NoError(tb, err)
	yaml := strings.Replace(string(text), "name: purchase_prediction\nversion: 1\n", "name: dense\nversion: "+version+"\n", 1)
	part := filepath.Join(dir, "dense", "."+version)
	require.NoError(tb, os.CopyFS(part, os.DirFS(filepath.Join(models, of))))
	require.NoError(tb, os.WriteFile(filepath.Join(part, "model.yaml"), []byte(yaml), 0o600))
	require.NoError(tb, os.Rename(part, filepath.Join(dir, "dense", version)))
}

func deploy(tb testing.TB, newVersionShare float64) *deployment {
	tb.Helper()
	r := &deployment{models: tb.TempDir(), reg: prometheus.NewRegistry(), rows: readCases(tb, "dense")}
	addVersion(tb, r.models, "1", "dense")
	store, err := modelstore.Open(tb.Context(), r.models, modelstore.Options{})
	require.NoError(tb, err)
	r.Controller, err = service.NewController(service.ControllerConfig{
		States: new(rollout.Memory), Models: store, Node: "n1", NewVersionShare: newVersionShare, Registry: r.reg,
	})
	require.NoError(tb, err)
	registry, plan, err := r.Plan(tb.Context())
	require.NoError(tb, err)
	quiet := slog.New(slog.DiscardHandler)
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return quiet }))
	r.Pool, err = inference.StartPool(tb.Context(), inference.PoolConfig{Config: inference.Config{
		System: system, Registry: registry, Plan: plan, Fetch: store.Fetch, Probe: true, Runner: newRunner(tb, Options{}),
	}})
	require.NoError(tb, err)
	tb.Cleanup(func() {
		require.NoError(tb, r.Close())
		system.Shutdown()
	})
	r.SetPool(r.Pool)
	require.NoError(tb, r.Sync(tb.Context()))
	return r
}

// score scores all rows and returns the score and the version of dense that each customer gets.
func (r *deployment) score(tb testing.TB) (values []float32, versions []string) {
	tb.Helper()
	replies := make(chan messages.ScoreReply, 1)
	hashes := make([]uint64, r.rows.Rows)
	for i := range hashes {
		hashes[i] = messages.CustomerHash(fmt.Appendf(nil, "c%d", i))
	}
	require.True(tb, r.Score(&messages.ScoreRequest{
		Rows: r.rows.Rows, Features: customers(r.rows.Features), Sequences: r.rows.Sequences, Customers: hashes,
		Reply: func(a messages.ScoreReply) { replies <- a },
	}))
	a := <-replies
	require.NoError(tb, a.Err)
	values, versions = make([]float32, r.rows.Rows), make([]string, r.rows.Rows)
	for _, m := range a.Models {
		if m.Rows == nil {
			for i, v := range m.Values {
				values[i], versions[i] = v, m.Version
			}
		}
		for i, row := range m.Rows {
			values[row], versions[row] = m.Values[i], m.Version
		}
	}
	return values, versions
}

// A version that fails for real customers, is slow, or scores differently is rolled back
// automatically. Meanwhile every customer has a score.
func TestABadVersionIsRolledBack(t *testing.T) {
	for how, reason := range map[string]string{
		"odd": rollout.ReasonErrors, "slow": rollout.ReasonLatency, "shifted": rollout.ReasonShift, "wrong": rollout.ReasonLoad, "alike": "",
	} {
		t.Run(how, func(t *testing.T) {
			r := deploy(t, .3)
			addVersion(t, r.models, "2", "dense_"+how)
			ctx := t.Context()
			require.NoError(t, r.Sync(ctx))
			s, _ := r.State("dense")
			if reason != rollout.ReasonLoad {
				require.NotNil(t, s.Challenger, "a new version enters automatically")
				require.Equal(t, []messages.ModelScores{{Model: "dense", Version: "1"}, {Model: "dense", Version: "2", Share: .3}}, r.Visible())
			}
			seen := 0
			for round := 0; round < 200 && s.Challenger != nil; round++ {
				values, versions := r.score(t)
				for i, v := range values {
					require.True(t, v >= 0 && v <= 1, "%v of row %d by %s", v, i, versions[i])
					if versions[i] == "2" {
						seen++
					} else {
						require.InDelta(t, r.rows.Want[i], v, 1e-6)
					}
				}
				require.NoError(t, r.Sync(ctx))
				s, _ = r.State("dense")
				if reason == "" && r.Figures("dense", s.Challenger).Rows > 3_000 {
					break
				}
			}
			if reason == "" {
				require.NotNil(t, s.Challenger, "%+v", s)
				f := r.Figures("dense", s.Challenger)
				require.Zero(t, f.Errors)
				require.Less(t, f.Absolute, 1e-3)
				require.NotZero(t, seen)
				require.NoError(t, r.Change(ctx, rollout.Change{Action: rollout.Promote, Model: "dense"}))
				s, _ = r.State("dense")
				require.Equal(t, []string{"2", "1"}, []string{s.Champion, s.Previous})
				_, versions := r.score(t)
				require.Equal(t, strings.Repeat("2", r.rows.Rows), strings.Join(versions, ""))
				require.NoError(t, r.Change(ctx, rollout.Change{Action: rollout.Rollback, Model: "dense", Reason: "a test"}))
				_, versions = r.score(t)
				require.Equal(t, strings.Repeat("1", r.rows.Rows), strings.Join(versions, ""))
				return
			}
			require.Nil(t, s.Challenger, "%+v", s)
			require.Equal(t, "1", s.Champion)
			require.Equal(t, "2", s.Refused[0].Version)
			t.Log(s.Refused[0].Reason)
			require.Equal(t, []messages.ModelScores{{Model: "dense", Version: "1"}}, r.Visible())
			require.NoError(t, testutil.GatherAndCompare(r.reg, strings.NewReader(fmt.Sprintf(`
# HELP footfall_model_rollbacks_total Versions that this node has rolled back, by reason: errors, latency, shift, hang, load, or asked (by an operator).
# TYPE footfall_model_rollbacks_total counter
footfall_model_rollbacks_total{model="dense",reason=%q} 1
`, reason)), "footfall_model_rollbacks_total"))
			require.NoError(t, r.Sync(ctx))
			s, _ = r.State("dense")
			require.Nil(t, s.Challenger, "it does not enter again")
		})
	}
}

// A change to a broken version fails with the reason, and nothing changes.
func TestABrokenVersionIsRefused(t *testing.T) {
	for name, spoil := range map[string]func(t *testing.T, dir string) string{
		"no SavedModel": func(t *testing.T, dir string) string {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "saved_model.pb"), []byte("not a graph"), 0o600))
			return "saved_model.pb"
		},
		"no variables": func(t *testing.T, dir string) string {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "variables")))
			return "variables"
		},
		"half of its variables": func(t *testing.T, dir string) string {
			all, err := filepath.Glob(filepath.Join(dir, "variables", "*.data-*"))
			require.NoError(t, err)
			require.NoError(t, os.Truncate(all[0], 100))
			return "variables"
		},
		"other files than its digest": func(t *testing.T, dir string) string {
			text, err := os.ReadFile(filepath.Join(dir, "model.yaml"))
			require.NoError(t, err)
			text = append(text, []byte("\nfiles: sha256:"+strings.Repeat("0", 64)+"\n")...)
			require.NoError(t, os.WriteFile(filepath.Join(dir, "model.yaml"), text, 0o600))
			return "its files have the digest"
		},
		"another shape": func(t *testing.T, dir string) string {
			text, err := os.ReadFile(filepath.Join(dir, "model.yaml"))
			require.NoError(t, err)
			text = []byte(strings.Replace(string(text), "tensor: features", "tensor: features_of_another", 1))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "model.yaml"), text, 0o600))
			return "features_of_another"
		},
		"NaN": func(t *testing.T, dir string) string {
			require.NoError(t, os.RemoveAll(dir))
			addVersion(t, filepath.Dir(filepath.Dir(dir)), "2", "dense_wrong")
			return "NaN is not finite"
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := deploy(t, 0)
			addVersion(t, r.models, "2", "dense_alike")
			want := spoil(t, filepath.Join(r.models, "dense", "2"))
			for _, action := range []string{"canary", "shadow", "promote"} {
				err := r.Change(t.Context(), rollout.Change{Action: action, Model: "dense", Version: "2", Share: .5})
				var load *inference.LoadError
				require.ErrorAs(t, err, &load, action)
				require.ErrorContains(t, err, want)
			}
			s, _ := r.State("dense")
			require.Equal(t, "1", s.Champion)
			require.Nil(t, s.Challenger)
			_, versions := r.score(t)
			require.Equal(t, strings.Repeat("1", r.rows.Rows), strings.Join(versions, ""))
		})
	}
}

// Repeated loads do not leak memory.
func TestReloadsKeepNoMemory(t *testing.T) {
	local.SkipUnlessHeavy(t)
	r := deploy(t, 0)
	addVersion(t, r.models, "2", "dense_alike")
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	swap := func(n int) {
		for i := range n {
			change := rollout.Change{Action: rollout.Promote, Model: "dense", Version: fmt.Sprint((i+1)%2 + 1)}
			require.NoError(t, r.Change(ctx, change))
			_, versions := r.score(t)
			require.Equal(t, change.Version, versions[0])
		}
	}
	swap(40) // the library allocates some memory once
	before := float64(allocated(t))
	swap(200)
	after := float64(allocated(t))
	t.Logf("allocated: %.0f MiB before, %.0f MiB after 200 loads (%+.1f%%)", before, after, 100*(after/before-1))
	require.LessOrEqual(t, after, 1.05*before)
}
