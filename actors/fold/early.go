package fold

import (
	"bytes"
	"fmt"
	"time"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// aheadMS is how far an event may lie past the end of the last ended day, or past the newest event: 50 h. Publishers may be a day ahead, and
// a day may end late. A wrong date must not make a customer's whole history old.
const aheadMS = 50 * 3600 * 1000

// maxEarlyBytes bounds the events of a shard that wait for their day. Further ones are dead letters.
const maxEarlyBytes = 64 << 20

// earlyEvents are events whose day has not come yet, in log order. Before the first rules they also have relays.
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

// limit returns the first instant, Unix milliseconds, at which an event is too early.
func (f *Fold) limit() int64 { return max(f.DayEnd, f.Newest) + aheadMS }

// wait keeps the event that is being folded until its day comes. at is its time, 0 before the first rules.
func (f *Fold) wait(ev header, at int64, to Customers) {
	if f.early.bytes+len(f.raw) > maxEarlyBytes {
		f.reject(f.eventKind(), f.at, ev, &messages.FieldError{Field: "time", Reason: fmt.Sprintf(
			"%s lies more than 50 h past the last day that has ended, and too many such events are waiting", time.UnixMilli(at).UTC().Format(time.RFC3339),
		)}, f.raw, to)
		return
	}
	f.early.add(&footfallv1.EarlyEvent{
		Offset: f.at.Offset, Index: f.at.Index, Type: uint32(f.eventKind()), Body: bytes.Clone(f.raw), Time: at, FromNode: f.fromNode,
	})
	f.result = Result{Outcome: behavior.Early}
	f.report(f.at, ev.customer, ev.event, to)
}

// release folds the waiting events whose day has come. Each may bring the day of others closer.
func (f *Fold) release(to Customers) {
	for released := true; released && f.rules != nil; {
		released = false
		waiting := f.early.events
		f.early = earlyEvents{}
		for _, e := range waiting {
			if e.GetTime() != 0 && f.Ticked && e.GetTime() >= f.limit() {
				f.early.add(e)
				continue
			}
			released = true
			at := messages.Position{Offset: f.at.Offset, Index: f.at.Index + 1}
			f.Outcomes.release(at, e)
			if e.GetType() == uint32(messages.ControlRecord) {
				f.control(&messages.Record{Offset: at.Offset, Type: messages.ControlRecord, FromNode: true, Body: e.GetBody()}, at, to)
				continue
			}
			f.kind, f.republished, f.fromNode = messages.RecordType(e.GetType()), false, e.GetFromNode()
			f.place = NotPrefetched
			f.one(at, e.GetBody(), to)
		}
	}
}
