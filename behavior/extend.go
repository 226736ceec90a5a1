package behavior

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// Nearly all events are the newest of their customer, and new. extend adds them to the record's
// bytes, which takes a tenth of the time of decoding it.

// extend adds an event in place. ok is false, and nothing has changed, if the event needs a closer
// look. That depends on record and event only, so that every node takes the same way.
func (r Record) extend(ev *Event, at stamp, pages Pages) (_ Record, ok bool) {
	if ev.Revision > 1 {
		return r, false
	}
	if len(r) == 0 {
		if ev.Kind != Purchase {
			return r, false
		}
		r = r.create(ev)
	} else if r.head().u8(hFlags)&(flagRedirect|flagSettle) != 0 {
		return r, false
	}
	switch ev.Kind {
	case Purchase:
		return r.extendOrders(ev, at, pages)
	case PageView, CartAdd, CartRemove:
		return r.extendTouches(ev, at)
	default:
		return r, false
	}
}

// create makes a record without events, whose form suits a purchase.
func (r Record) create(ev *Event) Record {
	r = r.open(0, headerSize)
	clear(r)
	h := r.head()
	h.setU8(hVersion, recordVersion)
	h.setU8(hWords, 1)
	h.setI32(hNewestDay, noDay)
	h.setI32(hNewestOrder, noDay)
	form := 0
	if ev.Order != 0 {
		form |= formNumbers
	}
	if max(ev.Spend, ev.Discount) > shortAmount {
		form |= formLong
	}
	h.setU8(hForm, form)
	return r
}

func touchAt(b []byte) stamp { return stamp(binary.LittleEndian.Uint64(b) & (1<<48 - 1) >> 3) }

// agesTouches reports whether an event of a day may let touches, campaigns or redemptions leave the
// record.
func (r Record) agesTouches(day int32) bool {
	h := r.head()
	if h.u8(hFlags)&flagDated == 0 && (h.u32(hTouches) == 0 || touchAt(r[h.touchesAt():]).day() >= day-TouchDays) {
		return false
	}
	return day > h.i32(hNewestDay)
}

func (r Record) extendTouches(ev *Event, at stamp) (Record, bool) {
	h := r.head()
	n, from, to := int(h.u32(hTouches)), h.touchesAt(), h.ordersAt()
	newest := max(h.i32(hNewestDay), at.day())
	if at.day() < newest-TouchDays || n > 0 && at <= touchAt(r[to-touchSize:]) || newest > h.i32(hNewestDay) && h.u8(hFlags)&flagDated != 0 {
		return r, false
	}
	key := keyOf(ev.Kind, ev.ID)
	for b := r[from:to]; len(b) > 0; b = b[touchSize:] {
		if binary.LittleEndian.Uint64(b[3:])>>24 == key {
			return r, false
		}
	}
	leave := 0
	for leave < n && (n-leave >= maxTouches || touchAt(r[from+leave*touchSize:]).day() < newest-TouchDays) {
		leave++
	}
	if leave > 0 {
		if !r.leaveTouches(r[from:][:leave*touchSize]) {
			return r, false
		}
		r = r[:from+copy(r[from:], r[from+leave*touchSize:])]
		to -= leave * touchSize
	}
	r = r.open(to, touchSize)
	e := entry{at: at, revision: ev.Revision}
	binary.LittleEndian.PutUint64(r[to:], e.pack()|key<<48)
	binary.LittleEndian.PutUint64(r[to+8:], key>>16|uint64(ev.Kind)<<24|uint64(ev.Digest)<<32)
	h = r.head()
	h.setU32(hTouches, uint32(n-leave+1))
	h.setI32(hNewestDay, newest)
	h.setI64(hLastEvent, max(h.i64(hLastEvent), ev.Time))
	return r, true
}

// leaveTouches adds touches to the totals. It reports false, and changes nothing, if there is no
// total yet for one of their kinds.
func (r Record) leaveTouches(touches []byte) bool {
	totals := r.part(partActivity).b
	of := func(touch []byte) []byte {
		for b := totals; len(b) > 0; b = b[activitySize:] {
			if b[0] == touch[11] {
				return b
			}
		}
		return nil
	}
	for b := touches; len(b) > 0; b = b[touchSize:] {
		if of(b) == nil {
			return false
		}
	}
	for b := touches; len(b) > 0; b = b[touchSize:] {
		total := of(b)
		old := partsReader{b: total[1:]}
		a := old.activity()
		a.add(touchAt(b))
		appendActivity(total[:1], a) // in place
	}
	return true
}

