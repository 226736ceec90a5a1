package orders

import (
	"cmp"
	"strings"
	"time"

	"footfall/messages"
)

// order holds the values that apply to a whole order.
type order struct {
	orderID
	customer                                  string
	currency, store, channel, refundOf        []byte
	at                                        int64
	total, orderDiscount, orderRate, refunded int64
	shipping, tax                             int64
	has                                       values
	// omitted is the amount of the line items that rules exclude.
	omitted int64

	// The following values result from the lines.

	bill bill
	// paid is the total of the purchase, and repaid the amount of the refund at refundAt.
	paid, repaid, refundAt int64
	// credit is set if there is only a refund.
	credit bool
}

// describe takes the time of the order from its earliest line, and the other values from the first
// line that has them.
func (o *order) describe(lines []line) {
	for i := range lines {
		l := &lines[i]
		if l.has&hasTime != 0 && (o.has&hasTime == 0 || l.at < o.at) {
			o.at = l.at
		}
		if o.has |= l.has; l.has&^(hasTime|hasAmount) != 0 {
			o.takeAmounts(l)
		}
		o.takeTexts(l)
	}
}

func (o *order) takeAmounts(l *line) {
	if l.has&hasTotal != 0 {
		o.total = cmp.Or(o.total, l.total)
	}
	o.shipping, o.tax = cmp.Or(o.shipping, l.shipping), cmp.Or(o.tax, l.tax)
	o.orderDiscount, o.orderRate = cmp.Or(o.orderDiscount, magnitude(l.orderDiscount)), cmp.Or(o.orderRate, l.orderRate)
	o.refunded = max(o.refunded, magnitude(l.refunded))
}

func (o *order) takeTexts(l *line) {
	if len(o.currency) == 0 {
		o.currency = l.currency
	}
	if len(o.store) == 0 {
		o.store = l.store
	}
	if len(o.channel) == 0 {
		o.channel = l.channel
	}
}

// complete takes the values that the order lacks from line items that are left out, one of which
// may be its first row. It returns their amount.
func (o *order) complete(omitted []line) (amount int64) {
	for i := range omitted {
		l := &omitted[i]
		if o.takeTexts(l); o.has&hasTime == 0 {
			o.at, o.has = l.at, o.has|l.has&hasTime
		}
		if l.isItem() && (l.has&hasTime == 0 || l.at == o.at) {
			o.takeAmounts(l)
			o.has, amount = o.has|l.has&^hasAmount, amount+l.amount
		}
	}
	return amount
}

// addUp makes the amounts of the order the sums of its rows' amounts.
func (o *order) addUp(lines []line) {
	o.total, o.shipping, o.tax, o.orderDiscount, o.refunded = 0, 0, 0, 0, 0
	for i := range lines {
		l := &lines[i]
		o.total, o.orderDiscount, o.refunded = o.total+l.total, o.orderDiscount+magnitude(l.orderDiscount), o.refunded+magnitude(l.refunded)
		o.shipping, o.tax = o.shipping+l.shipping, o.tax+l.tax
	}
}

// markRefunds gives the kind RefundRow to the rows that pay money back: sales with a total below
// zero and their further lines, sales below zero that come long after the order, and cancellations
// below zero that reverse its sales.
func markRefunds(lines []line) {
	var begin, cancelled int64
	sold := false
	for i := range lines {
		l := &lines[i]
		if l.has&hasTime != 0 && (begin == 0 || l.at < begin) {
			begin = l.at
		}
		if sold = sold || l.kind == SaleRow; l.kind == CancelledRow {
			cancelled += l.value()
		}
	}
	negative := false
	for i := range lines {
		l := &lines[i]
		if l.has&hasTotal != 0 || i > 0 && !sameTime(l, &lines[i-1]) {
			negative = l.total < 0
		}
		if l.kind == SaleRow && (negative || l.amount < 0 && l.has&hasTime != 0 && l.at-begin > sameBasket.Milliseconds()) ||
			l.kind == CancelledRow && sold && cancelled < 0 && l.value() < 0 {
			l.verdict = verdict{kind: RefundRow}
		}
	}
}

func isRefund(l *line) bool { return l.kind == RefundRow }

// convertOrder converts the lines of one order.
func (c *converter) convertOrder(id orderID, customer []byte, lines []line) error {
	c.rules.classifyAll(lines)
	whole := c.reader.whole[lines[0].file]
	if markRefunds(lines); whole {
		lines = c.dropRepeatedReports(lines)
	} else {
		lines = c.dropRepeatedItems(c.dropOlderVersions(id, lines))
	}
	o := order{orderID: id, customer: string(customer)}
	if o.customer == "" && c.mapping.Guests {
		o.customer = messages.NormalizeID(messages.GuestPrefix + id.number)
	}
	// The rules may leave out rows that cannot be read.
	omitted, lines := partition(lines, func(l *line) bool { return l.kind == SkipRow && l.unknown == nil || isActivity(l.kind) })
	if len(lines) == 0 {
		return c.skipOrder(&o, omitted, SkipRow, cmp.Or(omitted[0].why, c.repeated))
	}
	if why := c.findInvalid(lines); why != 0 {
		c.skipOmitted(omitted)
		return c.skipOrder(&o, lines, SkipRow, why)
	}
	refunds, others := partition(lines, isRefund)
	if !whole {
		others = c.dropRepeats(id, others)
	}
	sales, unsold := partition(others, func(l *line) bool { return l.kind == SaleRow })
	if len(sales) == 0 && len(unsold) > 0 {
		c.skipOmitted(omitted)
		return c.convertUnsold(&o, unsold, refunds)
	}
	omitted = append(omitted[:len(omitted):len(omitted)], unsold...)
	c.skipOmitted(omitted)
	c.compute(&o, sales, refunds, omitted)
	if !o.credit && !id.unnumbered && (c.mapping.Numbers == "" || c.mapping.Numbers == Unique) {
		c.findings.number.noteLines(&o, sales)
	}
	lines = append(sales[:len(sales):len(sales)], refunds...)
	if why := c.check(&o); why != 0 {
		if why == c.noValue && !c.history.table.IsMain(lines[0].file) {
			why = c.joins.noLines
		}
		return c.skipComputed(&o, lines, SkipRow, why)
	}
	if o.credit {
		if o.customer = string(customer); o.refundOf != nil && !id.unnumbered { // no guest is known by a refund's number
			return c.deferCredit(&o, lines)
		}
		return c.convertCredit(&o, lines, c.returnedProducts(&o, lines), 0)
	}
	c.findings.noteSale(&o, sales)
	return c.convertSale(&o, lines, len(sales))
}

