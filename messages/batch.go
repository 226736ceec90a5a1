package messages

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"footfall/messages/footfallv1"
)

// BatchEvents is the number of the field events in an EventBatch.
const BatchEvents protowire.Number = 1

// EncodedEvent is an event in protobuf, with the shard of its customer.
type EncodedEvent struct {
	Shard int
	Body  []byte
}

// EncodeEvents encodes events of one shard.
func EncodeEvents(shard int, events ...*footfallv1.Event) []EncodedEvent {
	out := make([]EncodedEvent, len(events))
	for i, ev := range events {
		out[i] = EncodedEvent{shard, appendEvent(nil, ev)}
	}
	return out
}

// appendEvent appends the protobuf encoding of an event.
func appendEvent(b []byte, ev *footfallv1.Event) []byte {
	at, size := len(b), ev.SizeVT()
	b = slices.Grow(b, size)[:at+size]
	_, _ = ev.MarshalToSizedBufferVT(b[at:]) // never fails
	return b
}

// AppendToBatch appends an encoded event to an encoded EventBatch.
func AppendToBatch(batch, event []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(batch, BatchEvents, protowire.BytesType), event)
}

// SizeInBatch returns the number of bytes that [AppendToBatch] appends.
func SizeInBatch(event []byte) int {
	return protowire.SizeTag(BatchEvents) + protowire.SizeBytes(len(event))
}

// NextInBatch reads the first field of an encoded EventBatch. It returns the field's event, nil for
// an unknown field, and its length, negative if the field is unreadable. The event is a part of b.
func NextInBatch(b []byte) (event []byte, n int) {
	num, typ, n := protowire.ConsumeTag(b)
	if n < 0 {
		return nil, n
	}
	if num == BatchEvents && typ == protowire.BytesType {
		v, m := protowire.ConsumeBytes(b[n:])
		if m < 0 {
			return nil, m
		}
		return slices.Clip(v), n + m
	}
	m := protowire.ConsumeFieldValue(num, typ, b[n:])
	if m < 0 {
		return nil, m
	}
	return nil, n + m
}

// CheckBatch reads an encoded EventBatch to the end and counts its events. If it returns an error,
// the whole message is invalid, and its events must not be applied.
//
// A single Event that is labelled as a batch is such an error: its event_id would be read as the
// batch's event, and all its other fields would be ignored as unknown.
func CheckBatch(b []byte) (events int, f *FieldError) {
	var (
		one   []byte
		other bool
	)
	for len(b) > 0 {
		raw, n := NextInBatch(b)
		if n < 0 {
			return 0, &FieldError{Reason: "unreadable batch of events"}
		}
		if raw != nil {
			events++
			one = raw
		}
		other = other || raw == nil
		b = b[n:]
	}
	if other && events == 1 && !hasCustomer(one) {
		return 0, &FieldError{Reason: "the message is not the batch of events that its type says: one event goes with the type " + TypeEvent}
	}
	return events, nil
}

// hasCustomer reports whether an encoded event has a customer_id, as every valid event does. It is
// false for a bare event_id, because the field's tag is a control character.
func hasCustomer(event []byte) bool { return bytes.IndexByte(event, customerTag) >= 0 }

// customerTag is the first byte of the field customer_id of an event.
const customerTag = 2<<3 | byte(protowire.BytesType)
