package actors

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"footfall/actors/audiences"
	"footfall/actors/telemetry"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// fold is the deterministic part of a shard: it takes the records of the log one by one and applies their events to customers. The
// shard runs it over its residents, replay over a map. Both get the same bytes, since nothing but the records enters.
//
// Each checkpoint stores what it keeps (see meta and restore). It belongs to one goroutine.
type fold struct {
	shard     int
	validator messages.Validator
	// rules are the present rules of the log, nil before the first. calendar has their days.
	rules    *footfallv1.Rules
	calendar *behavior.Calendar
	// poison are positions at which applying an event panicked: they are dead letters.
	poison map[messages.Position]string

	// The event that is being folded: its position, its bytes, the type of its record, and its place among the prefetched ones.
	at    messages.Position
	raw   []byte
	kind  messages.RecordType
	place int
	// fromNode: a node has written the record, and not only moved it from the queue of unsharded events. republished: it has published the
	// same message before, and that was folded from an earlier record.
	fromNode, republished bool
	// imported: it comes from an import of the shop's history.
	imported bool
	// relay is the relay that brought the event, nil for one that was published to this shard.
	relay *footfallv1.Relay

	next      uint64 // the first offset that is not folded
	sum       uint32 // the checksum of the record before it
	clock     footfallv1.ClockMode
	lastTick  int32
	ticked    bool // lastTick is set
	epochRead uint64
	producers producers
	messages  republished
	early     earlyEvents
	erased    tombstones
	// sent and received are the last sequences of relays to and from other shards.
	sent, received relayMarks

	events, duplicates, corrected, held, rejected, tooLate, forgotten uint64
	// newer counts control records of kinds that only newer versions know, since this fold began.
	newer uint64

	// dayEnd is the last instant of the last ended day, newest the time of the newest event, Unix milliseconds.
	dayEnd, newest int64

	// outcomes records what becomes of every event; nil if nobody wants to know.
	outcomes *outcomes
	// observer is notified of every event; it may be nil.
	observer *telemetry.Observer

	decoder decoder
	event   behavior.Event
	result  Result
	// raws are the prefetched events, ids the customers of a group of them.
	raws [prefetchPlaces][]byte
	ids  [prefetchEvents]string
}

// Result says what became of an event.
type Result struct {
	Outcome behavior.Outcome
	// Fault says why an event was refused, nil for all others.
	Fault *messages.FieldError
	// Forgotten: it was refused because its customer was erased after it had happened.
	Forgotten bool
	// Shard and Sequence name the relay that passed the event on to another shard; Sequence is 0 without one.
	Shard    int
	Sequence uint64
}

// customers is where a fold keeps the state of customers.
type customers interface {
	// prefetch announces the customers of the next events, at most prefetchEvents, and the place of the first one; "" is unknown.
	prefetch(first int, ids []string)
	// apply folds an event into a customer, whose place among the announced ones is given.
	apply(id string, ev *behavior.Event, place int) behavior.Outcome
	// record returns the state of a customer, valid until the next call. change replaces it by what do returns; an empty record removes
	// the customer. do owns its argument.
	record(id string) behavior.Record
	change(id string, do func(behavior.Record) behavior.Record)
	// pagesOf gives access to the pages of a customer, until the next call.
	pagesOf(id string) behavior.Pages
	// folded reports what became of an event.
	folded(customer, event string, r *Result)
	// reject keeps an event that cannot be folded. unreject drops those of an erased customer that are not in the store yet.
	reject(d messages.DeadLetter)
	unreject(customer string)
	// pass sends a relay to another shard.
	pass(shard int, r *footfallv1.Relay)
	// dayEnded reports the end of a day, epochBegan that an owner, which drew the token, has begun.
	dayEnded(day int32)
	epochBegan(epoch, token uint64)
}

func newFold(shard int, cfg *Config, cal *behavior.Calendar) *fold {
	return &fold{
		shard:     shard,
		validator: messages.Validator{Shards: cfg.Shards, Currency: cfg.Currency},
		calendar:  cal,
		clock:     cfg.Clock,
		producers: newProducers(),
		sent:      relayMarks{},
		received:  relayMarks{},
	}
}

// eachCustomer calls want with the customers that folding a record needs, without decoding the rest. It skips what it cannot read:
// record reports that.
func (f *fold) eachCustomer(rec *messages.Record, want func(id string)) {
	if rec.Type == messages.ControlRecord {
		f.eachOfControl(rec, want)
		return
	}
	prefetch := func(_ int, raws [][]byte) {
		for _, raw := range raws {
			if id, ok := customerOf(rec.Type, raw, false); ok {
				want(id)
			}
		}
	}
	_ = eachEvent(rec, &f.raws, prefetch, func(uint32, int, []byte) {}) // record reports the error
}

