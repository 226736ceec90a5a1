package pebblestore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"footfall/messages"
)

// encodeValues adds changes of a shard's values to a batch.
func encodeValues(b *pebble.Batch, shard int, values []messages.ShardValue) error {
	for i := range values {
		v := &values[i]
		if v.Name == "" {
			return fmt.Errorf("store shard %d: value %d has no name", shard, i)
		}
		k := append(key(shard, valueKind), v.Name...)
		var err error
		if len(v.Body) == 0 {
			err = b.Delete(k, nil)
		} else {
			err = set(b, k, v.Body)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// PutValues implements store.ValueStore.
func (s *Store) PutValues(ctx context.Context, shard int, epoch uint64, values []messages.ShardValue) error {
	sh, leave, err := s.enterFenced(ctx, shard, epoch)
	if err != nil {
		return err
	}
	defer leave()
	b := s.db.Pebble.NewBatch()
	if err := encodeValues(b, shard, values); err != nil {
		return errors.Join(err, b.Close())
	}
	return s.commitFenced(sh, epoch, b, nil)
}

// Values implements store.ValueStore.
func (s *Store) Values(ctx context.Context, shard int, epoch uint64, prefix, after string, limit int) ([]messages.ShardValue, error) {
	lower, upper := append(key(shard, valueKind), prefix...), append(key(shard, valueKind), prefix+"\xff"...) // no text has this byte
	if after >= prefix {
		lower = append(key(shard, valueKind), after+"\x00"...)
	}
	if slices.Compare(lower, upper) > 0 {
		lower = upper // none
	}
	var out []messages.ShardValue
	err := s.readFenced(ctx, shard, epoch, lower, upper, limit, func(k, v []byte) string {
		out = append(out, messages.ShardValue{Name: string(k[prefixLen:]), Body: slices.Clone(v)})
		return ""
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}
