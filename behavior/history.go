package behavior

import (
	"bytes"
	"cmp"
	"math/bits"
	"slices"
	"strings"
)

// History is a customer's record with its pages. It is valid as long as they do not change.
type History struct {
	Record Record
	// Pages may be nil if the record has none.
	Pages PageReader
}

// Order is the current version of an order or a refund. Money is in ten-thousandths. Its strings
// point into the history.
type Order struct {
	EventID string
	// Number is the order's number if that is not its EventID, or the number that a refund names.
	Number, Store, Channel string
	// Time is in Unix milliseconds, Day in days since 1970-01-01.
	Time int64
	Day  int32
	// Paid is the total of an order, with Shipping and Tax, or the amount of a refund.
	Paid, Discount, Shipping, Tax int64
	// Repaid is the amount that an order has got back, or the part of a refund that reduces orders.
	Repaid int64

	lines   []byte
	returns string
}

// OrderLine is a line item. Money is in ten-thousandths, quantities are in thousandths; a Quantity
// of 0 was not given.
type OrderLine struct {
	ProductID, Department      string
	Quantity, Amount, Discount int64
	// Repaid is the line's share of the order's refunds. Returned is the quantity that refunds name.
	Repaid, Returned int64
}

// Counts reports whether an order counts: it was not fully refunded.
func (o *Order) Counts() bool { return counts(o.Paid, o.Repaid) }

// Counts reports whether a line of an order that counts does so, too: it was not fully refunded.
func (l *OrderLine) Counts() bool { return l.Amount <= 0 || counts(l.Amount, l.Repaid) }

// Units returns the quantity that was sold and not returned, in thousandths. A line without a
// quantity is one piece.
func (l *OrderLine) Units() int64 { return cmp.Or(l.Quantity, piece) - l.Returned }

// Lines returns the line items in the memory of buffer. Refunds that name no line reduce lines,
// shipping and tax in proportion.
func (o *Order) Lines(buffer []OrderLine) []OrderLine {
	lines := o.linesWithReturns(buffer)
	if o.Repaid == 0 {
		return lines
	}
	repaid, paid, weights := o.Repaid, o.Paid, make([]int64, len(lines))
	for i := range lines {
		repaid, paid, weights[i] = repaid-lines[i].Repaid, paid-lines[i].Repaid, lines[i].Amount-lines[i].Repaid
	}
	for i, part := range Spread(repaid-scale(o.Shipping, repaid, paid)-scale(o.Tax, repaid, paid), weights) {
		lines[i].Repaid += part
	}
	return lines
}

// MayName reports whether a line item may have a product ID or department among names. It is faster
// than [Order.Lines], and never wrongly false.
func (o *Order) MayName(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return bytes.Contains(o.lines, []byte(name)) })
}

// linesWithReturns returns the line items with only the refunds that name them.
func (o *Order) linesWithReturns(buffer []OrderLine) []OrderLine {
	lines := buffer[:0]
	for r := (reader{b: o.lines}); r.more(); {
		lines = append(lines, r.line())
	}
	for r := (reader{b: []byte(o.returns)}); r.more(); {
		if i, amount, quantity := r.uvarint(), r.scaled(cent), r.scaled(piece); i < uint64(len(lines)) {
			lines[i].Repaid += amount
			lines[i].Returned += quantity
		}
	}
	return lines
}

// Spread divides an amount in proportion to weights. The remainder of the rounding goes to the
// first largest weight. All parts are 0 unless the sum of the weights is positive.
func Spread(amount int64, weights []int64) []int64 {
	parts, sum, largest := make([]int64, len(weights)), int64(0), 0
	for i, w := range weights {
		if sum += w; w > weights[largest] {
			largest = i
		}
	}
	if sum <= 0 {
		return parts
	}
	rest := amount
	for i, w := range weights {
		parts[i] = scale(w, amount, sum)
		rest -= parts[i]
	}
	parts[largest] += rest
	return parts
}

