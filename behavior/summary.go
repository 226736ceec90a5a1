package behavior

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
)

// The summary is the record's cache of the order history, from which features are computed without
// reading an order: totals, all shopping days, and a row of sums for each recent one.

// row is a view of encoded rows. A row is:
//
//	 0  u48  stamp of the day's last order
//	 6  u32  number of orders
//	10  u48  paid, less refunds
//	16  u48  discount
//	22  u32  × W  mask of departments
type row []byte

const rowBase = 22

func (r row) at() stamp            { return stamp(binary.LittleEndian.Uint64(r) & (1<<48 - 1)) }
func (r row) orders() uint32       { return binary.LittleEndian.Uint32(r[6:]) }
func (r row) paid() int64          { return int64(binary.LittleEndian.Uint64(r[10:]) & maxMoney) }
func (r row) discount() int64      { return int64(binary.LittleEndian.Uint64(r[16:]) & maxMoney) }
func (r row) mask(word int) uint32 { return binary.LittleEndian.Uint32(r[rowBase+4*word:]) }

// put writes the sums of a row, but not its mask.
func (r row) put(at stamp, orders uint32, paid, discount int64) {
	binary.LittleEndian.PutUint64(r, uint64(at)|uint64(orders)<<48)
	binary.LittleEndian.PutUint64(r[8:], uint64(orders>>16)|uint64(min(paid, maxMoney))<<16)
	discount = min(discount, maxMoney)
	binary.LittleEndian.PutUint32(r[16:], uint32(discount))
	binary.LittleEndian.PutUint16(r[20:], uint16(discount>>32))
}

// appendOldDay appends a shopping day as its distance from the previous one, which is noDay for the
// first. The two low bits have its number of orders, or 0 if a larger number follows.
func appendOldDay(b []byte, previous, day int32, orders uint32) []byte {
	gap := uint64(day-max(previous, -stampBias)) << 2
	if orders <= 3 {
		return binary.AppendUvarint(b, gap|uint64(orders))
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, gap), uint64(orders))
}

// oldDays yields the days of a section of old days with their numbers of orders.
func oldDays(b []byte) func(yield func(int32, uint32) bool) {
	return func(yield func(int32, uint32) bool) {
		for day, r := int32(-stampBias), (reader{b: b}); r.more(); {
			gap := r.uvarint()
			orders := uint32(gap & 3)
			if orders == 0 {
				orders = uint32(r.uvarint())
			}
			if day += int32(gap >> 2); !yield(day, orders) {
				return
			}
		}
	}
}

// refundTotals are the totals that only customers with refunds have.
type refundTotals struct {
	// matched counts the refunds that have found an order, unmatched the others, and repaidOrders
	// the fully refunded orders.
	matched, unmatched, repaidOrders uint32
	// unnamed counts the refunds that name no order. None is later than lastUnnamedDay.
	unnamed        uint32
	lastUnnamedDay int32
	refunded, held int64
	// lastRepaidOrder is the time of the newest fully refunded order.
	lastRepaidOrder int64
}

func (r *reader) refundTotals() refundTotals {
	if !r.more() {
		return refundTotals{}
	}
	return refundTotals{
		uint32(r.uvarint()), uint32(r.uvarint()), uint32(r.uvarint()), uint32(r.uvarint()), int32(r.uvarint()),
		int64(r.uvarint()), int64(r.uvarint()), int64(r.uvarint()),
	}
}

