package actors

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
)

// versionScorer scores with the versions that a test has loaded, and counts the rows.
type versionScorer struct {
	mu     sync.Mutex
	models []messages.ModelScores
	rows   int
	// limit, unless it is 0, is the number of rows from which the scorer's queue is full.
	limit int
}

func (v *versionScorer) Score(r *messages.ScoreRequest) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.limit > 0 && v.rows >= v.limit {
		return false
	}
	v.rows += r.Rows
	models := slices.Clone(v.models)
	for i := range models {
		m := &models[i]
		if m.Values = make([]float32, r.Rows); m.Share > 0 {
			m.Rows = []uint32{}
			for row, customer := range r.Customers {
				if messages.InShare(customer, messages.ModelHash(m.Model), m.Share) {
					m.Rows = append(m.Rows, uint32(row))
				}
			}
		}
	}
	time.AfterFunc(time.Millisecond, func() { r.Reply(messages.ScoreReply{Models: models, Whole: true}) })
	return true
}

// load replaces the versions and the limit, and returns the rows since the previous call.
func (v *versionScorer) load(limit int, models ...messages.ModelScores) (rows int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	rows = v.rows
	v.models, v.limit, v.rows = models, limit, 0
	return rows
}

// Without any event, every customer gets the scores of the versions that start to serve, also in the
// store and despite a crash. Customers who have them already are not scored again.
func TestCustomersAreScoredWhenModelsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		customers := local.Size(200, 3000)
		scorer := &versionScorer{}
		n, _ := newAudienceNode(t)
		n.scorer, n.cfg.Shards, n.cfg.MemoryBudget = scorer, 1, 1
		n.audiences = rules(t, "safe", "churn_risk < 0.5")
		n.start()
		defer n.closeStore()
		n.importCustomers(customers, func() {})
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		if local.Heavy() {
			require.Less(t, n.host.Status()[0].Resident, uint64(customers), "some customers are passivated")
		}

		serve := func(models ...messages.ModelScores) {
			scorer.load(0, models...)
			n.host.SetServing(models)
		}
		versions := func() map[string]int {
			require.NoError(t, n.host.WaitIdle(t.Context(), true))
			count := map[string]int{}
			for i := range customers {
				for _, s := range n.askPerson(fmt.Sprint("c", i)).Scores {
					count[s.Model+" "+s.Version]++
				}
			}
			return count
		}
		first, second := messages.ModelScores{Model: "churn_risk", Version: "1"}, messages.ModelScores{Model: "churn_risk", Version: "2"}
		serve(first)
		require.Equal(t, map[string]int{"churn_risk 1": customers}, versions(), "the first model")
		entries, _ := n.committed()
		require.Len(t, entries, customers, "audiences follow the scores")

		had := 0
		for _, share := range []float64{.1, .5, .2} {
			canary := second
			canary.Share = share
			serve(first, canary)
			has := versions()["churn_risk 2"]
			require.InDelta(t, share, float64(has)/float64(customers), .08)
			require.Equal(t, max(has-had, had-has), scorer.load(0), "only the customers who change sides are scored")
			had = has
		}
		serve(second)
		require.Equal(t, map[string]int{"churn_risk 2": customers}, versions(), "a promotion")

		// Another node knows a second model before the device that scores has loaded it.
		other := messages.ModelScores{Model: "redemption", Version: "1"}
		n.host.SetServing([]messages.ModelScores{second, other})
		<-time.After(minSweepInterval / 2)
		scorer.load(0, second, other)
		require.Equal(t, map[string]int{"churn_risk 2": customers, "redemption 1": customers}, versions(), "a second model")

		<-time.After(minSweepInterval)
		scorer.load(1, first, other)
		n.host.SetServing([]messages.ModelScores{first, other})
		<-time.After(time.Second)
		require.NoError(t, n.host.Checkpoint(t.Context()))
		n.crash()
		if rows := scorer.load(0, first, other); local.Heavy() {
			require.Less(t, rows, customers, "the crash interrupts the sweep")
		}
		n.start()
		require.Equal(t, map[string]int{"churn_risk 1": customers, "redemption 1": customers}, versions(), "a rollback")

		n.stop()
		n.start()
		serve(first, other)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		require.Zero(t, scorer.load(0), "a restart scores nobody")
		n.verify()
	})
}
