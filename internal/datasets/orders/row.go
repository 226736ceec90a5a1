package orders

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"footfall/internal/datasets/tables"
	"footfall/messages"
)

// line holds the parsed values of one row. It is encoded while it waits for the other rows of its
// order.
type line struct {
	file int
	row  int64
	// invalid is the reason why the row cannot be read, 0 for none.
	invalid reason

	// refund, cancelled and skip have a bit for each matching rule, the others a bit for each rule
	// without a value.
	refund, cancelled, skip                uint32
	refundBlank, cancelledBlank, skipBlank uint32

	// at is in Unix milliseconds.
	at int64
	// Amounts are in ten-thousandths, the quantity in thousandths.
	amount, discount, total, orderDiscount, refunded, quantity int64
	// shipping and tax belong to the whole order if has says so, otherwise to the line.
	shipping, tax int64
	// has tells which of the values above the row has.
	has values

	// The texts are valid as long as the encoded line.
	customer, currency, product, department, store, channel []byte
}

// values is a set of values that a row may lack.
type values uint8

const (
	hasTime values = 1 << iota
	hasAmount
	hasTotal
	hasOrderDiscount
	hasRefunded
	hasShipping
	hasTax
)

// encode appends the line to b. Most numbers are 0 and take a bit each.
func (l *line) encode(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(l.file))
	b = binary.AppendUvarint(b, uint64(l.row))
	b = append(b, byte(l.invalid), byte(l.has), 0, 0)
	at, present := len(b)-2, uint16(0)
	for i, v := range [...]int64{
		int64(l.refund), int64(l.cancelled), int64(l.skip), int64(l.refundBlank), int64(l.cancelledBlank), int64(l.skipBlank),
		l.at, l.amount, l.discount, l.total, l.orderDiscount, l.refunded, l.quantity, l.shipping, l.tax,
	} {
		if v != 0 {
			present |= 1 << i
			b = binary.AppendVarint(b, v)
		}
	}
	binary.LittleEndian.PutUint16(b[at:], present)
	for _, text := range [...][]byte{l.customer, l.currency, l.product, l.department, l.store, l.channel} {
		b = binary.AppendUvarint(b, uint64(len(text)))
		b = append(b, text...)
	}
	return b
}

// decode is the inverse of encode.
func (l *line) decode(b []byte) {
	unsigned := func() uint64 {
		v, n := binary.Uvarint(b)
		b = b[n:]
		return v
	}
	l.file, l.row = int(unsigned()), int64(unsigned())
	l.invalid, l.has = reason(b[0]), values(b[1])
	present := binary.LittleEndian.Uint16(b[2:])
	b = b[4:]
	var v [15]int64
	for ; present != 0; present &= present - 1 {
		number, n := binary.Varint(b)
		v[bits.TrailingZeros16(present)], b = number, b[n:]
	}
	l.refund, l.cancelled, l.skip, l.refundBlank, l.cancelledBlank, l.skipBlank = uint32(v[0]), uint32(v[1]), uint32(v[2]), uint32(v[3]), uint32(v[4]), uint32(v[5])
	l.at, l.amount, l.discount, l.total, l.orderDiscount, l.refunded, l.quantity = v[6], v[7], v[8], v[9], v[10], v[11], v[12]
	l.shipping, l.tax = v[13], v[14]
	for _, text := range [...]*[]byte{&l.customer, &l.currency, &l.product, &l.department, &l.store, &l.channel} {
		n := unsigned()
		*text, b = b[:n:n], b[n:]
	}
}

// reader reads the rows of a table with a mapping.
type reader struct {
	mapping *Mapping
	reasons *reasons
	columns []string
	loc     *time.Location
	comma   []bool // by file
	whole   []bool // by file: a row, or the rows of its parts, are a whole order

	order, customer, guest, at, currency, total, orderDiscount, refunded []int
	product, department, quantity, price, amount, discount               []int
	store, channel, shipping, tax, lineShipping, lineTax                 []int
	refunds, cancelled, skip                                             ruleSet
	noOrder, noTime, badTime, badTotal, badRefunded, badQuantity, badSum reason
	noAmount, roundedOrder, roundedCustomer, badShipping, badTax         reason

	// guessed is set while no row has confirmed the mapping's order of day and month.
	guessed bool
	// wrongOrder is set once a date has shown the guess to be wrong.
	wrongOrder bool
	// lastTime and lastAt cache the last parsed time, which the rows of an order usually share.
	lastTime []byte
	lastAt   int64
	buf      []byte
	// browser is the customer ID of the last row's guest, also if the row has a customer.
	browser []byte
}

