package node

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior/cycle"
	"footfall/messages/footfallv1"
)

// TestHorizonsFollowTheShop loads a shop whose customers buy twice a year, for thousands of yen. The
// horizons, the audiences and their descriptions follow at once, and survive a restart. A setting
// overrides them.
func TestHorizonsFollowTheShop(t *testing.T) {
	c := testConfig(t.TempDir())
	c.Currency = "JPY"
	n := startNode(t, c)
	settle := func() *footfallv1.Shop {
		_, err := n.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{Scored: true})
		require.NoError(t, err)
		shop, err := n.GetShop(t.Context(), &footfallv1.GetShopRequest{})
		require.NoError(t, err)
		return shop
	}
	once := func() *footfallv1.Audience {
		a, err := footfallv1.NewAudienceServiceClient(n.conn).GetAudience(t.Context(), &footfallv1.GetAudienceRequest{Name: "one_time_buyer"})
		require.NoError(t, err)
		return a
	}
	require.Equal(t, "no_orders", settle().GetBasis())

	const lastDay = 800
	var events []*footfallv1.Event
	buy := func(id string, day int, amount string) {
		events = append(events, purchase(id, fmt.Sprint(id, "/", day), monday.AddDate(0, 0, day), amount))
	}
	for i := range 40 {
		for day := 4 * i; day < lastDay; day += 160 + i {
			buy(fmt.Sprint("c", i), day, "3980")
		}
	}
	buy("due", lastDay-200, "5000")
	buy("small", lastDay-200, "500")
	buy("not-due", lastDay-60, "5000")
	buy("new", lastDay, "5000")
	n.publish(t, events...)
	_, err := n.Tick(t.Context(), &footfallv1.TickRequest{Date: monday.AddDate(0, 0, lastDay).Format("2006-01-02")})
	require.NoError(t, err)
	shop := settle()
	require.Equal(t, []any{uint32(182), uint32(364), "gaps", "3900.00"}, []any{shop.GetCycleDays(), shop.GetHorizonDays(), shop.GetBasis(), shop.GetOrderValue()})
	require.Contains(t, shop.GetDescription(), "The purchase cycle is 6 months, and forecasts look 12 months ahead")
	a := once()
	require.EqualValues(t, 1, a.GetCustomers())
	require.Contains(t, a.GetDescription(), "(3,900 JPY), between 6 months and 3 years ago")
	entry := n.memberOf(t, "due", "one_time_buyer")[0]
	require.Equal(t, "rule", entry.GetCause(), "a new threshold must not look like a live entry")

	n.stop(t)
	n = startNode(t, c)
	require.Equal(t, shop.String(), settle().String())
	require.Equal(t, entry.String(), n.memberOf(t, "due", "one_time_buyer")[0].String(), "nobody left under the default horizons")
	_, err = footfallv1.NewAudienceServiceClient(n.conn).SaveAudience(t.Context(), &footfallv1.SaveAudienceRequest{
		Name: a.GetName(), Title: "Once", Description: a.GetDescription(), Where: a.GetWhere(),
	})
	require.NoError(t, err)

	n.stop(t)
	c.Forecasts = cycle.Settings{Cycle: 21}
	n = startNode(t, c)
	shop = settle()
	require.Equal(t, []any{uint32(21), uint32(84), "setting"}, []any{shop.GetCycleDays(), shop.GetHorizonDays(), shop.GetBasis()})
	require.Contains(t, once().GetDescription(), "between 3 weeks and 36 weeks ago", "the saved description still follows the shop")
	n.memberOf(t, "not-due", "one_time_buyer")
}
