package orders

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"footfall/internal/cents"
	"footfall/internal/datasets/tables"
)

// bill divides the total of an order into its parts, all in ten-thousandths.
type bill struct {
	// lines is the sum of the line items as the file has them, and lineDiscounts of their discounts.
	lines, lineDiscounts int64
	// discount is the order's discount beyond lineDiscounts. reduction comes off the line items: it
	// is 0 if they are already reduced.
	discount, reduction int64
	shipping, tax       int64
	// includedTax is the tax that the line items include. Then tax is 0 until they are distributed.
	includedTax int64
	// other is the part of the total that no column explains, such as a fee.
	other int64
	// onlyTotal is set if the lines have no amounts. Then other is the amount of all products.
	onlyTotal bool
	// excess is how far the total is above the parts, if that is more than rounding explains.
	excess int64
	// prices says whether the prices include the tax: as the total shows if the order adds up, and
	// otherwise as the bill was given.
	prices pricing
}

// pricing says whether prices include the tax.
type pricing byte

const (
	unknownPricing pricing = iota
	taxIncluded
	taxAdded
)

// habits are what the totals of the first orders show about all.
type habits struct {
	// pricing is what nine in ten orders have. It decides for those that do not add up, because a
	// tip or a fee may be as large as the tax.
	pricing pricing
	// charge is the mean amount by which totals exceed their parts, if no column has the shipping.
	charge int64
}

// habitRows is the number of rows that findHabits reads.
const habitRows = 2000

// findHabits converts the first rows, unless the mapping has no use for the result.
func findHabits(ctx context.Context, t *tables.Table, m *Mapping, o Options) (h habits, err error) {
	cols := &m.Columns
	needsCharge := len(cols.Shipping)+len(cols.LineShipping) == 0 && slices.ContainsFunc(m.Rows, func(r Rule) bool { return r.Kind == RefundRow })
	if len(cols.Total) == 0 || len(cols.Price)+len(cols.Amount) == 0 || len(cols.Tax)+len(cols.LineTax) == 0 && !needsCharge {
		return h, nil
	}
	o.SumOnly, o.Order, o.Progress = true, nil, nil
	c, err := newConverter(t, m, o)
	if err != nil {
		return h, err
	}
	c.maxRows = habitRows
	err = errors.Join(c.convert(ctx, t), c.closeGroups())
	switch included, added := c.pricings[taxIncluded], c.pricings[taxAdded]; {
	case included > 0 && included >= 9*added:
		h.pricing = taxIncluded
	case added > 0 && added >= 9*included:
		h.pricing = taxAdded
	}
	if above := &c.findings.above; needsCharge && above.n > 0 {
		h.charge = above.difference / above.n
	}
	return h, err
}

func (b *bill) total() int64 { return b.lines - b.reduction + b.shipping + b.tax + b.other }

// reconcile completes the bill of an order with n lines. Exports differ in whether prices include
// tax, whether line amounts include the order's discount, and whether that includes the discounts
// of the lines. The total decides.
func (b *bill) reconcile(o *order, m *Mapping, n int) {
	b.shipping, b.tax = max(0, b.shipping), max(0, b.tax)
	b.discount, b.reduction = o.orderDiscount, o.orderDiscount
	if o.has&hasTotal == 0 {
		b.reduction = min(b.reduction, b.lines)
		return
	}
	total, rounding := o.total, int64(n+1)*cents.Cent
	if o.has&hasAmount == 0 {
		b.reduction, b.onlyTotal = 0, true
		if m.NetTotal {
			total += b.shipping + b.tax
		}
		b.matchTotal(total)
		return
	}
	beyondLines := o.orderDiscount
	if b.lineDiscounts <= beyondLines {
		beyondLines -= b.lineDiscounts
	}
	if m.ExcessIsTax {
		b.discount, b.reduction = beyondLines, min(beyondLines, b.lines)
		b.tax = max(0, total-b.shipping-b.lines+b.reduction)
		b.matchTotal(total)
		return
	}
	gap := func(reduction, tax int64) int64 { return magnitude(b.lines - reduction + b.shipping + tax - total) }
	if m.NetTotal && gap(beyondLines, b.tax) > rounding { // some shops report the gross total anyway
		total += b.shipping + b.tax
	}
	b.discount, b.reduction = beyondLines, beyondLines
	if len(m.Columns.Amount) > 0 {
		b.reduction = 0
	}
	best := min(gap(b.reduction, b.tax), gap(b.reduction, 0), rounding)
	for _, reduction := range [...]int64{beyondLines, 0, o.orderDiscount} {
		if g := min(gap(reduction, b.tax), gap(reduction, 0)); g < best {
			best, b.reduction, b.discount = g, reduction, max(reduction, beyondLines)
		}
	}
	included := gap(b.reduction, 0) < gap(b.reduction, b.tax)
	switch addsUp := min(gap(b.reduction, 0), gap(b.reduction, b.tax)) <= rounding; {
	case !addsUp && b.prices != unknownPricing:
		included = b.prices == taxIncluded
	case addsUp && b.tax > 2*rounding && included:
		b.prices = taxIncluded
	case addsUp && b.tax > 2*rounding:
		b.prices = taxAdded
	}
	if included {
		if b.prices == taxIncluded && b.tax*4 <= total { // more is no tax
			b.includedTax = b.tax
		}
		b.tax = 0
	}
	if gap(b.reduction, b.tax) > rounding {
		b.excess = total - b.total()
	}
	b.matchTotal(total)
}

