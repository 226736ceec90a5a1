package residents

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/behavior"
)

// Table holds the resident customers of one shard, packed into segments without pointers.
//
//	index     hash of the customer ID ─► slot; the cell's ID confirms the match
//	slots     slot ─► ref (segment and offset); stable while the customer is resident
//	segments  cells one after another:
//
//	0        4       6       7       8        12      16         19     20    24
//	┌────────┬───────┬───────┬───────┬────────┬───────┬──────────┬──────┬─────┬────┬────────┬─────────────┬────────┬───────┐
//	│capacity│ID len │ flags │scores │rec len │ slot  │member len│causes│ due │ ID │ scores │ memberships │ record │ spare │
//	└────────┴───────┴───────┴───────┴────────┴───────┴──────────┴──────┴─────┴────┴────────┴─────────────┴────────┴───────┘
//
// A record changes in place while it fits its cell. One that outgrows it moves to the end of the
// head segment and leaves a hole. Once holes and spare bytes exceed a third of the memory,
// compaction moves the customers of the emptiest segments into the head segment, as in
// log-structured memory. Periodic steps compact down to a twelfth, in an idle shard to a twentieth,
// and leave fewer spare bytes.
//
// Invariants:
//  1. index and slots name exactly the live cells, each once.
//  2. A segment's live bytes are the sum of its cells' sizes without spare bytes, and at most its
//     used bytes.
//  3. A slot does not change while its customer is resident. Freed slots are reused.
//
// It is not safe for concurrent use.
type Table struct {
	index     index
	slots     []ref
	freeSlots []uint32

	segments     []segment
	freeSegments []uint32
	head         uint32
	spare        []byte

	// used counts the bytes of all cells, live the bytes that customers need; the difference is
	// holes and spare bytes. allocated is the size of the segments, largest the size of the largest
	// cell so far.
	used, live, allocated, largest int64

	// Customers is the number of the shard's customers, including passivated ones. Complete is set
	// if all are resident, so that a customer that is not found is new. The shard maintains both.
	Customers uint64
	Complete  bool

	// prefetched are the probable slots of the customers of the next events, noSlot if unknown.
	prefetched [fold.PrefetchWindow]uint32
	// sink keeps reads from being optimised away.
	sink uint64

	hash func(string) uint64
}

// ref locates a cell: the number of its segment above refBits bits of offset, in units of
// cellAlignment.
type ref uint32

const (
	segmentBytes  = 64 << 10
	cellAlignment = 8
	refBits       = 13
	noRef         = ref(1<<32 - 1)
)

// align rounds the size of a cell up to a multiple of cellAlignment.
func align(size int) int { return (size + cellAlignment - 1) &^ (cellAlignment - 1) }

func makeRef(seg uint32, off int) ref { return ref(seg<<refBits | uint32(off)/cellAlignment) }

func (r ref) segment() uint32 { return uint32(r) >> refBits }
func (r ref) offset() int     { return int(r&(1<<refBits-1)) * cellAlignment }

type segment struct {
	buf        []byte
	used, live int
}

// New returns an empty table that is Complete.
func New() *Table {
	return &Table{index: newIndex(), Complete: true, hash: xxhash.Sum64String}
}

// Hash returns the hash by which a table indexes a customer ID.
func Hash(id string) uint64 { return xxhash.Sum64String(id) }

// Slots returns the number of slots, including free ones.
func (r *Table) Slots() uint32 { return uint32(len(r.slots)) }

// All yields the cell of every resident customer.
func (r *Table) All(yield func(Cell) bool) {
	for slot := range r.Slots() {
		if r.InUse(slot) && !yield(r.At(slot)) {
			return
		}
	}
}

// Largest returns the size of the largest cell that the table has ever held.
func (r *Table) Largest() int64 { return r.largest }

// Len returns the number of resident customers.
func (r *Table) Len() int { return len(r.slots) - len(r.freeSlots) }

// Allocated returns the memory of all segments and of the index.
func (r *Table) Allocated() int64 {
	return r.allocated + int64(r.Len())*indexBytes
}

// Size returns the bytes that the customers need, without holes. The memory budget applies to it;
// holes add at most half as much, plus three segments.
func (r *Table) Size() int64 { return r.live + int64(r.Len())*indexBytes }

// indexBytes is the approximate size of index and slots per customer.
const indexBytes = 18

