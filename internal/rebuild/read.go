package rebuild

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/internal/datasets/spill"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// oldLog has the events of the old log, as far as the warehouse and the log itself still have them.
type oldLog struct {
	// entries has the encoded entries and order lines: see appendKey.
	entries *spill.Sorter
	people  people
	shards  []*oldShard
	// deadLetters are the ones that the messages after the warehouse's positions cause.
	deadLetters []*footfallv1.DeadLetter

	key, value []byte
	err        error // of entries
}

// oldShard is a shard of the old log.
type oldShard struct {
	screen *fold.Screen
	// controls are the warehouse's records that set rules or the clock or end a day, by offset.
	controls map[uint64][]byte
	ticks    []tick
	// messages has the last message IDs of the warehouse, by offset.
	messages map[uint64]messages.MessageID
	// lastWritten is the newest time at which a node wrote one of the warehouse's rows.
	lastWritten time.Time
}

// tick is the end of a day at an offset. end is the day's last instant in Unix milliseconds.
type tick struct {
	offset uint64
	day    int32
	end    int64
}

// timelineAt returns the last day that had ended at an offset.
func (s *oldShard) timelineAt(offset uint64) fold.Timeline {
	i := sort.Search(len(s.ticks), func(i int) bool { return s.ticks[i].offset > offset })
	if i == 0 {
		return fold.Timeline{}
	}
	return fold.Timeline{Ticked: true, LastTick: s.ticks[i-1].day, DayEnd: s.ticks[i-1].end}
}

func newOldLog(cfg fold.Config, scratch string, memory int) *oldLog {
	l := &oldLog{entries: spill.NewSorter(scratch, memory), people: people{}}
	for shard := range cfg.Shards {
		s := &oldShard{screen: fold.NewScreen(shard, cfg), controls: map[uint64][]byte{}, messages: map[uint64]messages.MessageID{}}
		s.screen.OnDayEnded = func(offset uint64, day int32) { s.ticks = append(s.ticks, tick{offset, day, s.screen.Fold.DayEnd}) }
		s.screen.OnDeadLetter = func(d messages.DeadLetter) { l.deadLetters = append(l.deadLetters, d.Proto(shard)) }
		s.screen.OnEvent = func(id string, at messages.Position, e *footfallv1.PastEvent, trusted bool) {
			l.addScreened(id, shard, at, e, trusted)
		}
		l.shards = append(l.shards, s)
	}
	return l
}

func (l *oldLog) add(id string, e *entry) {
	l.key, l.value = appendKey(l.key[:0], id, e.shard, e.at, entryTag), e.append(l.value[:0])
	if l.err == nil {
		l.err = l.entries.Add(l.key, l.value)
	}
}

// readWarehouse adds the tables events and order_lines, without the rows of pending erasures.
// progress is called with the number of rows that were read.
func (l *oldLog) readWarehouse(ctx context.Context, w *warehouse.Warehouse, s *warehouse.Snapshot, progress func(rows int64)) error {
	erased := s.Erased()
	var done int64
	for _, f := range s.Files {
		before := done
		count := func(rows int) error {
			done += int64(rows)
			progress(done)
			return l.err
		}
		var err error
		switch f.Table {
		case warehouse.Events.Name:
			err = warehouse.Scan(ctx, w, f.File, func(rows []warehouse.Event) error {
				for i := range rows {
					if r := &rows[i]; !erased.HasEvent(r) {
						if err := l.addRow(r); err != nil {
							return err
						}
					}
				}
				return count(len(rows))
			})
		case warehouse.OrderLines.Name:
			err = warehouse.Scan(ctx, w, f.File, func(rows []lineRow) error {
				l.addLines(rows)
				return count(len(rows))
			})
		default:
			continue
		}
		if err != nil {
			return err
		}
		if done-before != f.Rows {
			return fmt.Errorf("%s has %d rows, but its manifest says %d: restore the file from a copy", f.File, done-before, f.Rows)
		}
	}
	for _, shard := range l.shards {
		shard.readControls()
	}
	return nil
}

// addLines adds each run of lines of one order. The lines of an order may be in two runs.
func (l *oldLog) addLines(rows []lineRow) {
	for len(rows) > 0 && l.err == nil {
		first, n := &rows[0], 0
		l.value = l.value[:0]
		for ; n < len(rows) && rows[n].LogOffset == first.LogOffset && rows[n].LogIndex == first.LogIndex && rows[n].Shard == first.Shard; n++ {
			l.value = rows[n].append(l.value)
		}
		at := messages.Position{Offset: uint64(first.LogOffset), Index: uint32(first.LogIndex)}
		l.key = appendKey(l.key[:0], first.CustomerID, int(first.Shard), at, uint16(min(first.Line, entryTag-1)))
		l.err, rows = l.entries.Add(l.key, l.value), rows[n:]
	}
}

