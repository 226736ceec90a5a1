package behavior

import (
	"bytes"
	"cmp"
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

// Validate checks that a record or a page can be read, and is encoded as this package does it. An
// empty record is valid. Errors are *messages.CorruptError.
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
	if r.hasFlag(flagIndex) {
		if !r.IsPage() || len(p.items)%indexEntrySize != 0 {
			return corrupt("is a damaged page of the index")
		}
		return nil
	}
	if err := cmp.Or(p.checkEvents(), p.checkSummary(), checkItems(p.items)); err != nil || r.IsPage() {
		return err
	}
	if again := p.encode(); !bytes.Equal(again, r) {
		return corrupt("is not canonical: it differs in byte %d", differs(again, r))
	}
	return nil
}

func (p *person) checkEvents() error {
	known := func(k Kind) bool { return k > 0 && k < Kinds }
	valid := sorted(p.touches) && sorted(p.voids) && !slices.ContainsFunc(p.touches, func(t touch) bool { return !known(t.kind) }) &&
		slices.IsSortedFunc(p.changes, func(a, b change) int { return cmp.Compare(a.key, b.key) })
	for _, notes := range p.notes {
		valid = valid && sorted(notes) && !slices.ContainsFunc(notes, func(n note) bool { return !known(n.kind) })
	}
	if !valid {
		return corrupt("has events of unknown kinds, or events that are not in order")
	}
	return nil
}

func (p *person) checkSummary() error {
	h, departments := &p.header, len(p.departments)/4
	if departments > 32*h.u8(hWords) {
		return corrupt("has %d departments, and masks of %d", departments, 32*h.u8(hWords))
	}
	last, n, ascending := int32(noDay), uint32(0), true
	for day := range oldDays(p.oldDays) {
		ascending, last, n = ascending && day > last && day >= -stampBias, day, n+1
	}
	if last != h.i32(hLastOldDay) || n != h.u32(hOldDays) || n > 0 && h.u16(hRows) < SequenceDays {
		return corrupt("has other old shopping days than its header says")
	}
	for r := row(p.rows); len(r) > 0; r = r[h.rowSize():] {
		ascending, last = ascending && r.at().day() > last, r.at().day()
		for w := range h.u8(hWords) {
			if m := r.mask(w); m != 0 && w<<5+bits.Len32(m) > departments {
				return corrupt("has a day with more than its %d departments", departments)
			}
		}
	}
	if !ascending || last > maxDay {
		return corrupt("has shopping days that are not in order")
	}
	return nil
}

func checkItems(b []byte) error {
	var memory [1]version
	it := item{versions: memory[:0]}
	for r := (reader{b: b}); r.more(); {
		if !it.decode(r.bytes()) {
			return corrupt("has an order that cannot be read")
		}
	}
	return nil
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