// scale returns v·numerator/denominator, rounded toward zero, or 0 if that is no int64.
func scale(v, numerator, denominator int64) int64 {
	high, low := bits.Mul64(uint64(max(v, -v)), uint64(max(numerator, -numerator)))
	if denominator <= 0 || high >= uint64(denominator) {
		return 0
	}
	quotient, _ := bits.Div64(high, low, uint64(denominator))
	if (v < 0) != (numerator < 0) {
		return -int64(quotient)
	}
	return int64(quotient)
}

// eachItem calls do with each item and its encoding, until it returns false. The item is only valid
// during the call.
func (h History) eachItem(do func(it *item, encoded []byte) bool) {
	var memory [1]version
	it := item{versions: memory[:0]}
	each := func(items []byte) bool {
		for r := (reader{b: items}); r.more(); {
			if b := r.bytes(); it.decode(b) && !do(&it, b) {
				return false
			}
		}
		return true
	}
	if h.Pages != nil {
		for n := range h.Record.OrderPages {
			if !each(h.Pages.Page(n).items()) {
				return
			}
		}
	}
	each(h.Record.items())
}

// Orders appends the orders, in no particular order. It includes fully refunded orders, but no
// voided ones.
func (h History) Orders(to []Order) []Order { return h.appendItems(to, Purchase) }

// Refunds appends the refunds that count, in no particular order.
func (h History) Refunds(to []Order) []Order { return h.appendItems(to, Refund) }

func (h History) appendItems(to []Order, kind Kind) []Order {
	var memory [1]version
	it := item{versions: memory[:0]}
	add := func(items []byte) {
		for r := (reader{b: items}); r.more(); {
			if it.decode(r.bytes()) && it.isLive(kind) && !it.outranked {
				to = append(to, Order{})
				it.order(&to[len(to)-1])
			}
		}
	}
	if h.Pages != nil {
		for n := range h.Record.OrderPages {
			add(h.Pages.Page(n).items())
		}
	}
	add(h.Record.items())
	return to
}

// CompareOrders orders orders by time, then by ID.
func CompareOrders(a, b Order) int {
	return cmp.Or(cmp.Compare(a.Time, b.Time), strings.Compare(a.EventID, b.EventID))
}

// FirstOrder returns the amount paid less refunds for the first order that counts after one day and
// up to another, in ten-thousandths. ok is false without one.
func (h History) FirstOrder(after, through int32) (paid int64, ok bool) {
	var first Order
	for _, o := range h.Orders(nil) {
		if o.Counts() && o.Day > after && o.Day <= through && (!ok || CompareOrders(o, first) < 0) {
			first, ok = o, true
		}
	}
	return first.Paid - first.Repaid, ok
}

// HasEvent reports whether the customer has an event with this [EventID], of any kind.
func (h History) HasEvent(id uint64) bool {
	if !h.Record.Exists() {
		return false
	}
	p := decoded(h.Record)
	defer p.release()
	for kind := range Kinds {
		if key := keyOf(kind, id); p.find(key) != nil || position(p.voids, key) >= 0 {
			return true
		}
	}
	env := Env{Pages: readOnly{h.Pages}}
	return len(env.openLedger(p).find(func(it *item) bool { return it.id == id }, itemKey(Purchase, id), itemKey(Refund, id))) > 0
}

// readOnly lets a ledger that is never committed read pages.
type readOnly struct{ PageReader }

func (readOnly) SetPage(int, Record) { panic("behavior: a reader has changed a page") }

// Past computes a customer's earlier states. It folds the orders, refunds, campaigns and coupons
// that count today, in the order of their times.
type Past struct {
	// Record and Pages are the state after the last call of Advance.
	Record Record
	Pages  PageMap
	events []pastEvent
}

// pastEvent is an encoded item, or a note.
type pastEvent struct {
	at   stamp
	item []byte
	note *note
}