func newReader(m *Mapping, t *tables.Table, loc *time.Location, reasons *reasons) (*reader, error) {
	r := &reader{mapping: m, reasons: reasons, columns: t.Columns, loc: loc, guessed: m.Dates == ""}
	for _, f := range t.Files {
		comma := f.DecimalComma
		if m.DecimalComma != nil {
			comma = *m.DecimalComma
		}
		r.comma = append(r.comma, comma)
		r.whole = append(r.whole, f.Lines != "")
	}
	c := &m.Columns
	for _, x := range []struct {
		names Names
		to    *[]int
	}{
		{c.Order, &r.order},
		{c.Customer, &r.customer},
		{c.Guest, &r.guest},
		{c.Time, &r.at},
		{c.Currency, &r.currency},
		{c.Store, &r.store},
		{c.Channel, &r.channel},
		{c.Total, &r.total},
		{c.Shipping, &r.shipping},
		{c.Tax, &r.tax},
		{c.OrderDiscount, &r.orderDiscount},
		{c.Refunded, &r.refunded},
		{c.Product, &r.product},
		{c.Department, &r.department},
		{c.Quantity, &r.quantity},
		{c.Price, &r.price},
		{c.Amount, &r.amount},
		{c.Discount, &r.discount},
		{c.LineShipping, &r.lineShipping},
		{c.LineTax, &r.lineTax},
	} {
		for _, name := range x.names {
			for i, column := range t.Columns {
				if column == name {
					*x.to = append(*x.to, i)
				}
			}
		}
	}
	r.refunds, r.cancelled, r.skip = compileRules(m, t.Columns, RefundRow), compileRules(m, t.Columns, CancelledRow), compileRules(m, t.Columns, UnpaidRow, SkipRow)
	for _, set := range []ruleSet{r.refunds, r.cancelled, r.skip} {
		if len(set) > maxRules {
			return nil, fmt.Errorf("the mapping has rules for %d columns, more than %d", len(set), maxRules)
		}
	}
	r.noOrder = reasons.invalid("%s is empty", strings.Join(c.Order, " and "))
	const rounded = "%s was rounded by a spreadsheet, such as 1.23E+12: export it again, and do not save it with the spreadsheet"
	r.roundedOrder = reasons.invalid(rounded, strings.Join(c.Order, " or "))
	r.roundedCustomer = reasons.invalid(rounded, strings.Join(c.Customer, " or "))
	r.noTime = reasons.invalid("%s is empty", strings.Join(c.Time, " and "))
	r.badTime = reasons.invalid("%s is not a time", strings.Join(c.Time, " and "))
	r.badTotal = reasons.invalid("%s is not an amount", strings.Join(append(append(Names{}, c.Total...), c.OrderDiscount...), " or "))
	r.badRefunded = reasons.invalid("%s is not an amount", strings.Join(c.Refunded, " or "))
	r.badShipping = reasons.invalid("%s is not an amount", either(slices.Concat(c.Shipping, c.LineShipping)))
	r.badTax = reasons.invalid("%s is not an amount", either(slices.Concat(c.Tax, c.LineTax)))
	r.badQuantity = reasons.invalid("%s is not a number", strings.Join(c.Quantity, " or "))
	paid := append(append(append(Names{}, c.Price...), c.Amount...), c.Discount...)
	r.badSum = reasons.invalid("%s is not an amount", strings.Join(paid, " or "))
	r.noAmount = reasons.invalid("%s is empty", strings.Join(paid, " and "))
	return r, nil
}

// first returns the first value of some columns.
func first(row *tables.Row, columns []int) []byte {
	for _, c := range columns {
		if v := trim(row.Fields[c]); len(v) > 0 {
			return v
		}
	}
	return nil
}

// joined returns the values of some columns, with a separator between them. The result is valid
// until the next call.
func (r *reader) joined(row *tables.Row, columns []int, separator byte, clean func([]byte) []byte) []byte {
	if len(columns) == 1 {
		return clean(row.Fields[columns[0]])
	}
	r.buf = r.buf[:0]
	for _, c := range columns {
		v := clean(row.Fields[c])
		if len(v) == 0 {
			continue
		}
		if len(r.buf) > 0 {
			r.buf = append(r.buf, separator)
		}
		r.buf = append(r.buf, v...)
	}
	return r.buf
}

