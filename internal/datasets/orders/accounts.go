package orders

import (
	"cmp"
	"slices"
	"time"

	"footfall/messages/footfallv1"
)

func (c *converter) localTime(at int64) time.Time { return time.UnixMilli(at).In(c.history.Location) }

// localDay returns the day of a time, counted from 1970.
func (c *converter) localDay(at int64) int32 {
	_, offset := c.localTime(at).Zone()
	return int32((at/1000 + int64(offset)) / 86_400)
}

// month returns the month of a time, or the entry for rows without one.
func (c *converter) month(at int64, known bool) *Month {
	t, key := c.localTime(at), 0
	if known {
		year, month, _ := t.Date()
		key = year*12 + int(month)
	}
	m := c.months[key]
	if m == nil {
		if m = new(Month); known {
			m.Month = t.Format("2006-01")
		}
		c.months[key] = m
	}
	return m
}

// account books the money of a computed order as skipped.
func (c *converter) account(o *order, why reason) {
	book := func(at, orders, revenue, refunded int64) {
		m, r := c.month(at, o.has&hasTime != 0), &c.reasons.list[why]
		i := slices.IndexFunc(m.Skipped, func(s SkippedMoney) bool { return s.Reason == r.text })
		if i < 0 {
			i, m.Skipped = len(m.Skipped), append(m.Skipped, SkippedMoney{Reason: r.text, Invalid: r.invalid})
		}
		s := &m.Skipped[i]
		s.Orders, s.Revenue, s.Refunded = s.Orders+orders, s.Revenue+revenue, s.Refunded+refunded
	}
	if o.credit {
		book(o.refundAt, 1, 0, o.repaid)
		return
	}
	if book(o.at, 1, o.paid, 0); o.repaid != 0 {
		book(o.refundAt, 0, 0, o.repaid)
	}
}

// skipLines counts lines as skipped: for their own reason if they have one.
func (c *converter) skipLines(lines []line, why reason) {
	for i := range lines {
		c.reasons.skip(lines[i].file, lines[i].row, cmp.Or(lines[i].why, why))
	}
}

// skipComputed skips an order whose money is known.
func (c *converter) skipComputed(o *order, lines []line, state RowKind, why reason) error {
	c.skipLines(lines, why)
	c.account(o, why)
	return c.report(o, state, why)
}

// skipOrder skips all lines of an order.
func (c *converter) skipOrder(o *order, lines []line, state RowKind, why reason) error {
	refunds, others := partition(lines, isRefund)
	c.compute(o, others, refunds, nil)
	return c.skipComputed(o, lines, state, why)
}

// skipPart skips rows that are a copy or a version of an order, with the money that they would
// have alone.
func (c *converter) skipPart(lines []line, why reason) {
	if len(lines) == 0 {
		return
	}
	wholeOrders := func(first, l *line) bool {
		return l.has&first.has&hasTotal == 0 || l.isItem() && l.total == first.total
	}
	_ = splitBy(lines, wholeOrders, func(lines []line) error {
		for i := range lines {
			c.reasons.skip(lines[i].file, lines[i].row, why)
		}
		var o order
		markRefunds(lines)
		refunds, others := partition(lines, isRefund)
		if c.compute(&o, others, refunds, nil); o.has&(hasAmount|hasTotal) != 0 {
			c.account(&o, why)
		}
		return nil
	})
}

// skipOmitted skips the rows that rules exclude from an order. Line items have only their own
// money, without the amounts of the whole order.
func (c *converter) skipOmitted(omitted []line) {
	if len(omitted) == 0 {
		return
	}
	lines := slices.Clone(omitted)
	for i := range lines {
		if l := &lines[i]; l.isItem() {
			l.shipping, l.tax = 0, 0
			l.has &= hasTime | hasAmount
		}
	}
	sortLines(lines, func(a, b *line) int { return cmp.Compare(a.why, b.why) })
	_ = splitBy(lines, func(a, b *line) bool { return a.why == b.why }, func(lines []line) error {
		c.skipPart(lines, cmp.Or(lines[0].why, c.repeated))
		return nil
	})
}

// Numbers of examples: special ones are refunded or cancelled.
const (
	maxExamples = 10
	maxSpecial  = 4
)

// example keeps the newest examples of both kinds.
func (c *converter) example(e Example) {
	special := func(e Example) bool { return e.Cancelled || e.Refunded > 0 }
	if c.SumOnly || !special(e) && e.Event.Time.Seconds < c.oldestExample {
		return
	}
	newest := func(a, b Example) int {
		return cmp.Or(b.Event.Time.AsTime().Compare(a.Event.Time.AsTime()), cmp.Compare(a.Event.EventId, b.Event.EventId),
			cmp.Compare(a.Event.CustomerId, b.Event.CustomerId))
	}
	limit, n, last := maxExamples, 0, -1
	if special(e) {
		limit = maxSpecial
	}
	for i := range c.examples {
		if special(c.examples[i]) == special(e) {
			n, last = n+1, i
		}
	}
	if n == limit {
		if !special(e) {
			c.oldestExample = c.examples[last].Event.Time.Seconds
		}
		if newest(e, c.examples[last]) > 0 {
			return
		}
		c.examples = slices.Delete(c.examples, last, last+1)
	}
	ev := new(footfallv1.Event)
	if b, err := e.Event.MarshalVT(); err != nil || ev.UnmarshalVT(b) != nil { // a clone would share the texts
		return
	}
	e.Event = ev
	i, _ := slices.BinarySearchFunc(c.examples, e, newest)
	c.examples = slices.Insert(c.examples, i, e)
}

// finish completes the history.
func (c *converter) finish() {
	h := c.history
	for len(c.examples) > maxExamples { // the oldest usual order leaves
		for i, e := range slices.Backward(c.examples) {
			if !e.Cancelled && e.Refunded == 0 {
				c.examples = slices.Delete(c.examples, i, i+1)
				break
			}
		}
	}
	slices.Reverse(c.examples)
	h.Examples, h.Products = c.examples, c.listProducts()
	h.Customers, h.OnlyCancelled = c.findings.countCustomers()
	if newest := c.reader.clock.newest; newest != 0 {
		h.Newest = time.UnixMilli(newest).UTC()
	}
	if h.FileTimezone = c.reader.clock.offsets.zone(h.Location); h.FileTimezone == "" && c.mapping.Timezone != "UTC" {
		h.FileTimezone = c.mapping.Timezone
	}
	for _, m := range c.months {
		slices.SortFunc(m.Skipped, func(a, b SkippedMoney) int { return cmp.Compare(a.Reason, b.Reason) })
		h.Months = append(h.Months, *m)
	}
	slices.SortFunc(h.Months, func(a, b Month) int { return cmp.Compare(cmp.Or(a.Month, "none"), cmp.Or(b.Month, "none")) })
	for _, r := range c.reasons.list {
		if r.rows > 0 {
			h.Skipped = append(h.Skipped, Skip{Reason: r.text, Rows: r.rows, Invalid: r.invalid, File: h.table.Files[r.first.file].Label(), Line: r.first.row})
		}
	}
	slices.SortFunc(h.Skipped, func(a, b Skip) int {
		if a.Invalid != b.Invalid {
			if a.Invalid {
				return -1
			}
			return 1
		}
		return cmp.Or(cmp.Compare(b.Rows, a.Rows), cmp.Compare(a.Reason, b.Reason))
	})
	h.Doubts, h.Warnings = c.doubts(), c.warnings()
}
