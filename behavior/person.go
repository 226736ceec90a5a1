package behavior

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"
	"sync"
	"unsafe"
)

// person is the decoded form of a record. [Apply] changes it where the record's bytes cannot simply
// be extended. It holds only facts: what follows from them, such as gaps and the order that a
// refund belongs to, is computed when it is needed. So the order in which events arrive leaves no
// trace.
type person struct {
	known bool
	// paged: keys is empty, and pages has the keys. page: the record is a page itself.
	paged, page bool
	pages       Pages // nil if the caller has none
	tooLate     uint32
	left        totals
	// newest and newestOrder are the days of the newest event and order that ever arrived. What is
	// kept depends on them, also after their event was corrected or withdrawn: so it does not
	// depend on the order of arrival.
	newest, newestOrder int32

	// keys and days are the sections of the record, in the person's own memory.
	keys, days []byte

	// departments gives the bits of the masks their meaning. New ones are added at the end; encode
	// brings them into the order in which the orders name them.
	departments []uint32
	words       int
	numbers     bool // the record has the numbers of orders
	long        bool // its amounts take 6 bytes
	orders      []order
	masks       []uint32

	touches []touch

	// The parts.
	refunds     []refund
	voids       []entry // each has the key of the event that it withdraws
	campaigns   []campaign
	redemptions []entry
	changes     []change
	activity    [Kinds]activity
	attributes  []attribute
	consents    []consent
	aliases     []alias
	name        name // of the last identify event
	redirect    name

	// repaid is what each order has got back, match the order that each refund has found, -1 for
	// none: see settle.
	repaid []int64
	match  []int32
	// served are the numbers of the orders of which servers have reported refunds.
	served []uint64
	// named are the orders whose numbers refunds name, sorted by number, then the newest first.
	named []int32

	// dirty counts the changes since the person was decoded.
	dirty int

	buffer []byte
}

// totals has the sums of the orders and refunds that have left a record.
type totals struct {
	orders, purchases, refunds uint32
	spend, refunded, discount  int64
	firstDaySpend              int64
	baseDay                    int32
	baseGap                    float64
}

// entry is what the record knows of every kept event.
type entry struct {
	at       stamp
	key      uint64
	digest   uint32
	revision uint32
}

func (e *entry) ref() *entry { return e }

type order struct {
	entry
	// busy: the entry stands for number orders of a day. Its digest is then 0.
	busy           bool
	number         uint64
	paid, discount int64
	mask           int32 // index of the order's words in person.masks
}

// touch is a view, a change of a cart, or an update of the customer's profile, consents or IDs.
type touch struct {
	entry
	kind Kind
}

type refund struct {
	entry
	number uint64 // of the order that it names; 0 for none
	amount int64
	// outranked: a web page has reported it, and a server others of the order. settle works it out.
	outranked bool
}

// repays returns the amount that counts.
func (r *refund) repays() int64 {
	if r.outranked {
		return 0
	}
	return r.amount
}

type campaign struct {
	entry
	until int64
	kind  uint32
}

// change is kept for an event with a revision above 1 or with earlier contents of the same
// revision.
type change struct {
	key      uint64
	revision uint32
	earlier  []uint32
}

// activity has the events of a kind that have left the record.
type activity struct {
	count  uint32
	latest int64
}

// attribute is the last value of an attribute. One without a value was removed; it is kept, so that
// an older value does not come back.
type attribute struct {
	key, value string
	at         int64
	source     uint64 // key of the profile event
	// public: the event had revision 0.
	public bool
}

// publicBit marks a public attribute in the 48 bits of its time.
const publicBit = 1 << 47

type consent struct {
	purpose   string
	granted   bool
	until, at int64
	source    uint64 // key of the consent event
}

// alias is another ID of the same person, with the day of its last event.
type alias struct {
	id  string
	day int32
}

type name struct {
	id string
	at int64
}

var people = sync.Pool{New: func() any { return new(person) }}

// decoded returns the decoded form of a valid record. The caller must call release. Its strings
// point into the record.
func decoded(r Record) *person {
	p, _ := people.Get().(*person)
	if !p.load(r) {
		panic("behavior: a record became invalid") // Load checks records from outside
	}
	return p
}

func (p *person) release() {
	clear(p.attributes)
	clear(p.consents)
	clear(p.aliases)
	p.name, p.redirect = name{}, name{}
	people.Put(p)
}

