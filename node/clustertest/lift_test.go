package clustertest_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages/footfallv1"
)

// TestLiftOfThreeNodes runs a campaign with refunds, merges and erasures, and compares its report
// with plain loops.
func TestLiftOfThreeNodes(t *testing.T) {
	local.SkipUnlessHeavy(t)
	ctx, c := t.Context(), newCluster(t)
	settings := map[string]string{"warehouse.url": "file:" + t.TempDir()}
	first := c.memberWith(t, local.NodeOptions{Name: "n1", Settings: settings}).run(t)
	second := c.memberWith(t, local.NodeOptions{Name: "n2", Settings: settings}, first).run(t)
	third := c.memberWith(t, local.NodeOptions{Name: "n3", Settings: settings}, first).run(t)
	awaitBalance(t, first, second, third)

	var events []*footfallv1.Event
	add := func(customer string, day int, ev *footfallv1.Event) {
		ev.CustomerId, ev.EventId, ev.Time = customer, fmt.Sprint(customer, "-", day), timestamppb.New(monday.AddDate(0, 0, day))
		events = append(events, ev)
	}
	buy := func(customer string, day int, amount float64) {
		add(customer, day, &footfallv1.Event{Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: fmt.Sprint(amount)}}}}})
	}
	merge := func(customer, other string) {
		add(customer, 2, &footfallv1.Event{Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: other, Merge: true}}})
	}
	endDay := func(day int) {
		published, err := first.Publish(ctx, &footfallv1.EventBatch{Events: events})
		require.NoError(t, err)
		require.EqualValues(t, len(events), published.GetAccepted())
		events = nil
		_, err = first.Tick(ctx, &footfallv1.TickRequest{Date: monday.AddDate(0, 0, day).Format(time.DateOnly)})
		require.NoError(t, err)
		_, err = first.WaitIdle(ctx, &footfallv1.WaitIdleRequest{})
		require.NoError(t, err)
	}

	people := map[string]reportstest.Participant{}
	for i := range 400 {
		id := fmt.Sprint("c", i)
		people[id] = reportstest.Participant{Before: float64(10 + 37*i%301)}
		buy(id, -3, people[id].Before)
	}
	endDay(0)
	_, err := first.SaveAudience(ctx, &footfallv1.SaveAudienceRequest{Name: "buyers", Where: "purchases > 0"})
	require.NoError(t, err)
	_, err = second.StartCampaign(ctx, &footfallv1.Campaign{Name: "spring", Audience: "buyers", Holdout: new(.3), Days: 3})
	require.NoError(t, err)
	_, err = second.AwaitAssigned(ctx, "spring", nil)
	require.NoError(t, err)
	list, err := third.ListCustomers(ctx, &footfallv1.ListCustomersRequest{Where: `treated("spring")`, Limit: 400})
	require.NoError(t, err)
	var treated, heldOut []string
	for _, customer := range list.GetCustomers() {
		treated = append(treated, customer.GetCustomerId())
	}
	for i, id := range slices.Sorted(maps.Keys(people)) {
		p := people[id]
		if p.Treated = slices.Contains(treated, id); !p.Treated {
			heldOut = append(heldOut, id)
		}
		if i%3 != 0 {
			p.After = p.Before + float64(i*i%997)
			buy(id, 1, p.After)
		}
		if i%30 == 1 {
			add(id, 3, &footfallv1.Event{Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{Amount: "7", BasketId: id + "-1"}}})
			p.After -= 7
		}
		people[id] = p
	}
	endDay(1)
	for i := range 5 {
		merge(treated[i], heldOut[i])
		delete(people, treated[i])
		delete(people, heldOut[i])

		a, b := treated[10+i], treated[20+i]
		merge(a, b)
		people[a] = reportstest.Participant{Treated: true, Before: people[a].Before + people[b].Before, After: people[a].After + people[b].After}
		delete(people, b)

		_, err = first.EraseCustomer(ctx, &footfallv1.EraseCustomerRequest{CustomerId: heldOut[10+i]})
		require.NoError(t, err)
		delete(people, heldOut[10+i])
	}
	endDay(4)
	_, err = first.FlushWarehouse(ctx, &footfallv1.FlushWarehouseRequest{})
	require.NoError(t, err)

	r, err := third.GetReport(ctx, &footfallv1.GetReportRequest{Name: "lift", Parameters: map[string]string{"campaign": "spring"}})
	require.NoError(t, err)
	reportstest.RequireLift(t, slices.Collect(maps.Values(people)), len(people), r)
	require.Contains(t, r.GetNotes(), "Left out, because their IDs were in both groups and have been merged: 5 customers.")
	require.Contains(t, r.GetNotes()[1], "3 days are over")
}
