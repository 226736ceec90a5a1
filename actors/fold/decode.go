package fold

import (
	"errors"
	"fmt"
	"strings"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// PrefetchGroup is the number of events whose customers are prefetched together.
	PrefetchGroup = 16
	// PrefetchWindow is the number of prefetched events at any time: the group that is being
	// folded, and the next one.
	PrefetchWindow = 2 * PrefetchGroup
	// NotPrefetched is the place of an event that is not in the prefetch window.
	NotPrefetched = PrefetchWindow
)

// eachEventPrefetched is like [EachEvent], but calls prefetch one group of events ahead, so that
// their customers reach the CPU cache meanwhile. place is an event's index in the prefetch window,
// first the index of a group's first event. places is a buffer. A batch is validated before the
// first call, so that a record is folded entirely or not at all.
func eachEventPrefetched(rec *messages.Record, places *[PrefetchWindow][]byte, prefetch func(first int, raws [][]byte), do func(index uint32, place int, raw []byte)) error {
	var read func(into [][]byte) (n int) // reads the next events
	switch rec.Type {
	case messages.EventRecord:
		places[0] = rec.Body
		prefetch(0, places[:1])
		do(0, 0, rec.Body)
		return nil
	case messages.BatchRecord:
		if _, f := messages.CheckBatch(rec.Body); f != nil {
			return f
		}
		rest := rec.Body
		read = func(into [][]byte) (n int) {
			for n < len(into) && len(rest) > 0 {
				raw, size := messages.NextInBatch(rest)
				rest = rest[size:]
				if raw != nil {
					into[n] = raw
					n++
				}
			}
			return n
		}
	case messages.JSONRecord:
		rest, err := messages.SplitJSONEvents(rec.Body)
		if err != nil {
			return err
		}
		read = func(into [][]byte) int {
			n := copy(into, rest)
			rest = rest[n:]
			return n
		}
	case messages.HistoryRecord:
		return errors.New("a history that is not from a node, or is unreadable")
	case messages.UnknownRecord:
		return errors.New("the message is neither application/x-protobuf of type footfall.v1.Event or footfall.v1.EventBatch nor application/json, or it is compressed")
	default:
		return fmt.Errorf("record type %d is not known to this version", rec.Type)
	}
	group := func(first int) [][]byte {
		raws := places[first:][:PrefetchGroup]
		raws = raws[:read(raws)]
		prefetch(first, raws)
		return raws
	}
	var index uint32
	for first, now := 0, group(0); len(now) > 0; {
		next := group(PrefetchGroup - first)
		for i, raw := range now {
			do(index, first+i, raw)
			index++
		}
		first, now = PrefetchGroup-first, next
	}
	return nil
}

// customerOf returns the customer_id of an encoded event without decoding the rest. The string
// refers to the memory of raw. If the field is repeated, the last one counts, as in a decoder. With
// guess it returns the first, which is faster and nearly always the same.
func customerOf(kind messages.RecordType, raw []byte, guess bool) (id string, ok bool) {
	if kind == messages.JSONRecord {
		if guess {
			_, rest, _ := strings.Cut(bytesString(raw), `"customer_id"`)
			_, rest, _ = strings.Cut(rest, `"`)
			id, _, ok = strings.Cut(rest, `"`)
			return id, ok
		}
		_, id = messages.PeekJSONEvent(raw)
		return id, id != ""
	}
	for len(raw) > 0 {
		num, typ, n := protowire.ConsumeTag(raw)
		if n < 0 {
			return "", false
		}
		raw = raw[n:]
		if num == 2 && typ == protowire.BytesType {
			v, m := protowire.ConsumeBytes(raw)
			if m < 0 {
				return "", false
			}
			id, ok = bytesString(v), len(v) > 0
			if guess {
				return id, ok
			}
			raw = raw[m:]
			continue
		}
		if n = protowire.ConsumeFieldValue(num, typ, raw); n < 0 {
			return "", false
		}
		raw = raw[n:]
	}
	return id, ok
}

// header holds the fields that events of all kinds have. Its strings refer to the record's memory.
type header struct {
	event, customer, producer string
	sequence                  uint64
}

func headerOf(ev *footfallv1.Event) header {
	return header{ev.GetEventId(), ev.GetCustomerId(), ev.GetProducer(), ev.GetSequence()}
}

// decoder decodes, validates and flattens events.
type decoder struct {
	scanned messages.ScannedPurchase
}

// decode decodes and validates an event, and flattens a valid one into into. The header has the
// fields that could be read, even after an error. Purchases are scanned in one pass; other events
// are decoded in full.
func (d *decoder) decode(kind messages.RecordType, raw []byte, shard int, v *messages.Validator, into *behavior.Event) (header, *messages.FieldError) {
	var ev *footfallv1.Event
	if kind == messages.JSONRecord {
		var fieldErr *messages.FieldError
		if ev, fieldErr = messages.DecodeJSONEvent(raw); fieldErr != nil {
			event, customer := messages.PeekJSONEvent(raw)
			return header{event: event, customer: customer}, fieldErr
		}
	} else {
		if s := &d.scanned; v.ScanPurchase(shard, raw, s) {
			behavior.FlattenScanned(s, into)
			return header{s.EventID, s.CustomerID, s.Producer, s.Sequence}, nil
		}
		ev = &footfallv1.Event{}
		if err := ev.UnmarshalVTUnsafe(raw); err != nil {
			return headerOf(ev), &messages.FieldError{Reason: "unreadable event: " + err.Error()}
		}
	}
	fieldErr := v.ValidateIn(shard, ev)
	if fieldErr == nil {
		if err := behavior.Flatten(ev, into); err != nil {
			fieldErr = &messages.FieldError{Reason: err.Error()}
		}
	}
	return headerOf(ev), fieldErr
}

// bytesString returns bytes as a string without a copy: it must not outlive them.
func bytesString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// EachEvent calls do with each encoded event of a record, in order. If the record cannot be read to
// its end, it returns an error before the first call.
func EachEvent(rec *messages.Record, do func(index uint32, raw []byte)) error {
	var window [PrefetchWindow][]byte
	return eachEventPrefetched(rec, &window, func(int, [][]byte) {}, func(index uint32, _ int, raw []byte) { do(index, raw) })
}

// CustomerID returns the customer_id of an encoded event without decoding the rest, or "" if it has
// none. The string refers to the memory of raw.
func CustomerID(kind messages.RecordType, raw []byte) string {
	id, _ := customerOf(kind, raw, false)
	return id
}
