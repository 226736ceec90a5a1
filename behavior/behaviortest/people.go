package behaviortest

import (
	"slices"
	"strings"
	"time"

	"footfall/messages/footfallv1"
)

const guestPrefix = "guest:"

// People models customers with several IDs. It keeps the events of each person and builds a [Model]
// from them.
type People struct {
	zone *time.Location
	// of has the person to whom an ID's events go.
	of map[string]*person
	// identified has the customer as which an ID was identified first.
	identified map[string]string
	// since has the time of the identify event that applies to an ID.
	since map[string]int64
	// known has the IDs as which a guest was identified.
	known map[string]bool
	// forgotten has, for each erased ID, the time up to which its events are refused.
	forgotten map[string]int64
	// Unclear: an event or identify, dated before an erase, came after it under another ID than the
	// erased one. Then it depends on the order of arrival what is forgotten.
	Unclear bool
}

type person struct {
	events []*footfallv1.Event
	// before is what happened until the last erase.
	before []Happening
}

// NewPeople returns a world without events.
func NewPeople(zone *time.Location) *People {
	return &People{
		zone: zone, of: map[string]*person{}, identified: map[string]string{}, since: map[string]int64{}, known: map[string]bool{}, forgotten: map[string]int64{},
	}
}

func (p *People) person(id string) *person {
	if p.of[id] == nil {
		p.of[id] = &person{}
	}
	return p.of[id]
}

// Apply adds an event. It reports whether the rules refuse it.
func (p *People) Apply(ev *footfallv1.Event) (refused bool) {
	who := p.person(ev.CustomerId)
	for _, id := range []string{ev.CustomerId, p.main(who)} {
		if until, ok := p.forgotten[id]; ok && millis(ev) <= until && ev.GetErase() == nil {
			return true
		}
	}
	for id, until := range p.forgotten {
		if p.of[id] == who && millis(ev) <= until {
			p.Unclear = true // it depends on the way from the event's ID to the main one
		}
	}
	if as := ev.GetIdentify().GetKnownAs(); as != "" {
		if until, ok := p.forgotten[as]; ok && millis(ev) <= until && !p.model(who).shared {
			p.Unclear = p.Unclear || !p.keeps(ev.CustomerId, as)
			return true
		}
	}
	switch ev.Kind.(type) {
	case *footfallv1.Event_Erase:
		p.erase(who, millis(ev))
	case *footfallv1.Event_Identify:
		return !p.identify(ev)
	case *footfallv1.Event_Retract: // it does not reach the events of IDs that are merged later
		who.before = append(p.model(who).Happened, Retract)
		who.events = slices.DeleteFunc(who.events, func(e *footfallv1.Event) bool { return e.GetImport().GetId() == ev.GetRetract().GetImportId() })
	default:
		who.events = append(who.events, ev)
	}
	return false
}

// main returns the ID that has the history of a person: the first one, guests after all others.
func (p *People) main(who *person) (main string) {
	for id, other := range p.of {
		guest := strings.HasPrefix(id, guestPrefix)
		if was := strings.HasPrefix(main, guestPrefix); other == who && (main == "" || was && !guest || was == guest && id < main) {
			main = id
		}
	}
	return main
}

// keeps reports whether a person keeps its history when it is identified as an erased ID.
func (p *People) keeps(id, as string) bool {
	return !strings.HasPrefix(id, guestPrefix) && p.main(p.person(id)) < as
}

// erase forgets the events of all IDs of a person, and that they are one person.
func (p *People) erase(who *person, at int64) {
	model := p.model(who)
	at = max(at, model.Newest())
	before := append(model.Happened, Erase)
	for id, other := range p.of {
		if other == who {
			p.forgotten[id] = max(at, p.forgotten[id])
			p.of[id] = &person{before: slices.Clip(before)}
			delete(p.identified, id)
			delete(p.known, id)
		}
	}
}

// identify joins two IDs, or refuses to.
func (p *People) identify(ev *footfallv1.Event) bool {
	id, as, merge := ev.CustomerId, ev.GetIdentify().KnownAs, ev.GetIdentify().Merge
	from, to := p.person(id), p.person(as)
	guest := strings.HasPrefix(id, guestPrefix)
	switch first := p.identified[id]; {
	case from == to:
	case guest && first != "": // somebody else uses the device now
		if millis(ev) < p.since[id] {
			return true // that was before
		}
		p.of[id], p.since[id] = to, millis(ev)
	case !guest && !merge && (first != "" || p.known[id]):
		return false
	case p.model(from).shared, !guest && p.model(to).shared:
		return false
	default:
		to.events = append(append(to.events, from.events...), ev)
		to.before = append(to.before, from.before...)
		for other, who := range p.of {
			if who == from {
				p.of[other] = to
			}
		}
	}
	if p.identified[id] == "" {
		p.identified[id], p.since[id] = as, millis(ev)
	}
	p.known[as] = true
	return true
}

// Model returns the person with this ID.
func (p *People) Model(id string) *Model { return p.model(p.person(id)) }

func (p *People) model(who *person) *Model {
	m := NewModel(p.zone)
	m.Happened = slices.Clone(who.before)
	for _, ev := range who.events {
		m.Apply(ev)
	}
	return m
}

// IDs returns all IDs with events, sorted.
func (p *People) IDs() (ids []string) {
	for id := range p.of {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// Steps divides a log into parts. Shards fold the events of one part in any order among each other,
// and the result is the same. An erase, a retract, and an identify that might be refused, are a part each; so
// is a day with hundreds of orders.
func Steps(events []*footfallv1.Event) (steps [][]*footfallv1.Event) {
	before := ""
	for i, ev := range events {
		part := ""
		switch {
		case ev.GetErase() != nil, ev.GetRetract() != nil, ev.GetIdentify() != nil && !strings.HasPrefix(ev.CustomerId, guestPrefix):
			part = ev.EventId
		case strings.HasPrefix(ev.EventId, crowdPrefix) && ev.GetPurchase() != nil:
			part, _, _ = strings.Cut(ev.EventId, "-")
		}
		if i == 0 || part != before {
			steps = append(steps, nil)
		}
		steps[len(steps)-1] = append(steps[len(steps)-1], ev)
		before = part
	}
	return steps
}

// crowdPrefix begins the IDs of orders on a day with hundreds of them.
const crowdPrefix = "crowd"
