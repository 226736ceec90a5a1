package actors

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"footfall/actors/audiences"
	"footfall/behavior"
)

// residents holds the customers of one shard that are in memory, packed into segments without pointers: a garbage collection would have
// to mark a million records that were objects of their own.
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
// A record changes in place while it fits its cell; one that outgrows it moves to the end of the last segment and leaves a hole. Once
// holes and spare bytes are more than a third of the memory, compaction moves the customers of the emptiest segments into the last one,
// as log-structured memory does. An idle shard compacts until they are a twentieth, and leaves moved customers few spare bytes.
//
// Invariants:
//  1. index and slots name exactly the live cells, each once.
//  2. live is what the cells of a segment need, and at most its used bytes.
//  3. A slot does not change while its customer is resident; a freed one is used again.
//
// It belongs to the goroutine of its shard.
type residents struct {
	index     index
	slots     []ref
	freeSlots []uint32

	segments     []segment
	freeSegments []uint32
	head         uint32
	spare        []byte

	// used are the allocated bytes of all segments, live the bytes that customers need: the rest is holes and spare bytes.
	// allocated is the size of the segments, largest that of the largest cell since the shard was acquired.
	used, live, allocated, largest int64

	// customers is the number of customers of the shard, passivated ones included. complete: all of them are resident, so that a
	// customer that is not found is new.
	customers uint64
	complete  bool

	// hand is where the eviction clock stands.
	hand int

	// prefetched are the probable slots of the customers of the next events, noSlot if unknown.
	prefetched [prefetchPlaces]uint32
	// scratch is memory for the records of new customers.
	scratch []byte
	// sink keeps reads from being optimised away.
	sink uint64

	hash func(string) uint64
}

// ref locates a cell: the number of its segment above 13 bits of offset in units of 8 bytes.
type ref uint32

const (
	segmentBytes = 64 << 10
	refBits      = 13
	noRef        = ref(1<<32 - 1)
)

func makeRef(seg uint32, off int) ref { return ref(seg<<refBits | uint32(off)/8) }

func (r ref) segment() uint32 { return uint32(r) >> refBits }
func (r ref) offset() int     { return int(r&(1<<refBits-1)) * 8 }

type segment struct {
	buf        []byte
	used, live int
}

// cell holds the bytes of one customer; see residents.
type cell []byte

const cellHeader = 24

const (
	flagLive byte = 1 << iota
	// flagUsed: used since the eviction clock passed.
	flagUsed
	// flagChanged: changed since the last checkpoint began.
	flagChanged
	// flagInCheckpoint: in the checkpoint that is being written.
	flagInCheckpoint
	// flagUnscored: the newest state waits to be scored.
	flagUnscored
	// flagScoring: a request with its features is at the scorer.
	flagScoring
	// flagDeciding: its transitions are being committed.
	flagDeciding
	// flagCompared: compared with the present rules of the audiences since they changed.
	flagCompared
)

// flagsPinned keep a customer resident.
const flagsPinned = flagChanged | flagInCheckpoint | flagScoring | flagDeciding

func (c cell) capacity() int       { return int(binary.LittleEndian.Uint32(c)) }
func (c cell) idLen() int          { return int(binary.LittleEndian.Uint16(c[4:])) }
func (c cell) scoreCount() int     { return int(c[7]) }
func (c cell) recordLen() int      { return int(binary.LittleEndian.Uint32(c[8:])) }
func (c cell) slot() uint32        { return binary.LittleEndian.Uint32(c[12:]) }
func (c cell) has(flags byte) bool { return c[6]&flags != 0 }
func (c cell) set(flags byte)      { c[6] |= flags }
func (c cell) unset(flags byte)    { c[6] &^= flags }

// id returns the customer's ID, as a part of the cell.
func (c cell) id() []byte { return c[cellHeader : cellHeader+c.idLen()] }

// scores returns the encoded scores, as a part of the cell.
func (c cell) scores() []byte {
	at := cellHeader + c.idLen()
	return c[at : at+c.scoreCount()*scoreBytes]
}

// state returns the packed memberships, as a part of the cell.
func (c cell) state() audiences.State {
	at := cellHeader + c.idLen() + c.scoreCount()*scoreBytes
	return audiences.State(c[at : at+c.stateLen()])
}

func (c cell) stateLen() int { return int(c[16]) | int(c[17])<<8 | int(c[18])<<16 }

// cause returns why the customer waits for a decision; [audiences.NoCause] if it does not.
func (c cell) cause() audiences.Cause     { return audiences.Cause(c[19] & 7) }
func (c cell) setCause(v audiences.Cause) { c[19] = c[19]&^7 | byte(v) }

// former returns the cause of the last decision, if its transitions are being committed or if newer scores are still to come.
func (c cell) former() audiences.Cause     { return audiences.Cause(c[19] >> 3 & 7) }
func (c cell) setFormer(v audiences.Cause) { c[19] = c[19]&7 | byte(v)<<3 }

