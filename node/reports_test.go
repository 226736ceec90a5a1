package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// TestReportOfNode publishes orders of customers, some of them first as guests. The report is made
// from the warehouse that the node writes, and its rows lead to customers.
func TestReportOfNode(t *testing.T) {
	c := testConfig(t.TempDir())
	c.WarehouseInterval = time.Millisecond
	n := startNode(t, c)
	sell := func(customer, id string, at time.Time, department string) {
		n.publish(t, &footfallv1.Event{EventId: id, CustomerId: customer, Time: timestamppb.New(at), Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			Lines: []*footfallv1.Line{{ProductId: "p-" + department, Department: department, Amount: "10.00"}},
		}}})
	}
	later := monday.AddDate(0, 0, 50)
	for i := range 8 {
		customer := fmt.Sprint("customer-", i)
		first := customer
		if i%2 == 0 {
			first = guestOf(customer, i%4 == 0)
		}
		sell(first, fmt.Sprint("a-", i), monday, "DAIRY")
		if first != customer {
			require.Equal(t, "applied", n.applied(t, login(first, "i", customer, monday.Add(time.Hour), false)))
		}
		if i < 5 {
			sell(customer, fmt.Sprint("b-", i), later, "DAIRY")
		}
		sell(customer, fmt.Sprint("c-", i), later, "BAKERY")
	}
	n.publish(t, &footfallv1.Event{EventId: "r", CustomerId: "customer-0", Time: timestamppb.New(later.Add(time.Hour)), Kind: &footfallv1.Event_Refund{
		Refund: &footfallv1.Refund{BasketId: "a-0", Amount: "4.00"}, // of an order as a guest
	}})
	sell("customer-0", "today", later.AddDate(0, 0, 1), "DAIRY") // reports end with the day before
	var report *footfallv1.Report
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		var err error
		report, err = n.GetReport(t.Context(), &footfallv1.GetReportRequest{Name: "trends"})
		if assert.NoError(ct, err) && assert.NotEmpty(ct, report.GetRows()) {
			assert.Equal(ct, "130.00", report.GetRows()[0].GetFields()["spend"].GetStringValue())
			assert.Equal(ct, "54.00", report.GetRows()[0].GetFields()["spend_change"].GetStringValue())
		}
	}, 30*time.Second, 100*time.Millisecond, "%v", report)
	products, err := n.GetReport(t.Context(), &footfallv1.GetReportRequest{Name: "trends", Parameters: map[string]string{"by": "product"}})
	require.NoError(t, err)
	// All have begun to buy bread, and three no longer buy milk.
	for row, want := range map[*structpb.Struct]int{report.GetRows()[1]: 8, report.GetRows()[2]: 3, products.GetRows()[1]: 8, products.GetRows()[2]: 3} {
		fields := row.GetFields()
		require.EqualValues(t, want, fields["causes"].GetNumberValue(), "%v", fields)
		list, err := n.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: fields["where"].GetStringValue()})
		require.NoError(t, err)
		require.Len(t, list.GetCustomers(), want)
	}
}
