package pebblestore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"footfall/messages"
)

// encodeValues writes changes of a shard's values, in the order of their keys.
func encodeValues(w keyWriter, shard int, values []messages.ShardValue) error {
	for _, v := range sortUnique(values, func(a, b messages.ShardValue) int { return strings.Compare(a.Name, b.Name) }) {
		if v.Name == "" {
			return fmt.Errorf("store shard %d: a value has no name", shard)
		}
		if err := setOrDelete(w, append(key(shard, valueKind), v.Name...), v.Body); err != nil {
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
	if err := encodeValues(batchWriter{b}, shard, values); err != nil {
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
