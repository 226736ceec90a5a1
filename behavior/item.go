package behavior

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// item is an order or a refund with all its versions.
//
// Its encoding is its size, then the ID, flags, the settlement and the index of the current version
// if they are not the usual ones, and the versions.
type item struct {
	id   uint64
	kind Kind // Purchase or Refund
	// versions are in the order of the log. current is the index of the one that applies.
	versions []version
	current  int
	settlement

	// The following fields are only set in a ledger.

	segment *segment
	touched bool
	// stored is the effect when the item was decoded, summed the effect that the summary contains.
	stored, summed effect
	// eventID is the ID's text, which outlives the versions when an import is retracted.
	eventID string
}

// version is one report of an order or refund, or a void of it.
type version struct {
	at               stamp
	digest, revision uint32
	void             bool
	// source is the import of a restatement, 0 for a live event.
	source uint64
	// asOf says how new the version is, in Unix milliseconds.
	asOf int64
	// number is the hash of an order's number, or of the number that a refund names; 0 for none.
	number           uint64
	amount, discount int64
	// content has the texts and the lines: see appendContent.
	content []byte
	// applied is set by resolve if the version was current under the current revision.
	applied bool
}

// settlement is the result of assigning refunds to orders.
type settlement struct {
	// repaid is the amount that an order has got back, or the part of a refund that reduces orders.
	repaid int64
	// matched is set if a refund has found an order, outranked if other reports of the same money
	// count instead of it.
	matched, outranked bool
	// returns lists the lines of an order that refunds name: index, amount and quantity of each.
	returns string
}

// effect is everything about an item that others depend on. The zero value is the effect of an item
// without versions.
type effect struct {
	// live is set unless the item is void. unnamed is set for a refund that names no order.
	live, unnamed    bool
	at               stamp
	amount, discount int64
	// content is a hash. Unlike the digest, it depends on the order of the lines.
	content uint64
	settlement
}

// counts reports whether an order counts: it is neither void nor fully refunded.
func (e *effect) counts() bool { return e.live && counts(e.amount, e.repaid) }

func counts(paid, repaid int64) bool { return repaid == 0 || repaid < paid }

func (it *item) effect() effect {
	if len(it.versions) == 0 {
		return effect{}
	}
	v := it.version()
	if v.void {
		return effect{at: v.at}
	}
	return effect{true, it.kind == Refund && v.number == 0, v.at, v.amount, v.discount, xxhash.Sum64(v.content), it.settlement}
}

func (it *item) version() *version { return &it.versions[it.current] }

// isLive reports whether the item is of a kind, and not void.
func (it *item) isLive(kind Kind) bool {
	return it.kind == kind && len(it.versions) > 0 && !it.version().void
}

// compareItems orders items by time, then by ID.
func compareItems(a, b *item) int {
	return cmp.Or(cmp.Compare(a.version().at, b.version().at), cmp.Compare(a.id, b.id))
}

// maxVersions bounds the versions of an item.
const maxVersions = 64

// resolve returns the index of the version that applies, and the revision of the item.
func resolve(versions []version) (current int, revision uint32) {
	for i := range versions {
		v := &versions[i]
		if v.applied = i == 0 || v.replaces(versions[:i], current, revision); !v.applied {
			continue
		}
		if i == 0 || v.source == 0 && v.revision > revision {
			revision = v.revision
			for k := range versions[:i] {
				versions[k].applied = false
			}
		}
		current = i
	}
	return current, revision
}

// replaces reports whether a version replaces the current one of the earlier versions.
func (v *version) replaces(earlier []version, current int, revision uint32) bool {
	old := &earlier[current]
	switch {
	case v.source != 0:
		return v.asOf >= old.asOf
	case v.revision != revision:
		return v.revision > revision
	case old.void:
		return v.void && v.at > old.at
	case v.revision == 0 && !v.void: // a web page reports an order whenever it is opened
		return false
	}
	return !slices.ContainsFunc(earlier, func(e version) bool { return e.applied && e.digest == v.digest && e.void == v.void })
}

// add adds a version. It returns the outcome, and whether the item has changed.
func (it *item) add(v version) (out Outcome, changed bool) {
	n := len(it.versions)
	if slices.ContainsFunc(it.versions, v.repeats) {
		return Repeated, false
	}
	_, revision := resolve(it.versions)
	versions := append(it.versions, v) //nolint:gocritic // the item keeps its versions if this one is ignored
	current, _ := resolve(versions)
	if current < n && v.source == 0 && !slices.ContainsFunc(versions, func(v version) bool { return v.source != 0 }) {
		return Repeated, false // no retract can make it apply
	}
	old := version{void: true}
	if n > 0 {
		old = *it.version()
	}
	switch {
	case current < n:
		out = Repeated
	case v.void && !old.void:
		out = Applied
	case v.void && n > 0 && (v.source != 0 || v.revision == revision):
		out = Repeated
	case v.void:
		out = Held
	case n == 0:
		out = Applied
	case v.source != 0 && !old.void && v.digest == old.digest:
		out = Repeated
	default:
		out = Corrected
	}
	it.setVersions(versions)
	return out, true
}

