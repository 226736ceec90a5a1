package logscan

import (
	"context"

	"footfall/actors/fold"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Stored counts the data that the logs and base snapshots hold of some customers.
type Stored struct {
	// Events counts the events in the replayable part of the logs.
	Events uint64
	// Snapshots is how many of the IDs are in base snapshots.
	Snapshots uint64
}

// Stored reads the logs and base snapshots of the customers' shards. The shards may be on other
// nodes.
func (s *Scanner) Stored(ctx context.Context, ids []string) (Stored, error) {
	byShard := map[int]map[string]bool{}
	for _, id := range ids {
		shard := messages.ShardOf(id, s.cfg.Shards)
		if byShard[shard] == nil {
			byShard[shard] = map[string]bool{}
		}
		byShard[shard][id] = true
	}
	var out Stored
	for shard, ids := range byShard {
		if err := s.addStored(ctx, shard, ids, &out); err != nil {
			return out, err
		}
	}
	return out, nil
}

func (s *Scanner) addStored(ctx context.Context, shard int, ids map[string]bool, to *Stored) error {
	defer s.BlockTrim(shard)()
	generation, meta, err := s.store.Base(ctx, shard)
	if err != nil {
		return err
	}
	for id := range ids {
		if meta == nil {
			break
		}
		// The customer is the first one after all shorter prefixes of its ID, or soon after that.
		for c, err := range s.baseCustomers(ctx, shard, generation, id[:len(id)-1]) {
			if err != nil {
				return err
			}
			if c.ID == id {
				to.Snapshots++
			}
			if c.ID >= id {
				break
			}
		}
	}
	first, next, err := s.log.Bounds(ctx, shard)
	if err != nil || first == next {
		return err
	}
	var at messages.LogPosition
	if first > 0 { // the checksum before first is unknown, so start at the snapshot
		at = messages.LogPosition{Next: meta.GetNextOffset(), Sum: meta.GetSum()}
	}
	if at.Next >= next {
		return nil
	}
	for rec, err := range records(ctx, s.log, logRange{shard: shard, from: at, until: next}) {
		if err != nil {
			return err
		}
		to.Events += countEvents(rec, ids)
	}
	return nil
}

// countEvents counts the events of customers in a record.
func countEvents(rec *messages.Record, ids map[string]bool) (n uint64) {
	if rec.Type == messages.ControlRecord {
		var c footfallv1.Control
		if c.UnmarshalVT(rec.Body) == nil && (ids[c.GetRelay().GetCustomerId()] || ids[c.GetRefused().GetCustomerId()]) {
			n++
		}
		return n
	}
	if fold.IsHistory(rec) {
		fold.EachPastEvent(rec, func(_ uint32, e *footfallv1.PastEvent) {
			if ids[fold.CustomerOfPast(e)] {
				n++
			}
		})
		return n
	}
	_ = fold.EachEvent(rec, func(_ uint32, raw []byte) { // the fold reports unreadable records
		if ids[fold.CustomerID(rec.Type, raw)] {
			n++
		}
	})
	return n
}
