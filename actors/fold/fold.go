package fold

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"footfall/actors/telemetry"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Fold applies the records of a shard's log to customers. The shard runs it over its residents, a
// [Replay] over a map. Both get the same bytes, because the records are the only input.
//
// Each checkpoint stores its state; see [Fold.Save] and [Fold.Restore]. It is not safe for
// concurrent use.
type Fold struct {
	// Poison has the positions of events at which the fold has panicked, with the reason. These
	// events become dead letters.
	Poison map[messages.Position]string
	// Outcomes records the outcome of every event. It may be nil.
	Outcomes *Outcomes
	// Observer is notified of every applied event. It may be nil.
	Observer *telemetry.Observer

	// The following exported fields are the fold's state. Callers only read them.
	Timeline
	Counts
	Next   uint64 // offset of the next record
	Sum    uint32 // checksum of the previous record
	Newest int64  // time of the newest event, in Unix milliseconds
	// AfterErase is the offset after the last record that has erased an ID. Checkpoints do not
	// store it.
	AfterErase uint64
	// Decided is the highest sequence of a transition that an owner has noted in the log. Checkpoints
	// do not store it.
	Decided uint64

	shard     int
	validator messages.Validator
	// rules are the current rules of the log, nil until the first owner has written them.
	rules     *footfallv1.Rules
	epochRead uint64
	// lastAccepted is the last time that a node has stamped into a record, in Unix milliseconds.
	lastAccepted int64
	producers    producers
	recent       recentMessages
	early        earlyEvents
	tombstones   tombstones
	// sent and received have the last sequences of the relays to and from other shards.
	sent, received relaySequences
	// parts are the relays of merged histories whose last part has not arrived.
	parts []*footfallv1.Relay
	// pendingLinks has the IDs whose identify event waits for the other shard, each with the ID
	// that it names. They count as known customers meanwhile.
	pendingLinks map[string]string

	// The event that is being folded: its position, its bytes, the type of its record, and its
	// index in the prefetch window.
	at    messages.Position
	raw   []byte
	kind  messages.RecordType
	place int
	// fromNode is set if a node wrote the record, and did not only move it from the queue of
	// unsharded events.
	fromNode bool
	// stamped is the time that a node has stamped into the record, in Unix milliseconds; 0 for none.
	stamped int64
	// republished is set if the same message was folded from an earlier record.
	republished bool
	// imported is set if the event comes from an import. sameSettings is set if it is an imported
	// profile or consent whose values the customer already has.
	imported, sameSettings bool
	// relay is the relay that carried the event, nil if the event was published to this shard.
	relay *footfallv1.Relay
	// past is set if the event belongs to a history.
	past bool

	// admit, if set, is called instead of applying an event or relay: see [Screen].
	admit func(customer string)
	// onPastRelay, if set, receives the relays that the events of a history cause: see [Rehearsal].
	onPastRelay func(*footfallv1.Relay)

	decoder decoder
	event   behavior.Event
	result  Result
	env     behavior.Env
	changes behavior.Changes
	// raws are the events in the prefetch window, ids the customers of one group of them.
	raws [PrefetchWindow][]byte
	ids  [PrefetchGroup]string
}

// Result is the result of folding an event.
type Result struct {
	Outcome behavior.Outcome
	// FieldError is the reason for a refused event, and nil for all others.
	FieldError *messages.FieldError
	// Erased is set if the event was refused because it predates the erasure of its customer.
	Erased bool
	// Resent is set if the event is a repeat by its producer's sequence, its message ID or its
	// relay's sequence, and so has not reached the customer.
	Resent bool
	// kept describes the redirect that an erase relay has left: see [KeptRedirect].
	kept string
	// Shard and Sequence identify the relay that forwarded the event to another shard. Sequence is
	// 0 if there is none.
	Shard    int
	Sequence uint64
}

