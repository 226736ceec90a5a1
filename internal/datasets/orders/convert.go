package orders

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/datasets"
	"footfall/internal/datasets/tables"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// converter turns the lines of orders into events.
type converter struct {
	Options
	reader    *reader
	reasons   *reasons
	history   *History
	validator messages.Validator
	latest    int64 // the last accepted time, in Unix milliseconds
	months    map[int]*Month
	examples  []Example

	inInvalidOrder, noCustomer, noValue, future, otherCurrency, repeated reason

	// These buffers are reused for each order.
	lines    []line
	purchase []*footfallv1.Line
	list     []*footfallv1.Line
	amounts  []byte
	// lineAmounts and lineDiscounts belong to the purchase's lines, as the file has them.
	lineAmounts, lineDiscounts []int64
}

// errWrongOrder means that the guessed order of day and month is wrong.
var errWrongOrder = errors.New("dates have another order of day and month")

// Convert converts all rows of a table. It reads the files once, keeps few rows in memory, and
// publishes nothing. If the mapping had to guess the order of day and month, and a date shows that
// it was wrong, Convert corrects the mapping and begins again.
func Convert(ctx context.Context, t *tables.Table, m *Mapping, o Options) (*History, error) {
	if len(m.Doubts) > 0 {
		var err error
		if m, err = m.Likeliest(); err != nil {
			return nil, err
		}
	}
	h, err := convertOnce(ctx, t, m, o)
	if errors.Is(err, errWrongOrder) {
		m.Dates = m.Dates.other()
		h, err = convertOnce(ctx, t, m, o)
	}
	return h, err
}

func convertOnce(ctx context.Context, t *tables.Table, m *Mapping, o Options) (_ *History, err error) {
	if err := m.Check(t.Columns); err != nil {
		return nil, err
	}
	loc, err := m.location(o.Location)
	if err != nil {
		return nil, err
	}
	if len(m.Columns.Currency) == 0 && m.Currency != "" && o.Currency != "" && m.Currency != o.Currency {
		return nil, fmt.Errorf("the orders are in %s, but the cluster counts %s; start another node with --currency %s, or change currency in the mapping",
			m.Currency, o.Currency, m.Currency)
	}
	reasons := new(reasons)
	h := &History{Location: loc, Currency: cmp.Or(o.Currency, m.Currency), table: t, reasons: reasons}
	c := &converter{Options: o, reasons: reasons, history: h, validator: messages.Validator{Currency: h.Currency}, months: map[int]*Month{}}
	if c.reader, err = newReader(m, t, loc, reasons); err != nil {
		return nil, err
	}
	c.latest = o.Now.Add(24 * time.Hour).UnixMilli()
	c.inInvalidOrder = reasons.invalid("another row of the order cannot be read")
	c.future = reasons.invalid("the order is dated in the future")
	c.noValue = reasons.invalid("the order has no amount")
	c.noCustomer = reasons.excluded("the order has no customer")
	c.repeated = reasons.excluded("the row repeats an order")
	if h.Currency != "" {
		c.otherCurrency = reasons.excluded("the order is not in %s, the currency of the cluster", h.Currency)
	}
	if h.sorter, err = datasets.NewSorter(o.Dir); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, h.Close())
		}
	}()
	if err := c.convert(ctx, t); err != nil {
		return nil, err
	}
	h.Customers, h.OnlyCancelled = h.sorter.Customers()
	h.Customers -= h.OnlyCancelled
	c.finish()
	return h, nil
}