// repeats reports whether a version is the same report as another one.
func (v version) repeats(other version) bool {
	return v.digest == other.digest && v.void == other.void && v.revision == other.revision && v.source == other.source &&
		(v.source == 0 || v.asOf == other.asOf)
}

// setVersions replaces the versions. Beyond maxVersions, it drops the oldest versions without which
// the result is the same.
func (it *item) setVersions(versions []version) {
	current, revision := resolve(versions)
	for i := 0; len(versions) > maxVersions && i < len(versions); {
		fewer := slices.Delete(slices.Clone(versions), i, i+1)
		if c, r := resolve(fewer); i != current && r == revision && fewer[c].repeats(versions[current]) {
			versions, current = fewer, c
		} else {
			i++
		}
	}
	it.versions, it.current = versions, current
}

// mergeVersions interleaves the versions that two IDs of a person have of an item. Each list keeps
// its order; between the lists, the time of acceptance replaces the order of the log.
func mergeVersions(a, b []version) (out []version) {
	for len(a)+len(b) > 0 {
		if len(a) == 0 || len(b) > 0 && cmp.Or(
			cmp.Compare(b[0].asOf, a[0].asOf), cmp.Compare(b[0].tieRank(a), a[0].tieRank(b)), cmp.Compare(b[0].digest, a[0].digest)) < 0 {
			a, b = b, a
		}
		if !slices.ContainsFunc(out, a[0].repeats) {
			out = append(out, a[0])
		}
		a = a[1:]
	}
	return out
}

// tieRank orders equally new versions in a merge, the lowest first. other has the remaining versions
// of the other ID. An import that moves an order voids it under the other ID, and several imports of
// one file are equally new. So a version waits for the restated voids of the other ID, above all for
// the void of its own import.
func (v *version) tieRank(other []version) int {
	if v.void {
		return 0
	}
	rank := 1
	for i := range other {
		if o := &other[i]; o.void && o.source != 0 && o.asOf == v.asOf {
			rank = max(rank, 2+bit(o.source == v.source, 1))
		}
	}
	return rank
}

// The flags of an encoded item.
const (
	itemRefund = 1 << iota
	itemRepaid
	itemMatched
	itemOutranked
	itemCurrent
)

// The flags of an encoded version.
const (
	versionVoid = 1 << iota
	versionRevision
	versionSource
	versionNumber
	versionSameContent
)

// appendItem appends the encoding of an item.
func appendItem(b []byte, it *item) []byte {
	start := len(b)
	repaid := it.repaid != 0 || it.returns != ""
	b = binary.LittleEndian.AppendUint64(append(b, 0), it.id)
	b = append(b, byte(bit(it.kind == Refund, itemRefund)|bit(repaid, itemRepaid)|bit(it.matched, itemMatched)|
		bit(it.outranked, itemOutranked)|bit(it.current > 0, itemCurrent)))
	if repaid {
		b = appendText(appendScaled(b, it.repaid, cent), it.returns)
	}
	if it.current > 0 {
		b = binary.AppendUvarint(b, uint64(it.current))
	}
	for i := range it.versions {
		v := &it.versions[i]
		b = appendVersion(b, v, it.id, i > 0 && string(v.content) == string(it.versions[i-1].content))
	}
	size := len(b) - start - 1
	if size < 0x80 {
		b[start] = byte(size)
		return b
	}
	var prefix [binary.MaxVarintLen64]byte
	return slices.Replace(b, start, start+1, prefix[:binary.PutUvarint(prefix[:], uint64(size))]...)
}

func appendVersion(b []byte, v *version, id uint64, sameContent bool) []byte {
	b = append(b, byte(bit(v.void, versionVoid)|bit(v.revision != 1, versionRevision)|bit(v.source != 0, versionSource)|
		bit(v.number != id, versionNumber)|bit(sameContent, versionSameContent)))
	b = binary.LittleEndian.AppendUint32(appendNumber(b, 6, uint64(v.at)), v.digest)
	if v.revision != 1 {
		b = binary.AppendUvarint(b, uint64(v.revision))
	}
	if v.source != 0 {
		b = binary.LittleEndian.AppendUint64(b, v.source)
	}
	if v.number != id {
		b = binary.LittleEndian.AppendUint64(b, v.number)
	}
	b = appendScaled(appendScaled(appendScaled(b, v.asOf-v.at.time(), second), v.amount, cent), v.discount, cent)
	if sameContent {
		return b
	}
	return appendText(b, v.content)
}