// extendOrders adds a purchase.
func (r Record) extendOrders(ev *Event, at stamp, pages Pages) (Record, bool) {
	h := r.head()
	f := h.form()
	paid, discount := clampMoney(ev.Spend), clampMoney(ev.Discount)
	if ev.Order != 0 && !f.numbers || uint64(max(paid, discount)) > f.limit {
		return r, false
	}
	n, day, last := int(h.u32(hOrders)), at.day(), int32(noDay)
	if day < h.i32(hNewestOrder) || r.agesTouches(day) {
		return r, false
	}
	orders := orderView(r[len(r)-n*f.stride:])
	if n > 0 {
		newest := f.last(orders)
		last = newest.at().day()
		if at <= newest.at() || day == last && (newest.busy() || n >= BusyOrders && orders[(n-BusyOrders)*f.stride:].at().day() == day) {
			return r, false
		}
	} else if h.i32(hNewestOrder) != noDay { // all orders were withdrawn
		return r, false
	}
	key, paged := keyOf(Purchase, ev.ID), r.Paged()
	if paged && pages == nil || r.knows(key, orders, f.stride, pages) {
		return r, false
	}
	if _, keys, _ := r.left(); len(keys) > maxKeys*keySize { // so many move to pages
		return r, false
	}
	leave, days := 0, h.u16(hShopDays)
	if day != last {
		var ok bool
		if leave, days, ok = r.oldDays(orders, f.stride, day, days+1); !ok {
			return r, false
		}
	}
	var m marks
	if !m.set(r, ev.Departments) {
		return r, false
	}

	if leave > 0 {
		r = r.leaveOrders(leave)
	}
	if added := m.added(); len(added) > 0 {
		known := r.head().u16(hDepartments)
		at := headerSize + 4*known
		r = r.open(at, 4*len(added))
		for i, name := range added {
			binary.LittleEndian.PutUint32(r[at+4*i:], name)
		}
		r.head().setU16(hDepartments, known+len(added))
	}
	size := len(r)
	r = r.open(size, f.stride)
	e := entry{at: at, revision: ev.Revision}
	f.put(orderView(r[size:]), e.pack(), key, ev.Digest, paid, discount, m.mask[:f.words], ev.numberKey())
	h = r.head()
	if last != noDay && day != last {
		h.setF64(hGap, ewma(h.f64(hGap), day-last))
	}
	h.setU16(hShopDays, days)
	h.setU32(hOrders, uint32(n-leave+1))
	h.setI32(hNewestDay, max(h.i32(hNewestDay), day))
	h.setI32(hNewestOrder, day)
	h.setI64(hLastEvent, max(h.i64(hLastEvent), ev.Time))
	if paged {
		addToPages(pages, ev)
	}
	return r, true
}

// knows reports whether the record or its pages have the key of a purchase.
func (r Record) knows(key uint64, orders orderView, stride int, pages Pages) bool {
	if r.Paged() {
		_, known := findKey(pages.Page(pageOf(key)).pageKeys(), key)
		return known
	}
	for at := 3; at < len(orders); at += stride {
		if binary.LittleEndian.Uint64(orders[at:at+8])>>24 == key {
			return true
		}
	}
	_, keys, _ := r.left()
	_, left := findKey(keys, key)
	return left
}

// marks is the mask of a new order, with the departments that the record does not know yet.
type marks struct {
	mask [maxWords]uint32
	new  [32]uint32
	n    int
}

// added returns the new departments, ascending.
func (m *marks) added() []uint32 { return m.new[:m.n] }

// set finds the departments in the record. It reports false if there is no room for the new ones.
func (m *marks) set(r Record, names []uint32) bool {
	table := r.departments()
	for _, name := range names {
		bit := findDepartment(table, name)
		if bit >= 0 {
			m.mask[bit>>5] |= 1 << (bit & 31)
			continue
		}
		at := m.n // insertion sort: there are few
		for at > 0 && m.new[at-1] >= name {
			at--
		}
		if at < m.n && m.new[at] == name {
			continue
		}
		if m.n == len(m.new) {
			return false
		}
		copy(m.new[at+1:], m.new[at:m.n])
		m.new[at] = name
		m.n++
	}
	known := len(table) / 4
	if known+m.n > 32*r.head().u8(hWords) {
		return false
	}
	for bit := known; bit < known+m.n; bit++ {
		m.mask[bit>>5] |= 1 << (bit & 31)
	}
	return true
}

// findDepartment returns the bit of a department in a record's table, -1 if it is not there.
func findDepartment(table []byte, name uint32) int {
	both := uint64(name)<<32 | uint64(name)
	i := 0
	for ; i+8 <= len(table); i += 8 {
		two := binary.LittleEndian.Uint64(table[i:i+8]) ^ both
		if uint32(two) == 0 {
			return i / 4
		}
		if two>>32 == 0 {
			return i/4 + 1
		}
	}
	if i < len(table) && binary.LittleEndian.Uint32(table[i:]) == name {
		return i / 4
	}
	return -1
}