func (t *refundTotals) append(b []byte) []byte {
	for _, v := range [...]uint64{
		uint64(t.matched), uint64(t.unmatched), uint64(t.repaidOrders), uint64(t.unnamed), uint64(uint32(t.lastUnnamedDay)),
		uint64(t.refunded), uint64(t.held), uint64(t.lastRepaidOrder),
	} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func (r Record) refundTotals() refundTotals {
	part := r.part(partRefundTotals)
	return part.refundTotals()
}

// summary is the decoded form of the shopping days.
type summary struct {
	// days are all shopping days, rows the recent ones. Both are ascending.
	days        []shoppingDay
	rows        []dayRow
	departments []uint32
}

type shoppingDay struct {
	day    int32
	orders uint32
}

type dayRow struct {
	day            int32
	last           stamp
	paid, discount int64
	// lastPaid belongs to the last order; it is negative if it is not known.
	lastPaid int64
	mask     [maxWords]uint32
}

func decodeSummary(p *person) *summary {
	h := &p.header
	s := &summary{days: make([]shoppingDay, 0, len(p.oldDays)+h.u16(hRows)+1), rows: make([]dayRow, 0, h.u16(hRows)+1)}
	for b := p.departments; len(b) > 0; b = b[4:] {
		s.departments = append(s.departments, binary.LittleEndian.Uint32(b))
	}
	for day, orders := range oldDays(p.oldDays) {
		s.days = append(s.days, shoppingDay{day, orders})
	}
	for r := row(p.rows); len(r) > 0; r = r[h.rowSize():] {
		d := dayRow{day: r.at().day(), last: r.at(), paid: r.paid(), discount: r.discount(), lastPaid: -1}
		for w := range h.u8(hWords) {
			d.mask[w] = r.mask(w)
		}
		s.days, s.rows = append(s.days, shoppingDay{d.day, r.orders()}), append(s.rows, d)
	}
	if n := len(s.rows); n > 0 {
		s.rows[n-1].lastPaid = h.i64(hLastPaid)
	}
	return s
}

// encode replaces the person's sections of the summary.
func (s *summary) encode(p *person) {
	h, old := &p.header, len(s.days)-len(s.rows)
	s.dropUnusedDepartments()
	words := 1
	for 32*words < len(s.departments) {
		words *= 2
	}
	p.departments, p.oldDays, p.rows = nil, nil, make([]byte, 0, len(s.rows)*(rowBase+4*words))
	for _, d := range s.departments {
		p.departments = binary.LittleEndian.AppendUint32(p.departments, d)
	}
	gap, previous := 0.0, int32(noDay)
	h.setI32(hLastOldDay, noDay)
	h.setI64(hLastPaid, 0)
	for i, d := range s.days {
		if i < old {
			p.oldDays = appendOldDay(p.oldDays, previous, d.day, d.orders)
			h.setI32(hLastOldDay, d.day)
		} else {
			r, at := &s.rows[i-old], len(p.rows)
			p.rows = p.rows[:at+rowBase]
			row(p.rows[at:]).put(r.last, d.orders, r.paid, r.discount)
			for _, m := range r.mask[:words] {
				p.rows = binary.LittleEndian.AppendUint32(p.rows, m)
			}
			h.setI64(hLastPaid, r.lastPaid)
		}
		if i > 0 {
			gap = ewma(gap, d.day-previous)
		}
		previous = d.day
	}
	h.setF64(hGap, gap)
	h.setU8(hWords, words)
	h.setU16(hRows, len(s.rows))
	h.setU32(hOldDays, uint32(old))
}

// dropUnusedDepartments removes the departments that no row has.
func (s *summary) dropUnusedDepartments() {
	var used [maxWords]uint32
	for i := range s.rows {
		for w := range (len(s.departments) + 31) / 32 {
			used[w] |= s.rows[i].mask[w]
		}
	}
	var moved [MaxDepartments]uint16
	kept := s.departments[:0]
	for i, name := range s.departments {
		if used[i>>5]>>(i&31)&1 != 0 {
			moved[i], kept = uint16(len(kept)), append(kept, name)
		}
	}
	if len(kept) == len(s.departments) {
		return
	}
	s.departments = kept
	for i := range s.rows {
		mask := s.rows[i].mask
		s.rows[i].mask = [maxWords]uint32{}
		for w, m := range mask {
			for ; m != 0; m &= m - 1 {
				to := moved[w<<5|bits.TrailingZeros32(m)]
				s.rows[i].mask[to>>5] |= 1 << (to & 31)
			}
		}
	}
}

// addOrder adds an order that counts to a row.
func (s *summary) addOrder(r *dayRow, it *item) {
	var o Order
	it.order(&o)
	at, paid := it.version().at, it.rest()
	if at > r.last || at == r.last && r.lastPaid >= 0 && paid > r.lastPaid {
		r.last, r.lastPaid = at, paid
	}
	r.paid, r.discount = min(r.paid+paid, maxMoney), min(r.discount+o.Discount, maxMoney)
	for lines := (reader{b: o.lines}); lines.more(); {
		if name := lines.line().Department; name != "" {
			i := s.bitOf(Department(name))
			r.mask[i>>5] |= 1 << (i & 31)
		}
	}
}

// bitOf returns the bit of a department, which it adds if necessary. When the table is full,
// departments share bits.
func (s *summary) bitOf(name uint32) int {
	if i := slices.Index(s.departments, name); i >= 0 {
		return i
	}
	if len(s.departments) >= MaxDepartments {
		return int(name % MaxDepartments)
	}
	s.departments = append(s.departments, name)
	return len(s.departments) - 1
}

// countOrder adds 1 or -1 to the orders of a day. It reports whether the day is new.
func (s *summary) countOrder(day int32, sign int) (added bool) {
	i, found := slices.BinarySearchFunc(s.days, day, func(d shoppingDay, day int32) int { return cmp.Compare(d.day, day) })
	switch {
	case !found && sign > 0:
		s.days = slices.Insert(s.days, i, shoppingDay{day, 1})
		return true
	case !found:
	case sign < 0 && s.days[i].orders <= 1:
		s.days = slices.Delete(s.days, i, i+1)
	default:
		s.days[i].orders += uint32(sign)
	}
	return false
}

func (s *summary) findRow(day int32) (i int, found bool) {
	for i = len(s.rows); i > 0 && s.rows[i-1].day >= day; i-- {
		found = s.rows[i-1].day == day
	}
	return i, found
}

func (s *summary) firstDay() int32 {
	if len(s.days) == 0 {
		return noDay
	}
	return s.days[0].day
}

// summarize brings the summary up to date with the touched items. An added order only adds to the
// sums of its day. The day of a changed or removed order is read again.
func (l *ledger) summarize() {
	p := l.person
	if l.summary == nil {
		l.summary = decodeSummary(p)
	}
	s, first, exact := l.summary, l.summary.firstDay(), true
	stale := map[int32]bool{}
	for _, it := range l.touched {
		was, is := it.summed, it.effect()
		if was == is {
			continue
		}
		it.summed = is
		exact = p.subtractTotals(it.kind, &was, &is) && exact
		p.addTotals(it.kind, &is)
		if it.kind == Purchase && was.counts() {
			s.countOrder(was.at.day(), -1)
			stale[was.at.day()] = true
		}
		if it.kind != Purchase || !is.counts() {
			continue
		}
		day := is.at.day()
		i, hasRow := s.findRow(day)
		if s.countOrder(day, 1) && !hasRow && day >= s.days[len(s.days)-1].day-RecentDays {
			s.rows, hasRow = slices.Insert(s.rows, i, dayRow{day: day}), true
		}
		if hasRow {
			s.addOrder(&s.rows[i], it)
		}
		if day == first {
			p.header.setI64(hFirstDaySpend, addSaturated(p.header.i64(hFirstDaySpend), it.rest()))
		}
	}
	if !exact {
		l.recountTotals()
	}
	if s.firstDay() != first || stale[first] {
		spend := int64(0)
		for _, it := range l.ordersOf(s.firstDay()) {
			spend = addSaturated(spend, it.rest())
		}
		p.header.setI64(hFirstDaySpend, spend)
	}
	l.refreshRows(stale)
	p.shared = slices.ContainsFunc(s.days, func(d shoppingDay) bool { return d.orders > SharedOrders })
}

// refreshRows gives each recent day a row. It reads the orders of the days that have none or a
// stale one.
func (l *ledger) refreshRows(stale map[int32]bool) {
	s := l.summary
	n := len(s.days)
	recent := n
	for recent > 0 && (n-recent < SequenceDays || s.days[recent-1].day >= s.days[n-1].day-RecentDays) {
		recent--
	}
	rows, next := make([]dayRow, n-recent), 0
	for i, d := range s.days[recent:] {
		for next < len(s.rows) && s.rows[next].day < d.day {
			next++
		}
		if next < len(s.rows) && s.rows[next].day == d.day && !stale[d.day] && (i < len(rows)-1 || s.rows[next].lastPaid >= 0) {
			rows[i] = s.rows[next]
			continue
		}
		rows[i] = dayRow{day: d.day, last: stampOf(d.day, (int64(d.day)-1)*dayMillis)}
		for _, it := range l.ordersOf(d.day) {
			s.addOrder(&rows[i], it)
		}
	}
	s.rows = rows
}

// ordersOf returns the orders of a day that count.
func (l *ledger) ordersOf(day int32) []*item {
	return l.find(func(it *item) bool {
		return it.isLive(Purchase) && it.version().at.day() == day && counts(it.version().amount, it.repaid)
	}, dayKey(day))
}

// addTotals adds the effect of an item to the totals.
func (p *person) addTotals(kind Kind, e *effect) {
	h, t := &p.header, &p.refundTotals
	if e.at != 0 {
		h.setI64(hLastItem, max(h.i64(hLastItem), e.at.time()))
	}
	if kind == Purchase && e.live && !e.counts() {
		t.lastRepaidOrder = max(t.lastRepaidOrder, e.at.time())
	}
	if e.unnamed {
		t.lastUnnamedDay = max(t.lastUnnamedDay, e.at.day())
	}
	p.changeSums(kind, e, 1)
}

// subtractTotals removes the previous effect of an item from the totals. It reports false if they
// have to be counted again, because a sum is saturated or a maximum may have decreased.
func (p *person) subtractTotals(kind Kind, was, is *effect) (exact bool) {
	h, t := &p.header, &p.refundTotals
	exact = max(h.i64(hSpend), h.i64(hDiscount), t.refunded, t.held) < math.MaxInt64
	if is.at < was.at && was.at.time() == h.i64(hLastItem) {
		exact = false
	}
	if kind == Purchase && was.live && !was.counts() && was.at.time() == t.lastRepaidOrder {
		exact = false
	}
	p.changeSums(kind, was, -1)
	return exact
}

func (p *person) changeSums(kind Kind, e *effect, sign int64) {
	h, t := &p.header, &p.refundTotals
	switch {
	case !e.live || e.outranked:
	case kind == Refund:
		t.matched += uint32(sign * int64(bit(e.matched, 1)))
		t.unmatched += uint32(sign * int64(bit(!e.matched, 1)))
		t.unnamed += uint32(sign * int64(bit(e.unnamed, 1)))
		t.refunded, t.held = addSaturated(t.refunded, sign*e.repaid), addSaturated(t.held, sign*(e.amount-e.repaid))
	case e.counts():
		h.setU32(hPurchases, h.u32(hPurchases)+uint32(sign))
		h.setI64(hSpend, addSaturated(h.i64(hSpend), sign*(e.amount-e.repaid)))
		h.setI64(hDiscount, addSaturated(h.i64(hDiscount), sign*e.discount))
	default:
		t.repaidOrders += uint32(sign)
	}
	if t.unnamed == 0 {
		t.lastUnnamedDay = 0
	}
}

// recountTotals computes the totals from all items.
func (l *ledger) recountTotals() {
	p := l.person
	p.refundTotals = refundTotals{}
	p.header.setU32(hPurchases, 0)
	for _, f := range [...]i64Field{hSpend, hDiscount, hLastItem} {
		p.header.setI64(f, 0)
	}
	for _, it := range l.all() {
		e := it.effect()
		p.addTotals(it.kind, &e)
	}
}
