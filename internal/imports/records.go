package imports

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"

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

func (r *record) encode(b []byte) []byte {
	flags := byte(0)
	if r.refund {
		flags |= 1
	}
	if r.unnumbered {
		flags |= 2
	}
	b = append(b, byte(r.origin), byte(r.state), flags)
	for _, n := range [...]int64{r.at, r.amount, r.applied, r.held, r.version} {
		b = binary.AppendVarint(b, n)
	}
	for _, s := range [...]string{r.id, r.order, r.customer, r.otherIDs, r.store, r.lines, r.eventID, r.source} {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return b
}

func (r *record) decode(b []byte) {
	*r = record{origin: origin(b[0]), state: state(b[1]), refund: b[2]&1 != 0, unnumbered: b[2]&2 != 0}
	b = b[3:]
	for _, n := range [...]*int64{&r.at, &r.amount, &r.applied, &r.held, &r.version} {
		v, size := binary.Varint(b)
		*n, b = v, b[size:]
	}
	text, at := string(b), 0
	for _, s := range [...]*string{&r.id, &r.order, &r.customer, &r.otherIDs, &r.store, &r.lines, &r.eventID, &r.source} {
		length, size := binary.Uvarint(b[at:])
		at += size + int(length)
		*s = text[at-int(length) : at]
	}
}

// spoolMemory is how many bytes a spool keeps in memory.
const spoolMemory = 4 << 20

// spool is a list of byte strings in bounded memory. The first error of add is returned by each.
type spool struct {
	dir    string
	n      int64
	buffer []byte
	file   *os.File
	size   int64 // of the file
	err    error
}

func (s *spool) add(entry []byte) {
	s.n++
	s.buffer = append(binary.AppendUvarint(s.buffer, uint64(len(entry))), entry...)
	if len(s.buffer) < spoolMemory {
		return
	}
	if s.file == nil && s.err == nil {
		if s.file, s.err = os.CreateTemp(s.dir, "footfall-import-"); s.err == nil {
			s.err = os.Remove(s.file.Name()) // so that it disappears with the process
		}
	}
	if s.err == nil {
		_, s.err = s.file.Write(s.buffer)
	}
	s.size, s.buffer = s.size+int64(len(s.buffer)), s.buffer[:0]
}

// each calls visit with every entry, which is valid until visit returns.
func (s *spool) each(visit func([]byte) error) error {
	if s.err != nil {
		return fmt.Errorf("temporary file: %w", s.err)
	}
	var all io.Reader = bytes.NewReader(s.buffer)
	if s.file != nil {
		all = io.MultiReader(io.NewSectionReader(s.file, 0, s.size), all)
	}
	in := bufio.NewReaderSize(all, 64<<10)
	var entry []byte
	for range s.n {
		size, err := binary.ReadUvarint(in)
		if err == nil {
			entry = append(entry[:0], make([]byte, size)...)
			_, err = io.ReadFull(in, entry)
		}
		if err != nil {
			return fmt.Errorf("temporary file: %w", err)
		}
		if err := visit(entry); err != nil {
			return err
		}
	}
	return nil
}

// clear empties the spool and frees its file.
func (s *spool) clear() {
	if s.file != nil {
		_ = s.file.Close() // its content is no longer needed
	}
	*s = spool{dir: s.dir}
}
