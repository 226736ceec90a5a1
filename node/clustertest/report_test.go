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

// TestReport asks each of two nodes for a report about all customers, and for the customers of its
// rows.
func TestReport(t *testing.T) {
	c := newCluster(t)
	settings := map[string]string{"warehouse.url": "file:" + t.TempDir(), "warehouse.interval": "1ms"}
	first := c.memberWith(t, local.NodeOptions{Name: "n1", Settings: settings}).run(t)
	nodes := []*member{first, c.memberWith(t, local.NodeOptions{Name: "n2", Settings: settings}, first).run(t)}
	awaitBalance(t, nodes...)
	var events []*footfallv1.Event
	for i := range 2 * customers {
		id := fmt.Sprint("b-", i)
		events = append(events, &footfallv1.Event{
			EventId: id, CustomerId: customer(i), Time: timestamppb.New(monday.Add(time.Duration(i/customers) * 24 * time.Hour)),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{ProductId: "p", Department: "d", Quantity: 1, Amount: "2.50"}}}},
		})
	}
	_, err := first.Publish(t.Context(), &footfallv1.EventBatch{Events: events})
	require.NoError(t, err)
	for _, m := range nodes {
		require.EventuallyWithT(t, func(ct *assert.CollectT) {
			r, err := m.GetReport(t.Context(), &footfallv1.GetReportRequest{Name: "rfm"}) // until Monday
			if !assert.NoError(ct, err) || !assert.Empty(ct, r.GetMissing()) {
				return
			}
			found := 0
			for _, row := range r.GetRows() {
				n := int(row.GetFields()["customers"].GetNumberValue())
				if found += n; n == 0 {
					continue
				}
				assert.Equal(ct, fmt.Sprintf("%.2f", 2.5*float64(n)), row.GetFields()["spend"].GetStringValue())
				list, err := m.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: row.GetFields()["where"].GetStringValue(), Count: true})
				assert.NoError(ct, err)
				assert.EqualValues(ct, n, list.GetTotal())
			}
			assert.Equal(ct, customers, found)
		}, time.Minute, 200*time.Millisecond)
	}
}

// TestReportAfterFlush calls FlushWarehouse on one node and asks the other for a report, twice
// within a minute. Guests' orders count for their customers, who may be on the other node.
func TestReportAfterFlush(t *testing.T) {
	c := newCluster(t)
	settings := map[string]string{"warehouse.url": "file:" + t.TempDir(), "checkpoint.interval": "1h"}
	first := c.memberWith(t, local.NodeOptions{Name: "n1", Settings: settings}).run(t)
	second := c.memberWith(t, local.NodeOptions{Name: "n2", Settings: settings}, first).run(t)
	awaitBalance(t, first, second)
	const people = 40
	for round := range 2 {
		var events []*footfallv1.Event
		for i := range people {
			id, at := fmt.Sprint(round, "-", i), timestamppb.New(monday)
			events = append(events,
				&footfallv1.Event{EventId: id, CustomerId: "guest:" + id, Time: at, Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: "1"}}}}},
				&footfallv1.Event{EventId: id, CustomerId: "guest:" + id, Time: at, Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: fmt.Sprint("c", i)}}})
		}
		_, err := first.Publish(t.Context(), &footfallv1.EventBatch{Events: events})
		require.NoError(t, err)
		_, err = first.FlushWarehouse(t.Context(), &footfallv1.FlushWarehouseRequest{})
		require.NoError(t, err)
		r, err := second.GetReport(t.Context(), &footfallv1.GetReportRequest{Name: "cohorts", Parameters: map[string]string{"date": monday.Format(time.DateOnly)}})
		require.NoError(t, err)
		require.False(t, r.GetStale())
		require.Len(t, r.GetRows(), 1)
		require.EqualValues(t, people, r.GetRows()[0].GetFields()["customers"].GetNumberValue())
		require.Equal(t, fmt.Sprint(people*(round+1), ".00"), r.GetRows()[0].GetFields()["spend"].GetStringValue())
	}
}