// partsReader reads the bytes of parts. After a read beyond the end, all reads return 0 and bad is
// true.
type partsReader struct {
	b   []byte
	bad bool
}

func (r *partsReader) take(n int) []byte {
	if n > len(r.b) {
		r.b, r.bad = nil, true
		return make([]byte, n)
	}
	v := r.b[:n]
	r.b = r.b[n:]
	return v
}

// number reads an integer of n bytes, at most 8.
func (r *partsReader) number(n int) uint64 {
	if len(r.b) >= 8 {
		v := binary.LittleEndian.Uint64(r.b) & (1<<(8*n) - 1)
		r.b = r.b[n:]
		return v
	}
	var b [8]byte
	copy(b[:], r.take(n))
	return binary.LittleEndian.Uint64(b[:])
}

// text reads a string whose length takes n bytes. It points into the record.
func (r *partsReader) text(n int) string {
	size := int(r.number(n))
	if size > len(r.b) {
		r.b, r.bad = nil, true
		return ""
	}
	b := r.take(size)
	return unsafe.String(unsafe.SliceData(b), len(b))
}

// entry reads stamp, revision and key, and the digest if there is one.
func (r *partsReader) entry(digest bool) (e entry) {
	e.unpack(r.number(6))
	e.key = r.number(5)
	if digest {
		e.digest = uint32(r.number(4))
	}
	return e
}

func (r *partsReader) activity() activity {
	return activity{count: uint32(r.number(4)), latest: int64(r.number(6))}
}

func (r *partsReader) attribute() attribute {
	at := r.number(6)
	return attribute{at: int64(at &^ publicBit), public: at&publicBit != 0, source: r.number(5), key: r.text(1), value: r.text(2)}
}

func (r *partsReader) consent() consent {
	return consent{at: int64(r.number(6)), source: r.number(5), until: int64(r.number(6)), granted: r.number(1) != 0, purpose: r.text(1)}
}

func (r *partsReader) alias() alias { return alias{day: int32(r.number(4)), id: r.text(1)} }

func (r *partsReader) name() name { return name{at: int64(r.number(6)), id: r.text(1)} }

func appendNumber(b []byte, n int, v uint64) []byte {
	var all [8]byte
	binary.LittleEndian.PutUint64(all[:], v)
	return append(b, all[:n]...)
}

func appendActivity(b []byte, a activity) []byte {
	return appendNumber(appendNumber(b, 4, uint64(a.count)), 6, uint64(a.latest))
}

func appendText(b []byte, n int, s string) []byte {
	return append(appendNumber(b, n, uint64(len(s))), s...)
}

func appendEntry(b []byte, e *entry, digest bool) []byte {
	b = appendNumber(appendNumber(b, 6, e.pack()), 5, e.key)
	if digest {
		b = appendNumber(b, 4, uint64(e.digest))
	}
	return b
}

// pack returns stamp and revision in 48 bits. Revisions above 1 are in the changes.
func (e *entry) pack() uint64 { return uint64(e.at)<<3 | uint64(min(e.revision, 2))<<1 }

func (e *entry) unpack(v uint64) { e.at, e.revision = stamp(v>>3), uint32(v>>1&3) }

// The numbers of the parts, in their order in a record. Each part is its number, its length in four
// bytes, and its content.
const (
	partTotals = iota + 1
	partRefunds
	partVoids
	partCampaigns
	partRedemptions
	partChanges
	partActivity
	partAttributes
	partConsents
	partAliases
	partName
	partRedirect
	partsEnd
)

// The bytes of an element of some parts.
const (
	campaignSize   = 25
	redemptionSize = 15
	activitySize   = 11
)

