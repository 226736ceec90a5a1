package rabbitmq

import (
	"encoding/binary"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

// headerOffset is the header with a message's offset. The broker sets it on deliveries from a
// stream, in place of one that a publisher has set.
const headerOffset = "x-stream-offset"

// offsetOf returns the offset of a delivery in its stream.
func offsetOf(d *amqp.Delivery) (offset uint64, ok bool) {
	o, ok := d.Headers[headerOffset].(int64)
	return uint64(o), ok && o >= 0
}

// parseRecord converts a delivery into a record. Every delivery is a valid record, if only an
// unknown one. The body is not copied. node is the nodes' user on the broker, which refuses it to
// all other publishers; "" trusts no message.
func parseRecord(d *amqp.Delivery, node string, r *messages.Record) {
	r.Type = recordType(d)
	r.FromNode = node != "" && d.UserId == node
	r.MessageID = messages.MessageID{}
	if r.FromNode && len(d.Headers) > 1 {
		switch v := d.Headers[HeaderMessageID].(type) {
		case []byte:
			if len(v) == len(r.MessageID) {
				copy(r.MessageID[:], v)
			}
		case string:
			if len(v) == len(r.MessageID) {
				copy(r.MessageID[:], v)
			}
		}
	}
	r.TraceParent = ""
	if len(d.Headers) > 1 {
		r.TraceParent, _ = d.Headers[messages.HeaderTraceParent].(string)
	}
	r.Time = 0
	if !d.Timestamp.IsZero() {
		r.Time = d.Timestamp.UnixMilli()
	}
	r.Body = d.Body
	r.Sum = messages.RecordSum(r.Type, r.Body)
}

// recordType returns the type of the record in a delivery.
func recordType(d *amqp.Delivery) messages.RecordType {
	if !plainEncoding(d.ContentEncoding) {
		return messages.UnknownRecord
	}
	content := d.ContentType
	if content != messages.ContentProtobuf && content != messages.ContentJSON {
		content = mediaType(content)
	}
	switch content {
	case messages.ContentProtobuf:
		switch d.Type {
		case messages.TypeEvent:
			return messages.EventRecord
		case messages.TypeBatch:
			return messages.BatchRecord
		case messages.TypeControl:
			return messages.ControlRecord
		case messages.TypeHistory:
			return messages.HistoryRecord
		}
	case messages.ContentJSON:
		return messages.JSONRecord
	}
	return messages.UnknownRecord
}

// publishing converts a record into a message.
func publishing(r *messages.Record, node string) amqp.Publishing {
	p := amqp.Publishing{Body: r.Body, DeliveryMode: amqp.Persistent}
	p.ContentType, p.Type = r.Type.Content()
	if r.FromNode {
		p.UserId = node
	}
	if r.MessageID != (messages.MessageID{}) {
		p.Headers = amqp.Table{HeaderMessageID: r.MessageID[:]}
	}
	if r.TraceParent != "" {
		if p.Headers == nil {
			p.Headers = amqp.Table{}
		}
		p.Headers[messages.HeaderTraceParent] = r.TraceParent
	}
	if r.Time != 0 {
		p.Timestamp = time.UnixMilli(r.Time)
	}
	return p
}

// filler returns the record for an offset that holds no message. The broker uses some offsets for
// data of its own, one at the beginning of each segment. The record is an empty control record, so
// that the offsets of a log have no gaps. Its body names the message before it with its checksum,
// so a position after a filler proves that message, too.
//
//	0x7a 16       a field that no version of Control has, of 16 bytes
//	offset (8)    of the message before
//	sum (4)       its checksum
//	0 (4)
func filler(offset, before uint64, sum uint32) messages.Record {
	body := make([]byte, 18)
	body[0], body[1] = 15<<3|2, 16
	binary.BigEndian.PutUint64(body[2:], before)
	binary.BigEndian.PutUint32(body[10:], sum)
	return messages.Record{Offset: offset, Type: messages.ControlRecord, FromNode: true, Sum: messages.RecordSum(messages.ControlRecord, body), Body: body}
}
