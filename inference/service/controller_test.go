package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"footfall/inference"
	"footfall/inference/modelstore"
	"footfall/inference/rollout"
	"footfall/messages"
)

const model = "purchase_prediction"

// fakePool records the plan. Versions in broken fail to load.
type fakePool struct {
	plan   rollout.Plan
	broken map[string]error
}

func (p *fakePool) Apply(_ context.Context, _ *inference.Registry, plan rollout.Plan) error {
	p.plan = plan
	return nil
}

func (p *fakePool) LoadFailure(_, version string) error { return p.broken[version] }

func (p *fakePool) Champion(name string) string {
	if champion := p.plan[name].Champion; champion != "" {
		return champion
	}
	return "1"
}

func (p *fakePool) Figures(string, *rollout.Challenger) rollout.Figures { return rollout.Figures{} }

func (p *fakePool) Visible() []messages.ModelScores {
	return []messages.ModelScores{{Model: model, Version: p.Champion(model)}}
}

// summary describes the plan of the pool.
func (p *fakePool) summary() string {
	m := p.plan[model]
	if m.Challenger == nil {
		return m.Champion
	}
	return fmt.Sprintf("%s, %s on %g", m.Champion, m.Challenger.Version, m.Challenger.Share)
}

// member is a node: a controller and a pool over a shared store and a shared directory.
type member struct {
	*Controller
	pool *fakePool
	reg  *prometheus.Registry
}

func join(t *testing.T, states States, dir, name string, share float64) *member {
	t.Helper()
	models, err := modelstore.Open(t.Context(), dir, modelstore.Options{})
	require.NoError(t, err)
	m := &member{pool: &fakePool{broken: map[string]error{}}, reg: prometheus.NewRegistry()}
	m.Controller, err = NewController(ControllerConfig{States: states, Models: models, Node: name, NewVersionShare: share, Registry: m.reg})
	require.NoError(t, err)
	_, m.pool.plan, err = m.Plan(t.Context())
	require.NoError(t, err)
	m.SetPool(m.pool)
	return m
}

func (m *member) sync(t *testing.T) string {
	t.Helper()
	require.NoError(t, m.Sync(t.Context()))
	return m.pool.summary()
}

func addVersion(t *testing.T, dir, version string) {
	t.Helper()
	text, err := os.ReadFile("../testdata/model.yaml")
	require.NoError(t, err)
	place := filepath.Join(dir, model, version)
	require.NoError(t, os.MkdirAll(place, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(place, "saved_model.pb"), nil, 0o600))
	yaml := strings.Replace(string(text), "version: 1\n", "version: "+version+"\n", 1)
	require.NoError(t, os.WriteFile(filepath.Join(place, "model.yaml"), []byte(yaml), 0o600))
}

// Nodes with a common store take each decision once, serve the same versions, and continue with
// them after a crash.
func TestNodesAgree(t *testing.T) {
	dir, store := t.TempDir(), new(rollout.Memory)
	addVersion(t, dir, "1")
	a, b := join(t, store, dir, "a", .1), join(t, store, dir, "b", .1)
	require.Equal(t, "1", a.sync(t))
	require.Equal(t, "1", b.sync(t))
	addVersion(t, dir, "2")
	var wg sync.WaitGroup
	for _, m := range []*member{a, b} {
		wg.Go(func() {
			if err := m.Sync(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	require.Equal(t, "1, 2 on 0.1", a.sync(t))
	require.Equal(t, "1, 2 on 0.1", b.sync(t))
	s, _ := b.State(model)
	require.EqualValues(t, 2, s.Generation, "only one node decided")

	err := b.Change(t.Context(), rollout.Change{Action: "canary", Model: model, Share: .5})
	require.NoError(t, err)
	require.Equal(t, "1, 2 on 0.5", a.sync(t))
	again := join(t, store, dir, "a", .1) // after a crash
	require.Equal(t, "1, 2 on 0.5", again.pool.summary())
	err = again.Change(t.Context(), rollout.Change{Action: "promote", Model: model})
	require.NoError(t, err)
	require.Equal(t, "2", b.sync(t))

	// All nodes follow when one of them rolls back.
	addVersion(t, dir, "3")
	b.pool.broken["3"] = &inference.LoadError{Model: model, Version: "3", Err: errors.New("bad magic number")}
	require.Equal(t, "2, 3 on 0.1", again.sync(t))
	require.Equal(t, "2", b.sync(t))
	require.Equal(t, "2", again.sync(t))
	s, _ = again.State(model)
	require.Equal(t, "bad magic number", s.Refused[0].Reason)
	require.Equal(t, "b", s.Events[0].Node)
	require.NoError(t, testutil.GatherAndCompare(b.reg, strings.NewReader(`
# HELP footfall_model_rollbacks_total Versions that this node has rolled back, by reason: errors, latency, shift, hang, load, or asked (by an operator).
# TYPE footfall_model_rollbacks_total counter
footfall_model_rollbacks_total{model="purchase_prediction",reason="load"} 1
`), "footfall_model_rollbacks_total"))

	// A broken champion is replaced by the previous version.
	again.pool.broken["2"] = errors.New("out of memory")
	require.Equal(t, "1", again.sync(t))
	require.Equal(t, "1", b.sync(t))
}

// A canary may differ from the champion as its training has found.
func TestExpectedShift(t *testing.T) {
	dir := t.TempDir()
	addVersion(t, dir, "1")
	m := join(t, new(rollout.Memory), dir, "a", .1)
	m.sync(t)
	addVersion(t, dir, "2")
	path := filepath.Join(dir, model, "2", "model.yaml")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(text), "evaluation:\n", "evaluation:\n  champion_shift: 0.5\n", 1)), 0o600))
	m.sync(t)
	s, _ := m.State(model)
	require.InDelta(t, 1.25, s.Challenger.Limits.Shift, 1e-9)
	require.NoError(t, m.Change(t.Context(), rollout.Change{Action: "canary", Model: model, Share: .2, Limits: rollout.Limits{Shift: .1}}))
	s, _ = m.State(model)
	require.InDelta(t, .1, s.Challenger.Limits.Shift, 1e-9)
}