func (c *converter) convert(ctx context.Context, t *tables.Table) (err error) {
	groups := tables.NewGroups(tables.GroupOptions{Dir: c.Dir})
	defer func() { err = errors.Join(err, groups.Close()) }()
	unreadable := map[tables.RowError]reason{}
	var l line
	var buf []byte
	err = t.Rows(ctx, func(row *tables.Row) error {
		if row.Part == 0 {
			c.history.Rows++
		}
		if c.history.Rows%4096 == 0 && c.Progress != nil {
			c.Progress(c.history.Rows)
		}
		if row.Error != "" {
			why, known := unreadable[row.Error]
			if !known {
				why = c.reasons.invalid("the row %s", row.Error)
				c.reasons.list[why].damaged = true
				unreadable[row.Error] = why
			}
			c.reasons.skip(row.File, row.Line, why)
			return nil
		}
		number, why := c.reader.read(row, &l)
		if c.reader.wrongOrder {
			return errWrongOrder
		}
		if why != 0 {
			c.reasons.skip(row.File, row.Line, why)
			return nil
		}
		buf = l.encode(buf[:0])
		if err := groups.Add(number, buf); err != nil || len(c.reader.browser) == 0 || row.Part > 0 {
			return err
		}
		return groups.Add(append([]byte{guestKey}, c.reader.browser...), buf)
	})
	if err != nil {
		return err
	}
	return groups.Each(ctx, func(number []byte, encoded [][]byte) error {
		c.lines = slices.Grow(c.lines[:0], len(encoded))[:len(encoded)]
		for i, b := range encoded {
			c.lines[i].decode(b)
		}
		if number[0] == guestKey {
			return c.identify(string(number[1:]), c.lines)
		}
		number, _, _ = bytes.Cut(number, []byte{0}) // of an order without a number, the customer follows
		return c.numbered(string(number), c.lines)
	})
}

// guestKey begins the key of the orders of one browser. No number begins with it.
const guestKey = 0

// identify joins a guest who has ordered with the customers that have ordered in the same browser.
// Each line is such an order.
func (c *converter) identify(guest string, lines []line) error {
	if !slices.ContainsFunc(lines, func(l line) bool { return string(l.customer) == guest }) {
		return nil
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.at, b.at) })
	last := ""
	for i := range lines {
		l := &lines[i]
		if id := string(l.customer); id == guest || id == last || l.has&hasTime == 0 || l.at > c.latest {
			continue
		}
		last = string(l.customer)
		at := time.UnixMilli(l.at)
		ev := &footfallv1.Event{
			EventId: at.UTC().Format(time.RFC3339Nano), CustomerId: guest, Time: timestamppb.New(at),
			Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: last}},
		}
		if c.validator.Validate(ev) != nil {
			continue // so is the order, which says why
		}
		if err := c.add(ev, l.at, afterOrder); err != nil {
			return err
		}
	}
	return nil
}

// numbered converts the lines with one order number. If they name several customers, such as the
// receipts of two tills, these are several orders. A line without a customer belongs to the one
// before it. The lines are in the order of the files.
func (c *converter) numbered(number string, lines []line) error {
	if len(c.reader.guest) > 0 {
		adopt(lines)
	}
	one := true
	var customer []byte
	for i := range lines {
		if len(lines[i].customer) == 0 {
			continue
		}
		one = one && (customer == nil || bytes.Equal(customer, lines[i].customer))
		customer = lines[i].customer
	}
	if one {
		return c.order(number, customer, lines)
	}
	customer = nil
	for i := range lines {
		if len(lines[i].customer) > 0 {
			customer = lines[i].customer
		} else {
			lines[i].customer = customer
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return bytes.Compare(a.customer, b.customer) })
	for len(lines) > 0 {
		n := 1
		for n < len(lines) && bytes.Equal(lines[n].customer, lines[0].customer) {
			n++
		}
		if err := c.order(number, lines[0].customer, lines[:n]); err != nil {
			return err
		}
		lines = lines[n:]
	}
	return nil
}

// adopt gives the lines of a guest to the customer with the same order: a page was loaded again
// after the login.
func adopt(lines []line) {
	known := slices.IndexFunc(lines, func(l line) bool { return !isGuest(l.customer) })
	for i := range lines {
		if known >= 0 && isGuest(lines[i].customer) {
			lines[i].customer = lines[known].customer
		}
	}
}

