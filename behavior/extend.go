package behavior

import (
	"bytes"
	"cmp"
	"encoding/binary"
)

// Nearly all events are new, and belong to the newest day of their customer. extend adds them to
// the record's bytes, which takes a tenth of the time of decoding it.

// extend adds an event in place. ok is false, and nothing has changed, if the event needs a closer
// look. That depends on the customer and the event only, so that every node takes the same path.
func (e *Env) extend(r Record, ev *Event, at stamp) (_ Record, ok bool) {
	switch {
	case r.hasFlag(flagRedirect):
		return r, false
	case ev.Kind == Purchase:
		return e.extendOrders(r, ev, at)
	case ev.Kind == PageView && ev.Revision <= 1 && len(r) > 0 && !r.hasFlag(flagChanges):
		return r.extendTouches(ev, at)
	default:
		return r, false
	}
}

// touchKind is the offset of the kind in an encoded touch.
const touchKind = 11

func touchAt(b []byte) stamp { return stamp(binary.LittleEndian.Uint64(b) & (1<<48 - 1) >> 3) }

// agesTouches reports whether an event of a day lets touches leave the record.
func (r Record) agesTouches(day int32) bool {
	h := r.head()
	return h.u32(hTouches) > 0 && touchAt(r[h.touchesAt():]).day() < day-TouchDays
}

func (r Record) extendTouches(ev *Event, at stamp) (Record, bool) {
	h := r.head()
	n, from, to := int(h.u32(hTouches)), h.touchesAt(), h.oldDaysAt()
	newest := max(h.i32(hNewestDay), at.day())
	if at.day() < newest-TouchDays || n > 0 && at <= touchAt(r[to-touchSize:]) {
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
	r = r.splice(to, 0, touchSize)
	t := touch{entry{at, key, ev.Digest, ev.Revision}, ev.Kind}
	t.put(r[to:])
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
			if b[0] == touch[touchKind] {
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
		old := reader{b: total[1:]}
		a := old.activity()
		a.add(touchAt(b))
		appendActivity(total[:1], a) // in place
	}
	return true
}

// extendOrders adds a new order of the last shopping day or of a later one, which no refund
// concerns.
func (e *Env) extendOrders(r Record, ev *Event, at stamp) (Record, bool) {
	day, last := at.day(), int32(noDay)
	var m marks
	if len(r) == 0 {
		if !m.set(emptyHeader[:], ev.Lines) {
			return r, false
		}
		r = r.replace(0, 0, emptyHeader[:])
	} else {
		if v := r.View(); len(v.rows) > 0 {
			newest := v.last(v.rows)
			if last = newest.at().day(); day < last || day == last && newest.orders() >= SharedOrders && !r.Shared() {
				return r, false
			}
		}
		if r.agesTouches(day) || !e.isUnrelated(r, ev, day) || !m.set(r, ev.Lines) {
			return r, false
		}
	}
	if added := m.added(); len(added) > 0 {
		at := r.head().partsAt()
		r = r.splice(at, 0, 4*len(added))
		for i, name := range added {
			binary.LittleEndian.PutUint32(r[at+4*i:], name)
		}
		r.head().setU16(hDepartments, r.head().u16(hDepartments)+len(added))
	}
	if day != last {
		r = r.addRow(last, day)
	}
	versions := [1]version{versionOf(ev, at, e.content)}
	r.addToLastRow(&versions[0], &m)
	e.content, e.item = versions[0].content, appendItem(e.item[:0], &item{id: ev.ID, kind: Purchase, versions: versions[:]})
	if r = r.replace(len(r), 0, e.item); !e.fillsPage(len(r.items())) {
		return r, true
	}
	p := decoded(r)
	defer p.release()
	l, changed := &ledger{person: p, env: e}, PageMap{}
	l.addPage(p.items, changed)
	l.setPages(changed)
	p.items = nil
	return p.store(r), true
}

// isUnrelated reports whether an order is certainly new, and no refund can reduce it.
func (e *Env) isUnrelated(r Record, ev *Event, day int32) bool {
	id, number := ev.ID, cmp.Or(ev.Order, ev.ID)
	if hasHash(r.items(), id) || number != id && hasHash(r.items(), number) {
		return false
	}
	if r.head().u32(hPartBytes) == 0 {
		return true
	}
	if t := r.refundTotals(); t.unnamed > 0 && day <= t.lastUnnamedDay && !r.Shared() {
		return false
	}
	c := r.pageCounts()
	listed := func(hash uint64) bool { return hasKeyOf(e.readPage(bucketPage(c.bucketOf(indexKey(hash)))), hash) }
	return c.pages == 0 || !listed(id) && (number == id || !listed(number))
}

// hasHash reports whether encoded items may have an ID or an order number. Searching their bytes is
// several times faster than decoding them.
func hasHash(items []byte, hash uint64) bool {
	var b [8]byte
	return bytes.Contains(items, binary.LittleEndian.AppendUint64(b[:0], hash))
}

// addRow adds an empty row for a day after the last shopping day. Rows that are no longer recent
// become old days.
func (r Record) addRow(last, day int32) Record {
	h := r.head()
	at, size, rows, leaving := h.rowsAt(), h.rowSize(), h.u16(hRows)+1, 0
	var memory [64]byte
	days := memory[:0]
	for ; rows > SequenceDays; rows-- {
		oldest := row(r[at+leaving*size:])
		if oldest.at().day() >= day-RecentDays {
			break
		}
		days = appendOldDay(days, h.i32(hLastOldDay), oldest.at().day(), oldest.orders())
		h.setI32(hLastOldDay, oldest.at().day())
		leaving++
	}
	if last != noDay {
		h.setF64(hGap, ewma(h.f64(hGap), day-last))
	}
	h.setU16(hRows, rows)
	if leaving > 0 {
		h.setU32(hOldDays, h.u32(hOldDays)+uint32(leaving))
		h.setU32(hOldDayBytes, h.u32(hOldDayBytes)+uint32(len(days)))
		r = r.replace(at, leaving*size, days)
	}
	at = r.head().itemsAt() - size
	r = r.splice(at, 0, size)
	clear(r[at : at+size])
	return r
}

// addToLastRow adds an order to the last row and to the totals.
func (r Record) addToLastRow(v *version, m *marks) {
	h := r.head()
	last := row(r[h.itemsAt()-h.rowSize():])
	if v.at > last.at() || v.at == last.at() && v.amount > h.i64(hLastPaid) {
		h.setI64(hLastPaid, v.amount)
	}
	last.put(max(v.at, last.at()), last.orders()+1, last.paid()+v.amount, last.discount()+v.discount)
	for w := range h.u8(hWords) {
		binary.LittleEndian.PutUint32(last[rowBase+4*w:], last.mask(w)|m.mask[w])
	}
	if h.u16(hRows) == 1 {
		h.setI64(hFirstDaySpend, addSaturated(h.i64(hFirstDaySpend), v.amount))
	}
	h.setU32(hPurchases, h.u32(hPurchases)+1)
	h.setI64(hSpend, addSaturated(h.i64(hSpend), v.amount))
	h.setI64(hDiscount, addSaturated(h.i64(hDiscount), v.discount))
	h.setI64(hLastItem, max(h.i64(hLastItem), v.at.time()))
	h.setI64(hLastEvent, max(h.i64(hLastEvent), v.at.time()))
	h.setI32(hNewestDay, max(h.i32(hNewestDay), v.at.day()))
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
func (m *marks) set(r Record, lines []Line) bool {
	table := r.departments()
	for i := range lines {
		if lines[i].Department == "" {
			continue
		}
		name := Department(lines[i].Department)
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