// A version whose files are temporarily unavailable stays on trial.
func TestTransientFailureIsNotRefused(t *testing.T) {
	dir := t.TempDir()
	addVersion(t, dir, "1")
	m := join(t, new(rollout.Memory), dir, "a", .1)
	m.sync(t)
	addVersion(t, dir, "2")
	m.pool.broken["2"] = &inference.LoadError{Model: model, Version: "2", Err: &inference.FetchError{Err: errors.New("connection refused")}}
	require.Equal(t, "1, 2 on 0.1", m.sync(t))
	require.Equal(t, "1, 2 on 0.1", m.sync(t))
}

// failingStates fails with err, if set.
type failingStates struct {
	rollout.Memory
	err error
}

func (s *failingStates) Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	if s.err != nil {
		return nil, s.err
	}
	return s.Memory.Documents(ctx, kind)
}

func (s *failingStates) PutDocument(ctx context.Context, kind messages.DocumentKind, model string, generation uint64, body []byte) error {
	if s.err != nil {
		return s.err
	}
	return s.Memory.PutDocument(ctx, kind, model, generation, body)
}

// While the store fails, a node keeps its versions and counts errors.
func TestStoreFails(t *testing.T) {
	dir, store := t.TempDir(), new(failingStates)
	addVersion(t, dir, "1")
	m := join(t, store, dir, "a", .1)
	m.sync(t)
	store.err = errors.New("connection refused")
	addVersion(t, dir, "2")
	require.Equal(t, "1", m.sync(t))
	err := m.Change(t.Context(), rollout.Change{Action: "promote", Model: model, Version: "2"})
	require.ErrorContains(t, err, "connection refused")
	require.Equal(t, "1", m.sync(t))
	require.GreaterOrEqual(t, testutil.ToFloat64(m.metrics.errors.WithLabelValues("store")), 2.)
	store.err = nil
	require.Equal(t, "1, 2 on 0.1", m.sync(t))
}

func TestInvalidChanges(t *testing.T) {
	dir := t.TempDir()
	addVersion(t, dir, "1")
	m := join(t, new(rollout.Memory), dir, "a", 0)
	m.SetPool(nil)
	err := m.Change(t.Context(), rollout.Change{Action: "promote", Model: model})
	require.ErrorContains(t, err, "no version serves yet")
	m.SetPool(m.pool) // without Run, as with models.watch 0
	for want, c := range map[string]rollout.Change{
		`there is no model "x"`:                           {Action: "promote", Model: "x"},
		`there is no version "7" of ` + model:             {Action: "canary", Model: model, Version: "7", Share: .1},
		"version 1 serves already":                        {Action: "canary", Model: model, Share: .1},
		"no version is on trial: name the one to promote": {Action: "promote", Model: model},
		"no version is on trial":                          {Action: "rollback", Model: model},
		`there is no action "x"`:                          {Action: "x", Model: model},
	} {
		err := m.Change(t.Context(), c)
		require.ErrorContains(t, err, want)
	}
}

// A version for another period is never mixed with the champion. It replaces the champion and a
// canary of the old period, or waits for an operator.
func TestNewPeriodReplacesChampion(t *testing.T) {
	dir := t.TempDir()
	addVersion(t, dir, "1")
	m := join(t, new(rollout.Memory), dir, "a", .1)
	require.Equal(t, "1", m.sync(t))
	addVersion(t, dir, "2")
	require.Equal(t, "1, 2 on 0.1", m.sync(t))

	addVersion(t, dir, "3")
	path := filepath.Join(dir, model, "3", "model.yaml")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(text), "name: purchase_7d", "name: purchase_56d", 1)), 0o600))
	manual := join(t, new(rollout.Memory), dir, "b", .1)
	require.NoError(t, manual.put(t.Context(), rollout.First(model, "2", rollout.By{})))
	require.Equal(t, "2", manual.sync(t))
	require.ErrorContains(t, manual.Change(t.Context(), rollout.Change{Action: "canary", Model: model, Version: "3", Share: .1}),
		"version 3 predicts 56 days, and version 2 7, so their scores cannot be compared: promote it instead")

	m.PromoteNewPeriods = true
	require.Equal(t, "3", m.sync(t))
	require.NoError(t, m.Change(t.Context(), rollout.Change{Action: "rollback", Model: model}))
	require.Equal(t, "1", m.sync(t), "an operator's rollback holds")
}

// Shards start while the devices are still being opened, and must know what stored scores predict.
func TestContractsAreKnownBeforeLoad(t *testing.T) {
	dir := t.TempDir()
	addVersion(t, dir, "1")
	s, err := New(Config{
		Models: "file:" + dir, Runner: struct{ inference.Runner }{}, States: new(rollout.Memory), MaxRows: 1,
		Registry: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	s.ReadContracts(t.Context())
	require.Equal(t, "purchase_7d", s.Predicts(model, "1"))
	require.NoError(t, s.Close())
}
