package fold

import (
	"iter"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Memory folds a stream of events like a node with one shard, but keeps the customers in memory and
// writes nothing. It is not safe for concurrent use.
type Memory struct{ replay memoryReplay }

// memoryReplay is a [Replay] that keeps the relays and the dead letter of the last record.
type memoryReplay struct {
	Replay
	relays   []*footfallv1.Relay
	fieldErr *messages.FieldError
	// journal is nil unless [Memory.KeepJournal] was called. current is the event that is being
	// folded, if the journal gets it.
	journal Journal
	keep    func(*footfallv1.Event) bool
	current *footfallv1.Event
}

// NewMemory returns a fold without customers.
func NewMemory(loc *time.Location, currency string) (*Memory, error) {
	m := &Memory{}
	m.replay.Reset(0, Config{Shards: 1, Location: loc, Currency: currency, Clock: footfallv1.ClockMode_CLOCK_MODE_DRIVEN})
	return m, m.applyControl(&footfallv1.Control{Kind: &footfallv1.Control_Epoch{Epoch: &footfallv1.EpochBegin{Rules: DefaultRules(loc)}}})
}

// KeepJournal returns a journal that receives the events for which keep is true, and the events that
// revise them. customNames are the names of the custom events among them. The events must not
// change after Apply. It must be called before the first event.
func (m *Memory) KeepJournal(customNames []string, keep func(*footfallv1.Event) bool) (Journal, error) {
	rules := proto.CloneOf(m.replay.Fold.rules)
	rules.CustomNames = customNames
	m.replay.journal, m.replay.keep = Journal{}, keep
	return m.replay.journal, m.replay.Fold.SetRules(rules)
}

// Apply folds an event. The error is a *messages.FieldError if a node would make the event a dead
// letter. It ignores custom events, whose names only a log's rules know, unless the journal keeps
// them.
func (m *Memory) Apply(ev *footfallv1.Event) error {
	if m.replay.journal != nil && (m.replay.keep(ev) || Revises(ev)) {
		m.replay.current = ev
		defer func() { m.replay.current = nil }()
	} else if ev.GetCustom() != nil {
		return nil
	}
	body, err := ev.MarshalVT()
	if err != nil {
		return err
	}
	return m.applyRecord(messages.Record{Type: messages.EventRecord, Body: body})
}

// EndDay ends a day, as a tick in the log does.
func (m *Memory) EndDay(day int32) error {
	return m.applyControl(&footfallv1.Control{Kind: &footfallv1.Control_Tick{Tick: &footfallv1.Tick{Date: behavior.FormatDate(day)}}})
}

// Customers yields the customers under their visible IDs, without guests, in no order. A history is
// valid until the next event.
func (m *Memory) Customers() iter.Seq2[string, behavior.History] { return m.replay.eachCustomer }

// Record returns the state of any ID, including guests and redirects. It is valid until the next
// call of another method.
func (m *Memory) Record(id string) behavior.Record { return m.replay.Record(id) }

func (m *Memory) applyControl(c *footfallv1.Control) error {
	body, err := c.MarshalVT()
	if err != nil {
		return err
	}
	return m.applyRecord(messages.Record{Type: messages.ControlRecord, Body: body})
}

// applyRecord folds a record, and then the relays that it causes.
func (m *Memory) applyRecord(rec messages.Record) error {
	rec.Offset, rec.FromNode, m.replay.fieldErr = m.replay.Fold.Next, true, nil
	if err := m.replay.Fold.Apply(&rec, &m.replay); err != nil {
		return err
	}
	for m.replay.fieldErr == nil && len(m.replay.relays) > 0 {
		next := m.replay.relays[0]
		m.replay.relays = m.replay.relays[1:]
		if err := m.applyControl(&footfallv1.Control{Kind: &footfallv1.Control_Relay{Relay: next}}); err != nil {
			return err
		}
	}
	if m.replay.fieldErr != nil {
		return m.replay.fieldErr
	}
	return nil
}

func (m *memoryReplay) EventFolded(customer, _ string, r *Result) {
	if m.current != nil {
		m.journal.Add(strings.Clone(customer), JournalEntry{At: m.Fold.at, From: m.Fold.relay.GetFrom(), Outcome: r.Outcome.String(), Event: m.current})
	}
}

func (m *memoryReplay) SendRelay(_ int, r *footfallv1.Relay) { m.relays = append(m.relays, r) }

func (m *memoryReplay) AddDeadLetter(d messages.DeadLetter) {
	m.fieldErr = &messages.FieldError{Field: d.Field, Reason: d.Reason}
}
