package pebblelog

import "footfall/messages"

// tailBytes and tailRecords bound a shard's tail. Each record is work for the garbage collector.
const (
	tailBytes   = 256 << 10
	tailRecords = 64
)

// tail keeps a shard's newest records in memory. A reader that keeps up gets the appended bodies
// from it, without a copy or decompression. The shard's readMu guards it.
//
// Invariant: its records are consecutive and end with the newest one written.
type tail struct {
	records []messages.Record
	// head is the index of the oldest record.
	head  int
	bytes int
}

// add appends a record and drops the oldest ones beyond the bounds.
func (t *tail) add(r messages.Record) {
	t.records = append(t.records, r)
	t.bytes += len(r.Body)
	for (t.bytes > tailBytes || len(t.records)-t.head > tailRecords) && t.head < len(t.records)-1 {
		t.bytes -= len(t.records[t.head].Body)
		t.records[t.head] = messages.Record{}
		t.head++
	}
	if t.head > len(t.records)/2 {
		n := copy(t.records, t.records[t.head:])
		clear(t.records[n:])
		t.records, t.head = t.records[:n], 0
	}
}

// from appends the records with next ≤ offset < end to into, about fillBytes at most. It appends
// none if record next is no longer in the tail.
func (t *tail) from(next, end uint64, into []messages.Record) []messages.Record {
	kept := t.records[t.head:]
	if len(kept) == 0 || next < kept[0].Offset {
		return into
	}
	bytes := 0
	for _, r := range kept[next-kept[0].Offset:] {
		if r.Offset >= end || bytes >= fillBytes || len(into) >= fillRecords {
			break
		}
		bytes += len(r.Body)
		into = append(into, r)
	}
	return into
}
