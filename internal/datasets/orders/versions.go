package orders

import (
	"bytes"
	"cmp"
	"slices"
)

// fileSpan describes the rows of a file.
type fileSpan struct {
	firstRow, lastRow int64
	// newest is the latest time, in Unix milliseconds.
	newest int64
}

// add records a row. latest is the last accepted time.
func (f *fileSpan) add(l *line, latest int64) {
	if f.firstRow, f.lastRow = cmp.Or(f.firstRow, l.row), l.row; l.at <= latest {
		f.newest = max(f.newest, l.at)
	}
}

// compareFiles orders two lines by the age of their files. The newer file has the later last
// order, or else comes later in the table.
func (c *converter) compareFiles(a, b *line) int {
	return cmp.Or(cmp.Compare(c.files[a.file].newest, c.files[b.file].newest), cmp.Compare(a.file, b.file))
}

func sameFile(a, b *line) bool { return a.file == b.file }

func inSeveralFiles(lines []line) bool {
	return anyLine(lines, func(l *line) bool { return l.file != lines[0].file })
}

// dropMovedOrders drops the lines of a file whose order a newer file has under another customer,
// with the same time, store and amount.
func (c *converter) dropMovedOrders(lines []line) []line {
	if !inSeveralFiles(lines) {
		return lines
	}
	type version struct {
		at, total, amount int64
		store             string
	}
	sortLines(lines, func(a, b *line) int { return c.compareFiles(b, a) })
	seen := map[version]bool{}
	var kept []line
	_ = splitBy(lines, sameFile, func(part []line) error {
		var o order
		o.describe(part)
		v := version{at: o.at, total: o.total, store: string(o.store)}
		for i := range part {
			v.amount += max(0, part[i].amount)
		}
		if seen[v] {
			c.rules.classifyAll(part)
			c.skipPart(part, c.replaced)
		} else {
			seen[v], kept = true, append(kept, part...)
		}
		return nil
	})
	sortLines(kept, func(a, b *line) int { return cmp.Compare(a.file, b.file) })
	return kept
}

// dropOlderVersions resolves an order that several files have. The rows of one day are either
// versions, of which the newest counts, or parts, which all count. Rows of other days, such as a
// later refund, always count.
func (c *converter) dropOlderVersions(id orderID, lines []line) []line {
	if !inSeveralFiles(lines) || c.mapping.Overlap == AddOverlap {
		return lines
	}
	for i := 1; i < len(lines); i++ {
		if l := &lines[i]; l.has&hasTime == 0 {
			l.at = lines[i-1].at
		}
	}
	day := func(l *line) int64 {
		if l.kind == RefundRow {
			return -int64(c.localDay(l.at))
		}
		return int64(c.localDay(l.at))
	}
	sortLines(lines, func(a, b *line) int { return cmp.Or(cmp.Compare(day(b), day(a)), c.compareFiles(a, b)) })
	var kept []line
	_ = splitBy(lines, func(a, b *line) bool { return day(a) == day(b) }, func(lines []line) error {
		var current []line
		_ = splitBy(lines, sameFile, func(newer []line) error {
			switch {
			case current == nil:
				current = newer
			case c.areParts(id, current, newer):
				current = slices.Concat(current, newer)
			case c.isCutOff(newer) && len(newer) < len(current) && shared(current, newer, sameItem) == len(newer):
				c.skipPart(newer, c.replaced)
			default:
				c.skipPart(current, c.replaced)
				current = newer
			}
			return nil
		})
		kept = append(kept, current...)
		return nil
	})
	sortLines(kept, func(a, b *line) int { return cmp.Or(cmp.Compare(a.file, b.file), cmp.Compare(a.row, b.row)) })
	return kept
}

