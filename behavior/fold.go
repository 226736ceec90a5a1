package behavior

import (
	"cmp"
	"math"
	"slices"
	"sync"
)

// Outcome is the result of applying an event.
type Outcome uint8

// The outcomes.
const (
	// Applied: the event counts.
	Applied Outcome = iota + 1
	// Repeated: the event was there with this content, or with a higher revision, or it was withdrawn.
	// Nothing changed.
	Repeated
	// Corrected: the event replaces an earlier version of itself, or ends a void.
	Corrected
	// Held: the event waits for the order that it refers to.
	Held
	// Redirected: the customer is known under another ID, to which the event belongs.
	Redirected

	// The following outcomes do not come from Apply: others decide before it.

	// Refused: the event breaks a rule.
	Refused
	// Early: the day of the event has not come yet. It is kept until then.
	Early
	// Joined: the history of another ID of the same person became part of this one.
	Joined
)

var outcomeNames = [...]string{
	Applied: "applied", Repeated: "repeated", Corrected: "corrected", Held: "held", Redirected: "redirected",
	Refused: "refused", Early: "early", Joined: "joined",
}

// String returns the name of the outcome in the API: "repeated".
func (o Outcome) String() string {
	if int(o) >= len(outcomeNames) || outcomeNames[o] == "" {
		return "unknown"
	}
	return outcomeNames[o]
}

// Bounds of the events that a record keeps. Beyond them, the oldest are only counted.
const (
	maxTouches = 4096
	maxVoids   = 256
	maxEarlier = 64
	maxAliases = 1000
)

// noteLimits bounds each list of notes: its length, and the age in days of a note relative to the
// newest event; 0 means any age. Events may be two days ahead of the last ended day.
var noteLimits = [noteParts]struct {
	length int
	days   int32
}{partCampaigns: {1024, 0}, partRedemptions: {1024, 0}, partCart: {512, CartDays}, partCustom: {math.MaxInt, CustomDays + 3}}

// Env is the environment in which a customer's record changes. It is not safe for concurrent use.
type Env struct {
	Calendar *Calendar
	// Pages are the pages of the customer. Without them, the whole history stays in the record.
	Pages Pages
	// Changes, unless it is nil, collects the changes of orders, refunds and the identity.
	Changes *Changes

	// pageBytes replaces maxItemBytes in tests.
	pageBytes int
	// content and item are buffers for a new order.
	content, item []byte
}

var envs = sync.Pool{New: func() any { return new(Env) }}

// Apply is [Env.Apply] for a customer without pages.
func Apply(rec Record, ev *Event, cal *Calendar) (Record, Outcome) {
	e, _ := envs.Get().(*Env)
	defer envs.Put(e)
	e.Calendar = cal
	rec, out, _ := e.Apply(rec, ev)
	return rec, out
}

// Apply applies an event to a record and returns the new record. rec must be empty, or come from
// this package. changed reports whether the record or a page has changed, which a repeated event
// may do, too. The record is empty after an erase, and after a retract that leaves nothing.
//
// Apply owns rec up to its capacity. It changes rec in place, and allocates a larger record only if
// the capacity does not suffice. It keeps no reference to ev.
func (e *Env) Apply(rec Record, ev *Event) (_ Record, out Outcome, changed bool) {
	if ev.Kind == Erase {
		return e.Clear(rec), Applied, true
	}
	at := stampOf(e.Calendar.Day(ev.Time), ev.Time)
	if r, ok := e.extend(rec, ev, at); ok {
		return r, Applied, true
	}
	return e.applyDecoded(rec, ev, at)
}

func (e *Env) applyDecoded(rec Record, ev *Event, at stamp) (_ Record, out Outcome, changed bool) {
	p := decoded(rec)
	defer p.release()
	was := p.identity()
	if out = e.apply(p, ev, at); p.dirty == 0 {
		return rec, out, false
	}
	e.Changes.reidentify(was, p.identity())
	if ev.Kind == Retract && len(p.encode()) == headerSize && !p.known {
		return zeroed(rec), out, true
	}
	return p.store(rec), out, true
}