func isGuest(customer []byte) bool {
	return len(customer) == 0 || bytes.HasPrefix(customer, []byte(messages.GuestPrefix))
}

// deduplicate drops repeated reports of an order: the earliest report of a purchase counts, of
// equally early ones the last, and each refund once. An export may overlap with an older one, and a
// browser reports an order again if its page is loaded again. A refund becomes one line with its
// amount; without one, all is paid back.
func (c *converter) deduplicate(lines []line) []line {
	type record struct {
		file int
		row  int64
	}
	of := func(l *line) record { return record{l.file, l.row} }
	purchase := -1
	refunds := map[int64]record{}
	for i := range lines {
		l := &lines[i]
		if _, known := refunds[l.at]; l.refund != 0 && !known {
			refunds[l.at] = of(l)
		}
		if l.refund == 0 && (purchase < 0 || l.invalid == 0 && (lines[purchase].invalid != 0 || l.at <= lines[purchase].at)) {
			purchase = i
		}
	}
	kept := make([]line, 0, len(lines))
	for i := range lines {
		l := &lines[i]
		switch {
		case l.refund == 0 && of(l) == of(&lines[purchase]):
			kept = append(kept, *l)
		case l.refund != 0 && of(l) == refunds[l.at]:
			if n := len(kept) - 1; n >= 0 && of(&kept[n]) == of(l) { // another product
				if l.has&hasTotal == 0 {
					kept[n].amount += l.amount
				}
				continue
			}
			refund := *l
			if refund.has &= hasTime; l.has&hasTotal != 0 {
				refund.amount = l.total
			}
			if c.reader.mapping.NetTotal && refund.amount != 0 {
				refund.amount = magnitude(refund.amount) + magnitude(l.shipping+l.tax)
			}
			refund.shipping, refund.tax = 0, 0
			kept = append(kept, refund)
		default:
			c.skip(l, c.repeated)
		}
	}
	return kept
}

// sameBasket is how far apart the times of one basket's lines may be. A line below zero that comes
// later is a refund.
const sameBasket = 12 * time.Hour

// order converts the lines of an order.
func (c *converter) order(number string, customer []byte, lines []line) error {
	if c.reader.whole[lines[0].file] {
		lines = c.deduplicate(lines)
	}
	o := order{number: number, customer: string(customer), refundAt: -1}
	if why := o.describe(lines); why != 0 {
		for i := range lines {
			if lines[i].invalid != 0 {
				why = lines[i].invalid
			} else {
				why = c.inInvalidOrder
			}
			c.skip(&lines[i], why)
		}
		return nil
	}
	if lines = c.choose(&o, lines); len(lines) == 0 {
		return nil
	}
	why := reason(0)
	switch {
	case o.has&hasTime == 0:
		why = c.reader.noTime
	case o.at > c.latest:
		why = c.future
	case o.currency != "" && c.history.Currency != "" && !equalFold(o.currency, c.history.Currency):
		why = c.otherCurrency
	}
	if why != 0 {
		c.skipAll(lines, why)
		return nil
	}
	if o.cancelled {
		return c.cancel(&o, lines)
	}
	return c.sum(&o, lines)
}

// order holds the values that apply to a whole order.
type order struct {
	number, customer, currency     string
	store, channel                 []byte
	at                             int64
	total, orderDiscount, refunded int64
	shipping, tax                  int64
	has                            values
	cancelled                      bool
	// refundAt is the time of the last line that was paid back, -1 for none.
	refundAt int64
}

