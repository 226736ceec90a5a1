package behavior

import "slices"

// ImportKey returns the form in which records store the ID of an import. It is never 0.
func ImportKey(id string) uint64 { return EventID(id) | 1 }

// Selection selects the orders and refunds that are in a time range or have one of some numbers.
type Selection struct {
	// From is inclusive and Until exclusive, in Unix milliseconds.
	From, Until int64
	// Numbers has the [EventID] of event IDs and order numbers.
	Numbers map[uint64]bool
}

// MayMatch reports whether a customer may have a selected order or refund. It reads no page.
func (s *Selection) MayMatch(r Record) bool {
	return r.HasOrders() && (len(s.Numbers) > 0 || s.From < s.Until && s.From <= r.head().i64(hLastItem))
}

func (s *Selection) matches(it *item) bool {
	v := it.version()
	return s.From <= v.at.time() && v.at.time() < s.Until || s.Numbers[it.id] || s.Numbers[it.versions[it.numbered()].number]
}

// numbered returns the index of the version that has an item's number: the current one, or the last
// report of a voided order.
func (it *item) numbered() int {
	if it.kind == Purchase && it.version().void {
		for i := range slices.Backward(it.versions) {
			if !it.versions[i].void {
				return i
			}
		}
	}
	return it.current
}

// Current is the current version of an order or a refund, whether or not it counts.
type Current struct {
	Order
	// Kind is Purchase or Refund.
	Kind Kind
	// Voided is set if the version is a void; an order then keeps its Number. Covered is set for a
	// refund that does not count, because other refunds report the same money.
	Voided, Covered bool
	// Digest, Import and AsOf come from the version's [Event].
	Digest uint32
	Import uint64
	AsOf   int64
}

// Scan calls do with the selected orders and refunds, and with all refunds that name a selected
// order, in no particular order. do must not keep its argument.
func (h History) Scan(s *Selection, do func(*Current)) {
	if !s.MayMatch(h.Record) {
		return
	}
	var (
		c       Current
		numbers []uint64 // of the selected orders
		refunds [][]byte // that are not selected themselves
	)
	report := func(it *item) {
		v := it.version()
		c = Current{Kind: it.kind, Voided: v.void, Covered: it.outranked, Digest: v.digest, Import: v.source, AsOf: v.asOf}
		if it.order(&c.Order); it.numbered() != it.current {
			var o Order
			(&item{id: it.id, kind: it.kind, versions: it.versions, current: it.numbered()}).order(&o)
			c.Number = o.Number
		}
		do(&c)
	}
	hasRefunds := h.Record.refundTotals() != refundTotals{}
	h.eachItem(func(it *item, encoded []byte) bool {
		if s.matches(it) {
			if report(it); hasRefunds && it.kind == Purchase {
				numbers = append(numbers, it.version().number)
			}
		} else if it.isLive(Refund) {
			refunds = append(refunds, encoded)
		}
		return true
	})
	if len(refunds) == 0 {
		return
	}
	slices.Sort(numbers)
	var it item
	for _, encoded := range refunds {
		it.decode(encoded)
		if _, named := slices.BinarySearch(numbers, it.version().number); named {
			report(&it)
		}
	}
}

// HasImport reports whether a retract of the import with this [ImportKey] would change the customer.
func (h History) HasImport(key uint64) (found bool) {
	for _, part := range [...]byte{partAttributes, partConsents} {
		for list := h.Record.part(part); list.more(); {
			if list.setting().source == key {
				return true
			}
		}
	}
	h.eachItem(func(it *item, _ []byte) bool {
		found = slices.ContainsFunc(it.versions, func(v version) bool { return v.source == key })
		return !found
	})
	return found
}