// load decodes a record. It reports whether the sections fit into it; the rest of its invariants is
// that encode gives the same bytes.
func (p *person) load(r Record) bool {
	*p = person{
		left: totals{baseDay: noDay}, newest: noDay, newestOrder: noDay, words: 1,
		keys: p.keys[:0], days: p.days[:0], departments: p.departments[:0], orders: p.orders[:0], masks: p.masks[:0], touches: p.touches[:0],
		refunds: p.refunds[:0], voids: p.voids[:0], campaigns: p.campaigns[:0], redemptions: p.redemptions[:0], changes: p.changes[:0],
		attributes: p.attributes[:0], consents: p.consents[:0], aliases: p.aliases[:0],
		repaid: p.repaid[:0], match: p.match[:0], named: p.named[:0], served: p.served[:0], buffer: p.buffer[:0],
	}
	if len(r) == 0 {
		return true
	}
	h := r.head()
	p.words = h.u8(hWords)
	if !r.fits() {
		return false
	}
	flags := h.u8(hFlags)
	p.known = flags&flagKnown != 0
	p.paged, p.page = flags&flagPaged != 0, flags&flagPage != 0
	l, keys, days := r.left()
	p.left = totals{
		orders: l.u32(lOrders), purchases: l.u32(lPurchases),
		spend: l.i64(lSpend), discount: l.i64(lDiscount),
		firstDaySpend: l.i64(lFirstDaySpend), baseDay: l.i32(lDay), baseGap: l.f64(lGap),
	}
	p.newest, p.newestOrder = h.i32(hNewestDay), h.i32(hNewestOrder)
	for b := r.departments(); len(b) > 0; b = b[4:] {
		p.departments = append(p.departments, binary.LittleEndian.Uint32(b))
	}
	p.keys = append(p.keys, keys...)
	p.days = append(p.days, days...)
	for b := r[h.touchesAt():h.ordersAt()]; len(b) > 0; b = b[touchSize:] {
		first, second := binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])
		t := touch{entry{key: first>>48 | second&(1<<24-1)<<16, digest: uint32(second >> 32)}, Kind(second >> 24)}
		t.unpack(first & (1<<48 - 1))
		p.touches = append(p.touches, t)
	}
	f := h.form()
	p.numbers, p.long = f.numbers, f.limit > shortAmount
	for all := orderView(r[h.ordersAt():]); len(all) > 0; all = all[f.stride:] {
		b := all[:f.stride]
		o := order{
			entry: entry{key: b.key(), digest: b.digest()}, busy: b.busy(),
			number: f.number(b), paid: f.paid(b), discount: f.discount(b), mask: int32(len(p.masks)),
		}
		if o.busy {
			o.key, o.number = 0, o.key
		}
		o.unpack(b.bits())
		p.orders = append(p.orders, o)
		for w := range p.words {
			p.masks = append(p.masks, f.mask(b, w))
		}
	}
	if h.u32(hPartBytes) > 0 && !p.loadParts(r[h.partsAt():h.touchesAt()]) {
		return false
	}
	p.settle()
	return true
}

// fits reports whether the headers describe the record's length.
func (r Record) fits() bool {
	h := r.head()
	w, n, left := h.u8(hWords), uint64(len(r)), uint64(h.u32(hLeftBytes))
	if w < 1 || w > maxWords || bits.OnesCount(uint(w)) > 1 || h.u8(hForm) > formNumbers|formLong {
		return false
	}
	f := h.form()
	sum := uint64(h.leftAt()) + left + uint64(h.u32(hPartBytes)) + touchSize*uint64(h.u32(hTouches)) + uint64(f.stride)*uint64(h.u32(hOrders))
	if sum != n || left > 0 && left < headerSize {
		return false
	}
	return left == 0 || headerSize+keySize*uint64((*header)(r[h.leftAt():]).u32(lKeys)) <= left
}

func (p *person) loadParts(b []byte) bool {
	all := partsReader{b: b}
	for len(all.b) > 0 {
		id := all.number(1)
		r := partsReader{b: all.take(min(int(all.number(4)), len(all.b)))}
		for len(r.b) > 0 {
			switch id {
			case partTotals:
				p.tooLate, p.left.refunds, p.left.refunded = uint32(r.number(4)), uint32(r.number(4)), int64(r.number(8))
			case partRefunds:
				p.refunds = append(p.refunds, refund{entry: r.entry(true), number: r.number(5), amount: int64(r.number(6))})
			case partVoids:
				e := r.entry(false)
				e.revision = uint32(r.number(4))
				p.voids = append(p.voids, e)
			case partCampaigns:
				p.campaigns = append(p.campaigns, campaign{entry: r.entry(true), until: int64(r.number(6)), kind: uint32(r.number(4))})
			case partRedemptions:
				p.redemptions = append(p.redemptions, r.entry(true))
			case partChanges:
				c := change{key: r.number(5), revision: uint32(r.number(4))}
				for range r.number(1) {
					c.earlier = append(c.earlier, uint32(r.number(4)))
				}
				p.changes = append(p.changes, c)
			case partActivity:
				kind, a := r.number(1), r.activity()
				if kind >= uint64(Kinds) {
					return false
				}
				p.activity[kind] = a
			case partAttributes:
				p.attributes = append(p.attributes, r.attribute())
			case partConsents:
				p.consents = append(p.consents, r.consent())
			case partAliases:
				p.aliases = append(p.aliases, r.alias())
			case partName:
				p.name = r.name()
			case partRedirect:
				p.redirect = r.name()
			default:
				return false
			}
		}
		all.bad = all.bad || r.bad
	}
	for i := range p.changes {
		if c := &p.changes[i]; c.revision > 1 {
			if e := p.find(c.key); e != nil {
				e.revision = c.revision
			}
		}
	}
	return !all.bad
}

