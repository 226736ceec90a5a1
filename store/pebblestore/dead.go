package pebblestore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// deadCounts counts the dead letters of a shard, and records which ones were already written.
//
// Invariants:
//  1. A shard writes its dead letters in log order. So one at next or later is new, and one before
//     next was written earlier; the store ignores it, even if it dropped or removed it since.
//  2. One batch writes next, the dead letters before it, and the checkpoint that covers them. So a
//     shard that replays its log from a checkpoint produces only dead letters that were never
//     durable.
type deadCounts struct {
	kept, bytes, dropped uint64
	// next is the position after the last dead letter written.
	next messages.Position
}

const deadCountsLen = 8 + 8 + 8 + 8 + 4

func (c deadCounts) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, c.kept)
	b = binary.BigEndian.AppendUint64(b, c.bytes)
	b = binary.BigEndian.AppendUint64(b, c.dropped)
	b = binary.BigEndian.AppendUint64(b, c.next.Offset)
	return binary.BigEndian.AppendUint32(b, c.next.Index)
}

func (s *Store) readDeadCounts(shard int) (c deadCounts, err error) {
	subject := fmt.Sprintf("store shard %d dead letter counts", shard)
	v, err := s.get(key(shard, deadCountsKind), subject)
	if err != nil || v == nil {
		return c, err
	}
	if len(v) != deadCountsLen {
		return c, s.db.FailCorrupt(subject, fmt.Sprintf("it has %d bytes instead of %d", len(v), deadCountsLen))
	}
	c.kept, c.bytes, c.dropped = binary.BigEndian.Uint64(v), binary.BigEndian.Uint64(v[8:]), binary.BigEndian.Uint64(v[16:])
	c.next = messages.Position{Offset: binary.BigEndian.Uint64(v[24:]), Index: binary.BigEndian.Uint32(v[32:])}
	return c, nil
}

// addDeadLetters adds the dead letters that are new to a batch, deletes the oldest beyond the
// bounds, and returns the counts after that. The caller holds the shard's mutex.
func (s *Store) addDeadLetters(b *pebble.Batch, sh *shard, dead []messages.DeadLetter) (deadCounts, error) {
	c := sh.dead
	type entry struct {
		at   messages.Position
		body []byte
	}
	var fresh []entry
	for i := range dead {
		l := &dead[i]
		if l.Position.Before(c.next) {
			continue
		}
		c.next = messages.Position{Offset: l.Position.Offset, Index: l.Position.Index + 1}
		v, err := proto.Marshal(l.Proto(sh.id))
		if err != nil {
			return c, fmt.Errorf("store shard %d: dead letter at %d/%d: %w", sh.id, l.Position.Offset, l.Position.Index, err)
		}
		fresh = append(fresh, entry{l.Position, v})
		c.kept++
		c.bytes += uint64(len(v))
	}
	if len(fresh) == 0 {
		return c, nil
	}
	over := func() bool { return c.kept > s.maxDeadLetters || c.bytes > s.maxDeadLetterBytes }
	drop := func(size int) {
		c.kept--
		c.bytes -= uint64(size)
		c.dropped++
	}
	if over() {
		prefix := key(sh.id, deadKind)
		it, err := s.db.Pebble.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: prefixEnd(prefix)})
		if err != nil {
			return c, s.db.ReadError("dead letters", err)
		}
		for ok := it.First(); ok && over(); ok = it.Next() {
			v := it.LazyValue()
			drop(v.Len() - sumLen)
			if err := b.Delete(it.Key(), nil); err != nil {
				_ = it.Close()
				return c, err
			}
		}
		if err := it.Close(); err != nil {
			return c, s.db.ReadError("dead letters", err)
		}
	}
	for _, e := range fresh {
		if over() {
			drop(len(e.body))
			continue
		}
		if err := set(b, deadKey(sh.id, e.at), e.body); err != nil {
			return c, err
		}
	}
	return c, set(b, key(sh.id, deadCountsKind), c.encode())
}

// DeadLetters implements store.DeadLetterStore.
func (s *Store) DeadLetters(ctx context.Context, shard int, from messages.Position, limit int) ([]messages.DeadLetter, error) {
	_, leave, err := s.enter(ctx, shard)
	if err != nil {
		return nil, err
	}
	defer leave()
	var out []messages.DeadLetter
	err = s.forEach(ctx, deadKey(shard, from), prefixEnd(key(shard, deadKind)), limit, func(_, v []byte) (damage string) {
		var l footfallv1.DeadLetter
		if err := proto.Unmarshal(v, &l); err != nil {
			return err.Error()
		}
		out = append(out, messages.DeadLetterOf(&l))
		return ""
	})
	return out, err
}

// RemoveDeadLetters implements store.DeadLetterStore.
func (s *Store) RemoveDeadLetters(ctx context.Context, shard int, positions []messages.Position) error {
	sh, leave, err := s.enter(ctx, shard)
	if err != nil {
		return err
	}
	defer leave()
	b := s.db.Pebble.NewBatch()
	sh.mu.Lock()
	err = s.deleteDeadLetters(b, sh, positions)
	sh.mu.Unlock()
	if err != nil || b.Empty() {
		return errors.Join(err, b.Close())
	}
	return s.db.Wait(b)
}

// deleteDeadLetters writes a batch that deletes the dead letters at positions. The batch stays
// empty if there is none. The caller holds the shard's mutex.
func (s *Store) deleteDeadLetters(b *pebble.Batch, sh *shard, positions []messages.Position) error {
	if err := s.db.CheckWritable(0); err != nil {
		return err
	}
	c := sh.dead
	seen := make(map[messages.Position]bool, len(positions))
	for _, at := range positions {
		if seen[at] {
			continue
		}
		seen[at] = true
		k := deadKey(sh.id, at)
		stored, err := s.db.GetCopy(k)
		if err != nil {
			return err
		}
		if stored == nil {
			continue
		}
		if err := b.Delete(k, nil); err != nil {
			return err
		}
		c.kept--
		c.bytes -= uint64(len(stored) - sumLen)
	}
	if b.Empty() {
		return nil
	}
	if err := set(b, key(sh.id, deadCountsKind), c.encode()); err != nil {
		return err
	}
	if err := s.db.Write(b); err != nil {
		return err
	}
	sh.dead = c
	return nil
}

// DeadLetterCounts implements store.DeadLetterStore.
func (s *Store) DeadLetterCounts(ctx context.Context, shard int) (kept, dropped uint64, err error) {
	sh, leave, err := s.enter(ctx, shard)
	if err != nil {
		return 0, 0, err
	}
	defer leave()
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.dead.kept, sh.dead.dropped, nil
}
