package logscan

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"footfall/actors/fold"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// Difference is a difference between a checkpoint and the replay of its log. CustomerID is empty
// for a field of the metadata.
type Difference struct {
	CustomerID string
	What       string
}

// Verification is the result of verifying one shard.
type Verification struct {
	Shard       int
	Events      uint64
	Customers   uint64
	Next        uint64
	Differences []Difference
}

// maxDifferences bounds the differences that are reported.
const maxDifferences = 10

// Verify compares the checkpoint of a shard with the replay of its log. epoch is the shard's epoch
// in the store. The checkpoint must not change meanwhile, and the log must not be trimmed.
func Verify(ctx context.Context, cfg fold.Config, shard int, epoch uint64, log store.Log, store Store) (*Verification, error) {
	meta, err := store.Load(ctx, shard, epoch)
	if err != nil {
		return nil, err
	}
	v := &Verification{Shard: shard, Next: meta.GetNextOffset()}
	if meta == nil {
		return v, nil
	}
	re := replay{shard: shard}
	if err := New(cfg, log, store, nil).run(ctx, &re, meta.GetNextOffset()); err != nil {
		return nil, err
	}
	v.Events = re.Fold.Events
	v.compareMeta(&re, meta)
	return v, v.compareCustomers(ctx, &re, store, epoch)
}

func (v *Verification) addDifference(customer, format string, args ...any) {
	if len(v.Differences) < maxDifferences {
		v.Differences = append(v.Differences, Difference{customer, fmt.Sprintf(format, args...)})
	}
}

func (v *Verification) compareMeta(re *replay, meta *footfallv1.CheckpointMeta) {
	want := &footfallv1.CheckpointMeta{}
	re.Fold.Save(want)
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
		{"parts of merged histories", len(meta.GetParts()), len(want.GetParts())},
		{"pending links", len(meta.GetPendingLinks()), len(want.GetPendingLinks())},
		{"customers", meta.GetCustomers(), re.CountCustomers()},
		{"newest event", meta.GetNewestEvent(), want.GetNewestEvent()},
		{"waiting events", len(meta.GetEarly()), len(want.GetEarly())},
		{"erased customers", len(meta.GetTombstones()), len(want.GetTombstones())},
	} {
		if c.have != c.want {
			v.addDifference("", "%s: checkpoint %v, log %v", c.what, c.have, c.want)
		}
	}
	same := slices.EqualFunc(meta.GetProducers(), want.GetProducers(), func(a, b *footfallv1.ProducerMark) bool {
		return a.GetProducer() == b.GetProducer() && a.GetSequence() == b.GetSequence() && bytes.Equal(a.GetSeen(), b.GetSeen())
	})
	if !same {
		v.addDifference("", "producers: checkpoint %v, log %v", meta.GetProducers(), want.GetProducers())
	}
}

func (v *Verification) compareCustomers(ctx context.Context, re *replay, store Store, epoch uint64) error {
	scan := func(after string) ([]messages.CustomerRecord, error) {
		return store.Scan(ctx, v.Shard, epoch, after, scanBytes)
	}
	for c, err := range customers("", scan) {
		if err != nil {
			return err
		}
		stored, err := fold.ParseValue(c.ID, c.Value)
		if err != nil {
			return err
		}
		rec := stored.Record
		if len(rec) == 0 { // erased, but still leaving audiences
			continue
		}
		if fold.IsCustomer(c.ID, rec) {
			v.Customers++
		}
		if re.Fold.Expired(c.ID, rec) {
			delete(re.Records, c.ID)
			continue
		}
		switch want, ok := re.Records[c.ID]; {
		case !ok:
			v.addDifference(c.ID, "is in the checkpoint, but not in the log")
		case !bytes.Equal(rec, *want):
			v.addDifference(c.ID, "checkpoint %d bytes, log %d bytes, first difference at byte %d", len(rec), len(*want), firstDifference(rec, *want))
		}
		delete(re.Records, c.ID)
	}
	for id, rec := range re.Records {
		if !re.Fold.Expired(id, *rec) {
			v.addDifference(id, "is in the log, but not in the checkpoint")
		}
	}
	return nil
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
