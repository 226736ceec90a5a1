package actors

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/resync"
	"footfall/actors/telemetry"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// newChurnNode returns a node whose audience "safe" has exactly the customers who have a score of
// the scorer's churn model. The fit alone gives nobody such a chance.
func newChurnNode(t *testing.T) (*testNode, *versionScorer, messages.ModelScores) {
	t.Helper()
	n, _ := newAudienceNode(t)
	scorer := &versionScorer{}
	n.scorer, n.cfg.Shards, n.audiences = scorer, 1, rules(t, "safe", "return_probability > 0.9999")
	n.cfg.Meaning = func(string, string) telemetry.Meaning { return telemetry.Meaning{Label: "churn_28d"} }
	return n, scorer, messages.ModelScores{Model: "churn_risk", Version: "1"}
}

// stall makes the scorer refuse all rows until the next load.
func (v *versionScorer) stall() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.rows, v.limit = 1, 1
}

// The fit that follows an import arrives before its scores. These still cause no live entries.
func TestFitBeforeScoresOfImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, scorer, churn := newChurnNode(t)
		scorer.stall()
		n.start()
		defer n.closeStore()
		n.importCustomers(20, func() {})
		<-time.After(10 * time.Second)
		n.host.SetShop(typicalShop(2))
		<-time.After(10 * time.Second)
		scorer.load(0, churn)
		acting, all := n.acting()
		require.Empty(t, acting)
		require.Equal(t, 20, all)
	})
}

// A slow fit delays the evaluation after a large import, which would otherwise happen twice.
func TestImportWaitsForFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, scorer, churn := newChurnNode(t)
		scorer.load(0, churn)
		n.start()
		defer n.closeStore()
		end := n.host.BeginFit()
		n.importCustomers(20, func() {})
		<-time.After(time.Minute)
		require.Empty(t, n.storedTransitions())
		n.host.SetShop(typicalShop(2))
		end()
		_, all := n.acting()
		require.Equal(t, 20, all)
	})
}

// requireResyncKeepsMember restarts a node with a resynchronisation, and calls late a while after.
// The only customer must not leave meanwhile.
func (n *testNode) requireResyncKeepsMember(late func()) {
	n.t.Helper()
	require.NoError(n.t, resync.Mark(n.t.Context(), n.durable, 1, time.Time{}))
	n.start()
	<-time.After(10 * time.Second)
	late()
	require.Len(n.t, n.memberships(1), 1)
	for _, tr := range n.storedTransitions() {
		require.NotEqual(n.t, "left", tr.GetChange())
	}
}

func TestResyncWaitsForThresholds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		fitted := n.shop
		fitted.OrderValue, n.cfg.Shards, n.audiences = 5, 1, rules(t, "large", "spend >= shop_order_value")
		n.start()
		defer n.closeStore()
		n.publish(purchase("c0", "1", day1, "10.00"))
		require.Len(t, n.memberships(1), 1)
		n.stop()
		n.shop = nil
		n.requireResyncKeepsMember(func() { n.host.SetShop(fitted) })
	})
}

// A store that was rebuilt has no scores, so it does not show that a model gives return_probability.
func TestResyncWaitsForChurnScores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, scorer, churn := newChurnNode(t)
		scorer.load(0, churn)
		n.start()
		defer n.closeStore()
		n.publish(purchase("c0", "1", day1, "10.00"))
		require.Len(t, n.memberships(1), 1)
		history := n.storedTransitions()
		n.closeStore()

		empty, _ := newAudienceNode(t)
		n.durable = empty.durable
		n.resync.History = func(_ context.Context, _ int, _ uint64, each func(*footfallv1.Transition) error) error {
			return each(history[0])
		}
		scorer.stall()
		n.requireResyncKeepsMember(func() { scorer.load(0, churn) })
	})
}