// At returns the cell of a slot that is in use.
func (r *Table) At(slot uint32) Cell {
	p := r.slots[slot]
	b := r.segments[p.segment()].buf[p.offset():]
	return Cell(b[:binary.LittleEndian.Uint32(b)])
}

// InUse reports whether a slot holds a customer.
func (r *Table) InUse(slot uint32) bool { return r.slots[slot] != noRef }

// Find returns the slot of a resident customer.
func (r *Table) Find(id string) (slot uint32, ok bool) {
	return r.index.find(r.hash(id), func(slot uint32) bool { return string(r.At(slot).ID()) == id })
}

// Add makes a customer resident. It copies all parts of the value.
func (r *Table) Add(id string, v fold.Value) uint32 {
	var slot uint32
	if n := len(r.freeSlots); n > 0 {
		slot = r.freeSlots[n-1]
		r.freeSlots = r.freeSlots[:n-1]
	} else {
		slot = uint32(len(r.slots))
		r.slots = append(r.slots, noRef)
	}
	r.index.add(r.hash(id), slot)
	var header [cellHeader]byte
	header[6] = byte(flagLive | Used)
	r.writeCell(slot, header[:], []byte(id), v)
	return slot
}

// Prefetch looks up the customers of the next events and prefetches their memory. first is the
// index of the first one in the prefetch window. It runs each step for all customers before the
// next step, so that their cache misses overlap.
func (r *Table) Prefetch(first int, ids []string) {
	var hashes [fold.PrefetchGroup]uint64
	slots := r.prefetched[first:][:len(ids)]
	for i, id := range ids {
		hashes[i] = r.hash(id)
		r.sink += r.index.peek(hashes[i])
	}
	for i := range ids {
		slots[i] = noSlot
		if slot, ok := r.index.first(hashes[i]); ok {
			slots[i] = slot
			r.sink += uint64(r.slots[slot])
		}
	}
	for _, slot := range slots {
		if slot != noSlot {
			p := r.slots[slot]
			prefetchLines(r.segments[p.segment()].buf[p.offset():][:1]) // has the cell's length
		}
	}
	for _, slot := range slots {
		if slot != noSlot {
			c := r.At(slot)
			prefetchLines(c[:min(c.need(), prefetchBytes)])
		}
	}
}

// PrefetchAfter prefetches the customer a few slots after one, for a pass in order of slots. Their
// cells are scattered over the segments.
func (r *Table) PrefetchAfter(slot uint32) {
	const ahead, typicalCellBytes = 4, 640
	if slot += ahead; slot < r.Slots() && r.InUse(slot) {
		p := r.slots[slot]
		b := r.segments[p.segment()].buf[p.offset():]
		prefetchLines(b[:min(len(b), typicalCellBytes)])
	}
}

const (
	prefetchBytes = 2048 // of a customer, at most
	noSlot        = 1<<32 - 1
)

// FindPrefetched is Find for the customer at an index in the prefetch window, or at
// [fold.NotPrefetched].
func (r *Table) FindPrefetched(place int, id string) (uint32, bool) {
	if place == fold.NotPrefetched {
		return r.Find(id)
	}
	if slot := r.prefetched[place]; slot != noSlot && r.slots[slot] != noRef && string(r.At(slot).ID()) == id {
		return slot, true
	}
	return r.Find(id)
}

// writeCell writes a new cell for a slot into the head segment. header is the previous cell's
// header.
func (r *Table) writeCell(slot uint32, header, id []byte, v fold.Value) Cell {
	need := cellHeader + len(id) + len(v.Scores) + len(v.Memberships) + len(v.Record)
	capacity := align(need + max(spareBusy, need/16))
	p, c := r.alloc(capacity, need)
	copy(c[4:cellHeader], header[4:])
	binary.LittleEndian.PutUint16(c[4:], uint16(len(id)))
	c[7] = byte(len(v.Scores) / fold.ScoreBytes)
	binary.LittleEndian.PutUint32(c[8:], uint32(len(v.Record)))
	binary.LittleEndian.PutUint32(c[12:], slot)
	c[16], c[17], c[18] = byte(len(v.Memberships)), byte(len(v.Memberships)>>8), byte(len(v.Memberships)>>16)
	n := cellHeader
	for _, part := range [...][]byte{id, v.Scores, v.Memberships, v.Record} {
		n += copy(c[n:], part)
	}
	r.slots[slot] = p
	return c
}

