package propose

import (
	"fmt"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/lexicon"
)

// maxStates bounds the different values of a column with states.
const maxStates = 40

// stateColumn is a column whose values say whether a row is a sale.
type stateColumn struct {
	*sampleColumn
	// classes has the class of each value, "" if it is unknown.
	classes map[string]string
	// payment, shipping and kind are set if the column is about the payment, the delivery, or the
	// type of the row.
	payment, shipping, kind bool
}

// values returns the column's values of some classes, in lower case.
func (c *stateColumn) values(classes ...string) (values orders.Names) {
	for v, class := range c.classes {
		if slices.Contains(classes, class) {
			values = append(values, strings.ToLower(v))
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// isSparse reports whether most orders have no state, as in a column for exceptions.
func (c *stateColumn) isSparse(orders [][]int) bool {
	filled := 0
	for _, rows := range orders {
		if c.firstText(rows) != "" {
			filled++
		}
	}
	return filled*2 < len(orders)
}

// stateColumns returns the columns that have states by their names or by their values.
func (p *proposal) stateColumns() (states []*stateColumn) {
	for _, c := range p.filter(func(c *sampleColumn) bool {
		return c.filled > 0 && len(c.counts) <= maxStates && c.times == nil && !c.email
	}) {
		s := &stateColumn{sampleColumn: c, classes: map[string]string{}, shipping: c.words.Has("shipping")}
		known := 0
		for v := range c.counts {
			if s.classes[v] = lexicon.State(v); s.classes[v] != "" {
				known++
			}
		}
		if c.counts["draft"] > 0 && c.counts["sent"] > 0 { // a quotation or an invoice, not a parcel
			s.classes["sent"] = ""
		}
		if c.words.Has("refund", "refunded") && c.words.Has("status", "state") { // "completed" is the refund here
			for v, class := range s.classes {
				if c.counts[v]*2 > p.rows {
					s.classes[v] = "sale"
				} else if class != "refunded" && class != "partly refunded" {
					s.classes[v] = ""
				}
			}
		}
		status, kind := max(c.words.Match("status"), c.words.Match("shipping status")), c.words.Match("type")
		s.payment, s.kind = c.words.Has("payment") || len(s.values("paid")) > 0 && len(s.values("delivered")) == 0, status == 0 && kind > 0
		var is bool
		switch {
		case known == 0 && len(c.counts) == 1 && c.filled*2 > p.rows && !c.words.Has("status"):
		case status > 0 && !c.words.Has("status", "payment") && p.isRegion(s):
		case status > 0:
			is = known > 0 || len(c.counts) <= 12 && (status.Exact() || c.numbers == nil || c.whole && !c.flag)
		case kind > 0 && known == 0:
			is = kind.Exact() && c.words.Has("type") && len(c.counts) <= 8 && (c.numbers != nil || c.filled*2 > p.rows || len(c.counts) == 1) && c.share(func(v string) bool { return lexicon.Is(v, "channel") }) < .5
		case kind > 0: // beside cash and cards, a transfer is a way to pay
			is = len(s.values("refund", "refunded", "cancelled")) > 0 || c.share(func(v string) bool { return lexicon.Is(v, "channel") && lexicon.State(v) == "" }) < .25
		case c.flag || c.numbers != nil || c.words.Has("remark", "customer", "user", "personal", "place", "product", "sku", "category", "consent", "channel", "reason"):
		default:
			is = known*2 > len(c.counts) && len(s.values("paid", "delivered", "sale", "open")) < known || len(s.values("cancelled", "refunded", "unpaid")) > 0
		}
		if is {
			c.used = true
			states = append(states, s)
		}
	}
	// A column that only sums up another one in other words adds nothing.
	all := slices.Clone(states)
	states = slices.DeleteFunc(states, func(c *stateColumn) bool {
		return p.rows >= 50 && !c.isSparse(p.orders) && !c.words.Has("refund", "refunded") && slices.ContainsFunc(all, func(other *stateColumn) bool {
			same, groups := agreeing(groupRows(p.rows, other.text), c.text)
			return same == groups && len(other.counts) > len(c.counts) && len(c.values("cancelled", "failed", "unpaid", "waiting", "refund", "refunded", "skip")) == 0 &&
				len(other.values("cancelled")) > 0 && len(c.values("")) > 0
		})
	})
	return states
}

// isRegion reports whether a column named "state" is a part of an address.
func (p *proposal) isRegion(c *stateColumn) bool {
	switch {
	case c.share(func(v string) bool { return (len(v) == 2 || len(v) == 3) && v == strings.ToUpper(v) && v[0] > '9' }) > .5:
		return true
	case len(c.values("")) < len(c.counts) && c.share(func(v string) bool { return c.classes[v] != "" }) > .1, c.numbers != nil && len(c.counts) <= 8:
		return false
	case c.share(func(v string) bool { return len(v) == 1 }) > .5:
		return false
	}
	places := slices.ContainsFunc(p.columns, func(c *sampleColumn) bool { return c.words.Has("place") })
	other := slices.ContainsFunc(p.columns, func(c *sampleColumn) bool { return c.words.Has("status") && c.words.Match("status") > 0 })
	zones := slices.ContainsFunc(p.columns, func(c *sampleColumn) bool { return c.words.Has("place") && c.numbers == nil && len(c.counts) > 1 })
	return c.shipping || other || len(c.counts) > 6 || zones && c.counts[c.distinct()[0]]*10 < c.filled*7 || p.describesCustomers(c.sampleColumn, 2) || places && (p.rows < 20 || slices.ContainsFunc(p.columns, func(place *sampleColumn) bool {
		same, all := agreeing(groupRows(p.rows, place.text), c.text)
		return place.words.Has("place") && all >= 3 && same*10 >= all*9 && c.counts[c.distinct()[0]]*10 < c.filled*8
	}))
}

// mayBeState reports whether a column's name has a word that is about an order's validity.
func mayBeState(c *sampleColumn) bool {
	return c.words.Has("test", "cancelled", "suspect", "valid", "paid", "later", "status") && !c.words.Has("customer", "user", "email", "product", "consent", "personal", "tender", "staff", "remark") ||
		c.words.Has("payment") && c.flag
}

// checkLabels asks about columns that may have states in words that the lexicon lacks: one of a few
// values is the usual one, and the name does not rule it out.
func (p *proposal) checkLabels() {
	for _, c := range p.filter(func(c *sampleColumn) bool {
		return (c.words.Vague() || mayBeState(c) && (!c.words.Has("cancelled") || !c.words.Has("reason") || c.filled*2 >= p.rows)) && c.times == nil && !c.flag && !c.ofLine() && c.filled > 0 && len(c.counts) <= 8 &&
			(c.numbers == nil || c.whole && c.largest < 10 && c != p.paid.quantity && !c.words.Has("amount", "total")) && (len(c.counts)*2 <= c.filled || mayBeState(c))
	}) {
		values := c.distinct()
		usual, empty := 0, 0
		for _, rows := range p.orders {
			switch c.firstText(rows) {
			case values[0]:
				usual++
			case "":
				empty++
			}
		}
		same, all := agreeing(groupRows(p.rows, p.product.text), c.text)
		harmless := c.share(func(v string) bool { // a code of a coupon or a country, or a way to pay
			return lexicon.Is(v, "channel") || lexicon.Parse(v).Has("tender") || c.numbers == nil && (strings.ContainsAny(v, "0123456789") || len(v) == 2 && v == strings.ToUpper(v))
		}) > .3
		if usual == len(p.orders) || harmless || !mayBeState(c) && (max(usual, empty)*2 < max(len(p.orders), 3) || p.describesCustomers(c, 2) || all >= 3 && same == all && empty == 0) {
			continue
		}
		sale := orders.Names{strings.ToLower(values[0])}
		if empty > usual {
			sale = orders.Names{""}
		}
		var others orders.Names
		for _, v := range values {
			if v = strings.ToLower(v); v != sale[0] {
				others = append(others, v)
			}
		}
		readings := []orders.Reading{{Text: "no: all rows count", Set: orders.Patch{}}}
		if len(others) > 0 {
			readings = append(readings, ruleReading("yes: rows in which it is "+orders.OneOf(others)+" do not count", orders.Rule{Kind: orders.UnpaidRow, When: orders.Conditions{c.name: others}}))
		}
		for i := 0; len(others) > 1 && i < len(others); i++ {
			readings = append(readings, ruleReading("yes: rows in which it is "+others[i]+" do not count", orders.Rule{Kind: orders.UnpaidRow, When: orders.Conditions{c.name: others[i : i+1]}}))
		}
		p.ask("Does "+c.name+" say whether a row is a sale?", "Its values are "+strings.Join(values, ", ")+".", readings...)
	}
}

// checkPayments asks about orders without a time of payment if no state says what they are, and
// about refunds that are too many to be refunds.
func (p *proposal) checkPayments() {
	unpaid, sales, refunds := 0, 0., 0.
	for _, rows := range p.orders {
		if p.paidAt != nil && p.paidAt.firstText(rows) == "" && !slices.ContainsFunc(rows, p.isPaidBack) {
			unpaid++
		}
		for _, r := range rows {
			if p.paid.column != nil && p.isNegative(r) {
				refunds++
			} else {
				sales++
			}
		}
	}
	if unpaid > 0 && len(p.states) == 0 {
		p.ask("Do orders without "+p.paidAt.name+" count?", fmt.Sprintf("It is empty in %s of %s.", formatCount(unpaid), countOf(len(p.orders), "order")),
			ruleReading("no: they are not paid", orders.Rule{Kind: orders.UnpaidRow, When: orders.Conditions{p.paidAt.name: append(orders.Names{""}, p.paidAt.blanks...)}}), orders.Reading{Text: "yes", Set: orders.Patch{}})
	}
	if refunds >= 10 && refunds > sales*.6 {
		p.ask("Are the amounts below zero refunds?", fmt.Sprintf("There are %s of them, and %s others. They may be payments or expenses.", formatCount(int(refunds)), formatCount(int(sales))),
			ruleReading("no: they do not count", orders.Rule{Kind: orders.SkipRow, When: orders.Conditions{p.paid.column.name: {"-*", "(*", "*-"}}}), orders.Reading{Text: "yes", Set: orders.Patch{}})
	}
}

// checkReturns asks about columns that tell of returns or cancellations in a way that no rule and
// no amount covers, such as a returned quantity or a reason.
func (p *proposal) checkReturns() {
	for _, c := range p.filter(func(c *sampleColumn) bool {
		return c.words.Has("cancelled", "refund", "refunded") && !slices.Contains(p.m.Columns.Refunded, c.name) && c.filled > 0 && (c.filled*2 < p.rows || c.numbers != nil || c.flag) &&
			(c.words.Has("quantity", "reason", "cancelled") || len(p.m.Columns.Refunded) == 0) && (c.numbers == nil || c.nonzero > 0 && c.nonzero*2 < p.rows)
	}) {
		var values orders.Names
		for _, v := range c.distinct() {
			if c.numbers != nil && strings.Trim(v, "0.,") != "" || c.numbers == nil && !lexicon.Is(v, "no") {
				values = append(values, strings.ToLower(v))
			}
		}
		rule := orders.Rule{Kind: orders.CancelledRow, When: orders.Conditions{c.name: values}}
		if c.numbers == nil && len(values) == len(c.counts) && len(c.blanks) == 0 {
			rule.When[c.name] = orders.Names{"*"}
		}
		open := 0
		for _, rows := range p.orders {
			if slices.ContainsFunc(rows, func(r int) bool { return p.matches(rule, r) }) && !slices.ContainsFunc(rows, p.isPaidBack) {
				open++
			}
		}
		if open > 0 {
			p.ask("Do rows with "+c.name+" count?", fmt.Sprintf("It has a value in %s that nothing else marks as cancelled or refunded.", countOf(open, "order")),
				ruleReading("no: they are withdrawn in full", rule), orders.Reading{Text: "yes: they count in full", Set: orders.Patch{}})
		}
	}
}

// isPaidBack reports whether the mapping takes a row for no sale, or takes money off it.
func (p *proposal) isPaidBack(row int) bool {
	return p.isNegative(row) || slices.ContainsFunc(p.m.Rows, func(rule orders.Rule) bool { return rule.Kind != orders.SaleRow && p.matches(rule, row) }) ||
		slices.ContainsFunc(p.m.Columns.Refunded, func(name string) bool { c := p.column(name); return c.numbers != nil && c.numbers[row] != 0 })
}

func (p *proposal) isNegative(row int) bool {
	return p.paid.column != nil && p.paid.column.numbers[row] < 0 || p.quantity != nil && p.quantity.numbers[row] < 0
}

// findFlags adds rules for columns that say yes or no, or that have the time of a cancellation.
func (p *proposal) findFlags() {
	for _, c := range p.filter(func(c *sampleColumn) bool { return c.flag || c.numbers == nil }) {
		about := func(concepts ...string) bool {
			return c.words.Has(concepts...) && c.words.Only(append(concepts, "order", "receipt", "transaction", "sale", "line", "product", "flag", "date", "time", "status", "payment")...)
		}
		var yes, no orders.Names
		for _, v := range c.distinct() {
			if c.flag && lexicon.Is(v, "yes") {
				yes = append(yes, strings.ToLower(v))
			} else if c.flag {
				no = append(no, strings.ToLower(v))
			}
		}
		if c.times != nil || c.filled == 0 && !c.words.Has("flag", "status") && (c.words.Has("date", "time") || c.namesMoment()) {
			if yes = (orders.Names{"*"}); len(c.blanks) > 0 {
				yes = orders.Names{"*1*", "*2*"} // a date, not NULL
			}
		} else if c.flag && len(yes) == 0 { // a rare flag may be missing from the sample
			yes = orders.Names{"true", "yes", "y", "1"}
		} else if !c.flag {
			continue
		}
		rule := func(kind orders.RowKind, values orders.Names) orders.Rule {
			return orders.Rule{Kind: kind, When: orders.Conditions{c.name: values}}
		}
		add := func(kind orders.RowKind, values orders.Names) {
			if len(values) > 0 {
				p.m.Rows, c.used = append(p.m.Rows, rule(kind, values)), true
			}
		}
		marked := 0
		for r := range p.rows {
			if p.matches(rule(orders.SkipRow, yes), r) {
				marked++
			}
		}
		switch {
		case about("cancelled"):
			add(orders.CancelledRow, yes)
		case about("refund", "refunded"):
			if marked > 0 {
				p.refundFlags = append(p.refundFlags, rule(orders.RefundRow, yes))
				c.used = true
			}
		case c.times != nil && about("paid"):
			p.paidAt = c
		case !c.flag:
			if c.words.Vague() && marked > 0 && p.time != nil && marked*4 < p.time.filled {
				p.ask("Does "+c.name+" mark cancelled orders?", fmt.Sprintf("Its name is unknown, and it has a date in %s of %s.", formatCount(marked), countOf(p.rows, "row")),
					orders.Reading{Text: "no", Set: orders.Patch{}}, ruleReading("yes", rule(orders.CancelledRow, yes)))
			}
		case about("test"):
			add(orders.SkipRow, yes)
		case about("live"):
			add(orders.SkipRow, no)
		case about("paid"):
			add(orders.UnpaidRow, no)
		case marked == 0 || marked == p.rows || len(no) == 0 && marked*2 > p.rows:
		case c.words.Vague() && !p.describesCustomers(c, 2) || mayBeState(c):
			readings := []orders.Reading{{Text: "no: all rows count", Set: orders.Patch{}}}
			for _, values := range []orders.Names{yes, no} {
				if len(values) > 0 {
					readings = append(readings, ruleReading("rows in which it is "+orders.OneOf(values)+" are no sales", rule(orders.SkipRow, values)))
				}
			}
			c.used = true
			p.ask("Does "+c.name+" say whether a row is a sale?", fmt.Sprintf("It is %s in %s of %s.", orders.OneOf(yes), formatCount(marked), countOf(p.rows, "row")), readings...)
		}
	}
}

func ruleReading(text string, rule orders.Rule) orders.Reading {
	if rule.Kind == orders.SaleRow {
		return orders.Reading{Text: text, Set: orders.Patch{orders.RowsLast: []orders.Rule{rule}}}
	}
	return orders.Reading{Text: text, Set: orders.Patch{orders.RowsFirst: []orders.Rule{rule}}}
}

// matches reports whether a row has the values of a rule.
func (p *proposal) matches(rule orders.Rule, row int) bool {
	for name, patterns := range rule.When {
		v := strings.ToLower(p.column(name).texts[row])
		if v == "" || !slices.ContainsFunc(patterns, func(pattern string) bool { return orders.Like(v, pattern) }) {
			return false
		}
	}
	return true
}

// sales returns the orders without the rows that are no sales. Their sums may differ.
func (p *proposal) sales(states []*stateColumn) (sales [][]int) {
	for _, rows := range p.orders {
		if slices.ContainsFunc(p.m.Rows, func(rule orders.Rule) bool { return p.matches(rule, rows[0]) }) {
			continue
		}
		other := func(r int) bool {
			return slices.ContainsFunc(states, func(c *stateColumn) bool {
				return slices.Contains([]string{"refund", "cancelled", "failed", "unpaid", "skip", "view", "cart_add", "cart_remove"}, c.classes[c.texts[r]]) ||
					c.classes[c.texts[r]] == "waiting" && !c.shipping
			})
		}
		// Only a type describes a row rather than its order.
		if other(rows[0]) && !slices.ContainsFunc(states, func(c *stateColumn) bool { return c.kind }) {
			continue
		}
		if rows = slices.DeleteFunc(slices.Clone(rows), other); len(rows) > 0 {
			sales = append(sales, rows)
		}
	}
	if len(sales) == 0 {
		return p.orders
	}
	return sales
}

// findStates adds the rules for columns with states. The rule for sales lists only known words, so
// that [orders.Convert] asks about all others, also those that the sample lacks.
func (p *proposal) findStates(states []*stateColumn) {
	add := func(kind orders.RowKind, c *stateColumn, values orders.Names) {
		if len(values) > 0 {
			p.m.Rows = append(p.m.Rows, orders.Rule{Kind: kind, When: orders.Conditions{c.name: values}})
		}
	}
	var payment *stateColumn
	var delivery []*stateColumn
	for _, c := range states {
		for v := range c.classes { // Magento closes the orders that it pays back
			if strings.EqualFold(v, "closed") && slices.Contains(c.values("delivered"), "complete") && len(p.m.Columns.Refunded) == 0 {
				c.classes[v] = ""
			}
		}
		if c.payment && payment == nil {
			payment = c
		} else if len(c.values("delivered")) > 0 {
			delivery = append(delivery, c)
		}
		add(orders.SkipRow, c, c.values("skip"))
		add(orders.ViewRow, c, c.values("view"))
		add(orders.CartAddRow, c, c.values("cart_add"))
		add(orders.CartRemoveRow, c, c.values("cart_remove"))
		add(orders.CancelledRow, c, c.values("cancelled"))
	}
	sale := orders.Conditions{}
	for _, c := range states {
		counts := []string{"paid", "delivered", "sale"}
		if !c.shipping {
			add(orders.UnpaidRow, c, c.values("failed"))
		}
		// An order that waits is unpaid, unless another column says what it waits for.
		waiting := c.values("unpaid", "waiting")
		if c.shipping || payment != nil && c != payment {
			counts, waiting = append(counts, "waiting", "open"), c.values("unpaid")
		}
		if c.words.Has("payment") && c.counts["Open"]+c.counts["open"]+c.counts["OPEN"] > 0 {
			waiting = append(waiting, "open")
		}
		if pending := c.values("waiting"); c == payment && len(pending) > 0 {
			for _, d := range delivery { // cash on delivery
				rule := orders.Rule{Kind: orders.SaleRow, When: orders.Conditions{c.name: pending, d.name: d.values("delivered")}}
				if slices.ContainsFunc(p.orders, func(rows []int) bool { return p.matches(rule, rows[0]) }) {
					p.m.Rows = append(p.m.Rows, rule)
				}
			}
		}
		add(orders.UnpaidRow, c, waiting)
		values := slices.Concat(c.values(counts...), p.usualState(c))
		for _, v := range c.values("refund", "refunded", "partly refunded") {
			rule := orders.Rule{Kind: orders.RefundRow, When: orders.Conditions{c.name: {v}}}
			if p.placeRefund(rule, lexicon.State(v), c.kind) {
				values = append(values, v)
			}
		}
		switch unknown := len(c.values("")); {
		case len(values) == 0 && unknown > 0:
			p.askStates(c)
			continue
		case len(values) == 0 || c.isSparse(p.orders) || len(states) > 1 && c != payment && (payment != nil || c.shipping):
			values = slices.Concat(values, c.blanks, orders.Names{""})
		}
		sale[c.name] = values
		p.describeStates(c)
	}
	for _, rule := range p.refundFlags {
		for name := range rule.When {
			c := p.column(name)
			class := "refund"
			if c.words.Has("refunded") || c.times != nil {
				class = "refunded"
			}
			p.placeRefund(rule, class, false)
		}
	}
	if len(sale) > 0 {
		p.m.Rows = append(p.m.Rows, orders.Rule{Kind: orders.SaleRow, When: sale})
	}
}

// usualState returns an unknown word that can only mean a sale: nearly all rows have it, and the
// known words are all for other orders.
func (p *proposal) usualState(c *stateColumn) orders.Names {
	v := c.distinct()[0]
	if c.kind || c.numbers != nil || len(p.orders) < 50 || c.classes[v] != "" || c.counts[v]*100 < c.filled*95 || c.isSparse(p.orders) ||
		len(c.values("cancelled", "failed", "unpaid")) == 0 || len(c.values("paid", "delivered", "sale")) > 0 {
		return nil
	}
	p.say("%s %s is an unknown word, but nearly all orders have it, so it counts as a sale.", c.name, v)
	return orders.Names{strings.ToLower(v)}
}

// placeRefund decides about rows that have a word for refunds. Such a row is either the money that
// was paid back, or the order that it was paid back for. It reports whether the rows are sales.
func (p *proposal) placeRefund(rule orders.Rule, class string, isType bool) (sale bool) {
	var refunded *sampleColumn
	if len(p.m.Columns.Refunded) > 0 {
		refunded = p.column(p.m.Columns.Refunded[0])
	}
	numbers, customers := map[string]bool{}, map[string]bool{} // of other orders, and of these
	for _, rows := range p.orders {
		if !p.matches(rule, rows[0]) {
			numbers[p.order.text(rows[0])] = p.order != nil
		} else {
			customers[p.customer.firstText(rows)] = true
		}
	}
	var marked, below, stated, again, credits int
	for _, rows := range p.orders {
		i := slices.IndexFunc(rows, func(r int) bool { return p.matches(rule, r) })
		if i < 0 {
			if p.isNegative(rows[0]) && customers[p.customer.firstText(rows)] {
				credits++
			}
			continue
		}
		marked++
		if p.isNegative(rows[i]) {
			below++
		} else if refunded != nil && refunded.numbers != nil && slices.ContainsFunc(rows, func(r int) bool { return refunded.numbers[r] != 0 }) {
			stated++
		} else if numbers[p.order.text(rows[i])] {
			again++
		}
	}
	cancelled := orders.Rule{Kind: orders.CancelledRow, When: rule.When}
	question, evidence := "What are the rows in which "+rule.When.String()+"?", ""
	counted := orders.Reading{Text: "sales that count in full", Set: orders.Patch{}}
	switch {
	case below == marked || class == "refund" && (isType || again > 0) || again == marked:
		p.m.Rows = append(p.m.Rows, rule)
		return false
	case below > 0 || stated*10 >= marked*9:
		return true
	case class == "partly refunded" && credits+p.refundRows() > 0:
		return true
	case class == "partly refunded":
		p.ask(question, fmt.Sprintf("No column says how much of these %s was paid back.", countOf(marked, "order")),
			counted, ruleReading("orders that do not count", cancelled))
		return true
	case credits+p.refundRows() >= marked:
		return true // their refunds have rows of their own
	case class == "refunded" && !isType && credits+p.refundRows()+stated == 0:
		p.m.Rows = append(p.m.Rows, cancelled)
		return false
	default:
		evidence = fmt.Sprintf("The amounts of these %s are above zero.", countOf(marked, "order"))
	}
	p.ask(question, evidence, ruleReading("orders that were paid back in full", cancelled), ruleReading("refunds of other orders", rule), counted)
	return true
}

// refundRows counts the orders whose type says that they are refunds.
func (p *proposal) refundRows() (n int) {
	for _, rows := range p.orders {
		if slices.ContainsFunc(p.states, func(c *stateColumn) bool { return c.kind && c.classes[c.texts[rows[0]]] == "refund" }) {
			n++
		}
	}
	return n
}

// askStates asks about each unknown value of a column that has no known word for a sale.
func (p *proposal) askStates(c *stateColumn) {
	if len(c.counts) == 1 && c.filled*2 > p.rows {
		p.m.Rows = append(p.m.Rows, orders.Rule{Kind: orders.SaleRow, When: orders.Conditions{c.name: append(c.values(""), "")}})
		return
	}
	for _, v := range c.distinct() {
		if c.classes[v] != "" {
			continue
		}
		when := orders.Conditions{c.name: {strings.ToLower(v)}}
		p.ask("What are the rows in which "+c.name+" is "+v+"?", fmt.Sprintf("The value is unknown. It is in %s of %s.", formatCount(c.counts[v]), countOf(p.rows, "row")),
			ruleReading("sales", orders.Rule{Kind: orders.SaleRow, When: when}), ruleReading("cancelled orders", orders.Rule{Kind: orders.CancelledRow, When: when}), ruleReading("orders that are not paid", orders.Rule{Kind: orders.UnpaidRow, When: when}),
			ruleReading("refunds", orders.Rule{Kind: orders.RefundRow, When: when}), ruleReading("no orders", orders.Rule{Kind: orders.SkipRow, When: when}))
	}
}

func (p *proposal) describeStates(c *stateColumn) {
	const maxShown = 6
	var parts []string
	for i, v := range c.distinct() {
		if i == maxShown {
			parts = append(parts, fmt.Sprintf("and %d more", len(c.counts)-i))
			break
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", v, countOf(c.counts[v], "row")))
	}
	p.say("%s has states: %s.", c.name, strings.Join(parts, ", "))
}
