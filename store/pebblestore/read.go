package pebblestore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/cockroachdb/pebble/v2"

	"footfall/messages"
)

// Get implements store.CheckpointReader.
func (s *Store) Get(ctx context.Context, shard int, epoch uint64, ids []string) ([][]byte, error) {
	sh, leave, err := s.enterFenced(ctx, shard, epoch)
	if err != nil {
		return nil, err
	}
	defer leave()
	if len(ids) <= maxPointReads {
		out, err := s.getEach(shard, ids)
		if err := s.finishRead(sh, epoch, err); err != nil {
			return nil, err
		}
		return out, nil
	}
	// Reading in the order of keys reads each block once.
	order := make([]int, len(ids))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(ids[a], ids[b]) })

	out := make([][]byte, len(ids))
	var buf, k []byte
	hits := 0
	subject := fmt.Sprintf("store shard %d customers", shard)
	prefix := key(shard, customerKind)
	// Most customers asked for are new. Filters at every level find that out without reading a
	// block.
	it, err := s.db.Pebble.NewIterWithContext(ctx, &pebble.IterOptions{
		LowerBound: prefix, UpperBound: prefixEnd(prefix), UseL6Filters: true,
	})
	if err != nil {
		return nil, s.db.ReadError(subject, err)
	}
	for _, i := range order {
		k = customerKey(k, shard, ids[i])
		if !it.SeekPrefixGE(k) {
			if it.Error() != nil {
				break
			}
			continue
		}
		var stored []byte
		if stored, err = it.ValueAndErr(); err != nil {
			break
		}
		v, damage := verify(k, stored)
		if damage != "" {
			err = s.db.FailCorrupt(fmt.Sprintf("store shard %d customer %q", shard, ids[i]), damage)
			break
		}
		out[i], buf = copyInto(buf, v)
		hits++
	}
	if err := s.finishRead(sh, epoch, s.closeIter(ctx, it, subject, err)); err != nil {
		return nil, err
	}
	s.gets.Add(uint64(len(ids)))
	s.hits.Add(uint64(hits))
	return out, nil
}

// maxPointReads is the number of customers up to which Get reads them one by one. A point read
// stops at the newest version, whereas an iterator reads a block for each older one, too.
const maxPointReads = 16

// getEach reads customers one by one. The caller must have called Enter.
func (s *Store) getEach(shard int, ids []string) ([][]byte, error) {
	out := make([][]byte, len(ids))
	var k []byte
	for i, id := range ids {
		s.gets.Add(1)
		k = customerKey(k, shard, id)
		stored, closer, err := s.db.Pebble.Get(k)
		if errors.Is(err, pebble.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, s.db.ReadError(fmt.Sprintf("store shard %d customers", shard), err)
		}
		v, damage := verify(k, stored)
		out[i] = slices.Clone(v)
		_ = closer.Close() // read-only
		if damage != "" {
			return nil, s.db.FailCorrupt(fmt.Sprintf("store shard %d customer %q", shard, id), damage)
		}
		s.hits.Add(1)
	}
	return out, nil
}

// closeIter closes an iterator and returns the first error of its use, converted by ReadError.
func (s *Store) closeIter(ctx context.Context, it *pebble.Iterator, subject string, err error) error {
	if cerr := it.Close(); err == nil {
		err = cerr
	}
	var corrupt *messages.CorruptError
	switch {
	case err == nil, errors.As(err, &corrupt):
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	default:
		return s.db.ReadError(subject, err)
	}
}

// copyInto copies v to the end of buf and returns the copy. If buf is full, it begins a larger one,
// so that earlier copies do not move.
func copyInto(buf, v []byte) (copied, rest []byte) {
	const chunk = 64 << 10
	if cap(buf)-len(buf) < len(v) {
		buf = make([]byte, 0, max(min(4*cap(buf), chunk), len(v)))
	}
	at := len(buf)
	buf = append(buf, v...)
	return buf[at:len(buf):len(buf)], buf
}

// Scan implements store.CheckpointReader.
func (s *Store) Scan(ctx context.Context, shard int, epoch uint64, after string, limit int) ([]messages.CustomerRecord, error) {
	sh, leave, err := s.enterFenced(ctx, shard, epoch)
	if err != nil {
		return nil, err
	}
	defer leave()
	out, err := s.scan(ctx, shard, key(shard, customerKind), after, limit)
	if err := s.finishRead(sh, epoch, err); err != nil {
		return nil, err
	}
	return out, nil
}

// scan reads customers whose keys have a prefix. The caller must have called Enter.
func (s *Store) scan(ctx context.Context, shard int, prefix []byte, after string, limit int) ([]messages.CustomerRecord, error) {
	lower := slices.Clone(prefix)
	if after != "" {
		// The lowest key above the customer's.
		lower = append(append(lower, after...), 0)
	}
	subject := fmt.Sprintf("store shard %d customers after %q", shard, after)
	it, err := s.db.Pebble.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: lower, UpperBound: prefixEnd(prefix)})
	if err != nil {
		return nil, s.db.ReadError(subject, err)
	}
	var (
		out  []messages.CustomerRecord
		buf  []byte
		size int
	)
	for ok := it.First(); ok; ok = it.Next() {
		var stored []byte
		if stored, err = it.ValueAndErr(); err != nil {
			break
		}
		v, damage := verify(it.Key(), stored)
		if damage != "" {
			err = s.db.FailCorrupt(fmt.Sprintf("store shard %d customer %q", shard, it.Key()[len(prefix):]), damage)
			break
		}
		r := messages.CustomerRecord{}
		var id []byte
		id, buf = copyInto(buf, it.Key()[len(prefix):])
		r.ID = unsafe.String(unsafe.SliceData(id), len(id))
		r.Value, buf = copyInto(buf, v)
		out = append(out, r)
		if size += len(v); size > limit {
			break
		}
	}
	if err := s.closeIter(ctx, it, subject, err); err != nil {
		return nil, err
	}
	s.scanned.Add(uint64(len(out)))
	return out, nil
}

// prefixEnd returns the lowest key above all keys with a prefix. The prefix must have a byte below
// 0xff.
func prefixEnd(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for i := range slices.Backward(end) {
		if end[i]++; end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}
