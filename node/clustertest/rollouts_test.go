package clustertest_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/inference"
	"footfall/messages/footfallv1"
)

// byVersion is a value of scoresEnv: models answer a tenth of their version.
const byVersion = "by version"

// versionRunner is the runner for byVersion.
type versionRunner struct{ constantRunner }

func (versionRunner) Load(_ context.Context, _ string, c *inference.Contract, _ string) (inference.Session, error) {
	if c.Description == "broken" {
		return nil, errors.New("bad magic number")
	}
	return constantRunner(c.Version) / 10, nil
}

// addVersion adds a version of the model in modelDir, in one step.
func addVersion(t *testing.T, dir, version string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "churn_risk", "1", "model.yaml"))
	require.NoError(t, err)
	part := filepath.Join(dir, "churn_risk", "."+version)
	require.NoError(t, os.MkdirAll(part, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(part, "saved_model.pb"), nil, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(part, "model.yaml"), []byte(strings.Replace(string(text), "version: 1\n", "version: "+version+"\n", 1)), 0o600))
	require.NoError(t, os.Rename(part, filepath.Join(dir, "churn_risk", version)))
}

// states returns the states of all versions of the model on one node, as another reports them: "1
// serving, 2 canary".
func states(t *testing.T, reporter *member, node string) string {
	t.Helper()
	list, err := reporter.ListModels(t.Context(), &footfallv1.ListModelsRequest{})
	require.NoError(t, err)
	var all []string
	for _, m := range list.GetModels() {
		for _, v := range m.GetVersions() {
			for _, p := range v.GetNodes() {
				if p.GetNode() == node {
					all = append([]string{v.GetVersion() + " " + p.GetState()}, all...)
				}
			}
		}
	}
	return strings.Join(all, ", ")
}

// rollout returns the state of the model's roll-out, as a node reports it.
func rollout(t *testing.T, m *member) *footfallv1.Model {
	t.Helper()
	list, err := m.ListModels(t.Context(), &footfallv1.ListModelsRequest{})
	require.NoError(t, err)
	if len(list.GetModels()) == 0 {
		return nil
	}
	return list.GetModels()[0]
}

// scored counts the customers that have a score from each version.
func scored(t *testing.T, m *member) map[string]int {
	t.Helper()
	count := map[string]int{}
	for i := range customers {
		c, err := m.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(i)})
		require.NoError(t, err)
		for _, s := range c.GetScores() {
			count[s.GetVersion()]++
		}
	}
	return count
}

// TestRolloutsAreShared runs two nodes with devices and one with the shards over one model store.
// All nodes follow a roll-out that one of them began, also after that one was killed, and another
// one can continue it. Customers without new events get the new scores.
func TestRolloutsAreShared(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t)
	models := modelDir(t)
	folds := c.memberWith(t, local.NodeOptions{Name: "shards", Settings: map[string]string{"models.url": "file:" + models}}).run(t)
	awaitBalance(t, folds)
	first, second := c.scorer(t, "first", models, byVersion, folds).start(t), c.scorer(t, "second", models, byVersion, folds).start(t)
	eventually := func(what string, ok func() bool) {
		t.Helper()
		require.Eventually(t, ok, waitTimeout, 20*time.Millisecond, what)
	}
	awaitScores := func(version string) {
		t.Helper()
		eventually("all customers have scores from version "+version, func() bool { return scored(t, folds)[version] == customers })
	}
	awaitStates := func(want string, reporter *member) {
		t.Helper()
		for _, n := range []string{"first", "second"} {
			eventually(n+" has "+want, func() bool { return states(t, reporter, n) == want })
		}
	}
	c.publishAll(t, folds)
	awaitScores("1")
	awaitStates("1 serving", folds)
	eventually("the store has the first generation", func() bool { return rollout(t, folds).GetGeneration() == 1 })

	// The second node follows the first.
	addVersion(t, models, "2")
	_, err := first.CanaryModel(t.Context(), &footfallv1.CanaryModelRequest{Name: "churn_risk", Version: "2", Share: .4})
	require.NoError(t, err)
	awaitStates("1 serving, 2 canary", second)
	// A node may have found the version before the call, and begun a canary with the default share.
	generation := rollout(t, first).GetGeneration()
	require.Contains(t, []uint64{2, 3}, generation)
	eventually("the second node has the call's generation", func() bool { return rollout(t, second).GetGeneration() == generation })
	was := rollout(t, second)
	require.Equal(t, "first", was.GetEvents()[0].GetNode())
	require.InDelta(t, .4, was.GetVersions()[0].GetTraffic(), 1e-9)

	// The roll-out goes on while the first node is away, and the node finds it again.
	require.NoError(t, first.Kill())
	require.Eventually(t, func() bool {
		some := scored(t, folds)
		return some["1"]+some["2"] == customers && some["2"] > customers/6 && some["2"] < customers*2/3
	}, waitTimeout, 500*time.Millisecond, "the second node does not score with the canary")
	for i := range 10 {
		got, err := folds.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(i), Explain: "churn_risk"})
		require.NoError(t, err)
		require.Equal(t, got.GetScores()[0].GetVersion(), got.GetExplanation().GetVersion(), "the customer's own version is explained")
	}
	first.start(t)
	awaitStates("1 serving, 2 canary", first)
	is := rollout(t, first)
	require.Equal(t, was.GetGeneration(), is.GetGeneration())
	require.Equal(t, was.GetEvents()[0].GetTime().AsTime(), is.GetEvents()[0].GetTime().AsTime())
	require.InDelta(t, .4, is.GetVersions()[0].GetTraffic(), 1e-9)

	// The second node continues the roll-out.
	_, err = second.PromoteModel(t.Context(), &footfallv1.PromoteModelRequest{Name: "churn_risk"})
	require.NoError(t, err)
	awaitStates("2 serving", first)
	awaitScores("2")
	_, err = first.RollbackModel(t.Context(), &footfallv1.RollbackModelRequest{Name: "churn_risk", Reason: "too many false alarms"})
	require.NoError(t, err)
	awaitStates("1 serving, 2 refused", folds)
	awaitScores("1")

	// A first version of another model scores all customers, too.
	other := filepath.Join(models, ".redemption")
	require.NoError(t, os.CopyFS(filepath.Join(other, "1"), os.DirFS(filepath.Join(models, "churn_risk", "1"))))
	text, err := os.ReadFile(filepath.Join(other, "1", "model.yaml"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(other, "1", "model.yaml"), []byte(strings.Replace(string(text), "name: churn_risk", "name: redemption", 1)), 0o600))
	require.NoError(t, os.Rename(other, filepath.Join(models, "redemption")))
	eventually("all customers have scores of both models", func() bool { return scored(t, folds)["1"] == 2*customers })
}
