package fold

import (
	"encoding/binary"
	"fmt"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Outcomes records the outcome of each event of a shard's log. It stores runs of events with the
// same outcome, and nothing for applied events, so it costs almost nothing in normal operation.
// Each checkpoint writes one part, as a shard value. The zero value is ready to use.
//
// A run is five uvarints: the position of its first event relative to the end of the previous run,
// the position of its last event relative to the first, and the outcome. A position is an offset
// delta and the event's index in its message; the index is a delta too if the offsets are equal.
// The outcome is a behavior.Outcome plus 16 times the number of the reason, counted from 1.
type Outcomes struct {
	// first is where the current part starts.
	first messages.LogPosition
	// last is the latest run, which the next event may extend if open is set. runs has the encoded
	// earlier runs.
	last outcomeRun
	open bool
	runs []byte
	end  messages.Position // end of the last encoded run

	reasons  []string
	numbers  map[string]uint64 // of the reasons
	released []*footfallv1.EarlyEvent
	changes  []*footfallv1.EventChanges
	bytes    int // of reasons, released and changes
}

type outcomeRun struct {
	first, last messages.Position
	outcome     uint64
}

// OutcomesPrefix is the prefix of the names of the shard values that hold outcomes.
const OutcomesPrefix = "outcomes/"

// ResentReason is the reason of a repeat that has not reached the customer: see [Result].
const ResentReason = "resent"

// OutcomesName returns the name of the part that ends at an offset. Names sort by offset.
func OutcomesName(end uint64) string { return fmt.Sprintf("%s%016x", OutcomesPrefix, end) }

// add records the outcome of the event at a position. It does nothing on a nil receiver.
func (o *Outcomes) add(at messages.Position, r *Result) {
	if o == nil {
		return
	}
	if r.Outcome == behavior.Applied && r.kept == "" {
		o.open = false
		return
	}
	o.addOther(at, r)
}

func (o *Outcomes) addOther(at messages.Position, r *Result) {
	outcome := uint64(r.Outcome)
	if r.FieldError != nil {
		outcome += 16 * o.reasonNumber(r.FieldError.Error())
	} else if r.Resent {
		outcome += 16 * o.reasonNumber(ResentReason)
	} else if r.kept != "" {
		outcome += 16 * o.reasonNumber(r.kept)
	}
	if o.open && o.last.outcome == outcome {
		o.last.last = at
		return
	}
	o.closeRun()
	o.last, o.open = outcomeRun{at, at, outcome}, true
}

// reasonNumber returns the number of a reason.
func (o *Outcomes) reasonNumber(text string) uint64 {
	n, known := o.numbers[text]
	if !known {
		if o.numbers == nil {
			o.numbers = map[string]uint64{}
		}
		o.reasons = append(o.reasons, text)
		o.bytes += len(text)
		n = uint64(len(o.reasons))
		o.numbers[text] = n
	}
	return n
}

// addReleased records that an early event was folded at a position.
func (o *Outcomes) addReleased(at messages.Position, e *footfallv1.EarlyEvent) {
	if o == nil {
		return
	}
	o.released = append(o.released, &footfallv1.EarlyEvent{
		Offset: at.Offset, Index: at.Index, Type: e.GetType(), Body: e.GetBody(), Time: e.GetTime(), FromNode: e.GetFromNode(),
	})
	o.bytes += len(e.GetBody())
}

// addChanges records the changes of the event at a position. It keeps their memory.
func (o *Outcomes) addChanges(at messages.Position, c *behavior.Changes) {
	stored := &footfallv1.EventChanges{Offset: at.Offset, Index: at.Index, Orders: c.Orders, Assignments: c.Assignments, Unassigned: c.Unassigned}
	if c.Reidentified {
		stored.VisibleId, stored.Shared = new(c.Identity.Name), c.Identity.Shared
	}
	o.changes = append(o.changes, stored)
	o.bytes += stored.SizeVT()
}

// Size returns the approximate size of the current part in bytes.
func (o *Outcomes) Size() int {
	if o == nil {
		return 0
	}
	return len(o.runs) + o.bytes
}

// closeRun encodes the last run.
func (o *Outcomes) closeRun() {
	if o.last.outcome == 0 {
		return
	}
	if len(o.runs) == 0 {
		o.end = messages.Position{Offset: o.first.Next}
	}
	o.runs = appendPosition(o.runs, o.last.first, o.end)
	o.runs = appendPosition(o.runs, o.last.last, o.last.first)
	o.runs = binary.AppendUvarint(o.runs, o.last.outcome)
	o.end, o.last = o.last.last, outcomeRun{}
}

// Take ends the current part at a log position and returns it, or nothing if it is empty.
func (o *Outcomes) Take(end messages.LogPosition) []messages.ShardValue {
	if o == nil || end.Next == o.first.Next {
		return nil
	}
	o.closeRun()
	part := footfallv1.Outcomes{First: o.first.Next, Sum: o.first.Sum, End: end.Next, Runs: o.runs, Reasons: o.reasons, Released: o.released, Changes: o.changes}
	body, _ := part.MarshalVT() // never fails
	*o = Outcomes{first: end, runs: o.runs[:0]}
	return []messages.ShardValue{{Name: OutcomesName(end.Next), Body: body}}
}

func appendPosition(b []byte, at, after messages.Position) []byte {
	b = binary.AppendUvarint(b, at.Offset-after.Offset)
	if at.Offset == after.Offset {
		return binary.AppendUvarint(b, uint64(at.Index-after.Index))
	}
	return binary.AppendUvarint(b, uint64(at.Index))
}

// OutcomesPart reads a stored part of [Outcomes].
type OutcomesPart struct {
	*footfallv1.Outcomes
	rest []byte // the runs after last
	last outcomeRun
}

// ParseOutcomes parses a stored part. shard is only used in errors.
func ParseOutcomes(shard int, v messages.ShardValue) (*OutcomesPart, error) {
	p := &OutcomesPart{Outcomes: &footfallv1.Outcomes{}}
	if err := p.UnmarshalVT(v.Body); err != nil {
		return nil, &messages.CorruptError{What: fmt.Sprintf("store shard %d value %q", shard, v.Name), Reason: err.Error()}
	}
	p.rest = p.GetRuns()
	p.last.last.Offset = p.GetFirst()
	return p, nil
}

// Start returns the log position at which the part begins.
func (p *OutcomesPart) Start() messages.LogPosition {
	return messages.LogPosition{Next: p.GetFirst(), Sum: p.GetSum()}
}

// At returns the outcome of the event at a position. Positions must increase from call to call.
func (p *OutcomesPart) At(at messages.Position) (outcome, reason string) {
	for (p.last.outcome == 0 || p.last.last.Before(at)) && len(p.rest) > 0 {
		p.last.first = p.readPosition(p.last.last)
		p.last.last = p.readPosition(p.last.first)
		p.last.outcome = p.readUvarint()
	}
	if p.last.outcome == 0 || at.Before(p.last.first) || p.last.last.Before(at) {
		return behavior.Applied.String(), ""
	}
	if n := p.last.outcome / 16; n > 0 && n <= uint64(len(p.GetReasons())) {
		reason = p.GetReasons()[n-1]
	}
	return behavior.Outcome(p.last.outcome % 16).String(), reason
}

// ChangesAt returns the changes of the event at a position. Positions must increase from call to
// call.
func (p *OutcomesPart) ChangesAt(at messages.Position) behavior.Changes {
	for ; len(p.Changes) > 0; p.Changes = p.Changes[1:] {
		c := p.Changes[0]
		if own := (messages.Position{Offset: c.GetOffset(), Index: c.GetIndex()}); own == at {
			return behavior.Changes{
				Orders: c.GetOrders(), Reidentified: c.VisibleId != nil, Identity: behavior.Identity{Name: c.GetVisibleId(), Shared: c.GetShared()},
				Assignments: c.GetAssignments(), Unassigned: c.GetUnassigned(),
			}
		} else if at.Before(own) {
			break
		}
	}
	return behavior.Changes{}
}

func (p *OutcomesPart) readPosition(after messages.Position) messages.Position {
	offset, index := p.readUvarint(), uint32(p.readUvarint())
	if offset == 0 {
		return messages.Position{Offset: after.Offset, Index: after.Index + index}
	}
	return messages.Position{Offset: after.Offset + offset, Index: index}
}

func (p *OutcomesPart) readUvarint() uint64 {
	n, size := binary.Uvarint(p.rest)
	if size <= 0 { // the store has checked the bytes, so they are from a newer version
		p.rest = nil
		return 0
	}
	p.rest = p.rest[size:]
	return n
}
