package reports_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/reports"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// withCampaigns gives the nodes the definitions of some campaigns.
func withCampaigns(all ...*footfallv1.Campaign) func(*reports.Options) {
	return func(o *reports.Options) {
		o.Campaigns = func(context.Context) ([]*footfallv1.Campaign, error) { return all, nil }
	}
}

// publishAt publishes the kind of an event for a customer.
func publishAt(s *reportstest.Shop, customer, id string, at time.Time, ev *footfallv1.Event) {
	ev.CustomerId, ev.EventId, ev.Time = customer, id, timestamppb.New(at)
	s.Publish(ev)
}

// assign puts a customer into a group of the campaign spring. A page view makes the customer known.
func assign(s *reportstest.Shop, customer string, at time.Time, treated bool) {
	publishAt(s, customer, "view", at, &footfallv1.Event{Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{Url: "/"}}})
	group := "held_out"
	if treated {
		group = "treated"
	}
	publishAt(s, customer, "spring", at, &footfallv1.Event{Kind: &footfallv1.Event_CampaignAssigned{
		CampaignAssigned: &footfallv1.CampaignAssigned{CampaignId: "spring", Group: group},
	}})
}

// refund repays an amount of an order that buy has published.
func refund(s *reportstest.Shop, customer string, orderDaysAgo, daysAgo int, amount string) {
	order := fmt.Sprint(customer, "-", orderDaysAgo, "-tea")
	publishAt(s, customer, "r"+order, s.Now.AddDate(0, 0, -daysAgo), &footfallv1.Event{Kind: &footfallv1.Event_Refund{
		Refund: &footfallv1.Refund{BasketId: order, Amount: amount},
	}})
}

// measuresOf returns the rows of the report lift by their measure.
func measuresOf(r *footfallv1.Report) map[string]map[string]any {
	out := map[string]map[string]any{}
	for _, row := range reportstest.Rows(r) {
		out[row["measure"].(string)] = row
	}
	return out
}

// TestLift compares the report with plain loops, for customers on two nodes.
func TestLift(t *testing.T) {
	s := reportstest.NewShop(t, newYear, withCampaigns(&footfallv1.Campaign{Name: "spring", Holdout: new(.25), WindowDays: 28}))
	start := newYear.AddDate(0, 0, -40).Add(-time.Hour)
	var people []reportstest.Participant
	for i := range 240 {
		id, p := fmt.Sprint("c", i), reportstest.Participant{Treated: i%4 != 0, Before: float64(10 + 37*i%101)}
		buy(s, id, 125, "tea", "500") // before the 84 days
		buy(s, id, 60, "tea", fmt.Sprint(p.Before+3))
		refund(s, id, 60, 50, "3")
		assign(s, id, start, p.Treated)
		buy(s, id, 12, "tea", "700") // after the window
		if i%3 != 0 {
			if p.After = p.Before + float64(i*i%53); p.Treated {
				p.After += 60
			}
			buy(s, id, 30, "tea", fmt.Sprint(p.After))
		}
		switch {
		case i == 1: // a large spender
			buy(s, id, 13, "tea", "9000")
			p.After += 9000
		case i%30 == 2: // a refund after the window
			refund(s, id, 30, 2, "4")
			p.After -= 4
		case i%30 == 4: // a full refund
			refund(s, id, 30, 20, fmt.Sprint(p.After))
			p.After = 0
		case i%30 == 5: // a refund of an earlier order changes neither amount
			buy(s, id, 45, "tea", "8")
			refund(s, id, 45, 35, "8")
			p.Before += 8
		case i%30 == 6 || i%30 == 8: // the record moves to an ID that has bought, often on the other node
			buy(s, "a"+id, 25, "tea", "11")
			merge(s, id, "a"+id)
			p.After += 11
		}
		people = append(people, p)
	}
	for i := range 8 {
		assign(s, fmt.Sprint("late", i), newYear.AddDate(0, 0, -28), i%4 != 0) // the window ends today
		buy(s, fmt.Sprint("late", i), 5, "tea", "100")
	}
	assign(s, "mixed1", start, true)
	assign(s, "mixed2", start, false)
	buy(s, "mixed2", 30, "tea", "100")
	merge(s, "mixed1", "mixed2")
	s.Flush()

	r := s.Report("lift", "campaign", "spring")
	reportstest.RequireLift(t, people, 248, r)
	got := measuresOf(r)
	require.Equal(t, "It worked", got["spend per customer"]["verdict"])
	require.Equal(t, "Cannot tell yet", got["buyers per 100"]["verdict"])
	require.Equal(t, []any{6., 2., 1.}, []any{got["period not over"]["treated"], got["period not over"]["held_out"], got["merged across groups"]["treated"]})
	require.Regexp(t, `^It worked: a treated customer spent [\d.]+ USD more than a held-out one \(\+\d+%\)\. The true effect is between \+`, r.GetNotes()[0])
	require.Contains(t, strings.Join(r.GetNotes(), "\n"), "are not over: 8 of 248 customers")
	require.Contains(t, strings.Join(r.GetNotes(), "\n"), "That cuts the spend of 2 customers")
}