// Customers holds the state of the customers for a [Fold], and receives the fold's effects.
type Customers interface {
	// Prefetch announces the customers of the next events, at most [PrefetchGroup]. first is the
	// index of the first event in the prefetch window. An empty ID is unknown.
	Prefetch(first int, ids []string)
	// Apply folds an event into a customer. place is the event's index in the prefetch window, or
	// [NotPrefetched].
	Apply(id string, ev *behavior.Event, place int) behavior.Outcome
	// Record returns the state of a customer. It is valid until the next call.
	Record(id string) behavior.Record
	// Update replaces the state of a customer by the result of update, which owns its argument. An
	// empty record removes the customer.
	Update(id string, update func(behavior.Record) behavior.Record)
	// Pages returns the pages of a customer. They are valid until the next call.
	Pages(id string) behavior.Pages

	// EventFolded reports the result of an event.
	EventFolded(customer, event string, r *Result)
	// AddDeadLetter keeps an event that cannot be folded.
	AddDeadLetter(d messages.DeadLetter)
	// DropDeadLetters drops an erased customer's dead letters that are not in the store yet.
	DropDeadLetters(customer string)
	// SendRelay sends a relay to another shard.
	SendRelay(shard int, r *footfallv1.Relay)
	// DayEnded reports the end of a day.
	DayEnded(day int32)
	// EpochBegan reports the epoch record of an owner, with the owner's random token.
	EpochBegan(epoch, token uint64)
}

// Config has the settings of the cluster that a fold depends on.
type Config struct {
	Shards   int
	Location *time.Location
	Currency string
	// Clock is the clock mode until the log sets one. The default is the wall clock.
	Clock footfallv1.ClockMode
}

// New returns the fold of a shard at the start of its log. cal is the calendar until the log has
// rules.
func New(shard int, cfg Config, cal *behavior.Calendar) *Fold {
	return &Fold{
		Timeline:  Timeline{Calendar: cal, Clock: cmp.Or(cfg.Clock, footfallv1.ClockMode_CLOCK_MODE_WALL)},
		shard:     shard,
		validator: messages.Validator{Shards: cfg.Shards, Currency: cfg.Currency},
		producers: newProducers(),
		sent:      relaySequences{},
		received:  relaySequences{},

		pendingLinks: map[string]string{},
	}
}

// LogPosition returns the position up to which the log is folded.
func (f *Fold) LogPosition() messages.LogPosition {
	return messages.LogPosition{Next: f.Next, Sum: f.Sum}
}

// Env returns the environment in which a customer with the given pages changes. The next call
// overwrites it.
func (f *Fold) Env(pages behavior.Pages) *behavior.Env {
	f.env.Calendar, f.env.Pages, f.env.Changes = f.Calendar, pages, nil
	if f.Outcomes != nil {
		f.env.Changes = &f.changes
	}
	return &f.env
}

// Event returns the event that is being folded. The next event overwrites it.
func (f *Fold) Event() *behavior.Event { return &f.event }

// EventPosition returns the position of the event that is being folded.
func (f *Fold) EventPosition() messages.Position { return f.at }

// Relay returns the relay that carried the event that is being folded, or nil if the event was
// published to this shard.
func (f *Fold) Relay() *footfallv1.Relay { return f.relay }

// LastReceived returns the sequence of the last relay that was received from a shard.
func (f *Fold) LastReceived(source int) uint64 { return f.received[uint32(source)] }

// EarlyEvents returns the number of events that wait for their day.
func (f *Fold) EarlyEvents() int { return len(f.early.events) }

// EventRules returns the rules by which the fold validates events.
func (f *Fold) EventRules() *messages.Rules { return f.validator.Rules }

// MarkPoison adds the event that is being folded to Poison, after the fold has panicked with a
// value. A new fold with the same map makes the event a dead letter.
func (f *Fold) MarkPoison(panicked any) {
	f.Poison[f.at] = fmt.Sprintf("the fold panicked: %v", panicked)
}

// EachCustomer calls want with the customers that folding a record needs, without decoding the
// events in full. It skips unreadable events, which Apply reports.
func (f *Fold) EachCustomer(rec *messages.Record, want func(id string)) {
	if rec.Type == messages.ControlRecord {
		f.eachCustomerOfControl(rec, want)
		return
	}
	if IsHistory(rec) {
		eachCustomerOfHistory(rec, want)
		return
	}
	prefetch := func(_ int, raws [][]byte) {
		for _, raw := range raws {
			if id, ok := customerOf(rec.Type, raw, false); ok {
				want(id)
			}
		}
	}
	_ = eachEventPrefetched(rec, &f.raws, prefetch, func(uint32, int, []byte) {}) // Apply reports the error
}