// eachPage calls want with the pages that a record needs of customers with pages.
func (f *fold) eachPage(rec *messages.Record, from customers, want func(id string)) {
	if rec.Type == messages.ControlRecord {
		f.eachPageOfControl(rec, from, want)
		return
	}
	var ev behavior.Event
	prefetch := func(int, [][]byte) {}
	_ = eachEvent(rec, &f.raws, prefetch, func(_ uint32, _ int, raw []byte) { // record reports the error
		id, _ := customerOf(rec.Type, raw, false)
		if !from.record(id).Paged() {
			return
		}
		if _, fault := f.decoder.decode(rec.Type, raw, f.shard, &f.validator, &ev); fault == nil {
			wantPages(id, &ev, want)
		}
	})
}

// wantPages calls want with the pages that an event of a customer needs.
func wantPages(id string, ev *behavior.Event, want func(id string)) {
	first, second := behavior.PagesOf(ev)
	want(behavior.PageID(id, first))
	want(behavior.PageID(id, second))
}

func (f *fold) eachPageOfControl(rec *messages.Record, from customers, want func(id string)) {
	var c footfallv1.Control
	if err := c.UnmarshalVT(rec.Body); err != nil {
		return
	}
	if c.GetRefused() != nil {
		return
	}
	if r := c.GetRelay(); r != nil {
		var ev behavior.Event
		switch id := r.GetCustomerId(); {
		case !from.record(id).Paged():
		case r.MergeState != nil:
			for n := range behavior.PageCount {
				want(behavior.PageID(id, n))
			}
		case behavior.Flatten(r.GetEvent(), &ev) == nil:
			wantPages(id, &ev, want)
		}
		return
	}
	for _, e := range f.early.events {
		f.eachPage(&messages.Record{Type: messages.RecordType(e.GetType()), Body: e.GetBody()}, from, want)
	}
}

func (f *fold) eachOfControl(rec *messages.Record, want func(id string)) {
	var c footfallv1.Control
	if err := c.UnmarshalVT(rec.Body); err != nil {
		return
	}
	switch k := c.GetKind().(type) {
	case *footfallv1.Control_Relay:
		want(k.Relay.GetCustomerId())
		return
	case *footfallv1.Control_Refused:
		return
	}
	for _, e := range f.early.events { // the record may let them go
		if e.GetType() == uint32(messages.ControlRecord) {
			f.eachOfControl(&messages.Record{Body: e.GetBody()}, want)
		} else if id, ok := customerOf(messages.RecordType(e.GetType()), e.GetBody(), false); ok {
			want(id)
		}
	}
}

// record folds one record. Events that cannot be folded become dead letters. The only error is an offset that does not follow the one
// before: then the log has a gap.
func (f *fold) record(rec *messages.Record, to customers) error {
	if rec.Offset != f.next {
		return &messages.LogGapError{Shard: f.shard, Want: f.next, First: rec.Offset}
	}
	f.fromNode = rec.FromNode && rec.MessageID == messages.MessageID{}
	if rec.Type == messages.ControlRecord {
		f.control(rec, messages.Position{Offset: rec.Offset}, to)
	} else {
		f.kind, f.republished = rec.Type, rec.FromNode && f.messages.seen(rec.MessageID)
		prefetch := func(first int, raws [][]byte) {
			for i, raw := range raws {
				f.ids[i], _ = customerOf(rec.Type, raw, true)
			}
			to.prefetch(first, f.ids[:len(raws)])
		}
		err := eachEvent(rec, &f.raws, prefetch, func(index uint32, place int, raw []byte) {
			f.place = place
			f.one(messages.Position{Offset: rec.Offset, Index: index}, raw, to)
		})
		if err != nil {
			f.reject(rec.Type, messages.Position{Offset: rec.Offset}, header{}, &messages.FieldError{Reason: err.Error()}, rec.Body, to)
		}
	}
	f.next, f.sum = rec.Offset+1, rec.Sum
	return nil
}

// maxEventBytes is far more than an event without unknown fields can have. A larger one would not fit into the record that passes it on to another
// shard.
const maxEventBytes = 8 << 20

