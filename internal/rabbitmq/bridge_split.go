package rabbitmq

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Limits of the messages that a bridge splits.
const (
	// maxMessageBytes is the largest message that is split, the same as [MaxBody] of a log.
	maxMessageBytes = MaxBody
	// maxBatchEvents and maxBatchBytes bound a republished batch. A larger event is a batch of its
	// own.
	maxBatchEvents = 1000
	maxBatchBytes  = 1 << 20
	// maxRecentBatches bounds the republished batches of a shard whose messages the queue may
	// deliver again. Readers of a log cache as many message IDs, so they recognise each batch
	// that is republished.
	maxRecentBatches = 64
	// maxIDText and maxReasonText bound the texts of a dead letter, in bytes: a header must fit
	// into one frame.
	maxIDText, maxReasonText = messages.MaxID, 1024
)

// rejectReason is why an event or a message was rejected, as a label of metrics.
type rejectReason uint8

const (
	rejectContent    rejectReason = iota // neither protobuf nor JSON, or compressed
	rejectTooLarge                       // the message, an event, or the number of events
	rejectNoEvent                        // an empty message
	rejectUnreadable                     // cannot be decoded
	rejectInvalid                        // breaks a rule of events
	rejectReasons
)

func (r rejectReason) String() string {
	return [...]string{"content", "too_large", "no_event", "unreadable", "invalid"}[r]
}

// rejectCounts counts by reason.
type rejectCounts [rejectReasons]uint32

func (c *rejectCounts) total() (sum uint32) {
	for _, n := range c {
		sum += n
	}
	return sum
}

// sourceMessage is a message of the queue.
type sourceMessage struct {
	contentType, encoding, typeName string
	body                            []byte
}

// splitResult has each event of a message either in a batch or as a dead letter, or the whole
// message as one dead letter. It depends on the message only.
type splitResult struct {
	batches  []shardBatch
	rejected []rejected
	// events counts the events of the batches.
	events int
}

// shardBatch is a batch of events of one shard, in the order of the message.
type shardBatch struct {
	shard int
	id    messages.MessageID
	// body is a footfall.v1.EventBatch, valid until the next message is split.
	body []byte
}

// rejected is a rejected event, or a whole message.
type rejected struct {
	reason     rejectReason
	deadLetter *footfallv1.DeadLetter
}

// splitter splits messages into batches of one shard each. It belongs to one goroutine.
//
// Protobuf events keep their bytes, unless a customer ID has to be normalized. Those and JSON events
// are encoded deterministically. Fields of newer versions pass through.
type splitter struct {
	rules messages.Validator
	// queue is the source that dead letters name.
	queue string

	// The current message.
	src    sourceMessage
	digest hash.Hash
	out    splitResult
	valid  []validEvent
	// encoded holds the events that were encoded here, bodies the batches.
	encoded, bodies []byte
}

// validEvent is an encoded event that passed validation.
type validEvent struct {
	shard int
	raw   []byte
}

func newSplitter(rules messages.Validator, queue string) *splitter {
	return &splitter{rules: rules, queue: queue, digest: sha256.New()}
}

// split splits a message. The result is valid until the next call.
func (s *splitter) split(m sourceMessage) *splitResult {
	s.src = m
	s.out.batches, s.out.rejected, s.out.events = s.out.batches[:0], s.out.rejected[:0], 0
	s.valid, s.encoded, s.bodies = s.valid[:0], s.encoded[:0], s.bodies[:0]
	s.digest.Reset()
	s.digest.Write(m.body)
	if reason, f := s.read(); f != nil {
		return s.rejectMessage(reason, f)
	}
	if f := s.makeBatches(); f != nil {
		return s.rejectMessage(rejectTooLarge, f)
	}
	return &s.out
}

// read decodes and validates the events. It returns an error if the whole message is rejected.
func (s *splitter) read() (reason rejectReason, f *messages.FieldError) {
	m := &s.src
	// These texts come from publishers and may be very long.
	switch {
	case len(m.body) > maxMessageBytes:
		return rejectTooLarge, &messages.FieldError{Reason: fmt.Sprintf("the message has %d bytes, more than %d", len(m.body), maxMessageBytes)}
	case !plainEncoding(m.encoding):
		return rejectContent, &messages.FieldError{Field: "content_encoding", Reason: fmt.Sprintf("must be empty, not %s", quoted(m.encoding))}
	case len(m.body) == 0:
		return rejectNoEvent, &messages.FieldError{Reason: "the message is empty"}
	}
	switch mediaType(m.contentType) {
	case messages.ContentJSON:
		return s.readJSON()
	case messages.ContentProtobuf:
	default:
		return rejectContent, &messages.FieldError{Field: "content_type", Reason: fmt.Sprintf("must be %s or %s, not %s", messages.ContentProtobuf, messages.ContentJSON, quoted(m.contentType))}
	}
	switch m.typeName {
	case messages.TypeEvent:
		s.readProtobuf(0, m.body)
		return 0, nil
	case messages.TypeBatch:
		return s.readBatch()
	case messages.TypeControl:
		return rejectContent, &messages.FieldError{Field: "type", Reason: "control records are for nodes"}
	default:
		return rejectContent, &messages.FieldError{Field: "type", Reason: fmt.Sprintf("must be %s or %s with protobuf, not %s", messages.TypeEvent, messages.TypeBatch, quoted(m.typeName))}
	}
}