// merge makes two customers one.
func merge(s *reportstest.Shop, id, other string) {
	publishAt(s, id, "merge", s.Now.AddDate(0, 0, -3), &footfallv1.Event{Kind: &footfallv1.Event_Identify{
		Identify: &footfallv1.Identify{KnownAs: other, Merge: true},
	}})
}

// TestLiftSaysWhatItCannotTell checks the verdict and the notes of campaigns with the same customers.
func TestLiftSaysWhatItCannotTell(t *testing.T) {
	local.SkipUnlessHeavy(t)
	campaign, staleSince := &footfallv1.Campaign{Name: "spring", Holdout: new(.5), WindowDays: 28}, time.Time{}
	s := reportstest.NewShop(t, newYear, withCampaigns(campaign), func(o *reports.Options) {
		o.Freshen = func(_ context.Context, shards []int, _ warehouse.Flush) (time.Time, bool) {
			if shards[0] == 1 && !staleSince.IsZero() {
				return staleSince, true
			}
			return newYear, false
		}
	})
	check := func(verdict string, notes ...string) map[string]map[string]any {
		t.Helper()
		s.Flush()
		r := s.Report("lift", "campaign", "spring")
		require.Equal(t, verdict, reportstest.Rows(r)[0]["verdict"])
		require.True(t, strings.HasPrefix(r.GetNotes()[0], verdict+": "), r.GetNotes())
		for _, note := range notes {
			require.Contains(t, strings.Join(r.GetNotes(), "\n"), note)
		}
		return measuresOf(r)
	}
	check("Cannot tell yet", "nobody has been assigned")
	enter := func(from, to int) {
		for i := from; i < to; i++ {
			assign(s, fmt.Sprint("c", i), newYear.AddDate(0, 0, -30), i%2 == 0)
		}
	}
	enter(0, 1)
	check("Cannot tell yet", "each group needs at least 10")
	enter(1, 200)
	check("Cannot tell yet", "neither group has spent anything")
	buy(s, "c1", 50, "tea", "7") // before the assignment, so that the groups are adjusted
	buy(s, "c0", 50, "tea", "1")
	buy(s, "c0", 10, "tea", "50")
	early := check("Cannot tell yet", "more than a held-out one, which may be chance")
	require.Equal(t, []any{nil, nil}, []any{early["spend per customer"]["lift"], early["buyers per 100"]["lift"]}, "the holdout has bought nothing")
	buy(s, "c1", 50, "tea", "1") // a correction, which makes the groups equal
	for i := 1; i < 200; i++ {
		buy(s, fmt.Sprint("c", i), 10, "tea", fmt.Sprint(50+i/2%20))
	}
	check("Cannot tell yet", "which may be chance", "28 days are over", "The latest order is from 2025-12-22")

	campaign.SimulatedEffect = -.2
	require.InDelta(t, -.2, check("It did harm", "Simulated: ", "-20%")["spend per customer"]["lift"], 1e-9)

	staleSince = newYear.AddDate(0, 0, -3)
	require.InDelta(t, 100, check("It did harm", "interim result", "until 2025-12-30")["period not over"]["treated"], 0)
	staleSince, campaign.WindowDays = time.Time{}, 60
	check("It did harm", "so far", "interim result")

	campaign.Holdout = new(.3)
	require.NotContains(t, check("Not valid", "50% of the customers are held out instead of 30%"), "spend per customer")
	campaign.Holdout = new(0.0)
	require.Len(t, check("No holdout"), 3)
}