// one folds one encoded event.
func (f *fold) one(at messages.Position, raw []byte, to customers) {
	f.at, f.raw = at, raw
	if reason, ok := f.poison[at]; ok {
		f.reject(f.eventKind(), at, header{}, &messages.FieldError{Reason: reason}, raw, to)
		return
	}
	if len(raw) > maxEventBytes {
		f.reject(f.eventKind(), at, header{}, &messages.FieldError{Reason: fmt.Sprintf("has %d bytes, and an event at most %d", len(raw), maxEventBytes)}, raw, to)
		return
	}
	if f.rules == nil { // published before the first owner has written the rules
		f.wait(header{}, 0, to)
		return
	}
	ev, fault := f.decoder.decode(f.kind, raw, f.shard, &f.validator, &f.event)
	f.imported = strings.HasPrefix(ev.producer, ImportProducer)
	switch {
	case fault != nil:
		f.reject(f.eventKind(), at, ev, fault, raw, to)
	case f.republished:
		f.repeated(ev, to)
	case f.ticked && f.event.Time >= f.limit():
		f.wait(ev, f.event.Time, to)
	case ev.producer != "" && f.sentBefore(ev):
		f.repeated(ev, to)
	default:
		f.apply(ev.customer, ev.event, to)
	}
}

// sentBefore reports whether the producer has sent the event before. An order, refund or void whose sequence is too old to tell counts as new: the
// customer's record knows those by their IDs.
func (f *fold) sentBefore(ev header) bool {
	switch f.producers.arrive(ev.producer, ev.sequence) {
	case arrivedNew:
		return false
	case arrivedLate:
		return f.event.Kind != behavior.Purchase && f.event.Kind != behavior.Refund && f.event.Kind != behavior.Void
	default:
		return true
	}
}

func (f *fold) repeated(ev header, to customers) {
	f.duplicates++
	f.result = Result{Outcome: behavior.Repeated}
	f.report(f.at, ev.customer, ev.event, to)
}

// report passes on what became of the event at a position.
func (f *fold) report(at messages.Position, customer, event string, to customers) {
	f.outcomes.add(at, &f.result)
	to.folded(customer, event, &f.result)
}

// apply folds the decoded event into a customer.
func (f *fold) apply(customer, event string, to customers) {
	ev := &f.event
	f.newest = max(f.newest, ev.Time)
	f.result = Result{}
	if until, erased := f.erased.until(customer, ev.Time); erased && ev.Kind != behavior.Erase {
		f.forgotten++
		f.refuseErased(until)
		f.report(f.at, customer, event, to)
		return
	}
	if strings.HasPrefix(customer, messages.GuestPrefix) && f.forgets(customer, to.record(customer)) {
		to.change(customer, forget)
	}
	switch {
	case ev.Kind == behavior.Identify && f.relay == nil:
		f.identify(customer, to)
	case ev.Kind == behavior.Erase:
		f.erase(customer, to)
	default:
		f.result.Outcome = to.apply(customer, ev, f.place)
		if f.result.Outcome == behavior.Redirected {
			from := customer
			if f.relay != nil {
				from = f.relay.GetFrom()
			}
			f.pass(to.record(customer).Redirect(), &footfallv1.Relay{From: from}, to)
		}
	}
	f.count(f.result.Outcome)
	if f.observer != nil && f.result.Outcome == behavior.Applied {
		late := int64(-1)
		if f.ticked {
			late = f.dayEnd - ev.Time
		}
		f.observer.Folded(customer, ev, late)
	}
	f.report(f.at, customer, event, to)
}

// ImportProducer begins the producers of imports.
const ImportProducer = "import-"

// cause returns what the event that is being folded means for the audiences of its customer.
func (f *fold) cause(out behavior.Outcome) audiences.Cause {
	switch {
	case f.event.Kind == behavior.Erase:
		return audiences.Erase
	case f.imported:
		return audiences.Import
	case f.event.Kind == behavior.Identify:
		return audiences.Merge
	case out == behavior.Corrected || f.event.Kind == behavior.Void:
		return audiences.Correction
	default:
		return audiences.Event
	}
}

// ErasedReason begins the reason of events that are refused because their customer was erased after they had happened.
const ErasedReason = "time: the customer was erased"

func (f *fold) refuseErased(until int64) {
	f.refuse("time", fmt.Sprintf("the customer was erased: events up to %s are refused", time.UnixMilli(until).UTC().Format(time.RFC3339)))
	f.result.Forgotten = true
}

