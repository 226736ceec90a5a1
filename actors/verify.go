package actors

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// Difference is a customer, or with an empty ID a field of the metadata, in which a checkpoint differs from the replay of its log.
type Difference struct {
	CustomerID string
	What       string
}

// Verified is the result of verifying one shard.
type Verified struct {
	Shard       int
	Events      uint64
	Customers   uint64
	Next        uint64
	Differences []Difference
}

// maxDifferences bounds the differences that are reported.
const maxDifferences = 10

// Verify writes a checkpoint of a shard, replays its log, and compares every folded byte. The shard goes on meanwhile. If it is drained,
// Verify stops with *NotActiveError.
func (h *Host) Verify(ctx context.Context, shard int) (*Verified, error) {
	h.replays[shard].RLock()
	defer h.replays[shard].RUnlock()
	s, reply := h.shards[shard], make(chan pinned, 1)
	s.post(func() { s.checkpoints.pinNext(reply) })
	select {
	case checkpoint := <-reply:
		if checkpoint.err != nil {
			return nil, checkpoint.err
		}
		defer checkpoint.release()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(checkpoint.owned, cancel)()
		v, err := VerifyShard(ctx, h.cfg, shard, checkpoint.epoch, h.log, h.store)
		if checkpoint.owned.Err() != nil {
			return nil, &NotActiveError{Shard: shard, State: messages.ShardDraining}
		}
		return v, err
	case <-ctx.Done():
		go func() {
			if checkpoint := <-reply; checkpoint.release != nil {
				checkpoint.release()
			}
		}()
		return nil, ctx.Err()
	}
}

// VerifyShard compares the checkpoint of a shard with the replay of its log. The checkpoint must not change meanwhile; epoch is that of the
// store.
func VerifyShard(ctx context.Context, cfg Config, shard int, epoch uint64, log store.Log, store store.CheckpointStore) (*Verified, error) {
	cfg = cfg.withDefaults()
	meta, err := store.Load(ctx, shard, epoch)
	if err != nil {
		return nil, err
	}
	v := &Verified{Shard: shard, Next: meta.GetNextOffset()}
	if meta == nil {
		return v, nil
	}
	re := replay{cfg: &cfg, shard: shard, log: log, store: store, poison: map[messages.Position]string{}}
	if err := re.runAll(ctx, meta.GetNextOffset(), func() {}); err != nil {
		return nil, err
	}
	v.Events = re.fold.events
	v.compareMeta(&re, meta)
	return v, v.compareCustomers(ctx, &re, store, epoch)
}

func (v *Verified) differ(customer, format string, args ...any) {
	if len(v.Differences) < maxDifferences {
		v.Differences = append(v.Differences, Difference{customer, fmt.Sprintf(format, args...)})
	}
}

func (v *Verified) compareMeta(re *replay, meta *footfallv1.CheckpointMeta) {
	want := &footfallv1.CheckpointMeta{}
	re.fold.meta(want)
	for _, c := range []struct {
		what       string
		have, want any
	}{
		{"checksum of the last message", meta.GetSum(), want.GetSum()},
		{"last tick", meta.GetLastTick(), want.GetLastTick()},
		{"republished messages", string(meta.GetOrigins()), string(want.GetOrigins())},
		{"clock", meta.GetClock(), want.GetClock()},
		{"events", meta.GetEvents(), want.GetEvents()},
		{"repeated", meta.GetRepeated(), want.GetRepeated()},
		{"rejected", meta.GetRejected(), want.GetRejected()},
		{"too late", meta.GetTooLate(), want.GetTooLate()},
		{"customers", meta.GetCustomers(), re.count()},
		{"newest event", meta.GetNewestEvent(), want.GetNewestEvent()},
		{"waiting events", len(meta.GetEarly()), len(want.GetEarly())},
		{"erased customers", len(meta.GetTombstones()), len(want.GetTombstones())},
	} {
		if c.have != c.want {
			v.differ("", "%s: checkpoint %v, log %v", c.what, c.have, c.want)
		}
	}
	same := slices.EqualFunc(meta.GetProducers(), want.GetProducers(), func(a, b *footfallv1.ProducerMark) bool {
		return a.GetProducer() == b.GetProducer() && a.GetSequence() == b.GetSequence() && bytes.Equal(a.GetSeen(), b.GetSeen())
	})
	if !same {
		v.differ("", "producers: checkpoint %v, log %v", meta.GetProducers(), want.GetProducers())
	}
}

func (v *Verified) compareCustomers(ctx context.Context, re *replay, store store.CheckpointStore, epoch uint64) error {
	for after := ""; ; {
		chunk, err := store.Scan(ctx, v.Shard, epoch, after, 4*scanBytes)
		if err != nil {
			return err
		}
		if len(chunk) == 0 {
			break
		}
		for _, c := range chunk {
			stored, err := splitValue(c.ID, c.Value)
			if err != nil {
				return err
			}
			rec := stored.record
			if len(rec) == 0 { // erased, but still leaving audiences
				continue
			}
			if isCustomer(c.ID, rec) {
				v.Customers++
			}
			if re.fold.forgets(c.ID, rec) {
				delete(re.customers, c.ID)
				continue
			}
			switch want, ok := re.customers[c.ID]; {
			case !ok:
				v.differ(c.ID, "is in the checkpoint, but not in the log")
			case !bytes.Equal(rec, *want) && !bytes.Equal(rec.Tidy(), want.Tidy()): // a record of an earlier layout became tidy when it was read
				v.differ(c.ID, "checkpoint %d bytes, log %d bytes, first difference at byte %d", len(rec), len(*want), firstDifference(rec, *want))
			}
			delete(re.customers, c.ID)
		}
		after = chunk[len(chunk)-1].ID
	}
	for id, rec := range re.customers {
		if !re.fold.forgets(id, *rec) {
			v.differ(id, "is in the log, but not in the checkpoint")
		}
	}
	return nil
}

// count returns how many customers the replay has.
func (r *replay) count() (n uint64) {
	for id, rec := range r.customers {
		if isCustomer(id, *rec) {
			n++
		}
	}
	return n
}

func firstDifference(a, b []byte) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}
