package postgresstore

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"footfall/messages"
)

// A CRC-32C precedes every stored value. It covers the kind, the shard, the key and the value, and
// so also detects a value in the wrong row. Not every server has checksums of its own.

const sumLen = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// The kinds of values. They are part of the checksum, so never renumber them.
const (
	metaKind       = 1
	customerKind   = 2
	deadKind       = 3
	transitionKind = 4
	deliveryKind   = 5
	valueKind      = 6
)

func sum(kind byte, shard int, key, value []byte) uint32 {
	head := [...]byte{kind, byte(shard >> 8), byte(shard)}
	return crc32.Update(crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, key), castagnoli, value)
}

// appendWithChecksum appends the checksum of a value, then the value.
func appendWithChecksum(b []byte, kind byte, shard int, key, value []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, sum(kind, shard, key, value))
	return append(b, value...)
}

func withChecksum(kind byte, shard int, key, value []byte) []byte {
	return appendWithChecksum(make([]byte, 0, sumLen+len(value)), kind, shard, key, value)
}

// verify returns a stored value without its checksum, or *messages.CorruptError, in which subject
// names the value.
func verify(kind byte, shard int, key, stored []byte, subject func() string) ([]byte, error) {
	if len(stored) < sumLen {
		return nil, &messages.CorruptError{What: subject(), Reason: fmt.Sprintf("it has %d bytes, less than a checksum", len(stored))}
	}
	value := stored[sumLen:]
	if have, want := sum(kind, shard, key, value), binary.LittleEndian.Uint32(stored); have != want {
		return nil, &messages.CorruptError{What: subject(), Reason: fmt.Sprintf("it has checksum %08x, but was written with %08x", have, want)}
	}
	return value, nil
}

// numberKey returns the key of a value that is identified by numbers.
func numberKey(numbers ...uint64) []byte {
	b := make([]byte, 0, 8*len(numbers))
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}