func (f *fold) refuse(field, reason string) {
	f.result = Result{Outcome: behavior.Refused, Fault: &messages.FieldError{Field: field, Reason: reason}}
}

func (f *fold) count(o behavior.Outcome) {
	switch o {
	case behavior.Applied, behavior.Joined:
		f.events++
	case behavior.Repeated:
		f.duplicates++
	case behavior.Corrected:
		f.events++
		f.corrected++
	case behavior.Held:
		f.events++
		f.held++
	case behavior.TooLate:
		f.events++
		f.tooLate++
	case behavior.Redirected, behavior.Refused, behavior.Early: // counted by the other shard, or before
	}
}

// guestDays is how long a guest without an order is remembered after the last event.
const guestDays = 35

// forgets reports whether a customer is a guest without an order whose last event is too long ago. Such a record counts as absent,
// whether or not it was removed already.
func (f *fold) forgets(id string, rec behavior.Record) bool {
	return f.ticked && len(rec) > 0 && !rec.IsPage() && strings.HasPrefix(id, messages.GuestPrefix) && !rec.HasOrders() && rec.NewestDay()+guestDays <= f.lastTick
}

// forget empties a record.
func forget(rec behavior.Record) behavior.Record {
	clear(rec[:cap(rec)])
	return rec[:0]
}

// eventKind is the record type of a single event of the record that is being folded.
func (f *fold) eventKind() messages.RecordType {
	if f.kind == messages.JSONRecord {
		return messages.JSONRecord
	}
	return messages.EventRecord
}

func (f *fold) reject(kind messages.RecordType, at messages.Position, ev header, fault *messages.FieldError, body []byte, to customers) {
	f.rejected++
	to.reject(messages.DeadLetter{
		Position: at, Field: fault.Field, Reason: fault.Reason,
		EventID: strings.Clone(ev.event), CustomerID: strings.Clone(ev.customer), Type: kind, Body: append([]byte(nil), body...),
	})
	f.result = Result{Outcome: behavior.Refused, Fault: fault}
	f.report(at, ev.customer, ev.event, to)
}

// control folds a control record, which stands at a position. One that no node has written is a dead letter.
func (f *fold) control(rec *messages.Record, at messages.Position, to customers) {
	f.at, f.raw, f.kind, f.place = at, rec.Body, messages.EventRecord, notPrefetched
	var c footfallv1.Control
	err := func() error {
		if !rec.FromNode {
			return &messages.FieldError{Reason: "a control record that is not from a node"}
		}
		if err := c.UnmarshalVT(rec.Body); err != nil {
			return &messages.FieldError{Reason: "unreadable control record: " + err.Error()}
		}
		return f.controlled(&c, to)
	}()
	if err != nil {
		fault, ok := err.(*messages.FieldError) //nolint:errorlint // all are faults
		if !ok {
			fault = &messages.FieldError{Reason: err.Error()}
		}
		f.reject(rec.Type, at, header{}, fault, rec.Body, to)
	}
}

func (f *fold) controlled(c *footfallv1.Control, to customers) error {
	if c.GetRelay() == nil && c.GetRefused() == nil {
		f.outcomes.add(f.at, &Result{Outcome: behavior.Applied})
	}
	switch k := c.GetKind().(type) {
	case *footfallv1.Control_Refused:
		f.raw, f.kind = k.Refused.GetBody(), messages.JSONRecord
		f.reject(f.kind, f.at, header{event: k.Refused.GetEventId(), customer: k.Refused.GetCustomerId()},
			&messages.FieldError{Field: k.Refused.GetField(), Reason: k.Refused.GetReason()}, f.raw, to)
	case *footfallv1.Control_Epoch:
		if f.rules == nil && k.Epoch.GetRules() != nil {
			if err := f.setRules(k.Epoch.GetRules()); err != nil {
				return err
			}
			f.release(to)
		}
		f.epochRead = max(f.epochRead, k.Epoch.GetEpoch())
		to.epochBegan(k.Epoch.GetEpoch(), k.Epoch.GetToken())
	case *footfallv1.Control_Tick:
		day, err := behavior.ParseDate(k.Tick.GetDate())
		if err != nil {
			return &messages.FieldError{Field: "tick.date", Reason: err.Error()}
		}
		if f.ticked && day <= f.lastTick {
			return nil
		}
		f.endDay(day)
		f.release(to)
		to.dayEnded(day)
	case *footfallv1.Control_Clock:
		f.clock = k.Clock.GetMode()
	case *footfallv1.Control_Rules:
		if err := f.setRules(k.Rules); err != nil {
			return err
		}
		f.release(to)
	case *footfallv1.Control_Relay:
		if f.rules == nil { // another shard was faster than the first owner of this one
			f.early.add(&footfallv1.EarlyEvent{Offset: f.at.Offset, Type: uint32(messages.ControlRecord), Body: bytes.Clone(f.raw), FromNode: true})
			f.outcomes.add(f.at, &Result{Outcome: behavior.Early})
			return nil
		}
		return f.receive(k.Relay, to)
	default:
		f.newer++ // the log keeps it for nodes that know it
	}
	return nil
}

