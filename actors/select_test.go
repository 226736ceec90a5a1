package actors

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/actors/sales"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// selectAll returns all customers of a selection, page by page.
func selectAll(t *testing.T, h *Host, shard int, sel listing.Request) (out []listing.Customer) {
	t.Helper()
	for {
		page, err := h.Select(t.Context(), shard, &sel)
		require.NoError(t, err)
		require.LessOrEqual(t, len(page.Customers), sel.Limit)
		out = append(out, page.Customers...)
		if !page.More {
			return out
		}
		sel.After = &page.Customers[len(page.Customers)-1].Place
	}
}

func condition(t *testing.T, text string) *expression.Expression {
	t.Helper()
	e, err := expression.Condition(text, expression.AnyModel)
	require.NoError(t, err)
	return e
}

func number(t *testing.T, text string) *expression.Expression {
	t.Helper()
	e, err := expression.Number(text, expression.AnyModel)
	require.NoError(t, err)
	return e
}

// crowd is a node with more customers than fit into its memory. Customer i has bought for i+1.
func crowd(t *testing.T, customers int) *testNode {
	t.Helper()
	n := newTestNode(t, nil)
	n.cfg.CheckpointInterval, n.cfg.MemoryBudget = 5*time.Millisecond, 1
	n.start()
	var events []*footfallv1.Event
	for i := range customers {
		id := fmt.Sprintf("c%05d", i)
		events = append(events, purchase(id, id, day1.Add(time.Duration(i)*time.Second), fmt.Sprint(i+1)))
	}
	n.publish(events...)
	require.NoError(t, n.host.WaitIdle(t.Context(), false))
	return n
}

// Every customer is in each list once, in order, while events arrive and customers are loaded and
// evicted.
func TestSelectDuringEvictions(t *testing.T) {
	const customers = 3000
	n := crowd(t, customers)
	defer n.stop()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			id := fmt.Sprintf("c%05d", rand.IntN(customers))
			if _, err := n.host.Ask(ctx, id); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
			if i%8 == 0 {
				ev := &footfallv1.Event{EventId: fmt.Sprint("v", i), CustomerId: id, Time: purchase(id, "", day1, "1").GetTime(), Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{}}}
				if err := n.host.Append(ctx, messages.ShardOf(id, n.cfg.Shards), []*footfallv1.Event{ev}); err != nil && ctx.Err() == nil {
					t.Error(err)
					return
				}
			}
		}
	})
	resident := 0
	for round := range 12 {
		var ids []string
		for shard := range n.cfg.Shards {
			sel := listing.Request{Limit: 1 + rand.IntN(400), Count: round%2 == 0}
			if round%3 == 0 {
				sel.Order = number(t, "spend")
				sel.Limit = 400
			}
			all := selectAll(t, n.host, shard, sel)
			require.True(t, slices.IsSortedFunc(all, func(a, b listing.Customer) int { return a.Place.Compare(b.Place) }))
			for _, c := range all {
				ids = append(ids, c.Place.ID)
			}
			counted, err := n.host.Select(t.Context(), shard, &listing.Request{Limit: 1, Count: true, Where: condition(t, "purchases > 0 && spend < 1000000")})
			require.NoError(t, err)
			require.Len(t, all, int(counted.Total))
			var rows int
			_, err = n.host.Select(t.Context(), shard, &listing.Request{Limit: 1, EachRow: func(listing.Cursor, []string) { rows++ }, Flush: func() error {
				_, err := n.host.Today(t.Context(), shard) // the shard is not blocked
				return err
			}})
			require.NoError(t, err)
			require.Len(t, all, rows)
			resident += int(n.host.ShardStatus(shard).Resident)
		}
		slices.Sort(ids)
		require.Len(t, slices.Compact(ids), customers, "round %d", round)
	}
	cancel()
	wg.Wait()
	require.Less(t, resident, 12*customers, "none was evicted: the test shows nothing")
}