// outcomes maps the names in the column result to outcomes.
var outcomes = func() map[string]behavior.Outcome {
	byName := map[string]behavior.Outcome{}
	for o := behavior.Applied; o <= behavior.Joined; o++ {
		byName[o.String()] = o
	}
	return byName
}()

// addRow adds a row of the table events.
func (l *oldLog) addRow(r *warehouse.Event) error {
	if r.Shard < 0 || int(r.Shard) >= len(l.shards) {
		return fmt.Errorf("a row has shard %d of %d", r.Shard, len(l.shards))
	}
	shard := l.shards[r.Shard]
	e := entry{
		shard: int(r.Shard), at: messages.Position{Offset: uint64(r.LogOffset), Index: uint32(r.LogIndex)}, outcome: outcomes[r.Result],
		kind: messages.EventRecord, accepted: r.Written.UnixMilli(), trusted: r.FromNode && r.MessageID == nil,
	}
	shard.noteMessage(r)
	switch {
	case e.outcome == 0:
		return fmt.Errorf("the event at %d.%d has the result %q, which this version does not know: upgrade it", r.LogOffset, r.LogIndex, r.Result)
	case e.outcome == behavior.Refused, e.outcome == behavior.Early, r.Reason != nil && *r.Reason == fold.ResentReason:
		e.skipped = true
		if r.Reason != nil {
			e.reason = *r.Reason
		}
	}
	if !r.FromNode || e.accepted == 0 {
		e.accepted, e.unstamped = r.Time.UnixMilli(), true
		if e.outcome == behavior.Refused { // it may have any date
			e.accepted = r.Written.UnixMilli()
		}
	}
	switch {
	case r.RawType != nil:
		e.kind, e.body = messages.RecordType(*r.RawType), r.Raw
	case r.EventID == "" || r.FromID != nil: // an erasure has left only position and outcome
		return nil
	default:
		if r.Kind == behavior.Purchase.String() && r.Lines != nil {
			e.lines, *r.Lines = int(*r.Lines), 0
		}
		ev, err := r.Message(nil)
		if err != nil {
			return err
		}
		if e.body, err = ev.MarshalVT(); err != nil {
			return err
		}
	}
	if e.kind == messages.ControlRecord && r.CustomerID == "" && !e.skipped {
		if slices.Contains([]string{"epoch", "tick", "clock", "rules"}, r.Kind) {
			shard.controls[e.at.Offset] = slices.Clone(e.body)
		}
		return nil
	}
	if e.kind == messages.ControlRecord {
		if c := l.link(r.CustomerID, &e); c.GetRelay() != nil && e.outcome != behavior.Early {
			shard.screen.NoteRelay(c.GetRelay())
		}
	} else if !e.skipped {
		producer, sequence := "", uint64(0)
		if r.Producer != nil && r.Sequence != nil {
			producer, sequence = *r.Producer, uint64(*r.Sequence)
		}
		shard.screen.NoteEvent(r.Time.UnixMilli(), producer, sequence)
		if r.KnownAs != nil {
			l.people.join(r.CustomerID, *r.KnownAs)
		}
	}
	l.add(r.CustomerID, &e)
	return nil
}

// link decodes an entry that is a control record, and joins the IDs that it names.
func (l *oldLog) link(id string, e *entry) *footfallv1.Control {
	c := &footfallv1.Control{}
	_ = c.UnmarshalVTUnsafe(e.body) // an unreadable one was refused
	l.people.join(id, id)
	for _, other := range []string{c.GetRelay().GetFrom(), c.GetRelay().GetEvent().GetIdentify().GetKnownAs(), c.GetReplacement().GetRedirect()} {
		if other != "" {
			l.people.join(id, other)
		}
	}
	return c
}

// keptMessages is above the number of message IDs that a fold remembers.
const keptMessages = 128

// noteMessage records time and ID of a row's message.
func (s *oldShard) noteMessage(r *warehouse.Event) {
	if r.FromNode && r.Written.After(s.lastWritten) {
		s.lastWritten = r.Written
	}
	if r.MessageID == nil {
		return
	}
	var id messages.MessageID
	if _, err := hex.Decode(id[:], []byte((*r.MessageID)[:min(len(*r.MessageID), 2*len(id))])); err == nil {
		s.messages[uint64(r.LogOffset)] = id
	}
	if len(s.messages) > 8*keptMessages {
		for _, offset := range sortedKeys(s.messages)[:7*keptMessages] {
			delete(s.messages, offset)
		}
	}
}

// readControls brings the screen to the state at the warehouse's position.
func (s *oldShard) readControls() {
	for _, offset := range sortedKeys(s.controls) {
		s.screen.Read(&messages.Record{Offset: offset, Type: messages.ControlRecord, FromNode: true, Body: s.controls[offset]})
	}
	for _, offset := range sortedKeys(s.messages) {
		s.screen.NoteMessage(s.messages[offset])
	}
}

