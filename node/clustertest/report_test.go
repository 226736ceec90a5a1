package clustertest_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestReportsOfGrowingCluster asks for reports while a second and a third node take over shards.
// Every complete answer has the tables of the single node.
func TestReportsOfGrowingCluster(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t)
	settings := map[string]string{"warehouse.url": "file:" + t.TempDir()}
	first := c.memberWith(t, local.NodeOptions{Name: "n1", Settings: settings}).run(t)
	awaitBalance(t, first)
	_, err := first.Publish(t.Context(), &footfallv1.EventBatch{Events: reportstest.RandomEvents(1, 100, monday)})
	require.NoError(t, err)
	_, err = first.FlushWarehouse(t.Context(), &footfallv1.FlushWarehouseRequest{})
	require.NoError(t, err)

	requests := []*footfallv1.GetReportRequest{
		{Name: "rfm"},
		{Name: "sales", Parameters: map[string]string{"by": "month,product", "rows": "3", "where": "purchases > 2"}},
		{Name: "flow"},
		{Name: "cohorts"},
		{Name: "trends"},
		{Name: "buyers"},
		{Name: "together"},
		{Name: "first-orders"},
		{Name: "instead", Parameters: map[string]string{"store": "s1"}},
	}[:local.Size(2, 9)]
	var want []*footfallv1.Report
	for _, request := range requests {
		r, err := first.GetReport(t.Context(), request)
		require.NoError(t, err)
		require.Empty(t, messages.ReportGap(r))
		r.CompleteUntil, want = nil, append(want, r)
	}
	// compare returns the number of reports that say that they are incomplete.
	compare := func(m *member) (incomplete int) {
		for i, request := range requests {
			r, err := m.GetReport(t.Context(), request)
			if !assert.NoError(t, err) || messages.ReportGap(r) != "" { //nolint:testifylint // it also runs in another goroutine
				incomplete++
				continue
			}
			r.CompleteUntil = nil
			assert.True(t, proto.Equal(want[i], r), "want %v\ngot %v", want[i], r)
		}
		return incomplete
	}

	var asking sync.WaitGroup
	moving, moved := context.WithCancel(t.Context())
	defer asking.Wait()
	defer moved()
	asking.Go(func() {
		for moving.Err() == nil {
			// On the busy machine of the quick tests, a move may outlast a report's retries.
			assert.LessOrEqual(t, compare(first), local.Size(len(requests), 0))
		}
	})
	nodes := []*member{first}
	for _, name := range []string{"n2", "n3"} {
		nodes = append(nodes, c.memberWith(t, local.NodeOptions{Name: name, Settings: settings}, first).run(t))
	}
	awaitBalance(t, nodes...)
	moved()
	asking.Wait()
	require.Zero(t, compare(nodes[2]))

	for _, row := range reportstest.Rows(want[0]) {
		list, err := nodes[1].ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: row["where"].(string), Count: true})
		require.NoError(t, err)
		require.EqualValues(t, row["customers"], list.GetTotal(), row["where"])
	}
}

// TestReportAfterFlush calls FlushWarehouse on one node and asks the other for a report, twice
// within a minute. Guests' orders count for their customers, who may be on the other node.
func TestReportAfterFlush(t *testing.T) {
	local.SkipUnlessHeavy(t)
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
