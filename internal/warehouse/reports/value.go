package reports

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"

	"footfall/behavior"
	"footfall/behavior/value"
)

var lifetimeValue = &Report{
	Name: "value", Title: "What customers will be worth",
	Description: "How much will customers buy in the next 365 days? The best come first.",
	Cubes: map[string]func(context.Context, *History, Parameters) (Cube, error){
		"expected": func(ctx context.Context, h *History, _ Parameters) (Cube, error) {
			if h.Value == nil {
				return Cube{}, nil
			}
			return h.Sum(ctx, h.expected)
		},
	},
	Table:  valueTable,
	Gauges: []string{"customers", "spend"},
}

// expected sums up customers, thousandths of orders and money of the next year, and money of the
// last year, by [step] of the expected money.
func (h *History) expected(customers iter.Seq[*Customer]) Cube {
	out := Cube{}
	for c := range customers {
		l := behavior.Lifetime{}
		var lastYear Money
		for _, o := range c.Orders {
			if l.ShoppingDays == 0 || o.Day != l.LastShoppingDay {
				l.ShoppingDays++
				l.LastShoppingDay = o.Day
			}
			if l.ShoppingDays == 1 {
				l.FirstShoppingDay = o.Day
				l.FirstDaySpend += int64(o.Paid)
			}
			l.Spend += int64(o.Paid)
			if o.Day > h.Today-value.Year {
				lastYear += o.Paid
			}
		}
		if b, ok := value.BuyerOf(&l, h.Today); ok {
			orders := h.Value.Orders(b, value.Year)
			spend := orders * h.Value.Spend(b)
			out.Add(strconv.Itoa(step(spend)), 1, int64(orders*1000), int64(cents(spend)), int64(lastYear))
		}
	}
	return out
}

// step rounds an amount down to two digits: 1,234 to 1,200. So expressions get round numbers.
func step(amount float64) int {
	unit := 1
	for ; amount >= 100; amount /= 10 {
		unit *= 10
	}
	return int(amount) * unit
}

// valueShares are the shares of customers at which the groups end, about.
var valueShares = [...]float64{.01, .05, .1, .2, .5, 1}

func valueTable(ctx context.Context, q *Query) (*Table, error) {
	cube, err := q.Cube(ctx, "expected", nil)
	if err != nil {
		return nil, err
	}
	t := &Table{Columns: []Column{
		{"from", "Expected spend from", Amount},
		{"customers", "Customers", Count},
		{"customers_share", "Of all", Share},
		{"orders", "Expected orders", Number},
		{"spend", "Expected spend", Amount},
		{"spend_share", "Of all", Share},
		{"last_year", "Spend in the last 365 days", Amount},
		{"where", "Customers", Where},
	}}
	type group struct {
		from int
		sums []int64
	}
	groups := make([]group, 0, len(cube))
	var customers, spend int64
	for key, sums := range cube {
		from, err := strconv.Atoi(key)
		if err != nil {
			return nil, fmt.Errorf("report value: a node answered with the key %q: all nodes need the same version", key)
		}
		groups = append(groups, group{from, sums})
		customers += sums[0]
		spend += sums[2]
	}
	if customers == 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("Forecasts begin a few seconds after %d customers have come back.", value.MinRepeatBuyers))
		return t, nil
	}
	slices.SortFunc(groups, func(a, b group) int { return cmp.Compare(b.from, a.from) })
	var counted int64
	sum, below, next := make([]int64, 4), 0, 0
	for i, g := range groups {
		for j := range sum {
			sum[j] += g.sums[j]
		}
		counted += g.sums[0]
		share := float64(counted) / float64(customers)
		if share < valueShares[next] && i < len(groups)-1 {
			continue
		}
		where := "purchases > 0"
		if g.from > 0 {
			where = fmt.Sprint("expected_spend >= ", g.from)
		}
		if below > 0 {
			where += fmt.Sprint(" && expected_spend < ", below)
		}
		t.Add(Money(g.from*10_000), sum[0], float64(sum[0])/float64(customers), int64(math.Round(float64(sum[1])/1000)),
			Money(sum[2]), float64(sum[2])/float64(max(1, spend)), Money(sum[3]), where)
		clear(sum)
		below = g.from
		for next < len(valueShares)-1 && share >= valueShares[next] {
			next++
		}
	}
	return t, nil
}
