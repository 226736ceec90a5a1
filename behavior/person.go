package behavior

import (
	"encoding/binary"
	"iter"
	"math"
	"math/bits"
	"slices"
	"sync"
)

// person is the decoded form of a record. [Env.Apply] changes it where the record's bytes cannot
// simply be extended. The order history stays encoded until a [ledger] needs it.
type person struct {
	// header has the totals of the orders. encode sets the fields that describe other sections.
	header        header
	known, shared bool
	// newest is the day of the newest event that ever arrived. It decides how long events are kept,
	// also after that event was corrected or withdrawn, so the order of arrival does not matter.
	newest int32

	// The sections of the order history. They point into the record until a ledger replaces them.
	departments, oldDays, rows, items []byte

	touches []touch

	// The parts.
	refundTotals refundTotals
	pageCounts   pageCounts
	notes        [noteParts][]note
	voids        []entry // each has the key of the event that it withdraws
	changes      []change
	activity     [Kinds]activity
	attributes   []setting
	consents     []setting
	aliases      []alias
	name         name // of the last identify event
	redirect     name
	assignments  []Assignment

	// dirty counts the changes since the person was decoded.
	dirty int

	buffer []byte
}

// entry identifies a version of an event other than an order or a refund.
type entry struct {
	at       stamp
	key      uint64
	digest   uint32
	revision uint32
}

func (e *entry) ref() *entry { return e }

// touch is a view, or an update of the customer's profile, consents or IDs.
type touch struct {
	entry
	kind Kind
}

// note is a campaign, a redeemed coupon, a cart change or a custom event.
type note struct {
	entry
	kind Kind
	// name is the ID of the campaign or product, or the name of the custom event. number is the end
	// of the campaign, the quantity in thousandths, or the bits of the custom event's value.
	name   string
	number uint64
}

// change is kept for an event with a revision above 1 or with earlier contents of the same
// revision.
type change struct {
	key      uint64
	revision uint32
	earlier  []uint32
}

// activity sums up events of one kind.
type activity struct {
	count  uint32
	latest int64
}

func (a *activity) add(at stamp) {
	if a.count < math.MaxUint32 {
		a.count++
	}
	a.latest = max(a.latest, at.time())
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
	for _, notes := range p.notes {
		clear(notes)
	}
	clear(p.attributes)
	clear(p.consents)
	clear(p.aliases)
	clear(p.assignments)
	p.load(nil)
	people.Put(p)
}

// entry reads stamp, revision, key and digest.
func (r *reader) entry() (e entry) {
	e.unpack(r.number(6))
	e.key, e.digest = r.number(5), uint32(r.number(4))
	return e
}

func appendEntry(b []byte, e *entry) []byte {
	return appendNumber(appendNumber(appendNumber(b, 6, e.pack()), 5, e.key), 4, uint64(e.digest))
}

// pack returns stamp and revision in 48 bits. Revisions above 1 are in the changes.
func (e *entry) pack() uint64 { return uint64(e.at)<<3 | uint64(min(e.revision, 2))<<1 }

func (e *entry) unpack(v uint64) { e.at, e.revision = stamp(v>>3), uint32(v>>1&3) }

func (r *reader) note() note {
	return note{entry: r.entry(), kind: Kind(r.number(1)), number: r.uvarint(), name: r.text()}
}

func (r *reader) activity() activity {
	return activity{count: uint32(r.number(4)), latest: int64(r.number(6))}
}

func appendActivity(b []byte, a activity) []byte {
	binary.LittleEndian.PutUint32(b[len(b):len(b)+4], a.count)
	binary.LittleEndian.PutUint32(b[len(b)+4:len(b)+8], uint32(a.latest))
	binary.LittleEndian.PutUint16(b[len(b)+8:len(b)+10], uint16(a.latest>>32))
	return b[:len(b)+10]
}

func (r *reader) alias() alias { return alias{day: int32(r.number(4)), id: r.text()} }

func (r *reader) name() name { return name{at: int64(r.number(6)), id: r.text()} }

// The numbers of the parts, in their order in a record. Each part is its number, its length in four
// bytes, and its content. The first ones are lists of notes.
const (
	partCampaigns = iota
	partRedemptions
	partCart
	partCustom
	partRefundTotals
	partPages
	partVoids
	partChanges
	partActivity
	partAttributes
	partConsents
	partAliases
	partName
	partRedirect
	partAssignments

	noteParts = partCustom + 1
)

// activitySize is the size of an element of partActivity: the kind and its activity.
const activitySize = 11

