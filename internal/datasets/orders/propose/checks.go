package propose

import (
	"math"
	"regexp"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
)

// findSummaries looks for rows that add up the other rows of their order, and returns the orders
// without them. A rule skips such rows if a value marks them. Otherwise the columns that they add
// up cannot be used.
func (p *proposal) findSummaries(orders [][]int) [][]int {
	var summaries []int
	var summed []*sampleColumn
	for _, c := range p.filter(func(c *sampleColumn) bool {
		return c.numbers != nil && newMoneyColumn(c) != nil || c.numbers != nil && c.words.Match("quantity") > 0
	}) {
		var found []int
		several, long := 0, 0
		for _, rows := range orders {
			sum, nonzero := 0., 0
			for _, r := range rows {
				if sum += c.numbers[r]; c.numbers[r] != 0 {
					nonzero++
				}
			}
			if nonzero < 3 {
				continue
			}
			several++
			if i := slices.IndexFunc(rows, func(r int) bool { return math.Abs(2*c.numbers[r]-sum) < .015 }); i >= 0 && sum != 0 {
				found, long = append(found, rows[i]), long+1
			}
		}
		if long*10 >= several*9 && (long >= 10 || long > 0 && !c.whole && long == several && (long >= 3 || p.markerOf(found, orders) != nil)) {
			if summed = append(summed, c); len(found) > len(summaries) {
				summaries = found
			}
		}
	}
	if len(summed) == 0 {
		return orders
	}
	rule := p.markerOf(summaries, orders)
	if rule == nil {
		p.say("In %s, one row adds up the others in %s. These columns are not used.", countOf(len(summaries), "order"), listColumns(summed))
		for _, c := range summed {
			c.used = true
		}
		p.summarized = true
		return orders
	}
	p.say("In %s, the row in which %s adds up the others. Such rows are skipped.", countOf(len(summaries), "order"), rule.When)
	p.m.Rows = append(p.m.Rows, *rule)
	var rest [][]int
	for _, rows := range orders {
		if rows = slices.DeleteFunc(slices.Clone(rows), func(r int) bool { return p.matches(*rule, r) }); len(rows) > 0 {
			rest = append(rest, rows)
		}
	}
	return rest
}

// markerOf returns a rule that skips some rows by a word that only one row of each order has, and
// never its only row. It returns nil if there is none.
func (p *proposal) markerOf(marked []int, groups [][]int) *orders.Rule {
	for _, c := range p.columns {
		word := c.texts[marked[0]]
		if word == "" || c.numbers != nil || c.times != nil || c.counts[word]*10 < len(groups)*8 || slices.ContainsFunc(marked, func(r int) bool { return c.texts[r] != word }) {
			continue
		}
		once := 0
		for _, rows := range groups {
			if len(rows) > 1 && len(slices.DeleteFunc(slices.Clone(rows), func(r int) bool { return c.texts[r] != word })) == 1 {
				once++
			}
		}
		if once*10 >= len(groups)*9 && c.filled > c.counts[word] {
			return &orders.Rule{Kind: orders.SkipRow, When: orders.Conditions{c.name: {strings.ToLower(word)}}}
		}
	}
	return nil
}

// checkSummaries makes sure that rows which add up others, and which no rule skips, count once.
func (p *proposal) checkSummaries() {
	switch to := &p.m.Columns; {
	case !p.summarized:
	case len(to.Total) > 0:
		to.Price, to.Amount, to.Discount, to.DiscountRate = nil, nil, nil, nil
	case len(to.Price)+len(to.Amount) > 0:
		p.ask("Is each row a line item?", "One row of an order seems to add up its others. If so, remove these rows from the file.", orders.Reading{Text: "yes", Set: orders.Patch{}})
	}
}

// findCopies looks for line items that the file has twice under one ID.
func (p *proposal) findCopies() {
	if p.order == nil {
		return
	}
	for _, c := range p.filter(func(c *sampleColumn) bool {
		return c.isKey() && c.words.Has("id", "number") && c.words.Only("id", "number", "line", "order", "product") &&
			(c.words.Has("line") || c.words.Has("order") && c.words.Has("product") || !c.words.Has("order", "product")) && c.ofLine()
	}) {
		copies := 0
		for _, rows := range p.orders {
			for i, r := range rows {
				if c.texts[r] != "" && slices.ContainsFunc(rows[max(0, i-100):i], func(other int) bool {
					return !slices.ContainsFunc(p.columns, func(c *sampleColumn) bool { return c.texts[r] != c.texts[other] })
				}) {
					copies++
				}
			}
		}
		if copies > 0 {
			p.say("In %s, all values repeat an earlier row, even %s. They count once.", countOf(copies, "row"), c.name)
			p.m.Columns.Line = c.names()
			return
		}
	}
}

var dottedThousands = regexp.MustCompile(`^\D*\d{1,3}(\.\d{3})*\D*$`)

// checkNotation asks about amounts that can be read in two ways.
func (p *proposal) checkNotation() {
	if p.paid.column == nil {
		return
	}
	c := p.paid.column
	if i := slices.IndexFunc(c.distinct(), func(v string) bool { return strings.Contains(v, ".") }); i >= 0 && !c.whole && c.share(dottedThousands.MatchString) == 1 {
		example := c.distinct()[i]
		p.ask("Does the point in "+example+" separate thousands?", "All points in "+c.name+" have three digits after them.",
			orders.Reading{Text: "yes: it separates thousands", Set: orders.Patch{"decimal_comma": true}}, orders.Reading{Text: "no: it separates decimals", Set: orders.Patch{"decimal_comma": false}})
	}
	// Interfaces for programs count cents, and seconds since 1970. Prices in whole units are round.
	round := c.share(func(v string) bool { return strings.HasSuffix(v, "0") })
	taxed := len(p.m.Columns.Tax)+len(p.m.Columns.LineTax) > 0 // a tax in whole units is unusual
	if c.whole && !p.m.Cents && median(c.numbers) >= 300 && (round < .8 || taxed) && c.share(func(v string) bool { return strings.Trim(v, "-0123456789") == "" }) == 1 &&
		(p.currency != nil && p.currency.share(func(v string) bool { return slices.Contains(centCurrencies, strings.ToLower(v)) }) > .5 ||
			p.currency == nil && c.name == strings.ToLower(c.name) && strings.Contains(c.name, "_") && taxed ||
			p.currency == nil && p.time != nil && p.time.share(func(v string) bool { return len(v) >= 10 && strings.Trim(v, "0123456789") == "" }) > .5) {
		example := c.distinct()[0]
		p.ask("Is "+c.name+" in cents?", "None of its values has decimals.",
			orders.Reading{Text: "yes: " + example + " means cents", Set: orders.Patch{"cents": true}}, orders.Reading{Text: "no: " + example + " means whole units", Set: orders.Patch{}})
	}
}

// centCurrencies are common currencies whose prices usually have cents.
var centCurrencies = []string{"usd", "eur", "gbp", "cad", "aud", "nzd", "chf", "sgd", "brl", "pln"}