// describe takes the values of the whole order from the first line that has them. It returns the
// error of the first invalid line.
func (o *order) describe(lines []line) reason {
	for i := range lines {
		l := &lines[i]
		if l.invalid != 0 {
			return l.invalid
		}
		if l.has&hasTime != 0 && (o.has&hasTime == 0 || l.at < o.at) {
			o.at = l.at
		}
		for _, v := range [...]struct {
			has      values
			to, from *int64
		}{
			{hasTotal, &o.total, &l.total},
			{hasOrderDiscount, &o.orderDiscount, &l.orderDiscount},
			{hasRefunded, &o.refunded, &l.refunded},
			{hasShipping, &o.shipping, &l.shipping},
			{hasTax, &o.tax, &l.tax},
		} {
			if l.has&v.has != 0 && o.has&v.has == 0 {
				*v.to = *v.from
			}
		}
		if o.has |= l.has; o.currency == "" && len(l.currency) > 0 {
			o.currency = string(l.currency)
		}
		if len(o.store) == 0 {
			o.store = l.store
		}
		if len(o.channel) == 0 {
			o.channel = l.channel
		}
	}
	o.refunded, o.orderDiscount = magnitude(o.refunded), magnitude(o.orderDiscount)
	return 0
}

// lineCharges returns the shipping and tax of a line, unless the order has its own.
func (o *order) lineCharges(l *line) (shipping, tax int64) {
	if o.has&hasShipping == 0 {
		shipping = l.shipping
	}
	if o.has&hasTax == 0 {
		tax = l.tax
	}
	return shipping, tax
}

// choose applies the rules of the mapping. It returns the lines that remain, or all lines of a
// cancelled order.
func (c *converter) choose(o *order, lines []line) []line {
	var refund, cancelled, skip uint32
	for i := range lines {
		refund |= lines[i].refund
		cancelled |= lines[i].cancelled
		skip |= lines[i].skip
	}
	withdrawn, left := 0, 0
	for i := range lines {
		l := &lines[i]
		l.refund |= l.refundBlank & refund
		l.cancelled |= l.cancelledBlank & cancelled
		l.skip |= l.skipBlank & skip
		switch {
		case l.cancelled != 0:
			withdrawn++
		case l.skip != 0:
			c.skip(l, c.skipReason(c.reader.skip, l.skip))
			left++
		case l.refund != 0:
			l.amount = min(l.amount, -l.amount)
		}
	}
	if withdrawn+left == 0 {
		return lines
	}
	kept := make([]line, 0, len(lines)-withdrawn-left)
	for i := range lines {
		if lines[i].cancelled == 0 && lines[i].skip == 0 {
			kept = append(kept, lines[i])
		}
	}
	if withdrawn == 0 {
		return kept
	}
	if o.cancelled = len(kept) == 0; o.cancelled {
		return slices.DeleteFunc(lines, func(l line) bool { return l.cancelled == 0 })
	}
	for i := range lines {
		if lines[i].cancelled != 0 {
			c.skip(&lines[i], c.skipReason(c.reader.cancelled, lines[i].cancelled))
		}
	}
	return kept
}

// skipReason returns the reason for a row that the rules exclude.
func (c *converter) skipReason(rules ruleSet, matched uint32) reason {
	return c.reasons.excluded("%s", rules[bits.TrailingZeros32(matched)].text)
}

// cancel withdraws an order, which may have come live or with an earlier export.
func (c *converter) cancel(o *order, lines []line) error {
	if o.customer == "" {
		c.skipAll(lines, c.noCustomer)
		return nil
	}
	ev := &footfallv1.Event{
		EventId: o.number, CustomerId: o.customer, Time: timestamppb.New(time.UnixMilli(o.at)),
		Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{}},
	}
	if f := c.validator.Validate(ev); f != nil {
		c.skipAll(lines, c.reasons.invalid("not a valid order: %s", errorText(f)))
		return nil
	}
	c.history.Cancelled++
	paid := o.total
	if o.has&hasTotal == 0 {
		for i := range lines {
			paid += lines[i].amount
		}
	}
	c.example(Example{Event: ev, Paid: paid, Cancelled: true})
	return c.add(ev, o.at, afterOrder)
}

// Ranks of events with the same time.
const (
	beforeOrder byte = iota
	isOrder
	afterOrder
)

