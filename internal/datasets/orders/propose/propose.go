// Package propose derives the mapping of a table of orders from its values and from the names of
// its columns. What they leave open becomes a doubt of the mapping.
package propose

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/lexicon"
	"footfall/internal/datasets/tables"
)

// Propose derives a mapping from sample rows and the names of their columns, or takes a built-in
// one that fits. The mapping's Evidence says what the values show, and its Doubts what they leave
// open. If a necessary column is missing, [orders.Mapping.Check] says which.
//
// It works in this sequence: the time, the number of the order, the customer, the rows that are no
// sales, the sums that hold in the others, and the rules for states.
func Propose(t *tables.Table, sample []tables.Row) *orders.Mapping {
	p := newProposal(t, sample)
	if m := orders.FindReady(t.Columns); m != nil && p.fits(m) {
		m.Complete(t, sample)
		m.Evidence = append(m.Evidence, p.explain(m)...)
		return m
	}
	if keys := p.customerKeys(); len(keys) > 0 && keys[0].kind != byGuess {
		p.customer = keys[0].sampleColumn // until the orders are known
	}
	p.findTime()
	p.findOrder()
	for _, c := range p.columns {
		c.compareRows(p.orders)
	}
	p.findCustomer()
	if p.order == nil {
		p.orders = groupRows(p.rows, p.visit)
	}
	p.dropNumberedItems()
	p.findDetails()
	if p.rowsAreOrders = p.order == nil && p.product == nil && p.best("quantity", p.isQuantity) == nil; p.rowsAreOrders || len(p.orders) == 0 {
		p.orders = groupRows(p.rows, formatCount)
	}
	p.findFlags()
	p.orders = p.findSummaries(p.orders)
	p.states = p.stateColumns()
	p.findMoney(p.sales(p.states))
	p.checkSummaries()
	p.checkNotation()
	p.findCopies()
	p.findStates(p.states)
	p.checkReturns()
	p.checkPayments()
	p.checkLabels()
	p.m.Complete(t, sample)
	return p.m
}

// proposal is the state of [Propose].
type proposal struct {
	m       *orders.Mapping
	table   *tables.Table
	sample  []tables.Row
	columns []*sampleColumn
	rows    int
	// orders has the rows of each order. The sample may lack some.
	orders [][]int
	// These are the columns that were chosen so far. Each may be nil.
	order, time, customer, currency, product, quantity, paidAt *sampleColumn
	// paid is the amount of the most likely reading.
	paid   moneyBase
	states []*stateColumn
	// rowsAreOrders is set if the table has neither numbers of orders nor signs of line items.
	rowsAreOrders bool
	// summarized is set if orders have a row with their sums that no rule skips.
	summarized bool
	// refundFlags select the rows that a flag or a date marks as refunds or as refunded.
	refundFlags []orders.Rule
}

func newProposal(t *tables.Table, sample []tables.Row) *proposal {
	p := &proposal{m: new(orders.Mapping), table: t, sample: sample, rows: len(sample)}
	for i := range t.Columns {
		p.columns = append(p.columns, profileColumn(t, sample, i))
	}
	if p.isSample() {
		p.say("The following counts are from a sample of %s.", countOf(p.rows, "row"))
	}
	return p
}

// isSample reports whether the files may have more rows.
func (p *proposal) isSample() bool { return p.rows > orders.SampleRows/2 }

func (p *proposal) say(format string, args ...any) {
	p.m.Evidence = append(p.m.Evidence, fmt.Sprintf(format, args...))
}

func (p *proposal) ask(question, evidence string, readings ...orders.Reading) {
	p.m.Doubts = append(p.m.Doubts, orders.Doubt{Question: question, Evidence: evidence, Readings: readings[:min(len(readings), maxReadings)]})
}

// column returns the column with a name, or nil.
func (p *proposal) column(name string) *sampleColumn {
	if i := slices.IndexFunc(p.columns, func(c *sampleColumn) bool { return c.name == name }); i >= 0 {
		return p.columns[i]
	}
	return nil
}

// filter returns the columns without a meaning that pass a test.
func (p *proposal) filter(test func(*sampleColumn) bool) []*sampleColumn {
	return slices.DeleteFunc(slices.Clone(p.columns), func(c *sampleColumn) bool { return c.used || !test(c) })
}

// best returns the column whose whole name fits a meaning best, or nil. It considers the columns
// with values and without a meaning that pass a test, which may be nil.
func (p *proposal) best(meaning string, test func(*sampleColumn) bool) (best *sampleColumn) {
	var high lexicon.Score
	for _, c := range p.columns {
		if score := c.words.Match(meaning); score.Exact() && score > high && !c.used && c.filled > 0 && (test == nil || test(c)) {
			best, high = c, score
		}
	}
	return best
}

// dropNumberedItems leaves out line items that stand side by side, as in "Item 1 SKU" and "Item 2
// SKU", if the order has a total. A mapping would give all its money to the first.
func (p *proposal) dropNumberedItems() {
	families := map[string][]*sampleColumn{}
	for _, c := range p.filter(func(c *sampleColumn) bool {
		return c.words.Has("product", "line") && !c.ofLine() && digits.MatchString(c.name)
	}) {
		key := digits.ReplaceAllString(c.name, "")
		families[key] = append(families[key], c)
	}
	if cmp.Or(p.best("paid", isNumeric), p.best("total", isNumeric)) == nil {
		return
	}
	for _, family := range families {
		for _, c := range family {
			c.used = len(family) > 1
		}
	}
}

var digits = regexp.MustCompile(`\d+`)

