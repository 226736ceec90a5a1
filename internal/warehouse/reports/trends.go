package reports

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"footfall/behavior"
	"footfall/messages"
)

// trends is the report on what rises and falls.
var trends = &Report{
	Name: "trends", Title: "What rises and falls",
	Description: "Departments or products in four weeks, against the four weeks before and the same weeks of last year. Those that gained or lost the most money come first.",
	Parameters: []Parameter{
		{Name: "by", Description: "department or product", Otherwise: "department", Values: []string{"department", "product"}},
		{Name: "date", Description: "the last day of the four weeks", Otherwise: "yesterday"},
		{Name: "year_ago", Description: "the last day of the four weeks of last year; change it for holidays that move", Otherwise: "364 days before the date, the same day of the week"},
		{Name: "rows", Description: "how many departments or products, up to 200", Otherwise: "20"},
	},
	Cubes: map[string]func(context.Context, *History, Parameters) (Cube, error){
		"sums": trendCube(func(all []*baskets, by level, c compared, _ Parameters) (Cube, error) {
			return trendsOf(all, by, c), nil
		}),
		"departments": trendCube(func(all []*baskets, _ level, c compared, p Parameters) (Cube, error) {
			products, err := listIn[string](p)
			return departmentsOf(all, products, c), err
		}),
	},
	Table:  trendTable,
	Gauges: []string{"spend", "spend_change", "spend_change_year"},
}

const (
	periodWeeks = 4
	periodDays  = 7 * periodWeeks
	yearDays    = 364
)

// The periods that the report compares.
const (
	thisTime = iota
	timeBefore
	yearAgo
	periods
)

// compared has the last day of each period.
type compared [periods]int32

func comparedIn(p Parameters, today int32) (c compared, err error) {
	if c[thisTime], err = p.Day("date", today-1); err != nil {
		return c, err
	}
	c[timeBefore] = c[thisTime] - periodDays
	if c[yearAgo], err = p.Day("year_ago", c[thisTime]-yearDays); err == nil && c[yearAgo] > c[timeBefore]-periodDays {
		err = &messages.FieldError{Field: "year_ago", Reason: "must be before " + behavior.FormatDate(c[timeBefore]-periodDays+1) + ", where the other weeks begin"}
	}
	return c, err
}

// trendCube makes a cube of what was bought in the periods, and in the weeks for which the report
// together needs it.
func trendCube(compute func([]*baskets, level, compared, Parameters) (Cube, error)) func(context.Context, *History, Parameters) (Cube, error) {
	return func(ctx context.Context, h *History, p Parameters) (Cube, error) {
		c, err := comparedIn(p, h.Today)
		if err != nil {
			return nil, err
		}
		by, err := levelOf(p)
		if err != nil {
			return nil, err
		}
		all, err := h.baskets(ctx, []window{{c[thisTime] - 7*mostWeeks + 1, c[thisTime]}, {c.first(yearAgo), c[yearAgo]}})
		if err != nil {
			return nil, err
		}
		return compute(all, by, c, p)
	}
}

// of returns the period of a day; periods if it is in none.
func (c *compared) of(day int32) int {
	for i, last := range c {
		if last-periodDays < day && day <= last {
			return i
		}
	}
	return periods
}

func (c *compared) first(period int) int32 { return c[period] - periodDays + 1 }

func dates(first, last int32) string {
	return behavior.FormatDate(first) + " to " + behavior.FormatDate(last)
}

// The sums of a department or product.
const (
	sumSpend     = iota * periods // for each period
	sumOrders                     // for each period
	sumCustomers                  // for each period
	sumStopped                    // customers who bought before, but not this time
)

const (
	sumStoppedSpend = sumStopped + 1 + iota // what they spent before
	sumStarted                              // customers who bought this time, but not before
	sumStartedSpend                         // what they spent this time
	trendSums
)

type trendRow [trendSums]int64

func (r *trendRow) add(other *trendRow) {
	for i, v := range other {
		r[i] += v
	}
}

// The keys of the cube: itemKey and the name of a department or product, or one of the others.
const (
	itemKey   = "="
	allKey    = "all"
	repaidKey = "repaid"
	// weeksKey has the number of orders in each week of each period, the latest one first.
	weeksKey = "weeks"
)

