package clustertest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// TestHorizonsOfCluster loads a shop whose customers buy once a month. Once any node has waited for
// scores, all nodes have the same horizons, and audiences have followed them.
func TestHorizonsOfCluster(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c, nodes, balanced := threeNodes(t)
	awaitBalance(t, nodes...)
	c.scorer(t, "scorer", modelDir(t), ".25", nodes[0]).start(t) // without one, a wait for scores never ends
	const buyers = 300
	var events []*footfallv1.Event
	for i := range buyers {
		for day := 0; day <= 210; day += 30 {
			id := fmt.Sprint(i, "/", day)
			events = append(events, &footfallv1.Event{
				EventId: id, CustomerId: fmt.Sprint("buyer-", i), Time: timestamppb.New(monday.AddDate(0, 0, day)),
				Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{BasketId: id, Lines: []*footfallv1.Line{{ProductId: "p", Amount: "20"}}}},
			})
		}
	}
	audiences := footfallv1.NewAudienceServiceClient(nodes[0].Conn)
	_, err := audiences.SaveAudience(t.Context(), &footfallv1.SaveAudienceRequest{Name: "on_time", Where: "gap_before_last < horizon_days"})
	require.NoError(t, err)
	_, err = balanced.Publish(t.Context(), &footfallv1.EventBatch{Events: events})
	require.NoError(t, err)
	_, err = nodes[1].WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{Scored: true})
	require.NoError(t, err)
	for _, m := range nodes {
		shop, err := m.GetShop(t.Context(), &footfallv1.GetShopRequest{})
		require.NoError(t, err)
		require.Equal(t, []uint32{28, 56}, []uint32{shop.GetCycleDays(), shop.GetHorizonDays()})
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) { // the other nodes read saved audiences every second
		a, err := audiences.GetAudience(t.Context(), &footfallv1.GetAudienceRequest{Name: "on_time"})
		require.NoError(c, err)
		require.EqualValues(c, buyers, a.GetCustomers())
	}, 20*time.Second, 50*time.Millisecond)
}
