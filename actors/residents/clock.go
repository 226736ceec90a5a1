package residents

import "slices"

// Clock chooses the customers to evict from a [Table]. Each use sets the flag Used, the hand clears
// it, and a customer whose flag is still clear when the hand returns is evicted.
//
// Customers that were loaded only for background work are cold: they go as soon as that work is
// done. So a pass over all customers hardly moves the hand, and the ones in use stay.
//
// The zero value is ready. It is not safe for concurrent use.
type Clock struct {
	hand uint32
	// fruitless counts the steps since the hand last cleared a flag or evicted a customer.
	fruitless uint32
	// waiting counts the customers of this turn that wait for scores or a decision. backlog is set
	// if they were the majority in the last turn.
	waiting int
	backlog bool
	cold    []uint32
}

// maxSteps bounds how many slots one call of Evict visits.
const maxSteps = 1024

// Evict calls evict with customers that are neither used nor pinned, until the table's size is at
// most so many bytes. evict removes the customer, or refuses. Evict reports whether another call
// would make progress.
func (k *Clock) Evict(r *Table, bytes int64, evict func(slot uint32) bool) (more bool) {
	for range min(2*r.Slots(), maxSteps) {
		if r.Size() <= bytes {
			return false
		}
		if k.hand++; k.hand >= r.Slots() {
			k.hand, k.waiting, k.backlog = 0, 0, k.waiting > r.Len()/2
		}
		k.fruitless++
		if r.PrefetchAfter(k.hand); !r.InUse(k.hand) {
			continue
		}
		c := r.At(k.hand)
		if c.Has(Unscored) || c.Cause() != 0 {
			k.waiting++
		}
		switch {
		case c.Has(Pinned): // it keeps its flag, or a sweep would make all customers look unused
		case c.Has(Used):
			c.Unset(Used)
			k.fruitless = 0
		case evict(k.hand):
			k.fruitless = 0
		}
	}
	return r.Size() > bytes && k.fruitless < 3*r.Slots() // a whole turn sets backlog, the next uses it
}

// Backlog reports whether most customers wait for scores or a decision, so that evicting the others
// is not enough.
func (k *Clock) Backlog() bool { return k.backlog }

// Wake tells the clock that customers are no longer pinned.
func (k *Clock) Wake() { k.fruitless = 0 }

// AddCold marks a customer as cold, until it is used.
func (k *Clock) AddCold(slot uint32) { k.cold = append(k.cold, slot) }

// EvictCold calls evict with the cold customers that are not pinned. It returns the bytes of those
// that wait for a checkpoint.
func (k *Clock) EvictCold(r *Table, evict func(slot uint32) bool) (unsaved int64) {
	k.cold = slices.DeleteFunc(k.cold, func(slot uint32) bool {
		if !r.InUse(slot) || r.At(slot).Has(Used) {
			return true
		}
		c := r.At(slot)
		if c.Has(Changed | InCheckpoint) {
			unsaved += int64(c.need())
		}
		return !c.Has(Pinned) && evict(slot)
	})
	return unsaved
}
