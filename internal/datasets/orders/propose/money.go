package propose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
)

// moneyReading is one way to compute what was paid: a base, plus terms that it does not include.
type moneyReading struct {
	moneyBase
	terms []moneyTerm
	// included are the charges and discounts that the base includes, or that do not count.
	included []*moneyColumn
	// perLine is set if the base's rows are added up.
	perLine bool
	// asTotal is set if the base counts as the order's total, although its name does not say so.
	asTotal bool
	// reasons say why the reading is not certain, and facts what speaks for it.
	reasons, facts []string
}

func (r moneyReading) amounts() []float64 {
	values := slices.Clone(r.values)
	for _, t := range r.terms {
		for i := range values {
			values[i] += t.sign * t.values[i]
		}
	}
	return values
}

func (r moneyReading) with(t moneyTerm) moneyReading {
	r.terms = append(slices.Clone(r.terms), t)
	return r
}

func (r moneyReading) including(c *moneyColumn) moneyReading {
	r.included = append(slices.Clone(r.included), c)
	return r
}

func (r moneyReading) unsure(format string, args ...any) moneyReading {
	r.reasons = append(slices.Clone(r.reasons), fmt.Sprintf(format, args...))
	return r
}

func (r moneyReading) because(format string, args ...any) moneyReading {
	r.facts = append(slices.Clone(r.facts), fmt.Sprintf(format, args...))
	return r
}

// chain returns the sums that build a column, from the column down to its line items.
func (c *moneyColumn) chain() (chain []*moneySum) {
	seen := []*moneyColumn{c}
	for {
		i := slices.IndexFunc(c.sums, func(s *moneySum) bool {
			// What remains after a fee or a refund is no line item.
			return !slices.Contains(seen, s.column) && s.holds*10 >= c.sums[0].holds*9 && (!s.has(feeRole, refundedRole) || s.column.role <= subtotalRole && s.column.exact) &&
				(s.builds() || s.column.role < c.role && s.column.exact && len(s.terms) == 0 || s.column.role == c.role && c.ofOrder() && s.column.ofLine())
		})
		if i < 0 {
			return chain
		}
		chain, c = append(chain, c.sums[i]), c.sums[i].column
		seen = append(seen, c)
		if chain[len(chain)-1].quantity != nil {
			return chain
		}
	}
}

// moneyReader finds the readings of a set of money columns.
type moneyReader struct {
	*proposal
	*sumSearch
}

// findMoney decides what was paid. Every column of numbers is part of a sum, has a name that makes
// it harmless, or leads to another reading. Readings with different revenue are a doubt.
func (p *proposal) findMoney(sales [][]int) {
	columns, quantities := p.moneyColumns(sales)
	var converted []*moneyColumn
	if p.currency != nil && p.markConverted(columns) {
		converted = slices.DeleteFunc(slices.Clone(columns), func(c *moneyColumn) bool { return !c.converted && !c.namedRate() })
		columns = slices.DeleteFunc(columns, func(c *moneyColumn) bool { return c.converted })
	}
	search := newSumSearch(sales, slices.Concat(columns, converted), quantities)
	read := func(columns []*moneyColumn) (moneyReader, []moneyReading) {
		s := *search
		s.columns = slices.DeleteFunc(slices.Clone(columns), func(c *moneyColumn) bool { return c.values == nil })
		r := moneyReader{p, &s}
		if s.run(); r.classifyTerms() {
			s.run()
		}
		readings := r.readings()
		if len(readings) > 0 && r.classifyRefunds(readings[0]) {
			s.run()
			readings = r.readings()
		}
		return r, readings
	}
	reader, readings := read(columns)
	var mappings []*orders.Mapping
	for _, r := range readings {
		mappings = append(mappings, reader.mapping(r))
	}
	if home, homeReadings := read(converted); len(homeReadings) > 0 {
		currency, sure := home.homeCurrency(homeReadings[0], readings)
		var homeMappings []*orders.Mapping
		for _, r := range homeReadings {
			m := home.mapping(r)
			if m.Columns.Currency = p.homeColumn().names(); m.Columns.Currency == nil {
				m.Currency = currency
			}
			homeMappings = append(homeMappings, m)
		}
		if sure && (p.refundedColumn(columns) == nil || p.refundedColumn(converted) != nil) {
			p.say("%s has the amounts in the shop's currency; %s has %s.", homeReadings[0].column.name, p.currency.name, strings.Join(p.currency.distinct(), ", "))
			readings, mappings = nil, nil
		} else {
			homeReadings[0] = homeReadings[0].unsure("%s may have the amounts in the shop's currency.", homeReadings[0].column.name)
		}
		readings, mappings, columns = append(homeReadings, readings...), append(homeMappings, mappings...), converted
	}
	if len(readings) == 0 {
		p.findOddMoney(sales)
		return
	}
	p.paid = readings[0].moneyBase
	evidence := slices.Clone(readings[0].facts)
	var reasons []string
	var answers []orders.Reading
	for i, r := range readings[:min(len(readings), maxReadings)] {
		text := formula(&r.moneyBase, r.terms)
		if r.column.repeated > 0 && r.column.ofOrder() && r.quantity == nil {
			text += map[bool]string{true: ", added up over the order's rows", false: ", once for each order"}[r.perLine]
		}
		if !slices.ContainsFunc(mappings[:i], func(m *orders.Mapping) bool { return len(orders.Diff(m, mappings[i])) == 0 }) {
			answers = append(answers, orders.Reading{Text: text, Set: orders.Diff(mappings[0], mappings[i])})
		}
		for _, reason := range r.reasons {
			if !slices.Contains(reasons, reason) {
				reasons = append(reasons, reason)
			}
		}
	}
	mappings[0].Doubts, mappings[0].Evidence = p.m.Doubts, append(p.m.Evidence, evidence...)
	p.m = mappings[0]
	p.addRareParts()
	if len(answers) > 1 || len(reasons) > 0 {
		p.ask("What did the customers pay?", strings.Join(reasons, " "), answers...)
	}
	p.checkRefunded(columns)
	if converted == nil && len(answers) == 1 {
		reader.checkCharges(readings[0])
	}
}

// findOddMoney looks for a column that is named as money, but whose values are all 0, or often no
// amounts.
func (p *proposal) findOddMoney(sales [][]int) {
	named := func(test func(*sampleColumn) bool) *sampleColumn {
		return cmp.Or(p.best("paid", test), p.best("total", test), p.best("amount", test), p.best("price", test))
	}
	if c := named(isNumeric); c != nil && c.nonzero == 0 {
		p.m.Columns.Amount = c.names()
	} else if c := named(func(c *sampleColumn) bool {
		return c.numbers == nil && c.times == nil && c.share(func(v string) bool { return strings.ContainsAny(v, "0123456789") }) > .5
	}); c != nil {
		p.ask("Import without the rows in which "+c.name+" is not an amount?", fmt.Sprintf("It has values such as %q. Write all amounts in one notation, such as 1234.50.", c.unreadable),
			orders.Reading{Text: "yes", Set: orders.Patch{}})
		c.nonzero = 0
		c.readNumbers(p.table, p.sample, c.filled)
		if p.quantity != nil {
			p.quantity.used = false
		}
		p.findMoney(sales)
	}
}

// addRareParts names the discounts and shipping that are 0 in a sample, but perhaps not in the rest
// of the file. A total includes them anyway.
func (p *proposal) addRareParts() {
	to := &p.m.Columns
	if !p.isSample() || len(to.Total) > 0 {
		return
	}
	for _, c := range p.filter(func(c *sampleColumn) bool {
		return c.nonzero == 0 && (c.numbers != nil || c.filled == 0 && c.words.Has("amount", "total", "rate"))
	}) {
		var role *orders.Names
		switch discount := c.words.Match("discount").Exact(); {
		case discount && c.words.Has("rate"):
			p.say("%s is 0 in the sample, and is not used.", c.name)
		case discount && c.words.Has("order", "receipt", "cart"):
			role = &to.OrderDiscount
		case discount && len(to.Price) > 0 && len(to.DiscountRate) == 0:
			role = &to.Discount
		case c.words.Match("shipping").Exact() && len(to.LineShipping) == 0 && len(to.Price) > 0:
			role = &to.Shipping
		}
		if role != nil && len(*role) == 0 {
			*role = c.names()
		}
	}
}

