package retraining

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors"
	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/inference"
	"footfall/inference/rollout"
	"footfall/internal/learning/monitor"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/pebblestore"
)

// shop is a cluster whose days the test ends.
type shop struct {
	t        *testing.T
	store    store.CheckpointStore
	day      int32 // since the first purchase
	findings []monitor.Finding
	outcomes []Outcome
	horizons cycle.Horizons
	// predicts is the output of all versions.
	predicts string

	mu       sync.Mutex
	messages []string
	brokerUp bool
}

const model = "churn_risk"

var firstDay, _ = behavior.ParseDate("2026-01-01")

func open(t *testing.T) *shop {
	t.Helper()
	s, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return &shop{t: t, store: s, brokerUp: true, horizons: cycle.Default, predicts: "churn_28d"}
}

func (s *shop) ShardStatus(int) actors.Status {
	return actors.Status{LastTick: behavior.FormatDate(firstDay + s.day)}
}

func (s *shop) Shop() *value.Shop {
	return &value.Shop{Shop: cycle.Shop{Horizons: s.horizons, Buyers: 2, HistoryDays: int(s.day) + 1, LastDay: firstDay + s.day}}
}

// owner returns a new owner of shard 0, which knows nothing but the store.
func (s *shop) owner() *Service {
	return &Service{
		Node: "n1", Host: s, Store: s.store, Promote: true, Logger: slog.New(slog.DiscardHandler),
		Now:      func() time.Time { return time.Unix(1_800_000_000, 0).Add(time.Duration(s.day) * 24 * time.Hour) },
		Findings: func(context.Context) ([]monitor.Finding, error) { return s.findings, nil },
		Contract: func(string, string) *inference.Contract {
			return &inference.Contract{Outputs: []inference.Output{{Name: s.predicts, Kind: inference.Probability}}}
		},
		Outcomes: func(context.Context, *inference.Contract, string, int32) ([]Outcome, error) { return s.outcomes, nil },
		Send: func(_ context.Context, id, key string, body []byte) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if !s.brokerUp {
				return errors.New("connection refused")
			}
			if !json.Valid(body) {
				return errors.New("no JSON")
			}
			s.messages = append(s.messages, key+" "+id)
			return nil
		},
	}
}

// through ends days until day, each under a new owner, and returns the new messages.
func (s *shop) through(day int32) (sent []string) {
	s.t.Helper()
	for ; s.day < day; s.day++ {
		o := s.owner()
		for range 3 {
			require.NoError(s.t, o.check(s.t.Context()))
		}
	}
	sent, s.messages = s.messages, nil
	return sent
}

// report reports that a version was trained for the last request, or none.
func (s *shop) report(model, version string) {
	s.t.Helper()
	o := s.owner()
	t, err := o.Trainings(s.t.Context())
	require.NoError(s.t, err)
	require.NoError(s.t, o.Report(s.t.Context(), &footfallv1.TrainingResult{Id: t.GetRequests()[0].GetId(), Model: model, Version: version}))
	if version == "1" {
		s.put(rollout.First(model, version, rollout.By{}))
	}
}

func (s *shop) put(state rollout.State) {
	s.t.Helper()
	body, err := state.Encode()
	require.NoError(s.t, err)
	require.NoError(s.t, s.store.PutDocument(s.t.Context(), messages.RolloutDocument, state.Model, state.Generation, body))
}

func (s *shop) state() rollout.State {
	s.t.Helper()
	all, err := s.owner().states(s.t.Context())
	require.NoError(s.t, err)
	return all[0]
}

// A new shop gets its models as soon as they can be trained. Each reason leads to one request, also
// if the owner changes every day.
func TestEachReasonOnce(t *testing.T) {
	s := open(t)
	require.Empty(t, s.through(98))
	require.Equal(t, []string{"retrain.requested 2026-04-09-first"}, s.through(100))
	s.report(model, "1")
	s.report("redemption", "")
	require.Equal(t, []string{"model.published 2026-04-09-first-churn_risk", "model.rejected 2026-04-09-first-redemption"}, s.through(140))
	require.Equal(t, []string{"retrain.requested 2026-05-24-first"}, s.through(155), "there are more outcomes for the other model")
	s.report("redemption", "1")
	s.through(160)

	drift := monitor.Finding{Model: model, Kind: monitor.Drift, Text: "Spend has doubled.", Since: firstDay + 160, Through: firstDay + 160}
	s.findings = []monitor.Finding{{Model: model, Kind: monitor.Feed, Through: 30}}
	require.Empty(t, s.through(165), "a new model does not bring missing values back")
	s.findings = []monitor.Finding{drift}
	require.Empty(t, s.through(170), "it may pass")
	drift.Through += minFindingDays
	s.findings = []monitor.Finding{drift}
	require.Equal(t, []string{"retrain.requested 2026-06-20-drift"}, s.through(180))
	require.Empty(t, s.through(200), "the request is open")
	s.report(model, "")
	require.Equal(t, []string{"model.rejected 2026-06-20-drift-churn_risk", "retrain.requested 2026-07-20-drift"}, s.through(201), "there are new outcomes")
	s.report(model, "2")
	s.findings = nil
	require.Equal(t, []string{"model.published 2026-07-20-drift-churn_risk", "retrain.requested 2026-08-23-age"}, s.through(250), "redemption is older")
	got, err := s.owner().Trainings(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"redemption"}, got.GetRequests()[0].GetModels())
}

