package fold

import (
	"encoding/binary"
	"fmt"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Outcomes records what becomes of the events of a shard's log, for [Host.ReadFolded]. It stores runs of events with the same outcome, and
// nothing for events that are applied, so it costs next to nothing in normal operation. Each checkpoint writes one part, as a value of the
// shard.
//
// A run is five numbers (uvarint): the position of its first event relative to the end of the run before it, the position of its last event
// relative to the first, and the outcome. A position is the difference of the offsets, and the index of the event in its message, relative as
// well where the offsets are equal. The outcome is behavior.Outcome plus 16 times the number of the reason, which counts from 1.
type Outcomes struct {
	// first is where the present part begins.
	first messages.LogPosition
	// last is the last run; open: the next event may continue it. runs has the earlier ones.
	last run
	open bool
	runs []byte
	end  messages.Position // of the last one in runs

	reasons  []string
	numbers  map[string]uint64 // of the reasons
	released []*footfallv1.EarlyEvent
	bytes    int // of reasons and released
}

type run struct {
	first, last messages.Position
	outcome     uint64
}

// OutcomesPrefix begins the names of the values. The offset at which a part ends follows.
const OutcomesPrefix = "outcomes/"

func OutcomesName(end uint64) string { return fmt.Sprintf("%s%016x", OutcomesPrefix, end) }

// add records what became of the event at a position. A nil receiver ignores it.
func (o *Outcomes) add(at messages.Position, r *Result) {
	if o == nil {
		return
	}
	if r.Outcome == behavior.Applied {
		o.open = false
		return
	}
	o.addOther(at, r)
}

func (o *Outcomes) addOther(at messages.Position, r *Result) {
	outcome := uint64(r.Outcome)
	if r.Fault != nil {
		outcome += 16 * o.reason(r.Fault.Error())
	}
	if o.open && o.last.outcome == outcome {
		o.last.last = at
		return
	}
	o.closeRun()
	o.last, o.open = run{at, at, outcome}, true
}

// reason returns the number of a reason.
func (o *Outcomes) reason(text string) uint64 {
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

// release records that an early event counts at a position.
func (o *Outcomes) release(at messages.Position, e *footfallv1.EarlyEvent) {
	if o == nil {
		return
	}
	o.released = append(o.released, &footfallv1.EarlyEvent{
		Offset: at.Offset, Index: at.Index, Type: e.GetType(), Body: e.GetBody(), Time: e.GetTime(), FromNode: e.GetFromNode(),
	})
	o.bytes += len(e.GetBody())
}

// Size returns how many bytes the present part has, approximately.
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
	o.end, o.last = o.last.last, run{}
}

// Take returns the present part, which ends at a log position, and begins the next one. It returns none if the part is empty.
func (o *Outcomes) Take(end messages.LogPosition) []messages.ShardValue {
	if o == nil || end.Next == o.first.Next {
		return nil
	}
	o.closeRun()
	part := footfallv1.Outcomes{First: o.first.Next, Sum: o.first.Sum, End: end.Next, Runs: o.runs, Reasons: o.reasons, Released: o.released}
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

// OutcomesPart is a stored part.
type OutcomesPart struct {
	*footfallv1.Outcomes
	rest []byte // the runs after last
	last run
}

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

// At returns what became of the event at a position. Positions must grow from call to call.
func (p *OutcomesPart) At(at messages.Position) (outcome, reason string) {
	for (p.last.outcome == 0 || p.last.last.Before(at)) && len(p.rest) > 0 {
		p.last.first = p.position(p.last.last)
		p.last.last = p.position(p.last.first)
		p.last.outcome = p.number()
	}
	if p.last.outcome == 0 || at.Before(p.last.first) || p.last.last.Before(at) {
		return behavior.Applied.String(), ""
	}
	if n := p.last.outcome / 16; n > 0 && n <= uint64(len(p.GetReasons())) {
		reason = p.GetReasons()[n-1]
	}
	return behavior.Outcome(p.last.outcome % 16).String(), reason
}

func (p *OutcomesPart) position(after messages.Position) messages.Position {
	offset, index := p.number(), uint32(p.number())
	if offset == 0 {
		return messages.Position{Offset: after.Offset, Index: after.Index + index}
	}
	return messages.Position{Offset: after.Offset + offset, Index: index}
}

func (p *OutcomesPart) number() uint64 {
	n, size := binary.Uvarint(p.rest)
	if size <= 0 { // the store has checked the bytes, so they are from a newer version
		p.rest = nil
		return 0
	}
	p.rest = p.rest[size:]
	return n
}