// Past returns the past of a customer before the first event. It points into the history.
func (h History) Past() *Past {
	p := &Past{}
	h.eachItem(func(it *item, encoded []byte) bool {
		if !it.version().void && !it.outranked {
			p.events = append(p.events, pastEvent{at: it.version().at, item: encoded})
		}
		return true
	})
	for _, part := range [...]byte{partCampaigns, partRedemptions} {
		for n := range h.Record.notes(part) {
			p.events = append(p.events, pastEvent{at: n.at, note: &n})
		}
	}
	slices.SortStableFunc(p.events, func(a, b pastEvent) int { return cmp.Compare(a.at.time(), b.at.time()) })
	return p
}

// Until returns a copy of the history without the events dated after a time in Unix milliseconds.
// Attributes and consents keep their current values, because a record has no earlier ones. The copy
// points into the history.
func (h History) Until(until int64, cal *Calendar) History {
	past := h.Past()
	past.Advance(until, cal)
	p, all := decoded(past.Record), decoded(h.Record)
	defer p.release()
	defer all.release()
	p.touches = slices.DeleteFunc(append(p.touches[:0], all.touches...), func(t touch) bool { return t.at.time() > until })
	for i, notes := range all.notes {
		p.notes[i] = slices.DeleteFunc(append(p.notes[i][:0], notes...), func(n note) bool { return n.at.time() > until })
	}
	p.activity, p.attributes, p.consents = all.activity, append(p.attributes, all.attributes...), append(p.consents, all.consents...)
	p.changes = append(p.changes[:0], all.changes...)
	p.arrived(cal.Day(until))
	return History{Record: slices.Clone(p.encode()), Pages: past.Pages}
}

// Advance applies the events up to a time in Unix milliseconds.
func (p *Past) Advance(until int64, cal *Calendar) {
	var ev Event
	for ; len(p.events) > 0 && p.events[0].at.time() <= until; p.events = p.events[1:] {
		p.events[0].flatten(&ev)
		p.Apply(&ev, cal)
	}
}

// Apply applies a further event, such as a view, which the history does not have.
func (p *Past) Apply(ev *Event, cal *Calendar) {
	e, _ := envs.Get().(*Env)
	defer envs.Put(e)
	if p.Pages == nil && len(p.Record) > maxItemBytes/2 {
		p.Pages = PageMap{}
	}
	if e.Calendar = cal; p.Pages != nil {
		e.Pages = p.Pages
	}
	p.Record, _, _ = e.Apply(p.Record, ev)
	e.Pages = nil
}

func (e *pastEvent) flatten(ev *Event) {
	ev.reset()
	ev.Time = e.at.time()
	if n := e.note; n != nil {
		ev.Kind, ev.ID, ev.Name, ev.Until = n.kind, n.key, n.name, int64(n.number)
		return
	}
	var (
		it item
		o  Order
	)
	it.decode(e.item)
	it.order(&o)
	ev.Kind, ev.ID, ev.EventID, ev.Digest = it.kind, it.id, o.EventID, it.version().digest
	ev.Number, ev.Store, ev.Channel, ev.Order = o.Number, o.Store, o.Channel, it.version().number
	ev.Spend, ev.Discount, ev.Shipping, ev.Tax = o.Paid, o.Discount, o.Shipping, o.Tax
	for r := (reader{b: o.lines}); r.more(); {
		l := r.line()
		ev.memory = append(ev.memory, Line{
			ProductID: l.ProductID, Department: l.Department, Amount: l.Amount, Discount: l.Discount,
			Quantity: uint32(l.Quantity / piece), Thousandths: uint32(l.Quantity % piece),
		})
	}
	ev.Lines = ev.memory
}

