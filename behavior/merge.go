package behavior

import (
	"slices"
	"strings"
)

// KnownAs returns the customer ID of the last identify event; "" for none.
func (r Record) KnownAs() string {
	part := r.part(partName)
	return strings.Clone(part.name().id)
}

// Known reports whether the customer was identified, or another ID as this customer.
func (r Record) Known() bool { return r.hasFlag(flagKnown) }

// Aliases returns the other IDs whose history is part of this record, sorted.
func (r Record) Aliases() (out []string) {
	for part := r.part(partAliases); part.more(); {
		out = append(out, strings.Clone(part.alias().id))
	}
	return out
}

// Redirect returns the ID under which the customer is known; "" if the record has the history
// itself.
func (r Record) Redirect() string {
	part := r.part(partRedirect)
	return strings.Clone(part.name().id)
}

// RedirectedAt returns since when the record redirects, in Unix milliseconds; 0 if it does not.
func (r Record) RedirectedAt() int64 {
	part := r.part(partRedirect)
	return part.name().at
}

// RedirectTo returns the record of an ID whose customer is known under another ID, since a time in
// Unix milliseconds.
func RedirectTo(id string, at int64, cal *Calendar) Record {
	p := decoded(nil)
	defer p.release()
	p.redirect = name{id, at}
	p.arrived(cal.Day(at))
	return slices.Clone(p.encode())
}

// Merge adds the history of another ID of the same person to a record. It leaves out events up to
// the time after, in Unix milliseconds, which is 0 unless the person was erased. The result is the
// same whichever ID has the record. Merge owns rec as [Env.Apply] does.
func (e *Env) Merge(rec Record, other History, id string, after int64) Record {
	p, q := decoded(rec), decoded(other.Record)
	defer p.release()
	defer q.release()
	was := p.identity()
	if after > 0 {
		q.forget(after)
	} else {
		after = minMillis
	}
	p.known = true
	p.arrived(q.newest)
	p.addAlias(id, q.newest)
	for _, a := range q.aliases {
		p.addAlias(a.id, a.day)
	}
	p.mergeEvents(q)
	for _, a := range q.assignments {
		if a.Time > after {
			e.addAssignment(p, a)
		}
	}
	for _, s := range slices.Backward(q.attributes) { // so that equally new ones keep their order
		putSetting(&p.attributes, s)
	}
	for _, s := range slices.Backward(q.consents) {
		putSetting(&p.consents, s)
	}
	p.attributes, p.consents = limitKeys(p.attributes), limitKeys(p.consents)
	p.setName(q.name)
	p.expire()
	e.openLedger(p).merge(other, after)
	e.Changes.reidentify(was, p.identity())
	return p.store(rec)
}

// mergeEvents adds the touches and notes of another person.
func (p *person) mergeEvents(q *person) {
	for _, v := range q.voids {
		p.void(v)
	}
	for _, t := range q.touches {
		put(p, &p.touches, t)
	}
	for part, notes := range q.notes {
		for _, n := range notes {
			p.putNote(part, n)
		}
	}
	for _, c := range q.changes {
		p.mergeChange(c)
	}
	for kind, a := range q.activity {
		b := &p.activity[kind]
		b.count += min(a.count, ^uint32(0)-b.count)
		b.latest = max(b.latest, a.latest)
	}
}

// mergeChange adds the earlier contents of an event, so that a repetition of them is still known.
func (p *person) mergeChange(c change) {
	e := p.find(c.key)
	if e == nil || e.revision != c.revision {
		return
	}
	var earlier []uint32
	if i, ok := p.changeOf(c.key); ok {
		earlier = slices.Clone(p.changes[i].earlier)
	}
	for _, digest := range c.earlier {
		if digest != e.digest && !slices.Contains(earlier, digest) && len(earlier) < maxEarlier {
			earlier = append(earlier, digest)
		}
	}
	p.setChange(c.key, e.revision, earlier)
}

// addAlias records another ID of the person, with the day of its last event. Guests that were
// silent for so long that they are forgotten make room when there are too many.
func (p *person) addAlias(id string, day int32) {
	i, ok := slices.BinarySearchFunc(p.aliases, id, func(a alias, id string) int { return strings.Compare(a.id, id) })
	if ok {
		p.aliases[i].day = max(p.aliases[i].day, day)
		return
	}
	p.aliases = slices.Insert(p.aliases, i, alias{id, day})
	if len(p.aliases) > maxAliases {
		oldest := 0
		for i, a := range p.aliases {
			if a.day < p.aliases[oldest].day {
				oldest = i
			}
		}
		p.aliases = slices.Delete(p.aliases, oldest, oldest+1)
	}
}

// forget removes the events up to a time, except orders and refunds. It also removes the counts of
// events that have left the record, whose times are not known.
func (p *person) forget(until int64) {
	p.touches = slices.DeleteFunc(p.touches, func(t touch) bool { return t.at.time() <= until })
	p.voids = slices.DeleteFunc(p.voids, func(v entry) bool { return v.at.time() <= until })
	for i, notes := range p.notes {
		p.notes[i] = slices.DeleteFunc(notes, func(n note) bool { return n.at.time() <= until })
	}
	p.removeSettings(func(s setting) bool { return s.at <= until })
	if p.activity = ([Kinds]activity{}); p.name.at <= until {
		p.name = name{}
	}
}
