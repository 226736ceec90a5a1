package fold

import (
	"cmp"
	"strings"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// A rebuilt log begins with histories: the events and relays of an earlier log, for each ID in the
// order in which they were folded there. A customer's record depends on nothing else, so it does not
// matter how many shards that log had, or how the events of different IDs were interleaved.

// IsHistory reports whether a record is a readable history that a node has written.
func IsHistory(rec *messages.Record) bool {
	if rec.Type != messages.HistoryRecord || !rec.FromNode {
		return false
	}
	for rest := rec.Body; len(rest) > 0; {
		_, n := messages.NextInBatch(rest)
		if n < 0 {
			return false
		}
		rest = rest[n:]
	}
	return true
}

// EachPastEvent calls do with the events of a record for which [IsHistory] is true. An event is
// valid until do returns; its body is a part of the record.
func EachPastEvent(rec *messages.Record, do func(index uint32, e *footfallv1.PastEvent)) {
	var e footfallv1.PastEvent
	for rest, index := rec.Body, uint32(0); len(rest) > 0; {
		raw, n := messages.NextInBatch(rest)
		if rest = rest[n:]; raw == nil {
			continue
		}
		e.Type, e.Body, e.Accepted, e.Skipped, e.Reason = 0, nil, 0, 0, ""
		if e.UnmarshalVTUnsafe(raw) != nil {
			e.Type, e.Body, e.Skipped = uint32(messages.UnknownRecord), raw, 0
		}
		do(index, &e)
		index++
	}
}

// CustomerOfPast returns the ID under which an event of a history is folded, or "". The string
// refers to the event's memory.
func CustomerOfPast(e *footfallv1.PastEvent) string {
	if messages.RecordType(e.GetType()) != messages.ControlRecord {
		return CustomerID(messages.RecordType(e.GetType()), e.GetBody())
	}
	var c footfallv1.Control
	_ = c.UnmarshalVTUnsafe(e.GetBody()) // the fold reports the error
	return CustomerOfControl(&c)
}

// CustomerOfControl returns the ID whose record a control record changes, or "".
func CustomerOfControl(c *footfallv1.Control) string {
	return cmp.Or(c.GetRelay().GetCustomerId(), c.GetReplacement().GetCustomerId())
}

func eachCustomerOfHistory(rec *messages.Record, want func(id string)) {
	last := ""
	EachPastEvent(rec, func(_ uint32, e *footfallv1.PastEvent) {
		if id := CustomerOfPast(e); id != last && id != "" {
			want(id)
			last = id
		}
	})
}

// foldPast folds an event of a history.
func (f *Fold) foldPast(at messages.Position, e *footfallv1.PastEvent, to Customers) {
	kind, rules := messages.RecordType(e.GetType()), f.validator.Rules
	f.at, f.raw, f.kind, f.place = at, e.GetBody(), kind, NotPrefetched
	f.past, f.fromNode, f.validator.Rules = true, true, messages.NoRules
	defer func() { f.past, f.validator.Rules = false, rules }()
	if reason, poison := f.Poison[at]; poison {
		f.reject(kind, at, header{}, &messages.FieldError{Reason: reason}, f.raw, to)
		return
	}
	if e.GetSkipped() != 0 {
		f.skipPast(e, to)
		return
	}
	if kind == messages.ControlRecord {
		f.foldControl(&messages.Record{Type: kind, FromNode: true, Body: f.raw}, at, to)
		return
	}
	f.validator.FromNode = true
	ev, fieldErr := f.decoder.decode(kind, f.raw, f.shard, &f.validator, &f.event)
	if fieldErr != nil {
		f.reject(f.eventKind(), at, ev, fieldErr, f.raw, to)
		return
	}
	f.imported = strings.HasPrefix(ev.producer, ImportProducer) || f.event.Import != 0
	if f.event.Import == 0 {
		f.event.AsOf = e.GetAccepted()
	}
	if ev.producer != "" {
		f.producers.record(ev.producer, ev.sequence)
	}
	f.applyEvent(ev.customer, ev.event, to)
}

// skipPast reports the outcome of an event that an earlier log has refused or taken for resent. It
// makes no dead letter, because that one may have been repaired or deleted since.
func (f *Fold) skipPast(e *footfallv1.PastEvent, to Customers) {
	f.result = Result{Outcome: behavior.Refused, FieldError: &messages.FieldError{Reason: strings.Clone(e.GetReason())}}
	if behavior.Outcome(e.GetSkipped()) == behavior.Repeated {
		f.Repeated++
		f.result = Result{Outcome: behavior.Repeated, Resent: true}
	}
	var c footfallv1.Control
	if f.kind == messages.ControlRecord && !f.result.Resent && c.UnmarshalVT(f.raw) == nil && c.GetRelay() != nil {
		f.relay = c.GetRelay()
		defer func() { f.relay = nil }()
		f.endPendingLink(f.relay)
	}
	f.report(f.at, CustomerOfPast(e), "", to)
}

// replace removes the record of an ID, or makes it a redirect.
func (f *Fold) replace(r *footfallv1.Replacement, to Customers) {
	id := r.GetCustomerId()
	delete(f.pendingLinks, id)
	to.Update(id, func(rec behavior.Record) behavior.Record {
		if rec = f.Env(to.Pages(id)).Clear(rec); r.GetRedirect() == "" {
			return rec
		}
		return behavior.RedirectTo(r.GetRedirect(), r.GetSince(), f.Calendar)
	})
	f.Outcomes.add(f.at, &Result{Outcome: behavior.Applied})
	f.recordChanges(f.at)
}

// Screen makes the decisions about the records of a shard's log that need no customers: rules,
// producers' sequences, message IDs, the sequences of relays, and early events. A rebuild uses it for
// the part of a log that is not in the warehouse.
type Screen struct {
	Replay
	// OnEvent receives each event and relay, as a history has them. An early event has the outcome
	// behavior.Early in Skipped, and comes again when it is released. trusted is set if the event
	// may merge customers. The arguments are valid until it returns.
	OnEvent func(customer string, at messages.Position, e *footfallv1.PastEvent, trusted bool)
	// OnDeadLetter receives the dead letters, OnDayEnded the ends of days.
	OnDeadLetter func(messages.DeadLetter)
	OnDayEnded   func(offset uint64, day int32)
	// Changes counts the records that have set rules or the clock.
	Changes int
}

// NewScreen returns a screen at the start of a shard's log. The caller sets its callbacks.
func NewScreen(shard int, cfg Config) *Screen {
	s := &Screen{}
	s.Reset(shard, cfg)
	s.Fold.Clock = footfallv1.ClockMode_CLOCK_MODE_UNSPECIFIED // until the log names one
	s.Fold.admit = func(customer string) {
		e := &footfallv1.PastEvent{Type: uint32(s.Fold.eventKind()), Body: s.Fold.raw, Accepted: s.Fold.acceptedAt()}
		if s.Fold.relay != nil {
			e.Type = uint32(messages.ControlRecord)
		}
		s.OnEvent(customer, s.Fold.at, e, s.Fold.fromNode)
	}
	return s
}

// NoteEvent records an event that was folded before the screened records: its time in Unix
// milliseconds, and its producer's sequence. The order of the calls does not matter.
func (s *Screen) NoteEvent(at int64, producer string, sequence uint64) {
	s.Fold.Newest = max(s.Fold.Newest, at)
	if producer != "" {
		s.Fold.producers.record(producer, sequence)
	}
}

// NoteRelay records a relay that was folded before the screened records, in any order.
func (s *Screen) NoteRelay(r *footfallv1.Relay) {
	s.Fold.received.advance(r.GetSource(), r.GetSequence())
}

// NoteMessage records a republished message from before the screened records, in order.
func (s *Screen) NoteMessage(id messages.MessageID) { s.Fold.recent.seen(id) }

// Read screens a record. The records need not follow each other without gaps.
func (s *Screen) Read(rec *messages.Record) {
	s.Fold.Next = rec.Offset
	if !IsHistory(rec) {
		rules, clock := s.Fold.rules, s.Fold.Clock
		_ = s.Fold.Apply(rec, s) // it only fails at a gap
		if s.Fold.rules != rules || s.Fold.Clock != clock {
			s.Changes++
		}
		if c := new(footfallv1.Control); rules == nil && clock == 0 && rec.Type == messages.ControlRecord && c.UnmarshalVT(rec.Body) == nil {
			s.Fold.Clock = cmp.Or(s.Fold.Clock, c.GetEpoch().GetClock())
		}
		return
	}
	EachPastEvent(rec, func(index uint32, e *footfallv1.PastEvent) {
		s.OnEvent(CustomerOfPast(e), messages.Position{Offset: rec.Offset, Index: index}, e, true)
	})
}

// EventFolded implements [Customers].
func (s *Screen) EventFolded(customer, _ string, r *Result) {
	if r.Outcome == behavior.Refused {
		return // AddDeadLetter has it
	}
	f := s.Fold
	if customer == "" {
		customer = CustomerID(f.eventKind(), f.raw)
	}
	s.OnEvent(customer, f.at, &footfallv1.PastEvent{Type: uint32(f.eventKind()), Body: f.raw, Accepted: f.stamped, Skipped: uint32(r.Outcome)}, f.fromNode)
}

// AddDeadLetter implements [Customers].
func (s *Screen) AddDeadLetter(d messages.DeadLetter) {
	reason := messages.FieldError{Field: d.Field, Reason: d.Reason}
	s.OnEvent(d.CustomerID, d.Position, &footfallv1.PastEvent{
		Type: uint32(d.Type), Body: d.Body, Accepted: s.Fold.stamped, Skipped: uint32(behavior.Refused), Reason: reason.Error(),
	}, false)
	s.OnDeadLetter(d)
}

// DayEnded implements [Customers].
func (s *Screen) DayEnded(day int32) { s.OnDayEnded(s.Fold.Next, day) }

// Rules returns the current rules of the log, or nil.
func (s *Screen) Rules() *footfallv1.Rules { return s.Fold.rules }

// Rehearsal folds the histories of a few IDs in memory, whatever their shards, to learn which relays
// they cause.
type Rehearsal struct {
	Replay
	// Erased has the IDs that the events have erased.
	Erased map[string]bool
	// JustErased is set if the last event has removed the record of its ID by an erasure.
	JustErased bool

	relays []*footfallv1.Relay
	result Result
}

// NewRehearsal returns a rehearsal without customers.
func NewRehearsal(cfg Config, rules *footfallv1.Rules, tombstones []*footfallv1.Tombstones) (*Rehearsal, error) {
	r := &Rehearsal{Erased: map[string]bool{}}
	cfg.Shards = 1
	r.Reset(0, cfg)
	r.Fold.onPastRelay = func(relay *footfallv1.Relay) { r.relays = append(r.relays, relay) }
	for _, t := range tombstones {
		r.Fold.tombstones.inherit(t)
	}
	return r, r.Fold.SetRules(rules)
}

// Try folds an event of a history. It returns its result, and the relays that it has caused.
func (r *Rehearsal) Try(e *footfallv1.PastEvent) (Result, []*footfallv1.Relay) {
	r.relays, r.result, r.JustErased = nil, Result{}, false
	r.Fold.foldPast(messages.Position{}, e, r)
	return r.result, r.relays
}

// ErasedAt reports whether a customer's event at a time, in Unix milliseconds, predates an erasure.
func (r *Rehearsal) ErasedAt(id string, at int64) bool {
	_, erased := r.Fold.tombstones.erasedUntil(id, at)
	return erased
}

// ErasedBy reports whether an event is the last one that has erased a customer.
func (r *Rehearsal) ErasedBy(id, event string) bool {
	return r.Fold.tombstones.erasedBy(id, behavior.EventID(event))
}

// EventFolded implements [Customers].
func (r *Rehearsal) EventFolded(_, _ string, result *Result) { r.result = *result }

// DropDeadLetters implements [Customers].
func (r *Rehearsal) DropDeadLetters(id string) {
	r.Erased[strings.Clone(id)], r.JustErased = true, len(r.Record(id)) == 0
}