// parts yields the numbers and the contents of a record's parts.
func (r Record) parts() iter.Seq2[byte, []byte] {
	return func(yield func(byte, []byte) bool) {
		if len(r) == 0 || r.head().u32(hPartBytes) == 0 {
			return
		}
		for b := r[r.head().partsAt():r.head().touchesAt()]; len(b) > 0; {
			n := 5 + int(binary.LittleEndian.Uint32(b[1:]))
			if !yield(b[0], b[5:n]) {
				return
			}
			b = b[n:]
		}
	}
}

// part returns a reader of one of the record's parts, an empty one if the record does not have it.
func (r Record) part(id byte) reader {
	for other, part := range r.parts() {
		if other == id {
			return reader{b: part}
		}
	}
	return reader{}
}

// load decodes a record, and reports whether its sections fit into it.
func (p *person) load(r Record) bool {
	notes := p.notes
	*p = person{
		header: emptyHeader, newest: noDay, touches: p.touches[:0], voids: p.voids[:0], changes: p.changes[:0],
		attributes: p.attributes[:0], consents: p.consents[:0], aliases: p.aliases[:0], assignments: p.assignments[:0], buffer: p.buffer[:0],
	}
	for i := range notes {
		p.notes[i] = notes[i][:0]
	}
	if len(r) == 0 {
		return true
	}
	h := r.head()
	if w := h.u8(hWords); w < 1 || w > maxWords || bits.OnesCount(uint(w)) > 1 || h.itemsAt() > len(r) {
		return false
	}
	p.header, p.known, p.shared, p.newest = *h, r.hasFlag(flagKnown), r.Shared(), h.i32(hNewestDay)
	p.departments, p.oldDays, p.rows, p.items = r.departments(), r[h.oldDaysAt():h.rowsAt()], r[h.rowsAt():h.itemsAt()], r.items()
	for b := r[h.touchesAt():h.oldDaysAt()]; len(b) > 0; b = b[touchSize:] {
		first, second := binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])
		t := touch{entry{key: first>>48 | second&(1<<24-1)<<16, digest: uint32(second >> 32)}, Kind(second >> 24)}
		t.unpack(first & (1<<48 - 1))
		p.touches = append(p.touches, t)
	}
	return p.loadParts(r[h.partsAt():h.touchesAt()])
}

func (t *touch) put(b []byte) {
	binary.LittleEndian.PutUint64(b, t.pack()|t.key<<48)
	binary.LittleEndian.PutUint64(b[8:], t.key>>16|uint64(t.kind)<<24|uint64(t.digest)<<32)
}