// findInvalid returns the reason of the first line that cannot be read or has an unknown state,
// and gives each line its own.
func (c *converter) findInvalid(lines []line) (why reason) {
	for i := range lines {
		l := &lines[i]
		if l.has&lacksQuantity != 0 && l.kind == SaleRow && !anyLine(lines, func(l *line) bool { return l.has&hasTotal != 0 }) {
			l.invalid = cmp.Or(l.invalid, c.reader.noQuantity)
		}
		if why == 0 && l.unknown != nil {
			l.unknown.orders++
			why = l.why
		} else {
			why = cmp.Or(why, l.invalid)
		}
	}
	if why != 0 {
		for i := range lines {
			if l := &lines[i]; l.unknown == nil {
				l.why = cmp.Or(l.invalid, c.inInvalidOrder)
			}
		}
	}
	return why
}

// compute sets the values and the money of an order. c.items then has its line items.
func (c *converter) compute(o *order, sales, refunds, omitted []line) {
	if c.items = c.items[:0]; len(sales) == 0 {
		o.describe(refunds)
		o.complete(omitted)
		o.credit = true
	} else {
		o.describe(sales)
		if c.mapping.Repeats == AddRepeats && (!sales[0].isItem() || haveSeveralTotals(sales)) && !c.reader.whole[sales[0].file] {
			o.addUp(sales)
		}
		o.omitted = o.complete(omitted)
		c.sum(o, sales)
	}
	c.sumRefunds(o, refunds, o.credit)
	if o.refundAt = max(o.refundAt, o.at); o.credit {
		c.items = c.items[:0]
		o.refundOf = c.namedOrder(sales, refunds)
	} else {
		o.repaid, c.items = max(o.repaid, o.refunded), o.bill.distribute(c.items)
	}
	if rate := c.currencies.find(o.currency).rate; rate != 0 && rate != 1 {
		o.exchange(c.items, rate)
	}
}

// check returns the reason why a computed order cannot be imported, if any.
func (c *converter) check(o *order) reason {
	currency := c.currencies.find(o.currency)
	switch {
	case o.has&hasTime == 0:
		return c.reader.noTime
	case o.refundAt > c.reader.clock.latest:
		return c.future
	case currency.why != 0:
		currency.orders++
		return currency.why
	case o.has&(hasAmount|hasTotal) == 0 || o.credit && o.repaid == 0:
		return c.noValue
	case o.customer == "" && !o.credit:
		return c.noCustomer
	}
	return 0
}

// convertUnsold converts an order that is cancelled or not paid. Its refunds count as little as it
// does.
func (c *converter) convertUnsold(o *order, lines, refunds []line) error {
	last := &lines[len(lines)-1] // of several attempts to pay
	kind, why := last.kind, last.why
	c.compute(o, lines, refunds, nil)
	lines = append(lines[:len(lines):len(lines)], refunds...)
	for i := range lines {
		lines[i].why = why
	}
	if o.has&hasTime == 0 || o.at > c.reader.clock.latest || o.customer == "" {
		return c.skipComputed(o, lines, SkipRow, why)
	}
	if err := c.noteProfile(o.customer, o.at, lines, false); err != nil {
		return err
	}
	if kind == CancelledRow && !o.credit {
		return c.convertCancelled(o, lines, why)
	}
	if o.credit {
		kind = SkipRow
	}
	return c.skipComputed(o, lines, kind, why)
}

// report passes the outcome of an order to the refunds that name it, and to the caller.
func (c *converter) report(o *order, state RowKind, why reason) error {
	if err := c.noteOrder(o, why); err != nil || c.Order == nil {
		return err
	}
	r := Order{
		Number: o.number, Unnumbered: o.unnumbered, Customer: o.customer, Store: strings.Clone(text(o.store)), Total: o.paid, Refunded: o.repaid,
		State: state, Reason: c.reasons.list[why].text, Invalid: c.reasons.list[why].invalid,
	}
	if why != 0 && why == c.joins.noLines { // the table of line items may be incomplete
		r.Invalid = true
	}
	if o.has&hasTime != 0 {
		r.Time = time.UnixMilli(o.at)
	}
	if state == SkipRow && !r.Invalid && !o.credit {
		r.ByRule = why != c.noCustomer && why != c.repeated && why != c.currencies.find(o.currency).why
	}
	if state == RefundRow {
		r.Time, r.RefundOf = time.UnixMilli(o.refundAt), string(o.refundOf)
	}
	if o.repaid > 0 && why == 0 {
		r.RefundTime = time.UnixMilli(o.refundAt)
	}
	return c.Order(r)
}
