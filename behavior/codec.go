package behavior

import (
	"encoding/binary"
	"unsafe"
)

// reader decodes the values that the append functions below encode. After a read beyond the end,
// all reads return zero values and bad is true.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) more() bool { return len(r.b) > 0 }

func (r *reader) fail() { r.b, r.bad = nil, true }

func (r *reader) take(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.fail()
		return nil
	}
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// number reads an integer of n bytes, at most 8.
func (r *reader) number(n int) uint64 {
	if len(r.b) >= 8 {
		v := binary.LittleEndian.Uint64(r.b) & (1<<(8*n) - 1)
		r.b = r.b[n:]
		return v
	}
	var b [8]byte
	copy(b[:], r.take(uint64(n)))
	return binary.LittleEndian.Uint64(b[:])
}

func (r *reader) uvarint() uint64 {
	if len(r.b) > 0 && r.b[0] < 0x80 {
		v := r.b[0]
		r.b = r.b[1:]
		return uint64(v)
	}
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) bytes() []byte { return r.take(r.uvarint()) }

// text reads a string. It points into the reader's memory.
func (r *reader) text() string {
	b := r.bytes()
	return unsafe.String(unsafe.SliceData(b), len(b))
}

// scaled reads a number that is usually a multiple of unit.
func (r *reader) scaled(unit int64) int64 {
	u := r.uvarint()
	v := int64(u>>2) ^ -int64(u>>1&1)
	if u&1 == 0 {
		return v * unit
	}
	return v
}

// The usual units of amounts (a cent in ten-thousandths), quantities (a piece in thousandths) and
// durations (a second in milliseconds).
const (
	cent   = 100
	piece  = 1000
	second = 1000
)

func appendNumber(b []byte, n int, v uint64) []byte {
	return binary.LittleEndian.AppendUint64(b, v)[:len(b)+n]
}

func appendText[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// appendScaled appends a number of at most 61 bits. Multiples of unit take fewer bytes.
func appendScaled(b []byte, v, unit int64) []byte {
	odd := uint64(1)
	if v%unit == 0 {
		v, odd = v/unit, 0
	}
	return binary.AppendUvarint(b, uint64(v<<1^v>>63)<<1|odd)
}

// bit returns flag if set is true, else 0.
func bit(set bool, flag int) int {
	if set {
		return flag
	}
	return 0
}
