package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

// scanBytes is the approximate size of the chunks in which customers are read.
const scanBytes = 4 << 20

// Erasures are the tombstones of a warehouse.
type Erasures struct {
	location, log string
	tombstones    []warehouse.Tombstone
}

// ReadErasures reads the tombstones of the warehouse at a location.
func ReadErasures(ctx context.Context, location string) (_ *Erasures, err error) {
	w, err := warehouse.Open(ctx, location)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	content, err := w.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	tombstones, err := warehouse.ReadTombstones(ctx, w, content.Table(warehouse.Tombstones.Name))
	return &Erasures{w.Location(), content.Log, tombstones}, err
}

// Repeat erases from a restored folder the customers who were erased after the backup, and returns
// the number of their IDs. It appends to the log, so the node erases the customers as it starts.
func (e *Erasures) Repeat(ctx context.Context, dir string, data *storage.Storage, h Header) (erased int, err error) {
	if e.log != data.Log.UUID() {
		return 0, fmt.Errorf("%s is not the warehouse of the node that was backed up", e.location)
	}
	var all []warehouse.Tombstone
	for shard := range h.Identity.Shards {
		_, end, err := data.Log.Bounds(ctx, shard)
		if err != nil {
			return 0, fmt.Errorf("shard %d: %w", shard, err)
		}
		first := len(all)
		for _, t := range e.tombstones {
			if int(t.Shard) == shard && uint64(t.LogOffset) >= end {
				t.LogOffset = int64(end) // where the restored log has it
				all = append(all, t)
			}
		}
		n, err := repeatInShard(ctx, data, shard, end, all[first:])
		if err != nil {
			return 0, fmt.Errorf("shard %d: %w", shard, err)
		}
		erased += n
	}
	if !h.Warehouse || len(all) == 0 {
		return erased, nil
	}
	return erased, addTombstones(ctx, filepath.Join(dir, warehouseFolder), all)
}

// addTombstones adds rows to a restored warehouse, where a later rebuild looks for them. The node
// only writes the rows of IDs that the backup has.
func addTombstones(ctx context.Context, dir string, rows []warehouse.Tombstone) (err error) {
	w, err := warehouse.Open(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	content, err := w.Snapshot(ctx)
	if err != nil {
		return err
	}
	m := content.Manifests[0] // a single node has one
	next := warehouse.File{Log: warehouse.LogName(m.Log), Shard: m.Shard, Epoch: m.Epoch, Number: 1}
	for _, f := range m.Files {
		next.Number = max(next.Number, f.Number+1)
	}
	files, err := warehouse.Tombstones.Write(ctx, w, next, rows)
	if err != nil {
		return err
	}
	for _, f := range files {
		info, err := w.Describe(ctx, f)
		if err != nil {
			return err
		}
		m.Files = append(m.Files, info)
	}
	m.Number++
	return w.WriteManifest(ctx, m)
}

// repeatInShard appends tombstones to a shard's log, which ends at end, and an erase event for each
// of their IDs that the shard has.
func repeatInShard(ctx context.Context, data *storage.Storage, shard int, end uint64, tombstones []warehouse.Tombstone) (erased int, err error) {
	newer, hashes := &footfallv1.Tombstones{}, map[uint64]bool{}
	for _, t := range tombstones {
		newer.Key, newer.Tombstones = t.EraseKey(), append(newer.Tombstones, t.Proto())
		hashes[t.Proto().GetCustomer()] = true
	}
	if len(hashes) == 0 {
		return 0, nil
	}
	isErased := func(id string) bool { return hashes[fold.HashErased(newer.GetKey().GetKey(), id)] }
	found, err := findCustomers(ctx, data, shard, end, isErased)
	if err != nil {
		return 0, err
	}
	var records []messages.Record
	for id, lastEvent := range found {
		body, err := proto.Marshal(&footfallv1.Event{
			EventId: "erase-" + rand.Text(), CustomerId: id, Time: timestamppb.New(time.UnixMilli(lastEvent)),
			Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{Reason: "erased after the backup"}},
		})
		if err != nil {
			return 0, err
		}
		records = append(records, messages.Record{Type: messages.EventRecord, FromNode: true, Body: body})
	}
	body, err := proto.Marshal(&footfallv1.Control{Kind: &footfallv1.Control_Tombstones{Tombstones: newer}})
	if err != nil {
		return 0, err
	}
	records = append(records, messages.Record{Type: messages.ControlRecord, FromNode: true, Body: body})
	if err := data.Log.Append(ctx, shard, records); err != nil {
		return 0, err
	}
	return len(hashes), data.DeadLetters().ProcessShard(ctx, shard, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		if isErased(messages.NormalizeID(l.GetCustomerId())) {
			return messages.RemoveDeadLetter, nil
		}
		return messages.KeepDeadLetter, nil
	})
}

// findCustomers returns the wanted IDs in the checkpoint of a shard and in its log up to end, each
// with the time of one of its events in Unix milliseconds. It leaves out IDs that redirect: the
// erasure of their person reaches them, and a guest may have passed to another person since.
func findCustomers(ctx context.Context, data *storage.Storage, shard int, end uint64, wanted func(id string) bool) (map[string]int64, error) {
	_, epoch, err := data.Store.Owner(ctx, shard)
	if err != nil || epoch == 0 {
		return nil, err
	}
	meta, err := data.Store.Load(ctx, shard, epoch)
	if err != nil {
		return nil, err
	}
	found := map[string]int64{}
	err = readLog(ctx, data.Log, shard, messages.LogPosition{Next: meta.GetNextOffset(), Sum: meta.GetSum()}, end, func(r *messages.Record) {
		events, _ := messages.DecodeEvents(r.Type, r.Body) // other records create no customer
		for i := range events {
			if ev := events[i].Event; ev.GetTime() != nil && wanted(ev.GetCustomerId()) {
				found[strings.Clone(ev.GetCustomerId())] = ev.GetTime().AsTime().UnixMilli()
			}
		}
	})
	if err != nil {
		return nil, err
	}
	for after := ""; ; {
		chunk, err := data.Store.Scan(ctx, shard, epoch, after, scanBytes)
		if err != nil || len(chunk) == 0 {
			return found, err
		}
		after = chunk[len(chunk)-1].ID
		for _, c := range chunk {
			if behavior.PageOwner(c.ID) != c.ID || !wanted(c.ID) {
				continue
			}
			switch v, err := fold.ParseValue(c.ID, c.Value); {
			case err != nil:
				return nil, err
			case v.Record.Redirect() != "":
				delete(found, c.ID)
			case v.Record.Exists():
				found[strings.Clone(c.ID)] = v.Record.LastEvent()
			}
		}
	}
}

// readLog calls each with the records of a shard from a position up to end.
func readLog(ctx context.Context, log store.Log, shard int, from messages.LogPosition, end uint64, each func(*messages.Record)) (err error) {
	r, err := log.Open(ctx, shard, from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	var batch messages.RecordBatch
	for next := from.Next; next < end; next += uint64(len(batch.Records)) {
		if err := r.Next(ctx, &batch); err != nil {
			return err
		}
		for i := range batch.Records {
			each(&batch.Records[i])
		}
	}
	return nil
}