// EachPage calls want with the IDs of the pages that the events of a record read first, so that they
// can be loaded together. The customers must already be in from.
func (f *Fold) EachPage(rec *messages.Record, from Customers, want func(id string)) {
	if rec.Type == messages.ControlRecord {
		return
	}
	var ev behavior.Event
	prefetch := func(int, [][]byte) {}
	_ = eachEventPrefetched(rec, &f.raws, prefetch, func(_ uint32, _ int, raw []byte) { // Apply reports the error
		id, _ := customerOf(rec.Type, raw, false)
		if !from.Record(id).Paged() {
			return
		}
		if _, fieldErr := f.decoder.decode(rec.Type, raw, f.shard, &f.validator, &ev); fieldErr == nil {
			from.Record(id).PagesFor(&ev, func(n int) { want(behavior.PageID(id, n)) })
		}
	})
}

func (f *Fold) eachCustomerOfControl(rec *messages.Record, want func(id string)) {
	var c footfallv1.Control
	if err := c.UnmarshalVT(rec.Body); err != nil {
		return
	}
	switch k := c.GetKind().(type) {
	case *footfallv1.Control_Relay:
		want(k.Relay.GetCustomerId())
		return
	case *footfallv1.Control_Replacement:
		want(k.Replacement.GetCustomerId())
		return
	case *footfallv1.Control_Refused:
		return
	}
	for _, e := range f.early.events { // the record may release them
		if e.GetType() == uint32(messages.ControlRecord) {
			f.eachCustomerOfControl(&messages.Record{Body: e.GetBody()}, want)
		} else if id, ok := customerOf(messages.RecordType(e.GetType()), e.GetBody(), false); ok {
			want(id)
		}
	}
}

// Apply folds one record. Events that cannot be folded become dead letters. The only error is a
// *messages.LogGapError, if the record does not follow the previous one.
func (f *Fold) Apply(rec *messages.Record, to Customers) error {
	if rec.Offset != f.Next {
		return &messages.LogGapError{Shard: f.shard, Want: f.Next, First: rec.Offset}
	}
	f.fromNode = rec.FromNode && rec.MessageID == messages.MessageID{}
	if f.stamped = 0; rec.FromNode {
		f.stamped, f.lastAccepted = rec.Time, cmp.Or(rec.Time, f.lastAccepted)
	}
	switch {
	case rec.Type == messages.ControlRecord:
		f.foldControl(rec, messages.Position{Offset: rec.Offset}, to)
	case IsHistory(rec):
		EachPastEvent(rec, func(index uint32, e *footfallv1.PastEvent) {
			f.foldPast(messages.Position{Offset: rec.Offset, Index: index}, e, to)
		})
	default:
		f.kind, f.republished = rec.Type, rec.FromNode && f.recent.seen(rec.MessageID)
		prefetch := func(first int, raws [][]byte) {
			for i, raw := range raws {
				f.ids[i], _ = customerOf(rec.Type, raw, true)
			}
			to.Prefetch(first, f.ids[:len(raws)])
		}
		err := eachEventPrefetched(rec, &f.raws, prefetch, func(index uint32, place int, raw []byte) {
			f.place = place
			f.foldEvent(messages.Position{Offset: rec.Offset, Index: index}, raw, to)
		})
		if err != nil {
			f.reject(rec.Type, messages.Position{Offset: rec.Offset}, header{}, &messages.FieldError{Reason: err.Error()}, rec.Body, to)
		}
	}
	f.Next, f.Sum = rec.Offset+1, rec.Sum
	return nil
}

// maxEventBytes is far above the size of any event without unknown fields. A larger event would not
// fit into a relay.
const maxEventBytes = 8 << 20

// foldEvent folds one encoded event.
func (f *Fold) foldEvent(at messages.Position, raw []byte, to Customers) {
	f.at, f.raw = at, raw
	if reason, ok := f.Poison[at]; ok {
		f.reject(f.eventKind(), at, header{}, &messages.FieldError{Reason: reason}, raw, to)
		return
	}
	if len(raw) > maxEventBytes {
		f.reject(f.eventKind(), at, header{}, &messages.FieldError{Reason: fmt.Sprintf("has %d bytes, and an event at most %d", len(raw), maxEventBytes)}, raw, to)
		return
	}
	if f.rules == nil { // published before the first owner has written the rules
		f.holdEarly(header{}, 0, to)
		return
	}
	f.validator.FromNode = f.fromNode
	ev, fieldErr := f.decoder.decode(f.kind, raw, f.shard, &f.validator, &f.event)
	f.imported = strings.HasPrefix(ev.producer, ImportProducer) || f.event.Import != 0
	if f.event.Import == 0 {
		f.event.AsOf = f.acceptedAt()
	}
	switch {
	case fieldErr != nil:
		f.reject(f.eventKind(), at, ev, fieldErr, raw, to)
	case f.republished:
		f.reportRepeated(ev, to)
	case f.Ticked && f.event.Time >= f.earlyLimit():
		f.holdEarly(ev, f.event.Time, to)
	case ev.producer != "" && f.isResent(ev):
		f.reportRepeated(ev, to)
	case f.admit != nil:
		f.Newest = max(f.Newest, f.event.Time)
		f.admit(ev.customer)
	default:
		f.applyEvent(ev.customer, ev.event, to)
	}
}

