package behavior

import (
	"encoding/binary"
	"math"
)

// FoldVersion changes whenever the same log would give different customer state.
const FoldVersion = 3

// Record is the encoding of one customer's folded state; it does not name the customer. nil is a
// customer without events. All integers are little-endian. The sections are:
//
//	header       see the constants below
//	departments  u32 each: hashes, in the order of the bits of a row's mask
//	parts        data that few customers have (person.go)
//	touches      16 bytes each, by time: views and updates of the last seven days
//	old days     shopping days without a row, ascending (summary.go)
//	rows         recent shopping days, ascending (summary.go)
//	items        the orders and refunds that are not in pages yet (item.go)
//
// Departments, old days, rows and the sums in the header are a cache of the order history.
type Record []byte

const recordVersion = 4

// The flags of a record.
const (
	// flagRedirect: the customer is known under another ID, whose record has the history.
	flagRedirect = 1 << iota
	// flagKnown: the customer was identified, or another ID was identified as this customer.
	flagKnown
	// flagShared: a day has more than SharedOrders orders.
	flagShared
	// flagChanges: there are voids or earlier contents of touches.
	flagChanges
	// flagPage: the record is a page of a customer. flagIndex: it is a page of the index.
	flagPage
	flagIndex
)

const (
	// RecentDays is the age, relative to the last shopping day, up to which a record has the sums
	// of each day.
	RecentDays = 84
	// SequenceDays is the number of shopping days whose sums a record has whatever their age.
	SequenceDays = 10
	// TouchDays is the age, relative to the newest event, up to which views and updates are kept.
	TouchDays = 7
	// CartDays is the age, relative to the newest event, up to which cart changes count.
	CartDays = 35
	// CustomDays is the age, relative to the newest event, up to which custom events are kept.
	CustomDays = 400
	// MaxCustom is the maximum number of custom events of one name that a record keeps.
	MaxCustom = 200
	// SharedOrders is the maximum number of orders that one person has on a day. An ID with more is
	// a shared ID, such as a till's walk-in customer.
	SharedOrders = 200
	// MaxDepartments is the number of departments that features distinguish. Further departments
	// share bits.
	MaxDepartments = 32 * maxWords

	maxWords   = 32
	headerSize = 92
	touchSize  = 16
	noDay      = math.MinInt32

	// maxMoney bounds the sums of an order and of a day: 2.8·10¹⁰ units.
	maxMoney = 1<<48 - 1

	ewmaWeight = 0.15
)

// The types of header fields. Constants of these types are offsets in the header.
type (
	u8Field  int
	u16Field int
	i32Field int
	u32Field int
	i64Field int
	f64Field int
)

// The fields of the header. Money is in ten-thousandths, times are in Unix milliseconds.
const (
	hVersion       u8Field  = 0
	hFlags         u8Field  = 1
	hWords         u8Field  = 2  // words of a row's mask: a power of two up to maxWords
	hDepartments   u16Field = 4  // number of departments
	hRows          u16Field = 6  // number of rows
	hPartBytes     u32Field = 8  // size of the parts
	hTouches       u32Field = 12 // number of touches
	hOldDayBytes   u32Field = 16 // size of the old days
	hNewestDay     i32Field = 20 // day of the newest event that ever arrived
	hLastEvent     i64Field = 24 // time of the newest event
	hGap           f64Field = 32 // gap_ewma over all gaps; 0 without a gap
	hPurchases     u32Field = 40 // orders that count
	hLastOldDay    i32Field = 44 // the last of the old days
	hSpend         i64Field = 48 // paid for all orders, less refunds
	hDiscount      i64Field = 56
	hFirstDaySpend i64Field = 64
	hLastPaid      i64Field = 72 // paid for the last order, less refunds
	hLastItem      i64Field = 80 // time of the newest order or refund, or void of one
	hOldDays       u32Field = 88 // number of old days
)

// header is a view of a record's header with typed fields.
type header [headerSize]byte

func (r Record) head() *header { return (*header)(r) }

func (h *header) u8(f u8Field) int      { return int(h[f]) }
func (h *header) u16(f u16Field) int    { return int(binary.LittleEndian.Uint16(h[f : f+2])) }
func (h *header) i32(f i32Field) int32  { return int32(binary.LittleEndian.Uint32(h[f : f+4])) }
func (h *header) u32(f u32Field) uint32 { return binary.LittleEndian.Uint32(h[f : f+4]) }
func (h *header) i64(f i64Field) int64  { return int64(binary.LittleEndian.Uint64(h[f : f+8])) }
func (h *header) f64(f f64Field) float64 {
	return math.Float64frombits(binary.LittleEndian.Uint64(h[f : f+8]))
}

