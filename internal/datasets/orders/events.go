package orders

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/cents"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Ranks of events with the same time.
const (
	beforeOrder byte = iota
	isOrder
	afterOrder
)

func newEvent(id, customer string, at int64) *footfallv1.Event {
	return &footfallv1.Event{EventId: id, CustomerId: customer, Time: timestamppb.New(time.UnixMilli(at))}
}

// validate returns the reason why an event is invalid, or 0.
func (c *converter) validate(what string, ev *footfallv1.Event) reason {
	if f := c.validator.Validate(ev); f != nil {
		return c.reasons.invalid("not a valid %s: %s", what, errorText(f))
	}
	return 0
}

// add is [converter.store] for an event that counts for the first and the last time of the history.
func (c *converter) add(ev *footfallv1.Event, at int64, rank byte) error {
	t := ev.Time.AsTime()
	if h := c.history; h.First.IsZero() {
		h.First, h.Last = t, t
	} else if t.Before(h.First) {
		h.First = t
	} else if t.After(h.Last) {
		h.Last = t
	}
	if c.SumOnly {
		return nil
	}
	return c.store(ev, at, rank)
}

// convertSale adds the purchase of a computed order, and its refund. The first n lines are its
// line items.
func (c *converter) convertSale(o *order, lines []line, n int) error {
	c.amounts = c.amounts[:0]
	for len(c.purchase) < len(c.items) { // all events share their lines: each is encoded at once
		c.purchase = append(c.purchase, new(footfallv1.Line))
	}
	for i, item := range c.items {
		to := c.purchase[i]
		to.ProductId, to.Department, to.Quantity, to.QuantityThousandths = "", "", 0, 0
		if i < n {
			to.ProductId, to.Department = text(lines[i].product), text(lines[i].department)
			to.Quantity, to.QuantityThousandths = splitQuantity(lines[i].quantity)
		}
		to.Amount, to.Discount = c.money(item.amount), optionalMoney(item.discount)
	}
	ev, p, at := c.sale, c.sale.GetPurchase(), time.UnixMilli(o.at)
	ev.EventId, ev.CustomerId, ev.Time.Seconds, ev.Time.Nanos = o.number, o.customer, at.Unix(), int32(at.Nanosecond())
	p.Lines, p.StoreId, p.Channel = c.purchase[:len(c.items)], text(o.store), text(o.channel)
	p.Shipping, p.Tax = optionalMoney(o.bill.shipping), optionalMoney(o.bill.tax)
	why := c.validate("order", ev)
	var refund *footfallv1.Event
	if o.repaid > 0 && why == 0 {
		refund = newRefund(o, o.number, c.returnedProducts(o, lines[n:]))
		why = c.validate("order", refund)
	}
	if why != 0 {
		return c.skipComputed(o, lines, SkipRow, why)
	}
	// The refund comes first. So the order counts without that amount from the beginning, however
	// old it is.
	if refund != nil {
		if err := c.addRefund(o, refund, o.at, beforeOrder); err != nil {
			return err
		}
	}
	month := c.month(o.at, true)
	month.Orders, month.Revenue = month.Orders+1, month.Revenue+o.paid
	c.history.Orders++
	c.findings.noteCustomer(o.customer, 1)
	if f := &c.findings; o.paid > f.largest {
		f.largest, f.largestOrder = o.paid, o.number
	}
	c.findings.days[c.localDay(o.at)]++
	c.example(Example{Event: ev, Paid: o.paid, Refunded: o.repaid})
	return cmp.Or(c.add(ev, o.at, isOrder), c.noteProfile(o.customer, o.at, lines, true), c.report(o, SaleRow, 0))
}

func splitQuantity(thousandths int64) (whole, rest uint32) {
	thousandths = min(max(thousandths, 0), (messages.MaxQuantity+1)*1000)
	return uint32(thousandths / 1000), uint32(thousandths % 1000)
}

// money is [messages.FormatMoney] with a buffer that the next order reuses.
func (c *converter) money(v int64) string {
	from := len(c.amounts)
	c.amounts = messages.AppendMoney(c.amounts, v)
	return stringOf(c.amounts[from:])
}

func optionalMoney(v int64) string {
	if v == 0 {
		return ""
	}
	return messages.FormatMoney(v)
}

func newRefund(o *order, of string, returned []*footfallv1.Line) *footfallv1.Event {
	ev := newEvent(o.number, o.customer, o.refundAt)
	ev.Kind = &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: of, Amount: messages.FormatMoney(o.repaid), Lines: returned}}
	return ev
}