// acceptedAt returns when the current event was accepted, in Unix milliseconds. A publisher's own
// clock may be wrong, but no event is older than the log.
func (f *Fold) acceptedAt() int64 { return cmp.Or(f.stamped, max(f.event.Time, f.DayEnd)) }

// isResent reports whether the producer has already sent the event. An order, refund or void whose
// sequence is too old to check counts as new, because the customer's record recognises these by ID.
func (f *Fold) isResent(ev header) bool {
	switch f.producers.record(ev.producer, ev.sequence) {
	case arrivedNew:
		return false
	case arrivedLate:
		return f.event.Kind != behavior.Purchase && f.event.Kind != behavior.Refund && f.event.Kind != behavior.Void
	default:
		return true
	}
}

func (f *Fold) reportRepeated(ev header, to Customers) {
	f.Repeated++
	f.result = Result{Outcome: behavior.Repeated, Resent: true}
	f.report(f.at, ev.customer, ev.event, to)
}

// report reports the result of the event at a position.
func (f *Fold) report(at messages.Position, customer, event string, to Customers) {
	f.Outcomes.add(at, &f.result)
	f.recordChanges(at)
	to.EventFolded(customer, event, &f.result)
}

// recordChanges records the changes of orders, refunds and the visible ID at a position.
func (f *Fold) recordChanges(at messages.Position) {
	if c := &f.changes; c.Reidentified || c.Unassigned || len(c.Orders)+len(c.Assignments) > 0 {
		f.Outcomes.addChanges(at, &f.changes)
		f.changes = behavior.Changes{}
	}
}

// applyEvent folds the decoded event into a customer.
func (f *Fold) applyEvent(customer, event string, to Customers) {
	ev := &f.event
	f.Newest = max(f.Newest, ev.Time)
	f.result = Result{}
	if until, erased := f.tombstones.erasedUntil(customer, ev.Time); erased && ev.Kind != behavior.Erase {
		f.Erased++
		f.refuseErased(until)
		f.report(f.at, customer, event, to)
		return
	}
	// A list of customers has the time of its import, which does not show that the person came back.
	if ev.Import != 0 && (ev.Kind == behavior.Profile || ev.Kind == behavior.Consent) && f.ErasureMark(customer) != 0 && !to.Record(customer).Exists() {
		f.Erased++
		f.refuse("time", "the customer was erased: imported attributes and consent are refused until a new order or a live event")
		f.result.Erased = true
		f.report(f.at, customer, event, to)
		return
	}
	if strings.HasPrefix(customer, messages.GuestPrefix) && f.Expired(customer, to.Record(customer)) {
		to.Update(customer, Clear)
	}
	switch {
	case isOwnCampaign(ev) && len(to.Record(customer)) == 0: // it must not bring a customer back
		if f.result.Outcome = behavior.Repeated; f.ErasureMark(customer) != 0 {
			f.Erased++
			f.refuseErased(ev.Time)
		}
	case ev.Kind == behavior.Identify && f.relay == nil:
		f.identify(customer, to)
	case ev.Kind == behavior.Erase:
		f.erase(customer, to)
	default:
		if ev.Kind == behavior.Retract { // it may remove the customer
			to.Update(customer, func(rec behavior.Record) behavior.Record {
				rec, f.result.Outcome, _ = f.Env(to.Pages(customer)).Apply(rec, ev)
				return rec
			})
		} else {
			f.sameSettings = f.imported && (ev.Kind == behavior.Profile || ev.Kind == behavior.Consent) && hasSettings(to.Record(customer), ev)
			f.result.Outcome = to.Apply(customer, ev, f.place)
			f.sameSettings = false
		}
		if f.result.Outcome == behavior.Redirected {
			from := customer
			if f.relay != nil {
				from = f.relay.GetFrom()
			}
			f.sendRelay(to.Record(customer).Redirect(), &footfallv1.Relay{From: from}, to)
		}
	}
	f.Count(f.result.Outcome)
	if f.Observer != nil && f.result.Outcome == behavior.Applied {
		late := int64(-1)
		if f.Ticked {
			late = f.DayEnd - ev.Time
		}
		f.Observer.Folded(customer, ev, late)
	}
	f.report(f.at, customer, event, to)
}