// read reads a row into l, and returns the number of its order. Without a number, invalid has the
// reason.
func (r *reader) read(row *tables.Row, l *line) (number []byte, invalid reason) {
	*l = line{file: row.File, row: row.Line}
	l.refund, l.refundBlank = r.refunds.match(row)
	l.cancelled, l.cancelledBlank = r.cancelled.match(row)
	l.skip, l.skipBlank = r.skip.match(row)

	if id := parseID(first(row, r.customer)); !isMissing(id) {
		l.customer = normalizeID(id)
	}
	r.browser = r.browser[:0]
	if id := parseID(first(row, r.guest)); !isMissing(id) {
		r.browser = normalizeID(append(append(r.browser, messages.GuestPrefix...), id...))
		if len(l.customer) == 0 {
			l.customer = r.browser
		}
	}
	l.currency, l.product, l.department = first(row, r.currency), parseID(first(row, r.product)), first(row, r.department)
	l.store, l.channel = parseID(first(row, r.store)), first(row, r.channel)
	if text := r.joined(row, r.at, ' ', bytes.TrimSpace); len(text) > 0 {
		if !bytes.Equal(text, r.lastTime) {
			m, ok := parseTime(text, r.mapping.Dates)
			if r.guessed && !m.ambiguous {
				r.checkOrder(text, m, ok)
			}
			if !ok {
				l.invalid = r.badTime
			} else {
				r.lastTime, r.lastAt = append(r.lastTime[:0], text...), m.in(r.loc).UnixMilli()
			}
		}
		if l.invalid == 0 {
			l.at = r.lastAt
			l.has |= hasTime
		}
	}
	r.readAmounts(row, l)
	if isRounded(l.customer) {
		l.invalid = r.roundedCustomer
	}

	if len(r.order) > 0 {
		for _, column := range r.order {
			if isRounded(parseID(row.Fields[column])) {
				return nil, r.roundedOrder
			}
		}
		if number = r.joined(row, r.order, '-', parseID); len(number) > 0 {
			return number, 0
		}
		if !r.whole[row.File] {
			return nil, r.noOrder
		}
	}
	// Without an order number, a customer's rows with the same time form an order.
	if l.invalid != 0 {
		return nil, l.invalid
	}
	if l.has&hasTime == 0 {
		return nil, r.noTime
	}
	r.buf = time.UnixMilli(l.at).UTC().AppendFormat(r.buf[:0], time.RFC3339Nano)
	r.buf = append(append(r.buf, 0), l.customer...)
	return r.buf, 0
}

// checkOrder compares the guessed order of day and month with a date that allows only one of them.
func (r *reader) checkOrder(text []byte, m timestamp, ok bool) {
	if ok {
		r.guessed = !m.ordered || m.day == m.month
		return
	}
	_, r.wrongOrder = parseTime(text, r.mapping.Dates.other())
}

// readAmounts reads the numbers of a row.
func (r *reader) readAmounts(row *tables.Row, l *line) {
	comma := r.comma[row.File]
	number := func(columns []int, to *int64, has values, invalid reason) bool {
		text := first(row, columns)
		if len(text) == 0 {
			return false
		}
		v, ok := messages.ParseMoneyText(text, comma)
		if !ok {
			l.invalid = invalid
			return false
		}
		*to = v
		l.has |= has
		return true
	}
	number(r.total, &l.total, hasTotal, r.badTotal)
	number(r.orderDiscount, &l.orderDiscount, hasOrderDiscount, r.badTotal)
	number(r.refunded, &l.refunded, hasRefunded, r.badRefunded)
	add := func(columns []int, to *int64, has values, invalid reason) (found bool) {
		for i := range columns {
			if v := int64(0); number(columns[i:i+1], &v, has, invalid) {
				*to, found = *to+v, true
			}
		}
		return found
	}
	if !add(r.shipping, &l.shipping, hasShipping, r.badShipping) {
		add(r.lineShipping, &l.shipping, 0, r.badShipping)
	}
	if !add(r.tax, &l.tax, hasTax, r.badTax) {
		add(r.lineTax, &l.tax, 0, r.badTax)
	}
	quantity := int64(messages.MoneyScale)
	if number(r.quantity, &quantity, 0, r.badQuantity) {
		l.quantity = quantity / 10
	}
	number(r.discount, &l.discount, 0, r.badSum)
	l.discount = max(l.discount, -l.discount)
	if number(r.amount, &l.amount, hasAmount, r.badSum) {
		return
	}
	if price := int64(0); number(r.price, &price, hasAmount, r.badSum) {
		amount, ok := messages.MultiplyMoney(price, quantity)
		if !ok {
			l.invalid = r.badSum
		}
		if l.amount = amount - l.discount; amount < 0 {
			l.amount = amount + l.discount // a returned product
		}
	}
}
