package actors

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/committer"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// slowScorer is an echoScorer that answers one request after the other, and takes perRow for each
// row. It counts the rows by customer, and the distinct moments at which requests arrive.
type slowScorer struct {
	echoScorer
	perRow time.Duration

	counting sync.Mutex
	free     time.Time
	scored   map[uint64]int
	moments  map[time.Time]bool
}

func newSlowScorer(perRow time.Duration) *slowScorer {
	return &slowScorer{perRow: perRow, scored: map[uint64]int{}, moments: map[time.Time]bool{}}
}

func (s *slowScorer) Score(r *messages.ScoreRequest) bool {
	s.counting.Lock()
	defer s.counting.Unlock()
	for _, customer := range r.Customers {
		s.scored[customer]++
	}
	s.moments[time.Now()] = true
	s.free = time.Now().Add(max(0, time.Until(s.free)) + time.Duration(r.Rows)*s.perRow)
	time.AfterFunc(time.Until(s.free), func() { s.echoScorer.Score(r) })
	return true
}

// counts returns the number of rows, of customers and of moments.
func (s *slowScorer) counts() (rows, customers, moments int) {
	s.counting.Lock()
	defer s.counting.Unlock()
	for _, n := range s.scored {
		rows += n
	}
	return rows, len(s.scored), len(s.moments)
}

// importCustomers publishes three orders of each customer, customer by customer and in 50 messages.
func (n *testNode) importCustomers(customers int, between func()) {
	var events []*footfallv1.Event
	for i := range 3 * customers {
		events = append(events, restated(fmt.Sprint("c", i/3), day1, 900-100*(i%3), "10.00"))
		if len(events) > 3*customers/50 || i == 3*customers-1 {
			n.publish(events...)
			events = nil
			between()
		}
	}
}

// Under steady traffic all shards submit together, and a busy customer is scored once per round.
func TestScoringInRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scorer := newSlowScorer(0)
		n := newTestNode(t, scorer)
		reg := prometheus.NewRegistry()
		n.cfg.Metrics = NewMetrics(reg)
		n.start()
		defer n.stop()
		n.publish(purchase("lone", "1", day1, "1.00"))
		<-time.After(time.Millisecond)
		require.Len(t, n.askPerson("lone").Scores, 2, "an idle node does not wait")

		const events, rounds = 2000, int(10*time.Second/scoringPeriod) + 10
		for i := range events {
			n.publish(purchase(fmt.Sprint("c", i%10), fmt.Sprint(i), day1.AddDate(0, 0, -i/100), "1.00"))
			<-time.After(10 * time.Second / events)
		}
		<-time.After(scoringPeriod)
		rows, customers, moments := scorer.counts()
		require.Equal(t, 11, customers)
		require.LessOrEqual(t, moments, rounds)
		require.LessOrEqual(t, rows, customers*rounds)

		families, err := reg.Gather()
		require.NoError(t, err)
		fresh := uint64(0)
		for _, f := range families {
			for _, bucket := range f.GetMetric()[0].GetHistogram().GetBucket() {
				if f.GetName() == "footfall_score_delay_seconds" && bucket.GetUpperBound() == scoringPeriod.Seconds() {
					fresh = bucket.GetCumulativeCount()
				}
			}
		}
		require.EqualValues(t, rows, fresh)
	})
}

// A node without spare CPU scores few rows once its scores are late, and the rest when it has CPU
// again.
func TestOverloadDefersScoring(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the size of a round depends on it
	synctest.Test(t, func(t *testing.T) {
		const customers, perSecond = 60_000, 6000
		scorer := newSlowScorer(time.Second / perSecond)
		n := newTestNode(t, scorer)
		var saturated atomic.Bool
		saturated.Store(true)
		n.cfg.saturated = saturated.Load
		n.start()
		defer n.stop()
		rowsWithin := func(d time.Duration) int {
			before, _, _ := scorer.counts()
			<-time.After(d)
			after, _, _ := scorer.counts()
			return after - before
		}
		n.publish(purchase("lone", "1", day1, "1.00"))
		<-time.After(5 * time.Second)
		require.False(t, n.host.overload.Active(), "the scores are fresh")

		events := make([]*footfallv1.Event, customers)
		for i := range events {
			events[i] = purchase(fmt.Sprint("c", i), "1", day1, "1.00")
		}
		for half := range slices.Chunk(events, customers/2) {
			n.publish(half...)
			<-time.After(2 * time.Second)
		}
		require.InDelta(t, 4*overloadRows, rowsWithin(4*scoringPeriod), overloadRows/2)

		saturated.Store(false)
		<-time.After(2 * time.Second)
		require.InDelta(t, 2*perSecond, rowsWithin(2*time.Second), 2*ScoreRows)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		rows, scored, _ := scorer.counts()
		require.Equal(t, []int{customers + 1, customers + 1}, []int{rows, scored})
	})
}

