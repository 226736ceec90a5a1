package orders

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// namedOrder returns the order that the lines of a credit note name, unless they name several.
func (c *converter) namedOrder(parts ...[]line) (number []byte) {
	if n := c.mapping.Numbers; n != "" && n != Unique {
		return nil // the number alone is not the order's ID
	}
	for _, lines := range parts {
		for i := range lines {
			if of := lines[i].refundOf; !isMissing(of) && !isRounded(of) {
				if number != nil && !bytes.Equal(of, number) {
					return nil
				}
				number = of
			}
		}
	}
	return number
}

// noteOrder keeps the customer of an order for the refunds that may name it. why is the reason if
// the order is no sale.
func (c *converter) noteOrder(o *order, why reason) error {
	if len(c.reader.refundOf) == 0 || o.credit {
		return nil
	}
	l := line{customer: []byte(o.customer), invalid: why}
	c.buf = l.encode(c.buf)
	return c.credits.Add([]byte(o.number), c.buf)
}

// deferCredit keeps a refund that names its order until all orders are known. It is encoded as a
// line with an amount, whose product is its number, whose department has the returned products and
// whose state lists its rows.
func (c *converter) deferCredit(o *order, lines []line) error {
	returned, err := (&footfallv1.Refund{Lines: c.returnedProducts(o, lines)}).MarshalVT()
	if err != nil {
		return err
	}
	l := line{at: o.refundAt, amount: o.repaid, customer: []byte(o.customer), product: []byte(o.number), department: returned, store: o.store}
	for i := range lines {
		l.state = binary.AppendUvarint(binary.AppendUvarint(l.state, uint64(lines[i].file)), uint64(lines[i].row))
	}
	c.buf = l.encode(c.buf)
	return c.credits.Add(o.refundOf, c.buf)
}

// convertDeferred converts the refunds that name one order. They belong to its customer, and are
// skipped if it is.
func (c *converter) convertDeferred(number []byte, encoded [][]byte) error {
	orders, credits := partition(c.decode(encoded), func(l *line) bool { return l.amount == 0 })
	for _, l := range credits {
		o := order{
			orderID: orderID{number: string(l.product)}, customer: string(l.customer), store: l.store, refundOf: number,
			has: hasTime, at: l.at, refundAt: l.at, repaid: l.amount, credit: true,
		}
		var lines []line
		for rest := l.state; len(rest) > 0; {
			file, n := binary.Uvarint(rest)
			row, m := binary.Uvarint(rest[n:])
			lines, rest = append(lines, line{file: int(file), row: int64(row)}), rest[n+m:]
		}
		var why reason
		if len(orders) > 0 {
			of := &orders[max(0, slices.IndexFunc(orders, func(of line) bool { return bytes.Equal(of.customer, l.customer) }))]
			o.customer, why = string(of.customer), of.invalid
		} else if o.customer == "" && c.mapping.Guests {
			o.customer = messages.NormalizeID(messages.GuestPrefix + string(number))
		}
		var returned footfallv1.Refund
		if err := returned.UnmarshalVT(l.department); err != nil {
			return err
		}
		if err := c.convertCredit(&o, lines, returned.GetLines(), why); err != nil {
			return err
		}
	}
	return nil
}

// convertCredit adds a refund with a number of its own, unless there is a reason to skip it. If it
// names no order, the customer's record finds one.
func (c *converter) convertCredit(o *order, lines []line, returned []*footfallv1.Line, why reason) error {
	if o.customer == "" {
		why = cmp.Or(why, c.noCustomer)
	}
	ev := newRefund(o, string(o.refundOf), returned)
	if why == 0 {
		why = c.validate("order", ev)
	}
	if why != 0 {
		return c.skipComputed(o, lines, SkipRow, why)
	}
	c.findings.noteCustomer(o.customer, 0)
	c.example(Example{Event: ev, Refunded: o.repaid})
	return cmp.Or(c.addRefund(o, ev, o.refundAt, afterOrder), c.report(o, RefundRow, 0))
}
