package behavior

import (
	"encoding/binary"
	"iter"
	"math"
	"math/bits"
)

// View reads a record, mostly without decoding it. It decodes records with refunds, voids or
// corrections, once for all that is read.
type View struct {
	record Record
	form   form
	orders orderView // the ones that count, with what was paid in the end
	person *person   // nil unless the record had to be decoded
}

// View returns a view of a record. The caller must call Close, and must not change the record
// before.
func (r Record) View() (v View) {
	v.record = r
	if len(r) == 0 {
		return v
	}
	h := r.head()
	v.form = h.form()
	v.orders = orderView(r[len(r)-v.form.stride*int(h.u32(hOrders)):])
	if h.u8(hFlags)&flagSettle != 0 {
		v.person = decoded(r)
		v.orders = v.person.countedOrders(&v.form, v.orders)
	}
	return v
}

// ordersUntil returns the orders up to a day.
func (v *View) ordersUntil(day int32) orderView {
	orders := v.orders
	for len(orders) > 0 && v.form.last(orders).at().day() > day {
		orders = orders[:len(orders)-v.form.stride]
	}
	return orders
}

// Close releases the memory of the view.
func (v *View) Close() {
	if v.person != nil {
		v.person.release()
	}
	*v = View{}
}

// countedOrders returns the orders of the person's record that count, in the person's own memory.
func (p *person) countedOrders(f *form, all orderView) orderView {
	n := 0
	p.buffer = append(p.buffer[:0], all...)
	for i := range p.orders {
		if p.counts(i) {
			b := p.buffer[n*f.stride : (n+1)*f.stride]
			copy(b, p.buffer[i*f.stride:])
			f.setPaid(b, p.orders[i].paid-p.repaid[i])
			n++
		}
	}
	return p.buffer[:n*f.stride]
}

// Lifetime is [Record.Lifetime].
func (v *View) Lifetime() (l Lifetime) {
	r := v.record
	if len(r) == 0 {
		return l
	}
	if v.person != nil {
		l = v.person.lifetime()
		l.LastEvent = r.LastEvent()
		return l
	}
	h := r.head()
	left, _, days := r.left()
	l = Lifetime{
		Events: uint64(left.u32(lOrders)), Purchases: uint64(left.u32(lPurchases)),
		Spend: left.i64(lSpend), Discount: left.i64(lDiscount), LastEvent: h.i64(hLastEvent),
	}
	if l.ShoppingDays = countDays(days); l.ShoppingDays > 0 {
		l.FirstShoppingDay, l.LastShoppingDay, l.FirstDaySpend = firstDay(days), left.i32(lDay), left.i64(lFirstDaySpend)
	}
	for b := v.orders; len(b) > 0; b = b[v.form.stride:] {
		count, paid, day := uint64(1), v.form.paid(b), b.at().day()
		if b.busy() {
			count = b.key()
		}
		l.Events += count
		l.Purchases += count
		l.Spend = addSaturated(l.Spend, paid)
		l.Discount = addSaturated(l.Discount, v.form.discount(b))
		if l.ShoppingDays == 0 || day != l.LastShoppingDay {
			if l.ShoppingDays++; l.ShoppingDays == 1 {
				l.FirstShoppingDay = day
			}
			l.LastShoppingDay = day
		}
		if day == l.FirstShoppingDay && len(days) == 0 {
			l.FirstDaySpend = addSaturated(l.FirstDaySpend, paid)
		}
	}
	if len(v.orders) > 0 {
		l.LastPurchase = v.form.last(v.orders).at().time()
	}
	var activity [Kinds]activity
	if h.u32(hPartBytes) > 0 {
		l.readParts(r[h.partsAt():h.touchesAt()], &activity)
	}
	for b := r[h.touchesAt():h.ordersAt()]; len(b) > 0; b = b[touchSize:] {
		activity[b[11]].add(touchAt(b))
	}
	l.Spend = subSaturated(l.Spend, l.Refunded)
	l.setActivity(&activity)
	return l
}

func (a *activity) add(at stamp) {
	if a.count < math.MaxUint32 {
		a.count++
	}
	a.latest = max(a.latest, at.time())
}

// readParts adds what the parts of a record without refunds say.
func (l *Lifetime) readParts(b []byte, activity *[Kinds]activity) {
	for id, part := range parts(b) {
		r := partsReader{b: part}
		switch id {
		case partTotals:
			l.TooLate = r.number(4)
			l.Refunds = r.number(4)
			l.Refunded = int64(r.number(8))
			l.Events += l.Refunds
		case partActivity:
			for len(r.b) > 0 {
				a := &activity[r.number(1)]
				a.count += uint32(r.number(4))
				a.latest = max(a.latest, int64(r.number(6)))
			}
		case partCampaigns:
			for ; len(r.b) > 0; r.b = r.b[campaignSize:] {
				activity[CampaignReceived].add(touchAt(r.b))
			}
		case partRedemptions:
			for ; len(r.b) > 0; r.b = r.b[redemptionSize:] {
				activity[CouponRedeemed].add(touchAt(r.b))
			}
		}
	}
}