// findDetails chooses the columns that change neither revenue nor customers, and the currency.
func (p *proposal) findDetails() {
	take := func(meaning string, to *orders.Names, test func(*sampleColumn) bool) *sampleColumn {
		c := p.best(meaning, test)
		if c != nil {
			*to, c.used = append(*to, c.name), true
		}
		return c
	}
	to := &p.m.Columns
	if p.currency = take("currency", &to.Currency, isCurrency); p.currency == nil {
		p.currency = take("converted currency", &to.Currency, isCurrency)
	}
	if codes := p.filter(func(c *sampleColumn) bool {
		return c.share(func(v string) bool { return len(v) == 3 && lexicon.Parse(v).Has("currency code") }) > .9
	}); p.currency == nil && len(codes) > 0 {
		p.currency, to.Currency, codes[0].used = codes[0], codes[0].names(), true
	}
	take("timezone", &to.Timezone, nil)
	isLabel := func(c *sampleColumn) bool { return c.isKey() && !c.email && (!c.flag || c.numbers != nil) }
	isText := func(c *sampleColumn) bool { return isLabel(c) && c.numbers == nil }
	take("store", &to.Store, isLabel)
	take("channel", &to.Channel, isText)
	take("refund of", &to.RefundOf, isLabel)
	if p.order == nil { // no order would have the number that a refund names
		to.RefundOf = nil
	}
	// "Items" may be a count, and "Name" or "Reference" may belong to the order.
	isProduct := func(c *sampleColumn) bool {
		if c.words.Has("order") && c.words.Has("id") && !c.words.Has("name", "sku") && len(c.counts) == c.filled { // the ID of the line item
			return false
		}
		return isLabel(c) && (c.words.Has("sku") || c.words.Has("product", "line") && (c.numbers == nil || c.words.Has("id", "reference") && c.largest > 20 ||
			c.words.Has("id", "number") && !c.words.Has("order", "line")) || !c.words.Has("product", "line") && !c.ofOrder() && (c.ofLine() || len(c.counts) < c.filled))
	}
	p.product = take("product", &to.Product, isProduct)
	name := take("product name", &to.ProductName, func(c *sampleColumn) bool {
		return isText(c) && isProduct(c) && (c.ofLine() || c.words.Has("product", "line"))
	})
	if name != nil && (p.product == nil || p.product.filled < name.filled) {
		to.Product, p.product = append(to.Product, name.name), cmp.Or(p.product, name)
	}
	category := take("category", &to.Category, isLabel)
	take("brand", &to.Brand, isText)
	if take("department", &to.Department, isLabel) == nil {
		to.Department = category.names()
	}
	p.product = cmp.Or(p.product, category)
	if c := p.best("consent", func(c *sampleColumn) bool { return c.flag }); c != nil {
		if c.used = true; p.m.Attributes == nil {
			p.m.Attributes = map[string]orders.Names{}
		}
		p.m.Attributes[orders.AcceptsMarketing], p.m.Consent = c.names(), map[string]orders.Names{"email": c.names()}
	}
}

func isCurrency(c *sampleColumn) bool {
	return c.numbers == nil && c.share(func(v string) bool { return len(v) == 3 }) > .9
}

// fits reports whether a built-in mapping knows all columns that may change the revenue. A total
// includes any discounts and charges.
func (p *proposal) fits(m *orders.Mapping) bool {
	lacksRefunded := len(m.Columns.Refunded) > 0 && !slices.ContainsFunc(m.Columns.Refunded, func(name string) bool { return p.column(name) != nil })
	foreign := p.filter(func(c *sampleColumn) bool {
		switch {
		case c.filled == 0 || c.numbers != nil && c.nonzero == 0:
			return false
		case lacksRefunded && (c.words.Has("refund", "refunded") || c.words.Has("status") && c.share(func(v string) bool { return lexicon.Is(v, "refunded", "partly refunded") }) > 0):
			return true
		case m.Knows(c.name):
			return false
		}
		if money := newMoneyColumn(c); money != nil && c.numbers != nil && (money.exact || !c.whole) && money.role >= discountRole && money.role <= extraRole {
			return len(m.Columns.Total) == 0
		}
		return c.words.Has("refund", "refunded", "cancelled", "test") && !c.words.Has("remark") || c.words.Has("status") && c.words.Match("status").Exact()
	})
	if len(foreign) > 0 {
		p.say("The columns resemble the export %s, but its built-in mapping would not account for %s.", m.Name, listColumns(foreign))
	}
	return len(foreign) == 0
}

// explain returns the evidence for a built-in mapping.
func (p *proposal) explain(m *orders.Mapping) []string {
	first := func(names orders.Names) *sampleColumn {
		if len(names) == 0 {
			return nil
		}
		return p.column(names[0])
	}
	p.order, p.time, p.customer = first(m.Columns.Order), first(m.Columns.Time), first(m.Columns.Customer)
	if p.order == nil || p.order.filled == 0 {
		return nil
	}
	p.groupOrders()
	if p.customer != nil {
		k := &customerKey{sampleColumn: p.customer}
		k.count(p.orders)
		k.nobody = nil
		p.describeCustomers(k)
	}
	columns, quantities := p.moneyColumns(p.orders)
	newSumSearch(p.orders, columns, quantities).run()
	for _, c := range columns {
		if slices.Contains(m.Columns.Total, c.name) || slices.Contains(m.Columns.Amount, c.name) {
			for _, s := range c.chain() {
				if text := s.String(); !slices.Contains(p.m.Evidence, text) {
					p.say("%s", text)
				}
			}
		}
	}
	return p.m.Evidence
}
