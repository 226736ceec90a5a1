package clustertest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// TestLists asks each of three nodes for the customers and the sales of the whole cluster, and
// compares them with the answers for single customers.
func TestLists(t *testing.T) {
	local.SkipUnlessHeavy(t)
	_, nodes, balanced := threeNodes(t)
	awaitBalance(t, nodes...)
	var events []*footfallv1.Event
	for i := range 3 * customers {
		id := fmt.Sprint("b-", i)
		events = append(events, &footfallv1.Event{
			EventId: id, CustomerId: customer(i), Time: timestamppb.New(monday.Add(time.Duration(i) * time.Minute)),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{BasketId: id, Lines: []*footfallv1.Line{{ProductId: "p", Department: "d", Quantity: 1, Amount: fmt.Sprint(i)}}}},
		})
	}
	events = append(events, &footfallv1.Event{
		EventId: "refund", CustomerId: customer(5), Time: timestamppb.New(monday.Add(5 * time.Hour)),
		Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: "b-5", Amount: "3"}},
	})
	_, err := balanced.Publish(t.Context(), &footfallv1.EventBatch{Events: events})
	require.NoError(t, err)
	_, err = balanced.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
	require.NoError(t, err)
	var want []string
	for i := range customers {
		c, err := balanced.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(i)})
		require.NoError(t, err)
		if c.GetFeatures()["recency_days"] < 84 && c.GetLifetime().GetSpend() > "200" && len(c.GetLifetime().GetSpend()) == len("200.00") {
			want = append(want, c.GetCustomerId())
		}
	}
	slices.Sort(want)
	require.NotEmpty(t, want)
	for _, m := range nodes {
		for _, order := range []string{"", "spend", "spend asc"} {
			var got []string
			var spend []float64
			r := &footfallv1.ListCustomersRequest{Where: "recency_days < 84 && spend >= 200", Order: order, Limit: 7, Count: true}
			for {
				list, err := m.ListCustomers(t.Context(), r)
				require.NoError(t, err)
				require.Empty(t, list.GetMissing())
				require.EqualValues(t, len(want), list.GetTotal())
				for _, c := range list.GetCustomers() {
					got, spend = append(got, c.GetCustomerId()), append(spend, c.GetOrder())
					require.EqualValues(t, 3, c.GetPurchases())
				}
				if r.Page = list.GetNextPage(); r.GetPage() == "" {
					break
				}
			}
			if order == "spend" {
				slices.Reverse(spend)
			}
			require.True(t, slices.IsSorted(spend), "%q: %v", order, spend)
			var file strings.Builder
			_, err := m.Export(t.Context(), &footfallv1.ExportCustomersRequest{List: &footfallv1.ListCustomersRequest{Where: r.GetWhere(), Order: order, Columns: []string{"customer_id"}}}, &file)
			require.NoError(t, err)
			if order == "" {
				slices.Sort(got)
			}
			require.Equal(t, "customer_id\n"+strings.Join(got, "\n")+"\n", file.String(), "the file has the pages")
			slices.Sort(got)
			require.Equal(t, want, got, order)
		}
		sales, err := m.GetSales(t.Context(), &footfallv1.GetSalesRequest{Days: 7})
		require.NoError(t, err)
		require.Empty(t, sales.GetMissing())
		require.Len(t, sales.GetDays(), 7)
		today := sales.GetDays()[6]
		require.Equal(t, "2017-01-02", today.GetDate())
		require.EqualValues(t, 3*customers, today.GetOrders())
		require.Equal(t, "16107.00", today.GetRevenue(), "without the refund")
		require.EqualValues(t, customers, today.GetCustomers())
	}
	_, err = nodes[0].ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: "spent > 3"})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.ErrorContains(t, err, "where: line 1, column 1")
	t.Run("comparison", func(t *testing.T) { checkComparison(t, nodes) })
	t.Run("unknown names", func(t *testing.T) { checkUnknownNames(t, nodes) })
}

// checkComparison compares the customers of one store with the others, on every node.
func checkComparison(t *testing.T, nodes []*member) {
	var events []*footfallv1.Event
	for i := range 20 {
		events = append(events, &footfallv1.Event{
			EventId: "1", CustomerId: fmt.Sprint("pier-", i), Time: timestamppb.New(monday),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{StoreId: "Pier", Lines: []*footfallv1.Line{{Department: "d", Amount: fmt.Sprint(i + 1)}}}},
		})
	}
	_, err := nodes[0].Publish(t.Context(), &footfallv1.EventBatch{Events: events})
	require.NoError(t, err)
	_, err = nodes[0].SaveAudience(t.Context(), &footfallv1.SaveAudienceRequest{Name: "pier", Where: `orders.store("Pier").count() > 0`})
	require.NoError(t, err)
	for _, m := range nodes {
		var c *footfallv1.AudienceComparison
		require.Eventually(t, func() bool {
			c, err = m.CompareAudience(t.Context(), &footfallv1.CompareAudienceRequest{Name: "pier"})
			return err == nil && c.GetMembers() == 20 && c.GetOthers() == customers
		}, time.Minute, 10*time.Millisecond)
		require.InDelta(t, 10.5, c.GetMeasures()[0].GetMembers(), 1e-9)
		require.InDelta(t, 16107.0/customers, c.GetMeasures()[0].GetOthers(), 1e-9)
		require.Len(t, c.GetTraits(), 1, "everybody has bought from the department")
		trait := c.GetTraits()[0]
		require.Equal(t, []any{"store", "Pier", 1.0, 0.0}, []any{trait.GetKind(), trait.GetValue(), trait.GetMembers(), trait.GetOthers()})
	}
}

// checkUnknownNames checks that every node knows the names that only one customer has, and suggests
// them for misspelt ones.
func checkUnknownNames(t *testing.T, nodes []*member) {
	_, err := nodes[0].Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{{
		EventId: "1", CustomerId: "guest:1", Time: timestamppb.New(monday),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{StoreId: "Harbour", Lines: []*footfallv1.Line{{Department: "PRODUCE", Amount: "1"}}}},
	}}})
	require.NoError(t, err)
	_, err = nodes[0].WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
	require.NoError(t, err)
	for _, m := range nodes {
		list, err := m.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: `orders.store("Harbour").department("Produce").count() > 0`})
		require.NoError(t, err)
		require.Equal(t, []string{`no order has the department "Produce"; did you mean "PRODUCE"?`}, list.GetWarnings())
	}
}
