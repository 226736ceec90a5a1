package rebuild

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// entry is an event or relay of the old log.
type entry struct {
	shard int
	at    messages.Position
	kind  messages.RecordType
	body  []byte
	// lines is the number of order lines that body lacks.
	lines int
	// accepted is in Unix milliseconds. If unstamped is set, no node has stamped the message, and it
	// is the event's own time.
	accepted  int64
	unstamped bool
	// outcome is the old one. It is 0 if the entry is fromLog and has passed the screen. skipped is
	// set if the entry has not reached its customer.
	outcome behavior.Outcome
	skipped bool
	reason  string
	// fromLog is set if the warehouse does not have the entry, trusted if it may merge customers.
	fromLog, trusted bool
}

// append appends the entry without its position, which is in the key.
func (e *entry) append(b []byte) []byte {
	flags := byte(0)
	for i, set := range [...]bool{e.unstamped, e.skipped, e.fromLog, e.trusted} {
		if set {
			flags |= 1 << i
		}
	}
	b = binary.LittleEndian.AppendUint64(append(b, flags, byte(e.kind), byte(e.outcome)), uint64(e.accepted))
	b = binary.AppendUvarint(b, uint64(e.lines))
	return append(protowire.AppendString(b, e.reason), e.body...)
}

// parse is the inverse of append. The body is a part of b.
func (e *entry) parse(b []byte) {
	e.unstamped, e.skipped, e.fromLog, e.trusted = b[0]&1 != 0, b[0]&2 != 0, b[0]&4 != 0, b[0]&8 != 0
	e.kind, e.outcome, e.accepted = messages.RecordType(b[1]), behavior.Outcome(b[2]), int64(binary.LittleEndian.Uint64(b[3:]))
	lines, n := binary.Uvarint(b[11:])
	reason, m := protowire.ConsumeString(b[11+n:])
	e.lines, e.reason, e.body = int(lines), reason, b[11+n+m:]
}

// event decodes the entry. It returns nil for a control record, and for an unreadable event.
func (e *entry) event() *footfallv1.Event {
	switch e.kind {
	case messages.EventRecord:
		if ev := new(footfallv1.Event); ev.UnmarshalVTUnsafe(e.body) == nil {
			return ev
		}
	case messages.JSONRecord:
		ev, _ := messages.DecodeJSONEvent(e.body)
		return ev
	default:
	}
	return nil
}

// setPast fills an event of a history.
func (e *entry) setPast(past *footfallv1.PastEvent) {
	past.Type, past.Body, past.Accepted, past.Skipped, past.Reason = uint32(e.kind), e.body, e.accepted, 0, ""
	if e.skipped {
		past.Skipped, past.Reason = uint32(e.outcome), e.reason
	}
}

// A key sorts by ID, and then as in the old log. The lines of an order precede its entry:
//
//	ID │ 0 │ shard (2) │ offset (8) │ index (4) │ number of the first line, or entryTag (2)
const (
	keySuffix = 17
	entryTag  = 0xffff
)

func appendKey(b []byte, id string, shard int, at messages.Position, tag uint16) []byte {
	b = binary.BigEndian.AppendUint16(append(append(b, id...), 0), uint16(shard))
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, at.Offset), at.Index)
	return binary.BigEndian.AppendUint16(b, tag)
}

func parseKey(key []byte) (id []byte, shard int, at messages.Position, tag uint16) {
	id, b := key[:len(key)-keySuffix], key[len(key)-keySuffix+1:]
	at = messages.Position{Offset: binary.BigEndian.Uint64(b[2:]), Index: binary.BigEndian.Uint32(b[10:])}
	return id, int(binary.BigEndian.Uint16(b)), at, binary.BigEndian.Uint16(b[14:])
}

// lineRow has the columns of the table order_lines that a purchase event needs.
type lineRow struct {
	CustomerID string `parquet:"customer_id,dict"`
	Line       int32  `parquet:"line,dict"`
	ProductID  string `parquet:"product_id,dict"`
	Department string `parquet:"department,dict"`
	Quantity   int64  `parquet:"quantity,dict,decimal(3:18)"`
	Amount     int64  `parquet:"amount,dict,decimal(4:18)"`
	Discount   int64  `parquet:"discount,dict,decimal(4:18)"`
	Shard      int32  `parquet:"shard,dict"`
	LogOffset  int64  `parquet:"log_offset,dict"`
	LogIndex   int32  `parquet:"log_index"`
}

// The numbers of the fields Event.purchase and Purchase.lines.
const purchaseField, linesField protowire.Number = 10, 3

// append appends the line as a field of a Purchase.
func (r *lineRow) append(b []byte) []byte {
	line := footfallv1.Line{
		ProductId: r.ProductID, Department: r.Department, Amount: messages.FormatMoney(r.Amount),
		Quantity: uint32(r.Quantity / 1000), QuantityThousandths: uint32(r.Quantity % 1000),
	}
	if r.Discount != 0 {
		line.Discount = messages.FormatMoney(r.Discount)
	}
	size := line.SizeVT()
	b = protowire.AppendVarint(protowire.AppendTag(b, linesField, protowire.BytesType), uint64(size))
	b = slices.Grow(b, size)[:len(b)+size]
	_, _ = line.MarshalToSizedBufferVT(b[len(b)-size:]) // never fails
	return b
}

// appendWithLines appends the entry's purchase event with its encoded lines. The fields are in
// ascending order, because the fold scans such purchases several times as fast.
func (e *entry) appendWithLines(b, lines []byte) ([]byte, error) {
	if n := countFields(lines); n != e.lines {
		return nil, fmt.Errorf("the order at %d.%d of shard %d has %d lines, but the table order_lines has %d", e.at.Offset, e.at.Index, e.shard, e.lines, n)
	}
	var purchase []byte
	for rest := e.body; len(rest) > 0; {
		number, _, n := protowire.ConsumeField(rest)
		if number == purchaseField {
			purchase, _ = protowire.ConsumeBytes(rest[protowire.SizeTag(purchaseField):])
		} else {
			b = append(b, rest[:n]...)
		}
		rest = rest[n:]
	}
	b = protowire.AppendVarint(protowire.AppendTag(b, purchaseField, protowire.BytesType), uint64(len(purchase)+len(lines)))
	for len(purchase) > 0 {
		number, _, n := protowire.ConsumeField(purchase)
		if number > linesField {
			break
		}
		b, purchase = append(b, purchase[:n]...), purchase[n:]
	}
	return append(append(b, lines...), purchase...), nil
}

func countFields(b []byte) (fields int) {
	for ; len(b) > 0; fields++ {
		_, _, n := protowire.ConsumeField(b)
		b = b[n:]
	}
	return fields
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
