package behavior

import (
	"bytes"
	"fmt"
	"math/bits"
	"slices"

	"footfall/messages"
)

// Load checks a stored record and returns it, in the memory of b. Errors are
// *messages.CorruptError.
func Load(b []byte) (Record, error) {
	r := Record(b)
	if len(r) == 0 {
		return nil, corrupt("is empty")
	}
	if r[0] != recordVersion {
		return nil, corrupt("has layout %d, this program reads only layout %d", r[0], recordVersion)
	}
	if err := r.Validate(); err != nil {
		return nil, err
	}
	return r, nil
}

// Validate checks that a record is the canonical encoding of a customer's state. After orders have
// left, it may name departments that no order has, and be longer than the others need: see
// [Record.Tidy]. An empty record is valid. Errors are *messages.CorruptError.
func (r Record) Validate() error {
	if len(r) == 0 {
		return nil
	}
	if len(r) < headerSize {
		return corrupt("has %d bytes, less than a header", len(r))
	}
	p, _ := people.Get().(*person)
	defer p.release()
	if !p.load(r) {
		return corrupt("has parts that do not fit into its %d bytes", len(r))
	}
	if err := p.check(); err != nil {
		return err
	}
	if again := p.bytes(); !bytes.Equal(again, r) {
		return corrupt("is not canonical: it differs in byte %d", differs(again, r))
	}
	return nil
}

// Tidy returns a record without what only orders needed that have left. The same state has one tidy
// record.
func (r Record) Tidy() Record {
	if len(r) == 0 {
		return nil
	}
	p := decoded(r)
	defer p.release()
	return slices.Clone(p.encode())
}

// check checks what encode relies on.
func (p *person) check() error {
	for i := range p.touches {
		if k := p.touches[i].kind; k == 0 || k >= Kinds {
			return corrupt("has an event of kind %d", k)
		}
	}
	if !sorted(p.orders) || !sorted(p.touches) || !sorted(p.refunds) || !sorted(p.campaigns) || !sorted(p.redemptions) || !sorted(p.voids) {
		return corrupt("has events that are not in order")
	}
	if !slices.IsSortedFunc(p.changes, func(a, b change) int { return int(int64(a.key) - int64(b.key)) }) {
		return corrupt("has changes that are not in order")
	}
	if len(p.departments) > 32*p.words {
		return corrupt("has %d departments, and masks of %d", len(p.departments), 32*p.words)
	}
	for i, name := range p.departments {
		if slices.Contains(p.departments[:i], name) {
			return corrupt("has a department twice")
		}
	}
	for i := range p.orders {
		for w, m := range p.masks[p.orders[i].mask:][:p.words] {
			if last := w<<5 + bits.Len32(m); m != 0 && last > len(p.departments) {
				return corrupt("has an order of department %d, but only %d departments", last, len(p.departments))
			}
		}
	}
	for last, b := uint64(0), p.keys; len(b) > 0; b = b[keySize:] {
		key, _ := leftKeyOf(b)
		if len(b) < len(p.keys) && key <= last {
			return corrupt("has keys that are not in order")
		}
		last = key
	}
	last, n := int32(noDay), 0
	for day := range leftDays(p.days) {
		if day <= last || day > maxDay {
			return corrupt("has shopping day %d after day %d", day, last)
		}
		last = day
		n++
	}
	if last != p.left.baseDay {
		return corrupt("has base day %d, its days end with %d", p.left.baseDay, last)
	}
	if p.left.baseGap != p.baseGap() {
		return corrupt("has base gap %v, its days %v", p.left.baseGap, p.baseGap())
	}
	return nil
}

func (p *person) baseGap() (gap float64) {
	last := int32(noDay)
	for day := range leftDays(p.days) {
		if last != noDay {
			gap = ewma(gap, day-last)
		}
		last = day
	}
	return gap
}

func sorted[E any, P hasEntry[E]](list []E) bool {
	for i := 1; i < len(list); i++ {
		a, b := P(&list[i-1]).ref(), P(&list[i]).ref()
		if a.at > b.at || a.at == b.at && a.key > b.key {
			return false
		}
	}
	return true
}

func differs(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}

func corrupt(format string, args ...any) error {
	return &messages.CorruptError{What: "customer record", Reason: fmt.Sprintf(format, args...)}
}
