package reports

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
)

// bought is an order line, for tests.
type bought struct {
	customer, order     string
	day                 int32
	department, product string
	amount, repaid      int64 // repaid is for the whole order
}

// shardsOf divides lines into shards by customer.
func shardsOf(lines []bought, n int) []*baskets {
	g, shards := newGoods(), make([]*baskets, n)
	for i := range shards {
		shards[i] = &baskets{goods: g}
	}
	people := map[string]map[string]*basket{}
	for _, l := range lines {
		if people[l.customer] == nil {
			people[l.customer] = map[string]*basket{}
		}
		b := people[l.customer][l.order]
		if b == nil {
			b = &basket{day: l.day, repaid: l.repaid}
			people[l.customer][l.order] = b
		}
		b.lines = append(b.lines, line{g.pair([levels]string{l.department, l.product}), l.amount})
	}
	for i, customer := range slices.Sorted(maps.Keys(people)) {
		var orders []basket
		for _, b := range people[customer] {
			orders = append(orders, *b)
		}
		shards[i%n].add(customer, orders)
	}
	return shards
}

const lastDay = 20_000

// randomSales returns lines with returned products, refunds, and products without a department.
func randomSales(rnd *rand.Rand, customers int) (out []bought) {
	for c := range customers {
		for o := range rnd.IntN(12) {
			day := lastDay + 3 - int32(rnd.IntN(60))
			if rnd.IntN(3) == 0 {
				day -= yearDays
			}
			repaid := int64(rnd.IntN(5)/4) * 500
			for range 1 + rnd.IntN(6) {
				p := rnd.IntN(40)
				out = append(out, bought{fmt.Sprint("c", c), fmt.Sprint(c, "-", o), day, strings.Repeat("D", p/10), fmt.Sprint("p", p), int64(rnd.IntN(90_000) - 9000), repaid})
			}
		}
	}
	return out
}

// TestTrends compares the sums with a plain loop over the lines.
func TestTrends(t *testing.T) {
	for seed := range uint64(20) {
		lines := randomSales(rand.New(rand.NewPCG(seed, 1)), 40)
		shards := shardsOf(lines, 1+int(seed%4))
		c := compared{lastDay, lastDay - periodDays, lastDay - yearDays}
		for by, name := range []func(l *bought) string{func(l *bought) string { return l.department }, func(l *bought) string { return l.product }} {
			cube := trendsOf(shards, level(by), c)
			want := naiveTrends(lines, c, name)
			for key, sums := range want {
				require.Equal(t, sums[:], cube[key], key)
			}
			delete(cube, weeksKey)
			require.Len(t, cube, len(want))
		}
	}
}

func naiveTrends(lines []bought, c compared, name func(l *bought) string) map[string]*trendRow {
	rows := map[string]*trendRow{}
	seen := map[string]bool{}
	first := func(parts ...string) bool {
		key := strings.Join(parts, "|")
		defer func() { seen[key] = true }()
		return !seen[key]
	}
	own := map[string]map[string]*[2]int64{} // by key and customer
	for i := range lines {
		l := &lines[i]
		period := c.of(l.day)
		if period == periods {
			continue
		}
		add := func(key string, amount int64) {
			if rows[key] == nil {
				rows[key], own[key] = &trendRow{}, map[string]*[2]int64{}
			}
			r, in := rows[key], strconv.Itoa(period)
			r[sumSpend+period] += amount
			if first(key, l.order) {
				r[sumOrders+period]++
			}
			if first(key, in, l.customer) {
				r[sumCustomers+period]++
			}
			if own[key][l.customer] == nil {
				own[key][l.customer] = &[2]int64{}
			}
			if period != yearAgo {
				own[key][l.customer][period] += amount
			}
		}
		add(itemKey+name(l), l.amount)
		add(allKey, l.amount)
		if l.repaid > 0 && first(l.order) {
			add(allKey, -l.repaid)
			add(repaidKey, -l.repaid)
		}
	}
	for key, people := range own {
		for customer, money := range people {
			now, old := seen[key+"|0|"+customer], seen[key+"|1|"+customer]
			if old && !now {
				rows[key][sumStopped]++
				rows[key][sumStoppedSpend] += money[timeBefore]
			} else if now && !old {
				rows[key][sumStarted]++
				rows[key][sumStartedSpend] += money[thisTime]
			}
		}
	}
	return rows
}

// tableOf makes a report from baskets.
func tableOf(t testing.TB, r *Report, shards []*baskets, p Parameters) *Table {
	t.Helper()
	h := &History{Today: lastDay + 1, baskets: func(context.Context, []window) ([]*baskets, error) { return shards, nil }}
	q := &Query{Today: lastDay + 1, Currency: "EUR", Parameters: p}
	q.Cube = func(ctx context.Context, name string, more Parameters) (Cube, error) {
		asked := maps.Clone(q.Parameters)
		maps.Copy(asked, more)
		return r.Cubes[name](ctx, h, asked)
	}
	table, err := r.Table(t.Context(), q)
	require.NoError(t, err)
	return table
}

