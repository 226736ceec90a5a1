package logscan

import (
	"context"
	"strings"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// HistoryEntry is one event of a customer and the state right after it.
type HistoryEntry struct {
	// CustomerID is the ID under which the event was folded. Before a merge, each ID has its own
	// state.
	CustomerID string
	Shard      int
	Position   messages.Position
	Event      *footfallv1.Event
	// Outcome is the name of the outcome; Reason is why an event was refused.
	Outcome string
	Reason  string
	// Record is the folded state after the event; AsOf the time of its latest event.
	Record behavior.Record
	AsOf   int64
	// Calendar maps the record's days to instants.
	Calendar *behavior.Calendar

	// from is the ID whose history the event merged.
	from string
}

// History replays a customer's shard up to the offset until, and calls each with the customer's
// newest events, at most limit and oldest first. The history of a merged ID precedes the event that
// merged it. Erased events and the erasure itself are left out. truncated reports that there are
// older events. Fewer than limit are returned if their states would exceed 128 MiB.
func (s *Scanner) History(ctx context.Context, customerID string, until uint64, limit int, each func(HistoryEntry) error) (truncated bool, err error) {
	own := histories{limit: limit, byID: map[string]history{}}
	rec, err := own.replay(ctx, s, messages.ShardOf(customerID, s.cfg.Shards), until, customerID)
	if err != nil {
		return false, err
	}
	others := map[int][]string{}
	for _, id := range rec.Aliases() {
		shard := messages.ShardOf(id, s.cfg.Shards)
		others[shard] = append(others[shard], id)
	}
	for shard, ids := range others {
		_, next, err := s.log.Bounds(ctx, shard)
		if err != nil {
			return false, err
		}
		if _, err := own.replay(ctx, s, shard, next, ids...); err != nil {
			return false, err
		}
	}
	all := own.appendMerged(nil, customerID)
	for _, e := range all[max(0, len(all)-limit):] {
		if err := each(e); err != nil {
			return false, err
		}
	}
	return own.truncated || len(all) > limit, nil
}

// maxHistoryBytes bounds the states in the history of an ID. Only a walk-in customer can reach it.
const maxHistoryBytes = 128 << 20

// histories are the events that the shards of a person's IDs have folded.
type histories struct {
	limit     int
	byID      map[string]history
	truncated bool
}

// history has the newest events of an ID, the oldest first.
type history struct {
	entries []HistoryEntry
	bytes   int // of their records
}

// add appends an event with a copy of the record after it. It drops the oldest events to stay
// within limit and maxHistoryBytes, and reports whether it dropped any.
func (h *history) add(e HistoryEntry, rec behavior.Record, limit int) (left bool) {
	var memory behavior.Record
	h.bytes += len(rec)
	for len(h.entries) > 0 && (len(h.entries) >= limit || h.bytes > maxHistoryBytes) {
		oldest := &h.entries[0]
		h.bytes -= len(oldest.Record)
		memory = oldest.Record[:0]
		*oldest = HistoryEntry{}
		h.entries = h.entries[1:]
		left = true
	}
	e.Record = append(memory, rec...)
	h.entries = append(h.entries, e)
	return left
}

// replay adds the histories of IDs of one shard, up to an offset. It returns the state of the first
// ID.
func (o *histories) replay(ctx context.Context, s *Scanner, shard int, next uint64, ids ...string) (behavior.Record, error) {
	defer s.BlockTrim(shard)()
	re := replay{shard: shard, Replay: fold.Replay{Only: map[string]bool{}}}
	for _, id := range ids {
		re.Only[id] = true
	}
	// complete has the IDs whose older events, if any, were erased or have expired.
	complete := map[string]bool{}
	re.OnRemove = func(id string) {
		delete(o.byID, id)
		complete[strings.Clone(id)] = true
	}
	re.OnEvent = func(id string, r *fold.Result) {
		switch {
		case r.Erased, r.Outcome == behavior.Redirected: // the other ID has the event
			return
		case re.Fold.Event().Kind == behavior.Erase && r.Outcome == behavior.Applied:
			re.OnRemove(id) // also where only refused events were known
			return
		}
		e := HistoryEntry{
			CustomerID: strings.Clone(id), Shard: shard, Position: re.Fold.EventPosition(), Event: re.Fold.Message(), Outcome: r.Outcome.String(),
			Calendar: re.Fold.Calendar,
		}
		if r.FieldError != nil {
			e.Reason = r.FieldError.Error()
		}
		if r.Outcome == behavior.Joined {
			e.from = re.Fold.Relay().GetFrom()
		}
		rec := re.Record(id)
		e.AsOf = rec.LastEvent()
		own := o.byID[id]
		if own.add(e, rec, o.limit) {
			o.truncated = true
		}
		o.byID[e.CustomerID] = own
	}
	before := o.truncated
	re.onStart = func() {
		o.truncated = before
		clear(complete)
		for _, id := range ids {
			delete(o.byID, id)
		}
	}
	if err := s.run(ctx, &re, next); err != nil {
		return nil, err
	}
	for _, id := range ids {
		if re.Fold.Expired(id, re.Record(id)) {
			re.OnRemove(id)
		}
		o.truncated = o.truncated || re.first > 0 && !complete[id]
	}
	return re.Record(ids[0]), nil
}

// appendMerged appends the history of an ID, including the IDs that were merged into it.
func (o *histories) appendMerged(to []HistoryEntry, id string) []HistoryEntry {
	own := o.byID[id].entries
	delete(o.byID, id)
	for _, e := range own {
		if e.from != "" {
			to = o.appendMerged(to, e.from)
		}
		to = append(to, e)
	}
	return to
}