// plainEncoding reports whether a body is not compressed. Some JSON libraries put the charset into
// content_encoding.
func plainEncoding(encoding string) bool {
	switch strings.ToLower(clip(encoding, 16)) {
	case "", "identity", "utf-8", "utf8":
		return true
	default:
		return false
	}
}

// mediaType returns a content type without parameters: "application/json" for "application/json;
// charset=utf-8".
func mediaType(contentType string) string {
	word, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(word))
}

func (s *splitter) readJSON() (reason rejectReason, f *messages.FieldError) {
	parts, err := messages.SplitJSONEvents(s.src.body)
	if err != nil {
		return rejectUnreadable, &messages.FieldError{Reason: err.Error()}
	}
	if len(parts) == 0 {
		return rejectNoEvent, noEvent
	}
	for i, raw := range parts {
		ev, f := messages.DecodeJSONEvent(raw)
		reason := rejectUnreadable
		if f == nil {
			messages.NormalizeIDs(ev)
			reason, f = rejectInvalid, s.rules.Validate(ev)
		}
		if f != nil {
			eventID, customerID := messages.PeekJSONEvent(raw)
			s.reject(reason, f, i, raw, messages.ContentJSON, "", eventID, customerID)
			continue
		}
		s.add(ev.CustomerId, s.encode(ev))
	}
	return 0, nil
}

// encode encodes an event deterministically. Only profiles and custom events have maps, so only
// they need the slow encoder.
func (s *splitter) encode(ev *footfallv1.Event) []byte {
	start, size := len(s.encoded), ev.SizeVT()
	if ev.GetProfile() != nil || ev.GetCustom() != nil {
		s.encoded, _ = proto.MarshalOptions{Deterministic: true}.MarshalAppend(s.encoded, ev) // cannot fail: the validator has checked that strings are UTF-8
		return s.encoded[start:]
	}
	s.encoded = slices.Grow(s.encoded, size)[:start+size]
	_, _ = ev.MarshalToSizedBufferVT(s.encoded[start:]) // cannot fail for our field types
	return s.encoded[start:]
}

// readBatch reads a batch like the readers of a log: it ignores unknown fields, and rejects a batch
// that it cannot read to the end as a whole.
func (s *splitter) readBatch() (reason rejectReason, f *messages.FieldError) {
	events, f := messages.CheckBatch(s.src.body)
	switch {
	case f != nil:
		return rejectUnreadable, f
	case events == 0:
		return rejectNoEvent, noEvent
	case events > messages.MaxEvents:
		return rejectTooLarge, &messages.FieldError{Reason: fmt.Sprintf("the message holds %d events, more than %d", events, messages.MaxEvents)}
	}
	index := 0
	for b := s.src.body; len(b) > 0; {
		raw, n := messages.NextInBatch(b)
		if raw != nil {
			s.readProtobuf(index, raw)
			index++
		}
		b = b[n:]
	}
	return 0, nil
}

var noEvent = &messages.FieldError{Reason: "the message holds no event"}

func (s *splitter) readProtobuf(index int, raw []byte) {
	// The strings point into the message: dead letters clone them.
	ev := &footfallv1.Event{}
	reason, f := rejectUnreadable, (*messages.FieldError)(nil)
	encoded := raw
	if err := ev.UnmarshalVTUnsafe(raw); err != nil {
		f = &messages.FieldError{Reason: "unreadable event: " + err.Error()}
	} else {
		changed := messages.NormalizeIDs(ev)
		if reason, f = rejectInvalid, s.rules.Validate(ev); f == nil && changed {
			encoded = s.encode(ev)
		}
	}
	if f == nil && eventField(len(encoded)) > maxMessageBytes {
		reason, f = rejectTooLarge, &messages.FieldError{Reason: fmt.Sprintf("the event has %d bytes and does not fit into a message of the log", len(encoded))}
	}
	if f != nil {
		s.reject(reason, f, index, raw, messages.ContentProtobuf, messages.TypeEvent, ev.EventId, ev.CustomerId)
		return
	}
	s.add(ev.CustomerId, encoded)
}

