package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// logWriter writes the new log of each shard:
//
//	rules │ clock │ tombstones │ histories │ end of the last day │ early events
//
// The same source gives the same records, so after a crash it skips the ones that the log has.
type logWriter struct {
	ctx    context.Context //nolint:containedctx // it lasts for one step
	log    store.Log
	now    func() time.Time
	shards []newShard
	// recordBytes is the size at which a history ends, and queued the size of the unwritten records.
	recordBytes, queued int
	events              int64
}

type newShard struct {
	history []byte
	events  int // in history
	queue   []messages.Record
	early   []messages.Record
	// sizes has the sizes of the records that an earlier attempt has written and this one has not.
	sizes []int
}

const (
	// maxHistoryEvents and maxHistoryBytes end a history. The open ones of all shards take at most
	// about historyMemory bytes.
	maxHistoryEvents = 1000
	maxHistoryBytes  = 256 << 10
	historyMemory    = 32 << 20
	// appendBytes is the size of the records that are appended together.
	appendBytes = 8 << 20
	// tombstonesPerRecord keeps a record at about 300 KiB.
	tombstonesPerRecord = 10_000
)

func newLogWriter(ctx context.Context, log store.Log, shards int, now func() time.Time) (*logWriter, error) {
	w := &logWriter{ctx: ctx, log: log, now: now, shards: make([]newShard, shards), recordBytes: min(maxHistoryBytes, historyMemory/shards)}
	for shard := range w.shards {
		_, end, err := log.Bounds(ctx, shard)
		if err == nil && end > 0 {
			err = eachRecord(ctx, log, shard, messages.LogPosition{}, end, func(rec *messages.Record) error {
				if rec.Time != 0 || rec.Type != messages.ControlRecord { // otherwise it fills an offset of the broker's own
					w.shards[shard].sizes = append(w.shards[shard].sizes, len(rec.Body))
				}
				return nil
			})
		}
		if err != nil {
			return nil, fmt.Errorf("shard %d of the new log: %w", shard, err)
		}
	}
	return w, nil
}

func encodeControl(c *footfallv1.Control) []byte {
	c.Node = owner
	body, _ := c.MarshalVT() // never fails
	return body
}

func (w *logWriter) addControl(shard int, c *footfallv1.Control) {
	w.add(shard, messages.Record{Type: messages.ControlRecord, FromNode: true, Time: w.now().UnixMilli(), Body: encodeControl(c)})
}

func (w *logWriter) add(shard int, rec messages.Record) {
	w.shards[shard].queue = append(w.shards[shard].queue, rec)
	w.queued += len(rec.Body)
}