// Lists and counts equal the evaluation of each customer's answer.
func TestSelectEqualsAnswers(t *testing.T) {
	const customers = 1500
	n := crowd(t, customers)
	defer n.stop()
	for _, where := range []string{"spend > 100", "recency_days < 0.01", "since(page_view) > days(3) && spend < 50", "spend >= 10 && spend <= 20"} {
		rule := condition(t, where)
		want := map[string]bool{}
		for i := range customers {
			a, err := n.host.Ask(t.Context(), fmt.Sprintf("c%05d", i))
			require.NoError(t, err)
			var f expression.Facts
			f.Load(rule.Needs(), &expression.Source{History: behavior.History{Record: a.Record}, Calendar: a.Calendar, At: a.AsOf})
			if rule.True(&f) {
				want[a.CustomerID] = true
			}
		}
		require.NotEmpty(t, want, where)
		got, total := 0, 0
		for shard := range n.cfg.Shards {
			for _, c := range selectAll(t, n.host, shard, listing.Request{Where: rule, Limit: 100}) {
				require.True(t, want[c.Place.ID], "%s: %s", where, c.Place.ID)
				got++
			}
			counted, err := n.host.Select(t.Context(), shard, &listing.Request{Where: rule, Limit: 1, Count: true})
			require.NoError(t, err)
			total += int(counted.Total)
		}
		require.Equal(t, len(want), got, where)
		require.Equal(t, len(want), total, where)
	}
	lowest, err := n.host.Select(t.Context(), 0, &listing.Request{Order: number(t, "spend"), Ascending: true, Limit: 3})
	require.NoError(t, err)
	highest, err := n.host.Select(t.Context(), 0, &listing.Request{Order: number(t, "spend"), Limit: 3})
	require.NoError(t, err)
	require.Less(t, lowest.Customers[2].Order, highest.Customers[2].Order)
	require.Equal(t, highest.Customers[0].Order, highest.Customers[0].Values[0].Number)
}

// Sales equal the sums over all customers, today and before, also of customers who were evicted
// since.
func TestSales(t *testing.T) {
	const customers = 1500
	n := crowd(t, customers)
	defer n.stop()
	var cents, orders int64
	check := func(day string, wantOrders, wantCents int64) {
		t.Helper()
		var sum sales.Day
		for shard := range n.cfg.Shards {
			days, _, err := n.host.Sales(t.Context(), shard)
			require.NoError(t, err)
			for _, d := range days {
				if behavior.FormatDate(d.Day) == day {
					sum.Orders, sum.Revenue = sum.Orders+d.Orders, sum.Revenue+d.Revenue
				}
			}
		}
		require.EqualValues(t, wantOrders, sum.Orders, day)
		require.Equal(t, wantCents, sum.Revenue/100, day)
	}
	for i := range int64(customers) {
		orders, cents = orders+1, cents+100*(i+1)
	}
	check("2017-01-01", orders, cents)
	var events []*footfallv1.Event
	for i := range 300 { // a second order on the same day, and one on the next
		id := fmt.Sprintf("c%05d", 5*i)
		events = append(events, purchase(id, "second"+id, day1.Add(2*time.Hour), "2.50"))
		orders, cents = orders+1, cents+250
	}
	n.publish(events...)
	require.NoError(t, n.host.WaitIdle(t.Context(), false))
	for i := range customers { // evicts the ones with new orders
		_, err := n.host.Ask(t.Context(), fmt.Sprintf("c%05d", i))
		require.NoError(t, err)
	}
	<-time.After(sales.RefreshInterval)
	check("2017-01-01", orders, cents)
	events = nil
	for i := range 40 {
		id := fmt.Sprintf("c%05d", 7*i)
		events = append(events, purchase(id, "next"+id, day1.Add(24*time.Hour), "1"))
	}
	n.publish(events...)
	require.NoError(t, n.host.WaitIdle(t.Context(), false))
	check("2017-01-02", 40, 4000)
	check("2017-01-01", orders, cents)
}
