package storage

import (
	"context"
	"errors"
	"time"

	"footfall/messages"
	"footfall/store"
	"footfall/store/pebblelog"
)

// Retain applies a retention to a shard's log, as of now, and returns how many messages it removed.
// It always keeps the messages that a replay of the shard needs: all messages since the base
// snapshot, or all of them without one. epoch is the shard's current epoch, and unread is the first
// offset that the warehouse has not read.
//
//   - Retain trims a log on Pebble, but never past the base snapshot or unread. If the retention
//     allows more, Retain first makes a new base snapshot of the last checkpoint.
//   - RabbitMQ trims its streams itself. So Retain makes a new base snapshot long before the broker
//     can remove a message that the old one needs.
//
// A base snapshot copies all customers of the shard. With a retention of 35 days, Retain makes one
// every 35 days on Pebble and every 17 days on RabbitMQ.
func (s *Storage) Retain(ctx context.Context, shard int, epoch, unread uint64, r store.Retention, now time.Time) (trimmed uint64, err error) {
	if r.MaxAge <= 0 && r.MaxBytes <= 0 {
		return 0, nil
	}
	if log, ok := s.Log.(*pebblelog.Log); ok {
		return s.trim(ctx, log, shard, epoch, unread, r, now)
	}
	due, err := s.needsNewBase(ctx, shard, r, now)
	if err != nil || !due {
		return 0, err
	}
	return 0, s.Store.SnapshotBase(ctx, shard, epoch)
}

// trim trims a log on Pebble: see Retain.
func (s *Storage) trim(ctx context.Context, log *pebblelog.Log, shard int, epoch, unread uint64, r store.Retention, now time.Time) (trimmed uint64, err error) {
	before, next, err := log.Bounds(ctx, shard)
	if err != nil || next == 0 {
		return 0, err
	}
	limit, err := s.Store.NeededFrom(ctx, shard)
	if err != nil {
		return 0, err
	}
	first, err := log.Retain(ctx, shard, r, now, min(limit, unread))
	if err != nil {
		return 0, err
	}
	if first < limit {
		return first - before, nil
	}
	// The retention has reached the base snapshot, or there is none.
	if more, err := s.allowsMore(ctx, shard, r, now); err != nil || !more {
		return first - before, err
	}
	if err := s.Store.SnapshotBase(ctx, shard, epoch); err != nil {
		return first - before, err
	}
	if limit, err = s.Store.NeededFrom(ctx, shard); err != nil {
		return first - before, err
	}
	if first, err = log.Retain(ctx, shard, r, now, min(limit, unread)); err != nil {
		return 0, err
	}
	return first - before, nil
}

// allowsMore reports whether the retention allows removing messages after the base snapshot: the
// first of them is too old, or the retention bounds the size. In the latter case only the next trim
// shows whether the log is too large.
func (s *Storage) allowsMore(ctx context.Context, shard int, r store.Retention, now time.Time) (bool, error) {
	_, base, err := s.Store.Base(ctx, shard)
	if err != nil {
		return false, err
	}
	_, next, err := s.Log.Bounds(ctx, shard)
	if err != nil || base.GetNextOffset() >= next {
		return false, err
	}
	if r.MaxBytes > 0 {
		return true, nil
	}
	return s.olderThan(ctx, shard, messages.LogPosition{Next: base.GetNextOffset(), Sum: base.GetSum()}, now.Add(-r.MaxAge))
}

// needsNewBase reports whether the broker has removed messages that the base snapshot needs, or may
// do so soon.
func (s *Storage) needsNewBase(ctx context.Context, shard int, r store.Retention, now time.Time) (bool, error) {
	first, next, err := s.Log.Bounds(ctx, shard)
	if err != nil || next == 0 {
		return false, err
	}
	_, base, err := s.Store.Base(ctx, shard)
	if err != nil {
		return false, err
	}
	from := base.GetNextOffset()
	switch {
	case from >= next:
		return false, nil
	case from < first, first > 0 && from-first < (next-first)/2:
		return true, nil
	case r.MaxBytes > 0 && base == nil:
		// The broker gives no warning before it first trims by size.
		return true, nil
	case r.MaxAge <= 0:
		return false, nil
	}
	return s.olderThan(ctx, shard, messages.LogPosition{Next: from, Sum: base.GetSum()}, now.Add(-r.MaxAge/2))
}

// olderThan reports whether the message at a log position, which must be in the log, was written
// before limit. It is false for a message without a time.
func (s *Storage) olderThan(ctx context.Context, shard int, at messages.LogPosition, limit time.Time) (bool, error) {
	reader, err := s.Log.Open(ctx, shard, at)
	if err != nil {
		return false, err
	}
	var batch messages.RecordBatch
	if err := errors.Join(reader.Next(ctx, &batch), reader.Close()); err != nil {
		return false, err
	}
	written := batch.Records[0].Time
	return written != 0 && time.UnixMilli(written).Before(limit), nil
}