// A new horizon leads to one request, and a canary for it does not wait half a year for outcomes.
func TestHorizonChanges(t *testing.T) {
	s := open(t)
	s.day = 300
	s.put(rollout.First(model, "1", rollout.By{}))
	require.Empty(t, s.through(302))
	s.horizons = cycle.Horizons{Cycle: 56, Long: 182}
	require.Equal(t, []string{"retrain.requested 2026-10-30-horizon"}, s.through(304))
	s.report(model, "")
	require.Equal(t, []string{"model.rejected 2026-10-30-horizon-churn_risk"}, s.through(306))
	s.horizons.Long = 91
	require.Equal(t, []string{"retrain.requested 2026-11-03-horizon"}, s.through(308))

	s.predicts = "churn_91d"
	state, err := s.state().Enter(2, .1, rollout.Limits{}, rollout.By{})
	require.NoError(t, err)
	s.put(state)
	require.Empty(t, s.through(308+unlabeledCanaryDays))
	require.Equal(t, "1", s.state().Champion)
	s.through(309 + unlabeledCanaryDays)
	require.Equal(t, "2", s.state().Champion)
}

// A change leads to a few trainings, further and further apart, and to none while a canary awaits
// its outcomes.
func TestChangeIsLearnedOnce(t *testing.T) {
	began := firstDay + 200
	known := &footfallv1.Trainings{Since: behavior.FormatDate(firstDay)}
	var days []int32
	for day := began; day < began+84; day++ {
		now := situation{day: day, history: 300, serving: []string{model}, findings: []monitor.Finding{{Model: model, Kind: monitor.Drift, Since: began, Through: day}}}
		if r := due(known, now); r != nil && r.GetReason() == monitor.Drift {
			r.Through, r.Id = behavior.FormatDate(day), behavior.FormatDate(day)
			known.Requests = append([]*footfallv1.TrainingRequest{r}, known.Requests...)
			known.Results = append(known.Results, &footfallv1.TrainingResult{Id: r.GetId(), Model: model, Version: "2"})
			days = append(days, day-began)
			require.NotNil(t, due(&footfallv1.Trainings{Since: known.GetSince()}, now))
			require.Nil(t, due(&footfallv1.Trainings{Since: known.GetSince(), Trials: map[string]*footfallv1.AwaitedTrial{model: {Version: "2"}}}, now))
		}
	}
	require.Equal(t, []int32{7, 21, 42}, days)
}

// While RabbitMQ is away, a request waits in the store. Concurrent owners and operators lose
// nothing.
func TestRequestsWaitForTheBroker(t *testing.T) {
	s := open(t)
	s.brokerUp = false
	s.day = 120
	o := s.owner()
	for range 2 {
		require.NoError(t, o.check(t.Context()))
	}
	require.ErrorContains(t, o.check(t.Context()), "connection refused")
	var asked sync.WaitGroup
	for range 3 {
		asked.Go(func() {
			if _, err := s.owner().Request(t.Context(), []string{model}, ""); err != nil {
				t.Error(err)
			}
		})
	}
	asked.Wait()
	s.brokerUp = true
	require.Equal(t, []string{
		"retrain.requested 2026-05-01-first", "retrain.requested 2026-05-01-asked", "retrain.requested 2026-05-01-asked-2", "retrain.requested 2026-05-01-asked-3",
	}, s.through(122))
}

// Outcomes promote a canary that is not worse, and roll back one that is worse by more than chance.
func TestOutcomesDecide(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	outcomes := func(customers int, gain float64) (out []Outcome) {
		for range customers {
			out = append(out, Outcome{Rows: 2, Gain: gain + rng.NormFloat64()/4})
		}
		return out
	}
	for name, c := range map[string]struct {
		outcomes []Outcome
		byHand   bool
		champion string
		refused  bool
	}{
		"better":                       {outcomes(1000, .1), false, "2", false},
		"equal":                        {outcomes(1000, 0), false, "2", false},
		"worse":                        {outcomes(1000, -.1), false, "1", true},
		"better, an operator promotes": {outcomes(1000, .1), true, "1", false},
		"worse, an operator promotes":  {outcomes(1000, -.1), true, "1", true},
		"too few outcomes":             {outcomes(100, -.1), false, "1", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			state := rollout.First(model, "1", rollout.By{})
			s.put(state)
			state, err := state.Enter(2, .1, rollout.Limits{}, rollout.By{})
			require.NoError(t, err)
			state.Generation = 1
			s.put(state)
			o := s.owner()
			o.Promote = !c.byHand
			for ; s.day < 50; s.day++ {
				if s.day > 10 {
					s.outcomes = c.outcomes
				}
				if s.day == 35 {
					require.NotNil(t, s.state().Challenger, "no outcome is known yet")
				}
				for range 2 {
					require.NoError(t, o.check(t.Context()))
				}
			}
			state = s.state()
			require.Equal(t, c.champion, state.Champion)
			_, refused := state.Refusal("2")
			require.Equal(t, c.refused, refused)
			if c.refused || c.champion == "2" {
				require.Contains(t, state.Events[0].Reason, "what 1000 customers did in 2000 cases")
			}
			trainings, err := o.Trainings(t.Context())
			require.NoError(t, err)
			require.Equal(t, state.Challenger != nil, strings.Contains(trainings.GetTrials()[model].GetText(), "cases"))
		})
	}
}

// No training is requested before the warehouse has the history that the worker will read.
func TestRequestWaitsForWarehouse(t *testing.T) {
	s := open(t)
	s.day = 100
	o, written := s.owner(), int32(68)
	o.WrittenThrough = func(int) string { return behavior.FormatDate(firstDay + written) }
	check := func() []string {
		for range 3 {
			require.NoError(t, o.check(t.Context()))
		}
		return s.messages
	}
	require.Empty(t, check())
	written = s.day
	require.Equal(t, []string{"retrain.requested 2026-04-11-first"}, check())
}