// begin writes the records before the histories. Each shard gets an erase key of its own, and the
// tombstones of the old shards with which it can have customers in common.
func (w *logWriter) begin(rules *footfallv1.Rules, clock footfallv1.ClockMode, tombstones []*footfallv1.Tombstones) error {
	for shard := range w.shards {
		own := proto.CloneOf(rules)
		own.EraseKey = fold.DefaultRules(time.UTC).GetEraseKey()
		w.addControl(shard, &footfallv1.Control{Kind: &footfallv1.Control_Rules{Rules: own}})
		w.addControl(shard, &footfallv1.Control{Kind: &footfallv1.Control_Clock{Clock: &footfallv1.ClockChange{Mode: clock}}})
		for _, t := range tombstones {
			if common := gcd(len(w.shards), int(t.GetKey().GetShards())); shard%common != int(t.GetKey().GetShard())%common {
				continue
			}
			for part := range slices.Chunk(t.GetTombstones(), tombstonesPerRecord) {
				w.addControl(shard, &footfallv1.Control{Kind: &footfallv1.Control_Tombstones{Tombstones: &footfallv1.Tombstones{Key: t.GetKey(), Tombstones: part}}})
			}
		}
		if err := w.flushIfFull(); err != nil {
			return err
		}
	}
	return nil
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// groupTombstones groups the rows of the table tombstones by their keys.
func groupTombstones(rows []warehouse.Tombstone) (groups []*footfallv1.Tombstones) {
	byKey := map[string]*footfallv1.Tombstones{}
	for i := range rows {
		t := &rows[i]
		g := byKey[t.Key]
		if g == nil {
			g = &footfallv1.Tombstones{Key: t.EraseKey()}
			byKey[t.Key], groups = g, append(groups, g)
		}
		g.Tombstones = append(g.Tombstones, t.Proto())
	}
	return groups
}

// addPast adds an event to the history of its ID's shard. oldShard places an event without an ID.
func (w *logWriter) addPast(id string, oldShard int, e *footfallv1.PastEvent) {
	shard := oldShard % len(w.shards)
	if id != "" {
		shard = messages.ShardOf(id, len(w.shards))
	}
	s, size := &w.shards[shard], e.SizeVT()
	if len(s.history)+size > w.recordBytes || s.events == maxHistoryEvents {
		w.endHistory(shard)
	}
	if s.history == nil {
		s.history = make([]byte, 0, w.recordBytes)
	}
	b := protowire.AppendVarint(protowire.AppendTag(s.history, messages.BatchEvents, protowire.BytesType), uint64(size))
	s.history = slices.Grow(b, size)[:len(b)+size]
	_, _ = e.MarshalToSizedBufferVT(s.history[len(b):]) // never fails
	s.events++
	w.events++
}

func (w *logWriter) endHistory(shard int) {
	if s := &w.shards[shard]; s.events > 0 {
		w.add(shard, messages.Record{Type: messages.HistoryRecord, FromNode: true, Time: w.now().UnixMilli(), Body: s.history})
		s.history, s.events = nil, 0
	}
}

// addEarly adds an event whose day had not come. The fold decides about it again.
func (w *logWriter) addEarly(id string, e *entry) {
	rec := messages.Record{Type: e.kind, FromNode: !e.unstamped, Time: e.accepted, Body: slices.Clone(e.body)}
	if e.unstamped {
		rec.Time = w.now().UnixMilli()
	}
	s := &w.shards[messages.ShardOf(id, len(w.shards))]
	s.early = append(s.early, rec)
	w.events++
}

// end writes the remaining records. last is the last day that has ended in any old shard.
func (w *logWriter) end(last fold.Timeline) error {
	for shard := range w.shards {
		w.endHistory(shard)
		if last.Ticked {
			w.addControl(shard, &footfallv1.Control{Kind: &footfallv1.Control_Tick{Tick: &footfallv1.Tick{Date: behavior.FormatDate(last.LastTick)}}})
		}
		for _, rec := range w.shards[shard].early {
			w.add(shard, rec)
		}
	}
	if err := w.flush(); err != nil {
		return err
	}
	if shard := slices.IndexFunc(w.shards, func(s newShard) bool { return len(s.sizes) > 0 }); shard >= 0 {
		return foreignMessagesError(shard)
	}
	return nil
}

func foreignMessagesError(shard int) error {
	return fmt.Errorf("shard %d of the new log has messages that this rebuild has not written: keep publishers away from it, and %s", shard, startAgain)
}

func (w *logWriter) flushIfFull() error {
	if w.queued < appendBytes {
		return nil
	}
	return w.flush()
}

func (w *logWriter) flush() error {
	var appends []messages.ShardRecords
	for shard := range w.shards {
		s := &w.shards[shard]
		for ; len(s.queue) > 0 && len(s.sizes) > 0; s.queue, s.sizes = s.queue[1:], s.sizes[1:] {
			if len(s.queue[0].Body) != s.sizes[0] { // the order of a map's entries, and so the checksum, may differ
				return foreignMessagesError(shard)
			}
		}
		if len(s.queue) > 0 {
			appends = append(appends, messages.ShardRecords{Shard: shard, Records: s.queue})
		}
		s.queue = nil
	}
	if w.queued = 0; len(appends) == 0 {
		return nil
	}
	if errs := w.log.AppendShards(w.ctx, appends); errs != nil {
		return fmt.Errorf("the new log: %w", errors.Join(slices.CompactFunc(errs, func(a, b error) bool { return (a == nil) == (b == nil) })...))
	}
	return nil
}