// An import scores and decides each customer about once. Live events overtake its backlog.
func TestImportScoresAndDecidesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const customers = 6000
		n, _ := newAudienceNode(t)
		scorer := newSlowScorer(time.Millisecond)
		n.scorer, n.cfg.Shards = scorer, 1
		n.audiences = rules(t, "buyer", "purchases >= 1", "gone", "return_probability < 0.001")
		n.start()
		defer n.closeStore()
		n.importCustomers(customers, func() { <-time.After(20 * time.Millisecond) })
		n.publish(purchase("live", "1", day1, "1.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		for len(n.askPerson("live").Scores) == 0 {
			<-time.After(100 * time.Millisecond)
		}
		_, scored, _ := scorer.counts()
		require.Less(t, scored, customers*2/3, "the live event has waited for the import")
		require.Len(t, n.askPerson("live").Audiences, 1)

		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		<-time.After(time.Minute)
		rows, scored, _ := scorer.counts()
		require.Equal(t, customers+1, scored)
		require.Less(t, rows, customers*101/100)
		_, members := n.committed()
		require.Len(t, members, customers+1)
		s := n.host.shards[0]
		s.stateMu.Lock()
		defer s.stateMu.Unlock()
		require.InDelta(t, customers, s.decisions.evaluations, customers/100)
	})
}

// After a checkpoint with a backlog too long to list, the next owner scores only that backlog.
func TestNextOwnerScoresOnlyTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const customers, changed = 6000, maxUnscoredIDs + 100
		first := &echoScorer{}
		n := newTestNode(t, first)
		n.cfg.Shards = 1
		n.start()
		n.importCustomers(customers, func() {})
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		first.mu.Lock()
		first.full = true
		first.mu.Unlock()
		var events []*footfallv1.Event
		for i := range changed {
			events = append(events, purchase(fmt.Sprint("c", i), "live", day1, "1.00"))
		}
		n.publish(events...)
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		n.stop()

		next := newSlowScorer(0)
		n.scorer = next
		n.start()
		defer n.stop()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		rows, scored, _ := next.counts()
		require.Equal(t, changed, rows)
		require.Equal(t, changed, scored)
		require.Equal(t, day1.UnixMilli(), n.askPerson("c7").Scores[0].Time)
	})
}

// Rules without scores do not wait for them. The others, and rules that name those, never see a new
// order with the old score, unless no score comes.
func TestRulesWithScoresWait(t *testing.T) {
	for _, end := range []string{"scores", "crash", "backlog", "timeout"} {
		t.Run(end, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, _ := newAudienceNode(t)
				scorer := heldScorer{make(chan *messages.ScoreRequest, 100)}
				answer := func(risk float32) {
					(<-scorer.requests).Reply(messages.ScoreReply{Models: []messages.ModelScores{{Model: "churn_risk", Version: "1", Values: []float32{risk}}}})
				}
				n.scorer = scorer
				n.audiences = rules(t, "repeat", "purchases >= 2", "risky", "purchases >= 2 && churn_risk > 0.5",
					"safe", `"repeat" in audiences && churn_risk < 0.5`, "other", `purchases >= 2 && !("safe" in audiences)`)
				n.start()
				defer n.closeStore()
				entries := func() (out []string) {
					<-time.After(4 * committer.Interval)
					all, _ := n.committed()
					for _, tr := range all {
						require.Equal(t, audiences.Entered, tr.GetChange())
						out = append(out, tr.GetAudience()+": "+tr.GetCause())
					}
					return out
				}
				n.publish(purchase("ann", "1", day1, "1.00"))
				answer(0.9)
				require.NoError(t, n.host.WaitIdle(t.Context(), true))
				n.publish(purchase("ann", "2", day1, "1.00"))
				require.Equal(t, []string{"repeat: event"}, entries())

				want := []string{"repeat: event", "safe: event"}
				switch end {
				case "crash":
					require.NoError(t, n.host.Checkpoint(t.Context()))
					<-scorer.requests
					n.crash()
					n.start()
					answer(0.1)
				case "backlog":
					held := <-scorer.requests
					for i := range 5 {
						n.publish(purchase(fmt.Sprint("new", i), "1", day1, "1.00"))
						answer(0.9)
						<-time.After(maxScoreWait / 2)
					}
					scorer.requests <- held
					answer(0.1)
				case "timeout":
					<-time.After(maxScoreWait)
					want = []string{"repeat: event", "risky: event", "other: event"}
				default:
					answer(0.1)
				}
				require.ElementsMatch(t, want, entries())
			})
		})
	}
}

// A request that was built before a model with expression features was loaded is built again.
func TestRequestsGetNewExpressionFeatures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scorer := &lastColumnScorer{}
		n := newTestNode(t, scorer)
		n.cfg.Features = scorer.features.Load
		n.start()
		defer n.stop()
		n.publish(purchase("ann", "1", day1, "12.00"))
		<-time.After(time.Second)
		require.Empty(t, n.askPerson("ann").Scores)

		features, err := expression.CompileFeatures([]messages.FeatureExpression{{Text: "orders.spend()"}})
		require.NoError(t, err)
		scorer.features.Store(features)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		require.Equal(t, float32(12), n.askPerson("ann").Scores[0].Value)
	})
}

// lastColumnScorer refuses requests until it has features. Then it returns the last feature of one row.
type lastColumnScorer struct {
	features atomic.Pointer[expression.Features]
}

func (s *lastColumnScorer) Score(r *messages.ScoreRequest) bool {
	if s.features.Load() == nil {
		return false
	}
	go r.Reply(messages.ScoreReply{Models: []messages.ModelScores{{Model: "own", Version: "1", Values: r.Features[len(r.Features)-1:]}}})
	return true
}
