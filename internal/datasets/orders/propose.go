package orders

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"footfall/internal/datasets/tables"
	"footfall/messages"
)

// SampleRows is a good number of rows for [Propose].
const SampleRows = 10_000

// Propose derives a mapping from the names of the columns and from sample rows. It takes a built-in
// mapping if its columns are there. The caller should show the result: a column may be missing, and
// [Convert] then says which.
func Propose(t *tables.Table, sample []tables.Row) *Mapping {
	if m := FindReady(t.Columns); m != nil {
		m.Complete(t, sample)
		return m
	}
	p := proposal{table: t, sample: sample, m: new(Mapping)}
	p.assign()
	p.timeOfDay()
	p.m.guessDates(t, sample)
	p.amounts()
	p.charges()
	p.rules()
	return p.m
}

// Complete infers the order of day and month from the rows, if the mapping does not set it.
func (m *Mapping) Complete(t *tables.Table, sample []tables.Row) {
	if m.Name != "" {
		m.LimitTo(t.Columns)
	}
	if m.Dates == "" && m.Check(t.Columns) == nil {
		m.guessDates(t, sample)
	}
}

type proposal struct {
	table  *tables.Table
	sample []tables.Row
	m      *Mapping
	// used has the columns that have a meaning already.
	used []string
}

// values yields the values of a column that are not empty.
func (p *proposal) values(column string) func(yield func(*tables.Row, []byte) bool) {
	i := slices.Index(p.table.Columns, column)
	return func(yield func(*tables.Row, []byte) bool) {
		for r := range p.sample {
			if v := bytes.TrimSpace(p.sample[r].Fields[i]); len(v) > 0 && !yield(&p.sample[r], v) {
				return
			}
		}
	}
}

// share returns how many of a column's values pass a test, from 0 to 1, and their number.
func (p *proposal) share(column string, test func(*tables.Row, []byte) bool) (share float64, n int) {
	passed := 0
	for row, v := range p.values(column) {
		if n++; test(row, v) {
			passed++
		}
	}
	return float64(passed) / float64(max(n, 1)), n
}

func (p *proposal) isNumber(row *tables.Row, v []byte) bool {
	_, ok := messages.ParseMoneyText(v, p.table.Files[row.File].DecimalComma)
	return ok
}

func isTime(_ *tables.Row, v []byte) bool {
	if _, ok := parseTime(v, DayFirst); ok {
		return true
	}
	_, ok := parseTime(v, MonthFirst)
	return ok
}

// fits reports whether the values of a column can have a meaning.
func (p *proposal) fits(role, column string) bool {
	switch role {
	case "time":
		share, n := p.share(column, isTime)
		return n == 0 || share > .9
	case "total", "shipping", "tax", "order_discount", "refunded", "quantity", "price", "amount", "discount":
		share, n := p.share(column, p.isNumber)
		return n == 0 || share > .95 && (role != "tax" || !p.isRate(column))
	case "currency":
		share, _ := p.share(column, func(_ *tables.Row, v []byte) bool { return len(v) == 3 })
		return share > .9
	case "order", "customer":
		_, n := p.share(column, isTime)
		return n > 0
	}
	return true
}

// isRate reports whether a column has percentages: many rows share up to three values above zero.
func (p *proposal) isRate(column string) bool {
	rates, n := map[int64]bool{}, 0
	for row, v := range p.values(column) {
		if rate, _ := messages.ParseMoneyText(v, p.table.Files[row.File].DecimalComma); rate != 0 {
			if rates[rate] = true; len(rates) > 3 || rate > 30*messages.MoneyScale {
				return false
			}
			n++
		}
	}
	return n >= 20
}

// sparseRoles are the meanings whose column may be empty in most rows.
var sparseRoles = []string{"refunded", "discount", "order_discount", "store", "shipping", "tax"}

