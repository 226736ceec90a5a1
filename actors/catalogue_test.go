package actors

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/behavior/catalogue"
	"footfall/messages/footfallv1"
)

// Audiences and lists follow the catalogue, also for passivated customers and after a restart.
// Audiences wait until it is loaded.
func TestRulesFollowTheCatalogue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const customers, where = 2000, `orders.brand("Acme").count() > 0`
		acme := func(id string) *catalogue.Catalogue {
			return catalogue.New([]catalogue.Product{{ID: id, Brand: "Acme"}})
		}
		n, _ := newAudienceNode(t)
		n.cfg.MemoryBudget, n.catalogue = 1, acme("p0")
		n.audiences = rules(t, "acme", where, "fan", `"acme" in audiences`, "all", "purchases > 0")
		n.start()
		defer n.closeStore()
		var events []*footfallv1.Event
		for i := range customers {
			events = append(events, basket(fmt.Sprint("c", i), "1", day1, &footfallv1.Line{ProductId: fmt.Sprint("p", i%100), Amount: "1"}))
		}
		n.publish(events...)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		seen := map[string]bool{}
		newTransitions := func() map[string]int {
			<-time.After(10 * time.Second)
			all, _ := n.committed()
			counts := map[string]int{}
			for _, tr := range all {
				if !seen[tr.GetId()] {
					seen[tr.GetId()] = true
					counts[tr.GetChange()+" "+tr.GetAudience()+": "+tr.GetCause()]++
				}
			}
			return counts
		}
		require.Equal(t, map[string]int{"entered all: event": customers, "entered acme: event": 20, "entered fan: event": 20}, newTransitions())
		require.Less(t, n.host.ShardStatus(0).Resident, n.host.ShardStatus(0).Customers)

		for i := range 20 {
			n.host.SetCatalogue(acme(fmt.Sprint("p", i+1)))
			<-time.After(time.Second)
		}
		_, evaluating, err := n.host.AudienceSizes(0)
		require.NoError(t, err)
		require.True(t, evaluating)
		rule, err := expression.Condition(where+` && orders.product("p20").count() > 0`, nil)
		require.NoError(t, err)
		var listed uint64
		for shard := range n.cfg.Shards {
			page, err := n.host.Select(t.Context(), shard, &listing.Request{Where: rule, Limit: 1, Count: true})
			require.NoError(t, err)
			listed += page.Total
		}
		require.EqualValues(t, 20, listed, "lists do not wait")
		moved := map[string]int{"left acme: rule": 20, "left fan: rule": 20, "entered acme: rule": 20, "entered fan: rule": 20}
		require.Equal(t, moved, newTransitions())

		n.stop()
		n.catalogue = acme("p30")
		n.start()
		require.Equal(t, moved, newTransitions())
		a, err := n.host.AskWithOrders(t.Context(), "c30")
		require.NoError(t, err)
		require.Len(t, a.Audiences, 3)
		require.Len(t, n.host.AudiencesAt(a, a.AsOf), 3)
	})
}

// A caller that waits for scores, such as a report, does not publish a half-loaded catalogue.
func TestWaitingKeepsTheCatalogue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.catalogue = catalogue.New([]catalogue.Product{{ID: "p", Brand: "Acme"}})
		n.audiences = rules(t, "acme", `orders.brand("Acme").count() > 0`)
		n.start()
		defer n.closeStore()
		n.publish(basket("anna", "1", day1, &footfallv1.Line{ProductId: "p", Amount: "1"}))
		audiencesOfAnna := func() []string {
			require.NoError(t, n.host.WaitIdle(t.Context(), true))
			_, members := n.committed()
			return members["anna"]
		}
		require.NotEmpty(t, audiencesOfAnna())
		n.host.SetCatalogue(catalogue.New(nil))
		require.NotEmpty(t, audiencesOfAnna())
		n.host.FlushCatalogue()
		require.Empty(t, audiencesOfAnna())
	})
}

// Shards are maintained while a catalogue is being published.
func TestCatalogueDoesNotDelayMaintenance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.audiences = rules(t, "acme", `orders.brand("Acme").count() > 0`)
		n.start()
		defer n.closeStore()
		release := make(chan struct{})
		defer close(release)
		n.host.audiences.Publish = func(*audiences.Set) { <-release }
		n.host.SetCatalogue(catalogue.New([]catalogue.Product{{ID: "p", Brand: "Acme"}}))
		<-time.After(10 * time.Second)
		require.Same(t, n.host.Catalogue(), n.host.audiences.Set().Catalogue())
		n.host.promptDecisions.Store(1)
		<-time.After(2 * maintainInterval)
		require.Zero(t, n.host.promptDecisions.Load(), "maintenance resets the count")
	})
}