// find returns the kept event with a key, nil if there is none.
func (p *person) find(key uint64) *entry {
	if i := position(p.orders, key); i >= 0 {
		return &p.orders[i].entry
	}
	if i := position(p.touches, key); i >= 0 {
		return &p.touches[i].entry
	}
	if i := position(p.refunds, key); i >= 0 {
		return &p.refunds[i].entry
	}
	if i := position(p.campaigns, key); i >= 0 {
		return &p.campaigns[i].entry
	}
	if i := position(p.redemptions, key); i >= 0 {
		return &p.redemptions[i]
	}
	return nil
}

// hasEntry is a pointer to a type that embeds an entry.
type hasEntry[E any] interface {
	*E
	ref() *entry
}

// position returns the index of the event with a key, -1 if there is none.
func position[E any, P hasEntry[E]](list []E, key uint64) int {
	for i := range list {
		if P(&list[i]).ref().key == key {
			return i
		}
	}
	return -1
}

// insert adds an event to a list that is sorted by time, then by key.
func insert[E any, P hasEntry[E]](list []E, e E) []E {
	at, key := P(&e).ref().at, P(&e).ref().key
	i := len(list)
	for i > 0 {
		if o := P(&list[i-1]).ref(); o.at < at || o.at == at && o.key < key {
			break
		}
		i--
	}
	return slices.Insert(list, i, e)
}

// encode returns the canonical bytes, in the person's own memory. settle must have been called
// since the last change.
func (p *person) encode() Record {
	p.tidyDepartments()
	p.long = slices.ContainsFunc(p.orders, func(o order) bool { return max(o.paid, o.discount) > shortAmount })
	p.numbers = slices.ContainsFunc(p.orders, func(o order) bool { return !o.busy && o.number != rekey(o.key, Purchase, orderNumber) })
	return p.bytes()
}

// bytes is encode for a person who has not changed, or whose departments, numbers and amounts are
// as encode chooses them.
func (p *person) bytes() Record {
	bits := 0
	if p.numbers {
		bits |= formNumbers
	}
	if p.long {
		bits |= formLong
	}
	f := formOf(bits, p.words)
	size := 2*headerSize + 4*len(p.departments) + len(p.keys) + len(p.days) + touchSize*len(p.touches) + f.stride*len(p.orders)
	b := slices.Grow(p.buffer[:0], size+256)[:headerSize]
	clear(b)
	for _, d := range p.departments {
		b = binary.LittleEndian.AppendUint32(b, d)
	}
	b = p.appendLeft(b)
	before := len(b)
	left := before - headerSize - 4*len(p.departments)
	b = p.appendParts(b)
	parts := len(b) - before
	for i := range p.touches {
		t := &p.touches[i]
		b = binary.LittleEndian.AppendUint64(b, t.pack()|t.key<<48)
		b = binary.LittleEndian.AppendUint64(b, t.key>>16|uint64(t.kind)<<24|uint64(t.digest)<<32)
	}
	for i := range p.orders {
		o := &p.orders[i]
		head, key := o.pack(), o.key
		if o.busy {
			head |= 1
			key = o.number
		}
		b = slices.Grow(b, f.stride)[:len(b)+f.stride]
		f.put(orderView(b[len(b)-f.stride:]), head, key, o.digest, o.paid, o.discount, p.masks[o.mask:][:p.words], o.number)
	}
	p.buffer = b
	r := Record(b)
	h := r.head()
	h.setU8(hVersion, recordVersion)
	h.setU8(hFlags, p.flags())
	h.setU8(hWords, p.words)
	h.setU16(hDepartments, len(p.departments))
	h.setU32(hOrders, uint32(len(p.orders)))
	h.setU32(hLeftBytes, uint32(left))
	h.setU32(hPartBytes, uint32(parts))
	h.setU32(hTouches, uint32(len(p.touches)))
	h.setU8(hForm, bits)
	h.setI64(hLastEvent, p.lastEvent())
	gap, days := p.gaps()
	h.setF64(hGap, gap)
	h.setU16(hShopDays, days)
	h.setI32(hNewestDay, p.newest)
	h.setI32(hNewestOrder, p.newestOrder)
	return r
}