// due returns the earliest moment at which the shard will look at the customer without an event, in seconds; 0 if none is known.
func (c cell) due() uint32     { return binary.LittleEndian.Uint32(c[20:]) }
func (c cell) setDue(v uint32) { binary.LittleEndian.PutUint32(c[20:], v) }

// need returns the cell's size without its spare bytes.
func (c cell) need() int { return c.recordStart() + c.recordLen() }

func (c cell) recordStart() int {
	return cellHeader + c.idLen() + c.scoreCount()*scoreBytes + c.stateLen()
}

// record returns the folded state; the spare bytes of the cell are its capacity.
func (c cell) record() behavior.Record {
	at := c.recordStart()
	return behavior.Record(c[at : at+c.recordLen() : c.capacity()])
}

// value returns the customer's value, in the memory of the cell.
func (c cell) value() customerValue { return customerValue{c.scores(), c.state(), c.record()} }

func newResidents() *residents {
	return &residents{index: newIndex(), complete: true, hash: xxhash.Sum64String}
}

func (r *residents) len() int { return len(r.slots) - len(r.freeSlots) }

// bytes returns the memory of all segments and of the index.
func (r *residents) bytes() int64 {
	return r.allocated + int64(r.len())*indexBytes
}

// size returns the memory that the customers need, without holes. The budget bounds it; holes are at most a third more, and two segments.
func (r *residents) size() int64 { return r.live + int64(r.len())*indexBytes }

// indexBytes is about how much index and slots take per customer.
const indexBytes = 18

func (r *residents) at(slot uint32) cell {
	p := r.slots[slot]
	b := r.segments[p.segment()].buf[p.offset():]
	return cell(b[:binary.LittleEndian.Uint32(b)])
}

// inUse reports whether a slot holds a customer.
func (r *residents) inUse(slot uint32) bool { return r.slots[slot] != noRef }

// find returns the slot of a resident customer.
func (r *residents) find(id string) (slot uint32, ok bool) {
	return r.index.find(r.hash(id), func(slot uint32) bool { return string(r.at(slot).id()) == id })
}

// add makes a customer resident. It copies all parts of the value.
func (r *residents) add(id string, v customerValue) uint32 {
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
	header[6] = flagLive | flagUsed
	r.place(slot, header[:], []byte(id), v)
	return slot
}

// prefetch finds the slots of the customers of the next events, whose first place is given, and fetches their memory, so that cache misses of
// several customers overlap: each step is taken for all of them before the next one.
func (r *residents) prefetch(first int, ids []string) {
	var hashes [prefetchEvents]uint64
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
			c := r.at(slot)
			prefetchLines(c[:min(c.need(), prefetchBytes)])
		}
	}
}

const (
	prefetchBytes = 2048 // of a customer, at most
	noSlot        = 1<<32 - 1
)

// findPrefetched is find for the customer at a place among the prefetched ones; notPrefetched means that it is not among them.
func (r *residents) findPrefetched(place int, id string) (uint32, bool) {
	if place == notPrefetched {
		return r.find(id)
	}
	if slot := r.prefetched[place]; slot != noSlot && r.slots[slot] != noRef && string(r.at(slot).id()) == id {
		return slot, true
	}
	return r.find(id)
}

// place writes a new cell for a slot into the head segment. header is that of the cell before.
func (r *residents) place(slot uint32, header, id []byte, v customerValue) cell {
	need := cellHeader + len(id) + len(v.scores) + len(v.state) + len(v.record)
	capacity := (need + max(spareBusy, need/16) + 7) &^ 7
	p, c := r.alloc(capacity, need)
	copy(c[4:cellHeader], header[4:])
	binary.LittleEndian.PutUint16(c[4:], uint16(len(id)))
	c[7] = byte(len(v.scores) / scoreBytes)
	binary.LittleEndian.PutUint32(c[8:], uint32(len(v.record)))
	binary.LittleEndian.PutUint32(c[12:], slot)
	c[16], c[17], c[18] = byte(len(v.state)), byte(len(v.state)>>8), byte(len(v.state)>>16)
	n := cellHeader
	for _, part := range [...][]byte{id, v.scores, v.state, v.record} {
		n += copy(c[n:], part)
	}
	r.slots[slot] = p
	return c
}

// alloc allocates capacity bytes in the head segment, need of which are live. A cell that is too large for that gets a segment of its own.
func (r *residents) alloc(capacity, need int) (ref, cell) {
	at := r.head
	r.largest = max(r.largest, int64(capacity))
	switch {
	case capacity > segmentBytes:
		at = r.grow(capacity)
	case len(r.segments) == 0 || len(r.segments[at].buf)-r.segments[at].used < capacity:
		at = r.grow(segmentBytes)
		r.head = at
	}
	s := &r.segments[at]
	off := s.used
	s.used += capacity
	s.live += need
	r.used += int64(capacity)
	r.live += int64(need)
	c := cell(s.buf[off:s.used])
	binary.LittleEndian.PutUint32(c, uint32(capacity))
	return makeRef(at, off), c
}

