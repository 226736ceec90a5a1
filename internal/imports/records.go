package imports

import (
	"encoding/binary"
	"strings"
	"unsafe"

	"github.com/cespare/xxhash/v2"
)

// record is an order or a refund, as the files or the cluster have it. Times are in Unix
// milliseconds, and money is in ten-thousandths.
type record struct {
	origin origin
	state  state
	refund bool
	// unnumbered is set if the files have no number for the order, so that its ID is only its time.
	unnumbered bool
	// id is the number of an order or the event_id of a refund, and order the number that a refund
	// names.
	id, order string
	// eventID is the event_id of an order of the cluster, if that is not its number.
	eventID  string
	customer string
	// otherIDs has the person's other IDs in the cluster, separated by NUL.
	otherIDs string
	store    string
	// source is the ID of the other import that wrote a record of the cluster.
	source string
	// lines has the lines of a refund of the cluster, as an encoded Refund.
	lines      string
	at, amount int64

	// applied and held divide a refund of the cluster; other refunds cover the rest. For an order,
	// applied is the refunded amount.
	applied, held int64
	// version says how new the cluster's record is.
	version int64

	// The following fields are set while a group is reconciled.

	// match is the other side's record with the same customer and ID.
	match *record
	// twin is the files' record of an order that the cluster has under another customer or ID.
	twin *record
	fate fate
}

// origin says where a record comes from.
type origin byte

const (
	inFiles origin = iota
	live
	otherImport
	thisImport
	// earlierReading is an import of the same files with another mapping.
	earlierReading
)

// state says whether a record counts.
type state byte

const (
	counts state = iota
	// cancelled is a void in the cluster, or an order for which the files have one.
	cancelled
	// unpaid and excluded orders of the files must not count, but have no event.
	unpaid
	excluded
	// unknown means that the files have the order, but say nothing about it.
	unknown
)

// fate is the decision about a record.
type fate byte

const (
	undecided fate = iota
	isNew
	isUnchanged
	isChanged
	isMoved
	isWithdrawn
	// isOverruled marks both versions if the cluster's is newer and differs.
	isOverruled
	isMissing
)

// belongsTo reports whether an ID is one of the record's person.
func (r *record) belongsTo(customer string) bool {
	if r.customer == customer || r.otherIDs == "" {
		return r.customer == customer
	}
	for id := range strings.SplitSeq(r.otherIDs, "\x00") {
		if id == customer {
			return true
		}
	}
	return false
}

// signed returns the record's amount, negative for a refund.
func (r *record) signed() int64 {
	if r.refund {
		return -r.amount
	}
	return r.amount
}

// eventKey identifies the event of an order or a refund within an import.
func eventKey(customer, id string, refund bool) uint64 {
	key := xxhash.Sum64String(customer)*0x9e3779b97f4a7c15 + xxhash.Sum64String(id)
	if refund {
		return ^key
	}
	return key
}

// The flags of an encoded record.
const (
	refundFlag = 1 << iota
	unnumberedFlag
	// rareFlag is set if the fields follow that most records lack.
	rareFlag
)

func (r *record) encode(b []byte) []byte {
	flags := byte(0)
	if r.refund {
		flags |= refundFlag
	}
	if r.unnumbered {
		flags |= unnumberedFlag
	}
	if r.applied != 0 || r.held != 0 || len(r.order)+len(r.otherIDs)+len(r.lines)+len(r.eventID)+len(r.source) > 0 {
		flags |= rareFlag
	}
	// The fields that adjacent records share come first, so that they compress well.
	b = binary.LittleEndian.AppendUint64(append(b, byte(r.origin), byte(r.state), flags), uint64(r.version))
	b = appendText(appendText(appendText(b, r.customer), r.store), r.id)
	b = binary.AppendVarint(binary.AppendVarint(b, r.at), r.amount)
	if flags&rareFlag != 0 {
		b = binary.AppendVarint(binary.AppendVarint(b, r.applied), r.held)
		for _, text := range [...]string{r.order, r.otherIDs, r.lines, r.eventID, r.source} {
			b = appendText(b, text)
		}
	}
	return b
}

// decode is the inverse of encode. The record's texts share the memory of b.
func (r *record) decode(b []byte) {
	flags := b[2]
	*r = record{origin: origin(b[0]), state: state(b[1]), refund: flags&refundFlag != 0, unnumbered: flags&unnumberedFlag != 0}
	r.version = int64(binary.LittleEndian.Uint64(b[3:]))
	r.customer, b = cutText(b[11:])
	r.store, b = cutText(b)
	r.id, b = cutText(b)
	r.at, b = cutNumber(b)
	if r.amount, b = cutNumber(b); flags&rareFlag != 0 {
		r.applied, b = cutNumber(b)
		r.held, b = cutNumber(b)
		for _, text := range [...]*string{&r.order, &r.otherIDs, &r.lines, &r.eventID, &r.source} {
			*text, b = cutText(b)
		}
	}
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

func cutText(b []byte) (text string, rest []byte) {
	size, n := uint64(b[0]), 1
	if size >= 0x80 {
		size, n = binary.Uvarint(b)
	}
	b = b[n:]
	return unsafe.String(unsafe.SliceData(b), size), b[size:]
}

func cutNumber(b []byte) (number int64, rest []byte) {
	number, n := binary.Varint(b)
	return number, b[n:]
}