// isOwnCampaign reports whether an event is an assignment or a receipt of a node's campaign.
func isOwnCampaign(ev *behavior.Event) bool {
	return ev.Kind == behavior.CampaignAssigned || ev.Kind == behavior.CampaignReceived && strings.HasPrefix(ev.EventID, messages.CampaignEventPrefix)
}

// ErasedReason is the prefix of the reason for events that predate the erasure of their customer.
const ErasedReason = "time: the customer was erased"

func (f *Fold) refuseErased(until int64) {
	f.refuse("time", fmt.Sprintf("the customer was erased: events up to %s are refused", time.UnixMilli(until).UTC().Format(time.RFC3339)))
	f.result.Erased = true
}

func (f *Fold) refuse(field, reason string) {
	f.result = Result{Outcome: behavior.Refused, FieldError: &messages.FieldError{Field: field, Reason: reason}}
}

// Clear zeroes and empties a record. Passed to [Customers.Update], it removes a page, or a customer
// without orders.
func Clear(rec behavior.Record) behavior.Record {
	clear(rec[:cap(rec)])
	return rec[:0]
}

// eventKind is the record type of a single event of the record that is being folded.
func (f *Fold) eventKind() messages.RecordType {
	if f.kind == messages.JSONRecord {
		return messages.JSONRecord
	}
	return messages.EventRecord
}

func (f *Fold) reject(kind messages.RecordType, at messages.Position, ev header, fieldErr *messages.FieldError, body []byte, to Customers) {
	f.Rejected++
	to.AddDeadLetter(messages.DeadLetter{
		Position: at, Field: fieldErr.Field, Reason: fieldErr.Reason,
		EventID: strings.Clone(ev.event), CustomerID: strings.Clone(ev.customer), Type: kind, Body: append([]byte(nil), body...),
	})
	f.result = Result{Outcome: behavior.Refused, FieldError: fieldErr}
	f.report(at, ev.customer, ev.event, to)
}

// foldControl folds a control record at a position. One that no node has written becomes a dead
// letter.
func (f *Fold) foldControl(rec *messages.Record, at messages.Position, to Customers) {
	f.at, f.raw, f.kind, f.place = at, rec.Body, messages.EventRecord, NotPrefetched
	var c footfallv1.Control
	err := func() error {
		if !rec.FromNode {
			return &messages.FieldError{Reason: "a control record that is not from a node"}
		}
		if err := c.UnmarshalVT(rec.Body); err != nil {
			return &messages.FieldError{Reason: "unreadable control record: " + err.Error()}
		}
		return f.applyControl(&c, to)
	}()
	if err != nil {
		fieldErr, ok := err.(*messages.FieldError) //nolint:errorlint // never wrapped
		if !ok {
			fieldErr = &messages.FieldError{Reason: err.Error()}
		}
		f.reject(rec.Type, at, header{}, fieldErr, rec.Body, to)
	}
}