// assign gives each meaning the column with the best name.
func (p *proposal) assign() {
	type candidate struct {
		score  int
		role   role
		column string
	}
	var all []candidate
	for _, r := range roles {
		for _, column := range p.table.Columns {
			if score := p.nameScore(r.name, column); score > 0 {
				if _, n := p.share(column, isTime); n*2 < len(p.sample) && !slices.Contains(sparseRoles, r.name) {
					score -= 300 // mostly empty
				}
				all = append(all, candidate{score, r, column})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(b.score, a.score) })
	for _, c := range all {
		if names := c.role.names(&p.m.Columns); len(*names) == 0 && !slices.Contains(p.used, c.column) && p.fits(c.role.name, c.column) {
			*names = Names{c.column}
			p.used = append(p.used, c.column)
		}
	}
}

// partialScore is the best score of a column whose name only begins or ends with a common one.
const partialScore = 500

// nameScore rates how well the name of a column fits a meaning; 0 is not at all.
func (p *proposal) nameScore(role, column string) int {
	name := Normalize(strings.TrimPrefix(column, p.table.Files[0].Lines+"."))
	best := 0
	for i, known := range commonNames[role] {
		switch {
		case name == known:
			return 1000 - i
		case len(known) > 3 && !slices.Contains(exactRoles, role) && (strings.HasPrefix(name, known+" ") || strings.HasSuffix(name, " "+known)):
			best = max(best, partialScore-i)
		}
	}
	return best
}

// named returns the unused column with the best name for a meaning that [Columns] does not have.
func (p *proposal) named(role string) string {
	best, high := "", 0
	for _, column := range p.table.Columns {
		if score := p.nameScore(role, column); score > high && !slices.Contains(p.used, column) {
			best, high = column, score
		}
	}
	return best
}

// timeOfDay adds a column with the time of day to one with dates.
func (p *proposal) timeOfDay() {
	column := p.named("time of day")
	if column == "" {
		return
	}
	if len(p.m.Columns.Time) == 0 {
		if p.fits("time", column) {
			p.m.Columns.Time = Names{column}
			p.used = append(p.used, column)
		}
		return
	}
	dated, _ := p.share(p.m.Columns.Time[0], func(_ *tables.Row, v []byte) bool {
		m, ok := parseTime(v, DayFirst)
		return ok && m.hasTime
	})
	clock, n := p.share(column, func(_ *tables.Row, v []byte) bool {
		m, ok := parseTime(append([]byte("2026-01-01 "), v...), DayFirst)
		return ok && m.hasTime
	})
	if dated == 0 && n > 0 && clock > .9 {
		p.m.Columns.Time = append(p.m.Columns.Time, column)
		p.used = append(p.used, column)
	}
}

// guessDates finds out whether 03/04/2026 is in March or in April. If the sample allows both,
// [Convert] looks at the whole file.
func (m *Mapping) guessDates(t *tables.Table, sample []tables.Row) {
	r := newReader(m, t, time.UTC, new(reasons))
	if len(r.at) == 0 {
		return
	}
	failures := func(order DateOrder) (failed int) {
		for i := range sample {
			if _, ok := parseTime(r.joined(&sample[i], r.at, ' ', bytes.TrimSpace), order); !ok {
				failed++
			}
		}
		return failed
	}
	dayFailed, monthFailed := failures(DayFirst), failures(MonthFirst)
	if dayFailed < monthFailed {
		m.Dates = DayFirst
	} else if monthFailed < dayFailed {
		m.Dates = MonthFirst
	}
}

// amounts decides whether a price is a unit price, and whether an amount is a line total or an
// order total.
func (p *proposal) amounts() {
	c := &p.m.Columns
	if len(c.Quantity) > 0 && len(c.Price)+len(c.Amount) == 1 {
		one := append(slices.Clone(c.Price), c.Amount...)
		switch piece, line := p.votes(one[0]); {
		case piece > 3*line:
			c.Price, c.Amount = one, nil
		case line > 3*piece:
			c.Price, c.Amount = nil, one
		}
	}
	if len(c.Price) > 0 && len(c.Amount) > 0 {
		c.Price = nil // the amount is the line total
	}
	if len(c.Total) == 0 || len(c.Order) == 0 {
		return
	}
	// A total that differs between the rows of an order is a line total.
	if p.differing(c.Total[0]) > .5 {
		if len(c.Amount) == 0 {
			c.Amount, c.Price = c.Total, nil
		}
		c.Total = nil
	}
}

// differing returns the share of an order's further rows whose value in a column is another than in
// the row before.
func (p *proposal) differing(column string) float64 {
	last, rows, differs := map[string]string{}, 0, 0
	order := slices.Index(p.table.Columns, p.m.Columns.Order[0])
	for row, v := range p.values(column) {
		number := string(row.Fields[order])
		if before, known := last[number]; known {
			if rows++; before != string(v) {
				differs++
			}
		}
		last[number] = string(v)
	}
	return float64(differs) / float64(max(rows, 1))
}

// charges decides whether shipping and tax belong to the order or to the line. Without a total
// they are added to the lines, so it replaces an amount that includes them with the one that does
// not.
func (p *proposal) charges() {
	c := &p.m.Columns
	charges := slices.Concat(c.Shipping, c.Tax)
	ofLine := func(names Names) bool { return len(names) > 0 && (len(c.Order) == 0 || p.differing(names[0]) > .05) }
	if ofLine(c.Shipping) {
		c.Shipping, c.LineShipping = nil, c.Shipping
	}
	if ofLine(c.Tax) {
		c.Tax, c.LineTax = nil, c.Tax
	}
	if len(charges) == 0 || len(c.Amount) == 0 || len(c.Total) > 0 {
		return
	}
	amount := func(row *tables.Row, column string) int64 {
		v, _ := messages.ParseMoneyText(row.Fields[slices.Index(p.table.Columns, column)], p.table.Files[row.File].DecimalComma)
		return v
	}
	for _, column := range p.table.Columns {
		charged, agree := 0, 0
		for row := range p.values(c.Amount[0]) {
			sum := int64(0)
			for _, name := range charges {
				sum += amount(row, name)
			}
			if sum == 0 {
				continue
			}
			if charged++; amount(row, column)+sum == amount(row, c.Amount[0]) {
				agree++
			}
		}
		if agree*2 > charged {
			c.Amount = Names{column}
			return
		}
	}
}

// votes looks for products that were bought in different quantities. If the value stays the same,
// it is a unit price; if it grows with the quantity, it is a line total.
func (p *proposal) votes(column string) (piece, line int) {
	c := &p.m.Columns
	if len(c.Product) == 0 {
		return 0, 0
	}
	type seen struct{ quantity, value int64 }
	products := map[string]seen{}
	product, quantity := slices.Index(p.table.Columns, c.Product[0]), slices.Index(p.table.Columns, c.Quantity[0])
	for row, v := range p.values(column) {
		comma := p.table.Files[row.File].DecimalComma
		value, ok := messages.ParseMoneyText(v, comma)
		n, counted := messages.ParseMoneyText(row.Fields[quantity], comma)
		if !ok || !counted || value <= 0 || n <= 0 {
			continue
		}
		key := string(row.Fields[product])
		before, known := products[key]
		if !known {
			products[key] = seen{n, value}
			continue
		}
		if before.quantity == n {
			continue
		}
		if before.value == value {
			piece++
		} else if one, ok := messages.MultiplyMoney(before.value, n); ok {
			if other, ok := messages.MultiplyMoney(value, before.quantity); ok && max(one-other, other-one) <= max(n, before.quantity)/messages.MoneyScale*100 {
				line++
			}
		}
	}
	return piece, line
}

// rules finds rows that are refunds, cancelled or not paid yet, by the words in their status and
// type.
func (p *proposal) rules() {
	m := p.m
	if column := p.named("cancelled at"); column != "" {
		m.Rows = append(m.Rows, Rule{CancelledRow, Conditions{column: {"*"}}})
		p.used = append(p.used, column)
	}
	if column := p.named("status"); column != "" {
		p.rule(CancelledRow, column, cancelledWords)
		p.rule(UnpaidRow, column, waitingWords)
		p.used = append(p.used, column)
	}
	if column := p.named("type"); column != "" {
		p.rule(CancelledRow, column, cancelledWords[:len(cancelledWords)-5]) // here, "refunded" is no state
		p.rule(RefundRow, column, refundWords)
	}
}

// rule adds the values of a column that begin with one of the words.
func (p *proposal) rule(kind RowKind, column string, words []string) {
	found := map[string]bool{}
	for _, v := range p.values(column) {
		if len(found) > 20 {
			return // no status
		}
		value := Normalize(string(v))
		if slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(value, w) }) {
			found[strings.ToLower(string(v))] = true
		}
	}
	if len(found) == 0 {
		return
	}
	p.m.Rows = append(p.m.Rows, Rule{kind, Conditions{column: slices.Sorted(maps.Keys(found))}})
}