// sum adds up the lines that remain, and adds the events of the order.
func (c *converter) sum(o *order, lines []line) error {
	p := &footfallv1.Purchase{Lines: c.list[:0], StoreId: text(o.store), Channel: text(o.channel)}
	c.amounts, c.lineAmounts, c.lineDiscounts = c.amounts[:0], c.lineAmounts[:0], c.lineDiscounts[:0]
	defer func() { c.list = p.Lines }()
	b := bill{shipping: o.shipping, tax: o.tax}
	var returned, returnedCharges int64 // for lines that were paid back later, and their shipping and tax
	all := false                        // was paid back
	for i := range lines {
		l := &lines[i]
		shipping, tax := o.lineCharges(l)
		late := l.amount < 0 && l.has&hasTime != 0 && l.at-o.at > sameBasket.Milliseconds()
		if l.refund != 0 || late {
			returned -= l.amount
			returnedCharges += magnitude(shipping + tax)
			o.refundAt = max(o.refundAt, l.at)
			all = all || l.amount == 0 && c.reader.whole[l.file]
			continue
		}
		b.lines, b.lineDiscounts, b.shipping, b.tax = b.lines+l.amount, b.lineDiscounts+l.discount, b.shipping+shipping, b.tax+tax
		c.lineAmounts, c.lineDiscounts = append(c.lineAmounts, l.amount), append(c.lineDiscounts, l.discount)
		line := c.purchaseLine(len(p.Lines))
		line.ProductId, line.Department = text(l.product), text(l.department)
		line.Quantity, line.QuantityThousandths = uint32(max(l.quantity, 0)/1000), uint32(max(l.quantity, 0)%1000)
		line.Amount, line.Discount = c.money(l.amount), optionalMoney(l.discount)
		p.Lines = append(p.Lines, line)
	}
	if o.has&hasAmount == 0 && returned == 0 && (len(p.Lines) == 0 || o.total < 0) { // a credit note with nothing but its total
		return c.refundAlone(o, lines, magnitude(o.total))
	}
	if len(p.Lines) == 0 || b.lines < 0 {
		charges := magnitude(b.shipping+b.tax) + returnedCharges
		if charges > 0 && o.has&hasTotal != 0 { // the lines may include the tax
			return c.refundAlone(o, lines, magnitude(o.total))
		}
		return c.refundAlone(o, lines, returned-b.lines+charges)
	}
	if o.has&(hasAmount|hasTotal) == 0 {
		c.skipAll(lines, c.noValue)
		return nil
	}
	b.reconcile(o, c.reader.mapping, len(p.Lines))
	b.apply(p, c.lineAmounts, c.lineDiscounts)
	total := b.total()
	month := c.month(o.at)
	if o.customer == "" {
		if !c.reader.mapping.Guests {
			month.NoCustomer += total
			c.skipAll(lines, c.noCustomer)
			return nil
		}
		o.customer = messages.NormalizeID(messages.GuestPrefix + o.number)
	}
	ev := &footfallv1.Event{
		EventId: o.number, CustomerId: o.customer, Time: timestamppb.New(time.UnixMilli(o.at)), Kind: &footfallv1.Event_Purchase{Purchase: p},
	}
	if f := c.validator.Validate(ev); f != nil {
		c.skipAll(lines, c.reasons.invalid("not a valid order: %s", errorText(f)))
		return nil
	}
	if returned > 0 && !c.reader.whole[lines[0].file] {
		returned += b.taxOf(returned)
	}
	if returned += o.refunded; all {
		returned = total
	}
	if returned > 0 {
		if o.refundAt < 0 {
			o.refundAt = o.at
		}
		// The refund comes first. So the order counts without that amount from the beginning,
		// however old it is.
		if err := c.refund(o, lines, o.number, returned, o.at, beforeOrder); err != nil {
			return err
		}
	}
	c.history.Orders++
	month.Orders++
	month.Revenue += total
	c.example(Example{Event: ev, Paid: total, Refunded: returned})
	return c.add(ev, o.at, isOrder)
}