// matchTotal makes the bill add up to a total. An excess comes off the lines, then off shipping and
// tax.
func (b *bill) matchTotal(total int64) {
	b.tax = min(b.tax, max(0, total))
	b.shipping = min(b.shipping, max(0, total-b.tax))
	products := total - b.shipping - b.tax
	b.reduction = max(min(b.reduction, b.lines), b.lines-products)
	b.other = products - b.lines + b.reduction
}

// item is the money of a line item.
type item struct{ amount, discount int64 }

// distribute turns the line items of the file into the purchase's, which add up to the
// bill. There may be one more.
func (b *bill) distribute(items []item) []item {
	if b.onlyTotal {
		if len(items) > 1 {
			items = append(items, item{})
		}
		last := &items[len(items)-1]
		last.amount, last.discount = b.other, last.discount+b.discount
		return items
	}
	if b.reduction != 0 || b.discount != 0 {
		amounts := amountsOf(items)
		less, saved := cents.Spread(b.reduction, amounts), cents.Spread(b.discount, amounts)
		for i := range items {
			items[i].amount, items[i].discount = items[i].amount-less[i], items[i].discount+saved[i]
		}
	}
	if tax := min(b.includedTax, b.lines-b.reduction); tax > 0 { // net sales are without tax
		for i, part := range cents.Spread(tax, amountsOf(items)) {
			items[i].amount -= part
		}
		b.tax, b.lines, b.includedTax = tax, b.lines-tax, 0
	}
	if b.other > 0 {
		items = append(items, item{amount: b.other})
	}
	return items
}

func amountsOf(items []item) []int64 {
	amounts := make([]int64, len(items))
	for i := range items {
		amounts[i] = items[i].amount
	}
	return amounts
}

// taxOf returns the tax on a part of the line items.
func (b *bill) taxOf(amount int64) int64 {
	return cents.Spread(b.tax, []int64{amount, b.lines - amount})[0]
}

func magnitude(v int64) int64 { return max(v, -v) }

// scale multiplies an amount by a factor, and rounds the result to a multiple of unit.
func scale(amount int64, factor float64, unit int64) int64 {
	exact := math.Round(float64(amount) * factor * 100) // without the error of binary fractions
	return int64(math.Round(exact/float64(100*unit))) * unit
}

// sum computes the money of an order from its lines that are no refunds.
func (c *converter) sum(o *order, lines []line) {
	b := bill{shipping: o.shipping, tax: o.tax, prices: c.pricing}
	c.items = c.items[:0]
	for i := range lines {
		l := &lines[i]
		b.lines, b.lineDiscounts, b.shipping, b.tax = b.lines+l.amount, b.lineDiscounts+l.discount, b.shipping+l.lineShipping, b.tax+l.lineTax
		c.items = append(c.items, item{l.amount, l.discount})
	}
	if b.lines < 0 || b.lines == 0 && o.total <= 0 && b.shipping+b.tax < 0 { // a credit note
		o.credit, o.repaid = true, c.creditAmount(o, b.lines, b.shipping+b.tax, true)
		return
	}
	if o.orderRate != 0 && o.orderDiscount == 0 && o.has&hasAmount != 0 {
		o.orderDiscount = scale(b.lines, float64(o.orderRate)/rateScale, cents.Cent)
	}
	if c.mapping.Trust == TrustLines && o.has&hasAmount != 0 {
		o.has &^= hasTotal
	}
	if o.omitted != 0 && o.has&hasTotal != 0 { // the total may include the lines that a rule excludes
		without, with := b, b
		without.reconcile(o, c.mapping, len(lines))
		with.lines += o.omitted
		if with.reconcile(o, c.mapping, len(lines)); magnitude(with.excess) < magnitude(without.excess) {
			o.total = max(0, o.total-o.omitted)
		}
	}
	b.reconcile(o, c.mapping, len(lines))
	for i := range lines { // the total says how many pieces there were
		if lines[i].has&lacksQuantity != 0 && b.other > 0 {
			c.items[i].amount, b.lines, b.other, b.excess = c.items[i].amount+b.other, b.lines+b.other, 0, 0
		}
	}
	c.pricings[b.prices]++
	o.bill, o.paid = b, b.total()
}