// oldDays returns how many of the orders leave when a day becomes the newest shopping day, and how
// many of the given days stay. ok is false if one of them is a busy day.
func (r Record) oldDays(orders orderView, stride int, newest int32, days int) (leave, kept int, ok bool) {
	for ; days > SequenceDays && len(orders) > 0; days-- {
		day := orders.at().day()
		if day >= newest-KeptDays {
			break
		}
		for len(orders) > 0 && orders.at().day() == day {
			if orders.busy() {
				return 0, days, false
			}
			leave++
			orders = orders[stride:]
		}
	}
	return leave, days, true
}

// leaveOrders moves the first orders to what has left. The caller sets the number of orders.
func (r Record) leaveOrders(n int) Record {
	r = r.openLeft()
	h := r.head()
	f, paged := h.form(), r.Paged()
	l, keys, days := r.left()
	type newKey struct {
		key    uint64
		digest byte
		at     int // where it belongs in the keys
	}
	var few struct { // memory for a usual day
		keys [4]newKey
		days [8]byte
	}
	newKeys, newDays := few.keys[:0], few.days[:0]
	add := func(key uint64, digest byte) {
		if at, known := findKey(keys, key); !known {
			newKeys = append(newKeys, newKey{key, digest, at})
		}
	}
	first, last := firstDay(days), l.i32(lDay)
	ordersAt := h.ordersAt()
	next := ordersAt
	for range n {
		o := orderView(r[next : next+f.stride])
		next += f.stride
		paid, day := f.paid(o), o.at().day()
		l.setU32(lOrders, l.u32(lOrders)+1)
		l.setU32(lPurchases, l.u32(lPurchases)+1)
		l.setI64(lSpend, addSaturated(l.i64(lSpend), paid))
		l.setI64(lDiscount, addSaturated(l.i64(lDiscount), f.discount(o)))
		if last == noDay {
			first = day
			newDays = binary.AppendUvarint(newDays, uint64(day+stampBias))
		} else if day != last {
			newDays = binary.AppendUvarint(newDays, uint64(day-last))
			l.setF64(lGap, ewma(l.f64(lGap), day-last))
		}
		if last = day; day == first {
			l.setI64(lFirstDaySpend, addSaturated(l.i64(lFirstDaySpend), paid))
		}
		if paged {
			continue // the pages have its keys
		}
		add(o.key(), shortDigest(o.digest()))
		if number := f.number(o); number != rekey(o.key(), Purchase, orderNumber) {
			add(number, 0)
		}
	}
	l.setI32(lDay, last)
	if len(newKeys) > 1 {
		slices.SortFunc(newKeys, func(a, b newKey) int { return cmp.Compare(a.key, b.key) })
		newKeys = slices.CompactFunc(newKeys, func(a, b newKey) bool { return a.key == b.key })
	}

	// The sections grow into the memory of the orders: keys and days take less than they did. The
	// last section moves first.
	keysAt, partsAt, more := h.leftAt()+headerSize, h.partsAt(), keySize*len(newKeys)
	daysAt := keysAt + len(keys)
	end := ordersAt + more + len(newDays)
	copy(r[partsAt+more+len(newDays):], r[partsAt:ordersAt])
	copy(r[daysAt+more:], r[daysAt:partsAt])
	copy(r[partsAt+more:], newDays)
	keysEnd := daysAt
	for i, k := range slices.Backward(newKeys) {
		at := keysAt + k.at
		copy(r[at+keySize*(i+1):], r[at:keysEnd])
		putLeftKey(r[at+keySize*i:], k.key, k.digest)
		keysEnd = at
	}
	l.setU32(lKeys, l.u32(lKeys)+uint32(len(newKeys)))
	h.setU32(hLeftBytes, h.u32(hLeftBytes)+uint32(more+len(newDays)))
	return r[:end+copy(r[end:], r[next:])]
}

// openLeft makes sure that the record has a section for what has left.
func (r Record) openLeft() Record {
	if r.head().u32(hLeftBytes) > 0 {
		return r
	}
	at := r.head().leftAt()
	r = r.open(at, headerSize)
	copy(r[at:], nothingLeft[:])
	r.head().setU32(hLeftBytes, headerSize)
	return r
}

// open inserts n bytes with arbitrary content.
func (r Record) open(at, n int) Record {
	size := len(r) + n
	if size > cap(r) {
		grown := make(Record, size, grownCapacity(size))
		copy(grown, r[:at])
		copy(grown[at+n:], r[at:])
		return grown
	}
	tail := r[at:]
	r = r[:size]
	copy(r[at+n:], tail)
	return r
}
