package residents

import (
	"iter"
	"math/bits"
)

// SlotSet is a set of slots.
type SlotSet []uint64

// Set adds or removes a slot.
func (b *SlotSet) Set(slot uint32, in bool) {
	at := int(slot / 64)
	if at >= len(*b) {
		if !in {
			return
		}
		*b = append(*b, make([]uint64, at+1-len(*b))...)
	}
	if in {
		(*b)[at] |= 1 << (slot % 64)
	} else {
		(*b)[at] &^= 1 << (slot % 64)
	}
}

// Len returns the number of slots in the set.
func (b SlotSet) Len() (n int) {
	for _, word := range b {
		n += bits.OnesCount64(word)
	}
	return n
}

// From yields the slots from slot on, in ascending order.
func (b SlotSet) From(slot uint32) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for at := int(slot / 64); at < len(b); at++ {
			word := b[at]
			if at == int(slot/64) {
				word &= ^uint64(0) << (slot % 64)
			}
			for ; word != 0; word &= word - 1 {
				if !yield(uint32(at*64 + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}