// decode decodes an item without its size, and reports whether it is valid. It reuses the memory of
// the versions, whose contents point into b.
func (it *item) decode(b []byte) bool {
	r := reader{b: b}
	it.id = r.number(8)
	flags := r.number(1)
	it.kind, it.current, it.versions = Purchase, 0, it.versions[:0]
	if flags&itemRefund != 0 {
		it.kind = Refund
	}
	it.settlement = settlement{matched: flags&itemMatched != 0, outranked: flags&itemOutranked != 0}
	if flags&itemRepaid != 0 {
		it.repaid, it.returns = r.scaled(cent), r.text()
	}
	if flags&itemCurrent != 0 {
		it.current = int(uint32(r.uvarint()))
	}
	var content []byte
	for r.more() {
		flags := r.number(1)
		v := version{at: stamp(r.number(6)), digest: uint32(r.number(4)), revision: 1, void: flags&versionVoid != 0, number: it.id}
		if flags&versionRevision != 0 {
			v.revision = uint32(r.uvarint())
		}
		if flags&versionSource != 0 {
			v.source = r.number(8)
		}
		if flags&versionNumber != 0 {
			v.number = r.number(8)
		}
		v.asOf, v.amount, v.discount = v.at.time()+r.scaled(second), r.scaled(cent), r.scaled(cent)
		if flags&versionSameContent == 0 {
			content = r.bytes()
		}
		v.content = content
		it.versions = append(it.versions, v)
	}
	return !r.bad && it.current < len(it.versions)
}

// versionOf returns the version that an event reports. Its content is in the memory of buffer.
func versionOf(ev *Event, at stamp, buffer []byte) version {
	v := version{
		at: at, digest: ev.Digest, revision: ev.Revision, void: ev.Kind == Void, source: ev.Import, asOf: cmp.Or(ev.AsOf, ev.Time),
		number: ev.Order, amount: clampMoney(ev.Spend), discount: clampMoney(ev.Discount), content: appendContent(buffer[:0], ev),
	}
	if v.source != 0 {
		v.revision = 1
	}
	if ev.Kind != Refund && v.number == 0 {
		v.number = ev.ID
	}
	return v
}

// The flags of a content.
const (
	contentNumber = 1 << iota
	contentStore
	contentChannel
	contentCharges
)

// appendContent appends the event's ID, flags, the texts and charges that it has, and its lines.
func appendContent(b []byte, ev *Event) []byte {
	charges := ev.Shipping != 0 || ev.Tax != 0
	b = append(appendText(b, ev.EventID), byte(bit(ev.Number != "", contentNumber)|bit(ev.Store != "", contentStore)|
		bit(ev.Channel != "", contentChannel)|bit(charges, contentCharges)))
	for _, s := range [...]string{ev.Number, ev.Store, ev.Channel} {
		if s != "" {
			b = appendText(b, s)
		}
	}
	if charges {
		b = appendScaled(appendScaled(b, ev.Shipping, cent), ev.Tax, cent)
	}
	for i := range ev.Lines {
		l := &ev.Lines[i]
		b = appendText(appendText(b, l.ProductID), l.Department)
		b = appendScaled(appendScaled(appendScaled(b, quantityOf(l), piece), l.Amount, cent), l.Discount, cent)
	}
	return b
}

// quantityOf returns the quantity of a line in thousandths.
func quantityOf(l *Line) int64 { return int64(l.Quantity)*piece + int64(l.Thousandths) }

// order decodes the current version into an Order, which points into the item's memory.
func (it *item) order(o *Order) {
	v := it.version()
	r := reader{b: v.content}
	*o = Order{EventID: r.text(), Time: v.at.time(), Day: v.at.day(), Paid: v.amount, Discount: v.discount, Repaid: it.repaid, returns: it.returns}
	flags := r.number(1)
	if flags&contentNumber != 0 {
		o.Number = r.text()
	}
	if flags&contentStore != 0 {
		o.Store = r.text()
	}
	if flags&contentChannel != 0 {
		o.Channel = r.text()
	}
	if flags&contentCharges != 0 {
		o.Shipping, o.Tax = r.scaled(cent), r.scaled(cent)
	}
	o.lines = r.b
}

// line reads a line as it was sold.
func (r *reader) line() OrderLine {
	return OrderLine{ProductID: r.text(), Department: r.text(), Quantity: r.scaled(piece), Amount: r.scaled(cent), Discount: r.scaled(cent)}
}
