package orders

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"footfall/internal/cents"
	"footfall/internal/datasets/tables"
	"footfall/messages"
)

// reader reads the rows of a table with a mapping.
type reader struct {
	mapping *Mapping
	clock   clock
	comma   []bool // by file
	whole   []bool // by file: a row, or the rows of its parts, are a whole order

	// These are the indexes of the columns.
	order, customer, guest, at, zone, currency, store, channel, refundOf    []int
	total, orderDiscount, orderRate, refunded, shipping, tax                []int
	product, department, quantity, price, amount, discount, rate, line      []int
	lineShipping, lineTax, productName, category, brand, refundCustomer     []int
	state, profile                                                          [][]int
	noOrder, noTime, badTime, badTotal, badRefunded, badQuantity, badAmount reason
	roundedOrder, roundedCustomer, badShipping, badTax, badRate, noQuantity reason

	// largeRate is the first rate above 1 without a per cent sign.
	largeRate string
	// browser is the customer ID of the last row's guest, also if the row has a customer.
	browser                   []byte
	buf, stateBuf, profileBuf []byte
}

func newReader(m *Mapping, t *tables.Table, loc *time.Location, reasons *reasons) *reader {
	r := &reader{mapping: m, clock: clock{loc: loc, format: m.TimeFormat, order: m.Dates, guessed: m.Dates == ""}}
	for _, f := range t.Files {
		comma := f.DecimalComma
		if m.DecimalComma != nil {
			comma = *m.DecimalComma
		}
		r.comma = append(r.comma, comma)
		r.whole = append(r.whole, f.Lines != "")
	}
	find := func(names ...string) (indexes []int) {
		for _, name := range names {
			if i := slices.Index(t.Columns, name); i >= 0 {
				indexes = append(indexes, i)
			}
		}
		return indexes
	}
	c := &m.Columns
	for to, names := range map[*[]int]Names{
		&r.order: c.Order, &r.customer: c.Customer, &r.guest: c.Guest, &r.at: c.Time, &r.zone: c.Timezone, &r.currency: c.Currency,
		&r.store: c.Store, &r.channel: c.Channel, &r.refundOf: c.RefundOf, &r.total: c.Total, &r.orderDiscount: c.OrderDiscount,
		&r.orderRate: c.OrderDiscountRate, &r.refunded: c.Refunded, &r.shipping: c.Shipping, &r.tax: c.Tax, &r.product: c.Product,
		&r.department: c.Department, &r.quantity: c.Quantity, &r.price: c.Price, &r.amount: c.Amount, &r.discount: c.Discount,
		&r.rate: c.DiscountRate, &r.lineShipping: c.LineShipping, &r.lineTax: c.LineTax, &r.productName: c.ProductName,
		&r.category: c.Category, &r.brand: c.Brand, &r.refundCustomer: c.RefundCustomer, &r.line: c.Line,
	} {
		*to = find(names...)
	}
	if len(r.product) == 0 {
		r.product = r.productName
	}
	for _, name := range m.ruleColumns() {
		r.state = append(r.state, find(name))
	}
	for _, named := range []map[string]Names{m.Attributes, m.Consent} {
		for _, key := range slices.Sorted(maps.Keys(named)) {
			r.profile = append(r.profile, find(named[key]...))
		}
	}
	invalid := func(format string, names ...Names) reason {
		if all := slices.Concat(names...); len(all) > 0 {
			return reasons.invalid(format, strings.Join(all, " or "))
		}
		return reasons.invalid(format, "a column")
	}
	const rounded = "%s was rounded by a spreadsheet, such as 1.23E+12: export it again, and do not save it with the spreadsheet"
	r.roundedOrder, r.roundedCustomer = invalid(rounded, c.Order), invalid(rounded, c.Customer)
	r.noOrder = reasons.invalid("%s are empty, as in a row of totals", strings.Join(slices.Concat(c.Order, c.Time), " and "))
	r.noTime = invalid("%s is empty", c.Time)
	if r.badTime = reasons.invalid("%s is not a time", strings.Join(slices.Concat(c.Time, c.Timezone), " and ")); len(c.Order) == 0 {
		r.noOrder = r.noTime
	}
	const notAmount = "%s is not an amount"
	r.badTotal, r.badRefunded = invalid(notAmount, c.Total, c.OrderDiscount), invalid(notAmount, c.Refunded)
	r.badShipping, r.badTax = invalid(notAmount, c.Shipping, c.LineShipping), invalid(notAmount, c.Tax, c.LineTax)
	r.badAmount, r.badQuantity = invalid(notAmount, c.Price, c.Amount, c.Discount), invalid("%s is not a number", c.Quantity)
	r.noQuantity = invalid("%s is empty, and no total says what was paid", c.Quantity)
	r.badRate = invalid("%s is not a rate from 0 to 100%%", c.DiscountRate, c.OrderDiscountRate)
	return r
}