// areParts reports whether two files have different line items of one order, rather than two
// versions of it.
func (c *converter) areParts(id orderID, older, newer []line) bool {
	if c.mapping.Overlap == ReplaceOverlap {
		return false
	}
	var a, b order
	a.describe(older)
	b.describe(newer)
	same := sameProduct
	if len(c.reader.product) == 0 {
		same = sameItem
	}
	switch {
	case len(a.store) > 0 && len(b.store) > 0 && !bytes.Equal(a.store, b.store): // a doubt about the numbers
		return true
	case a.has&b.has&hasTime != 0 && a.at != b.at && (a.total != b.total || shared(older, newer, sameItem) == 0 && (!c.isCutOff(older) || !c.isCutOff(newer))):
		c.findings.otherOrders.add(id.number)
		return true
	case !older[0].isItem() || !newer[0].isItem():
	case (a.has^b.has)&(hasTotal|hasTime) != 0: // only the first row has them
		return true
	case a.has&hasTotal != 0 && a.has&hasAmount != 0:
		together := c.excess(slices.Concat(older, newer))
		if a.total == b.total && together < c.excess(newer) && (together == 0 || shared(older, newer, same) == 0) {
			return true
		}
	case a.total != b.total || shared(older, newer, same) > 0:
	case c.isCutOff(older) && c.isCutOff(newer):
		return true
	default:
		c.findings.splitOrders.add(id.number)
		return true
	}
	c.findings.versions++
	return false
}

// excess returns how far the total of lines is from their parts.
func (c *converter) excess(lines []line) int64 {
	var o order
	o.describe(lines)
	c.sum(&o, lines)
	return magnitude(o.bill.excess)
}

// isCutOff reports whether lines include the first or the last row of a file.
func (c *converter) isCutOff(lines []line) bool {
	return anyLine(lines, func(l *line) bool { return l.row == c.files[l.file].firstRow || l.row == c.files[l.file].lastRow })
}

// itemKey tells line items apart.
type itemKey struct {
	product          string
	amount, quantity int64
}

func sameProduct(l *line) itemKey { return itemKey{product: stringOf(l.product)} }
func sameItem(l *line) itemKey    { return itemKey{stringOf(l.product), l.amount, l.quantity} }

// shared returns how many lines of b have the key of a line of a.
func shared(a, b []line, key func(*line) itemKey) (n int) {
	keys := make(map[itemKey]bool, len(a))
	for i := range a {
		keys[key(&a[i])] = true
	}
	for i := range b {
		if keys[key(&b[i])] {
			n++
		}
	}
	return n
}

// dropRepeatedReports handles files in which a row is a whole order with its lines: the earliest
// report of a purchase counts, of equally early ones the last, and each refund once. An export may
// overlap with an older one, and a browser reports an order again if its page is loaded again. A
// refund becomes one line with its amount.
func (c *converter) dropRepeatedReports(lines []line) []line {
	sortLines(lines, c.compareFiles)
	sameReport := func(a, b *line) bool { return a.file == b.file && a.row == b.row }
	var purchase *line
	refunds := map[int64]*line{}
	for i := range lines {
		switch l := &lines[i]; {
		case l.kind == SkipRow && l.unknown == nil:
		case l.kind == RefundRow:
			refunds[l.at] = l
		case purchase == nil || l.invalid == 0 && (purchase.invalid != 0 || l.at <= purchase.at):
			purchase = l
		}
	}
	kept := make([]line, 0, len(lines))
	_ = splitBy(lines, sameReport, func(report []line) error {
		switch l := &report[0]; {
		case l.kind == RefundRow && refunds[l.at] != nil && sameReport(l, refunds[l.at]):
			kept = append(kept, c.wholeRefund(report))
		case purchase != nil && sameReport(l, purchase), l.kind == SkipRow && l.unknown == nil:
			kept = append(kept, report...)
		default:
			c.skipPart(report, c.repeated)
		}
		return nil
	})
	return kept
}

// wholeRefund returns the rows of a reported refund as one line.
func (c *converter) wholeRefund(report []line) line {
	refund := report[0]
	if refund.has&hasTotal != 0 {
		refund.amount = refund.total
	} else {
		for _, l := range report[1:] {
			refund.amount += l.amount
		}
	}
	if c.mapping.NetTotal && refund.amount != 0 {
		refund.amount = magnitude(refund.amount) + magnitude(refund.shipping+refund.tax+refund.lineShipping+refund.lineTax)
	}
	refund.has, refund.total, refund.shipping, refund.tax = refund.has&hasTime|hasAmount, 0, 0, 0
	refund.lineShipping, refund.lineTax = 0, 0
	return refund
}

// dropRepeatedItems drops the rows that repeat a line item, as [Columns].Line shows.
func (c *converter) dropRepeatedItems(lines []line) []line {
	if len(c.reader.line) == 0 || len(lines) < 2 {
		return lines
	}
	type item struct {
		itemKey
		id   string
		kind RowKind
		at   int64
	}
	seen := make(map[item]bool, len(lines))
	var kept, repeated []line
	for i := range lines {
		l := &lines[i]
		if key := (item{sameItem(l), stringOf(l.id), l.kind, l.at}); seen[key] {
			repeated = append(repeated, *l)
		} else {
			seen[key], kept = len(l.id) > 0, append(kept, *l)
		}
	}
	c.skipPart(repeated, c.repeated)
	return kept
}