// appendLeft appends what has left the record.
func (p *person) appendLeft(b []byte) []byte {
	t := &p.left
	l := nothingLeft
	l.setU32(lKeys, uint32(len(p.keys)/keySize))
	l.setI32(lDay, t.baseDay)
	l.setF64(lGap, t.baseGap)
	l.setU32(lOrders, t.orders)
	l.setU32(lPurchases, t.purchases)
	l.setI64(lSpend, t.spend)
	l.setI64(lDiscount, t.discount)
	l.setI64(lFirstDaySpend, t.firstDaySpend)
	if l == nothingLeft {
		return b
	}
	return append(append(append(b, l[:]...), p.keys...), p.days...)
}

func (p *person) flags() (f int) {
	set := func(flag int, is bool) {
		if is {
			f |= flag
		}
	}
	set(flagRedirect, p.redirect.id != "")
	set(flagSettle, len(p.refunds)+len(p.voids)+len(p.changes) > 0)
	set(flagDated, len(p.campaigns)+len(p.redemptions) > 0)
	set(flagKnown, p.known)
	set(flagPaged, p.paged)
	set(flagPage, p.page)
	set(flagBusy, slices.ContainsFunc(p.orders, func(o order) bool { return o.busy }))
	return f
}

// lastEvent returns the time of the newest event of any kind.
func (p *person) lastEvent() (ms int64) {
	for k := range p.activity {
		ms = max(ms, p.activity[k].latest)
	}
	newest := func(at stamp) { ms = max(ms, at.time()) }
	if n := len(p.orders); n > 0 {
		newest(p.orders[n-1].at)
	}
	if n := len(p.touches); n > 0 {
		newest(p.touches[n-1].at)
	}
	if n := len(p.refunds); n > 0 {
		newest(p.refunds[n-1].at)
	}
	if n := len(p.campaigns); n > 0 {
		newest(p.campaigns[n-1].at)
	}
	if n := len(p.redemptions); n > 0 {
		newest(p.redemptions[n-1].at)
	}
	for i := range p.voids {
		newest(p.voids[i].at)
	}
	return max(ms, p.redirect.at)
}

func (p *person) appendParts(b []byte) []byte {
	part := func(id byte, empty bool, content func()) {
		if empty {
			return
		}
		b = append(b, id, 0, 0, 0, 0)
		from := len(b)
		content()
		if len(b) == from {
			b = b[:from-5]
			return
		}
		binary.LittleEndian.PutUint32(b[from-4:], uint32(len(b)-from))
	}
	part(partTotals, p.tooLate == 0 && p.left.refunds == 0 && p.left.refunded == 0, func() {
		b = appendNumber(appendNumber(appendNumber(b, 4, uint64(p.tooLate)), 4, uint64(p.left.refunds)), 8, uint64(p.left.refunded))
	})
	part(partRefunds, len(p.refunds) == 0, func() {
		for i := range p.refunds {
			r := &p.refunds[i]
			b = appendNumber(appendNumber(appendEntry(b, &r.entry, true), 5, r.number), 6, uint64(r.amount))
		}
	})
	part(partVoids, len(p.voids) == 0, func() {
		for i := range p.voids {
			v := p.voids[i]
			revision := v.revision
			v.revision = 0
			b = appendNumber(appendEntry(b, &v, false), 4, uint64(revision))
		}
	})
	part(partCampaigns, len(p.campaigns) == 0, func() {
		for i := range p.campaigns {
			c := &p.campaigns[i]
			b = appendNumber(appendNumber(appendEntry(b, &c.entry, true), 6, uint64(c.until)), 4, uint64(c.kind))
		}
	})
	part(partRedemptions, len(p.redemptions) == 0, func() {
		for i := range p.redemptions {
			b = appendEntry(b, &p.redemptions[i], true)
		}
	})
	part(partChanges, len(p.changes) == 0, func() {
		for i := range p.changes {
			c := &p.changes[i]
			b = appendNumber(appendNumber(appendNumber(b, 5, c.key), 4, uint64(c.revision)), 1, uint64(len(c.earlier)))
			for _, d := range c.earlier {
				b = binary.LittleEndian.AppendUint32(b, d)
			}
		}
	})
	part(partActivity, p.activity == [Kinds]activity{}, func() {
		for kind, a := range p.activity {
			if a != (activity{}) {
				b = appendActivity(append(b, byte(kind)), a)
			}
		}
	})
	part(partAttributes, len(p.attributes) == 0, func() {
		for _, a := range p.attributes {
			at := uint64(a.at)
			if a.public {
				at |= publicBit
			}
			b = appendText(appendText(appendNumber(appendNumber(b, 6, at), 5, a.source), 1, a.key), 2, a.value)
		}
	})
	part(partConsents, len(p.consents) == 0, func() {
		for _, c := range p.consents {
			granted := uint64(0)
			if c.granted {
				granted = 1
			}
			b = appendText(appendNumber(appendNumber(appendNumber(appendNumber(b, 6, uint64(c.at)), 5, c.source), 6, uint64(c.until)), 1, granted), 1, c.purpose)
		}
	})
	part(partAliases, len(p.aliases) == 0, func() {
		for _, a := range p.aliases {
			b = appendText(appendNumber(b, 4, uint64(uint32(a.day))), 1, a.id)
		}
	})
	part(partName, p.name.id == "", func() { b = appendText(appendNumber(b, 6, uint64(p.name.at)), 1, p.name.id) })
	part(partRedirect, p.redirect.id == "", func() { b = appendText(appendNumber(b, 6, uint64(p.redirect.at)), 1, p.redirect.id) })
	return b
}