func (s *splitter) add(customerID string, raw []byte) {
	s.valid = append(s.valid, validEvent{messages.ShardOf(customerID, s.rules.Shards), raw})
}

// makeBatches groups the valid events by shard. It returns an error if one shard gets more batches
// than readers of the log could recognise when the message is republished.
func (s *splitter) makeBatches() *messages.FieldError {
	if len(s.valid) > 1 {
		slices.SortStableFunc(s.valid, func(a, b validEvent) int { return cmp.Compare(a.shard, b.shard) })
	}
	size := 0
	for _, ev := range s.valid {
		size += eventField(len(ev.raw))
	}
	s.bodies = slices.Grow(s.bodies, size)
	number := 0
	for rest := s.valid; len(rest) > 0; {
		shard, n, size := rest[0].shard, 0, 0
		for n < len(rest) && rest[n].shard == shard && n < maxBatchEvents {
			more := eventField(len(rest[n].raw))
			if n > 0 && size+more > maxBatchBytes {
				break
			}
			size += more
			n++
		}
		if number == maxRecentBatches {
			return &messages.FieldError{Reason: fmt.Sprintf("the message holds too many events of shard %d, more than %d messages of the log: send it in parts", shard, maxRecentBatches)}
		}
		start := len(s.bodies)
		for _, ev := range rest[:n] {
			s.bodies = protowire.AppendTag(s.bodies, messages.BatchEvents, protowire.BytesType)
			s.bodies = protowire.AppendBytes(s.bodies, ev.raw)
		}
		s.out.batches = append(s.out.batches, shardBatch{shard: shard, id: s.messageID(shard, number), body: s.bodies[start:len(s.bodies):len(s.bodies)]})
		s.out.events += n
		number++
		if rest = rest[n:]; len(rest) > 0 && rest[0].shard != shard {
			number = 0
		}
	}
	return nil
}

// eventField returns the size of an event of n bytes as a field of a batch.
func eventField(n int) int { return protowire.SizeTag(messages.BatchEvents) + protowire.SizeBytes(n) }

// messageID returns the ID of a batch: the first 16 bytes of SHA-256(body ‖ shard ‖ number), both
// numbers as 4 bytes, big endian. The number counts the batches of the shard.
func (s *splitter) messageID(shard, number int) messages.MessageID {
	h := s.digest
	if len(s.valid) > 1 {
		// Other batches and dead letters of the message need the digest, too.
		h = clone(h)
	}
	var b [8]byte
	binary.BigEndian.PutUint32(b[:4], uint32(shard))
	binary.BigEndian.PutUint32(b[4:], uint32(number))
	h.Write(b[:])
	var sum [sha256.Size]byte
	return messages.MessageID(h.Sum(sum[:0])[:16])
}

// clone copies a digest with its state.
func clone(h hash.Hash) hash.Hash {
	to, err := h.(hash.Cloner).Clone()
	if err != nil {
		panic("a digest of the standard library cannot be copied: " + err.Error())
	}
	return to
}

// rejectMessage rejects the whole message.
func (s *splitter) rejectMessage(reason rejectReason, f *messages.FieldError) *splitResult {
	s.out.batches, s.out.rejected, s.out.events = s.out.batches[:0], s.out.rejected[:0], 0
	s.reject(reason, f, 0, s.src.body, s.src.contentType, s.src.typeName, "", "")
	return &s.out
}

func (s *splitter) reject(reason rejectReason, f *messages.FieldError, index int, body []byte, contentType, typeName, eventID, customerID string) {
	var sum [sha256.Size]byte
	s.out.rejected = append(s.out.rejected, rejected{reason, &footfallv1.DeadLetter{
		Id:          fmt.Sprintf("unsharded-%s-%d", hex.EncodeToString(s.digest.Sum(sum[:0])[:16]), index),
		Source:      s.queue,
		Index:       uint32(index),
		Field:       clip(f.Field, maxReasonText),
		Reason:      clip(f.Reason, maxReasonText),
		EventId:     clip(eventID, maxIDText),
		CustomerId:  clip(customerID, maxIDText),
		ContentType: clip(contentType, maxShort),
		Type:        clip(typeName, maxShort),
		Body:        body,
	}})
}

// clip copies a publisher's text, as valid UTF-8 of at most limit bytes.
func clip(s string, limit int) string { return strings.Clone(messages.TruncateText(s, limit)) }

// quoted quotes the beginning of a publisher's text for a reason.
func quoted(s string) string { return fmt.Sprintf("%q", clip(s, 64)) }