// alloc allocates capacity bytes in the head segment, need of which are live. A cell that is too
// large for that gets a segment of its own.
func (r *Table) alloc(capacity, need int) (ref, Cell) {
	at := r.head
	r.largest = max(r.largest, int64(capacity))
	switch {
	case capacity > segmentBytes:
		at = r.addSegment(capacity)
	case len(r.segments) == 0 || len(r.segments[at].buf)-r.segments[at].used < capacity:
		at = r.addSegment(segmentBytes)
		r.head = at
	}
	s := &r.segments[at]
	off := s.used
	s.used += capacity
	s.live += need
	r.used += int64(capacity)
	r.live += int64(need)
	c := Cell(s.buf[off:s.used])
	binary.LittleEndian.PutUint32(c, uint32(capacity))
	return makeRef(at, off), c
}

// addSegment adds a segment of a size.
func (r *Table) addSegment(size int) uint32 {
	var s segment
	if size == segmentBytes {
		s.buf, r.spare = r.spare, nil
	}
	if s.buf == nil {
		s.buf = make([]byte, size)
	}
	r.allocated += int64(size)
	if n := len(r.freeSegments); n > 0 {
		at := r.freeSegments[n-1]
		r.freeSegments = r.freeSegments[:n-1]
		r.segments[at] = s
		return at
	}
	r.segments = append(r.segments, s)
	return uint32(len(r.segments) - 1)
}

// free turns the cell of a slot into a hole.
func (r *Table) free(slot uint32) {
	r.vacate(r.slots[slot], r.At(slot))
	r.slots[slot] = noRef
}

// vacate turns the cell at p into a hole.
func (r *Table) vacate(p ref, c Cell) {
	c.Unset(flagLive)
	r.addLive(p, -c.need())
}

// addLive adjusts the live bytes of the segment of p.
func (r *Table) addLive(p ref, by int) {
	r.segments[p.segment()].live += by
	r.live += int64(by)
}

// typicalEventBytes is the maximum growth of a record through a typical event.
const typicalEventBytes = 128

// Reserve returns the cell of a slot after making room for a typical event. Otherwise
// behavior.Apply would allocate a larger record, and SetRecord would copy it again.
func (r *Table) Reserve(slot uint32) Cell {
	c := r.At(slot)
	if need := c.need(); len(c)-need < typicalEventBytes {
		from := r.slots[slot]
		to := r.copyCell(c, need+max(spareBusy, need/16))
		r.vacate(from, c)
		return to
	}
	return c
}

// copyCell copies a cell to the end of the head segment. The caller removes the old one.
func (r *Table) copyCell(c Cell, capacity int) Cell {
	need := c.need()
	p, to := r.alloc(align(capacity), need)
	copy(to[4:], c[4:need])
	r.slots[c.slot()] = p
	return to
}

// SetRecord sets the record of a slot whose cell is c, and returns the cell, which may have moved.
// rec may share the memory of c.
func (r *Table) SetRecord(slot uint32, c Cell, rec behavior.Record) Cell {
	at, size := c.recordStart(), c.RecordLen()
	if len(rec) > len(c)-at {
		return r.move(slot, c, fold.Value{Scores: c.Scores(), Memberships: c.Memberships(), Record: rec})
	}
	if len(rec) > 0 && &rec[0] != &c[at] {
		copy(c[at:], rec)
	}
	if len(rec) != size {
		r.addLive(r.slots[slot], len(rec)-size)
		binary.LittleEndian.PutUint32(c[8:], uint32(len(rec)))
	}
	return c
}

// SetScores sets the scores of a slot. They must not share the memory of the cell.
func (r *Table) SetScores(slot uint32, scores []byte) {
	c := r.At(slot)
	if !r.replace(slot, c, cellHeader+c.idLen(), len(c.Scores()), scores) {
		r.move(slot, c, fold.Value{Scores: scores, Memberships: c.Memberships(), Record: c.Record()})
		return
	}
	c[7] = byte(len(scores) / fold.ScoreBytes)
}