// first returns the first value of some columns.
func first(row *tables.Row, columns []int) []byte {
	if len(columns) == 0 { // which is usual, and then costs no call
		return nil
	}
	return findValue(row, columns, false)
}

// firstID returns the first value of some columns as an ID.
func firstID(row *tables.Row, columns []int) []byte {
	if len(columns) == 0 {
		return nil
	}
	return findValue(row, columns, true)
}

func findValue(row *tables.Row, columns []int, isID bool) []byte {
	for _, c := range columns {
		if v := trim(row.Fields[c]); len(v) > 0 && isID {
			return parseID(v)
		} else if len(v) > 0 {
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

// listValues returns the first value of each group of columns as a list, which is empty if all
// values are. It reuses buf.
func listValues(buf []byte, row *tables.Row, groups [][]int) []byte {
	buf = buf[:0]
	for _, columns := range groups {
		buf = appendValue(buf, first(row, columns))
	}
	if len(buf) == len(groups) {
		return buf[:0]
	}
	return buf
}

// read reads a row into l, which is valid until the next call.
func (r *reader) read(row *tables.Row, l *line) {
	*l = line{}
	l.file, l.row = row.File, row.Line
	r.readCustomer(row, l)
	l.currency, l.product, l.department = first(row, r.currency), firstID(row, r.product), first(row, r.department)
	l.store, l.channel, l.refundOf = firstID(row, r.store), first(row, r.channel), firstID(row, r.refundOf)
	l.id = firstID(row, r.line)
	if len(r.state)+len(r.profile) > 0 {
		r.stateBuf, r.profileBuf = listValues(r.stateBuf, row, r.state), listValues(r.profileBuf, row, r.profile)
		l.state, l.profile = r.stateBuf, r.profileBuf
	}
	if text := r.joined(row, r.at, ' ', bytes.TrimSpace); len(text) > 0 {
		if at, ok := r.clock.parse(text, first(row, r.zone)); ok {
			l.at, l.has = at, hasTime
		} else {
			l.invalid = r.badTime
		}
	}
	r.readAmounts(row, l)
	if isRounded(l.customer) {
		l.invalid = r.roundedCustomer
	}
	if len(r.product) == 0 {
		for _, field := range row.Fields {
			l.digest = l.digest*31 + int64(xxhash.Sum64(field))
		}
	}
}

// firstCustomer returns the first value of some columns that is no placeholder.
func (r *reader) firstCustomer(row *tables.Row, columns []int) []byte {
	for _, column := range columns {
		if id := parseID(row.Fields[column]); !isMissing(id) && (len(r.mapping.NoCustomer) == 0 || !matchesAny(stringOf(id), r.mapping.NoCustomer)) {
			return normalizeID(id)
		}
	}
	return nil
}

func (r *reader) readCustomer(row *tables.Row, l *line) {
	l.customer = r.firstCustomer(row, r.customer)
	r.browser = r.browser[:0]
	if id := firstID(row, r.guest); !isMissing(id) {
		r.browser = normalizeID(append(append(r.browser, messages.GuestPrefix...), id...))
		if len(l.customer) == 0 {
			l.customer = r.browser
		}
	}
}

// number returns the number of a row's order, which is valid until the next call. It is empty if
// the row has none, and also if a spreadsheet has rounded it.
func (r *reader) number(row *tables.Row) (number []byte, rounded bool) {
	number = r.joined(row, r.order, '-', parseID)
	if bytes.IndexByte(number, '+') >= 0 && slices.ContainsFunc(r.order, func(column int) bool { return isRounded(parseID(row.Fields[column])) }) {
		return nil, true
	}
	if isMissing(number) || bytes.IndexByte(number, 0) >= 0 {
		return nil, false
	}
	return number, false
}

// readNumber reads the first value of some columns, and reports whether there is a valid one.
func (r *reader) readNumber(row *tables.Row, l *line, columns []int, to *int64, has values, invalid reason) bool {
	return len(columns) > 0 && r.parseNumber(row, l, columns, to, has, invalid)
}

func (r *reader) parseNumber(row *tables.Row, l *line, columns []int, to *int64, has values, invalid reason) bool {
	text := first(row, columns)
	if len(text) == 0 {
		return false
	}
	v, ok := messages.ParseMoneyText(text, r.comma[row.File])
	if !ok {
		if !isBlankAmount(text) {
			l.invalid = invalid
		}
		return false
	}
	if has&(hasAmount|hasTotal) != 0 && len(l.currency) == 0 && r.mapping.Currency == "" {
		l.currency = currencyOfAmount(text)
	}
	if r.mapping.Cents && invalid != r.badQuantity {
		v /= 100
	}
	*to = v
	l.has |= has
	return true
}

// addNumbers adds up the values of some columns.
func (r *reader) addNumbers(row *tables.Row, l *line, columns []int, to *int64, has values, invalid reason) {
	for i := range columns {
		if v := int64(0); r.readNumber(row, l, columns[i:i+1], &v, has, invalid) {
			*to += v
		}
	}
}

// readRate returns the first value of some columns in millionths.
func (r *reader) readRate(row *tables.Row, l *line, columns []int) int64 {
	text := first(row, columns)
	if len(text) == 0 {
		return 0
	}
	number := bytes.TrimSpace(bytes.Trim(text, "%"))
	rate, ok := messages.ParseMoneyText(number, bytes.IndexByte(number, ',') >= 0) // a rate has no thousands
	if rate = magnitude(rate); len(number) == len(text) && r.mapping.Rates != Percent {
		if rate *= rateScale / messages.MoneyScale; rate > rateScale && r.largeRate == "" {
			r.largeRate = string(text)
		}
	}
	if !ok && !isBlankAmount(number) || rate > rateScale {
		l.invalid = r.badRate
		return 0
	}
	return rate
}

// readAmounts reads the numbers of a row.
func (r *reader) readAmounts(row *tables.Row, l *line) {
	r.readNumber(row, l, r.total, &l.total, hasTotal, r.badTotal)
	r.readNumber(row, l, r.orderDiscount, &l.orderDiscount, hasOrderDiscount, r.badTotal)
	r.readNumber(row, l, r.refunded, &l.refunded, hasRefunded, r.badRefunded)
	if l.orderRate = r.readRate(row, l, r.orderRate); l.orderRate != 0 {
		l.has |= hasOrderRate
	}
	r.addNumbers(row, l, r.shipping, &l.shipping, hasShipping, r.badShipping)
	r.addNumbers(row, l, r.lineShipping, &l.lineShipping, 0, r.badShipping)
	r.addNumbers(row, l, r.tax, &l.tax, hasTax, r.badTax)
	r.addNumbers(row, l, r.lineTax, &l.lineTax, hasLineTax, r.badTax)
	quantity := int64(messages.MoneyScale)
	counted := r.readNumber(row, l, r.quantity, &quantity, 0, r.badQuantity)
	if counted {
		l.quantity = quantity / 10
	}
	r.readNumber(row, l, r.discount, &l.discount, 0, r.badAmount)
	l.discount = magnitude(l.discount)
	rate := float64(r.readRate(row, l, r.rate)) / rateScale
	if price := int64(0); r.readNumber(row, l, r.amount, &l.amount, hasAmount, r.badAmount) {
		if l.discount == 0 && rate > 0 && rate < 1 {
			l.discount = scale(magnitude(l.amount), rate/(1-rate), cents.Cent)
		}
	} else if r.readNumber(row, l, r.price, &price, hasAmount, r.badAmount) {
		if !counted && len(r.quantity) > 0 && price > 0 && !r.whole[row.File] {
			l.has |= lacksQuantity
		}
		amount, ok := messages.MultiplyMoney(price, quantity)
		if !ok {
			l.invalid = r.badAmount
		}
		if l.discount == 0 && rate > 0 {
			unit := int64(1) // the file does not say how the shop rounds
			if len(r.total) > 0 {
				unit = cents.Cent // as the total is
			}
			l.discount = magnitude(amount) - scale(magnitude(amount), 1-rate, unit)
			l.discount = max(0, l.discount)
		}
		if l.amount = amount - l.discount; amount < 0 {
			l.amount = amount + l.discount // a returned product
		}
	}
	if quantity < 0 { // a returned product, whatever the sign of its amount
		l.amount = -magnitude(l.amount)
	}
}
