package orders

import (
	"footfall/internal/cents"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// bill divides the total of an order into its parts, all in ten-thousandths.
type bill struct {
	// lines is the sum of the line items as the file has them, and lineDiscounts of their discounts.
	lines, lineDiscounts int64
	// discount is the order's discount beyond lineDiscounts. reduction comes off the line items: it
	// is 0 if they are already reduced.
	discount, reduction int64
	shipping, tax       int64
	// other is the part of the total that no column explains, such as a fee.
	other int64
	// onlyTotal is set if the lines have no amounts. Then other is the amount of all products.
	onlyTotal bool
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
	if gap(b.reduction, 0) < gap(b.reduction, b.tax) { // the prices include the tax
		b.tax = 0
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

// apply writes the bill into a purchase. amounts and discounts belong to its lines in the file.
func (b *bill) apply(p *footfallv1.Purchase, amounts, discounts []int64) {
	p.Shipping, p.Tax = optionalMoney(b.shipping), optionalMoney(b.tax)
	if b.onlyTotal {
		if len(p.Lines) > 1 {
			p.Lines = append(p.Lines, new(footfallv1.Line))
			discounts = append(discounts, 0)
		}
		last := len(p.Lines) - 1
		p.Lines[last].Amount, p.Lines[last].Discount = messages.FormatMoney(b.other), optionalMoney(discounts[last]+b.discount)
		return
	}
	if b.reduction != 0 || b.discount != 0 {
		less, saved := cents.Spread(b.reduction, amounts), cents.Spread(b.discount, amounts)
		for i, l := range p.Lines {
			l.Amount, l.Discount = messages.FormatMoney(amounts[i]-less[i]), optionalMoney(discounts[i]+saved[i])
		}
	}
	if b.other > 0 {
		p.Lines = append(p.Lines, &footfallv1.Line{Amount: messages.FormatMoney(b.other)})
	}
}

// taxOf returns the tax on a part of the line items.
func (b *bill) taxOf(amount int64) int64 {
	return cents.Spread(b.tax, []int64{amount, b.lines - amount})[0]
}

func magnitude(v int64) int64 { return max(v, -v) }