// dropRepeats handles the rows of an order that are no refunds and may be copies or versions of
// each other, as [Mapping].Repeats says. Without that word, it records the doubtful orders.
func (c *converter) dropRepeats(id orderID, lines []line) []line {
	if len(lines) < 2 || c.mapping.Repeats == AddRepeats {
		return lines
	}
	if anyLine(lines, func(l *line) bool { return len(l.product) > 0 }) && !haveSeveralTotals(lines) {
		return c.dropDoubledLines(id, lines)
	}
	sales, _ := partition(lines, func(l *line) bool { return l.kind == SaleRow })
	if len(sales) == 0 {
		return lines
	}
	chosen := &sales[0]
	switch c.mapping.Repeats {
	case LastRepeat:
		for i := range lines {
			if l := &lines[i]; (l.kind == SaleRow || l.kind == CancelledRow) && l.has&(hasTotal|hasAmount) != 0 && l.at >= chosen.at {
				chosen = l
			}
		}
	case FirstRepeat:
	default:
		return c.noteRepeats(id, lines, sales)
	}
	var total int64 // of the last row that has one
	for i := range lines {
		if total = cmp.Or(lines[i].total, total); lines[i].has&hasTotal == 0 {
			lines[i].total = total
		}
	}
	kept, dropped := partition(lines, func(l *line) bool {
		return l.file == chosen.file && l.row == chosen.row || len(l.product) > 0 && l.total == chosen.total && sameTime(l, chosen)
	})
	c.skipPart(dropped, c.repeated)
	return kept
}

// haveSeveralTotals reports whether the sales among lines have different totals other than 0.
func haveSeveralTotals(lines []line) bool {
	var total int64
	return anyLine(lines, func(l *line) bool {
		if l.kind != SaleRow || l.total == 0 {
			return false
		}
		total = cmp.Or(total, l.total)
		return l.total != total
	})
}

// noteRepeats records an order whose rows are doubtful, and drops exact copies of a row that has
// nothing but a total.
func (c *converter) noteRepeats(id orderID, lines, sales []line) []line {
	f, first := &c.findings, &sales[0]
	copies := !anyLine(sales, func(l *line) bool { return l.digest != first.digest })
	switch {
	case id.unnumbered:
	case haveSeveralTotals(lines) || !first.isItem() && lines[len(lines)-1].kind == CancelledRow:
		f.conflicts.add(id.number)
	case len(sales) == 1:
	case !first.isItem() && copies:
		kept, dropped := partition(lines, func(l *line) bool { return l.kind != SaleRow || l.file == first.file && l.row == first.row })
		c.skipPart(dropped, c.repeated)
		return kept
	case first.isItem() && first.has&hasTotal != 0:
	default:
		if f.severalRows++; !anyLine(sales, func(l *line) bool { return l.value() != first.value() }) {
			f.equalRows.add(id.number)
		}
	}
	return lines
}

// dropDoubledLines handles an order whose line items a file has twice, as if two exports were
// pasted into it.
func (c *converter) dropDoubledLines(id orderID, lines []line) []line {
	f := &c.findings
	if len(c.reader.amount) > 0 && lines[0].has&hasTotal == 0 && !id.unnumbered {
		if f.severalItems++; !anyLine(lines, func(l *line) bool { return l.amount != lines[0].amount }) {
			f.noteEqualItems(id.number, lines[0].amount)
		}
	}
	half, last := len(lines)/2, &lines[len(lines)-1]
	if last.file != lines[0].file || last.row-lines[0].row < int64(len(lines)) {
		return lines // they are adjacent
	}
	f.scattered++
	if len(lines)%2 != 0 || lines[half].row == lines[half-1].row+1 {
		return lines
	}
	for i := range half {
		if a, b := &lines[i], &lines[half+i]; a.at != b.at || sameItem(a) != sameItem(b) {
			return lines
		}
	}
	switch c.mapping.Repeats {
	case FirstRepeat:
		c.skipPart(lines[half:], c.repeated)
		return lines[:half]
	case LastRepeat:
		c.skipPart(lines[:half], c.repeated)
		return lines[half:]
	default:
		f.doubled.add(id.number)
		return lines
	}
}