// Changes are the changes that one event has made to a customer. They leave out the usual one, a new
// order that no refund reduces: an applied purchase without changes is the order of [Event.NewOrder].
type Changes struct {
	// Orders is the encoded list of changed orders and refunds, for [DecodeChanges].
	Orders []byte
	// Reidentified is set if the customer's identity has become Identity.
	Reidentified bool
	Identity     Identity
	// Assignments is the encoded list of new assignments to final groups, for [DecodeAssignments].
	// Unassigned is set if the record has lost all such assignments.
	Assignments []byte
	Unassigned  bool
}

// Identity says whom a record stands for. The zero value is one person under the record's own ID.
type Identity struct {
	// Name is the visible ID; "" is the record's own ID.
	Name string
	// Shared is [Record.Shared].
	Shared bool
}

func (p *person) identity() Identity { return Identity{p.name.id, p.shared} }

// Change is a change of an order or a refund.
type Change struct {
	// Kind is Purchase or Refund.
	Kind Kind
	// Withdraws is set if the previous state no longer holds. Adds is set if there is a new state.
	Withdraws, Adds bool
	// Order is the new state. Without one, only its EventID is set.
	Order Order
}

// The flags of an encoded change.
const (
	changeRefund = 1 << iota
	changeWithdraws
	changeAdds
)

func (c *Changes) reidentify(from, to Identity) {
	if c != nil && from != to {
		c.Reidentified, c.Identity = true, Identity{strings.Clone(to.Name), to.Shared}
	}
}

// add adds the items that have changed. own is the item of the event, or nil.
func (c *Changes) add(items []*item, own *item) {
	if c == nil {
		return
	}
	start, n := len(c.Orders), 0
	for _, it := range items {
		was, is := it.stored, it.effect()
		withdraws, adds := was.live && !was.outranked, is.live && !is.outranked
		if was == is || !withdraws && !adds {
			continue
		}
		n++
		c.Orders = append(c.Orders, byte(bit(it.kind == Refund, changeRefund)|bit(withdraws, changeWithdraws)|bit(adds, changeAdds)))
		if adds {
			c.Orders = appendItem(c.Orders, &item{id: it.id, kind: it.kind, versions: it.versions[it.current:][:1], settlement: it.settlement})
		} else {
			c.Orders = appendText(c.Orders, it.eventID)
		}
	}
	if n == 1 && own != nil && own.isLive(Purchase) && own.stored == (effect{}) && own.settlement == (settlement{}) {
		c.Orders = c.Orders[:start]
	}
}

// DecodeChanges decodes [Changes.Orders]. The result points into b. The error is a
// *messages.CorruptError.
func DecodeChanges(b []byte) (changes []Change, err error) {
	var it item
	for r := (reader{b: b}); r.more(); {
		flags := r.number(1)
		c := Change{Kind: Purchase, Withdraws: flags&changeWithdraws != 0, Adds: flags&changeAdds != 0}
		if flags&changeRefund != 0 {
			c.Kind = Refund
		}
		if !c.Adds {
			c.Order.EventID = r.text()
		} else if it.decode(r.bytes()) {
			it.order(&c.Order)
		} else {
			r.fail()
		}
		if r.bad {
			return nil, corrupt("has changes that cannot be read")
		}
		changes = append(changes, c)
	}
	return changes, nil
}

// NewOrder returns the order of a purchase that no refund reduces, and its line items in the memory
// of buffer. Its Day is in UTC, and [Order.Lines] has none.
func (e *Event) NewOrder(buffer []OrderLine) (Order, []OrderLine) {
	lines := buffer[:0]
	for i := range e.Lines {
		l := &e.Lines[i]
		lines = append(lines, OrderLine{ProductID: l.ProductID, Department: l.Department, Quantity: quantityOf(l), Amount: l.Amount, Discount: l.Discount})
	}
	return Order{
		EventID: e.EventID, Number: e.Number, Store: e.Store, Channel: e.Channel, Time: e.Time, Day: int32(e.Time / dayMillis),
		Paid: clampMoney(e.Spend), Discount: clampMoney(e.Discount), Shipping: e.Shipping, Tax: e.Tax,
	}, lines
}
