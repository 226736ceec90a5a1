package pebblestore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"footfall/messages"
)

// AppendTransitions implements store.TransitionStore. All batches are one write and share its sync.
func (s *Store) AppendTransitions(ctx context.Context, batches []messages.ShardTransitions) []error {
	errs := make([]error, len(batches))
	leave, err := s.db.Enter()
	if err != nil {
		return failOthers(errs, err)
	}
	defer leave()
	if err := ctx.Err(); err != nil {
		return failOthers(errs, err)
	}
	var lock []*shard // the distinct shards of the batches
	for i := range batches {
		var sh *shard
		if errs[i] = checkShard(batches[i].Shard); errs[i] == nil {
			sh, errs[i] = s.shard(batches[i].Shard)
		}
		if errs[i] == nil {
			lock = append(lock, sh)
		}
	}
	// All callers lock in the same order, so they cannot deadlock.
	slices.SortFunc(lock, func(a, b *shard) int { return cmp.Compare(a.id, b.id) })
	lock = slices.Compact(lock)
	b, err := s.writeTransitions(lock, batches, errs)
	if err == nil && b != nil {
		if err = s.db.Wait(b); err == nil {
			s.synced(lock, batches, errs)
		}
	}
	return failOthers(errs, err)
}

// synced lets [Store.Transitions] return the written batches.
func (s *Store) synced(lock []*shard, batches []messages.ShardTransitions, errs []error) {
	for i := range batches {
		if errs[i] != nil || len(batches[i].Rows) == 0 {
			continue
		}
		sh := shardIn(lock, batches[i].Shard)
		sh.mu.Lock()
		at := slices.Index(sh.syncing, batches[i].Rows[0].Seq)
		sh.syncing = slices.Delete(sh.syncing, at, at+1)
		sh.mu.Unlock()
	}
}

func shardIn(sorted []*shard, id int) *shard {
	at, _ := slices.BinarySearchFunc(sorted, id, func(sh *shard, id int) int { return cmp.Compare(sh.id, id) })
	return sorted[at]
}

// failOthers sets every nil error to err.
func failOthers(errs []error, err error) []error {
	for i := range errs {
		if errs[i] == nil {
			errs[i] = err
		}
	}
	return errs
}

