package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/behavior/recommend"
	"footfall/inference"
	"footfall/internal/learning/monitor"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// shareRunner runs rankers that read the feature visit_share: version 1 puts the most frequent
// product last, and other versions put it first.
type shareRunner struct {
	fixedRunner
	failing atomic.Bool
}

type shareSession struct {
	runner  *shareRunner
	version int
}

func (r *shareRunner) Load(_ context.Context, _ string, c *inference.Contract, _ string) (inference.Session, error) {
	return shareSession{r, c.Version}, nil
}

func (shareSession) Close() error { return nil }

func (s shareSession) Run(in inference.Batch, out []float32) error {
	if s.runner.failing.Load() {
		return errors.New("bus error")
	}
	rows := slices.Concat(in.Candidates...)
	for i := range out {
		if out[i] = rows[i*len(recommend.FeatureNames)+slices.Index(recommend.FeatureNames[:], "visit_share")]; s.version == 1 {
			out[i] = 1 - out[i]
		}
	}
	return nil
}

// writeRanker writes a version with the contract of the demo's ranker.
func writeRanker(t *testing.T, dir, version string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "models", messages.Ranker, "1", "model.yaml"))
	require.NoError(t, err)
	contract, _, _ := strings.Cut(strings.Replace(string(text), "\nversion: 1\n", "\nversion: "+version+"\n", 1), "\nfiles:")
	dir = filepath.Join(dir, messages.Ranker, version)
	require.NoError(t, os.MkdirAll(dir, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "saved_model.pb"), nil, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "model.yaml"), []byte(contract), 0o600))
}

// TestRanker follows a bad ranker from its first list to its replacement, and through a failure.
func TestRanker(t *testing.T) {
	const customers, weeks = 40, 10
	c := testConfig(t.TempDir())
	c.Roles, c.Shards, c.WarehouseInterval = config.Roles{config.RoleShards, config.RoleInference}, 1, time.Millisecond
	c.ModelsWatch, c.ModelsCanary = 20*time.Millisecond, 0
	writeRanker(t, c.ModelsDir, "1")
	runner := &shareRunner{}
	n, ctx := startNode(t, c, withRunner(runner)), t.Context()
	var events []*footfallv1.Event
	for week := range weeks {
		for i := range customers {
			events = append(events, basket(fmt.Sprint(i), fmt.Sprint(week), 7*week, "milk", fmt.Sprint("treat-", week)))
		}
	}
	n.publish(t, events...)
	n.waitIdle(t)
	// ask returns the method and version that ordered a customer's list, and its first product.
	ask := func(customer int) (answer string, notes []string) {
		list, err := n.Recommend(ctx, &footfallv1.RecommendRequest{CustomerId: fmt.Sprint(customer), Limit: 1})
		require.NoError(t, err)
		require.Len(t, list.GetProducts(), 1)
		return fmt.Sprint(list.GetRankedBy(), " ", list.GetModelVersion(), " ", list.GetProducts()[0].GetProductId()), list.GetNotes()
	}
	answers := func() (distinct []string) {
		for i := range customers {
			answer, _ := ask(i)
			distinct = append(distinct, answer)
		}
		slices.Sort(distinct)
		return slices.Compact(distinct)
	}
	const bad, good = "product_ranker 1 treat-9", "product_ranker 2 milk"
	require.Equal(t, []string{bad}, answers(), "equal scores keep the formula's order, and the limit applies last")
	customer, err := n.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: "0"})
	require.NoError(t, err)
	require.Empty(t, customer.GetScores())
	_, err = n.ListCustomers(ctx, &footfallv1.ListCustomersRequest{Where: "product_ranker > 0.5"})
	require.ErrorContains(t, err, "product_ranker")

	require.NoError(t, n.ranking.Update(ctx))
	today := behavior.NewCalendar(c.Location).DayOf(monday) + 7*(weeks-1)
	_, err = n.Tick(ctx, &footfallv1.TickRequest{Date: behavior.FormatDate(today)})
	require.NoError(t, err)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		findings, err := n.monitor.Findings(ctx)
		require.NoError(t, err)
		require.True(t, slices.ContainsFunc(findings, func(f monitor.Finding) bool { return f.Kind == monitor.Quality && f.Model == messages.Ranker }), findings)
	}, time.Minute, 20*time.Millisecond)
	report, err := n.GetReport(ctx, &footfallv1.GetReportRequest{Name: "quality"})
	require.NoError(t, err)
	row := reportstest.Rows(report)[0]
	require.Equal(t, []any{"product_ranker 1", "worse", 4. * customers}, []any{row["model"], row["state"], row["customers"]})
	require.InDelta(t, recommend.Gain(2), row["formula_ndcg"], 1e-9, "milk is first, and the other product is new")

	writeRanker(t, c.ModelsDir, "2")
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		_, err := n.CanaryModel(ctx, &footfallv1.CanaryModelRequest{Name: messages.Ranker, Version: "2", Share: .5})
		require.NoError(t, err)
	}, time.Minute, 20*time.Millisecond)
	require.Equal(t, []string{bad, good}, answers())
	outcomes, err := n.outcomes(ctx, n.scoring.Contract(messages.Ranker, "2"), "1", today-40)
	require.NoError(t, err)
	require.Len(t, outcomes, customers)
	require.Equal(t, 2, outcomes[0].Rows, "two Sundays since then have outcomes")
	require.Positive(t, outcomes[0].Gain)
	_, err = n.PromoteModel(ctx, &footfallv1.PromoteModelRequest{Name: messages.Ranker, Version: "2"})
	require.NoError(t, err)
	require.Equal(t, []string{good}, answers())
	_, err = n.RollbackModel(ctx, &footfallv1.RollbackModelRequest{Name: messages.Ranker})
	require.NoError(t, err)
	require.Equal(t, []string{bad}, answers())

	runner.failing.Store(true)
	for range 5 { // the device goes out of service after three
		answer, notes := ask(0)
		require.Equal(t, "formula  milk", answer)
		require.Len(t, notes, 1)
		require.Contains(t, notes[0], "The formula ordered the list, because the model product_ranker could not")
	}
	families, err := n.registry.Gather()
	require.NoError(t, err)
	counters := map[string]float64{}
	for _, f := range families {
		counters[f.GetName()] = f.GetMetric()[0].GetCounter().GetValue()
	}
	require.EqualValues(t, 5, counters["footfall_ranker_fallbacks_total"])
}
