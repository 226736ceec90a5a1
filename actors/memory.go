package actors

import (
	"iter"
	"time"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// MemoryFold folds a stream of events as a node with one shard does, but keeps the customers in memory and writes nothing. It belongs to one
// goroutine.
type MemoryFold struct {
	replay
	relays []*footfallv1.Relay
	fault  *messages.FieldError
}

// NewMemoryFold returns a fold without customers.
func NewMemoryFold(loc *time.Location, currency string) (*MemoryFold, error) {
	m := &MemoryFold{replay: replay{cfg: &Config{Shards: 1, Location: loc, Currency: currency, Clock: footfallv1.ClockMode_CLOCK_MODE_DRIVEN}}}
	m.fold = newFold(0, m.cfg, behavior.NewCalendar(loc))
	m.customers = map[string]*behavior.Record{}
	return m, m.control(&footfallv1.Control{Kind: &footfallv1.Control_Epoch{Epoch: &footfallv1.EpochBegin{Rules: DefaultRules(loc)}}})
}

// Apply folds an event. The error is a *messages.FieldError if a node would make the event a dead letter.
func (m *MemoryFold) Apply(ev *footfallv1.Event) error {
	body, err := ev.MarshalVT()
	if err != nil {
		return err
	}
	return m.take(messages.Record{Type: messages.EventRecord, Body: body})
}

// EndDay ends a day, as a tick in the log does.
func (m *MemoryFold) EndDay(day int32) error {
	return m.control(&footfallv1.Control{Kind: &footfallv1.Control_Tick{Tick: &footfallv1.Tick{Date: behavior.FormatDate(day)}}})
}

// Customers yields the customers, without guests, in no order. A record is valid until the next call of another method.
func (m *MemoryFold) Customers() iter.Seq2[string, behavior.Record] { return m.eachCustomer }

func (m *MemoryFold) control(c *footfallv1.Control) error {
	body, err := c.MarshalVT()
	if err != nil {
		return err
	}
	return m.take(messages.Record{Type: messages.ControlRecord, Body: body})
}

// take folds a record, and then the relays that it causes.
func (m *MemoryFold) take(rec messages.Record) error {
	rec.Offset, rec.FromNode, m.fault = m.fold.next, true, nil
	if err := m.fold.record(&rec, m); err != nil {
		return err
	}
	for m.fault == nil && len(m.relays) > 0 {
		next := m.relays[0]
		m.relays = m.relays[1:]
		if err := m.control(&footfallv1.Control{Kind: &footfallv1.Control_Relay{Relay: next}}); err != nil {
			return err
		}
	}
	if m.fault != nil {
		return m.fault
	}
	return nil
}

func (m *MemoryFold) pass(_ int, r *footfallv1.Relay) { m.relays = append(m.relays, r) }

func (m *MemoryFold) reject(d messages.DeadLetter) {
	m.fault = &messages.FieldError{Field: d.Field, Reason: d.Reason}
}
