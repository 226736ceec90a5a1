package pebblestore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
)

// Checkpoint implements store.CheckpointWriter. It writes a large checkpoint as sorted tables,
// unless the checkpoint changes the owner or the dead letters, which need the shard's mutex.
func (s *Store) Checkpoint(ctx context.Context, c *messages.Checkpoint) error {
	if c.Meta == nil {
		return fmt.Errorf("store shard %d: the checkpoint has no meta", c.Shard)
	}
	sh, leave, err := s.enterFenced(ctx, c.Shard, c.Epoch)
	if err != nil {
		return err
	}
	defer leave()
	size := 0
	for i := range c.Customers {
		size += len(c.Customers[i].ID) + len(c.Customers[i].Value) + 24
	}
	if size >= s.minTableBytes && len(c.Dead) == 0 && !c.Release {
		err = s.ingestCheckpoint(sh, c, size)
	} else {
		err = s.commitCheckpoint(sh, c, size)
	}
	if err != nil {
		return err
	}
	s.checkpoints.Add(1)
	s.customers.Add(uint64(len(c.Customers)))
	s.bytes.Add(uint64(size))
	return nil
}

// ingestCheckpoint writes a checkpoint of about size bytes as tables. The customers get their own,
// so that Pebble need not merge it with earlier ones if an import fills a shard in order of ID.
func (s *Store) ingestCheckpoint(sh *shard, c *messages.Checkpoint, size int) error {
	if err := s.db.CheckWritable(size); err != nil {
		return err
	}
	var tables []string
	defer func() { s.db.RemoveTables(tables) }()
	for _, encode := range [...]func(keyWriter, *messages.Checkpoint) error{encodeCustomers, encodeRest} {
		table, err := s.db.WriteTable(func(w *sstable.Writer) error { return encode(&tableWriter{Writer: w}, c) })
		if err != nil {
			return err
		}
		tables = append(tables, table)
	}
	sh.ingestMu.Lock()
	defer sh.ingestMu.Unlock()
	sh.mu.Lock()
	err := s.checkEpoch(sh, c.Epoch)
	sh.mu.Unlock()
	if err != nil {
		return err
	}
	return s.db.Ingest(tables)
}

// commitCheckpoint writes a checkpoint of about size bytes as a batch.
func (s *Store) commitCheckpoint(sh *shard, c *messages.Checkpoint, size int) error {
	b := s.db.Pebble.NewBatchWithSize(size + 4096)
	if err := errors.Join(encodeCustomers(batchWriter{b}, c), encodeRest(batchWriter{b}, c)); err != nil {
		return errors.Join(err, b.Close())
	}
	return s.commitFenced(sh, c.Epoch, b, func(b *pebble.Batch) error {
		if len(c.Dead) > 0 {
			dead, err := s.addDeadLetters(b, sh, c.Dead)
			if err != nil {
				return err
			}
			// Counted before the write: if that fails, the store refuses everything that follows.
			s.deadDropped.Add(dead.dropped - sh.dead.dropped)
			sh.dead = dead
		}
		if c.Release {
			return release(b, sh, c.Shard, c.Epoch)
		}
		return nil
	})
}

// encodeCustomers writes the customers of a checkpoint, in the order of their keys.
func encodeCustomers(w keyWriter, c *messages.Checkpoint) error {
	k := make([]byte, 0, 64)
	for _, r := range sortUnique(c.Customers, func(a, b messages.CustomerRecord) int { return strings.Compare(a.ID, b.ID) }) {
		if r.ID == "" {
			return fmt.Errorf("store shard %d: a customer of the checkpoint has no ID", c.Shard)
		}
		k = customerKey(k, c.Shard, r.ID)
		if err := setOrDelete(w, k, r.Value); err != nil {
			return err
		}
	}
	return nil
}

// encodeRest writes a checkpoint without its customers and dead letters, in the order of the keys.
func encodeRest(w keyWriter, c *messages.Checkpoint) error {
	meta, err := proto.Marshal(c.Meta)
	if err != nil {
		return fmt.Errorf("store shard %d: checkpoint meta: %w", c.Shard, err)
	}
	if err := w.set(key(c.Shard, metaKind), meta); err != nil {
		return err
	}
	if err := encodeDue(w, c); err != nil {
		return err
	}
	return encodeValues(w, c.Shard, c.Values)
}

// encodeDue writes the due times of a checkpoint.
func encodeDue(w keyWriter, c *messages.Checkpoint) error {
	if c.DueThrough > 0 {
		if err := w.deleteRange(key(c.Shard, dueKind), dueKey(nil, c.Shard, messages.DueCustomer{At: c.DueThrough + 1})); err != nil {
			return err
		}
	}
	var k []byte
	for _, due := range sortUnique(c.Due, compareDue) {
		if due.At <= 0 {
			return fmt.Errorf("store shard %d: a due time is %d: it must be above 0", c.Shard, due.At)
		}
		k = dueKey(k, c.Shard, due)
		if err := w.set(k, nil); err != nil {
			return err
		}
	}
	return nil
}

func compareDue(a, b messages.DueCustomer) int {
	if a.At != b.At {
		return cmp.Compare(a.At, b.At)
	}
	return strings.Compare(a.ID, b.ID)
}

// sortUnique returns the elements in ascending order, and of equal ones only the last. It does not
// change all.
func sortUnique[T any](all []T, compare func(a, b T) int) []T {
	sorted := true
	for i := 1; i < len(all) && sorted; i++ {
		sorted = compare(all[i-1], all[i]) < 0
	}
	if sorted {
		return all
	}
	order := make([]int, len(all))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return cmp.Or(compare(all[i], all[j]), j-i) })
	out := make([]T, len(all))
	for at, i := range order {
		out[at] = all[i]
	}
	return slices.CompactFunc(out, func(a, b T) bool { return compare(a, b) == 0 })
}

// keyWriter is a batch or a table.
type keyWriter interface {
	// set writes a value with its checksum.
	set(key, value []byte) error
	deleteKey(key []byte) error
	// deleteRange deletes keys from start up to end, but none that this writer sets afterwards.
	deleteRange(start, end []byte) error
}

// setOrDelete writes a value, or deletes the key if the value is empty.
func setOrDelete(w keyWriter, key, value []byte) error {
	if len(value) == 0 {
		return w.deleteKey(key)
	}
	return w.set(key, value)
}

type batchWriter struct{ *pebble.Batch }

func (w batchWriter) set(key, value []byte) error         { return set(w.Batch, key, value) }
func (w batchWriter) deleteKey(key []byte) error          { return w.Delete(key, nil) }
func (w batchWriter) deleteRange(start, end []byte) error { return w.DeleteRange(start, end, nil) }

type tableWriter struct {
	*sstable.Writer
	buf []byte
}

func (w *tableWriter) set(key, value []byte) error {
	w.buf = append(binary.LittleEndian.AppendUint32(w.buf[:0], sum(key, value)), value...)
	return w.Set(key, w.buf)
}

func (w *tableWriter) deleteKey(key []byte) error          { return w.Delete(key) }
func (w *tableWriter) deleteRange(start, end []byte) error { return w.DeleteRange(start, end) }