// isQuantity reports whether a column counts neither the pieces of a whole order nor a customer's
// orders.
func (p *proposal) isQuantity(c *sampleColumn) bool {
	return c.numbers != nil && !p.describesCustomers(c, 2) && (c.repeated < 10 || c.ofLine() || len(c.counts) == 1)
}

func isNumeric(c *sampleColumn) bool { return c.numbers != nil }

// moneyColumns returns the columns that may have money or rates, and those that may be quantities.
func (p *proposal) moneyColumns(sales [][]int) (columns []*moneyColumn, quantities []*sampleColumn) {
	for _, c := range p.columns {
		c.compareRows(sales)
	}
	p.quantity = cmp.Or(p.best("quantity", func(c *sampleColumn) bool { return c.numbers != nil && c.ofLine() }),
		p.best("quantity", p.isQuantity))
	if p.quantity != nil {
		p.m.Columns.Quantity, p.quantity.used = p.quantity.names(), true
		quantities = append(quantities, p.quantity)
	}
	for _, c := range p.filter(isNumeric) {
		if len(quantities) < 3 && c.whole && c.largest > 1 && c.largest < 1000 && (p.quantity == nil && c.words.Has("quantity") && c.words.Only("quantity", "refund", "net") && c.nonzero*2 > c.filled ||
			c.nonzero == c.filled && (c.words.Match("quantity") > 0 || p.quantity == nil && c.words.Only("amount", "number", "product", "line", "order"))) {
			quantities = append(quantities, c)
		}
		if m := newMoneyColumn(c); m != nil {
			columns = append(columns, m)
		}
	}
	// Amounts in cents count only if there are no others.
	inCents := func(c *moneyColumn) bool { return c.whole && c.words.Has("cents") }
	if p.m.Cents = slices.ContainsFunc(columns, inCents) && !slices.ContainsFunc(columns, func(c *moneyColumn) bool {
		return c.exact && c.role <= paidRole && !c.whole
	}); !p.m.Cents {
		return slices.DeleteFunc(columns, inCents), quantities
	}
	for _, c := range columns {
		if inCents(c) || c.whole && c.largest > 100 {
			c.whole, c.largest = false, c.largest/100
			for r := range c.numbers {
				c.numbers[r] /= 100
			}
		}
	}
	return columns, quantities
}

// readings returns the readings that give different revenue, the most likely one first.
func (r moneyReader) readings() (readings []moneyReading) {
	tops := r.tops()
	if len(tops) == 1 && r.mayBeLineAmount(tops[0]) {
		line := tops[0]
		line.moneyBase = r.evaluate(moneyBase{column: line.column})
		tops = []moneyReading{tops[0].unsure("Nothing shows whether %s is for one piece or for all of a row.", line.column.name), line}
	}
	var further []moneyReading
	several := slices.ContainsFunc(tops, func(top moneyReading) bool { return top.column != tops[0].column })
	for _, top := range tops {
		if several {
			top = top.unsure("No sum explains how the amounts in %s differ.", listColumns(columnsOf(tops)))
		}
		list := r.placeAll(top)
		if c := top.column; (len(list) > 1 || len(top.reasons) > 0) && (c.repeated == 0 || c.role == unknownRole) && (c.role == unknownRole || c.role == amountRole && !c.words.Has("line", "product", "net")) {
			top.asTotal = true // it may include everything
			if top.final() {
				first := r.placeAll(top)[0]
				for _, reading := range list {
					first.reasons = slices.Concat(first.reasons, reading.reasons)
				}
				list = append([]moneyReading{first}, list...)
			}
		}
		readings, further = append(readings, list[0]), append(further, list[1:]...)
	}
	var different []moneyReading
	for _, reading := range slices.Concat(readings, further) {
		if !slices.ContainsFunc(different, func(other moneyReading) bool { return sameAmounts(other.amounts(), reading.amounts()) }) {
			different = append(different, reading.checkDiscounts())
		}
	}
	return different
}

// mayBeLineAmount reports whether only the word "price" speaks for multiplying a column by the
// quantity. The amount of a line would be a multiple of its quantity.
func (r moneyReader) mayBeLineAmount(top moneyReading) bool {
	c := top.column
	if top.quantity == nil || len(top.facts) > 0 || c.words.Has("unit", "unit price", "list", "rate") {
		return false
	}
	several, multiples := 0, 0
	for row, q := range top.quantity.numbers {
		if q > 1 && c.numbers[row] != 0 {
			if several++; math.Abs(math.Remainder(c.numbers[row]*100, q)) < .01 {
				multiples++
			}
		}
	}
	return several > 0 && multiples*10 >= several*9
}

// placeAll returns the readings that remain once all leftover columns are considered.
func (r moneyReader) placeAll(top moneyReading) []moneyReading {
	list := []moneyReading{top}
	for _, c := range r.leftovers(top) {
		var next []moneyReading
		for _, reading := range list {
			next = append(next, r.place(reading, c)...)
		}
		list = next[:min(len(next), maxReadings)]
	}
	return list
}

func columnsOf(readings []moneyReading) (columns []*sampleColumn) {
	for _, r := range readings {
		if !slices.Contains(columns, r.column.sampleColumn) {
			columns = append(columns, r.column.sampleColumn)
		}
	}
	return columns
}

// checkDiscounts doubts a reading with more discounts than a mapping can subtract: one from each
// line, and one from the order, with rates in one unit.
func (r moneyReading) checkDiscounts() moneyReading {
	var columns []*sampleColumn
	lines, orders := 0, 0
	count := func(c *moneyColumn) {
		if columns = append(columns, c.sampleColumn); c.ofLine() {
			lines++
		} else if c.ofOrder() {
			orders++
		}
	}
	for _, t := range r.terms {
		if t.sign < 0 {
			count(t.moneyColumn)
		}
	}
	for _, rate := range r.rates {
		count(rate.moneyColumn)
	}
	if len(columns) > 0 && !r.perLine && !r.column.hasLines() {
		return r.unsure("A mapping cannot subtract %s from %s, which is the amount of a whole order: export the amount paid.", listColumns(columns), r.column.name)
	}
	if len(columns) > 2 || lines > 1 || orders > 1 || len(r.rates) == 2 && r.rates[0].unit != r.rates[1].unit && !r.rates[0].percent && !r.rates[1].percent {
		return r.unsure("A mapping cannot subtract all of %s as they are: export the amount paid.", listColumns(columns))
	}
	return r
}

func sameAmounts(a, b []float64) bool {
	equal, _ := compareAmounts(a, b)
	return equal == 1
}

