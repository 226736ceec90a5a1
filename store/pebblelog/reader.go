package pebblelog

import (
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"footfall/messages"
	"footfall/store"
)

const (
	// fillBytes and fillRecords bound a batch: Next stops after the record that reaches either.
	fillBytes   = 256 << 10
	fillRecords = 8192
)

type reader struct {
	log   *Log
	shard *shard
	next  uint64
	upper [keyLen]byte
	lower [keyLen]byte
}

// Open returns a reader that begins at a log position. If at.Next is above 0, Open compares the
// checksum of the record before it. It fails with *messages.LogGapError if the log begins later,
// and with *messages.LogRegressedError if the log is shorter or holds another record.
func (l *Log) Open(ctx context.Context, shard int, at messages.LogPosition) (store.Reader, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	leave, err := l.db.Enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	s, err := l.shard(shard)
	if err != nil {
		return nil, err
	}
	first, durable, trimSum := s.bounds()
	switch {
	case at.Next > durable:
		return nil, &messages.LogRegressedError{Shard: shard, Want: at.Next, Next: durable, Reason: "the log is shorter: it has been replaced or has lost its end"}
	case at.Next < first:
		return nil, &messages.LogGapError{Shard: shard, Want: at.Next, First: first}
	case at.Next > 0:
		sum := trimSum
		if at.Next > first {
			var r messages.Record
			if err := l.record(shard, at.Next-1, &r); err != nil {
				return nil, err
			}
			sum = r.Sum
		}
		if sum != at.Sum {
			return nil, &messages.LogRegressedError{
				Shard: shard, Want: at.Next, Next: durable,
				Reason: fmt.Sprintf("message %d has checksum %08x, was checkpointed with %08x: the log has been replaced", at.Next-1, sum, at.Sum),
			}
		}
	}
	return &reader{log: l, shard: s, next: at.Next}, nil
}

// record reads one record, which must exist. The caller must have called Enter.
func (l *Log) record(shard int, offset uint64, r *messages.Record) error {
	subject := fmt.Sprintf("log shard %d offset %d", shard, offset)
	v, err := l.db.GetCopy(recordKey(shard, offset))
	if err != nil {
		return err
	}
	if v == nil {
		return l.db.FailCorrupt(subject, "the record is missing")
	}
	h, stored, damage := parseHeader(v)
	if damage == "" {
		r.Body, damage = h.appendBody(nil, stored)
	}
	if damage != "" {
		return l.db.FailCorrupt(subject, damage)
	}
	h.fill(r, offset)
	return nil
}

func (h header) fill(r *messages.Record, offset uint64) {
	r.Offset, r.Type, r.FromNode, r.Time, r.Sum = offset, h.typ, h.flags&flagFromNode != 0, h.time, h.sum
}

func (r *reader) Next(ctx context.Context, into *messages.RecordBatch) error {
	into.Reset()
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		first, durable, wake := r.shard.boundsOrWake(r.next)
		if r.next < first {
			return &messages.LogGapError{Shard: r.shard.id, Want: r.next, First: first}
		}
		if r.next < durable {
			return r.fill(durable, into)
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.log.db.Done():
			return r.log.db.ErrClosed()
		}
	}
}

// fill reads the records from next to end, which are durable: from the shard's tail if that
// still has next, else from the database.
func (r *reader) fill(end uint64, into *messages.RecordBatch) error {
	r.shard.readMu.Lock()
	into.Records = r.shard.tail.from(r.next, end, into.Records)
	r.shard.readMu.Unlock()
	if n := uint64(len(into.Records)); n > 0 {
		r.log.read.Add(n)
		r.next += n
		return nil
	}
	leave, err := r.log.db.Enter()
	if err != nil {
		return err
	}
	defer leave()
	putRecordKey(r.lower[:], r.shard.id, r.next)
	putRecordKey(r.upper[:], r.shard.id, end)
	// A new iterator costs microseconds. A kept one would keep trimmed files on disk while the
	// reader waits.
	it, err := r.log.db.Pebble.NewIter(&pebble.IterOptions{LowerBound: r.lower[:], UpperBound: r.upper[:]})
	if err != nil {
		return r.log.db.ReadError(r.location(), err)
	}
	next, err := r.copyRecords(it, into)
	if cerr := it.Close(); cerr != nil && err == nil {
		err = r.log.db.ReadError(r.location(), cerr)
	}
	if err == nil && next == r.next {
		err = r.missing(end)
	}
	if err != nil {
		into.Reset()
		return err
	}
	r.log.read.Add(next - r.next)
	r.next = next
	return nil
}

// copyRecords copies records from an iterator until the batch is full.
func (r *reader) copyRecords(it *pebble.Iterator, into *messages.RecordBatch) (next uint64, err error) {
	next = r.next
	for ok := it.First(); ok; ok = it.Next() {
		if offset := keyOffset(it.Key()); offset != next {
			return 0, r.missing(offset)
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return 0, r.log.db.ReadError(r.location(), err)
		}
		h, stored, damage := parseHeader(v)
		at := len(into.Buf)
		if damage == "" {
			into.Buf, damage = h.appendBody(into.Buf, stored)
		}
		if damage != "" {
			return 0, r.log.db.FailCorrupt(fmt.Sprintf("log shard %d offset %d", r.shard.id, next), damage)
		}
		into.Records = append(into.Records, messages.Record{Body: into.Buf[at:len(into.Buf):len(into.Buf)]})
		h.fill(&into.Records[len(into.Records)-1], next)
		next++
		if len(into.Buf) >= fillBytes || len(into.Records) >= fillRecords {
			break
		}
	}
	return next, nil
}

// missing returns why a durable record was not found: a trim removed it during the read, or the
// disk lost it.
func (r *reader) missing(found uint64) error {
	if first, _, _ := r.shard.bounds(); r.next < first {
		return &messages.LogGapError{Shard: r.shard.id, Want: r.next, First: first}
	}
	return r.log.db.FailCorrupt(r.location(), fmt.Sprintf("records are missing before offset %d", found))
}

func (r *reader) location() string { return fmt.Sprintf("log shard %d offset %d", r.shard.id, r.next) }

// Close does nothing: no iterator outlives a call of Next.
func (r *reader) Close() error { return nil }
