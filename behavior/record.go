package behavior

import (
	"encoding/binary"
	"math"
)

// FoldVersion changes whenever the same log would give different customer state.
const FoldVersion = 2

// Record is the canonical encoding of one customer's folded state; it does not name the customer.
// nil is a customer without events. All integers are little-endian:
//
//	 0  u8   version of the layout, 3
//	 1  u8   flags
//	 2  u8   form of the orders: 1: they have numbers, 2: their amounts take 6 bytes, not 4
//	 3  u8   W, the words of an order's department mask: a power of two up to 32
//	 4  u16  D, the number of departments
//	 6  u16  the number of shopping days that the orders have
//	 8  u32  N, the number of orders
//	12  u32  bytes of what has left the record
//	16  u32  bytes of the parts that few customers have (person.go)
//	20  u32  T, the number of views, cart changes and updates of the last seven days
//	24  i64  time of the newest event, ms
//	32  f64  gap_ewma over all gaps; 0: none
//	40  i32  the days of the newest event and of the newest order that ever arrived, whatever became of them
//	48  u32  × D  departments in the order in which they appeared; a mask has a bit for each
//	    what has left, see below; no bytes if nothing has
//	    parts
//	    16 B × T  touches, by time
//	    orders, by time
//
// What has left:
//
//	 0  u32  K, the number of keys of orders and refunds
//	 4  i32  the newest shopping day; none: the lowest i32
//	 8  f64  gap_ewma over the gaps between these shopping days
//	16  u32  orders
//	20  u32  of these, the ones that were not repaid in full
//	24  i64  sums: paid, discounts, and the spend of the first shopping day
//	48  6 B × K  keys, ascending
//	    shopping days, ascending: the first one, then the gaps, as varints
//
// An order:
//
//	 0  u48  stamp ·8, revision ·2 (0, 1, or 2: see changes), +1 for a busy day
//	 6  u40  key of the event ID; of a busy day, the number of orders
//	11  u32  digest of the content
//	15  u32  paid, in ten-thousandths, then discount; or u48 each
//	    u32  × W  departments
//	    u40  key of the order's number, in a record where one differs from the event ID
type Record []byte

const recordVersion = 3

// The flags of a record.
const (
	// flagRedirect: the customer is known under another ID, whose record has the history.
	flagRedirect = 1 << iota
	// flagSettle: refunds, voids or changes have to be compared with each new order.
	flagSettle
	// flagDated: there are campaigns or redemptions, which leave with time.
	flagDated
	// flagKnown: the customer was identified, or another ID was identified as this customer.
	flagKnown
	_ // unused
	// flagPaged: the keys are in pages.
	flagPaged
	// flagPage: the record is such a page, not a customer.
	flagPage
	// flagBusy: there is a busy day.
	flagBusy
)

