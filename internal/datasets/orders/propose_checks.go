package orders

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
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
func (p *proposal) markerOf(marked []int, orders [][]int) *Rule {
	for _, c := range p.columns {
		word := c.texts[marked[0]]
		if word == "" || c.numbers != nil || c.times != nil || c.counts[word]*10 < len(orders)*8 || slices.ContainsFunc(marked, func(r int) bool { return c.texts[r] != word }) {
			continue
		}
		once := 0
		for _, rows := range orders {
			if len(rows) > 1 && len(slices.DeleteFunc(slices.Clone(rows), func(r int) bool { return c.texts[r] != word })) == 1 {
				once++
			}
		}
		if once*10 >= len(orders)*9 && c.filled > c.counts[word] {
			return &Rule{SkipRow, Conditions{c.name: {strings.ToLower(word)}}}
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
		p.ask("Is each row a line item?", "One row of an order seems to add up its others. If so, remove these rows from the file.", Reading{Text: "yes", Set: Patch{}})
	}
}

// checkCopies asks about line items that the file has twice under one ID.
func (p *proposal) checkCopies() {
	if len(p.m.Columns.Total) > 0 || p.order == nil {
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
			p.ask("Do equal rows count each?", fmt.Sprintf("In %s, all values repeat an earlier row, even %s. If they are copies, remove them from the file.",
				countOf(copies, "row"), c.name), Reading{Text: "yes: each is a line item", Set: Patch{}})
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
	if !c.whole && c.share(dottedThousands.MatchString) == 1 {
		example := c.distinct()[slices.IndexFunc(c.distinct(), func(v string) bool { return strings.Contains(v, ".") })]
		p.ask("Does the point in "+example+" separate thousands?", "All points in "+c.name+" have three digits after them.",
			Reading{Text: "yes: it separates thousands", Set: Patch{"decimal_comma": true}}, Reading{Text: "no: it separates decimals", Set: Patch{"decimal_comma": false}})
	}
	signs := map[string]int{}
	for v, n := range c.counts {
		if sign := strings.Trim(v, "0123456789.,-+−()' \u00a0\u202f"); sign != "" && len(sign) <= 4 && strings.ContainsAny(v, "0123456789") && !strings.ContainsAny(sign, "0123456789") {
			signs[sign] += n
		}
	}
	if len(signs) < 2 || p.currency != nil {
		return
	}
	found := (&sampleColumn{counts: signs}).distinct()
	var readings []Reading
	for _, sign := range found {
		var others Names
		for _, other := range found {
			if !strings.Contains(sign, other) {
				others = append(others, "*"+strings.ToLower(other)+"*")
			}
		}
		readings = append(readings, ruleReading("only those in "+sign, Rule{SkipRow, Conditions{c.name: others}}))
	}
	p.ask("Which amounts are in the shop's currency?", fmt.Sprintf("%s has amounts in %s. To convert them, add a column with the currency.", c.name, strings.Join(found, " and ")), readings...)
}
