package messages

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"footfall/messages/footfallv1"
)

// DeadLetterAction is the action to take on a processed dead letter.
type DeadLetterAction int

// The actions.
const (
	// KeepDeadLetter leaves the dead letter where it is and continues with the next one.
	KeepDeadLetter DeadLetterAction = iota
	// RemoveDeadLetter removes the dead letter and continues with the next one. Whatever replaces
	// it must be durable before: if a crash undoes the removal, the dead letter is processed again.
	RemoveDeadLetter
	// StopProcessing leaves this dead letter and all later ones where they are.
	StopProcessing
)

// DeadLetterID returns the ID of the dead letter at a position of a shard's log.
func DeadLetterID(shard int, at Position) string {
	return fmt.Sprintf("%d-%d-%d", shard, at.Offset, at.Index)
}

// ShardSource returns the name of a shard's log as the source of dead letters. It is the name of
// the shard's stream, also for other kinds of logs.
func ShardSource(shard int) string { return fmt.Sprintf("footfall.events.%d", shard) }

// Content types of messages, and the type names of protobuf messages.
const (
	ContentProtobuf = "application/x-protobuf"
	ContentJSON     = "application/json"

	TypeEvent   = "footfall.v1.Event"
	TypeBatch   = "footfall.v1.EventBatch"
	TypeControl = "footfall.v1.Control"
	TypeHistory = "footfall.v1.History"
)

// Content returns the content type of records and, for protobuf, the name of the message. Both are
// "" for an unknown type.
func (t RecordType) Content() (contentType, name string) {
	switch t {
	case EventRecord:
		return ContentProtobuf, TypeEvent
	case BatchRecord:
		return ContentProtobuf, TypeBatch
	case ControlRecord:
		return ContentProtobuf, TypeControl
	case HistoryRecord:
		return ContentProtobuf, TypeHistory
	case JSONRecord:
		return ContentJSON, ""
	default:
		return "", ""
	}
}

// RecordTypeOf returns the record type for the results of Content.
func RecordTypeOf(contentType, name string) RecordType {
	for _, t := range []RecordType{EventRecord, BatchRecord, ControlRecord, JSONRecord, HistoryRecord} {
		if c, n := t.Content(); c == contentType && n == name {
			return t
		}
	}
	return UnknownRecord
}

// maxDeadLetterText bounds the field and the reason of a dead letter, in bytes.
const maxDeadLetterText = 1024

// Proto converts a dead letter of a shard for stores, the API and the queue. Publishers may put
// anything into the ID fields, even megabytes of binary data, so Proto cuts them to valid text. The
// body is unchanged.
func (l *DeadLetter) Proto(shard int) *footfallv1.DeadLetter {
	contentType, name := l.Type.Content()
	return &footfallv1.DeadLetter{
		Id:          DeadLetterID(shard, l.Position),
		Source:      ShardSource(shard),
		Shard:       uint32(shard),
		Offset:      int64(l.Position.Offset),
		Index:       l.Position.Index,
		Field:       TruncateText(l.Field, maxDeadLetterText),
		Reason:      TruncateText(l.Reason, maxDeadLetterText),
		EventId:     TruncateText(l.EventID, MaxID),
		CustomerId:  TruncateText(l.CustomerID, MaxID),
		ContentType: contentType,
		Type:        name,
		Body:        l.Body,
	}
}

// DeadLetterOf is the inverse of [DeadLetter.Proto].
func DeadLetterOf(p *footfallv1.DeadLetter) DeadLetter {
	return DeadLetter{
		Position:   Position{Offset: uint64(max(p.GetOffset(), 0)), Index: p.GetIndex()},
		Field:      p.GetField(),
		Reason:     p.GetReason(),
		EventID:    p.GetEventId(),
		CustomerID: p.GetCustomerId(),
		Type:       RecordTypeOf(p.GetContentType(), p.GetType()),
		Body:       p.GetBody(),
	}
}

// TruncateText returns the valid UTF-8 within the first limit bytes of s.
func TruncateText(s string, limit int) string {
	if len(s) > limit {
		for limit > 0 && !utf8.RuneStart(s[limit]) {
			limit--
		}
		s = s[:limit]
	}
	return strings.ToValidUTF8(s, "")
}