func (p *person) loadParts(b []byte) bool {
	all := reader{b: b}
	for all.more() {
		id := all.number(1)
		r := reader{b: all.take(all.number(4))}
		for r.more() {
			p.loadElement(id, &r)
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

// loadElement decodes the next element of a part.
func (p *person) loadElement(part uint64, r *reader) {
	switch part {
	case partCampaigns, partRedemptions, partCart, partCustom:
		p.notes[part] = append(p.notes[part], r.note())
	case partRefundTotals:
		p.refundTotals = r.refundTotals()
	case partPages:
		p.pageCounts = r.pageCounts()
	case partVoids:
		p.voids = append(p.voids, entry{at: stamp(r.number(6)), key: r.number(5), revision: uint32(r.number(4))})
	case partChanges:
		c := change{key: r.number(5), revision: uint32(r.number(4))}
		for range r.number(1) {
			c.earlier = append(c.earlier, uint32(r.number(4)))
		}
		p.changes = append(p.changes, c)
	case partActivity:
		if kind, a := r.number(1), r.activity(); kind < uint64(Kinds) {
			p.activity[kind] = a
		} else {
			r.fail()
		}
	case partAttributes:
		p.attributes = append(p.attributes, r.setting())
	case partConsents:
		p.consents = append(p.consents, r.setting())
	case partAliases:
		p.aliases = append(p.aliases, r.alias())
	case partName:
		p.name = r.name()
	case partRedirect:
		p.redirect = r.name()
	case partAssignments:
		p.assignments = append(p.assignments, r.assignment())
	default:
		r.fail()
	}
}

// find returns the touch or note with a key, nil if there is none.
func (p *person) find(key uint64) *entry {
	if i := position(p.touches, key); i >= 0 {
		return &p.touches[i].entry
	}
	for _, notes := range p.notes {
		if i := position(notes, key); i >= 0 {
			return &notes[i].entry
		}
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

// encode returns the record, in the person's own memory.
func (p *person) encode() Record {
	b := append(append(p.buffer[:0], p.header[:]...), p.departments...)
	before := len(b)
	b = p.appendParts(b)
	parts := len(b) - before
	for i := range p.touches {
		b = slices.Grow(b, touchSize)[:len(b)+touchSize]
		p.touches[i].put(b[len(b)-touchSize:])
	}
	p.buffer = append(append(append(b, p.oldDays...), p.rows...), p.items...)
	r := Record(p.buffer)
	h := r.head()
	h.setU8(hFlags, bit(p.redirect.id != "", flagRedirect)|bit(p.known, flagKnown)|bit(p.shared, flagShared)|
		bit(len(p.voids)+len(p.changes) > 0, flagChanges))
	h.setU16(hDepartments, len(p.departments)/4)
	h.setU32(hPartBytes, uint32(parts))
	h.setU32(hTouches, uint32(len(p.touches)))
	h.setU32(hOldDayBytes, uint32(len(p.oldDays)))
	h.setI64(hLastEvent, p.lastEvent())
	h.setI32(hNewestDay, p.newest)
	return r
}

// store writes the person over its old record, whose memory it uses if that suffices.
func (p *person) store(rec Record) Record { return rec.replace(0, len(rec), p.encode()) }

// lastEvent returns the time of the newest event of any kind.
func (p *person) lastEvent() int64 {
	ms := max(p.header.i64(hLastItem), p.redirect.at)
	for k := range p.activity {
		ms = max(ms, p.activity[k].latest)
	}
	if n := len(p.touches); n > 0 {
		ms = max(ms, p.touches[n-1].at.time())
	}
	for _, notes := range p.notes {
		if n := len(notes); n > 0 {
			ms = max(ms, notes[n-1].at.time())
		}
	}
	for i := range p.voids {
		ms = max(ms, p.voids[i].at.time())
	}
	for _, settings := range [...][]setting{p.attributes, p.consents} {
		for i := range settings {
			ms = max(ms, settings[i].at)
		}
	}
	return ms
}

func (p *person) appendParts(b []byte) []byte {
	for id := range byte(partAssignments + 1) {
		start := len(b)
		if b = p.appendPart(append(b, id, 0, 0, 0, 0), id); len(b) == start+5 {
			b = b[:start]
			continue
		}
		binary.LittleEndian.PutUint32(b[start+1:], uint32(len(b)-start-5))
	}
	return b
}

// appendPart appends the content of a part.
func (p *person) appendPart(b []byte, id byte) []byte {
	switch id {
	case partCampaigns, partRedemptions, partCart, partCustom:
		for i := range p.notes[id] {
			n := &p.notes[id][i]
			b = appendText(binary.AppendUvarint(append(appendEntry(b, &n.entry), byte(n.kind)), n.number), n.name)
		}
	case partRefundTotals:
		if p.refundTotals != (refundTotals{}) {
			b = p.refundTotals.append(b)
		}
	case partPages:
		if c := p.pageCounts; c.pages > 0 {
			b = appendNumber(appendNumber(appendNumber(b, 4, uint64(c.pages)), 4, uint64(c.buckets)), 4, uint64(c.entries))
		}
	case partVoids:
		for _, v := range p.voids {
			b = appendNumber(appendNumber(appendNumber(b, 6, uint64(v.at)), 5, v.key), 4, uint64(v.revision))
		}
	case partChanges:
		for _, c := range p.changes {
			b = append(appendNumber(appendNumber(b, 5, c.key), 4, uint64(c.revision)), byte(len(c.earlier)))
			for _, d := range c.earlier {
				b = binary.LittleEndian.AppendUint32(b, d)
			}
		}
	case partActivity:
		for kind, a := range p.activity {
			if a != (activity{}) {
				b = appendActivity(append(slices.Grow(b, activitySize), byte(kind)), a)
			}
		}
	case partAttributes:
		b = appendSettings(b, p.attributes)
	case partConsents:
		b = appendSettings(b, p.consents)
	case partAliases:
		for _, a := range p.aliases {
			b = appendText(appendNumber(b, 4, uint64(uint32(a.day))), a.id)
		}
	case partName:
		b = p.name.append(b)
	case partRedirect:
		b = p.redirect.append(b)
	case partAssignments:
		for _, a := range p.assignments {
			b = a.append(b)
		}
	}
	return b
}

func (n name) append(b []byte) []byte {
	if n.id == "" {
		return b
	}
	return appendText(appendNumber(b, 6, uint64(n.at)), n.id)
}
