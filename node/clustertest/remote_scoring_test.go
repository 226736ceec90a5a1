package clustertest_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/inference"
	"footfall/inference/oip"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/inferencev2"
)

// constantRunner is a runner whose models all answer the same.
type constantRunner float32

func (constantRunner) Version() string { return "constant" }

func (r constantRunner) Load(context.Context, string, *inference.Contract, string) (inference.Session, error) {
	return r, nil
}

func (r constantRunner) Run(in inference.Batch, out []float32) error {
	for i := range in.Rows {
		out[i] = float32(r)
	}
	return nil
}

func (constantRunner) Close() error { return nil }

// modelDir returns a new folder with one model, which the runners of these tests accept.
func modelDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	at := filepath.Join(dir, "churn_risk", "1")
	require.NoError(t, os.MkdirAll(at, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(at, "saved_model.pb"), nil, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(at, "model.yaml"), []byte(`name: churn_risk
version: 1
description: test
inputs:
  - name: features
    tensor: features
    shape: [-1, 10]
    features: [`+strings.Join(behavior.FeatureNames[:10], ", ")+`]
outputs:
  - name: out
    tensor: output_0
    shape: [-1, 1]
    kind: probability
data: {source: test, digest: "sha256:`+strings.Repeat("0", 64)+`", rows: 1, days: [1, 2]}
baseline: {`+strings.Join(behavior.FeatureNames[:10], ": 0, ")+`: 0}
evaluation: {auc: 0.9}
trained_with: {keras: 3.12.0, tensorflow: 2.21.0, seed: 1}
created: 2026-01-01T00:00:00Z
`), 0o600))
	return dir
}

// awaitScore publishes an event of a customer and waits until the customer's score includes it and
// has this value.
func (c *cluster) awaitScore(t *testing.T, m *member, customer string, want float32) {
	t.Helper()
	id, err := c.publish(t.Context(), m, customer)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		got, err := m.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer, WaitFor: id})
		require.NoError(t, err)
		for _, s := range got.GetScores() {
			if s.GetModel() == "churn_risk" && float32(s.GetValue()) == want && s.GetOffset() >= got.GetAsOf().GetOffset() {
				return true
			}
		}
		return false
	}, waitTimeout, 10*time.Millisecond, "customer %s has no score %v", customer, want)
}

// unscored is the number of customers that wait for scores.
func unscored(t *testing.T, m *member) (n uint64) {
	t.Helper()
	list, err := m.ListShards(t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	for _, s := range list.GetShards() {
		n += s.GetUnscored()
	}
	return n
}

// Members with devices score the customers of a node without models. While no such member runs, the
// node goes on folding events, and its customers wait for scores.
func TestMembersScoreForOthers(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t)
	models := modelDir(t)
	folds := c.member(t, "folds").run(t)
	awaitBalance(t, folds)
	id, err := c.publish(t.Context(), folds, customer(0))
	require.NoError(t, err)
	got, err := folds.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(0), WaitFor: id})
	require.NoError(t, err, "the node must fold events without scores")
	require.Empty(t, got.GetScores())
	require.Equal(t, uint64(1), unscored(t, folds))
	require.Contains(t, strings.Join(folds.node.Ready().Notes, "\n"), "no member with devices is in service")

	first := c.scorer(t, "first", models, ".25", folds).start(t)
	c.awaitScore(t, folds, customer(1), .25)
	allScored := func() bool { return unscored(t, folds) == 0 }
	require.Eventually(t, allScored, waitTimeout, 10*time.Millisecond, "customers still wait for scores")
	listed, err := folds.ListModels(t.Context(), &footfallv1.ListModelsRequest{})
	require.NoError(t, err)
	require.Equal(t, "churn_risk", listed.GetModels()[0].GetName())

	c.publishAll(t, folds)
	c.awaitScore(t, folds, customer(customers-1), .25)

	// The node goes on folding after the scorer was killed.
	l := c.load(t, folds)
	require.NoError(t, first.Kill())
	for i := range customers {
		id, err := c.publish(t.Context(), folds, customer(i))
		require.NoError(t, err)
		_, err = folds.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(i), WaitFor: id})
		require.NoError(t, err)
	}
	require.Positive(t, unscored(t, folds))

	// Another scorer takes over and catches up.
	c.scorer(t, "second", models, ".75", folds).start(t)
	c.awaitScore(t, folds, customer(2), .75)
	l.end(t, "without devices for a while")
	require.Eventually(t, allScored, waitTimeout, 10*time.Millisecond, "customers still wait for scores")
	for i := range customers {
		got, err := folds.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(i)})
		require.NoError(t, err)
		require.Len(t, got.GetScores(), 1, customer(i))
	}
}

// constantBackend is a server of the Open Inference Protocol that is no node; its models all answer
// 0.5.
type constantBackend struct{ contracts []*inference.Contract }

func (constantBackend) Ready() bool                      { return true }
func (b constantBackend) Serving() []*inference.Contract { return b.contracts }
func (constantBackend) MaxRows() int                     { return 4096 }
func (constantBackend) Infer(_ context.Context, r messages.ScoreRequest) (messages.ModelScores, error) {
	s := messages.ModelScores{Model: r.Model, Version: "1", Values: make([]float32, r.Rows)}
	for i := range s.Values {
		s.Values[i] = .5
	}
	return s, nil
}

// A server that is no member of the cluster scores if inference.servers names it.
func TestOutsideServersScore(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t)
	models := modelDir(t)
	contract, err := inference.ReadContract(filepath.Join(models, "churn_risk", "1"))
	require.NoError(t, err)
	metrics := oip.NewMetrics(prometheus.NewRegistry())
	server := grpc.NewServer()
	inferencev2.RegisterGRPCInferenceServiceServer(server,
		&oip.Server{Backend: constantBackend{[]*inference.Contract{contract}}, Version: "v", Timeout: time.Minute, Metrics: metrics})
	l, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // it returns at once
	require.NoError(t, err)
	local.ServeGRPC(t, server, l)
	n := c.memberWith(t, local.NodeOptions{
		Name: "alone", Settings: map[string]string{"models.url": "file:" + models, "inference.servers": l.Addr().String()},
	}).run(t)
	awaitBalance(t, n)
	c.awaitScore(t, n, customer(3), .5)
	require.Empty(t, n.node.Ready().Notes)
}