// writeTransitions writes the batches without an error to Pebble's log, and returns the batch to
// wait for, or nil if nothing was written. It sets the errors of batches that it leaves out.
func (s *Store) writeTransitions(lock []*shard, batches []messages.ShardTransitions, errs []error) (*pebble.Batch, error) {
	for _, sh := range lock {
		sh.mu.Lock()
		defer sh.mu.Unlock()
	}
	b := s.db.Pebble.NewBatch()
	for i := range batches {
		if errs[i] != nil {
			continue
		}
		sh := shardIn(lock, batches[i].Shard)
		if errs[i] = s.checkEpoch(sh, batches[i].Epoch); errs[i] == nil {
			errs[i] = checkTransitions(&batches[i])
		}
		if errs[i] != nil {
			continue
		}
		if err := encodeTransitions(b, &batches[i]); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	if b.Empty() {
		return nil, b.Close()
	}
	if err := s.db.CheckWritable(b.Len()); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	for i := range batches {
		if errs[i] == nil && len(batches[i].Rows) > 0 {
			sh := shardIn(lock, batches[i].Shard)
			sh.syncing = append(sh.syncing, batches[i].Rows[0].Seq)
		}
	}
	return b, s.db.Write(b) // after an error the store accepts no more writes
}

// checkTransitions fails for rows that cannot be stored.
func checkTransitions(t *messages.ShardTransitions) error {
	for i := range t.Rows {
		if t.Rows[i].Seq == 0 {
			return fmt.Errorf("store shard %d: transition %d has no sequence: sequences start at 1", t.Shard, i)
		}
	}
	for i := range t.Deliveries {
		if t.Deliveries[i].Destination == "" {
			return fmt.Errorf("store shard %d: delivery %d names no destination", t.Shard, i)
		}
	}
	return nil
}

func encodeTransitions(b *pebble.Batch, t *messages.ShardTransitions) error {
	for i := range t.Rows {
		if err := set(b, transitionKey(t.Shard, t.Rows[i].Seq), t.Rows[i].Body); err != nil {
			return err
		}
	}
	for i := range t.Deliveries {
		d := &t.Deliveries[i]
		k := append(key(t.Shard, deliveryKind), d.Destination...)
		if err := setOrDelete(batchWriter{b}, k, d.Body); err != nil {
			return err
		}
	}
	return nil
}

// Transitions implements store.TransitionReader. It returns durable transitions only: a transition
// that a webhook has received must survive a crash.
func (s *Store) Transitions(ctx context.Context, shard int, epoch, after uint64, limit int) ([]messages.TransitionRow, error) {
	if after == math.MaxUint64 {
		after-- // there is none above
	}
	var out []messages.TransitionRow
	err := s.readFenced(ctx, shard, epoch, transitionKey(shard, after+1), prefixEnd(key(shard, transitionKind)), limit, func(k, v []byte) string {
		out = append(out, messages.TransitionRow{Seq: binary.BigEndian.Uint64(k[prefixLen:]), Body: slices.Clone(v)})
		return ""
	})
	if err != nil {
		return nil, err
	}
	sh, err := s.shard(shard)
	if err != nil {
		return nil, err
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if len(sh.syncing) > 0 {
		first := slices.Min(sh.syncing)
		out = slices.DeleteFunc(out, func(t messages.TransitionRow) bool { return t.Seq >= first })
	}
	return out, nil
}

// DeleteTransitions implements store.TransitionStore.
func (s *Store) DeleteTransitions(ctx context.Context, shard int, epoch, through uint64) error {
	sh, leave, err := s.enterFenced(ctx, shard, epoch)
	if err != nil {
		return err
	}
	defer leave()
	end := prefixEnd(key(shard, transitionKind))
	if through < math.MaxUint64 {
		end = transitionKey(shard, through+1)
	}
	// The range begins at the oldest transition, because the cost of overlapping ranges in Pebble's
	// write buffer grows with the square of their number.
	var first []byte
	if err := s.forEach(ctx, transitionKey(shard, 0), end, 1, func(k, _ []byte) string {
		first = slices.Clone(k)
		return ""
	}); err != nil || first == nil {
		return err
	}
	b := s.db.Pebble.NewBatch()
	if err := b.DeleteRange(first, end, nil); err != nil {
		return errors.Join(err, b.Close())
	}
	return s.writeFenced(sh, epoch, b, nil) // on a full disk, too: this frees space
}

// Deliveries implements store.TransitionReader.
func (s *Store) Deliveries(ctx context.Context, shard int, epoch uint64) ([]messages.DeliveryRow, error) {
	var out []messages.DeliveryRow
	from := key(shard, deliveryKind)
	err := s.readFenced(ctx, shard, epoch, from, prefixEnd(from), math.MaxInt, func(k, v []byte) string {
		out = append(out, messages.DeliveryRow{Destination: string(k[prefixLen:]), Body: slices.Clone(v)})
		return ""
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// Due implements store.CheckpointReader.
func (s *Store) Due(ctx context.Context, shard int, epoch uint64, until int64, after messages.DueCustomer, limit int) ([]messages.DueCustomer, error) {
	lower := append(dueKey(nil, shard, after), 0) // the lowest key above the key of after
	upper := dueKey(nil, shard, messages.DueCustomer{At: min(until, math.MaxInt64-1) + 1})
	if until <= 0 || after.At > until {
		upper = lower // none
	}
	var out []messages.DueCustomer
	err := s.readFenced(ctx, shard, epoch, lower, upper, limit, func(k, _ []byte) string {
		if len(k) < prefixLen+8 {
			return "its key has no moment"
		}
		out = append(out, messages.DueCustomer{At: int64(binary.BigEndian.Uint64(k[prefixLen:])), ID: string(k[prefixLen+8:])})
		return ""
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// readFenced is forEach, but fails unless epoch is the shard's current one before and after.
func (s *Store) readFenced(ctx context.Context, shard int, epoch uint64, lower, upper []byte, limit int, do func(k, v []byte) (damage string)) error {
	sh, leave, err := s.enterFenced(ctx, shard, epoch)
	if err != nil {
		return err
	}
	defer leave()
	return s.finishRead(sh, epoch, s.forEach(ctx, lower, upper, limit, do))
}

// forEach calls do with at most limit values between two keys, in order. do returns a description
// of a damaged value, or "". The caller must have called Enter.
func (s *Store) forEach(ctx context.Context, lower, upper []byte, limit int, do func(k, v []byte) (damage string)) error {
	subject := fmt.Sprintf("store keys from %x", lower)
	it, err := s.db.Pebble.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return s.db.ReadError(subject, err)
	}
	for n, ok := 0, it.First(); ok && n < limit; n, ok = n+1, it.Next() {
		var stored []byte
		if stored, err = it.ValueAndErr(); err != nil {
			break
		}
		v, damage := verify(it.Key(), stored)
		if damage == "" {
			damage = do(it.Key(), v)
		}
		if damage != "" {
			err = s.db.FailCorrupt(fmt.Sprintf("store key %x", it.Key()), damage)
			break
		}
	}
	return s.closeIter(ctx, it, subject, err)
}
