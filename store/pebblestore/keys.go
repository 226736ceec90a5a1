package pebblestore

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/cockroachdb/pebble/v2"

	"footfall/messages"
)

const (
	ownerKind      = 1
	deadKind       = 4
	deadCountsKind = 5
	transitionKind = 25
	deliveryKind   = 26
	dueKind        = 27
	valueKind      = 28

	// The folded state.
	metaKind     = 18
	customerKind = 19
	baseKind     = 23
	baseRowKind  = 24

	prefixLen = 4
	sumLen    = 4
)

// The first byte of a key is its region. Data that are written at different rates lie in different
// regions, so that compacting one does not rewrite the other. Region 0 belongs to no shard.
const (
	shardRegion = 1 + iota
	customerRegion
	baseRegion
	transitionRegion
)

func regionOf(kind byte) byte {
	switch kind {
	case customerKind:
		return customerRegion
	case baseRowKind:
		return baseRegion
	case transitionKind, deliveryKind:
		return transitionRegion
	default:
		return shardRegion
	}
}

// spanPolicy ends Pebble's tables where a region ends. Only transitions go to blob files: they
// never change, and nobody reads them at random.
func spanPolicy(start []byte) (_ pebble.SpanPolicy, end []byte, _ error) {
	region := byte(shardRegion)
	if len(start) > 0 {
		region = max(region, start[0])
	}
	if region >= transitionRegion {
		return pebble.SpanPolicy{}, nil, nil
	}
	return pebble.SpanPolicy{ValueStoragePolicy: pebble.ValueStorageLowReadLatency}, []byte{region + 1}, nil
}

// appendKey appends the prefix of the keys of a kind.
func appendKey(b []byte, shard int, kind byte) []byte {
	b = binary.BigEndian.AppendUint16(append(b, regionOf(kind)), uint16(shard))
	return append(b, kind)
}

func key(shard int, kind byte) []byte { return appendKey(make([]byte, 0, 16), shard, kind) }

func customerKey(b []byte, shard int, id string) []byte {
	return append(appendKey(b[:0], shard, customerKind), id...)
}

func deadKey(shard int, p messages.Position) []byte {
	b := binary.BigEndian.AppendUint64(key(shard, deadKind), p.Offset)
	return binary.BigEndian.AppendUint32(b, p.Index)
}

func transitionKey(shard int, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(key(shard, transitionKind), seq)
}

func dueKey(b []byte, shard int, d messages.DueCustomer) []byte {
	b = binary.BigEndian.AppendUint64(appendKey(b[:0], shard, dueKind), uint64(d.At))
	return append(b, d.ID...)
}

func baseRowPrefix(shard int, generation uint64) []byte {
	return binary.BigEndian.AppendUint64(key(shard, baseRowKind), generation)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func sum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

// set adds a value and its checksum to a batch.
func set(b *pebble.Batch, key, value []byte) error {
	d := b.SetDeferred(len(key), sumLen+len(value))
	copy(d.Key, key)
	binary.LittleEndian.PutUint32(d.Value, sum(key, value))
	copy(d.Value[sumLen:], value)
	return d.Finish()
}

// verify returns a stored value without its checksum. damage describes a damaged value, and is
// empty for an intact one.
func verify(key, stored []byte) (value []byte, damage string) {
	if len(stored) < sumLen {
		return nil, fmt.Sprintf("it has %d bytes, less than a checksum", len(stored))
	}
	value = stored[sumLen:]
	if have, want := sum(key, value), binary.LittleEndian.Uint32(stored); have != want {
		return nil, fmt.Sprintf("it has checksum %08x, but was written with %08x", have, want)
	}
	return value, ""
}
