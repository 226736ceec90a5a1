package messages

import "hash/crc32"

// RecordType says how to read the body of a [Record].
type RecordType uint8

// The record types. The numbers are stored, so they must not be reused.
const (
	// UnknownRecord is a message of an unknown type.
	UnknownRecord RecordType = 0
	// EventRecord holds one footfall.v1.Event.
	EventRecord RecordType = 1
	// BatchRecord holds one footfall.v1.EventBatch.
	BatchRecord RecordType = 2
	// ControlRecord holds one footfall.v1.Control.
	ControlRecord RecordType = 3
	// JSONRecord holds events in any form that [SplitJSONEvents] reads.
	JSONRecord RecordType = 4
	// HistoryRecord holds one footfall.v1.History.
	HistoryRecord RecordType = 5
)

// Record is one message of a shard's log.
type Record struct {
	// Offset is assigned by the log on append. The offsets of a shard have no gaps.
	Offset uint64
	Type   RecordType
	// FromNode says that a node of the cluster wrote the record. The log guarantees it.
	FromNode bool
	// MessageID identifies the message that a node has republished as this record, so that the
	// record counts once however often it is republished. It is zero for all other records.
	MessageID MessageID
	// Time is when the writer appended the record, in Unix milliseconds. If a node wrote the record,
	// the fold takes it as the time at which the events were accepted.
	Time int64
	// TraceParent is the trace context of the record, in the form of [HeaderTraceParent]; "" for
	// none. Logs may drop it.
	TraceParent string
	// Sum is the [RecordSum] of Type and Body.
	Sum  uint32
	Body []byte
}

// ShardRecords has records for the log of a shard.
type ShardRecords struct {
	Shard   int
	Records []Record
}

// MessageID is a digest that identifies a republished message.
type MessageID [16]byte

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// RecordSum returns the checksum that proves that a message is the one of a checkpoint: CRC-32C
// over type and body.
func RecordSum(t RecordType, body []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte{byte(t)}, castagnoli), castagnoli, body)
}

// LogPosition is a position in a shard's log: how far it has been folded, with a checksum as proof.
// The zero value is the beginning of a log.
type LogPosition struct {
	// Next is the next offset to read.
	Next uint64
	// Sum is the checksum of message Next-1; 0 if Next is 0.
	Sum uint32
}

// RecordBatch is a reusable list of records that a log reader fills. Its owner may pass it to
// another goroutine, and gives it back to the reader after the records are folded.
type RecordBatch struct {
	Records []Record
	// Buf holds the bodies of Records.
	Buf []byte
}

// Reset empties the batch and keeps its memory.
func (b *RecordBatch) Reset() {
	clear(b.Records)
	b.Records, b.Buf = b.Records[:0], b.Buf[:0]
}
