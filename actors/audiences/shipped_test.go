package audiences_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/actors/audiences"
	"footfall/behavior"
)

// step is something that a customer does.
type step struct {
	day         int // after 1 January 2026
	kind        behavior.Kind
	spend       int64
	discount    int64
	departments []int
}

// every returns orders with a number of days between them.
func every(days, count int, spend int64) (out []step) {
	for i := range count {
		out = append(out, step{day: i * days, kind: behavior.Purchase, spend: spend})
	}
	return out
}

// TestShipped plays a history for each shipped audience, and checks when the customer enters and
// leaves it. The owner decides after each event, at each due moment, and at the end of each day.
func TestShipped(t *testing.T) {
	purchase := func(day int, spend int64, departments ...int) step {
		return step{day: day, kind: behavior.Purchase, spend: spend, departments: departments}
	}
	for name, c := range map[string]struct {
		steps []step
		want  string
	}{
		"about_to_leave":          {append(every(7, 12, 30), purchase(130, 30)), "+04-27 00:00, -05-11 12:00, +07-03 00:00, -07-06 12:00"},
		"overdue":                 {append(every(7, 12, 30), purchase(100, 30)), "+04-07 00:00, -04-11 12:00, +04-30 00:00, -07-04 12:00"},
		"spending_falls":          {slices.Concat(every(7, 9, 100), []step{purchase(63, 10), purchase(70, 10), purchase(77, 10), purchase(84, 10), purchase(91, 100), purchase(92, 100)}), "+03-19 00:00, -04-03 12:00, +04-30 00:00, -05-01 12:00"},
		"big_spender_back":        {[]step{purchase(0, 600), purchase(70, 20), purchase(200, 20), purchase(205, 20)}, "+03-12 12:00, -03-19 12:00, +07-20 12:00, -07-25 12:00"},
		"first_order":             {[]step{purchase(3, 20), purchase(5, 20)}, "+01-04 12:00, -01-06 12:00"},
		"unusual_basket":          {append(every(7, 4, 20), purchase(28, 61), purchase(35, 70)), "+01-29 12:00, -02-01 12:00"},
		"new_department":          {[]step{purchase(0, 20, 1), purchase(5, 20, 1, 2), purchase(6, 20, 1)}, "+01-06 12:00, -01-07 12:00"},
		"likely_to_buy":           {every(2, 30, 20), "+02-02 12:00, -03-09 00:00"},
		"cart_abandoned":          {[]step{{day: 1, kind: behavior.CartAdd}, {day: 5, kind: behavior.CartAdd}, purchase(6, 20)}, "+01-02 14:00, -01-05 12:00, +01-06 14:00, -01-07 12:00"},
		"two_orders_then_nothing": {[]step{purchase(0, 20), purchase(10, 20), purchase(50, 20), purchase(80, 20)}, "+02-08 12:00, -02-20 12:00, +03-20 12:00, -03-22 12:00"},
		"one_time_buyer":          {[]step{purchase(0, 20)}, "+01-08 12:00, -03-26 12:00"},
		"looking_again":           {[]step{purchase(0, 20), {day: 27, kind: behavior.PageView}, {day: 90, kind: behavior.PageView}}, "+04-01 12:00, -04-02 12:00"},
		"discount_hunter": {[]step{
			{kind: behavior.Purchase, spend: 10, discount: 10},
			{day: 1, kind: behavior.Purchase, spend: 10, discount: 10},
			{day: 2, kind: behavior.Purchase, spend: 10, discount: 10},
			{day: 3, kind: behavior.Purchase, spend: 10, discount: 10},
			purchase(4, 100),
		}, "+01-04 12:00, -01-05 12:00"},
	} {
		assert.Equal(t, c.want, strings.Join(play(t, name, c.steps), ", "), name)
	}
	for _, a := range audiences.Shipped() {
		set := compile(t, a)
		require.NotEqual(t, audiences.BasisModel, set.Audiences()[0].Basis, "%s must work without a model", a.GetName())
	}
}

// play returns when a customer enters and leaves an audience within 300 days.
func play(t *testing.T, name string, steps []step) (out []string) {
	i := slices.IndexFunc(audiences.Shipped(), hasName(name))
	require.GreaterOrEqual(t, i, 0, name)
	c := customer{set: compile(t, audiences.Shipped()[i]).WithShop(shopOf(7, 28, 20, 500))}
	start := noon("2026-01-01")
	for at, day := start, start; at.Before(start.AddDate(0, 0, 300)); {
		for len(steps) > 0 && !start.AddDate(0, 0, steps[0].day).After(at) {
			s := steps[0]
			c.add(behavior.Event{Kind: s.kind, Time: start.AddDate(0, 0, s.day).UnixMilli(), Spend: s.spend * 10_000, Discount: s.discount * 10_000, Lines: linesOf(s.departments...)})
			steps = steps[1:]
		}
		for _, change := range c.decide(at) {
			out = append(out, change[:1]+at.In(berlin).Format("01-02 15:04"))
		}
		if !at.Before(day) {
			day = time.Date(at.Year(), at.Month(), at.Day()+1, 0, 0, 0, 0, berlin)
		}
		next := day
		if c.due != 0 && c.due < next.UnixMilli() {
			next = time.UnixMilli(c.due).In(berlin)
		}
		if len(steps) > 0 && start.AddDate(0, 0, steps[0].day).Before(next) {
			next = start.AddDate(0, 0, steps[0].day)
		}
		at = next
	}
	return out
}