// personal has the sums of one customer for a department or product.
type personal struct {
	spend  [periods]int64
	orders [periods]int32
	// last is the order that was counted last, from 1 on.
	last int32
}

// tally adds up customers.
type tally struct {
	rows  []trendRow // by the number of the department or product
	weeks trendRow
	// own has the sums of the current customer, and touched where they are.
	own     []personal
	touched []uint32
	orders  int32
}

func newTally(items int) *tally {
	return &tally{rows: make([]trendRow, items), own: make([]personal, items)}
}

// add adds to what the current customer has spent in a period, with the current order.
func (t *tally) add(item uint32, period int, amount int64) {
	p := &t.own[item]
	if p.last == 0 {
		t.touched = append(t.touched, item)
	}
	if p.last != t.orders {
		p.last = t.orders
		p.orders[period]++
	}
	p.spend[period] += amount
}

// finish adds the current customer to the rows.
func (t *tally) finish() {
	for _, item := range t.touched {
		p, r := &t.own[item], &t.rows[item]
		for i := range periods {
			r[sumSpend+i] += p.spend[i]
			r[sumOrders+i] += int64(p.orders[i])
			if p.orders[i] > 0 {
				r[sumCustomers+i]++
			}
		}
		if bought, did := p.orders[thisTime] > 0, p.orders[timeBefore] > 0; did && !bought {
			r[sumStopped]++
			r[sumStoppedSpend] += p.spend[timeBefore]
		} else if bought && !did {
			r[sumStarted]++
			r[sumStartedSpend] += p.spend[thisTime]
		}
		*p = personal{}
	}
	t.touched, t.orders = t.touched[:0], 0
}

// trendsOf adds up departments or products.
func trendsOf(all []*baskets, by level, c compared) Cube {
	of, names := all[0].goods.by(by)
	total, repaid := uint32(len(names)), uint32(len(names)+1)
	sum := addUp(all, func() *tally { return newTally(len(names) + 2) }, func(t *tally, b *baskets) {
		b.each(func(day int32) bool { return c.of(day) < periods }, func(_ string, orders []basket) {
			for i := range orders {
				o := &orders[i]
				period := c.of(o.day)
				t.orders++
				t.weeks[period*periodWeeks+int(c[period]-o.day)/7]++
				t.add(total, period, -o.repaid)
				if o.repaid != 0 {
					t.add(repaid, period, -o.repaid)
				}
				for _, l := range o.lines {
					t.add(of[l.pair], period, l.amount)
					t.own[total].spend[period] += l.amount
				}
			}
			t.finish()
		})
	}, func(into, from *tally) {
		into.weeks.add(&from.weeks)
		for i := range from.rows {
			into.rows[i].add(&from.rows[i])
		}
	})
	out := make(Cube, len(sum.rows)+1)
	out[weeksKey] = sum.weeks[:]
	for i := range sum.rows {
		r := &sum.rows[i]
		switch item := uint32(i); {
		case *r == trendRow{}:
		case item == total:
			out[allKey] = r[:]
		case item == repaid:
			out[repaidKey] = r[:]
		default:
			out[itemKey+names[i]] = r[:]
		}
	}
	return out
}

// departmentsOf counts the lines of some products by department.
func departmentsOf(all []*baskets, products []string, c compared) Cube {
	g := all[0].goods
	product, _ := g.by(byProduct)
	department, titles := g.by(byDepartment)
	place := placesOf(g, byProduct, products)
	type lines map[uint32]int64 // by pair
	sum := addUp(all, func() lines { return lines{} }, func(s lines, b *baskets) {
		b.each(func(day int32) bool { return c.of(day) <= timeBefore }, func(_ string, orders []basket) {
			for _, o := range orders {
				for _, l := range o.lines {
					if place[product[l.pair]] > 0 {
						s[l.pair]++
					}
				}
			}
		})
	}, func(into, from lines) {
		for pair, n := range from {
			into[pair] += n
		}
	})
	out := Cube{}
	for pair, n := range sum {
		out[strconv.Itoa(place[product[pair]]-1)+departmentMark+titles[department[pair]]] = []int64{n}
	}
	return out
}

