package messages

import (
	"encoding/json"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/encoding/protowire"

	"footfall/messages/footfallv1"
)

// DecodedEvent is one event of a request or record: an Event, or the error that made it invalid.
type DecodedEvent struct {
	Event      *footfallv1.Event
	FieldError *FieldError
	// EventID and CustomerID are also set for an invalid event, if they can be read.
	EventID, CustomerID string
	// Raw is the event's part of the body; nil for an event that arrived already decoded.
	Raw []byte
	// Valid is the protobuf encoding of an event that [Validator.ScanEvents] has found valid. Event
	// is nil then.
	Valid []byte
}

// Encode returns the protobuf encoding of an event without a FieldError.
func (d *DecodedEvent) Encode() []byte {
	if d.Valid != nil {
		return d.Valid
	}
	return appendEvent(nil, d.Event)
}

// Mentions reports whether an event is of a customer, or says that another ID is that customer.
func (d *DecodedEvent) Mentions(customer string) bool {
	if d.CustomerID == customer {
		return true
	}
	if d.Event != nil {
		return d.Event.GetIdentify().GetKnownAs() == customer
	}
	var invalid struct {
		Identify struct {
			KnownAs string `json:"known_as"`
			Camel   string `json:"knownAs"`
		}
	}
	_ = json.Unmarshal(d.Raw, &invalid) // best effort
	return invalid.Identify.KnownAs == customer || invalid.Identify.Camel == customer
}

// DecodedEvents wraps events that are already decoded.
func DecodedEvents(events []*footfallv1.Event) []DecodedEvent {
	out := make([]DecodedEvent, len(events))
	for i, ev := range events {
		out[i] = DecodedEvent{Event: ev, EventID: ev.GetEventId(), CustomerID: ev.GetCustomerId()}
	}
	return out
}

// DecodeEvents decodes the events of a body: one event, a batch, or JSON in any form that
// [SplitJSONEvents] reads. An event that cannot be decoded has its FieldError set and does not
// affect the others. The error says why the body cannot be divided into events. Rules are not
// checked: see [Validator].
func DecodeEvents(t RecordType, body []byte) ([]DecodedEvent, error) {
	events, err := splitEvents(t, body)
	decodeRest(t, events)
	return events, err
}

// ScanEvents is [DecodeEvents] for events that are only validated and passed on. Common events that
// are valid and not later than latest, in Unix seconds, get Valid instead of Event, which takes no
// allocation. Their IDs refer to the memory of body. The caller must validate all other events.
func (v *Validator) ScanEvents(t RecordType, body []byte, latest int64) ([]DecodedEvent, error) {
	events, err := splitEvents(t, body)
	if err != nil {
		return nil, err
	}
	m := scanMemories.Get().(*scanMemory)
	defer scanMemories.Put(m)
	var encoded []byte
	if t == JSONRecord {
		encoded = make([]byte, 0, len(body)/2)
	}
	for i := range events {
		d := &events[i]
		if t != JSONRecord {
			if p := &m.purchase; v.scanEvent(d.Raw, p) && p.Seconds <= latest {
				d.Valid, d.EventID, d.CustomerID = d.Raw, p.EventID, p.CustomerID
			}
		} else if ev := m.json.scan(bytesString(d.Raw)); ev != nil && v.Validate(ev) == nil && ev.Time.Seconds <= latest {
			at := len(encoded)
			encoded = appendEvent(encoded, ev)
			d.Valid, d.EventID, d.CustomerID = slices.Clip(encoded[at:]), ev.EventId, ev.CustomerId
		}
	}
	decodeRest(t, events)
	return events, nil
}

// scanMemory is the memory that ScanEvents reuses for each event.
type scanMemory struct {
	purchase ScannedPurchase
	json     jsonEvent
}

var scanMemories = sync.Pool{New: func() any { return new(scanMemory) }}

// splitEvents returns the events of a body with only Raw set. It ignores fields of a batch that
// this version does not know.
func splitEvents(t RecordType, body []byte) ([]DecodedEvent, error) {
	var parts [][]byte
	switch t {
	case EventRecord:
		parts = [][]byte{body}
	case BatchRecord:
		count, _ := CheckBatch(body) // the loop reports errors
		parts = make([][]byte, 0, min(count, MaxEvents))
		for rest := body; len(rest) > 0; {
			raw, n := NextInBatch(rest)
			if n < 0 {
				return nil, fmt.Errorf("is not a protobuf batch of events: %w", protowire.ParseError(n))
			}
			if raw != nil {
				if len(parts) == MaxEvents { // an empty event takes two bytes of the body and much more memory
					return nil, fmt.Errorf("holds more than %d events", MaxEvents)
				}
				parts = append(parts, raw)
			}
			rest = rest[n:]
		}
	case JSONRecord:
		var err error
		if parts, err = SplitJSONEvents(body); err != nil {
			return nil, err
		}
	default:
		return nil, fmt.Errorf("record type %d holds no events", t)
	}
	events := make([]DecodedEvent, len(parts))
	for i, raw := range parts {
		events[i].Raw = raw
	}
	return events, nil
}

// decodeRest decodes the events that do not have Valid.
func decodeRest(t RecordType, events []DecodedEvent) {
	var rest []*DecodedEvent
	for i := range events {
		if events[i].Valid == nil {
			rest = append(rest, &events[i])
		}
	}
	decode := decodeProtobufEvent
	if t == JSONRecord {
		decode = decodeJSONEvent
	}
	ParallelFor(len(rest), func(i int) { *rest[i] = decode(rest[i].Raw) })
}

func decodeJSONEvent(raw []byte) DecodedEvent {
	ev, fieldErr := DecodeJSONEvent(raw)
	d := DecodedEvent{Event: ev, FieldError: fieldErr, EventID: ev.GetEventId(), CustomerID: ev.GetCustomerId(), Raw: raw}
	if fieldErr != nil {
		d.EventID, d.CustomerID = PeekJSONEvent(raw)
	}
	return d
}

func decodeProtobufEvent(raw []byte) DecodedEvent {
	ev := new(footfallv1.Event)
	if err := ev.UnmarshalVT(raw); err != nil {
		return DecodedEvent{FieldError: &FieldError{Reason: "is not a protobuf event: " + err.Error()}, Raw: raw}
	}
	return DecodedEvent{Event: ev, EventID: ev.EventId, CustomerID: ev.CustomerId, Raw: raw}
}

// chunkSize is how many events a goroutine decodes at a time: about a millisecond of JSON.
const chunkSize = 64

// ParallelFor calls do for 0 to n-1 and returns when all calls have returned. It uses all cores if
// n exceeds chunkSize. A panic in do is re-raised in the caller's goroutine, where the caller can
// recover from it.
func ParallelFor(n int, do func(i int)) {
	workers := min(runtime.GOMAXPROCS(0), (n+chunkSize-1)/chunkSize)
	if workers <= 1 {
		for i := range n {
			do(i)
		}
		return
	}
	var (
		wg       sync.WaitGroup
		next     atomic.Int64
		panicked atomic.Pointer[any]
	)
	work := func() {
		defer func() {
			if p := recover(); p != nil {
				panicked.CompareAndSwap(nil, &p)
			}
		}()
		for {
			end := int(next.Add(chunkSize))
			for i := end - chunkSize; i < min(end, n); i++ {
				do(i)
			}
			if end >= n {
				return
			}
		}
	}
	for range workers {
		wg.Go(work)
	}
	wg.Wait()
	if p := panicked.Load(); p != nil {
		panic(*p)
	}
}