// Clear removes a customer: it deletes the pages, and returns an empty record.
func (e *Env) Clear(rec Record) Record {
	if rec.Exists() {
		p := decoded(rec)
		defer p.release()
		e.Changes.reidentify(p.identity(), Identity{})
		if e.Changes != nil && rec.FinalGroups() > 0 {
			e.Changes.Unassigned = true
		}
		e.openLedger(p).clear()
	}
	return zeroed(rec)
}

// zeroed empties a record, and leaves no data in its memory.
func zeroed(rec Record) Record {
	clear(rec[:cap(rec)])
	return rec[:0]
}

// apply changes the person. It raises dirty if the record has to be written.
func (e *Env) apply(p *person, ev *Event, at stamp) Outcome {
	if ev.Kind == CampaignAssigned {
		return e.assign(p, ev)
	}
	if ev.Kind != Retract {
		p.arrived(at.day())
	}
	if p.redirect.id != "" {
		return Redirected
	}
	defer p.expire()
	own := entry{at: at, key: keyOf(ev.Kind, ev.ID), digest: ev.Digest, revision: ev.Revision}
	if ev.itemKind() != 0 {
		return e.openLedger(p).apply(ev, at)
	}
	switch ev.Kind {
	case PageView:
		return put(p, &p.touches, touch{own, ev.Kind})
	case CartAdd, CartRemove:
		return p.putNote(partCart, note{own, ev.Kind, ev.Name, uint64(ev.Quantity)})
	case CampaignReceived:
		return p.putNote(partCampaigns, note{own, ev.Kind, ev.Name, uint64(ev.Until)})
	case CouponRedeemed:
		return p.putNote(partRedemptions, note{entry: own, kind: ev.Kind})
	case Custom:
		return p.putNote(partCustom, note{own, ev.Kind, ev.Name, math.Float64bits(ev.Value)})
	case Profile, Consent:
		return p.update(ev, own)
	case Identify:
		out := put(p, &p.touches, touch{own, ev.Kind})
		if out != Repeated {
			p.known = true
			p.setName(name{ev.Name, ev.Time})
		}
		return out
	case Void:
		return p.void(entry{at: at, key: keyOf(ev.Voids, ev.ID), revision: ev.Revision})
	case Retract:
		settings := p.removeSettings(func(s setting) bool { return s.source == ev.Import })
		return p.appliedIf(e.openLedger(p).retract(ev.Import) || settings)
	default:
		return Repeated // Flatten gives every event a kind
	}
}

// appliedIf returns the outcome of an event that counts only if it has changed the person.
func (p *person) appliedIf(changed bool) Outcome {
	if !changed {
		return Repeated
	}
	p.dirty++
	return Applied
}

// arrived moves the day against which the age of events is measured.
func (p *person) arrived(day int32) {
	if day > p.newest {
		p.newest = day
		p.dirty++
	}
}

// update applies a profile or consent event. An imported one leaves nothing but its settings, so
// that a retract removes it completely.
func (p *person) update(ev *Event, own entry) Outcome {
	if ev.Import != 0 {
		return p.appliedIf(p.set(ev, own.key))
	}
	out := put(p, &p.touches, touch{own, ev.Kind})
	if out == Corrected {
		p.removeSettings(func(s setting) bool { return s.event == own.key })
	}
	if out != Repeated {
		p.set(ev, own.key)
	}
	return out
}

// putNote adds or corrects a note. Custom events cannot be corrected.
func (p *person) putNote(part int, n note) Outcome {
	if part == partCustom {
		n.revision = 0
	}
	return put(p, &p.notes[part], n)
}

// put adds an event to a list, or replaces its earlier version.
func put[E any, P hasEntry[E]](p *person, list *[]E, ev E) Outcome {
	e := P(&ev).ref()
	out := Applied
	if i := position(p.voids, e.key); i >= 0 {
		if e.revision <= p.voids[i].revision {
			return Repeated
		}
		p.voids = slices.Delete(p.voids, i, i+1)
		out = Corrected
	}
	if i := position[E, P](*list, e.key); i >= 0 {
		if out = p.replace(P(&(*list)[i]).ref(), e); out != Corrected {
			return out
		}
		*list = slices.Delete(*list, i, i+1)
	} else {
		p.setChange(e.key, e.revision, nil)
	}
	*list = insert[E, P](*list, ev)
	p.dirty++
	return out
}