func (h *header) setU8(f u8Field, v int)      { h[f] = byte(v) }
func (h *header) setU16(f u16Field, v int)    { binary.LittleEndian.PutUint16(h[f:f+2], uint16(v)) }
func (h *header) setI32(f i32Field, v int32)  { binary.LittleEndian.PutUint32(h[f:f+4], uint32(v)) }
func (h *header) setU32(f u32Field, v uint32) { binary.LittleEndian.PutUint32(h[f:f+4], v) }
func (h *header) setI64(f i64Field, v int64)  { binary.LittleEndian.PutUint64(h[f:f+8], uint64(v)) }
func (h *header) setF64(f f64Field, v float64) {
	binary.LittleEndian.PutUint64(h[f:f+8], math.Float64bits(v))
}

// emptyHeader is the header of a record without events.
var emptyHeader = func() (h header) {
	h.setU8(hVersion, recordVersion)
	h.setU8(hWords, 1)
	h.setI32(hNewestDay, noDay)
	h.setI32(hLastOldDay, noDay)
	return h
}()

// The offsets of the sections of a record.

func (h *header) partsAt() int   { return headerSize + 4*h.u16(hDepartments) }
func (h *header) touchesAt() int { return h.partsAt() + int(h.u32(hPartBytes)) }
func (h *header) oldDaysAt() int { return h.touchesAt() + touchSize*int(h.u32(hTouches)) }
func (h *header) rowsAt() int    { return h.oldDaysAt() + int(h.u32(hOldDayBytes)) }
func (h *header) itemsAt() int   { return h.rowsAt() + h.rowSize()*h.u16(hRows) }
func (h *header) rowSize() int   { return rowBase + 4*h.u8(hWords) }

func (r Record) departments() []byte { return r[headerSize:r.head().partsAt()] }

func (r Record) items() []byte {
	if len(r) == 0 {
		return nil
	}
	return r[r.head().itemsAt():]
}

func (r Record) hasFlag(flags int) bool { return len(r) > 0 && r.head().u8(hFlags)&flags != 0 }

// stamp is a calendar day and a time, in 45 bits. Stamps sort by day, then by time.
type stamp uint64

const (
	stampDayBits = 28
	stampBias    = 2 // days before 1970 that local time may reach
)

// stampOf returns the stamp of a time in Unix milliseconds, whose calendar day is given.
func stampOf(day int32, ms int64) stamp {
	start := (int64(day) - 1) * dayMillis
	return stamp(day+stampBias)<<stampDayBits | stamp(ms-start)
}

func (s stamp) day() int32 { return int32(s>>stampDayBits) - stampBias }

// time returns the time in Unix milliseconds.
func (s stamp) time() int64 {
	return (int64(s.day())-1)*dayMillis + int64(s&(1<<stampDayBits-1))
}

// Exists reports whether the record has a customer's history: false for an empty record, for a
// page, and for an ID that redirects to another one.
func (r Record) Exists() bool { return len(r) > 0 && !r.hasFlag(flagRedirect|flagPage) }

// Shared reports whether the ID stands for many people: a day has more than [SharedOrders] orders.
func (r Record) Shared() bool { return r.hasFlag(flagShared) }

// LastEvent returns the time of the newest event, in Unix milliseconds.
func (r Record) LastEvent() int64 {
	if len(r) == 0 {
		return 0
	}
	return r.head().i64(hLastEvent)
}

// grownCapacity returns the capacity for a record that has outgrown its memory: one more order and
// an eighth, in steps of 32.
func grownCapacity(size int) int { return (size + size/8 + 127) &^ 31 }

// splice replaces size bytes at an offset by n bytes with arbitrary content.
func (r Record) splice(at, size, n int) Record {
	tail, total := r[at+size:], len(r)-size+n
	if total > cap(r) {
		r = append(make(Record, 0, grownCapacity(total)), r[:at]...)
	}
	r = r[:total]
	copy(r[at+n:], tail)
	return r
}

// replace replaces size bytes at an offset by other bytes.
func (r Record) replace(at, size int, with []byte) Record {
	r = r.splice(at, size, len(with))
	copy(r[at:], with)
	return r
}

func addSaturated(a, b int64) int64 {
	s := a + b
	if (a^s)&(b^s) < 0 {
		return math.MaxInt64 ^ (a >> 63)
	}
	return s
}

// ewma adds a gap to a moving average m, which is 0 before the first gap. A gap is at least one
// day, so m never becomes 0 again.
func ewma(m float64, gap int32) float64 {
	if m == 0 {
		return float64(gap)
	}
	return m + float64(ewmaWeight*float64(float64(gap)-m))
}