// addScreened adds an event of the old log that is not in the warehouse.
func (l *oldLog) addScreened(id string, shard int, at messages.Position, past *footfallv1.PastEvent, trusted bool) {
	e := entry{
		shard: shard, at: at, fromLog: true, trusted: trusted, kind: messages.RecordType(past.GetType()), body: past.GetBody(),
		accepted: past.GetAccepted(), unstamped: past.GetAccepted() == 0,
		outcome: behavior.Outcome(past.GetSkipped()), skipped: past.GetSkipped() != 0, reason: past.GetReason(),
	}
	if e.kind == messages.ControlRecord {
		l.link(id, &e)
	} else if other := e.event().GetIdentify().GetKnownAs(); other != "" && !e.skipped {
		l.people.join(id, other)
	}
	l.add(id, &e)
}

// Log is the part of a log that a rebuild reads.
type Log interface {
	UUID() string
	Open(ctx context.Context, shard int, at messages.LogPosition) (store.Reader, error)
	Bounds(ctx context.Context, shard int) (first, next uint64, err error)
}

// OldLog is a log whose start may have been trimmed.
type OldLog interface {
	Log
	// Oldest returns the first position at which a shard's log can be opened.
	Oldest(ctx context.Context, shard int) (messages.LogPosition, error)
	Close() error
}

// readRest calls each with the messages that a shard of the old log had after a position when the
// rebuild began. It returns the part that is missing, or nil. All events that were accepted before
// since lie before the position.
func (r *rebuild) readRest(ctx context.Context, shard int, at messages.LogPosition, since time.Time, each func(*messages.Record) error) (_ *Loss, err error) {
	log, end := r.From.Log, r.Ends[shard]
	loss := &Loss{From: since, Until: r.Began, Shards: []int{shard}}
	if log == nil || end < at.Next {
		return loss, nil
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("shard %d of the old log: %w", shard, err)
		}
	}()
	err = eachRecord(ctx, log, shard, at, end, each)
	if _, replaced := errors.AsType[*messages.LogRegressedError](err); replaced {
		return nil, fmt.Errorf("%w; leave out --old-log", err)
	}
	if gap, trimmed := errors.AsType[*messages.LogGapError](err); !trimmed || gap.Want != at.Next {
		return nil, err
	}
	oldest, err := log.Oldest(ctx, shard)
	if err != nil {
		return nil, err
	}
	return loss, eachRecord(ctx, log, shard, oldest, end, func(rec *messages.Record) error {
		if after := time.UnixMilli(rec.Time).Add(clockSkew); rec.FromNode && rec.Time != 0 && after.Before(loss.Until) {
			loss.Until = after
		}
		return each(rec)
	})
}

// clockSkew is how far the times of neighbouring messages may be out of order: a broker keeps whole
// seconds, nodes' clocks differ, and appends wait.
const clockSkew = 10 * time.Second

// completeBefore returns a time before which all events were accepted that precede a message with
// another time, which may be zero.
func completeBefore(last time.Time) time.Time {
	return time.Unix(max(0, last.Add(-clockSkew).Unix()), 0)
}

// readTimeout limits each wait for a log, whose reader would otherwise wait for its broker forever.
const readTimeout = time.Minute

// eachRecord calls do with the records of a shard from a position up to an offset.
func eachRecord(ctx context.Context, log Log, shard int, from messages.LogPosition, end uint64, do func(*messages.Record) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(readTimeout, func() { cancel(fmt.Errorf("the log has delivered nothing for %s", readTimeout)) })
	defer timer.Stop()
	r, err := log.Open(ctx, shard, from)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer func() { _ = r.Close() }() // read-only
	var batch messages.RecordBatch
	for next := from.Next; next < end; {
		if err := r.Next(ctx, &batch); err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		timer.Stop()
		for i := 0; i < len(batch.Records) && next < end; i++ {
			if err := do(&batch.Records[i]); err != nil {
				return err
			}
			next = batch.Records[i].Offset + 1
		}
		timer.Reset(readTimeout)
	}
	return nil
}

// people groups the IDs that belong to one person, or have tried to. It is a disjoint-set forest
// of their hashes: a collision only makes a group larger.
type people map[uint64]uint64

func (p people) join(a, b string) {
	x, y := p.root(xxhash.Sum64String(a)), p.root(xxhash.Sum64String(b))
	p[max(x, y)], p[min(x, y)] = min(x, y), min(x, y)
}

func (p people) root(h uint64) uint64 {
	for {
		parent, known := p[h]
		if !known || parent == h {
			return h
		}
		p[h] = p[parent]
		h = parent
	}
}

// group returns the key of an ID's group, or false if the ID is on its own.
func (p people) group(id string) ([]byte, bool) {
	h := xxhash.Sum64String(id)
	if _, known := p[h]; !known {
		return nil, false
	}
	return binary.BigEndian.AppendUint64(nil, p.root(h)), true
}

func isGuest(id string) bool { return strings.HasPrefix(id, messages.GuestPrefix) }