// tops returns a reading for each column that is no part of another one, and that no other one
// beats by its name.
func (r moneyReader) tops() []moneyReading {
	parts, lifetime := map[*sampleColumn]bool{}, map[*moneyColumn]bool{}
	for _, c := range r.sumSearch.columns {
		// The money spent so far equals the total for customers with one order. If it may be that,
		// it displaces no other column.
		same, all := r.agreeingCustomers(c.sampleColumn)
		lifetime[c] = all > 0 && same*20 >= all*19 && len(c.counts) >= 5 && c.role != priceRole && !c.ofLine()
		for _, s := range c.sums {
			if !s.builds() || lifetime[c] && !lifetime[s.column] && s.holds < s.all || parts[c.sampleColumn] && slices.ContainsFunc(s.column.sums, func(back *moneySum) bool { return back.column == c && back.builds() }) {
				continue
			}
			// A column that no word explains does not replace a named total.
			if c.role == unknownRole && s.column.role >= totalRole {
				continue
			}
			parts[s.column.sampleColumn], parts[s.quantity] = true, true
			for _, t := range s.terms {
				parts[t.sampleColumn] = true
			}
			for _, rate := range s.rates {
				parts[rate.sampleColumn] = true
			}
		}
	}
	candidates := slices.DeleteFunc(slices.Clone(r.sumSearch.columns), func(c *moneyColumn) bool {
		return c.role > paidRole || parts[c.sampleColumn] || c.percent || c.role == unknownRole && c.namedRate() && c.largest <= 100 && r.quantity == nil
	})
	for _, weak := range []func(*moneyColumn) bool{
		func(c *moneyColumn) bool { return c.cost },
		func(c *moneyColumn) bool { // "amount" may be the quantity
			return slices.Contains(r.quantities, c.sampleColumn) && r.best("price", isNumeric) != nil && c.largest <= 100
		},
		func(c *moneyColumn) bool { return c.role == unknownRole && c.whole && len(c.sums) == 0 },
		func(c *moneyColumn) bool {
			return r.describesCustomers(c.sampleColumn, 5) && !slices.ContainsFunc(c.sums, func(s *moneySum) bool { return s.holds*10 >= s.all*9 })
		},
	} {
		if rest := slices.DeleteFunc(slices.Clone(candidates), weak); len(rest) > 0 {
			candidates = rest
		}
	}
	slices.SortStableFunc(candidates, func(a, b *moneyColumn) int {
		return cmp.Or(compareBools(b.exact, a.exact), int(b.role-a.role), compareBools(b.ofOrder(), a.ofOrder()), len(b.chain())-len(a.chain()),
			cmp.Compare(median(b.values), median(a.values)))
	})
	var tops []moneyReading
	for _, c := range candidates {
		for _, top := range r.topsOf(c) {
			if !slices.ContainsFunc(tops, func(other moneyReading) bool { return sameAmounts(other.values, top.values) }) {
				tops = append(tops, top)
			}
		}
	}
	left := slices.DeleteFunc(slices.Clone(tops), func(b moneyReading) bool {
		return slices.ContainsFunc(tops, func(a moneyReading) bool {
			return a.column != b.column && (!lifetime[a.column] || lifetime[b.column]) && beats(a, b) && !beats(b, a)
		})
	})
	if len(left) == 0 {
		return tops
	}
	return left
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// describesCustomers reports whether a column has one value for each customer, as the money spent
// so far has.
func (p *proposal) describesCustomers(c *sampleColumn, minValues int) bool {
	same, all := p.agreeingCustomers(c)
	// A value that nearly all rows have is the same by chance.
	return (all >= 5 || all >= 2 && !c.flag && (minValues > 2 || c.numbers != nil)) && same*20 >= all*19 && len(c.counts) >= minValues && c.counts[c.distinct()[0]]*10 < c.filled*8
}

// agreeingCustomers counts the customers with several orders, and those among them whose orders
// have the same value in a column.
func (p *proposal) agreeingCustomers(c *sampleColumn) (same, all int) {
	customers := groupRows(len(p.orders), func(i int) string {
		if id := p.customer.firstText(p.orders[i]); !slices.Contains(p.m.NoCustomer, id) {
			return id
		}
		return ""
	})
	return agreeing(customers, func(i int) string { return c.firstText(p.orders[i]) })
}

// topsOf returns the ways to read a column: as the amount of an order, of a line, or of one piece.
func (r moneyReader) topsOf(c *moneyColumn) []moneyReading {
	top := moneyReading{moneyBase: r.evaluate(moneyBase{column: c}), perLine: c.role == priceRole || !c.ofOrder()}
	chain := c.chain()
	for _, s := range chain {
		top = top.because("%s", s)
	}
	if i := slices.IndexFunc(c.sums, func(s *moneySum) bool { return s.has(feeRole) && !slices.Contains(chain, s) }); i >= 0 {
		top = top.because("%s", c.sums[i])
	}
	if !c.exact && !slices.ContainsFunc(c.sums, (*moneySum).builds) {
		top = top.unsure("Neither its name nor a sum shows that %s is what was paid.", c.name)
	}
	counted := len(chain) > 0 && chain[len(chain)-1].quantity != nil
	if c.ofOrder() && c.repeated > 0 {
		lines := top
		lines.values, lines.perLine = r.amounts(c, true), true
		once := top
		once.values, once.perLine = r.amounts(c, false), false
		const repeats = "%s has the same value in all rows of an order, in %s of several rows."
		switch {
		case c.role == priceRole && (c.repeated < 5 || len(c.counts) < 5 || c.words.Has("unit", "unit price")):
		case counted && c.role == amountRole && c.repeated < 3:
			return []moneyReading{lines}
		case c.role == priceRole || len(chain) == 0 && (c.role < totalRole && c.repeated < 3 || len(c.counts) == 1 && c.repeated >= 3):
			return []moneyReading{lines.unsure(repeats, c.name, countOf(c.repeated, "order")), once}
		default:
			return []moneyReading{once.because(repeats, c.name, countOf(c.repeated, "order"))}
		}
	}
	quantity := r.quantity
	if i := slices.IndexFunc(r.quantities, func(q *sampleColumn) bool { return q != c.sampleColumn && !q.words.Has("number") }); quantity == nil && i >= 0 && c.role == priceRole {
		pieces := top
		pieces.moneyBase = r.evaluate(moneyBase{column: c, quantity: r.quantities[i]})
		return []moneyReading{pieces.unsure("%s may be the quantity.", r.quantities[i].name), top}
	}
	if quantity == nil || counted || c.ofOrder() && c.role != priceRole {
		return []moneyReading{top}
	}
	pieces := top
	pieces.moneyBase = r.evaluate(moneyBase{column: c, quantity: quantity})
	unit, line, fact := r.perPiece(c)
	saysUnit, saysLine := c.words.Has("unit", "unit price"), c.exact && c.role > priceRole && (c.role >= totalRole || c.words.Has("total", "subtotal", "line"))
	switch {
	case unit && !saysLine:
		return []moneyReading{pieces.because("%s", fact)}
	case line && !saysUnit:
		return []moneyReading{top.because("%s", fact)}
	case unit || line:
		return []moneyReading{pieces.unsure("%s Its name says otherwise.", fact), top}
	case c.role == priceRole && (c.exact || saysUnit):
		return []moneyReading{pieces}
	case c.exact:
		return []moneyReading{top}
	}
	return []moneyReading{top, pieces}
}

// perPiece reports whether the values show that a column is the price of one piece, or the amount
// of a line.
func (r moneyReader) perPiece(c *moneyColumn) (unit, line bool, fact string) {
	q := r.quantity.numbers
	// The same product in different quantities has the same price.
	same, grows, pairs := 0, 0, 0
	before := map[string]int{}
	var small, large, factors []float64
	typical := median(q)
	for row, v := range c.numbers {
		if v <= 0 || q[row] <= 0 {
			continue
		}
		if q[row] > typical || q[row] == typical && typical == r.quantity.largest {
			large, factors = append(large, v), append(factors, q[row])
		} else {
			small = append(small, v)
		}
		key := r.product.text(row)
		if last, known := before[key]; known && key != "" && q[last] != q[row] {
			pairs++
			ratio := math.Log(v/c.numbers[last]) / math.Log(q[row]/q[last])
			if math.Abs(ratio) < .25 {
				same++
			} else if math.Abs(ratio-1) < .25 {
				grows++
			}
		}
		before[key] = row
	}
	switch {
	case same*2 > pairs && same > 3*grows:
		return true, false, fmt.Sprintf("%s stays the same when a product is bought in another quantity, in %s of %s.", c.name, formatCount(same), countOf(pairs, "case"))
	case grows*2 > pairs && grows > 3*same:
		return false, true, fmt.Sprintf("%s grows with %s for the same product, in %s of %s.", c.name, r.quantity.name, formatCount(grows), countOf(pairs, "case"))
	case len(small) < 50 || len(large) < 50:
		return false, false, ""
	}
	// Without such products, rows with many pieces cost more than rows with few. The opposite
	// proves nothing, because cheap products are bought in larger quantities.
	var few []float64
	for row, v := range c.numbers {
		if v > 0 && q[row] > 0 && q[row] < slices.Min(factors[:50]) {
			few = append(few, q[row])
		}
	}
	if more := median(factors) / median(few); more >= 1.5 && median(large)/median(small) > math.Pow(more, .7) {
		return false, true, fmt.Sprintf("%s grows with %s.", c.name, r.quantity.name)
	}
	return false, false, ""
}

// beats reports whether names and values show that a, not b, is what was paid.
func beats(a, b moneyReading) bool {
	x, y := a.column, b.column
	equal, near := compareAmounts(a.values, b.values)
	holds := func(c *moneyColumn) int {
		if chain := c.chain(); len(chain) > 0 {
			return chain[0].holds
		}
		return 0
	}
	switch {
	case !x.exact && holds(x) == 0:
		return false
	case !y.exact:
		if slices.ContainsFunc(y.sums, func(s *moneySum) bool { return s.holds > holds(x) || s.column == x }) && x.role < totalRole {
			return false
		}
		return x.role == paidRole || x.role == totalRole && (holds(x) > 0 || y.role < totalRole) || !near && y.role == unknownRole || !near && holds(x) > 0
	case !x.exact:
		return false
	case y.words.Has("list", "unreduced") && !x.words.Has("list", "unreduced"):
		return true
	case !near:
		return holds(x) > 0 && holds(y) == 0 && y.role < paidRole || x.role == paidRole && y.role == priceRole && b.quantity == nil
	case x.role == y.role:
		return x.words.Has("with tax", "reduced") && !y.words.Has("with tax", "reduced") || y.words.Has("without tax") && !x.words.Has("without tax") ||
			equal > .5 && holds(x) > holds(y) || x.ofOrder() && y.ofLine() && !x.words.Has("net", "without tax")
	case x.role < y.role:
		return false
	case y.role == priceRole && x.role < paidRole && !x.ofOrder():
		return equal >= .2 || agreesInRows(x, b.moneyBase) || x.words.Has("with tax", "reduced")
	case x.role == paidRole && y.role == totalRole:
		return holds(x) >= holds(y)
	}
	return x.role >= totalRole || x.ofOrder() && y.ofLine()
}

// agreesInRows reports whether a column is price × quantity in a good part of the rows, if not in
// whole orders.
func agreesInRows(c *moneyColumn, b moneyBase) bool {
	same := 0
	for r, v := range c.numbers {
		if v != 0 && b.quantity != nil && math.Abs(v-b.column.numbers[r]*b.quantity.numbers[r]) < .011 {
			same++
		}
	}
	return same*3 >= c.nonzero
}

// final reports whether a reading's base is the whole amount of an order.
func (r moneyReading) final() bool {
	c := r.column
	return r.quantity == nil && !c.ofLine() && (r.asTotal || c.role >= totalRole ||
		c.role != subtotalRole && slices.ContainsFunc(c.chain(), func(s *moneySum) bool { return s.has(shippingRole) }))
}

// leftovers returns the discounts, charges and unknown amounts that no sum of a reading has.
func (r moneyReader) leftovers(top moneyReading) (left []*moneyColumn) {
	var placed []*moneyColumn
	for _, s := range top.column.chain() {
		placed = append(placed, s.column, s.unitDiscount)
		for _, t := range s.terms {
			placed = append(placed, t.moneyColumn)
		}
		for _, rate := range s.rates {
			placed = append(placed, rate.moneyColumn)
		}
	}
	columns := slices.Clone(r.sumSearch.columns)
	slices.SortStableFunc(columns, func(a, b *moneyColumn) int {
		return cmp.Or(int(a.role-b.role), compareBools(a.namedRate(), b.namedRate()), compareBools(a.words.Has("shipping"), b.words.Has("shipping")),
			compareBools(b.words.Has("total"), a.words.Has("total")))
	})
	for _, c := range columns {
		switch {
		case c == top.column || c.sampleColumn == top.quantity || c.cost || slices.Contains(placed, c):
		case c.role > unknownRole && c.role < discountRole && (c.exact || c.role == priceRole || len(c.sums) > 0) || c.role > extraRole:
		case slices.ContainsFunc(placed, func(other *moneyColumn) bool { return other != nil && other.role == c.role && r.restates(c, other) }):
		default:
			left, placed = append(left, c), append(placed, c)
		}
	}
	return left
}

// restates reports whether a discount or charge is another one again: as a rate, with its tax, or
// for the whole order.
func (r moneyReader) restates(c, other *moneyColumn) bool {
	if c.role == unknownRole {
		return false
	}
	equal, near := compareAmounts(c.values, other.values)
	together := true
	for i := range c.values {
		together = together && (c.values[i] == 0) == (other.values[i] == 0)
	}
	return equal > .9 || together && (c.namedRate() != other.namedRate() || near && c.words.Has("with tax", "without tax", "gross", "net"))
}

// place returns the readings that remain once a leftover column is considered.
func (r moneyReader) place(top moneyReading, c *moneyColumn) []moneyReading {
	base, chain := top.column, top.column.chain()
	term := moneyTerm{c, 1, !c.ofOrder(), c.values}
	if c.words.Has("line", "product") && c.repeated < 3 {
		term.perLine, term.values = true, r.amounts(c, true)
	}
	without := top.including(c)
	// A total that equals its line items may be no total at all.
	bare := len(chain) > 0 && !chain[0].has(unknownRole, feeRole, shippingRole) && chain[len(chain)-1].quantity != nil && base.role != paidRole && !base.ofOrder() && !slices.ContainsFunc(chain, func(s *moneySum) bool { return s.has(c.role) })
	lineItems := top.quantity != nil || base.role <= subtotalRole || base.ofLine() || len(chain) > 0 || base.words.Has("line", "product", "net", "without tax")
	mayInclude := top.quantity == nil && len(chain) == 0 && !c.ofOrder() && base.words.Has("total", "paid", "grand") && !base.words.Has("line", "product", "net")
	other := slices.IndexFunc(top.terms, func(t moneyTerm) bool {
		return t.role == c.role && t.ofOrder() != c.ofOrder() && t.words.Has("shipping") == c.words.Has("shipping")
	})
	switch {
	case other >= 0 && (c.role == shippingRole || c.role == taxRole) && !c.namedRate(): // one for the order, one for its lines
		instead := top
		instead.terms = slices.Replace(slices.Clone(top.terms), other, other+1, term)
		return []moneyReading{top.unsure("No sum shows whether %s and %s are both paid.", top.terms[other].name, c.name), instead, top.with(term)}
	case c.role < discountRole:
		small := 0
		for i, v := range c.values {
			if math.Abs(v) < math.Abs(top.values[i])/2 || c.rateUnits() != nil {
				small++
			}
		}
		if top.final() && (!bare || !c.words.Has("total", "amount")) || small*10 < len(c.values)*8 || c.whole && (c.nonzero*10 > r.rows*8 || len(c.counts) > 12) || r.describesCustomers(c.sampleColumn, 2) {
			return []moneyReading{top}
		}
		return append([]moneyReading{top.unsure("No sum and no name explains the numbers in %s.", c.name), top.with(term)}, r.discounted(top, term, true)...)
	case c.role == taxRole:
		return r.placeTax(top, term)
	case top.final() && len(chain) == 0 && c.role == shippingRole && base.role == totalRole && !base.words.Has("total") && !top.asTotal && !base.ofOrder():
		// "Order value" is often the goods alone.
		return []moneyReading{without.unsure("No sum shows whether %s includes %s.", base.name, c.name), top.with(term)}
	case top.final() && !bare, c.role == discountRole && c.ofLine() && base.ofOrder() && len(chain) > 0 && chain[len(chain)-1].quantity == nil:
		return []moneyReading{without}
	case c.role == discountRole:
		return r.placeDiscount(top, term)
	case c.namedRate():
		return []moneyReading{top}
	case c.role == shippingRole && c.exact && lineItems && !top.final() && !mayInclude && (!c.words.Has("cost") || !c.ofLine() || !r.hasBooks()):
		return []moneyReading{top.with(term).because("No column includes %s, so it is added.", c.name)}
	}
	return []moneyReading{top.with(term).unsure("No sum shows whether %s is paid on top of %s.", c.name, base.name), top}
}

// hasBooks reports whether the table has the shop's profit or margin. Its costs are then the
// shop's.
func (p *proposal) hasBooks() bool {
	return slices.ContainsFunc(p.columns, func(c *sampleColumn) bool { return c.numbers != nil && c.words.Has("books") && !c.ofOrder() }) &&
		p.best("price", isNumeric) == nil
}

// placeDiscount decides whether a discount still comes off an amount.
func (r moneyReader) placeDiscount(top moneyReading, term moneyTerm) []moneyReading {
	c, base, chain := term.moneyColumn, top.column, top.column.chain()
	without, off := top.including(c), r.discounted(top, term, false)
	gross := top.quantity != nil || base.role == priceRole || base.words.Has("gross", "unreduced", "list") && base.role < totalRole &&
		!slices.ContainsFunc(chain, func(s *moneySum) bool { return s.has(taxRole, shippingRole) })
	// A line item's amount may be reduced by its own discount, but hardly by its order's.
	ofLine := c.ofLine() || c.words.Has("line", "product") || !c.ofOrder() && !c.words.Has("order", "receipt", "cart") &&
		!slices.ContainsFunc(r.sumSearch.columns, func(other *moneyColumn) bool { return other != c && other.role == discountRole && other.ofLine() }) || !base.ofLine()
	// The sums show that this discount is not part of the amount.
	apart := len(chain) > 0 && chain[len(chain)-1].quantity != nil ||
		c.ofOrder() && base.ofLine() && (c.words.Has("order", "receipt", "cart") || c.repeated >= 10 || c.repeated+c.single >= 3 && !c.namedRate() && c.largest > 1)
	already, still := r.discountShows(top, c)
	before, after := r.sharesShow(top, off[0], term)
	switch {
	case !gross && !apart && c.exact && before && !already:
		return []moneyReading{off[0].because("%s is before the discount: %s or the tax is a round share only in this way.", base.name, c.name)}
	case !gross && !apart && after && !still:
		return []moneyReading{without.because("%s is after the discount: %s or the tax is a round share only in this way.", base.name, c.name)}
	case base.words.Has("reduced", "paid") && ofLine && !c.ofOrder():
		return []moneyReading{without}
	case already && ofLine:
		without = without.because("%s is lower for the same product where there is a %s, so it is already reduced.", base.name, c.name)
		if !gross {
			return []moneyReading{without}
		}
		return append([]moneyReading{without.unsure("%s may be reduced by %s already.", base.name, c.name)}, off...)
	case !c.exact:
	case gross || apart && (c.ofOrder() || base.role == subtotalRole) || still && base.role == subtotalRole:
		return off
	case !apart && !still && ofLine && base.role != subtotalRole && (base.words.Has("net", "revenue") || base.words.Has("total") && (base.ofLine() || !base.words.Has("product"))):
		return []moneyReading{without}
	}
	return append([]moneyReading{without.unsure("No sum shows whether %s is reduced by %s already.", base.name, c.name)}, off...)
}

// sharesShow reports whether round shares show that an amount is before or after a discount: the
// share of the tax, which is due after discounts, or of the discount itself.
func (r moneyReader) sharesShow(top, off moneyReading, discount moneyTerm) (before, after bool) {
	const minOrders = 10
	amounts := top.amounts()
	for _, c := range r.sumSearch.columns {
		if c.role != taxRole || c.namedRate() {
			continue
		}
		taxes := slices.Clone(c.values)
		for i, v := range discount.values {
			if v == 0 {
				taxes[i] = 0
			}
		}
		a, b, all := r.taxShares(taxes, off.amounts())
		x, y, _ := r.taxShares(taxes, amounts)
		// Only the first way to read the discount is tested, so a failure of both proves nothing.
		before, after = prevails(max(a, b), max(x, y), all), prevails(max(x, y), max(a, b), all)
		if all >= minOrders && before != after {
			return before, after
		}
	}
	if discount.rateUnits() != nil {
		return false, false
	}
	lower, _, all := r.taxShares(discount.values, amounts)
	for i, v := range discount.values {
		amounts[i] += v
	}
	higher, _, _ := r.taxShares(discount.values, amounts)
	return all >= minOrders && prevails(lower, higher, all), all >= minOrders && prevails(higher, lower, all)
}

// discountShows compares rows of one product with and without a discount. It reports whether their
// amounts per piece show that the discount is already taken off, or that it is not.
func (r moneyReader) discountShows(top moneyReading, c *moneyColumn) (already, still bool) {
	perPiece := func(row int) float64 {
		if top.quantity == nil && r.quantity != nil && r.quantity.numbers[row] != 0 {
			return top.column.numbers[row] / r.quantity.numbers[row]
		}
		return top.column.numbers[row]
	}
	full := map[string]float64{}
	for row := range r.rows {
		if c.numbers[row] == 0 && c.texts[row] != "" || c.texts[row] == "" && !c.ofOrder() {
			full[r.product.text(row)] = perPiece(row)
		}
	}
	lower, same, all := 0, 0, 0
	for row := range r.rows {
		if price := full[r.product.text(row)]; c.numbers[row] != 0 && price > 0 && r.product.text(row) != "" {
			if all++; math.Abs(perPiece(row)-price) < .011 {
				same++
			} else if perPiece(row) < price {
				lower++
			}
		}
	}
	return all >= 3 && lower*10 >= all*9, all >= 3 && same*10 >= all*7
}

// discounted returns the readings in which a column comes off the amount: as money, or as a rate.
func (r moneyReader) discounted(top moneyReading, term moneyTerm, all bool) []moneyReading {
	c := term.moneyColumn
	term.sign = -1
	money := top.with(term)
	if c.words.Has("unit") && r.quantity != nil && r.quantity.largest > 1 {
		money = money.unsure("%s seems to be for one piece, but can only come off once for each line.", c.name)
	}
	units, fractions := c.rateUnits(), 0
	for _, v := range c.numbers {
		if v > 0 && v < 1 {
			fractions++
		}
	}
	// A few wrong values do not make money of a rate.
	flawed := c.largest > 1 && !c.namedRate() && !c.words.Has("amount", "total") && fractions*10 >= c.nonzero*8 && median(top.values) >= 20
	if flawed {
		units = []orders.RateUnit{orders.Fraction}
	}
	if len(units) == 0 {
		return []moneyReading{money}
	}
	rate := top
	rate.rates = append(slices.Clone(top.rates), moneyRate{c, units[0], -1})
	rate.moneyBase = r.evaluate(rate.moneyBase)
	// Money has cents like the prices, and is not more than the line costs.
	exceeds, shorter, round := 0, 0, 0
	for i, v := range term.values {
		if v > math.Abs(top.values[i])+.005 {
			exceeds++
		}
	}
	decimals := func(text string) int { return len(text) - 1 - strings.LastIndexAny("."+text, ".,") + 1 }
	prices := top.column.share(func(v string) bool { return strings.ContainsAny(v, ".,") && decimals(v) == 2 }) == 1
	for v := range c.counts {
		if prices && (!strings.ContainsAny(v, ".,") || decimals(v) != 2) {
			shorter++
		}
	}
	for _, v := range c.numbers {
		if v != 0 && (c.largest <= 1 || math.Mod(v*2, 1) == 0) {
			round++
		}
	}
	signed := c.share(func(v string) bool { return strings.ContainsAny(v, "$€£") }) > 0
	namedMoney := c.words.Has("amount", "total", "currency code") || signed
	// A few whole numbers may be per cents whatever their name: they hardly ever exceed an amount.
	few := c.nonzero < 10 && !top.column.whole && c.share(func(v string) bool { return strings.Trim(v, "-0123456789") == "" }) == 1
	switch {
	case all || flawed:
	case c.namedRate() && (c.percent || c.largest != 1 || !c.whole):
		return []moneyReading{rate}
	case namedMoney && !few && (exceeds == 0 || signed) && (signed || !prices || shorter < len(c.counts) || !c.whole || len(c.counts) < 3), round*10 < c.nonzero*9:
		return []moneyReading{money}
	case namedMoney:
	case c.largest < 1 && (shorter > 0 || c.nonzero >= 10 && median(top.values) >= 10):
		return []moneyReading{rate.because("%s is a rate: all its values are below 1.", c.name)}
	case c.largest > 1 && exceeds*50 > c.nonzero && exceeds > 1:
		return []moneyReading{rate.because("%s is in per cent: as money, it would exceed the amount of %s.", c.name, countOf(exceeds, "order"))}
	case c.largest > 1 && prices && shorter == 0 && c.nonzero < 10:
		return []moneyReading{money}
	}
	return []moneyReading{money.unsure("%s may be money or a rate.", c.name), rate}
}

// placeTax decides whether an amount includes a tax. Tax rates are round numbers, so the tax is a
// round share of the amount either with or without it.
func (r moneyReader) placeTax(top moneyReading, term moneyTerm) []moneyReading {
	c, base := term.moneyColumn, top.column
	net, gross := base.words.Has("net", "without tax"), base.words.Has("with tax", "paid")
	if c.words.Has("shipping") && !top.final() { // it is paid like the other tax
		if slices.ContainsFunc(top.terms, func(t moneyTerm) bool { return t.role == taxRole }) {
			return []moneyReading{top.with(term)}
		}
		if slices.ContainsFunc(top.included, func(c *moneyColumn) bool { return c.role == taxRole }) {
			return []moneyReading{top}
		}
	} else if c.namedRate() || c.nonzero >= 20 && len(c.counts) <= 4 && c.largest <= 30 && (len(base.counts) > 10 || c.whole) {
		if net && !slices.ContainsFunc(r.sumSearch.columns, func(other *moneyColumn) bool { return other != c && other.role == taxRole && !other.namedRate() }) {
			top = top.unsure("%s is without tax, and %s is only a rate: the tax cannot be added.", base.name, c.name)
		}
		return []moneyReading{top}
	}
	goods := top
	goods.terms = slices.DeleteFunc(slices.Clone(top.terms), func(t moneyTerm) bool { return t.sign > 0 })
	onTop, within, all := r.taxShares(term.values, top.amounts())
	a, b, _ := r.taxShares(term.values, goods.amounts())
	onTop, within = max(onTop, a), max(within, b)
	added, included := prevails(onTop, within, all), prevails(within, onTop, all)
	saysIncluded := c.words.Has("included") || c.words.Has("with tax") && !c.words.Has("tax")
	const share = "%s is a round share of the amount %s it, in %s of %s."
	switch {
	case top.final() && (!added || all < 3 || base.role == paidRole || len(base.chain()) > 0 && base.ofOrder()), (gross || saysIncluded) && !added:
		return []moneyReading{top.including(c)}
	case included && !net:
		return []moneyReading{top.including(c).because(share+" So the amount includes it.", c.name, "less", formatCount(within), countOf(all, "order"))}
	case top.final() || gross || saysIncluded:
		return []moneyReading{top.including(c).unsure(share+" So it may come on top.", c.name, "without", formatCount(onTop), countOf(all, "order")), top.with(term)}
	case added:
		return []moneyReading{top.with(term).because(share+" So it is added.", c.name, "without", formatCount(onTop), countOf(all, "order"))}
	case !included && c.exact && (net || base.role == subtotalRole):
		return []moneyReading{top.with(term)}
	}
	return []moneyReading{top.with(term).unsure("No sum shows whether %s includes %s.", base.name, c.name), top}
}

// taxShares counts the orders whose tax is a round share of their amount, and of their amount less
// the tax. If there are enough orders of one row, only these count: others may have several rates.
func (s *sumSearch) taxShares(taxes, amounts []float64) (onTop, within, all int) {
	isRound := func(tax, amount float64, rows int) bool {
		rate := tax / amount * 100
		return rate > 1 && rate < 30 && slices.ContainsFunc([]float64{math.Round(rate*4) / 4, 2.1, 2.6, 7.7, 8.1, 8.875}, func(round float64) bool {
			return math.Abs(amount*round/100-tax) <= .006*float64(rows)
		})
	}
	for _, maxRows := range []int{1, math.MaxInt} {
		onTop, within, all = 0, 0, 0
		for i, tax := range taxes {
			rows := len(s.orders[i])
			if tax == 0 || rows > maxRows {
				continue
			}
			if all++; isRound(tax, amounts[i], rows) {
				onTop++
			}
			if isRound(tax, amounts[i]-tax, rows) {
				within++
			}
		}
		if all >= 20 {
			break
		}
	}
	return onTop, within, all
}

// prevails reports whether one way to read a tax fits clearly more of all orders than the other.
// Small amounts fit both ways.
func prevails(fits, other, all int) bool {
	return fits*10 >= all*9 && (fits-other)*5 >= all || all >= 50 && (fits-other)*3 >= all || all >= 20 && (fits-other)*2 >= all
}

// chargeRole returns what the values of an unknown charge look like: shipping has a few fixed
// amounts, and tax is a round share of the amount. It returns unknownRole for others.
func (r moneyReader) chargeRole(c *moneyColumn, total []float64) moneyRole {
	const minOrders = 20
	goods := slices.Clone(total)
	charged := 0
	for i, v := range c.values {
		if v < 0 && total[i] > 0 {
			return unknownRole
		}
		if v != 0 && math.Abs(v) <= math.Abs(total[i]) {
			charged++
		}
	}
	if charged < minOrders || c.whole || c.largest <= 1 {
		return unknownRole
	}
	if len(c.counts) <= 12 || c.share(func(v string) bool { return c.counts[v] >= 10 }) > .9 && len(c.counts) <= 40 {
		return shippingRole
	}
	for _, less := range append([]*moneyColumn{nil}, r.sumSearch.columns...) { // such as shipping without tax
		for i := range goods {
			if goods[i] = total[i]; less != nil {
				goods[i] -= less.values[i]
			}
		}
		if _, within, all := r.taxShares(c.values, goods); within*10 >= all*4 {
			return taxRole
		}
	}
	// If the total has shipping that no column shows, only orders without any show the rate.
	rates := map[float64]int{}
	for i, v := range c.values {
		goods := total[i] - v
		if rate := math.Round(v / goods * 100); rate >= 5 && rate < 30 && math.Abs(goods*rate/100-v) <= .011 {
			if rates[rate]++; rates[rate] >= max(5, charged/10) {
				return taxRole
			}
		}
	}
	return unknownRole
}

// classifyTerms gives roles to the unknown terms of sums that nearly always hold, by their values.
// It reports whether there was any.
func (r moneyReader) classifyTerms() (found bool) {
	roles := map[*moneyColumn]moneyRole{}
	for _, c := range r.sumSearch.columns {
		for _, s := range c.sums {
			for _, t := range s.terms {
				if t.role == unknownRole && roles[t.moneyColumn] == unknownRole && s.all >= 20 && s.holds*10 >= s.all*9 {
					roles[t.moneyColumn] = r.termRole(s, t)
				}
			}
		}
	}
	for c, role := range roles {
		c.role, found = role, found || role != unknownRole
	}
	return found
}

// termRole returns the role that the values of a term show, or unknownRole.
func (r moneyReader) termRole(s *moneySum, t moneyTerm) moneyRole {
	magnitudes, small := make([]float64, len(t.values)), 0
	for i, v := range t.values {
		if magnitudes[i] = math.Abs(v); v != 0 && magnitudes[i] < s.result.values[i]*.08 {
			small++
		}
	}
	ofBase, _, nonzero := r.taxShares(magnitudes, s.values)
	switch subtracted := t.sign*(slices.Max(t.values)+slices.Min(t.values)) < 0; {
	case subtracted && median(magnitudes) == 0 && (ofBase*10 >= nonzero*6 && nonzero >= 5 || s.quantity != nil && s.result.role >= amountRole):
		return discountRole // most orders have none, and it is a round share of the amount before it
	case subtracted:
		return unknownRole
	}
	if role := r.chargeRole(t.moneyColumn, s.result.values); role != unknownRole {
		return role
	}
	if small*10 >= s.all*8 && !s.column.exact && s.quantity == nil && len(s.terms) == 1 {
		return feeRole
	}
	return unknownRole
}

// classifyRefunds looks for a column of unknown meaning that is 0 in most orders, and in others
// often the whole amount. It reports whether there is one. The user is asked about it.
func (r moneyReader) classifyRefunds(reading moneyReading) bool {
	if r.refundedColumn(r.sumSearch.columns) != nil {
		return false
	}
	paid := reading.amounts()
	for _, c := range r.sumSearch.columns {
		if c.role != unknownRole && c.role != tenderRole && (c.exact || c.role > paidRole) || c == reading.column || c.words.Has("tender") && !strings.Contains(strings.ToLower(c.name), "credit") {
			continue
		}
		nonzero, whole := 0, 0
		for i, v := range c.values {
			if v != 0 {
				nonzero++
			}
			if share := math.Abs(v / paid[i]); share > .8 && share < 1.35 {
				whole++
			}
		}
		if nonzero*10 <= len(paid)*4 && whole > 0 && whole*5 >= nonzero {
			c.role, c.exact = refundedRole, false
			return true
		}
	}
	return false
}

// checkCharges asks about columns of unknown meaning that look like a part of a total. They do not
// change the revenue, but the net sales.
func (r moneyReader) checkCharges(reading moneyReading) {
	to := r.m.Columns
	if len(to.Total) == 0 {
		return
	}
	var added []*moneyColumn
	for _, s := range reading.column.chain() {
		for _, t := range s.terms {
			if t.sign > 0 && !s.has(feeRole) {
				added = append(added, t.moneyColumn)
			}
		}
	}
	columns := added
	if r.m.Trust == orders.TrustTotal || !slices.ContainsFunc(reading.column.chain(), func(s *moneySum) bool { return !s.has(feeRole) && s.holds*10 >= s.all*9 }) {
		columns = slices.Concat(added, r.leftovers(reading))
	}
	for _, c := range columns {
		if c.role != unknownRole || c.ofLine() || len(to.Shipping) > 0 && len(to.Tax) > 0 {
			continue
		}
		readings := []orders.Reading{columnReading("shipping", "shipping", append(to.Shipping, c.name)), columnReading("tax", "tax", append(to.Tax, c.name)), {Text: "something else", Set: orders.Patch{}}}
		switch r.chargeRole(c, reading.values) {
		case taxRole:
			readings[0], readings[1] = readings[1], readings[0]
		case shippingRole:
		default:
			if !slices.Contains(added, c) {
				continue
			}
		}
		r.ask("What is "+c.name+"?", fmt.Sprintf("Its values look like a part of %s, which would not count as net sales.", reading.column.name), readings...)
	}
}

// mapping returns the proposal's mapping with the columns of a reading.
func (r moneyReader) mapping(reading moneyReading) *orders.Mapping {
	m := r.m.Clone()
	m.Doubts = nil
	defer r.separateDiscounts(&m.Columns)
	to, c, chain := &m.Columns, reading.column, reading.column.chain()
	to.Refunded = r.refundedColumn(r.sumSearch.columns).names()
	addTerm := func(t moneyTerm) {
		// Without numbers, two orders of one day may become one: then each row's value must count.
		perLine := t.perLine && (t.ofLine() || t.repeated > 0 || t.role == discountRole && len(to.Total) == 0 || t.words.Has("line", "product")) ||
			r.order == nil && t.repeated == 0 && len(to.Total) == 0
		order, line := &to.Shipping, &to.LineShipping
		switch {
		case t.sign < 0:
			order, line = &to.OrderDiscount, &to.Discount
		case t.role == taxRole:
			order, line = &to.Tax, &to.LineTax
		}
		if perLine && t.sign < 0 && len(*line)+len(to.DiscountRate) > 0 && !t.ofLine() || !perLine && (t.sign > 0 || len(*order) == 0) {
			*order = append(*order, t.name)
		} else {
			*line = append(*line, t.name)
		}
	}
	addRates := func(rates []moneyRate) {
		for _, rate := range rates {
			if rate.sign > 0 || rate.role != discountRole && reading.quantity == nil && len(reading.rates) == 0 {
				continue
			}
			if rate.ofOrder() && (rate.single > 0 || rate.repeated >= 3) || !rate.ofLine() && len(to.DiscountRate) > 0 {
				to.OrderDiscountRate = rate.names()
			} else if !slices.Contains(to.DiscountRate, rate.name) {
				to.DiscountRate = append(to.DiscountRate, rate.name)
			}
			if rate.unit == orders.Percent && !rate.percent {
				m.Rates = orders.Percent
			}
		}
	}
	addSum := func(s *moneySum) (complete bool) {
		addRates(s.rates)
		complete = s.unitDiscount == nil && !slices.ContainsFunc(s.rates, func(rate moneyRate) bool { return rate.sign > 0 || rate.role != discountRole })
		for _, t := range s.terms {
			if t.role >= discountRole && t.role <= taxRole || t.role == unknownRole && t.sign < 0 {
				addTerm(t)
			} else {
				complete = false
			}
		}
		return complete
	}
	setBase := func(b moneyBase) {
		if b.quantity != nil {
			to.Quantity, to.Price = b.quantity.names(), b.column.names()
		} else if len(to.Discount)+len(to.DiscountRate) > 0 { // an amount is never reduced
			to.Quantity, to.Price = nil, b.column.names()
		} else {
			to.Amount = b.column.names()
		}
	}

	// Only a total keeps the charges that it includes out of the net sales.
	charged := !c.ofLine() && slices.ContainsFunc(chain, func(s *moneySum) bool { return s.has(taxRole, unknownRole) && s.quantity == nil })
	whole := reading.quantity == nil && len(reading.terms)+len(reading.rates) == 0 && (!reading.perLine || (reading.final() || charged) && (r.order != nil || r.product == nil))
	switch {
	case whole:
		if to.Total = c.names(); r.rowsAreOrders || r.order == nil && reading.perLine {
			m.Repeats = orders.AddRepeats // a customer's orders of one day may have the same time
		}
		complete := true
		for i, s := range chain {
			complete = addSum(s) && complete
			if s.quantity == nil && s.column.ofLine() && s.column.role != priceRole && !slices.ContainsFunc(chain[i+1:], chargesOrOrderDiscount) &&
				len(to.Discount)+len(to.DiscountRate) == 0 {
				to.Amount = s.column.names()
				for _, s := range chain[i+1:] {
					addSum(s)
				}
				break
			}
			if i == len(chain)-1 && (s.quantity != nil || !s.column.ofOrder() && r.product != nil) {
				setBase(s.moneyBase)
			}
		}
		if len(chain) > 0 && !complete && chain[0].holds*10 >= chain[0].all*9 {
			m.Trust = orders.TrustTotal // the sum has a part that a mapping has no word for
		}
		for _, tax := range r.sumSearch.columns { // the sum may have the tax's rate in place of its amount
			if tax.role == taxRole && !tax.namedRate() && len(to.Tax)+len(to.LineTax) == 0 && slices.ContainsFunc(chain, func(s *moneySum) bool {
				return slices.ContainsFunc(s.rates, func(rate moneyRate) bool { return rate.sign > 0 }) && !slices.ContainsFunc(s.rates, func(rate moneyRate) bool { return rate.moneyColumn == tax })
			}) {
				addTerm(moneyTerm{tax, 1, !tax.ofOrder(), nil})
			}
		}
		if len(to.Price)+len(to.Amount) == 0 {
			r.addLines(to, c)
		}
		for i, part := range reading.included {
			if slices.ContainsFunc(reading.included[:i], func(other *moneyColumn) bool {
				return other.role == part.role && part.role != discountRole && !other.namedRate() && other.ofOrder() != part.ofOrder() && other.words.Has("shipping") == part.words.Has("shipping")
			}) {
				continue // the order's charge may include the charges of its lines
			}
			if (part.exact || !part.whole) && part.role <= taxRole && part.largest <= c.largest && !part.namedRate() && (part.role != discountRole || part.largest > 1 || part.words.Has("amount", "total")) &&
				!slices.ContainsFunc(chain, func(s *moneySum) bool {
					return s.has(part.role) || part.role != taxRole && s.column.exact && (s.column.role <= subtotalRole || s.column.ofLine())
				}) {
				if units := part.rateUnits(); part.role == discountRole && len(units) > 0 && r.exceedsLine(part, to.Price) {
					addRates([]moneyRate{{part, units[0], -1}})
					continue
				}
				addTerm(moneyTerm{part, map[bool]float64{true: -1, false: 1}[part.role == discountRole], !part.ofOrder(), nil})
			}
		}
		return m
	case !reading.perLine:
		// The amount of the whole order, but without some of its parts.
		to.Total, m.NetTotal = c.names(), true
		for _, t := range reading.terms {
			addTerm(t)
		}
		addRates(reading.rates)
		if c.hasLines() {
			to.Total, m.NetTotal = nil, false
			for _, s := range chain {
				addSum(s)
			}
			setBase(chain[len(chain)-1].moneyBase)
		}
		return m
	}
	addRates(reading.rates)
	for _, t := range reading.terms {
		addTerm(t)
	}
	reduced := len(to.Discount)+len(to.DiscountRate) > 0
	switch {
	case reading.quantity != nil:
		setBase(reading.moneyBase)
	case reduced && len(chain) == 1 && chain[0].quantity != nil && chain[0].holds == chain[0].all && chain[0].size()+len(chain[0].terms) == 0:
		setBase(chain[0].moneyBase)
	case reduced:
		setBase(reading.moneyBase)
	default:
		// Shipping and tax are no line items. They are taken apart only if the sum always holds.
		if len(chain) > 0 && chain[0].holds == chain[0].all && chain[0].size() == 0 && chain[0].has(shippingRole, taxRole) &&
			!chain[0].has(unknownRole, extraRole, feeRole, tenderRole, refundedRole) && (chain[0].quantity != nil || !chain[0].has(discountRole)) {
			addSum(chain[0])
			setBase(chain[0].moneyBase)
			chain = chain[1:]
		} else {
			to.Amount = c.names()
		}
		// The customer's savings, which do not change an amount.
		saved := slices.Clone(reading.included)
		for _, s := range chain {
			for _, t := range s.terms {
				saved = append(saved, t.moneyColumn)
			}
			if len(to.Amount) > 0 && len(s.rates) == 1 && s.rates[0].role == discountRole && !s.rates[0].ofOrder() {
				addRates(s.rates)
			}
		}
		for _, d := range saved {
			if d.role == discountRole && len(to.Amount) > 0 && len(to.Discount) == 0 && !d.ofOrder() && (d.rateUnits() == nil || !slices.Contains(reading.included, d)) {
				to.Discount = d.names()
			}
		}
	}
	return m
}

// exceedsLine reports whether the discount of a line, as money, would be more than its price ×
// quantity in some row.
func (r moneyReader) exceedsLine(discount *moneyColumn, price orders.Names) bool {
	if len(price) == 0 || r.quantity == nil || discount.ofOrder() {
		return false
	}
	for row, v := range r.column(price[0]).numbers {
		if amount := v * r.quantity.numbers[row]; amount > 0 && math.Abs(discount.numbers[row]) > amount+.011 {
			return true
		}
	}
	return false
}

// separateDiscounts leaves one discount to the line, because a mapping subtracts no more. One that
// does not vary within orders becomes the order's.
func (p *proposal) separateDiscounts(to *orders.Columns) {
	for _, x := range [][2]*orders.Names{{&to.Discount, &to.OrderDiscount}, {&to.DiscountRate, &to.OrderDiscountRate}} {
		i := slices.IndexFunc(*x[0], func(name string) bool { c := p.column(name); return !c.ofLine() && !c.words.Has("line", "product") })
		if i >= 0 && len(to.Discount)+len(to.DiscountRate) > 1 && len(to.OrderDiscount)+len(to.OrderDiscountRate) == 0 {
			*x[1] = orders.Names{(*x[0])[i]}
			*x[0] = slices.Delete(*x[0], i, i+1)
		}
	}
}

// hasLines reports whether a column is the sum of line items, and nothing else.
func (c *moneyColumn) hasLines() bool {
	chain := c.chain()
	return len(chain) > 0 && !slices.ContainsFunc(chain, chargesOrOrderDiscount) && !chain[len(chain)-1].column.ofOrder()
}

// chargesOrOrderDiscount reports whether a sum has more than line items and their discounts.
func chargesOrOrderDiscount(s *moneySum) bool {
	return s.has(shippingRole, taxRole, extraRole, feeRole, unknownRole) || slices.ContainsFunc(s.terms, func(t moneyTerm) bool { return !t.perLine })
}

// addLines names the amounts of the line items where no sum leads from them to the total.
// [orders.Convert] asks if they differ too often.
func (r moneyReader) addLines(to *orders.Columns, total *moneyColumn) {
	for _, role := range []moneyRole{amountRole, subtotalRole, priceRole} {
		for _, c := range r.sumSearch.columns {
			if c == total || c.role != role || !c.exact || c.ofOrder() && role != priceRole || !c.ofLine() && r.product == nil || c.words.Has("list") {
				continue
			}
			if role == priceRole {
				to.Price = c.names()
			} else {
				to.Amount = c.names()
			}
			return
		}
	}
}

// refundedColumn returns the column with the amount that was paid back, or nil.
func (p *proposal) refundedColumn(columns []*moneyColumn) *sampleColumn {
	var best *sampleColumn
	for _, c := range columns {
		if c.role == refundedRole && c.nonzero > 0 && (best == nil || best.ofLine() && !c.ofLine() || c.largest > best.largest && !c.ofLine()) {
			best = c.sampleColumn
		}
	}
	if best == nil && !slices.ContainsFunc(columns, func(c *moneyColumn) bool { return c.converted }) { // refunds are rare, so the sample may have none
		for _, c := range p.columns {
			if c.words.Match("refunded").Exact() && !c.used && (c.numbers != nil || c.filled == 0 && c.words.Has("amount", "total")) {
				return c
			}
		}
	}
	return best
}

// checkRefunded asks about refunds that the mapping cannot count as the file has them.
func (p *proposal) checkRefunded(columns []*moneyColumn) {
	c := p.refundedColumn(columns)
	if c == nil || c.nonzero == 0 {
		return
	}
	keep, drop := columnReading("the amount that was paid back for the order", "refunded", c.names()), columnReading("nothing: no refund counts", "refunded", nil)
	switch {
	case c.varying > 0:
		keep.Text = "the first value of each order was paid back"
		p.ask("What does "+c.name+" mean?", fmt.Sprintf("It differs between the rows of %s, but a mapping takes one refunded amount for each order.", countOf(c.varying, "order")), keep, drop)
	case !c.words.Match("refunded").Exact():
		p.ask("What does "+c.name+" mean?", fmt.Sprintf("It has an amount in %s of %s, as refunds have, but its name is unclear.", formatCount(c.nonzero), countOf(p.rows, "row")), keep, drop)
	}
}

// homeColumn returns the column with the shop's currency, or nil.
func (p *proposal) homeColumn() *sampleColumn {
	return p.best("converted currency", func(c *sampleColumn) bool { return isCurrency(c) && len(c.counts) == 1 })
}

// markConverted marks the columns that are another one times an exchange rate. It reports whether
// the table has amounts both in the orders' currencies and in the shop's.
func (p *proposal) markConverted(columns []*moneyColumn) bool {
	home, currencies := p.homeColumn(), map[string]bool{}
	for v := range p.currency.counts {
		currencies[strings.ToUpper(v)] = true
	}
	if len(currencies) == 1 && (home == nil || currencies[strings.ToUpper(home.distinct()[0])]) {
		return false
	}
	for _, rate := range p.filter(func(c *sampleColumn) bool {
		return c.numbers != nil && !c.whole && (c.words.Has("exchange") || c.words.Only("rate", "currency"))
	}) {
		for _, from := range columns {
			for _, to := range columns {
				if from == to || from.converted || !from.exact || to.exact && !to.converted {
					continue
				}
				holds, all := 0, 0
				for row, v := range from.numbers {
					if x := rate.numbers[row]; v != 0 && x != 0 && x != 1 {
						if all++; min(math.Abs(v*x-to.numbers[row]), math.Abs(v/x-to.numbers[row])) < .011+math.Abs(v)/5000 {
							holds++
						}
					}
				}
				if holds*2 > all {
					to.role, to.exact, to.converted = from.role, true, true
					p.say("%s at the rate in %s is %s in %s of %s.", from.name, rate.name, to.name, formatCount(holds), countOf(all, "row"))
				}
			}
		}
	}
	return slices.ContainsFunc(columns, func(c *moneyColumn) bool { return c.converted && c.role <= paidRole })
}

// homeCurrency returns the currency in which a converted reading equals the original ones. It
// reports whether the values show that the reading is the same amount in the shop's currency.
func (r moneyReader) homeCurrency(home moneyReading, originals []moneyReading) (currency string, sure bool) {
	if len(originals) == 0 {
		return "", true
	}
	converted, original := home.amounts(), originals[0].amounts()
	groups := groupRows(len(original), func(i int) string { return strings.ToUpper(r.currency.firstText(r.sumSearch.orders[i])) })
	same, present := 0, false
	for _, orders := range groups {
		code := strings.ToUpper(r.currency.firstText(r.sumSearch.orders[orders[0]]))
		if c := r.homeColumn(); c != nil && strings.EqualFold(c.distinct()[0], code) {
			present = true
		}
		equal := 0
		for _, i := range orders {
			if math.Abs(converted[i]-original[i]) < .011 {
				equal++
			}
		}
		if equal*20 >= len(orders)*19 {
			currency = code
			same++
		}
	}
	return currency, same == 1 || same == 0 && r.homeColumn() != nil && !present && home.column.role >= originals[0].column.role
}
