package orders

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/datasets"
	"footfall/internal/datasets/spill"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// runSize bounds the events that are sorted in memory at once, in bytes.
const runSize = 32 << 20

// store adds an event to the history. Among its customer's events it is sorted by a time in Unix
// milliseconds, which may differ from its own, and then by rank.
func (c *converter) store(ev *footfallv1.Event, at int64, rank byte) error {
	c.key = append(spill.AppendInt(append(append(c.key[:0], messages.NormalizeID(ev.CustomerId)...), 0), at), rank)
	b := binary.AppendVarint(c.value[:0], ev.Time.AsTime().UnixMilli()-at)
	b = append(binary.AppendUvarint(b, uint64(len(ev.EventId))), ev.EventId...)
	content := footfallv1.Event{Kind: ev.Kind}
	size := content.SizeVT()
	c.value = slices.Grow(b, size)[:len(b)+size]
	if _, err := content.MarshalToSizedBufferVT(c.value); err != nil {
		return err
	}
	return c.history.sorter.Add(c.key, c.value)
}

// keySuffix is the number of bytes after the customer ID in the key of a stored event.
const keySuffix = 1 + 8 + 1

// EncodedEvent is an event whose content is still encoded, so that it can be sent as it is.
type EncodedEvent struct {
	// Head has only the event's ID, customer and time.
	Head *footfallv1.Event
	// Content is the encoded field of its kind.
	Content []byte
}

var eventFields = (*footfallv1.Event)(nil).ProtoReflect().Descriptor().Fields()

// Kind returns the name of the event's kind, such as purchase.
func (e EncodedEvent) Kind() string {
	number, _, _ := protowire.ConsumeTag(e.Content)
	return string(eventFields.ByNumber(number).Name())
}

// Decode returns a copy of the whole event.
func (e EncodedEvent) Decode() (*footfallv1.Event, error) {
	encoded, err := e.Head.MarshalVT()
	if err != nil {
		return nil, err
	}
	ev := new(footfallv1.Event)
	return ev, ev.UnmarshalVTUnsafe(append(encoded, e.Content...))
}

// Each calls visit with every event, moved by a number of days. The customers come in ascending
// order of the bytes of their IDs, and each one's events in order of time. An event and its texts
// are valid until visit returns, which may change its head.
func (h *History) Each(ctx context.Context, shift int, visit func(EncodedEvent) error) error {
	if h.sorter == nil {
		return nil
	}
	head, at := new(footfallv1.Event), new(timestamppb.Timestamp)
	return h.sorter.Each(func(key, value []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		customer := key[:len(key)-keySuffix]
		offset, n := binary.Varint(value)
		id, content := cutValue(value[n:])
		t := time.UnixMilli(spill.Int(key[len(customer)+1:]) + offset)
		at.Seconds, at.Nanos = t.Unix(), int32(t.Nanosecond())
		*head = footfallv1.Event{EventId: stringOf(id), CustomerId: stringOf(customer), Time: at}
		if shift != 0 {
			head.Time = datasets.Shift(at, shift, h.Location)
		}
		return visit(EncodedEvent{head, content})
	})
}

var errStopped = errors.New("the caller needs no more events")

// Events yields the events of [History.Each] decoded. The caller may keep them.
func (h *History) Events(ctx context.Context, shift int) iter.Seq2[*footfallv1.Event, error] {
	return func(yield func(*footfallv1.Event, error) bool) {
		err := h.Each(ctx, shift, func(e EncodedEvent) error {
			ev, err := e.Decode()
			if err == nil && !yield(ev, nil) {
				return errStopped
			}
			return err
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}
