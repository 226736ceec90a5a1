package reports

import (
	"encoding/binary"
	"math/bits"
)

// packed has numbers in twos: a byte with their lengths, then their lower bytes. That takes as
// little memory as varints, and a fraction of their time.
type packed []byte

// slack is how many bytes must follow the last numbers, since next reads eight at a time.
const slack = 8

// open removes the slack, so that numbers can be appended; closed adds it.
func (p packed) open() packed   { return p[:max(0, len(p)-slack)] }
func (p packed) closed() packed { return append(p, make([]byte, slack)...) }

// add appends two numbers.
func (p packed) add(first, second uint64) packed {
	n, m := (bits.Len64(first)+7)/8, (bits.Len64(second)+7)/8
	p = append(p, byte(n|m<<4))
	for ; n > 0; n-- {
		p = append(p, byte(first))
		first >>= 8
	}
	for ; m > 0; m-- {
		p = append(p, byte(second))
		second >>= 8
	}
	return p
}

// next returns the two numbers at a place, and the place after them.
func (p packed) next(at int) (first, second uint64, after int) {
	n, m := int(p[at]&15), int(p[at]>>4)
	at++
	first = binary.LittleEndian.Uint64(p[at:]) & lower[n]
	at += n
	return first, binary.LittleEndian.Uint64(p[at:]) & lower[m], at + m
}

// lower has the masks for the lower bytes of a number.
var lower = [16]uint64{0, 1<<8 - 1, 1<<16 - 1, 1<<24 - 1, 1<<32 - 1, 1<<40 - 1, 1<<48 - 1, 1<<56 - 1, 1<<64 - 1}

// zigzag maps numbers near 0 to small unsigned ones.
func zigzag(v int64) uint64   { return uint64(v<<1) ^ uint64(v>>63) }
func unzigzag(v uint64) int64 { return int64(v>>1) ^ -int64(v&1) }
