package fold

import (
	"bytes"
	"fmt"
	"time"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// maxAheadMS is how far an event may be ahead of the last ended day or the newest event: 50 h.
// Publishers may be a day ahead, and a day may end late. The limit keeps a wrong date from ageing a
// customer's whole history.
const maxAheadMS = 50 * 3600 * 1000

// maxEarlyBytes bounds the events of a shard that wait for their day. Further ones are dead
// letters.
const maxEarlyBytes = 64 << 20

// earlyEvents are the events whose day has not come yet, in log order. Until the log has rules,
// they also include relays.
type earlyEvents struct {
	events []*footfallv1.EarlyEvent
	bytes  int
}

func (e *earlyEvents) add(ev *footfallv1.EarlyEvent) {
	e.events = append(e.events, ev)
	e.bytes += len(ev.GetBody())
}

// remove drops the events of a customer.
func (e *earlyEvents) remove(customer string) {
	waiting := e.events
	*e = earlyEvents{}
	for _, ev := range waiting {
		if id, _ := customerOf(messages.RecordType(ev.GetType()), ev.GetBody(), false); id != customer {
			e.add(ev)
		}
	}
}

func (e *earlyEvents) restore(events []*footfallv1.EarlyEvent) {
	*e = earlyEvents{}
	for _, ev := range events {
		e.add(ev)
	}
}

// earlyLimit returns the first instant, in Unix milliseconds, at which an event is too early.
func (f *Fold) earlyLimit() int64 { return max(f.DayEnd, f.Newest) + maxAheadMS }

// holdEarly holds the current event back until its day comes. at is its time, or 0 if the log has
// no rules yet.
func (f *Fold) holdEarly(ev header, at int64, to Customers) {
	if f.early.bytes+len(f.raw) > maxEarlyBytes {
		f.reject(f.eventKind(), f.at, ev, &messages.FieldError{Field: "time", Reason: fmt.Sprintf(
			"%s lies more than 50 h past the last day that has ended, and too many such events are waiting", time.UnixMilli(at).UTC().Format(time.RFC3339),
		)}, f.raw, to)
		return
	}
	f.early.add(&footfallv1.EarlyEvent{
		Offset: f.at.Offset, Index: f.at.Index, Type: uint32(f.eventKind()), Body: bytes.Clone(f.raw), Time: at, FromNode: f.fromNode, Stamped: f.stamped,
	})
	f.result = Result{Outcome: behavior.Early}
	f.report(f.at, ev.customer, ev.event, to)
}

// releaseEarly folds the early events whose day has come. Each one may advance the limit and so
// release others.
func (f *Fold) releaseEarly(to Customers) {
	for released := true; released && f.rules != nil; {
		released = false
		waiting := f.early.events
		f.early = earlyEvents{}
		for _, e := range waiting {
			if e.GetTime() != 0 && f.Ticked && e.GetTime() >= f.earlyLimit() {
				f.early.add(e)
				continue
			}
			released = true
			at := messages.Position{Offset: f.at.Offset, Index: f.at.Index + 1}
			f.Outcomes.addReleased(at, e)
			if e.GetType() == uint32(messages.ControlRecord) {
				f.foldControl(&messages.Record{Offset: at.Offset, Type: messages.ControlRecord, FromNode: true, Body: e.GetBody()}, at, to)
				continue
			}
			f.kind, f.republished, f.fromNode, f.stamped = messages.RecordType(e.GetType()), false, e.GetFromNode(), e.GetStamped()
			f.place = NotPrefetched
			f.foldEvent(at, e.GetBody(), to)
		}
	}
}
