package pebblestore

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"footfall/messages"
)

// documentPrefix returns the prefix of the keys of documents, which belong to no shard. A value is
// the generation (8 bytes, little endian) and the body.
func documentPrefix(kind messages.DocumentKind) ([]byte, error) {
	if !slices.Contains(messages.DocumentKinds(), kind) {
		return nil, fmt.Errorf("store documents: there is no kind %q", kind)
	}
	return []byte("\x00" + string(kind) + "/"), nil
}

// Documents implements store.DocumentStore.
func (s *Store) Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	prefix, err := documentPrefix(kind)
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	leave, err := s.db.Enter()
	if err != nil {
		return nil, err
	}
	defer leave()
	var out []messages.Document
	err = s.forEach(ctx, prefix, prefixEnd(prefix), math.MaxInt, func(k, v []byte) string {
		if len(v) < 8 {
			return "it has no generation"
		}
		out = append(out, messages.Document{
			Kind: kind, Name: string(k[len(prefix):]), Generation: binary.LittleEndian.Uint64(v), Body: slices.Clone(v[8:]),
		})
		return ""
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// PutDocument implements store.DocumentStore.
func (s *Store) PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error {
	prefix, err := documentPrefix(kind)
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	leave, err := s.db.Enter()
	if err != nil {
		return err
	}
	defer leave()
	s.documentMu.Lock()
	defer s.documentMu.Unlock()
	k := append(prefix, name...)
	subject := fmt.Sprintf("store %s %s", kind, name)
	stored, err := s.get(k, subject)
	if err != nil {
		return err
	}
	var have uint64
	if stored != nil {
		if len(stored) < 8 {
			return s.db.FailCorrupt(subject, "it has no generation")
		}
		have = binary.LittleEndian.Uint64(stored)
	}
	if have != generation {
		return &messages.GenerationError{Kind: kind, Name: name, Want: generation, Have: have}
	}
	b := s.db.Pebble.NewBatch()
	if err := set(b, k, append(binary.LittleEndian.AppendUint64(nil, generation+1), body...)); err != nil {
		return err
	}
	return s.db.Commit(b)
}