// replace compares a version of an event with the one that the record has, and keeps the digests by
// which it recognises earlier contents. The caller replaces the event if the outcome is Corrected.
//
// Revision 0 replaces nothing: it comes from web pages, which report an order again when a customer
// opens its page again.
func (p *person) replace(old, e *entry) Outcome {
	if e.revision < old.revision || e.revision == 0 {
		return Repeated
	}
	var earlier []uint32
	if i, ok := p.changeOf(e.key); ok && e.revision == old.revision {
		earlier = p.changes[i].earlier
	}
	if e.revision == old.revision {
		if e.digest == old.digest || slices.Contains(earlier, e.digest) {
			return Repeated
		}
		earlier = append(slices.Clip(earlier[max(0, len(earlier)+1-maxEarlier):]), old.digest)
	}
	p.setChange(e.key, e.revision, earlier)
	return Corrected
}

func (p *person) changeOf(key uint64) (i int, ok bool) {
	return slices.BinarySearchFunc(p.changes, key, func(c change, key uint64) int { return cmp.Compare(c.key, key) })
}

// setChange records the revision and the earlier contents of an event. The usual ones need no memory.
func (p *person) setChange(key uint64, revision uint32, earlier []uint32) {
	if revision <= 1 && len(earlier) == 0 && len(p.changes) == 0 {
		return
	}
	i, ok := p.changeOf(key)
	if ok {
		p.changes = slices.Delete(p.changes, i, i+1)
	}
	if revision > 1 || len(earlier) > 0 {
		p.changes = slices.Insert(p.changes, i, change{key, revision, earlier})
	}
}

// void withdraws an event. v has the time of the void and the key of the event.
func (p *person) void(v entry) Outcome {
	out := Held
	if i := position(p.voids, v.key); i >= 0 {
		old := p.voids[i]
		if v.revision < old.revision || v.revision == old.revision && v.at <= old.at {
			return Repeated
		}
		if p.voids = slices.Delete(p.voids, i, i+1); v.revision == old.revision {
			out = Repeated
		}
	}
	if e := p.find(v.key); e != nil {
		if e.revision > v.revision {
			return Repeated
		}
		p.remove(v.key)
		out = Applied
	}
	if p.removeSettings(func(s setting) bool { return s.event == v.key }) {
		out = Applied
	}
	p.voids = insert(p.voids, v)
	p.dirty++
	return out
}

// remove removes a touch or a note.
func (p *person) remove(key uint64) {
	p.setChange(key, 0, nil)
	p.touches = slices.DeleteFunc(p.touches, func(t touch) bool { return t.key == key })
	for i, notes := range p.notes {
		p.notes[i] = slices.DeleteFunc(notes, func(n note) bool { return n.key == key })
	}
}

// expire replaces the events that are too old or too many by their counts.
func (p *person) expire() {
	for len(p.touches) > maxTouches || len(p.touches) > 0 && p.touches[0].at.day() < p.newest-TouchDays {
		p.summarize(&p.touches[0].entry, p.touches[0].kind)
		p.touches = p.touches[1:]
	}
	for i, limit := range noteLimits {
		notes := p.notes[i]
		for len(notes) > limit.length || len(notes) > 0 && limit.days > 0 && notes[0].at.day() < p.newest-limit.days {
			p.summarize(&notes[0].entry, notes[0].kind)
			notes = notes[1:]
		}
		p.notes[i] = notes
	}
	if notes := p.notes[partCustom]; len(notes) > MaxCustom {
		counts := map[string]int{}
		for i := range notes {
			counts[notes[i].name]++
		}
		p.notes[partCustom] = slices.DeleteFunc(notes, func(n note) bool {
			if counts[n.name] <= MaxCustom {
				return false
			}
			counts[n.name]--
			p.summarize(&n.entry, Custom)
			return true
		})
	}
	p.voids = p.voids[max(0, len(p.voids)-maxVoids):]
}

// summarize adds an event that leaves the record to the activity of its kind.
func (p *person) summarize(e *entry, kind Kind) {
	p.activity[kind].add(e.at)
	p.setChange(e.key, 0, nil)
}

// setName applies the customer ID of an identify event, unless there is a later one.
func (p *person) setName(n name) {
	if n.id != "" && (n.at > p.name.at || n.at == p.name.at && n.id > p.name.id) {
		p.name = n
	}
}
