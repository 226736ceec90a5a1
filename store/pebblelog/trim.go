package pebblelog

import (
	"context"
	"encoding/binary"
	"errors"
	"sort"
	"time"

	"footfall/messages"
	"footfall/store"
)

const (
	// flushDelay bounds how long trimmed records stay on disk when no other write causes a flush.
	flushDelay = 10 * time.Second
	// rewriteAge is the age from which Pebble may move the remaining bodies out of a blob file.
	rewriteAge = 10 * time.Minute
)

// Trim removes the records of a shard before an offset, or all of them if the offset is past the
// end. Offsets are not reused, and Open still verifies a log position at the new beginning.
func (l *Log) Trim(ctx context.Context, shard int, before uint64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	leave, err := l.db.Enter()
	if err != nil {
		return err
	}
	defer leave()
	s, err := l.shard(shard)
	if err != nil {
		return err
	}
	s.trimMu.Lock()
	defer s.trimMu.Unlock()
	first, durable, _ := s.bounds()
	before = min(before, durable)
	if before <= first {
		return nil
	}
	var last messages.Record
	if err := l.record(shard, before-1, &last); err != nil {
		return err
	}
	// Trim works below the reserve, too, since it frees disk space.
	var trimPoint [12]byte
	binary.BigEndian.PutUint64(trimPoint[:], before)
	binary.BigEndian.PutUint32(trimPoint[8:], last.Sum)
	b := l.db.Pebble.NewBatch()
	if err := errors.Join(
		b.Set(trimKey(shard), trimPoint[:], nil),
		b.DeleteRange(recordKey(shard, 0), recordKey(shard, before), nil),
	); err != nil {
		return errors.Join(err, b.Close())
	}
	// Readers must see the gap before the records are gone.
	s.readMu.Lock()
	s.first, s.trimSum = before, last.Sum
	s.readMu.Unlock()
	return l.db.Commit(b)
}

// Retain trims a shard's log to its retention, as of now, but never past limit, the oldest offset
// that is still needed. It returns the first offset that is left.
func (l *Log) Retain(ctx context.Context, shard int, r store.Retention, now time.Time, limit uint64) (first uint64, err error) {
	before, err := l.retainedFrom(ctx, shard, r, now, limit)
	if err != nil {
		return 0, err
	}
	if err := l.Trim(ctx, shard, before); err != nil {
		return 0, err
	}
	first, _, err = l.Bounds(ctx, shard)
	return first, err
}

// retainedFrom returns the first offset that the retention keeps. It uses binary search, since
// times and sizes grow with the offset except for small clock adjustments.
func (l *Log) retainedFrom(ctx context.Context, shard int, r store.Retention, now time.Time, limit uint64) (uint64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	leave, err := l.db.Enter()
	if err != nil {
		return 0, err
	}
	defer leave()
	s, err := l.shard(shard)
	if err != nil {
		return 0, err
	}
	first, durable, _ := s.bounds()
	n := int(min(limit, durable) - min(first, limit, durable))
	if n == 0 {
		return first, nil
	}
	cut := 0
	if r.MaxAge > 0 {
		oldest := now.Add(-r.MaxAge).UnixMilli()
		cut = sort.Search(n, func(i int) bool {
			var record messages.Record
			if err == nil {
				err = l.record(shard, first+uint64(i), &record)
			}
			return err != nil || record.Time >= oldest
		})
	}
	if r.MaxBytes > 0 && err == nil {
		end := recordsEnd(shard)
		cut = max(cut, sort.Search(n, func(i int) bool {
			var size uint64
			if err == nil {
				size, err = l.db.Pebble.EstimateDiskUsage(recordKey(shard, first+uint64(i)), end)
			}
			return err != nil || size <= uint64(r.MaxBytes)
		}))
	}
	if err != nil {
		return 0, err
	}
	return first + uint64(cut), nil
}

// Oldest returns the first position at which a shard's log can be opened.
func (l *Log) Oldest(_ context.Context, shard int) (messages.LogPosition, error) {
	leave, err := l.db.Enter()
	if err != nil {
		return messages.LogPosition{}, err
	}
	defer leave()
	s, err := l.shard(shard)
	if err != nil {
		return messages.LogPosition{}, err
	}
	first, _, sum := s.bounds()
	return messages.LogPosition{Next: first, Sum: sum}, nil
}