const (
	// KeptDays is the age, relative to the newest order, up to which all orders are kept.
	KeptDays = 84
	// SequenceDays is the number of shopping days whose orders are kept whatever their age.
	SequenceDays = 10
	// TouchDays is the age, relative to the newest event, up to which views, cart changes and
	// updates are kept.
	TouchDays = 7
	// BusyOrders is the largest number of orders of a day that are kept one by one.
	BusyOrders = 200
	// MaxDepartments is the number of departments that a record can distinguish. Further
	// departments share bits.
	MaxDepartments = 32 * maxWords

	maxWords   = 32
	headerSize = 48 // also of what has left
	orderBase  = 15 // bytes of an order before its amounts
	numberSize = 5
	touchSize  = 16
	keySize    = 6
	noDay      = math.MinInt32

	// maxMoney bounds the sums of an order: 2.8·10¹⁰ units.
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

const (
	hVersion u8Field = 0
	hFlags   u8Field = 1
	hForm    u8Field = 2
	hWords   u8Field = 3

	hDepartments u16Field = 4
	hShopDays    u16Field = 6

	hOrders    u32Field = 8
	hLeftBytes u32Field = 12
	hPartBytes u32Field = 16
	hTouches   u32Field = 20

	hLastEvent i64Field = 24
	hGap       f64Field = 32

	hNewestDay   i32Field = 40
	hNewestOrder i32Field = 44
)

// The header of what has left.
const (
	lKeys          u32Field = 0
	lDay           i32Field = 4
	lGap           f64Field = 8
	lOrders        u32Field = 16
	lPurchases     u32Field = 20
	lSpend         i64Field = 24
	lDiscount      i64Field = 32
	lFirstDaySpend i64Field = 40
)

// The bits of hForm.
const (
	formNumbers = 1 << iota
	formLong
)

// header is a view of a record's header, or of the header of what has left it, with typed fields.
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

// The offsets of the sections of a record.

func (h *header) leftAt() int    { return headerSize + 4*h.u16(hDepartments) }
func (h *header) partsAt() int   { return h.leftAt() + int(h.u32(hLeftBytes)) }
func (h *header) touchesAt() int { return h.partsAt() + int(h.u32(hPartBytes)) }
func (h *header) ordersAt() int  { return h.touchesAt() + touchSize*int(h.u32(hTouches)) }

// departments returns the record's table of departments.
func (r Record) departments() []byte { return r[headerSize:r.head().leftAt()] }

// nothingLeft is the header of what has left a record that has no such section.
var nothingLeft = func() (l header) {
	l.setI32(lDay, noDay)
	return l
}()

// left returns the header, the keys and the shopping days of what has left the record. They must
// not be changed if there is no such section.
func (r Record) left() (l *header, keys, days []byte) {
	h := r.head()
	n := int(h.u32(hLeftBytes))
	if n == 0 {
		return &nothingLeft, nil, nil
	}
	b := r[h.leftAt():][:n]
	l = (*header)(b)
	split := headerSize + keySize*int(l.u32(lKeys))
	return l, b[headerSize:split], b[split:]
}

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

// orderView is a view of an order's bytes.
type orderView []byte

func (o orderView) bits() uint64   { return binary.LittleEndian.Uint64(o) & (1<<48 - 1) }
func (o orderView) at() stamp      { return stamp(o.bits() >> 3) }
func (o orderView) busy() bool     { return o[0]&1 != 0 }
func (o orderView) key() uint64    { return binary.LittleEndian.Uint64(o[3:]) >> 24 }
func (o orderView) digest() uint32 { return binary.LittleEndian.Uint32(o[11:]) }

// form says how the orders of a record are laid out.
type form struct {
	stride  int    // bytes of an order
	amount  int    // bytes of an amount
	limit   uint64 // the largest amount
	words   int    // of a mask
	numbers bool
}

const shortAmount = 1<<32 - 1

func (h *header) form() form { return formOf(h.u8(hForm), h.u8(hWords)) }

func formOf(bits, words int) form {
	f := form{amount: 4, limit: shortAmount, words: words}
	if bits&formLong != 0 {
		f.amount, f.limit = 6, maxMoney
	}
	f.stride = orderBase + 2*f.amount + 4*words
	if bits&formNumbers != 0 {
		f.numbers = true
		f.stride += numberSize
	}
	return f
}

// last returns the last one of some orders.
func (f *form) last(orders orderView) orderView { return orders[len(orders)-f.stride:] }

func (f *form) paid(o orderView) int64 {
	return int64(binary.LittleEndian.Uint64(o[orderBase:]) & f.limit)
}

func (f *form) discount(o orderView) int64 {
	return int64(binary.LittleEndian.Uint64(o[orderBase+f.amount:]) & f.limit)
}

func (f *form) mask(o orderView, word int) uint32 {
	return binary.LittleEndian.Uint32(o[orderBase+2*f.amount+4*word:])
}

func (f *form) setPaid(o orderView, v int64) {
	for i := range f.amount {
		o[orderBase+i] = byte(v >> (8 * i))
	}
}

// number returns the key of the order's number. o must end with the order.
func (f *form) number(o orderView) uint64 {
	if !f.numbers {
		return rekey(o.key(), Purchase, orderNumber)
	}
	return binary.LittleEndian.Uint64(o[f.stride-8:]) >> 24
}

// put writes an order.
func (f *form) put(o orderView, bits, key uint64, digest uint32, paid, discount int64, mask []uint32, number uint64) {
	o = o[:f.stride]
	binary.LittleEndian.PutUint64(o, bits|key<<48)
	binary.LittleEndian.PutUint64(o[8:], key>>16|uint64(digest)<<24)
	// Each of these writes more than its field, which the next one corrects.
	binary.LittleEndian.PutUint64(o[orderBase:], uint64(paid))
	binary.LittleEndian.PutUint64(o[orderBase+f.amount:], uint64(discount))
	o = o[orderBase+2*f.amount:]
	for _, m := range mask {
		binary.LittleEndian.PutUint32(o, m)
		o = o[4:]
	}
	if f.numbers {
		binary.LittleEndian.PutUint32(o, uint32(number))
		o[4] = byte(number >> 32)
	}
}

// Exists reports whether the record has a customer's history: false for an empty record, for a
// page, and for an ID that redirects to another one.
func (r Record) Exists() bool { return len(r) > 0 && r.head().u8(hFlags)&(flagRedirect|flagPage) == 0 }

// LastEvent returns the time of the newest event, in Unix milliseconds.
func (r Record) LastEvent() int64 {
	if len(r) == 0 {
		return 0
	}
	return r.head().i64(hLastEvent)
}

// grownCapacity returns the capacity for a record that has outgrown its memory: one more order and
// an eighth, in steps of 32.
func grownCapacity(size int) int { return (size + size/8 + 63) &^ 31 }

func addSaturated(a, b int64) int64 {
	s := a + b
	if (a^s)&(b^s) < 0 {
		return math.MaxInt64 ^ (a >> 63)
	}
	return s
}

func subSaturated(a, b int64) int64 {
	s := a - b
	if (a^b)&(a^s) < 0 {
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
