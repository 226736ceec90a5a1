package node

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// basket returns an order of some days after monday, with a line for each product.
func basket(customer, id string, day int, products ...string) *footfallv1.Event {
	ev := purchase(customer, id, monday.AddDate(0, 0, day), "1")
	ev.GetPurchase().Lines = nil
	for _, product := range products {
		ev.GetPurchase().Lines = append(ev.GetPurchase().Lines, &footfallv1.Line{ProductId: product, Amount: "1"})
	}
	return ev
}

// TestRecommendations asks one node about all kinds of customers.
func TestRecommendations(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	recommend := func(t *testing.T, r *footfallv1.RecommendRequest) (list *footfallv1.Recommendations, ids []string) {
		list, err := n.Recommend(t.Context(), r)
		require.NoError(t, err)
		for _, p := range list.GetProducts() {
			require.NotEmpty(t, p.GetReason())
			ids = append(ids, p.GetProductId())
		}
		return list, ids
	}
	n.putProducts(t, &footfallv1.Product{ProductId: "tea", Name: "Green tea", Category: "Drinks"}, &footfallv1.Product{ProductId: "bag", ExcludeFromRecommendations: true})
	early, err := n.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{LikelyToBuy: "tea"})
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(early.GetWarnings()), "statistics are not computed yet")

	n.publish(t, basket("no-products", "1", 1, ""))
	n.waitIdle(t)
	list, ids := recommend(t, &footfallv1.RecommendRequest{CustomerId: "no-products"})
	require.Empty(t, ids)
	require.Contains(t, list.GetNotes()[1], "No order of the shop names a product")

	events := []*footfallv1.Event{basket("ann", "1", 0, "tea", "bag", "bread"), basket("ann", "2", 7, "tea", "bag"), view("visitor", "1", monday)}
	for i := range 30 {
		events = append(events, basket(fmt.Sprint("tea-", i), "1", 1, "bread", "bag", "tea", "honey"), basket(fmt.Sprint("beer-", i), "1", 1, "bread", "bag", "beer"))
	}
	for i := range behavior.SharedOrders + 1 {
		events = append(events, basket("till", fmt.Sprint(i), 2, "tea"))
	}
	for i := range 200 { // only the first page has salt
		events = append(events, basket("long", fmt.Sprint(i), i-200, map[bool]string{true: "salt", false: "bread"}[i < 20]))
	}
	n.publish(t, events...)
	n.waitIdle(t)
	list, ids = recommend(t, &footfallv1.RecommendRequest{CustomerId: "ann", New: true, Limit: 1})
	require.Equal(t, []string{"honey"}, ids)
	require.Equal(t, []string{"ease", "2017-01-09"}, []string{list.GetRankedBy(), list.GetStatsDate()})

	t.Run("popular products", func(t *testing.T) {
		for id, note := range map[string]string{"nobody": "no customer", "till": "shared", "visitor": "no orders", "no-products": "name no products"} {
			for _, areNew := range []bool{false, true} {
				list, ids := recommend(t, &footfallv1.RecommendRequest{CustomerId: id, New: areNew, Limit: 2})
				require.Equal(t, []string{"bread", "tea"}, ids, id)
				require.Equal(t, []any{id != "nobody", "popularity"}, []any{list.GetKnown(), list.GetRankedBy()}, id)
				require.Contains(t, list.GetNotes()[0], note)
			}
		}
	})

	t.Run("likely buyers", func(t *testing.T) {
		for _, target := range []string{"tea", "category:Drinks"} {
			var all []*footfallv1.ListedCustomer
			for r := (&footfallv1.ListCustomersRequest{LikelyToBuy: target, Limit: 25, Count: true}); ; {
				page, err := n.ListCustomers(t.Context(), r)
				require.NoError(t, err)
				require.Empty(t, page.GetWarnings())
				require.EqualValues(t, 63, page.GetTotal(), "all but the visitor and the till")
				all = append(all, page.GetCustomers()...)
				if r.Page = page.GetNextPage(); r.GetPage() == "" {
					break
				}
			}
			require.Len(t, all, 63)
			require.Equal(t, []string{"ann", "bought on 2 days, last today"}, []string{all[0].GetCustomerId(), all[0].GetReason()})
			for i := 1; i < len(all); i++ {
				require.LessOrEqual(t, all[i].GetOrder(), all[i-1].GetOrder())
			}
		}
		var body struct {
			Customers []struct {
				ID string `json:"customer_id"`
			}
			Error struct{ Field, Message string }
		}
		require.Equal(t, http.StatusOK, n.get(t, "/v1/customers?likely_to_buy=salt&where=purchases>100", &body))
		require.Len(t, body.Customers, 1)
		require.Equal(t, http.StatusBadRequest, n.get(t, "/v1/customers?likely_to_buy=category:drinks", &body))
		require.Contains(t, body.Error.Message, `did you mean "Drinks"?`)
		require.Equal(t, http.StatusBadRequest, n.get(t, "/v1/customers?likely_to_buy=tea&order=spend", &body))
		require.Equal(t, "order", body.Error.Field)
	})

	t.Run("pages", func(t *testing.T) {
		_, ids := recommend(t, &footfallv1.RecommendRequest{CustomerId: "long", Limit: 2})
		require.Equal(t, []string{"bread", "salt"}, ids)
		var f struct{ Stopped []struct{ ID string } }
		require.Equal(t, http.StatusOK, n.get(t, "/v1/customers/long/favourites", &f))
		require.Equal(t, []struct{ ID string }{{"salt"}}, f.Stopped)
		require.Equal(t, http.StatusBadRequest, n.get(t, "/v1/customers/long/recommendations?limit=101", nil))
	})

	t.Run("latest order, refund, merge and erase", func(t *testing.T) {
		// bought leaves out bread, whose place depends on its popularity.
		bought := func(id, waitFor string) (ids []string) {
			list, _ := recommend(t, &footfallv1.RecommendRequest{CustomerId: id, WaitFor: waitFor})
			for _, p := range list.GetProducts() {
				if p.GetSource() == "bought" && p.GetProductId() != "bread" {
					ids = append(ids, p.GetProductId())
				}
			}
			return ids
		}
		n.publish(t, basket("ann", "3", 7, "honey"))
		require.Equal(t, []string{"tea", "honey"}, bought("ann", "3"))
		_, ids := recommend(t, &footfallv1.RecommendRequest{CustomerId: "ann", New: true})
		require.NotContains(t, ids, "honey")

		refund := view("ann", "r", monday.AddDate(0, 0, 7))
		refund.Kind = &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: "3", Amount: "1"}}
		n.publish(t, refund)
		require.Equal(t, []string{"tea"}, bought("ann", "r"))

		identify := view("guest:1", "i", monday.AddDate(0, 0, 7))
		identify.Kind = &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: "ann"}}
		n.publish(t, basket("guest:1", "g", 6, "beer"), identify)
		n.waitIdle(t)
		require.Equal(t, []string{"tea", "beer"}, bought("guest:1", "g"))
		f, err := n.GetFavourites(t.Context(), &footfallv1.GetFavouritesRequest{CustomerId: "guest:1"})
		require.NoError(t, err)
		require.Equal(t, []any{"ann", uint32(3), "Drinks"}, []any{f.GetCustomerId(), f.GetShoppingDays(), f.GetCategories()[0].GetId()})

		_, err = n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: "ann"})
		require.NoError(t, err)
		for _, id := range []string{"ann", "guest:1"} {
			list, _ := recommend(t, &footfallv1.RecommendRequest{CustomerId: id})
			require.Equal(t, []any{id, false, "popularity"}, []any{list.GetCustomerId(), list.GetKnown(), list.GetRankedBy()})
			_, err = n.GetFavourites(t.Context(), &footfallv1.GetFavouritesRequest{CustomerId: id})
			require.Equal(t, codes.NotFound, status.Code(err))
		}
	})
}