// creditAmount returns the amount of a refund from its total, or from its lines, discount, shipping
// and tax. Unless own is set, a total above zero may be its order's.
func (c *converter) creditAmount(o *order, lines, charges int64, own bool) int64 {
	lines = magnitude(lines)
	discount := cmp.Or(o.orderDiscount, scale(lines, float64(o.orderRate)/rateScale, cents.Cent))
	parts := max(0, lines-discount) + magnitude(charges)
	if o.has&hasTotal == 0 || o.total == 0 {
		return parts
	}
	// Shipping that no column shows may be more than a small refund's products.
	if gap := o.total - parts; o.total < 0 || o.has&hasAmount == 0 || own && gap >= -parts/3 && gap <= max(parts/3, 3*c.charge) {
		return magnitude(o.total)
	}
	return parts
}

// sumRefunds adds the lines that were paid back to an order. alone says that it has no others.
func (c *converter) sumRefunds(o *order, lines []line, alone bool) {
	for len(lines) > 0 {
		n := 1 // the lines of one refund
		for n < len(lines) && c.sameRefund(&lines[0], &lines[n]) {
			n++
		}
		var credit order
		credit.describe(lines[:n])
		var amount, shipping, tax int64
		for i := range lines[:n] {
			l := &lines[i]
			amount, shipping, tax = amount+l.amount, shipping+l.lineShipping, tax+l.lineTax
			o.refundAt = max(o.refundAt, l.at)
		}
		own := alone || credit.total != 0 && o.total != 0 && credit.total != o.total // the values of the whole refund
		if own || credit.shipping < 0 || credit.tax < 0 {                            // otherwise they repeat the order's
			shipping, tax = shipping+credit.shipping, tax+credit.tax
		}
		if !own && credit.orderDiscount > 0 && credit.orderDiscount == o.orderDiscount { // the rows repeat the order's
			credit.orderDiscount = cents.Spread(o.bill.reduction, []int64{magnitude(amount), o.bill.lines - magnitude(amount)})[0]
		}
		whole := c.reader.whole[lines[0].file]
		switch {
		case alone || whole:
		case o.bill.tax == 0:
			tax = 0 // it is in the prices
		case tax == 0 && credit.has&hasLineTax == 0:
			tax = o.bill.taxOf(magnitude(amount))
		}
		o.repaid += c.creditAmount(&credit, amount, magnitude(shipping)+magnitude(tax), own)
		if whole && amount == 0 { // without an amount, all is paid back
			o.repaid = max(o.repaid, o.paid)
		}
		lines = lines[n:]
	}
}

// sameRefund reports whether a line belongs to the refund that an earlier line begins.
func (c *converter) sameRefund(first, l *line) bool {
	if l.has&hasTotal == 0 {
		return sameTime(first, l)
	}
	if l.isItem() {
		return l.total == first.total && (sameTime(first, l) || magnitude(l.at-first.at) <= sameBasket.Milliseconds())
	}
	return l.total == first.total && sameTime(first, l) && c.mapping.Repeats != AddRepeats
}

// exchange converts the money of an order and its items, in whole cents. The largest item takes
// the remainder of the rounding.
func (o *order) exchange(items []item, rate float64) {
	convert := func(v int64) int64 { return scale(v, rate, cents.Cent) }
	o.paid, o.repaid = convert(o.paid), convert(o.repaid)
	o.bill.tax = min(convert(o.bill.tax), o.paid)
	o.bill.shipping = min(convert(o.bill.shipping), o.paid-o.bill.tax)
	rest, largest := o.paid-o.bill.shipping-o.bill.tax, 0
	for i := range items {
		items[i] = item{convert(items[i].amount), convert(items[i].discount)}
		if rest -= items[i].amount; items[i].amount > items[largest].amount {
			largest = i
		}
	}
	if len(items) > 0 {
		items[largest].amount += rest
	}
}