// trendTable makes the table.
func trendTable(ctx context.Context, q *Query) (*Table, error) {
	c, err := comparedIn(q.Parameters, q.Today)
	if err != nil {
		return nil, err
	}
	by, err := levelOf(q.Parameters)
	if err != nil {
		return nil, err
	}
	limit, err := q.Parameters.Count("rows", 20, 1, 200)
	if err != nil {
		return nil, err
	}
	cube, err := q.Cube(ctx, "sums", nil)
	if err != nil {
		return nil, err
	}
	m := &trendMaker{by: by, compared: c}
	copy(m.weeks[:], cube[weeksKey])
	out := &Table{Columns: m.columns(), Notes: m.notes()}
	if all := cube[allKey]; all != nil {
		out.Rows = append(out.Rows, m.row("all", "", trendRow(all), nil))
	}
	items := make([]trendItem, 0, len(cube))
	for key, sums := range cube {
		if name, ok := strings.CutPrefix(key, itemKey); ok || key == repaidKey {
			items = append(items, trendItem{name, key == repaidKey, trendRow(sums)})
		}
	}
	slices.SortFunc(items, m.compare)
	items = items[:min(len(items), limit)]
	if by == byDepartment {
		for i := range items {
			out.Rows = append(out.Rows, m.itemRow(&items[i], ""))
		}
		return out, nil
	}
	return out, m.products(ctx, q, items, out)
}

// trendItem is a department or product, or the refunds that name none.
type trendItem struct {
	name   string
	repaid bool
	sums   trendRow
}

func (i *trendItem) change() int64 { return i.sums[sumSpend+thisTime] - i.sums[sumSpend+timeBefore] }

// trendMaker makes the rows of the table.
type trendMaker struct {
	compared
	by    level
	weeks trendRow
}

// known reports whether the history has begun before a period. Otherwise a comparison with it would
// show a rise that there was not.
func (m *trendMaker) known(period int) bool { return m.weeks[period*periodWeeks+periodWeeks-1] > 0 }

// compare puts the largest change of money first, and the largest spend if there is nothing to
// compare with.
func (m *trendMaker) compare(a, b trendItem) int {
	size := func(i *trendItem) int64 {
		if !m.known(timeBefore) {
			return i.sums[sumSpend+thisTime]
		}
		return max(i.change(), -i.change())
	}
	return cmp.Or(cmp.Compare(size(&b), size(&a)), strings.Compare(a.name, b.name))
}

func (m *trendMaker) columns() []Column {
	out := []Column{{"department", "Department", Text}}
	if m.by == byProduct {
		out = []Column{{"product", "Product", Text}, {"department", "Department", Text}}
	}
	out = append(out, Column{"spend", "Spend", Amount}, Column{"spend_change", "Change", Amount})
	if m.known(yearAgo) {
		out = append(out, Column{"spend_change_year", "Change in a year", Amount})
	}
	return append(out, []Column{
		{"orders", "Orders", Count},
		{"orders_change", "Change", Count},
		{"customers", "Customers", Count},
		{"customers_change", "Change", Count},
		{"status", "", Text},
		{"causes", "Caused by", Count},
		{"causes_spend", "Their part", Amount},
		{"where", "Customers", Where},
	}...)
}

// causes are customers who have changed the spend.
type causes struct {
	customers int
	spend     int64
	where     string
}

func (m *trendMaker) row(name, department string, r trendRow, by *causes) []any {
	cells := []any{name}
	if m.by == byProduct {
		cells = append(cells, given(department))
	}
	// change compares with a period whose history is known.
	change := func(sum, period int) (int64, bool) { return r[sum+thisTime] - r[sum+period], m.known(period) }
	money := func(v int64, ok bool) any {
		if !ok {
			return nil
		}
		return Money(v)
	}
	count := func(v int64, ok bool) any {
		if !ok {
			return nil
		}
		return v
	}
	cells = append(cells, Money(r[sumSpend]), money(change(sumSpend, timeBefore)))
	if m.known(yearAgo) {
		cells = append(cells, money(change(sumSpend, yearAgo)))
	}
	cells = append(
		cells,
		r[sumOrders], count(change(sumOrders, timeBefore)), r[sumCustomers], count(change(sumCustomers, timeBefore)), given(m.status(r)),
	)
	if by == nil || by.customers == 0 {
		return append(cells, nil, nil, nil)
	}
	return append(cells, by.customers, Money(by.spend), by.where)
}