// purchaseLine returns the i-th line of the current event. All events share their lines: they are
// encoded at once.
func (c *converter) purchaseLine(i int) *footfallv1.Line {
	if i == len(c.purchase) {
		c.purchase = append(c.purchase, new(footfallv1.Line))
	}
	return c.purchase[i]
}

// money is [messages.FormatMoney] with a buffer that the next order reuses.
func (c *converter) money(v int64) string {
	from := len(c.amounts)
	c.amounts = messages.AppendMoney(c.amounts, v)
	return stringOf(c.amounts[from:])
}

// refundAlone adds a refund whose order is not known: the customer's record finds the newest one
// that is large enough.
func (c *converter) refundAlone(o *order, lines []line, amount int64) error {
	if amount == 0 {
		c.skipAll(lines, c.noValue)
		return nil
	}
	if o.customer == "" {
		c.month(o.at).NoCustomer -= amount
		c.skipAll(lines, c.noCustomer)
		return nil
	}
	o.refundAt = max(o.refundAt, o.at)
	c.example(Example{Event: &footfallv1.Event{EventId: o.number, CustomerId: o.customer, Time: timestamppb.New(time.UnixMilli(o.refundAt))}, Refunded: amount})
	return c.refund(o, lines, "", amount, o.refundAt, afterOrder)
}

func (c *converter) refund(o *order, lines []line, of string, amount, sortedAt int64, rank byte) error {
	ev := &footfallv1.Event{
		EventId: o.number, CustomerId: o.customer, Time: timestamppb.New(time.UnixMilli(o.refundAt)),
		Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: of, Amount: messages.FormatMoney(amount)}},
	}
	if f := c.validator.Validate(ev); f != nil {
		c.skipAll(lines, c.reasons.invalid("not a valid order: %s", errorText(f)))
		return nil
	}
	c.history.Refunds++
	c.month(o.refundAt).Refunded += amount
	return c.add(ev, sortedAt, rank)
}

func (c *converter) add(ev *footfallv1.Event, at int64, rank byte) error {
	t := ev.Time.AsTime()
	if h := c.history; h.First.IsZero() {
		h.First, h.Last = t, t
	} else if t.Before(h.First) {
		h.First = t
	} else if t.After(h.Last) {
		h.Last = t
	}
	return c.history.sorter.Add(ev, time.UnixMilli(at), rank)
}

func (c *converter) skip(l *line, why reason) { c.reasons.skip(l.file, l.row, why) }

func (c *converter) skipAll(lines []line, why reason) {
	for i := range lines {
		c.skip(&lines[i], why)
	}
}

func (c *converter) month(at int64) *Month {
	t := time.UnixMilli(at).In(c.history.Location)
	key := t.Year()*12 + int(t.Month()) - 1
	m := c.months[key]
	if m == nil {
		m = &Month{Month: t.Format("2006-01")}
		c.months[key] = m
	}
	return m
}

// Numbers of examples: special ones are refunded or cancelled.
const (
	maxExamples = 10
	maxSpecial  = 4
)

// example keeps the newest examples of both kinds.
func (c *converter) example(e Example) {
	special := func(e Example) bool { return e.Cancelled || e.Refunded > 0 }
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

// finish sorts the statistics.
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
	h.Examples = c.examples
	for _, m := range c.months {
		h.Months = append(h.Months, *m)
	}
	slices.SortFunc(h.Months, func(a, b Month) int { return cmp.Compare(a.Month, b.Month) })
	for _, r := range c.reasons.list {
		if r.rows > 0 {
			h.Skipped = append(h.Skipped, Skip{Reason: r.text, Rows: r.rows, Invalid: r.invalid, File: h.table.Files[r.first.file].Path, Line: r.first.row})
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
}

func optionalMoney(v int64) string {
	if v == 0 {
		return ""
	}
	return messages.FormatMoney(v)
}