func (f *Fold) applyControl(c *footfallv1.Control, to Customers) error {
	if c.GetRelay() == nil && c.GetRefused() == nil && c.GetReplacement() == nil {
		f.Outcomes.add(f.at, &Result{Outcome: behavior.Applied})
	}
	switch k := c.GetKind().(type) {
	case *footfallv1.Control_Refused:
		f.raw, f.kind = k.Refused.GetBody(), messages.JSONRecord
		f.reject(f.kind, f.at, header{event: k.Refused.GetEventId(), customer: k.Refused.GetCustomerId()},
			&messages.FieldError{Field: k.Refused.GetField(), Reason: k.Refused.GetReason()}, f.raw, to)
	case *footfallv1.Control_Epoch:
		if f.rules == nil && k.Epoch.GetRules() != nil {
			if err := f.SetRules(k.Epoch.GetRules()); err != nil {
				return err
			}
			f.releaseEarly(to)
		}
		f.epochRead = max(f.epochRead, k.Epoch.GetEpoch())
		to.EpochBegan(k.Epoch.GetEpoch(), k.Epoch.GetToken())
	case *footfallv1.Control_Tick:
		day, err := behavior.ParseDate(k.Tick.GetDate())
		if err != nil {
			return &messages.FieldError{Field: "tick.date", Reason: err.Error()}
		}
		if f.Ticked && day <= f.LastTick {
			return nil
		}
		f.endDay(day)
		f.releaseEarly(to)
		to.DayEnded(day)
	case *footfallv1.Control_Decided:
		f.Decided = max(f.Decided, k.Decided.GetSequence())
	case *footfallv1.Control_Clock:
		f.Clock = k.Clock.GetMode()
	case *footfallv1.Control_Tombstones:
		f.tombstones.inherit(k.Tombstones)
	case *footfallv1.Control_Replacement:
		f.replace(k.Replacement, to)
	case *footfallv1.Control_Rules:
		if err := f.SetRules(k.Rules); err != nil {
			return err
		}
		f.releaseEarly(to)
	case *footfallv1.Control_Relay:
		if f.rules == nil { // another shard was faster than the first owner of this one
			f.early.add(&footfallv1.EarlyEvent{Offset: f.at.Offset, Type: uint32(messages.ControlRecord), Body: bytes.Clone(f.raw), FromNode: true})
			f.Outcomes.add(f.at, &Result{Outcome: behavior.Early})
			return nil
		}
		return f.receiveRelay(k.Relay, to)
	default:
		if c.GetNode() != "" { // a filler record of the log has neither a kind nor a node
			f.UnknownControls++ // the log keeps it for nodes that know it
		}
	}
	return nil
}

func (f *Fold) endDay(day int32) {
	f.LastTick, f.Ticked = day, true
	f.DayEnd = f.Calendar.LastMilli(day)
}

// Save stores the state of the fold in a checkpoint's metadata.
func (f *Fold) Save(m *footfallv1.CheckpointMeta) {
	m.NextOffset, m.Sum = f.Next, f.Sum
	m.Clock, m.EpochRead = f.Clock, f.epochRead
	if f.Ticked {
		m.LastTick = behavior.FormatDate(f.LastTick)
	}
	m.Producers, m.Origins = f.producers.marks(), f.recent.bytes()
	m.Rules, m.NewestEvent, m.LastAccepted = f.rules, f.Newest, f.lastAccepted
	m.Early, m.Tombstones, m.EarlierKeys = slices.Clone(f.early.events), f.tombstones.list(), slices.Clone(f.tombstones.earlier)
	m.Relayed, m.Received = f.sent.list(), f.received.list()
	m.Events, m.Repeated, m.Rejected, m.Parts = f.Events, f.Repeated, f.Rejected, slices.Clone(f.parts)
	m.Corrected, m.Held, m.Forgotten = f.Corrected, f.Held, f.Erased
	m.PendingLinks = maps.Clone(f.pendingLinks)
}

// Restore restores the state that Save has stored.
func (f *Fold) Restore(m *footfallv1.CheckpointMeta) error {
	corrupt := func(err error) error {
		return &messages.CorruptError{What: fmt.Sprintf("checkpoint of shard %d", f.shard), Reason: err.Error()}
	}
	f.Next, f.Sum = m.GetNextOffset(), m.GetSum()
	if f.Outcomes != nil {
		f.Outcomes.first = messages.LogPosition{Next: f.Next, Sum: f.Sum}
	}
	f.Clock, f.epochRead = m.GetClock(), m.GetEpochRead()
	if m.GetRules() != nil {
		if err := f.SetRules(m.GetRules()); err != nil {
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
	f.Newest, f.lastAccepted = m.GetNewestEvent(), m.GetLastAccepted()
	f.early.restore(m.GetEarly())
	f.tombstones.restore(m)
	f.sent.restore(m.GetRelayed())
	f.received.restore(m.GetReceived())
	f.producers = restoreProducers(m.GetProducers())
	if err := f.recent.restore(m.GetOrigins()); err != nil {
		return corrupt(err)
	}
	f.Events, f.Repeated, f.Rejected, f.parts = m.GetEvents(), m.GetRepeated(), m.GetRejected(), slices.Clone(m.GetParts())
	f.Corrected, f.Held, f.Erased = m.GetCorrected(), m.GetHeld(), m.GetForgotten()
	clear(f.pendingLinks)
	maps.Copy(f.pendingLinks, m.GetPendingLinks())
	return nil
}