// TestReachWithoutHoldout checks a campaign that is known only from events.
func TestReachWithoutHoldout(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s := reportstest.NewShop(t, newYear, withCampaigns(&footfallv1.Campaign{Name: "spring", Holdout: new(.5), WindowDays: 28}))
	at := newYear.AddDate(0, 0, -20)
	receive := func(customer, id, campaign string) {
		publishAt(s, customer, id, at, &footfallv1.Event{Kind: &footfallv1.Event_CampaignReceived{CampaignReceived: &footfallv1.CampaignReceived{CampaignId: campaign}}})
	}
	redeem := func(customer, id string) {
		publishAt(s, customer, id, at, &footfallv1.Event{Kind: &footfallv1.Event_CouponRedeemed{CouponRedeemed: &footfallv1.CouponRedeemed{CouponId: "x", CampaignId: "flyer"}}})
	}
	for i := range 10 {
		receive(fmt.Sprint("c", i), "1", "flyer")
		buy(s, fmt.Sprint("c", i), 10, "tea", "50")
	}
	receive("c0", "1", "flyer") // a repeat
	receive("c1", "2", "flyer") // a second copy
	receive("c8", "1", "mail")  // a correction
	redeem("c0", "1")
	redeem("c0", "2")
	redeem("c1", "1")
	redeem("c2", "1")
	for customer, kind := range map[string]string{"c9": "campaign_received", "c2": "coupon_redeemed"} {
		publishAt(s, customer, "1", at, &footfallv1.Event{Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{Kind: kind}}})
	}
	receive("gone", "1", "flyer")
	redeem("gone", "1")
	publishAt(s, "gone", "erase", at, &footfallv1.Event{Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}})
	assign(s, "c0", at, false)
	s.Flush()

	require.Equal(t, []map[string]any{
		{"measure": "reached", "treated": 8., "verdict": "No holdout"},
		{"measure": "redeemed a coupon", "treated": 2., "verdict": nil},
		{"measure": "redemptions", "treated": 3., "verdict": nil},
	}, reportstest.Rows(s.Report("lift", "campaign", "flyer")))
	var got [][]any
	for _, row := range reportstest.Rows(s.Report("lift")) {
		got = append(got, []any{row["campaign"], row["first_day"], row["reached"], row["held_out"], row["redemption_rate"]})
	}
	require.Equal(t, [][]any{{"spring", nil, 0., 1., nil}, {"flyer", "2025-12-12", 8., 0., .25}, {"mail", "2025-12-12", 1., 0., 0.}}, got)

	_, err := s.Try(t.Context(), "lift", "campaign", "flier")
	require.Equal(t, &messages.FieldError{Field: "campaign", Reason: `there is no campaign "flier", and no event has this campaign_id: leave the campaign out to list all`}, err)
}

// TestPowerUsesLookAlikes checks the estimate for customers who bought nothing in the last period.
// Of the customers who looked like them one period ago, a quarter bought.
func TestPowerUsesLookAlikes(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s := reportstest.NewShop(t, newYear)
	for i := range 400 {
		buy(s, fmt.Sprint("now", i), 40, "cake", "20")
		if buy(s, fmt.Sprint("then", i), 68, "tea", "20"); i%4 == 0 {
			buy(s, fmt.Sprint("then", i), 1, "tea", "30")
		}
	}
	s.Flush()
	r := s.Report("power", "where", `orders.product("cake").count() > 0`, "holdout", "2")
	rows := reportstest.Rows(r)
	require.Equal(t, map[string]any{"holdout": .02, "treated": 392., "held_out": 8., "spend_lift": nil, "buyers_lift": nil, "advice": "chosen"}, rows[0])
	half := rows[slices.IndexFunc(rows, func(row map[string]any) bool { return row["advice"] == "proposed" })]
	require.InDelta(t, .5, half["holdout"], 0)
	plain := (3.035 + .8416) * math.Sqrt(3./100)
	require.InEpsilon(t, plain*(1+plain/2), half["spend_lift"], .002)
	require.InEpsilon(t, plain, half["buyers_lift"], .002)
	require.Contains(t, r.GetNotes()[0], "can show no effect")
	require.Equal(t, "Hold out 50% to see a rise in spend of about 90%.", r.GetNotes()[1])

	require.Contains(t, s.Report("power", "days", "100").GetNotes()[0], "It is not known")
}

// TestLiftOfAMillion makes the report for a million customers on one node with little memory.
func TestLiftOfAMillion(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s := reportstest.NewShop(t, newYear, withCampaigns(&footfallv1.Campaign{Name: "spring", Holdout: new(.1), WindowDays: 28}),
		func(o *reports.Options) { o.Memory = 256 << 20 })
	start := newYear.AddDate(0, 0, -30)
	var people []reportstest.Participant
	for number := range 10 {
		var orders []warehouse.Order
		var assignments []warehouse.Assignment
		for i := range 100_000 {
			id := fmt.Sprintf("customer-%d-%d@example.com", number, i)
			before, after := int64(100+(i*7919+number)%50_021), int64(i*i%200_003*(i%3)) // in cents
			group := "treated"
			if i%10 == 0 {
				group = "held_out"
			}
			assignments = append(assignments, warehouse.Assignment{CustomerID: id, CampaignID: "spring", Group: group, Time: start})
			for days, cents := range map[int]int64{-20: before, 5: after} {
				at := start.AddDate(0, 0, days)
				orders = append(orders, warehouse.Order{
					CustomerID: id, EventID: fmt.Sprint(days), Time: at, Day: int32(at.Unix() / 86_400), Amount: 100 * cents, Counts: cents > 0,
				})
			}
			people = append(people, reportstest.Participant{Treated: group == "treated", Before: float64(before) / 100, After: float64(after) / 100})
		}
		file := warehouse.File{Log: "test", Epoch: 1, Number: number + 1}
		_, err := warehouse.Orders.Write(t.Context(), s.Warehouse, file, orders)
		require.NoError(t, err)
		_, err = warehouse.Assignments.Write(t.Context(), s.Warehouse, file, assignments)
		require.NoError(t, err)
	}
	reportstest.RequireLift(t, people, len(people), s.Report("lift", "campaign", "spring"))
}