// returnedProducts returns the products that the rows of a computed refund name. Rows with the other
// sign than their sum, such as fees or the new product of an exchange, are no returns.
func (c *converter) returnedProducts(o *order, rows []line) (returned []*footfallv1.Line) {
	var sum, total int64
	for i := range rows {
		sum += rows[i].amount
	}
	var amounts []int64
	rate := cmp.Or(c.currencies.find(o.currency).rate, 1)
	for i := range rows {
		if l := &rows[i]; text(l.product) != "" && l.amount != 0 && l.amount < 0 == (sum < 0) && len(returned) < messages.MaxRefundLines {
			item, amount := &footfallv1.Line{ProductId: text(l.product)}, magnitude(l.amount)
			item.Quantity, item.QuantityThousandths = splitQuantity(magnitude(l.quantity))
			if rate != 1 {
				amount = scale(amount, rate, cents.Cent)
			}
			returned, amounts, total = append(returned, item), append(amounts, amount), total+amount
		}
	}
	if total > o.repaid { // a discount or a fee was kept
		amounts = cents.Spread(o.repaid, amounts)
	}
	for i, item := range returned {
		item.Amount = messages.FormatMoney(amounts[i])
	}
	return returned
}

func (c *converter) addRefund(o *order, ev *footfallv1.Event, sortedAt int64, rank byte) error {
	c.history.Refunds++
	c.month(o.refundAt, true).Refunded += o.repaid
	return c.add(ev, sortedAt, rank)
}

// convertCancelled withdraws an order, which may have come live or with an earlier export.
func (c *converter) convertCancelled(o *order, lines []line, why reason) error {
	ev := newEvent(o.number, o.customer, o.at)
	ev.Kind = &footfallv1.Event_Void{Void: &footfallv1.Void{}}
	if c.validate("order", ev) != 0 {
		return c.skipComputed(o, lines, SkipRow, why)
	}
	c.history.Cancelled++
	c.findings.noteCancelled(o.customer)
	c.account(o, why)
	c.example(Example{Event: ev, Paid: o.paid, Cancelled: true})
	return cmp.Or(c.add(ev, o.at, afterOrder), c.report(o, CancelledRow, why))
}

func isActivity(kind RowKind) bool {
	return kind == ViewRow || kind == CartAddRow || kind == CartRemoveRow
}

// convertActivity converts a view or a change of the cart. Its ID depends only on time and product,
// so that it counts once however often it is imported.
func (c *converter) convertActivity(l *line) error {
	var why reason
	switch {
	case l.invalid == c.reader.badTime || l.invalid == c.reader.roundedCustomer:
		why = l.invalid
	case l.has&hasTime == 0:
		why = c.reader.noTime
	case l.at > c.reader.clock.latest:
		why = c.reasons.invalid("the view or cart is dated in the future")
	case len(l.customer) == 0:
		why = c.reasons.excluded("the view or cart has no customer")
	}
	if why != 0 {
		c.reasons.skip(l.file, l.row, why)
		return nil
	}
	c.buf = append(binary.AppendVarint(c.buf[:0], l.at), l.product...)
	ev := newEvent(strconv.FormatUint(xxhash.Sum64(c.buf), 36), stringOf(l.customer), l.at)
	count := &c.history.Carts
	if l.kind == ViewRow {
		ev.Kind = &footfallv1.Event_PageView{PageView: &footfallv1.PageView{ProductId: text(l.product), Department: text(l.department)}}
		count = &c.history.Views
	} else {
		change := &footfallv1.CartChange{ProductId: text(l.product), Department: text(l.department)}
		change.Quantity, change.QuantityThousandths = splitQuantity(magnitude(l.quantity))
		if ev.Kind = (&footfallv1.Event_CartAdd{CartAdd: change}); l.kind == CartRemoveRow {
			ev.Kind = &footfallv1.Event_CartRemove{CartRemove: change}
		}
	}
	if why := c.validate("view or cart", ev); why != 0 {
		c.reasons.skip(l.file, l.row, why)
		return nil
	}
	*count++
	if err := c.add(ev, l.at, beforeOrder); err != nil || len(c.reader.browser) == 0 {
		return err
	}
	return c.addToBrowser(l)
}

// identify joins a guest who has events of their own with the customers that have used the same
// browser. Each line is a row with that browser.
func (c *converter) identify(guest string, lines []line) error {
	if !anyLine(lines, func(l *line) bool { return string(l.customer) == guest }) {
		return nil
	}
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.at, b.at) })
	last := ""
	for i := range lines {
		l := &lines[i]
		if id := string(l.customer); id == guest || id == last || l.has&hasTime == 0 || l.at > c.reader.clock.latest {
			continue
		}
		last = string(l.customer)
		ev := newEvent(time.UnixMilli(l.at).UTC().Format(time.RFC3339Nano), guest, l.at)
		ev.Kind = &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: last}}
		if c.validator.Validate(ev) != nil {
			continue // so is the order, which says why
		}
		if err := c.add(ev, l.at, afterOrder); err != nil {
			return err
		}
	}
	return nil
}
