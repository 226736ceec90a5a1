package pebblestore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// baseChunk is the size, in bytes, of the batches in which a base snapshot is written.
const baseChunk = 1 << 20

// SnapshotBase implements store.BaseWriter. It copies the customers under a new generation,
// then makes that generation the base in one step.
func (s *Store) SnapshotBase(ctx context.Context, shard int, epoch uint64) error {
	sh, leave, err := s.enterFenced(ctx, shard, epoch)
	if err != nil {
		return err
	}
	defer leave()
	sh.baseMu.Lock()
	defer sh.baseMu.Unlock()

	generation, _, err := s.base(shard)
	if err != nil {
		return err
	}
	generation++
	// An interrupted copy may have left customers under this generation.
	b := s.db.Pebble.NewBatch()
	if err := b.DeleteRange(baseRowPrefix(shard, generation), prefixEnd(key(shard, baseRowKind)), nil); err != nil {
		return errors.Join(err, b.Close())
	}
	if err := s.db.Commit(b); err != nil {
		return err
	}
	meta, err := s.copyBase(ctx, shard, generation)
	if err != nil {
		return err
	}
	b = s.db.Pebble.NewBatch()
	if err := errors.Join(
		set(b, key(shard, baseKind), append(binary.BigEndian.AppendUint64(nil, generation), meta...)),
		b.DeleteRange(baseRowPrefix(shard, 0), baseRowPrefix(shard, generation), nil),
	); err != nil {
		return errors.Join(err, b.Close())
	}
	return s.commitFenced(sh, epoch, b, nil)
}

// copyBase copies the customers of the last checkpoint and returns its meta. The copy becomes
// durable with the next commit, which makes it the base.
func (s *Store) copyBase(ctx context.Context, shard int, generation uint64) (meta []byte, err error) {
	view := s.db.Pebble.NewSnapshot()
	defer func() { err = errors.Join(err, view.Close()) }()

	k := key(shard, metaKind)
	stored, closer, err := view.Get(k)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, fmt.Errorf("store shard %d: a base snapshot needs a checkpoint, and there is none yet", shard)
	}
	subject := fmt.Sprintf("store shard %d checkpoint", shard)
	if err != nil {
		return nil, s.db.ReadError(subject, err)
	}
	v, damage := verify(k, stored)
	meta = append(meta, v...)
	if err := closer.Close(); err != nil {
		return nil, s.db.ReadError(subject, err)
	}
	if damage != "" {
		return nil, s.db.FailCorrupt(subject, damage)
	}

	prefix := key(shard, customerKind)
	it, err := view.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: prefix, UpperBound: prefixEnd(prefix)})
	if err != nil {
		return nil, s.db.ReadError(subject, err)
	}
	err = s.copyRows(ctx, it, shard, baseRowPrefix(shard, generation))
	if cerr := it.Close(); err == nil {
		err = s.db.ReadError(subject, cerr)
	}
	return meta, err
}

func (s *Store) copyRows(ctx context.Context, it *pebble.Iterator, shard int, prefix []byte) error {
	b := s.db.Pebble.NewBatch()
	defer func() { _ = b.Close() }()
	flush := func() error {
		if err := s.db.CheckWritable(b.Len()); err != nil {
			return err
		}
		if err := s.db.WriteNoSync(b); err != nil {
			return err
		}
		b.Reset()
		return ctx.Err()
	}
	for ok := it.First(); ok; ok = it.Next() {
		stored, err := it.ValueAndErr()
		if err != nil {
			return s.db.ReadError(fmt.Sprintf("store shard %d customers", shard), err)
		}
		id := it.Key()[prefixLen:]
		v, damage := verify(it.Key(), stored)
		if damage != "" {
			return s.db.FailCorrupt(fmt.Sprintf("store shard %d customer %q", shard, id), damage)
		}
		if err := set(b, append(slices.Clip(prefix), id...), v); err != nil {
			return err
		}
		if b.Len() >= baseChunk {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}

// Base implements store.BaseReader.
func (s *Store) Base(ctx context.Context, shard int) (generation uint64, meta *footfallv1.CheckpointMeta, err error) {
	_, leave, err := s.enter(ctx, shard)
	if err != nil {
		return 0, nil, err
	}
	defer leave()
	return s.base(shard)
}

// base returns the base snapshot's generation and meta. The caller must have called Enter.
func (s *Store) base(shard int) (generation uint64, meta *footfallv1.CheckpointMeta, err error) {
	subject := fmt.Sprintf("store shard %d base snapshot", shard)
	v, err := s.get(key(shard, baseKind), subject)
	if err != nil || v == nil {
		return 0, nil, err
	}
	if len(v) < 8 {
		return 0, nil, s.db.FailCorrupt(subject, fmt.Sprintf("it has %d bytes, less than a generation", len(v)))
	}
	meta = &footfallv1.CheckpointMeta{}
	if err := proto.Unmarshal(v[8:], meta); err != nil {
		return 0, nil, s.db.FailCorrupt(subject, err.Error())
	}
	return binary.BigEndian.Uint64(v), meta, nil
}

// ScanBase implements store.BaseReader.
func (s *Store) ScanBase(ctx context.Context, shard int, generation uint64, after string, limit int) ([]messages.CustomerRecord, error) {
	_, leave, err := s.enter(ctx, shard)
	if err != nil {
		return nil, err
	}
	defer leave()
	out, err := s.scan(ctx, shard, baseRowPrefix(shard, generation), after, limit)
	if err != nil {
		return nil, err
	}
	// Checked after the scan, since a newer snapshot may have removed customers during it.
	switch now, meta, err := s.base(shard); {
	case err != nil:
		return nil, err
	case meta == nil || now != generation:
		return nil, store.ErrBaseReplaced
	}
	return out, nil
}

// NeededFrom implements store.BaseWriter.
func (s *Store) NeededFrom(ctx context.Context, shard int) (uint64, error) {
	_, leave, err := s.enter(ctx, shard)
	if err != nil {
		return 0, err
	}
	defer leave()
	_, base, err := s.base(shard)
	if err != nil || base == nil {
		return 0, err
	}
	meta, err := s.meta(shard)
	if err != nil {
		return 0, err
	}
	next := min(base.GetNextOffset(), meta.GetNextOffset())
	// The log verifies a position by the checksum of the message before it.
	return next - min(next, 1), nil
}