// TestTrendRows checks the table: order of the rows, what is new, gone or missing, and who caused a
// change.
func TestTrendRows(t *testing.T) {
	day := func(ago int32) int32 { return lastDay - ago }
	lines := []bought{
		// Kim stops buying milk, Lee begins with bread, and tea has gone.
		{"kim", "1", day(30), "DAIRY", "milk", 90_0000, 0},
		{"kim", "2", day(3), "BAKERY", "bread", 10_0000, 0},
		{"lee", "3", day(29), "DAIRY", "milk", 20_0000, 0},
		{"lee", "4", day(4), "DAIRY", "milk", 25_0000, 0},
		{"lee", "4", day(4), "BAKERY", "bread", 30_0000, 0},
		{"lee", "5", day(50), "TEA", "tea", 1_0000, 0},
		{"lee", "6", day(yearDays), "BAKERY", "bread", 7_0000, 5000},
	}
	shards := shardsOf(lines, 2)
	table := tableOf(t, trends, shards, Parameters{})
	const now, old = `"2024-09-07", "2024-10-04"`, `"2024-08-10", "2024-09-06"`
	require.Equal(t, [][]any{
		{"all", Money(65_0000), Money(-46_0000), int64(2), int64(-1), int64(2), int64(0), nil, nil, nil, nil},
		{
			"DAIRY", Money(25_0000), Money(-85_0000), int64(1), int64(-1), int64(1), int64(-1), nil, 1, Money(-90_0000),
			`orders.department("DAIRY").between(` + old + `).days() > 0 && orders.department("DAIRY").between(` + now + `).days() == 0`,
		},
		{
			"BAKERY", Money(40_0000), Money(40_0000), int64(2), int64(2), int64(2), int64(2), "back", 2, Money(40_0000),
			`orders.department("BAKERY").between(` + now + `).days() > 0 && orders.department("BAKERY").between(` + old + `).days() == 0`,
		},
		{
			"TEA", Money(0), Money(-1_0000), int64(0), int64(-1), int64(0), int64(-1), "gone", 1, Money(-1_0000),
			`orders.department("TEA").between(` + old + `).days() > 0 && orders.department("TEA").between(` + now + `).days() == 0`,
		},
		{"partial refunds", Money(0), Money(0), int64(0), int64(0), int64(0), int64(0), nil, nil, nil, nil},
	}, table.Rows)
	require.Equal(t, []string{
		"2024-09-07 to 2024-10-04, compared with the four weeks before.", "The history begins too late to compare with 2023-09-09 to 2023-10-06.",
		"There are no orders from 2024-09-07 to 2024-09-27.", "There are no orders from 2024-08-17 to 2024-08-30.",
	}, table.Notes)
	table = tableOf(t, trends, shards, Parameters{"by": "product", "rows": "2"})
	require.Equal(t, []any{
		"milk", "DAIRY", Money(25_0000), Money(-85_0000), int64(1), int64(-1), int64(1), int64(-1), nil, 1, Money(-90_0000),
		`orders.product("milk").between(` + old + `).days() > 0 && orders.product("milk").between(` + now + `).days() == 0`,
	}, table.Rows[1])
	require.Len(t, table.Rows, 3)
}

// TestTogether shuffles products between orders: then no pair may be left, though large orders have
// many of them. Pairs that are made must be found.
func TestTogether(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var lines []bought
	for order := range 20_000 {
		l := bought{customer: strconv.Itoa(order / 4), order: strconv.Itoa(order), day: lastDay - int32(rnd.IntN(28)), amount: 1}
		add := func(p int) {
			l.product, l.department = strconv.Itoa(p), "D"+strconv.Itoa(p/10)
			lines = append(lines, l)
		}
		for range 1 << rnd.IntN(6) {
			add(int(200 * rnd.Float64() * rnd.Float64()))
		}
		if rnd.IntN(100) == 0 {
			add(150)
			add(170)
		}
	}
	for range 300 { // one customer is no rule
		order := strconv.Itoa(-len(lines))
		lines = append(lines, bought{"0", order, lastDay, "X", "180", 1, 0}, bought{"0", order, lastDay, "Y", "190", 1, 0})
	}
	shards := shardsOf(lines, 3)
	table := tableOf(t, together, shards, Parameters{"by": "product"})
	require.Len(t, table.Rows, 1)
	require.Equal(t, []any{"170", "150"}, table.Rows[0][:2])
	require.Regexp(t, `^orders.product\("170"\).* > 0 && orders.product\("150"\).* == 0$`, table.Rows[0][7])
	table = tableOf(t, together, shards, Parameters{})
	require.Len(t, table.Rows, 1)
	require.Equal(t, []any{"D17", "D15"}, table.Rows[0][:2])
}

func TestHolidays(t *testing.T) {
	for year, want := range map[int]string{1981: "04-19", 2000: "04-23", 2008: "03-23", 2025: "04-20", 2026: "04-05", 2038: "04-25"} {
		require.Equal(t, fmt.Sprint(year, "-", want), easter(year).Format(time.DateOnly))
	}
	until, err := behavior.ParseDate("2026-04-12")
	require.NoError(t, err)
	c := compared{until, until - periodDays, until - yearDays}
	require.Equal(t, []string{"Easter Sunday (2026-04-05) is in these four weeks, but not in the same weeks of last year. Set year_ago to compare other weeks."}, c.holidays())
}