// setRules applies rules from here on. Days that have ended keep their offsets.
func (f *fold) setRules(r *footfallv1.Rules) error {
	calendar, err := behavior.CalendarOf(r)
	if err != nil {
		return err
	}
	checked, err := messages.NewRules(r)
	if err != nil {
		return err
	}
	own := proto.CloneOf(r)
	if f.rules != nil {
		own.EraseKey = f.rules.GetEraseKey()
		if f.ticked {
			calendar = behavior.Splice(f.calendar, calendar, f.lastTick)
			own.ZoneStarts, own.ZoneOffsets = calendar.Offsets()
		}
	}
	f.rules, f.calendar, f.validator.Rules, f.erased.key = own, calendar, checked, own.GetEraseKey()
	if f.ticked {
		f.endDay(f.lastTick)
	}
	return nil
}

func (f *fold) endDay(day int32) {
	f.lastTick, f.ticked = day, true
	f.dayEnd = f.calendar.LastMilli(day)
}

// tally returns what the fold has counted so far.
func (f *fold) tally() tally {
	return tally{
		events: f.events, duplicates: f.duplicates, rejected: f.rejected, tooLate: f.tooLate, newer: f.newer,
		corrected: f.corrected, held: f.held, forgotten: f.forgotten,
	}
}

// meta stores the state of the fold in m.
func (f *fold) meta(m *footfallv1.CheckpointMeta) {
	m.NextOffset, m.Sum = f.next, f.sum
	m.Clock, m.EpochRead = f.clock, f.epochRead
	if f.ticked {
		m.LastTick = behavior.FormatDate(f.lastTick)
	}
	m.Producers, m.Origins = f.producers.marks(), f.messages.bytes()
	m.Rules, m.NewestEvent = f.rules, f.newest
	m.Early, m.Tombstones = slices.Clone(f.early.events), f.erased.list()
	m.Relayed, m.Received = f.sent.list(), f.received.list()
	m.Events, m.Repeated, m.Rejected, m.TooLate = f.events, f.duplicates, f.rejected, f.tooLate
	m.Corrected, m.Held, m.Forgotten = f.corrected, f.held, f.forgotten
}

// restore continues from what meta stored.
func (f *fold) restore(m *footfallv1.CheckpointMeta) error {
	corrupt := func(err error) error {
		return &messages.CorruptError{What: fmt.Sprintf("checkpoint of shard %d", f.shard), Reason: err.Error()}
	}
	f.next, f.sum = m.GetNextOffset(), m.GetSum()
	if f.outcomes != nil {
		f.outcomes.first = messages.LogPosition{Next: f.next, Sum: f.sum}
	}
	f.clock, f.epochRead = m.GetClock(), m.GetEpochRead()
	if m.GetRules() != nil {
		if err := f.setRules(m.GetRules()); err != nil {
			return corrupt(err)
		}
	}
	if m.GetLastTick() != "" {
		day, err := behavior.ParseDate(m.GetLastTick())
		if err != nil {
			return corrupt(err)
		}
		f.endDay(day)
	}
	f.newest = m.GetNewestEvent()
	f.early.restore(m.GetEarly())
	f.erased.restore(m.GetTombstones())
	f.sent.restore(m.GetRelayed())
	f.received.restore(m.GetReceived())
	f.producers = restoreProducers(m.GetProducers())
	if err := f.messages.restore(m.GetOrigins()); err != nil {
		return corrupt(err)
	}
	f.events, f.duplicates, f.rejected, f.tooLate = m.GetEvents(), m.GetRepeated(), m.GetRejected(), m.GetTooLate()
	f.corrected, f.held, f.forgotten = m.GetCorrected(), m.GetHeld(), m.GetForgotten()
	return nil
}

// tally is what a fold counts.
type tally struct{ events, duplicates, rejected, tooLate, newer, corrected, held, forgotten uint64 }