// tidyDepartments removes the departments that no order has, brings the others into the order in
// which the orders name them, ascending within each order, and chooses the smallest masks.
func (p *person) tidyDepartments() {
	var (
		seen [maxWords]uint32
		all  [MaxDepartments]uint16
	)
	kept, tidy := all[:0], true
	for i := range p.orders {
		from := len(kept)
		for w, m := range p.masks[p.orders[i].mask:][:p.words] {
			m &^= seen[w]
			seen[w] |= m
			for ; m != 0; m &= m - 1 {
				kept = append(kept, uint16(w<<5|bits.TrailingZeros32(m)))
			}
		}
		slices.SortFunc(kept[from:], func(a, b uint16) int { return cmp.Compare(p.departments[a], p.departments[b]) })
		for i, bit := range kept[from:] {
			tidy = tidy && int(bit) == from+i
		}
	}
	words := 1
	for 32*words < len(kept) {
		words *= 2
	}
	if tidy && len(kept) == len(p.departments) && words == p.words {
		return
	}
	var to [MaxDepartments]uint16
	departments := make([]uint32, len(kept))
	for i, bit := range kept {
		to[bit] = uint16(i)
		departments[i] = p.departments[bit]
	}
	p.departments = append(p.departments[:0], departments...)
	masks := make([]uint32, words*len(p.orders))
	for i := range p.orders {
		o := &p.orders[i]
		from := i * words
		for w, m := range p.masks[o.mask:][:p.words] {
			for ; m != 0; m &= m - 1 {
				bit := to[w<<5|bits.TrailingZeros32(m)]
				masks[from+int(bit>>5)] |= 1 << (bit & 31)
			}
		}
		o.mask = int32(from)
	}
	p.masks, p.words = masks, words
}

// bitOf returns the bit of a department, which it adds to the table if needed. When the table is
// full, departments share bits.
func (p *person) bitOf(name uint32) int {
	if i := slices.Index(p.departments, name); i >= 0 {
		return i
	}
	if len(p.departments) == MaxDepartments {
		return int(name % MaxDepartments)
	}
	p.departments = append(p.departments, name)
	if len(p.departments) > 32*p.words {
		masks := make([]uint32, 0, 2*len(p.masks))
		for i := range p.orders {
			o := &p.orders[i]
			from := len(masks)
			masks = append(append(masks, p.masks[o.mask:int(o.mask)+p.words]...), make([]uint32, p.words)...)
			o.mask = int32(from)
		}
		p.masks, p.words = masks, 2*p.words
	}
	return len(p.departments) - 1
}

// addMask returns the index of a new mask with some departments.
func (p *person) addMask(departments []uint32) int32 {
	for _, d := range departments {
		p.bitOf(d) // may widen all masks
	}
	at := len(p.masks)
	p.masks = append(p.masks, make([]uint32, p.words)...)
	for _, d := range departments {
		bit := p.bitOf(d)
		p.masks[at+bit>>5] |= 1 << (bit & 31)
	}
	return int32(at)
}