// parts yields the numbers and the contents of a record's parts.
func parts(b []byte) iter.Seq2[byte, []byte] {
	return func(yield func(byte, []byte) bool) {
		for len(b) > 0 {
			n := 5 + int(binary.LittleEndian.Uint32(b[1:]))
			if !yield(b[0], b[5:n]) {
				return
			}
			b = b[n:]
		}
	}
}

// part returns a reader of one of the record's parts, an empty one if the record does not have it.
func (r Record) part(id byte) partsReader {
	if len(r) > 0 && r.head().u32(hPartBytes) > 0 {
		for other, part := range parts(r[r.head().partsAt():r.head().touchesAt()]) {
			if other == id {
				return partsReader{b: part}
			}
		}
	}
	return partsReader{}
}

// countDays returns the number of days in a record's section of days: each varint has one byte
// without the highest bit.
func countDays(b []byte) (n uint64) {
	const high = 0x8080808080808080
	for ; len(b) >= 8; b = b[8:] {
		n += uint64(bits.OnesCount64(^binary.LittleEndian.Uint64(b) & high))
	}
	for _, c := range b {
		n += uint64(c>>7 ^ 1)
	}
	return n
}

// Baskets compares the last order with those before. Money is in ten-thousandths. A field is
// negative if it is not known.
type Baskets struct {
	// Last is the last order.
	Last int64
	// Gap is the number of days between the last two shopping days.
	Gap int32
	// NewDepartments counts the departments of the last shopping day that no other order of the
	// record has. These are at least the orders of the [KeptDays] before.
	NewDepartments int
}

// Baskets returns how the last order compares with those before.
func (v *View) Baskets() Baskets {
	out := Baskets{-1, -1, -1}
	if len(v.orders) == 0 {
		return out
	}
	f := &v.form
	last := f.last(v.orders)
	out.Last = f.paid(last)
	if last.busy() {
		out.Last /= int64(max(1, last.key()))
	}
	day, w := last.at().day(), newWindow(f)
	orders := w.add(f, v.orders, day-1)
	if len(orders) == 0 {
		if l, _, _ := v.record.left(); l.i32(lDay) != noDay && l.i32(lDay) < day {
			out.Gap = day - l.i32(lDay)
		}
		return out
	}
	out.Gap = day - f.last(orders).at().day()
	for ; len(orders) > 0; orders = orders[f.stride:] {
		for i := range f.words {
			w.mask[i] &^= f.mask(orders, i)
		}
	}
	out.NewDepartments = w.departments()
	return out
}

// DepartmentDays counts the shopping days of a range, both ends included, with an order of a
// department; see [Department]. It is negative if one of the shopping days is so old that the
// record has its date only.
func (v *View) DepartmentDays(department uint32, from, to int32) (n int32) {
	r := v.record
	if len(r) == 0 {
		return 0
	}
	if l, _, days := r.left(); from <= l.i32(lDay) {
		for day := range leftDays(days) {
			if from <= day && day <= to {
				return -1
			}
		}
	}
	table := r.departments()
	bit := findDepartment(table, department)
	if bit < 0 {
		if len(table) == 4*MaxDepartments { // it shares the bit of another one
			return -1
		}
		return 0
	}
	last := int32(noDay)
	for b := v.orders; len(b) > 0; b = b[v.form.stride:] {
		if day := b.at().day(); from <= day && day <= to && day != last && v.form.mask(b, bit>>5)>>(bit&31)&1 != 0 {
			last = day
			n++
		}
	}
	return n
}

// Sales calls add with the orders of each day after one, newest first, and with what was paid for
// them in the end, in ten-thousandths.
func (v *View) Sales(after int32, add func(day int32, orders uint64, paid int64)) {
	if len(v.orders) == 0 {
		return
	}
	var orders uint64
	var paid int64
	for b := v.orders; len(b) > 0; {
		o := v.form.last(b)
		b = b[:len(b)-v.form.stride]
		day := o.at().day()
		if day <= after {
			return
		}
		if paid = addSaturated(paid, v.form.paid(o)); o.busy() {
			orders += o.key()
		} else {
			orders++
		}
		if len(b) == 0 || v.form.last(b).at().day() != day {
			add(day, orders, paid)
			orders, paid = 0, 0
		}
	}
}

