package pebblestore

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"footfall/messages"
)

// documentPrefix returns the prefix of the keys of documents, which belong to no shard. A value is
// the generation and the time of the change (8 bytes each, little endian), and the body.
func documentPrefix(kind messages.DocumentKind) string { return "\x00" + string(kind) + "/" }

const documentHeaderLen = 16

// decodeDocument fills d from a value, to which its body then points. It returns what is wrong with
// a damaged value.
func decodeDocument(d *messages.Document, v []byte) (damage string) {
	if len(v) < documentHeaderLen {
		return "it has no generation"
	}
	d.Generation, d.Changed, d.Body = binary.LittleEndian.Uint64(v), int64(binary.LittleEndian.Uint64(v[8:])), v[documentHeaderLen:]
	return ""
}

// enterDocuments begins a call about the documents of a kind. It returns their prefix, and the
// function that ends the call.
func (s *Store) enterDocuments(ctx context.Context, kind messages.DocumentKind) (prefix string, leave func(), err error) {
	if !slices.Contains(messages.DocumentKinds(), kind) {
		return "", nil, fmt.Errorf("store documents: there is no kind %q", kind)
	}
	if err := ctx.Err(); err != nil {
		return "", nil, err
	}
	leave, err = s.db.Enter()
	return documentPrefix(kind), leave, err
}

// Documents implements store.DocumentStore.
func (s *Store) Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	return s.documents(ctx, kind, slices.Clone)
}

// ListDocuments implements store.DocumentRestorer.
func (s *Store) ListDocuments(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	return s.documents(ctx, kind, func([]byte) []byte { return nil })
}

// documents returns the documents of a kind, with the bodies that copyBody returns.
func (s *Store) documents(ctx context.Context, kind messages.DocumentKind, copyBody func([]byte) []byte) ([]messages.Document, error) {
	prefix, leave, err := s.enterDocuments(ctx, kind)
	if err != nil {
		return nil, err
	}
	defer leave()
	var out []messages.Document
	err = s.forEach(ctx, []byte(prefix), prefixEnd([]byte(prefix)), math.MaxInt, func(k, v []byte) string {
		d := messages.Document{Kind: kind, Name: string(k[len(prefix):])}
		damage := decodeDocument(&d, v)
		d.Body = copyBody(d.Body)
		out = append(out, d)
		return damage
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// Document implements store.LargeDocumentStore.
func (s *Store) Document(ctx context.Context, kind messages.DocumentKind, name string) (messages.Document, error) {
	_, leave, err := s.enterDocuments(ctx, kind)
	if err != nil {
		return messages.Document{}, err
	}
	defer leave()
	return s.getDocument(kind, name)
}

func (s *Store) getDocument(kind messages.DocumentKind, name string) (messages.Document, error) {
	d := messages.Document{Kind: kind, Name: name}
	subject := fmt.Sprintf("store %s %s", kind, name)
	stored, err := s.get([]byte(documentPrefix(kind)+name), subject)
	if err != nil || stored == nil {
		return d, err
	}
	if damage := decodeDocument(&d, stored); damage != "" {
		return d, s.db.FailCorrupt(subject, damage)
	}
	return d, nil
}

// PutDocument implements store.DocumentStore.
func (s *Store) PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error {
	_, leave, err := s.enterDocuments(ctx, kind)
	if err != nil {
		return err
	}
	defer leave()
	s.documentMu.Lock()
	defer s.documentMu.Unlock()
	stored, err := s.getDocument(kind, name)
	if err != nil {
		return err
	}
	if stored.Generation != generation {
		return &messages.GenerationError{Kind: kind, Name: name, Want: generation, Have: stored.Generation}
	}
	return s.setDocument(messages.Document{Kind: kind, Name: name, Generation: generation + 1, Changed: max(time.Now().UnixMicro(), stored.Changed+1), Body: body})
}

// RestoreDocument implements store.DocumentRestorer.
func (s *Store) RestoreDocument(ctx context.Context, d messages.Document) error {
	_, leave, err := s.enterDocuments(ctx, d.Kind)
	if err != nil {
		return err
	}
	defer leave()
	s.documentMu.Lock()
	defer s.documentMu.Unlock()
	stored, err := s.getDocument(d.Kind, d.Name)
	if err != nil || stored.Changed >= d.Changed {
		return err
	}
	d.Generation = max(d.Generation, stored.Generation+1)
	return s.setDocument(d)
}

func (s *Store) setDocument(d messages.Document) error {
	header := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, d.Generation), uint64(d.Changed))
	b := s.db.Pebble.NewBatch()
	if err := set(b, []byte(documentPrefix(d.Kind)+d.Name), append(header, d.Body...)); err != nil {
		return err
	}
	return s.db.Commit(b)
}

// DeleteDocuments implements store.LargeDocumentStore. It deletes single keys, because many range
// tombstones would slow down all reads.
func (s *Store) DeleteDocuments(ctx context.Context, kind messages.DocumentKind, from, before string) error {
	prefix, leave, err := s.enterDocuments(ctx, kind)
	if err != nil {
		return err
	}
	defer leave()
	s.documentMu.Lock()
	defer s.documentMu.Unlock()
	var keys [][]byte
	err = s.forEach(ctx, []byte(prefix+from), []byte(prefix+before), math.MaxInt, func(k, _ []byte) string {
		keys = append(keys, slices.Clone(k))
		return ""
	})
	if err != nil || len(keys) == 0 {
		return err
	}
	b := s.db.Pebble.NewBatch()
	for _, k := range keys {
		if err := b.Delete(k, nil); err != nil {
			return err
		}
	}
	return s.db.Commit(b)
}
