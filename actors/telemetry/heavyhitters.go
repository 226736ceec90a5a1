package telemetry

import (
	"github.com/cespare/xxhash/v2"

	"footfall/messages"
)

// heavyHitters finds the customers of a shard with the most events, in bounded memory. It is the
// Space-Saving sketch of Metwally, Agrawal and El Abbadi, with counts that decay by halving.
//
//	counts    0 … n-1, ascending; the first equal ones are the minima
//	entries   the customer of a count, with its ID and its error
//	table     hash of the ID ─► entry, open addressing with linear probing
//
// A customer with a counter increments it. One without replaces a customer with the minimum count,
// inherits that count, and records it as its error. No step allocates or scans all counters.
//
// Invariants, where weight is the number of a customer's events after decay:
//  1. For a customer with a counter: count - error ≤ weight ≤ count.
//  2. A customer without one weighs at most the minimum count once every counter is taken, and at
//     most floor before.
//  3. As long as no customer is removed, the minimum count is at most the total weight divided by
//     the number of counters, plus two for rounding.
//  4. counts ascend, and table names each entry once.
//
// Two customers with the same 64-bit hash would share a counter. It belongs to the goroutine of its
// shard; its content depends on nothing but the calls.
type heavyHitters struct {
	n, minima int
	counts    [counters]uint64
	// at is the entry of each count.
	at      [counters]uint8
	entries [counters]entry
	// ids stand apart so that the fields that every event reads share cache lines.
	ids   [counters]customerID
	table [tableSize]uint8 // entry + 1, 0 for none
	// floor is the maximum weight of a customer without a counter, while counters are free.
	floor uint64
}

// entry is a customer with a counter. err is how much of the count may belong to other customers.
type entry struct {
	hash, err uint64
	place     uint8
}

type customerID struct {
	length uint8
	id     [messages.MaxID]byte
}

func (i *customerID) String() string { return string(i.id[:i.length]) }

const (
	// counters is the number of customers that are counted one by one.
	counters  = 64
	tableSize = 4 * counters
)

// HeavyHitter is a customer with many events.
type HeavyHitter struct {
	CustomerID string
	// Events is the decayed number of the customer's events, which halves every minute. It is at
	// most Error too high, and never too low.
	Events, Error uint64
}

// add counts an event of a customer.
func (h *heavyHitters) add(id string) {
	hash := xxhash.Sum64String(id)
	for at := hash % tableSize; ; at = (at + 1) % tableSize {
		e := h.table[at]
		if e == 0 {
			break
		}
		if h.entries[e-1].hash == hash {
			h.increment(int(h.entries[e-1].place))
			return
		}
	}
	if h.n < counters {
		h.insert(hash, id)
		return
	}
	if h.minima == 0 {
		h.countMinima()
	}
	h.minima--
	e := h.at[h.minima]
	h.unlink(h.entries[e].hash)
	h.assign(e, hash, id, h.counts[h.minima])
	h.link(hash, e)
	h.counts[h.minima]++
}

// assign gives an entry to a customer.
func (h *heavyHitters) assign(e uint8, hash uint64, id string, err uint64) {
	h.entries[e].hash, h.entries[e].err = hash, err
	h.ids[e].length = uint8(copy(h.ids[e].id[:], id))
}

// increment adds an event to a count. The customer moves behind the others with the same count
// first.
func (h *heavyHitters) increment(place int) {
	count := h.counts[place]
	last := place
	if place < h.minima {
		last = h.minima - 1
		h.minima--
	} else {
		for last+1 < h.n && h.counts[last+1] == count {
			last++
		}
	}
	h.swap(place, last)
	h.counts[last]++
}

// swap exchanges the customers of two counts.
func (h *heavyHitters) swap(a, b int) {
	h.at[a], h.at[b] = h.at[b], h.at[a]
	h.entries[h.at[a]].place, h.entries[h.at[b]].place = uint8(a), uint8(b)
}

// countMinima counts the customers with the minimum count.
func (h *heavyHitters) countMinima() {
	h.minima = 1
	for h.minima < h.n && h.counts[h.minima] == h.counts[0] {
		h.minima++
	}
}

// insert gives a customer a free counter.
func (h *heavyHitters) insert(hash uint64, id string) {
	place := h.n
	// remove keeps the entries in use contiguous, so the next one is free.
	e := uint8(h.n)
	h.n++
	h.assign(e, hash, id, h.floor)
	count := h.floor + 1
	for ; place > 0 && h.counts[place-1] > count; place-- {
		h.counts[place], h.at[place] = h.counts[place-1], h.at[place-1]
		h.entries[h.at[place]].place = uint8(place)
	}
	h.counts[place], h.at[place] = count, e
	h.entries[e].place = uint8(place)
	h.link(hash, e)
	h.minima = 0
	if h.n == counters {
		h.countMinima()
	}
}

// remove removes a customer that was erased.
func (h *heavyHitters) remove(id string) {
	hash := xxhash.Sum64String(id)
	for at := hash % tableSize; h.table[at] != 0; at = (at + 1) % tableSize {
		e := h.table[at] - 1
		if h.entries[e].hash != hash {
			continue
		}
		if h.n == counters {
			h.floor = h.counts[0]
		}
		h.unlink(hash)
		h.n--
		for place := int(h.entries[e].place); place < h.n; place++ {
			h.counts[place], h.at[place] = h.counts[place+1], h.at[place+1]
			h.entries[h.at[place]].place = uint8(place)
		}
		if last := uint8(h.n); e != last { // the last entry moves into the gap
			moved := h.entries[last]
			h.unlink(moved.hash)
			h.entries[e], h.ids[e] = moved, h.ids[last]
			h.at[moved.place] = e
			h.link(moved.hash, e)
		}
		h.entries[h.n], h.ids[h.n] = entry{}, customerID{}
		h.minima = 0
		return
	}
}

// link adds an entry to the table.
func (h *heavyHitters) link(hash uint64, e uint8) {
	at := hash % tableSize
	for h.table[at] != 0 {
		at = (at + 1) % tableSize
	}
	h.table[at] = e + 1
}

// unlink removes the entry of a hash and closes the gap.
func (h *heavyHitters) unlink(hash uint64) {
	at := hash % tableSize
	for h.entries[h.table[at]-1].hash != hash {
		at = (at + 1) % tableSize
	}
	for next := (at + 1) % tableSize; h.table[next] != 0; next = (next + 1) % tableSize {
		home := h.entries[h.table[next]-1].hash % tableSize
		// An entry may move back to the gap unless that is before its home.
		if (next-home)%tableSize >= (next-at)%tableSize {
			h.table[at] = h.table[next]
			at = next
		}
	}
	h.table[at] = 0
}

// halve makes all earlier events count half. It rounds counts up and lower bounds down, so that
// both stay bounds.
func (h *heavyHitters) halve() {
	for place := range h.n {
		e := &h.entries[h.at[place]]
		sure := h.counts[place] - e.err
		h.counts[place] = (h.counts[place] + 1) / 2
		e.err = h.counts[place] - sure/2
	}
	h.floor = (h.floor + 1) / 2
	if h.n == counters {
		h.countMinima()
	}
}

// top returns up to limit customers, the one with most events first.
func (h *heavyHitters) top(limit int) []HeavyHitter {
	var out []HeavyHitter
	for place := h.n - 1; place >= 0 && len(out) < limit; place-- {
		e := &h.entries[h.at[place]]
		if h.counts[place] > e.err { // else all of it may belong to others
			out = append(out, HeavyHitter{CustomerID: h.ids[h.at[place]].String(), Events: h.counts[place], Error: e.err})
		}
	}
	return out
}
