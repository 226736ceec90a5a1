package deadletters

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"mime"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Events decodes the body of a dead letter. The error says why the body as a whole cannot be
// decoded; single invalid events have their FieldError set instead.
func Events(l *footfallv1.DeadLetter) ([]messages.DecodedEvent, error) {
	t := recordType(l)
	switch t {
	case messages.ControlRecord:
		return nil, errors.New("the body is a control record, which only nodes write")
	case messages.UnknownRecord:
		return nil, errors.New("the body is neither JSON nor protobuf of events")
	default:
	}
	events, err := messages.DecodeEvents(t, l.GetBody())
	switch {
	case err != nil && t == messages.JSONRecord:
		return nil, fmt.Errorf("the body is not JSON of events: %w", err)
	case err != nil:
		return nil, fmt.Errorf("the body %w", err)
	case len(events) == 0:
		return nil, errors.New("the body holds no event")
	}
	return events, nil
}

// recordType returns the record type that the content type names. If the publisher set none, or
// the wrong one, it detects the type from the body. It does not check the rules of events.
func recordType(l *footfallv1.DeadLetter) messages.RecordType {
	content, _, err := mime.ParseMediaType(l.GetContentType())
	if err != nil {
		content = ""
	}
	switch t := messages.RecordTypeOf(content, l.GetType()); t {
	case messages.UnknownRecord:
	case messages.BatchRecord: // or one event that its publisher labelled as a batch
		if _, f := messages.CheckBatch(l.GetBody()); f == nil || !isEvent(l.GetBody()) {
			return t
		}
		return messages.EventRecord
	case messages.EventRecord: // or the reverse
		if isEvent(l.GetBody()) || !isBatch(l.GetBody()) {
			return t
		}
		return messages.BatchRecord
	default:
		return t
	}
	if content == messages.ContentJSON {
		return messages.JSONRecord
	}
	switch body := l.GetBody(); {
	case isEvent(body):
		return messages.EventRecord
	case isBatch(body):
		return messages.BatchRecord
	case messages.LooksLikeJSON(body):
		return messages.JSONRecord
	}
	return messages.UnknownRecord
}

func isEvent(body []byte) bool {
	var ev footfallv1.Event
	return ev.UnmarshalVT(body) == nil && isPlausible(&ev)
}

func isBatch(body []byte) bool {
	var batch footfallv1.EventBatch
	return batch.UnmarshalVT(body) == nil && len(batch.GetEvents()) > 0 && isPlausible(batch.GetEvents()[0])
}

// isPlausible reports whether a decoded message looks like an event. Protobuf decodes nearly any
// bytes without an error.
func isPlausible(ev *footfallv1.Event) bool {
	return len(ev.ProtoReflect().GetUnknown()) == 0 && ev.GetEventId() != "" &&
		(ev.GetCustomerId() != "" || ev.GetTime() != nil || ev.GetKind() != nil)
}

// EventsJSON returns the events of a dead letter as NDJSON. Invalid JSON events are returned as
// they were sent, so that an operator can correct them.
func EventsJSON(l *footfallv1.DeadLetter) (string, error) {
	events, err := Events(l)
	if err != nil {
		return "", err
	}
	isJSON := recordType(l) == messages.JSONRecord
	var lines bytes.Buffer
	for _, ev := range events {
		switch {
		case isJSON:
			if err := json.Compact(&lines, ev.Raw); err != nil {
				return "", fmt.Errorf("the body is not JSON of events: %w", err)
			}
		case ev.FieldError != nil:
			return "", errors.New("the body " + ev.FieldError.Reason)
		default:
			lines.Write(messages.Marshaler{}.Append(lines.AvailableBuffer(), ev.Event))
		}
		lines.WriteByte('\n')
	}
	return lines.String(), nil
}