// grow adds a segment of a size.
func (r *residents) grow(size int) uint32 {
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
func (r *residents) free(slot uint32) {
	r.vacate(r.slots[slot], r.at(slot))
	r.slots[slot] = noRef
}

// vacate turns the cell at p into a hole.
func (r *residents) vacate(p ref, c cell) {
	c.unset(flagLive)
	r.grew(p, -c.need())
}

// grew records that the cell at p needs more bytes, or fewer.
func (r *residents) grew(p ref, by int) {
	r.segments[p.segment()].live += by
	r.live += int64(by)
}

// usualEvent is how many bytes a usual event adds to a record, at most.
const usualEvent = 48

// roomFor returns the cell of a slot, whose record has room for a usual event. Without that, behavior.Apply would allocate memory for the larger
// record, and store would copy it once more.
func (r *residents) roomFor(slot uint32) cell {
	c := r.at(slot)
	if need := c.need(); len(c)-need < usualEvent {
		from := r.slots[slot]
		to := r.copyCell(c, need+max(spareBusy, need/16))
		r.vacate(from, c)
		return to
	}
	return c
}

// copyCell copies a cell to the end of the head segment. The caller removes the old one.
func (r *residents) copyCell(c cell, capacity int) cell {
	need := c.need()
	p, to := r.alloc((capacity+7)&^7, need)
	copy(to[4:], c[4:need])
	r.slots[c.slot()] = p
	return to
}

// store sets the record of a slot, whose cell is given, and returns its new cell. rec is what behavior.Apply made of the present record:
// the same memory if it fitted, else new memory.
func (r *residents) store(slot uint32, c cell, rec behavior.Record) cell {
	at, size := c.recordStart(), c.recordLen()
	if len(rec) > len(c)-at {
		return r.move(slot, c, customerValue{c.scores(), c.state(), rec})
	}
	if len(rec) > 0 && &rec[0] != &c[at] {
		copy(c[at:], rec)
	}
	if len(rec) != size {
		r.grew(r.slots[slot], len(rec)-size)
		binary.LittleEndian.PutUint32(c[8:], uint32(len(rec)))
	}
	return c
}

// storeScores sets the scores of a slot.
func (r *residents) storeScores(slot uint32, scores []byte) {
	c := r.at(slot)
	if len(scores) == len(c.scores()) {
		copy(c.scores(), scores)
		return
	}
	r.move(slot, c, customerValue{scores, c.state(), c.record()})
}

// storeState sets the memberships of a slot.
func (r *residents) storeState(slot uint32, state audiences.State) {
	c := r.at(slot)
	if len(state) == c.stateLen() {
		copy(c.state(), state)
		return
	}
	r.move(slot, c, customerValue{c.scores(), state, c.record()})
}

// move writes the cell of a slot anew and returns it.
func (r *residents) move(slot uint32, c cell, v customerValue) cell {
	from := r.slots[slot]
	to := r.place(slot, c[:cellHeader], c.id(), v)
	r.vacate(from, c)
	return to
}

// evict removes the customer of a slot from memory.
func (r *residents) evict(slot uint32) {
	r.index.remove(r.hash(string(r.at(slot).id())), slot)
	r.free(slot)
	r.freeSlots = append(r.freeSlots, slot)
}

// waste is the share of holes and spare bytes, 1/n, at which compaction starts, spare how many spare bytes a moved customer keeps.
const (
	wasteBusy, spareBusy = 3, 96
	wasteIdle, spareIdle = 20, 8
)

// compactBusy compacts as far as a busy shard should.
func (r *residents) compactBusy() { r.compact(wasteBusy, spareBusy, len(r.segments)) }

// compact empties segments until holes and spare bytes are less than one nth of the memory, at most the given number at a time.
func (r *residents) compact(nth int64, spare, most int) {
	for range most {
		if r.used-r.live <= r.used/nth+segmentBytes {
			return
		}
		victim, least := -1, 0
		for i := range r.segments {
			s := &r.segments[i]
			if s.buf != nil && uint32(i) != r.head && (victim < 0 || s.used-s.live > least) {
				victim, least = i, s.used-s.live
			}
		}
		if victim < 0 {
			return
		}
		r.empty(uint32(victim), spare)
	}
}

func (r *residents) empty(victim uint32, spare int) {
	s := r.segments[victim]
	for off := 0; off < s.used; {
		c := cell(s.buf[off:])
		c = c[:c.capacity()]
		if c.has(flagLive) {
			need := c.need()
			r.copyCell(c, min(need+spare, len(c)))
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