// SetMemberships sets the memberships of a slot. They must not share the memory of the cell.
func (r *Table) SetMemberships(slot uint32, state audiences.State) {
	c := r.At(slot)
	if !r.replace(slot, c, c.recordStart()-c.MembershipsLen(), c.MembershipsLen(), state) {
		r.move(slot, c, fold.Value{Scores: c.Scores(), Memberships: state, Record: c.Record()})
		return
	}
	c[16], c[17], c[18] = byte(len(state)), byte(len(state)>>8), byte(len(state)>>16)
}

// replace replaces size bytes of a cell from an offset on, and shifts the rest. It reports false if
// they do not fit, or if the cell shrinks to less than half. The caller updates the header.
func (r *Table) replace(slot uint32, c Cell, at, size int, with []byte) bool {
	if grows := len(with) - size; grows != 0 {
		need := c.need()
		if need+grows > len(c) || need+grows < need/2 {
			return false
		}
		copy(c[at+len(with):], c[at+size:need])
		r.addLive(r.slots[slot], grows)
	}
	copy(c[at:], with)
	return true
}

// move rewrites the cell of a slot in a new location and returns it.
func (r *Table) move(slot uint32, c Cell, v fold.Value) Cell {
	from := r.slots[slot]
	to := r.writeCell(slot, c[:cellHeader], c.ID(), v)
	r.vacate(from, c)
	return to
}

// Evict removes the customer of a slot from memory.
func (r *Table) Evict(slot uint32) {
	r.index.remove(r.hash(string(r.At(slot).ID())), slot)
	r.free(slot)
	r.freeSlots = append(r.freeSlots, slot)
}

// Compaction starts when holes and spare bytes exceed 1/waste of the memory. A moved customer keeps
// up to spare bytes, but well below that share: otherwise compaction would never end.
const (
	wasteBusy, spareBusy = 3, 256
	wasteIdle, spareIdle = 20, 8
	wasteTight           = 8
	wasteSteady          = 12
)

// Compact compacts as far as is worthwhile for a busy shard.
func (r *Table) Compact() { r.compact(wasteBusy, spareBusy, len(r.segments)) }

// idleSegments is the maximum number of segments that one call of CompactIdle empties.
const idleSegments = 32

// CompactIdle takes one step towards the smallest size. The next event of a customer then has to
// move the record again, so only idle shards call it.
func (r *Table) CompactIdle() { r.compact(wasteIdle, spareIdle, idleSegments) }

// CompactTight takes one step towards holes of an eighth, for a shard that is short of memory.
func (r *Table) CompactTight() { r.compact(wasteTight, spareIdle, idleSegments) }

// CompactSteady takes one step towards holes of a twelfth, for a shard that is folding events. A
// table that keeps pace copies each byte of a hole several times, so call it periodically: that
// bounds its CPU time at any rate of events. Holes below steadySlack are not worth it.
func (r *Table) CompactSteady() {
	if r.used-r.live > steadySlack {
		r.compact(wasteSteady, spareIdle, idleSegments)
	}
}

const steadySlack = 1 << 20

// compact empties up to maxSegments segments, until holes and spare bytes are at most 1/nth of the
// memory.
func (r *Table) compact(nth int64, spare, maxSegments int) {
	for range maxSegments {
		if r.used-r.live <= r.used/nth+segmentBytes+cellAlignment*int64(r.Len()) {
			return
		}
		victim, maxWaste := -1, 0
		for i := range r.segments {
			s := &r.segments[i]
			if s.buf != nil && uint32(i) != r.head && (victim < 0 || s.used-s.live > maxWaste) {
				victim, maxWaste = i, s.used-s.live
			}
		}
		if victim < 0 {
			return
		}
		r.emptySegment(uint32(victim), spare, int(nth))
	}
}

func (r *Table) emptySegment(victim uint32, spare, nth int) {
	s := r.segments[victim]
	for off := 0; off < s.used; {
		c := Cell(s.buf[off:])
		c = c[:c.capacity()]
		if c.Has(flagLive) {
			need := c.need()
			r.copyCell(c, min(need+spare, need+need/(nth+1), len(c)))
			r.live -= int64(need)
		}
		off += len(c)
	}
	r.used -= int64(s.used)
	r.allocated -= int64(len(s.buf))
	r.segments[victim] = segment{}
	r.freeSegments = append(r.freeSegments, victim)
	if r.spare == nil && len(s.buf) == segmentBytes {
		r.spare = s.buf
	}
}