// given returns nil for a missing text.
func given(s string) any {
	if s == "" {
		return nil
	}
	return s
}

// status says what is new and what has gone, compared with the weeks before.
func (m *trendMaker) status(r trendRow) string {
	switch {
	case !m.known(timeBefore):
		return ""
	case r[sumOrders+thisTime] == 0 && r[sumOrders+timeBefore] > 0:
		return "gone"
	case r[sumOrders+thisTime] > 0 && r[sumOrders+timeBefore] == 0 && r[sumOrders+yearAgo] > 0:
		return "back"
	case r[sumOrders+thisTime] > 0 && r[sumOrders+timeBefore] == 0:
		return "new"
	default:
		return ""
	}
}

// itemRow makes a row whose customers have stopped or started buying a product, or in a department.
func (m *trendMaker) itemRow(i *trendItem, department string) []any {
	switch {
	case i.repaid:
		return m.row("partial refunds", "", i.sums, nil)
	case i.name == "":
		return m.row([levels]string{"no department", "no product"}[m.by], department, i.sums, nil)
	case !m.known(timeBefore):
		return m.row(i.name, department, i.sums, nil)
	}
	bought := func(period int) string {
		return shoppingDaysIn(m.by, i.name, window{m.first(period), m.compared[period]})
	}
	by := &causes{int(i.sums[sumStarted]), i.sums[sumStartedSpend], bought(thisTime) + " > 0 && " + bought(timeBefore) + " == 0"}
	if i.change() < 0 {
		by = &causes{int(i.sums[sumStopped]), -i.sums[sumStoppedSpend], bought(timeBefore) + " > 0 && " + bought(thisTime) + " == 0"}
	}
	return m.row(i.name, department, i.sums, by)
}

// products adds the rows of products, each with its most frequent department.
func (m *trendMaker) products(ctx context.Context, q *Query, items []trendItem, out *Table) error {
	names := make([]string, len(items))
	for i := range items {
		names[i] = items[i].name
	}
	cube, err := askAbout(ctx, q, "departments", names)
	if err != nil {
		return err
	}
	for i := range items {
		out.Rows = append(out.Rows, m.itemRow(&items[i], strings.Join(highest(cube, strconv.Itoa(i)+departmentMark, 1), "")))
	}
	return nil
}

// notes say what is compared, and what would mislead: weeks without data, and holidays of only one
// period.
func (m *trendMaker) notes() []string {
	with, missing := []string(nil), []string(nil)
	for period, name := range [...]string{timeBefore: "the four weeks before", yearAgo: dates(m.first(yearAgo), m.compared[yearAgo])} {
		switch {
		case period == thisTime:
		case m.known(period):
			with = append(with, name)
		default:
			missing = append(missing, name)
		}
	}
	first := dates(m.first(thisTime), m.compared[thisTime])
	if len(with) > 0 {
		first += ", compared with " + strings.Join(with, " and with ")
	}
	out := []string{first + "."}
	if len(missing) > 0 {
		out = append(out, "The history begins too late to compare with "+strings.Join(missing, " or with ")+".")
	}
	var gaps []window // from the latest one back
	for i, orders := range m.weeks[:periods*periodWeeks] {
		if period := i / periodWeeks; orders > 0 || period != thisTime && !m.known(period) {
			continue
		}
		last := m.compared[i/periodWeeks] - int32(7*(i%periodWeeks))
		if n := len(gaps); n > 0 && gaps[n-1].first == last+1 {
			gaps[n-1].first = last - 6
		} else {
			gaps = append(gaps, window{last - 6, last})
		}
	}
	for _, gap := range gaps {
		out = append(out, "There are no orders from "+dates(gap.first, gap.last)+".")
	}
	if m.known(yearAgo) {
		out = append(out, m.holidays()...)
	}
	return out
}
