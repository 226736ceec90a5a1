package logscan

import (
	"context"
	"errors"
	"math"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Event is an event or control record of the log, with its outcome.
type Event struct {
	// Position is unique in the shard. An early event appears a second time, at the position of the
	// control record that released it.
	Position messages.Position
	// Record is the message that has the position. In a history, its time is the event's own.
	Record *messages.Record
	// CustomerID is the ID under which the shard has folded the event, as far as it can be read.
	CustomerID string
	// Event is nil if the event cannot be read, and for control records that bring none.
	Event *footfallv1.Event
	// Purchase takes the place of Event for most applied purchases without Changes, because
	// scanning is several times as fast as decoding. Only ReadFolded sets it.
	Purchase *messages.ScannedPurchase
	// Control is nil for published events.
	Control *footfallv1.Control
	// Raw has the event's own bytes. Type says how to read them.
	Raw  []byte
	Type messages.RecordType
	// Outcome is the name of a [behavior.Outcome], and Reason says why an event was refused, or
	// is [fold.ResentReason]. A redirected event appears again as a relay in the log of the primary
	// ID's shard.
	Outcome, Reason string
	// Changes are the fold's changes of the customer's orders, refunds and visible ID.
	Changes behavior.Changes
	// Stop may be set by the callback of ReadFolded, which then returns after the event's message.
	Stop bool
}

// ErrSkipped reports that [Scanner.ReadFolded] has passed over a part of the log.
var ErrSkipped = errors.New("a part of the log can no longer be read")

// ReadFolded calls each with a shard's events between two log positions, in order, and returns
// where to continue. It stops after about limit events. until must be the position of the last
// checkpoint, and epoch the shard's current epoch. each must not retain the Event or the data
// that it points to.
//
// If the outcomes of a range were not stored, ReadFolded first recovers them by a replay. If that
// is impossible because the log was trimmed, it logs an error, and returns the end of the range
// with [ErrSkipped].
func (s *Scanner) ReadFolded(ctx context.Context, shard int, epoch uint64, from, until messages.LogPosition, limit int, each func(*Event) error) (next messages.LogPosition, err error) {
	for next = from; next.Next < until.Next; {
		parts, err := s.outcomesAfter(ctx, shard, epoch, next.Next)
		if err != nil {
			return next, err
		}
		if len(parts) == 0 || parts[0].GetFirst() > next.Next {
			missing := until
			if len(parts) > 0 {
				missing = parts[0].Start()
			}
			if next, err = s.recoverOutcomes(ctx, shard, epoch, next, missing); err != nil {
				return next, err
			}
			continue
		}
		read, err := s.readParts(ctx, shard, next, parts, &eventReader{scan: true, limit: limit, each: each})
		if _, trimmed := errors.AsType[*messages.LogGapError](err); trimmed && read == next {
			return s.skipLostRange(ctx, shard, epoch, next, until)
		}
		return read, err
	}
	return next, nil
}

// partsPerRead is how many parts ReadFolded reads at once.
const partsPerRead = 16

// outcomesAfter returns the next parts that end after an offset.
func (s *Scanner) outcomesAfter(ctx context.Context, shard int, epoch, offset uint64) ([]*fold.OutcomesPart, error) {
	values, err := s.store.Values(ctx, shard, epoch, fold.OutcomesPrefix, fold.OutcomesName(offset), partsPerRead)
	if err != nil {
		return nil, err
	}
	parts := make([]*fold.OutcomesPart, len(values))
	for i, v := range values {
		if parts[i], err = fold.ParseOutcomes(shard, v); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// readParts reads the log from a position in the first part on, through all parts that follow
// without a gap.
func (s *Scanner) readParts(ctx context.Context, shard int, next messages.LogPosition, parts []*fold.OutcomesPart, r *eventReader) (messages.LogPosition, error) {
	r.shard, r.validator = shard, messages.Validator{Shards: s.cfg.Shards, Currency: s.cfg.Currency}
	last := 0
	for last+1 < len(parts) && parts[last+1].GetFirst() == parts[last].GetEnd() {
		last++
	}
	for rec, err := range records(ctx, s.log, logRange{shard: shard, from: next, until: parts[last].GetEnd(), retain: !r.scan}) {
		if err != nil {
			return next, err
		}
		if next.Next == parts[0].GetEnd() {
			parts = parts[1:]
		}
		if err := r.readRecord(parts[0], rec); err != nil {
			return next, err
		}
		next = messages.LogPosition{Next: rec.Offset + 1, Sum: rec.Sum}
		if r.limit <= 0 {
			break
		}
	}
	return next, nil
}

// eventReader passes the events of a shard's records to each.
type eventReader struct {
	each func(*Event) error
	// limit is the number of events that are still wanted.
	limit int
	// scan allows Event.Purchase, and the reuse of the records' memory.
	scan bool

	shard     int
	validator messages.Validator
	event     Event
	purchase  messages.ScannedPurchase
	// past is a copy of a history, with the time of the current event.
	past messages.Record
}

var applied = behavior.Applied.String()

// readRecord calls each with the events of a record, in the order in which they were folded.
func (r *eventReader) readRecord(p *fold.OutcomesPart, rec *messages.Record) (err error) {
	one := func(index uint32, kind messages.RecordType, raw []byte) {
		if err != nil {
			return
		}
		ev := &r.event
		*ev = Event{Position: messages.Position{Offset: rec.Offset, Index: index}, Record: rec, Raw: raw, Type: kind}
		ev.Outcome, ev.Reason = p.At(ev.Position)
		ev.Changes = p.ChangesAt(ev.Position)
		if r.scan && kind == messages.EventRecord && ev.Outcome == applied && len(ev.Changes.Orders) == 0 && r.validator.ScanPurchase(r.shard, raw, &r.purchase) {
			ev.Purchase, ev.CustomerID = &r.purchase, r.purchase.CustomerID
		} else {
			ev.decode()
		}
		if ev.Control.GetDecided() != nil { // it concerns the store alone
			return
		}
		r.limit--
		if err = r.each(ev); ev.Stop {
			r.limit = 0
		}
	}
	if rec.Type == messages.ControlRecord {
		one(0, rec.Type, rec.Body)
		for len(p.Released) > 0 && p.Released[0].GetOffset() <= rec.Offset {
			e := p.Released[0]
			p.Released = p.Released[1:]
			if e.GetOffset() == rec.Offset {
				one(e.GetIndex(), messages.RecordType(e.GetType()), e.GetBody())
			}
		}
		return err
	}
	if fold.IsHistory(rec) {
		r.past = *rec
		rec = &r.past
		fold.EachPastEvent(rec, func(index uint32, e *footfallv1.PastEvent) {
			rec.Time = e.GetAccepted()
			one(index, messages.RecordType(e.GetType()), e.GetBody())
		})
		return err
	}
	kind := messages.EventRecord
	if rec.Type == messages.JSONRecord {
		kind = rec.Type
	}
	unreadable := fold.EachEvent(rec, func(index uint32, raw []byte) { one(index, kind, raw) })
	if unreadable != nil {
		one(0, rec.Type, rec.Body) // it was refused as a whole
	}
	return err
}

// decode reads the bytes of the event.
func (e *Event) decode() {
	switch e.Type {
	case messages.ControlRecord:
		c := &footfallv1.Control{}
		if c.UnmarshalVTUnsafe(e.Raw) != nil {
			return
		}
		if r := c.GetRefused(); r != nil { // as if its sender had written it to the log
			e.Type, e.Raw = messages.JSONRecord, r.GetBody()
			e.decode()
			return
		}
		e.Control, e.Event, e.CustomerID = c, c.GetRelay().GetEvent(), fold.CustomerOfControl(c)
	case messages.JSONRecord:
		ev, fieldErr := messages.DecodeJSONEvent(e.Raw)
		if fieldErr != nil {
			_, e.CustomerID = messages.PeekJSONEvent(e.Raw)
			return
		}
		e.Event, e.CustomerID = ev, ev.GetCustomerId()
	case messages.EventRecord:
		ev := &footfallv1.Event{}
		if ev.UnmarshalVTUnsafe(e.Raw) != nil {
			e.CustomerID = fold.CustomerID(e.Type, e.Raw)
			return
		}
		e.Event, e.CustomerID = ev, ev.GetCustomerId()
	default: // a message that no version can read
	}
}

// recoverOutcomes replays a shard to recover the outcomes between two log positions, and stores
// them as checkpoints do. It returns where reading continues: at from, or later if the state at
// from is lost.
func (s *Scanner) recoverOutcomes(ctx context.Context, shard int, epoch uint64, from, until messages.LogPosition) (next messages.LogPosition, err error) {
	select { // one shard at a time, because a replay holds all customers in memory
	case s.recovering <- struct{}{}:
		defer func() { <-s.recovering }()
	case <-ctx.Done():
		return from, ctx.Err()
	}
	defer s.BlockTrim(shard)()
	first, _, err := s.log.Bounds(ctx, shard)
	if err != nil {
		return from, err
	}
	_, base, err := s.store.Base(ctx, shard)
	if err != nil {
		return from, err
	}
	re := replay{shard: shard, keepOutcomes: true}
	if base == nil || base.GetNextOffset() < first || base.GetNextOffset() > from.Next {
		if first > 0 {
			return s.skipLostRange(ctx, shard, epoch, from, until)
		}
		re.skipBase = true
		if base != nil && base.GetNextOffset() < until.Next {
			until.Next = base.GetNextOffset() // the rest follows from the base snapshot
		}
	}
	if err := s.run(ctx, &re, until.Next); err != nil {
		return from, err
	}
	for _, part := range re.parts {
		if err := s.store.PutValues(ctx, shard, epoch, []messages.ShardValue{part}); err != nil {
			return from, err
		}
	}
	return from, nil
}

// skipLostRange returns the first log position after from at which reading can continue: the base
// snapshot, the start of a stored part, or else until. Its error is [ErrSkipped] if it succeeds.
func (s *Scanner) skipLostRange(ctx context.Context, shard int, epoch uint64, from, until messages.LogPosition) (next messages.LogPosition, err error) {
	first, _, err := s.log.Bounds(ctx, shard)
	if err != nil {
		return from, err
	}
	next = until
	for after := from.Next; ; {
		parts, err := s.outcomesAfter(ctx, shard, epoch, after)
		if err != nil {
			return from, err
		}
		if len(parts) == 0 {
			break
		}
		if last := parts[len(parts)-1]; last.GetFirst() < first {
			after = last.GetEnd()
			continue
		}
		for _, p := range parts {
			if p.GetFirst() >= first && p.GetFirst() > from.Next {
				next = p.Start()
				break
			}
		}
		break
	}
	_, base, err := s.store.Base(ctx, shard)
	if err != nil {
		return from, err
	}
	if at := base.GetNextOffset(); at >= first && at > from.Next && at < next.Next {
		next = messages.LogPosition{Next: at, Sum: base.GetSum()}
	}
	s.logger.Error("the warehouse lacks a part of the log: the state in which it was folded is gone", "shard", shard, "from", from.Next, "until", next.Next)
	return next, ErrSkipped
}

// DropFolded returns the changes of the shard's values that delete the outcomes before a log
// position. The caller writes them once it has stored that position.
func (s *Scanner) DropFolded(ctx context.Context, shard int, epoch uint64, before messages.LogPosition) (drop []messages.ShardValue, err error) {
	for after := ""; ; {
		values, err := s.store.Values(ctx, shard, epoch, fold.OutcomesPrefix, after, partsPerRead)
		if err != nil {
			return nil, err
		}
		for _, v := range values {
			if v.Name > fold.OutcomesName(before.Next) {
				return drop, nil
			}
			drop = append(drop, messages.ShardValue{Name: v.Name})
			after = v.Name
		}
		if len(values) < partsPerRead {
			return drop, nil
		}
	}
}

// FirstNeededOffset returns the first log offset that ReadFolded still needs: the log must not be
// trimmed past it.
func (s *Scanner) FirstNeededOffset(ctx context.Context, shard int, epoch uint64) (uint64, error) {
	parts, err := s.outcomesAfter(ctx, shard, epoch, 0)
	if err != nil || len(parts) == 0 {
		return math.MaxUint64, err
	}
	return parts[0].GetFirst(), nil
}
