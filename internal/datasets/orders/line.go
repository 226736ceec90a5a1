package orders

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// line holds the parsed values of one row. It is encoded while it waits for the other rows of its
// order.
type line struct {
	file int
	row  int64
	// invalid is the reason why the row cannot be read, 0 for none.
	invalid reason
	// has tells which values the row has.
	has values

	// at is in Unix milliseconds.
	at int64
	// Amounts are in ten-thousandths, the quantity in thousandths, the rate in millionths.
	amount, discount, total, orderDiscount, orderRate, refunded, quantity int64
	// shipping and tax belong to the whole order.
	shipping, tax, lineShipping, lineTax int64
	// digest is a hash of the whole row. Only rows without a product have one.
	digest int64

	// The texts are valid as long as the encoded line.
	customer, currency, product, department, store, channel, refundOf, id []byte
	// state has the values of the columns that rules test, and profile the attributes and the
	// consent. Both are lists as in [appendValue], and empty if all values are.
	state, profile []byte

	// verdict is the result of the rules. It is not encoded: it depends on the other rows.
	verdict
}

// values is a set of values that a row may lack.
type values uint16

const (
	hasTime values = 1 << iota
	hasAmount
	hasTotal
	hasOrderDiscount
	hasOrderRate
	hasRefunded
	hasShipping
	hasTax
	hasLineTax
	// lacksQuantity is set if the amount is the price of one piece, because the quantity is empty.
	lacksQuantity
)

// rateScale is a rate of 100%.
const rateScale = 1_000_000

// value returns the money of a row alone: its amount, or else its total.
func (l *line) value() int64 {
	if l.has&hasAmount != 0 {
		return l.amount
	}
	return l.total
}

// isItem reports whether a row is a line item rather than a whole order.
func (l *line) isItem() bool { return len(l.product) > 0 || l.has&hasAmount != 0 }

// sameTime reports whether two rows may have the same time.
func sameTime(a, b *line) bool { return a.has&b.has&hasTime == 0 || a.at == b.at }

func (l *line) numbers() [13]*int64 {
	return [...]*int64{
		&l.at, &l.amount, &l.discount, &l.total, &l.orderDiscount, &l.orderRate, &l.refunded, &l.quantity, &l.shipping, &l.tax, &l.digest,
		&l.lineShipping, &l.lineTax,
	}
}

func (l *line) texts() [10]*[]byte {
	return [...]*[]byte{&l.customer, &l.currency, &l.product, &l.department, &l.store, &l.channel, &l.refundOf, &l.state, &l.profile, &l.id}
}

// lineRun encodes consecutive lines. Each has only the values that differ from the line before it:
// most are 0 or empty, or belong to the whole order.
type lineRun struct {
	encoded []byte
	// These are the values of the last line. Its texts point into encoded.
	row     int64
	head    uint64
	numbers [13]int64
	texts   [10][]byte
}

// The bits for the values that an encoded line has. The bits of the numbers come first.
const (
	firstTextBit = 16
	headBit      = 31
)

func (r *lineRun) reset() { *r = lineRun{encoded: r.encoded[:0]} }

func (r *lineRun) add(l *line) {
	at, changed := len(r.encoded), uint32(0)
	b := binary.AppendVarint(append(r.encoded, 0, 0, 0, 0), l.row-r.row)
	r.row = l.row
	if head := uint64(l.file)<<24 | uint64(l.has)<<8 | uint64(l.invalid); head != r.head {
		changed, r.head, b = 1<<headBit, head, binary.AppendUvarint(b, head)
	}
	for i, v := range l.numbers() {
		if *v != r.numbers[i] {
			changed, r.numbers[i], b = changed|1<<i, *v, binary.AppendVarint(b, *v)
		}
	}
	for i, text := range l.texts() {
		if len(*text)+len(r.texts[i]) > 0 && !bytes.Equal(*text, r.texts[i]) {
			b = appendValue(b, *text)
			changed, r.texts[i] = changed|1<<(firstTextBit+i), b[len(b)-len(*text):]
		}
	}
	binary.LittleEndian.PutUint32(b[at:], changed)
	r.encoded = b
}

// encode returns a run of one line, which reuses buf.
func (l *line) encode(buf []byte) []byte {
	r := lineRun{encoded: buf[:0]}
	r.add(l)
	return r.encoded
}

// appendLines decodes the lines of a run.
func appendLines(lines []line, b []byte) []line {
	for first := true; len(b) > 0; first = false {
		lines = slices.Grow(lines, 1)[:len(lines)+1]
		l := &lines[len(lines)-1]
		if first {
			*l = line{}
		} else {
			*l = lines[len(lines)-2]
		}
		changed := binary.LittleEndian.Uint32(b)
		rows, n := binary.Varint(b[4:])
		if l.row, b = l.row+rows, b[4+n:]; changed&(1<<headBit) != 0 {
			head, n := binary.Uvarint(b)
			l.file, l.has, l.invalid, b = int(head>>24), values(head>>8), reason(head), b[n:]
		}
		numbers, texts := l.numbers(), l.texts()
		for left := uint16(changed); left != 0; left &= left - 1 {
			v, n := binary.Varint(b)
			*numbers[bits.TrailingZeros16(left)], b = v, b[n:]
		}
		for left := uint16(changed &^ (1 << headBit) >> firstTextBit); left != 0; left &= left - 1 {
			text := texts[bits.TrailingZeros16(left)]
			if *text, b = cutValue(b); len(*text) == 0 {
				*text = nil
			}
		}
	}
	return lines
}

// appendValue appends a value with its length to a list.
func appendValue(list, value []byte) []byte {
	return append(binary.AppendUvarint(list, uint64(len(value))), value...)
}

// cutValue returns the first value of a list and the others. An empty list has only empty values.
func cutValue(list []byte) (value, rest []byte) {
	size, n := binary.Uvarint(list)
	end := n + int(size)
	return list[n:end:end], list[end:]
}

// splitBy calls each for the runs of adjacent lines that are equal by a function.
func splitBy(lines []line, equal func(a, b *line) bool, each func([]line) error) error {
	for len(lines) > 0 {
		n := 1
		for n < len(lines) && equal(&lines[0], &lines[n]) {
			n++
		}
		if err := each(lines[:n:n]); err != nil {
			return err
		}
		lines = lines[n:]
	}
	return nil
}

// partition returns the lines that pass a test and the others, both in their order. It does not
// change lines, and copies only if both parts have some.
func partition(lines []line, test func(*line) bool) (passed, others []line) {
	n := 0
	for i := range lines {
		if test(&lines[i]) {
			n++
		}
	}
	if n == 0 {
		return nil, lines
	}
	if n == len(lines) {
		return lines, nil
	}
	all := make([]line, len(lines))
	passed, others = all[:0:n], all[n:n]
	for i := range lines {
		if test(&lines[i]) {
			passed = append(passed, lines[i])
		} else {
			others = append(others, lines[i])
		}
	}
	return passed, others
}

// anyLine reports whether a line passes a test.
func anyLine(lines []line, test func(*line) bool) bool {
	for i := range lines {
		if test(&lines[i]) {
			return true
		}
	}
	return false
}