// ShoppingDays calls add with each shopping day after one, newest first: with what was paid in the
// end and the discount, in ten-thousandths, and the number of departments. It knows the days of the
// last [KeptDays].
func (v *View) ShoppingDays(after int32, add func(day int32, spend, discount int64, departments int)) {
	for orders := v.orders; len(orders) > 0; {
		day := v.form.last(orders).at().day()
		if day <= after {
			return
		}
		w := newWindow(&v.form)
		orders = w.add(&v.form, orders, day-1)
		add(day, w.spend, w.discount, w.departments())
	}
}

// FirstOrder returns what was paid for the first order after one day and up to another, in
// ten-thousandths. ok is false without one.
func (v *View) FirstOrder(after, through int32) (paid int64, ok bool) {
	for b := v.orders; len(b) > 0; b = b[v.form.stride:] {
		if day := b.at().day(); day > through {
			return 0, false
		} else if day > after {
			if b.busy() {
				return v.form.paid(b) / int64(max(1, b.key())), true
			}
			return v.form.paid(b), true
		}
	}
	return 0, false
}

// Redeemed reports whether the customer redeemed a coupon after one day and up to another, which
// are at most [KeptDays] ago.
func (v *View) Redeemed(after, through int32) bool {
	for b := v.record.part(partRedemptions).b; len(b) > 0; b = b[redemptionSize:] {
		if day := touchAt(b).day(); day > after && day <= through {
			return true
		}
	}
	return false
}

// Rhythm compares the days since the last shopping day with the gaps between the customer's
// shopping days.
type Rhythm struct {
	// Days is the number of days since the last shopping day; negative without one.
	Days int32
	// Longer is the number of gaps of at least as many days; Within7 and Within28 count the gaps of at
	// most 7 and 28 days more.
	Longer, Within7, Within28 uint32
}

func (r *Rhythm) add(gap int32) {
	if more := gap - r.Days; more >= 0 {
		r.Longer++
		if more <= 7 {
			r.Within7++
		}
		if more <= 28 {
			r.Within28++
		}
	}
}

// Rhythm returns the rhythm on a day.
func (v *View) Rhythm(today int32) (r Rhythm) {
	last := v.lastDay()
	if last == noDay {
		return Rhythm{Days: -1}
	}
	r.Days = max(0, today-last)
	v.Gaps(func(days int32) { r.add(days) })
	return r
}

// lastDay returns the last shopping day, noDay without one.
func (v *View) lastDay() int32 {
	if len(v.record) == 0 {
		return noDay
	}
	l, _, _ := v.record.left()
	if len(v.orders) == 0 {
		return l.i32(lDay)
	}
	return max(l.i32(lDay), v.form.last(v.orders).at().day())
}

// DaysUntil returns the number of shopping days up to a day, and the last one of them. However old
// the days are, they are exact.
func (v *View) DaysUntil(day int32) (days, last int32) {
	if len(v.record) == 0 {
		return 0, noDay
	}
	last = noDay
	if l, _, left := v.record.left(); l.i32(lDay) <= day {
		days, last = int32(countDays(left)), l.i32(lDay)
	} else {
		for d := range leftDays(left) {
			if d > day {
				break
			}
			days, last = days+1, d
		}
	}
	for b := v.orders; len(b) > 0; b = b[v.form.stride:] {
		d := b.at().day()
		if d > day {
			break
		}
		if d > last {
			days, last = days+1, d
		}
	}
	return days, last
}

// appendDays appends the shopping days, oldest first. However old they are, they are exact.
func (v *View) appendDays(to []int32) []int32 {
	if len(v.record) == 0 {
		return to
	}
	day, last := int32(-stampBias), int32(noDay)
	for _, _, b := v.record.left(); len(b) > 0; {
		gap, n := uint64(b[0]), 1
		if gap >= 0x80 { // most gaps take one byte
			gap, n = binary.Uvarint(b)
		}
		b = b[n:]
		day += int32(gap)
		last = day
		to = append(to, day)
	}
	for b := v.orders; len(b) > 0; b = b[v.form.stride:] {
		if day := b.at().day(); day > last {
			last = day
			to = append(to, day)
		}
	}
	return to
}

// Gaps calls add with the days of each gap between two shopping days, oldest first.
func (v *View) Gaps(add func(days int32)) {
	if len(v.record) == 0 {
		return
	}
	last := int32(noDay)
	_, _, left := v.record.left()
	for day := range leftDays(left) {
		if last != noDay {
			add(day - last)
		}
		last = day
	}
	for b := v.orders; len(b) > 0; b = b[v.form.stride:] {
		day := b.at().day()
		if day > last && last != noDay {
			add(day - last)
		}
		last = max(last, day)
	}
}

// Attribute returns an attribute of the customer; "" if there is none. The text is valid as long as
// the record does not change.
func (r Record) Attribute(key string) string {
	for part := r.part(partAttributes); len(part.b) > 0; {
		if a := part.attribute(); a.key == key {
			return a.value
		}
	}
	return ""
}
