package postgresstore

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/klauspost/compress/s2"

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

// withChecksum returns the checksum of a value, followed by the value.
func withChecksum(kind byte, shard int, key, value []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(make([]byte, 0, sumLen+len(value)), sum(kind, shard, key, value)), value...)
}

// appendCustomer appends a customer's value compressed with S2, after the checksum of the compressed
// bytes. b must have the capacity for sumLen and [s2.MaxEncodedLen] more bytes. PostgreSQL does not
// compress rows of this size, and each byte saved here is saved in the table, the write-ahead log and
// every replica.
func appendCustomer(b []byte, shard int, id, value []byte) []byte {
	compressed := s2.Encode(b[len(b)+sumLen:cap(b)], value)
	b = binary.LittleEndian.AppendUint32(b, sum(customerKind, shard, id, compressed))
	return b[:len(b)+len(compressed)]
}

// decodeCustomer reverses appendCustomer, into bytes of a chunk. It returns *messages.CorruptError
// for a damaged value.
func decodeCustomer(into *chunk, shard int, id, stored []byte) ([]byte, error) {
	subject := func() string { return fmt.Sprintf("store shard %d customer %q", shard, id) }
	compressed, err := verify(customerKind, shard, id, stored, subject)
	if err != nil {
		return nil, err
	}
	var value []byte
	size, err := s2.DecodedLen(compressed)
	if err == nil {
		value, err = s2.Decode(into.take(size), compressed)
	}
	if err != nil {
		return nil, &messages.CorruptError{What: subject(), Reason: err.Error()}
	}
	return value, nil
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
