package actors

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// restated returns an imported order of a number of hours before an export.
func restated(customer string, exported time.Time, hoursAgo int, amount string) *footfallv1.Event {
	ev := purchase(customer, fmt.Sprint(hoursAgo), exported.Add(-time.Duration(hoursAgo)*time.Hour), amount)
	ev.Import = &footfallv1.Import{Id: "orders.csv", AsOf: timestamppb.New(exported)}
	return ev
}

// acting returns the transitions whose cause is not the import.
func (n *testNode) acting() (out []string, all int) {
	n.t.Helper()
	require.NoError(n.t, n.host.WaitIdle(n.t.Context(), true))
	committed, _ := n.committed()
	for _, tr := range committed {
		if tr.GetCause() != "import" {
			out = append(out, fmt.Sprint(tr.GetCustomerId(), " ", tr.GetChange(), " ", tr.GetAudience(), ": ", tr.GetCause()))
		}
	}
	return out, len(committed)
}

// Only the recent orders of an import act, however large it is, and also if the node crashes between
// folding and evaluating it.
func TestOnlyRecentOrdersAct(t *testing.T) {
	for _, tc := range []struct {
		name              string
		others            int
		crash, checkpoint bool
		passivate, scored bool
	}{
		{name: "small", others: 10, scored: true},
		{name: "crash before a checkpoint", others: 10, crash: true},
		{name: "crash after a checkpoint", others: 200, crash: true, checkpoint: true, passivate: true},
		{name: "passivated before scoring", others: 3000, passivate: true, scored: true},
		{name: "more than are tracked", others: 4500, crash: true, checkpoint: true, scored: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, _ := newAudienceNode(t)
				clock := &jumpingClock{}
				clock.ahead.Store(int64(time.Until(time.Date(2026, 3, 1, 17, 0, 0, 0, time.UTC))))
				n.cfg.Now, n.cfg.Clock, n.cfg.Shards = clock.now, footfallv1.ClockMode_CLOCK_MODE_WALL, 1
				if tc.passivate {
					n.cfg.MemoryBudget = 1
				}
				scorer := &echoScorer{full: true} // until all customers have been compared
				lapsed := "purchases > 0 && since(purchase) > days(90)"
				if tc.scored {
					n.scorer, lapsed = scorer, "purchases > 0 && churn_risk > 20" // the score is recency_days
				}
				n.audiences = rules(t, "new", "purchases == 1 && since(purchase) < days(7)", "lapsed", lapsed, "big", "spend > 500")
				n.start()
				defer n.closeStore()

				now := clock.now()
				var events []*footfallv1.Event
				for i := range tc.others {
					events = append(events, restated(fmt.Sprint("c", i), now, 9000, "10.00"))
				}
				for i := range 400 { // enough for pages
					events = append(events, restated("ann", now, 9000-10*i, "2.00"), restated("bob", now, 9000-10*i, "1.00"))
				}
				n.publish(identify("bob", "1", "al", now, true))
				<-time.After(2 * time.Second) // for the relays
				n.publish(append(events, restated("ann", now, 20, "200.00"), restated("bob", now, 20, "200.00"), restated("eve", now, 20, "5.00"))...)
				require.NoError(t, n.host.WaitIdle(t.Context(), false))
				n.publish(purchase("c9", "live", now, "1.00"), purchase(fmt.Sprint("c", tc.others-2), "live", now, "1.00"))
				if tc.checkpoint {
					<-time.After(2 * time.Second)
				}
				if tc.crash {
					n.crash()
					n.start()
				}
				<-time.After(10 * time.Second)
				scorer.mu.Lock()
				scorer.full = false
				scorer.mu.Unlock()
				got, all := n.acting()
				require.ElementsMatch(t, []string{"al entered big: event", "eve entered new: event"}, got)
				require.Equal(t, tc.others+1, all, "nobody passes through an audience")
			})
		})
	}
}

// Under a driven clock, an order is recent by the log's time, unless the export is much newer.
func TestRecentOrdersUnderDrivenClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.audiences = rules(t, "buyer", "purchases >= 1")
		n.start()
		defer n.closeStore()
		n.publish(restated("ann", day1, 1, "5.00")) // no day has ended yet
		_, err := n.host.Tick(t.Context(), "2017-01-01")
		require.NoError(t, err)
		n.publish(restated("bob", day1, 1, "5.00"), restated("cat", day1, 72, "5.00"), restated("dan", day1.AddDate(0, 0, 10), 240, "5.00"))
		got, all := n.acting()
		require.Equal(t, []string{"bob entered buyer: event"}, got)
		require.Equal(t, 4, all)
	})
}
