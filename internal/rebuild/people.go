package rebuild

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/internal/datasets/spill"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// history has the entries of one ID, in the order of the old log.
type history struct {
	id      string
	entries []entry
}

// isFinal reports whether the entries of an ID without relays can be written as they are.
func (h *history) isFinal() bool {
	return !isGuest(h.id) && !slices.ContainsFunc(h.entries, func(e entry) bool { return e.fromLog || e.outcome == behavior.Early })
}

// eachPerson calls do with the histories of each ID on its own, and then of each group of IDs. They
// are valid until it returns. progress is called with the number of sorted records that are done.
func (l *oldLog) eachPerson(ctx context.Context, scratch string, memory int, progress func(int64), do func(all []history, alone bool) error) (err error) {
	groups := spill.NewSorter(scratch, memory)
	defer func() { err = errors.Join(err, groups.Close()) }()
	var (
		done   int64
		lastID []byte
		group  []byte // of lastID
	)
	alone := gatherer{log: l, do: func(all []history) error {
		progress(done)
		return cmp.Or(ctx.Err(), do(all, true))
	}}
	err = l.entries.Each(func(key, value []byte) error {
		id, _, _, _ := parseKey(key)
		if !bytes.Equal(id, lastID) || len(id) == 0 { // events without an ID have nothing in common
			if err := alone.flush(); err != nil {
				return err
			}
			lastID = append(lastID[:0], id...)
			group, _ = l.people.group(string(id))
		}
		if group != nil {
			return groups.Add(append(slices.Clip(group), key...), value)
		}
		done++
		return alone.add(key, value)
	})
	if err = cmp.Or(err, alone.flush(), l.entries.Close()); err != nil {
		return err
	}
	l.people, group = nil, nil
	together := gatherer{log: l, do: func(all []history) error {
		progress(done)
		return cmp.Or(ctx.Err(), do(all, false))
	}}
	err = groups.Each(func(key, value []byte) error {
		if !bytes.HasPrefix(key, group) || group == nil {
			if err := together.flush(); err != nil {
				return err
			}
			group = append(group[:0], key[:groupKeySize]...)
		}
		done++
		return together.add(key[groupKeySize:], value)
	})
	if err != nil {
		return err
	}
	return together.flush()
}

// groupKeySize is the length of the result of people.group.
const groupKeySize = 8

// gatherer turns sorted records into histories.
type gatherer struct {
	log       *oldLog
	do        func([]history) error
	histories []history
	// bodies has the bodies of the entries. lines has the order lines of the position in linesKey.
	bodies, lines, linesKey []byte
	spare                   []entry
}

func (g *gatherer) add(key, value []byte) (err error) {
	id, shard, at, tag := parseKey(key)
	if position := key[:len(key)-2]; !bytes.Equal(position, g.linesKey) {
		g.lines, g.linesKey = g.lines[:0], append(g.linesKey[:0], position...)
	}
	if tag != entryTag {
		g.lines = append(g.lines, value...)
		return nil
	}
	e, start := entry{shard: shard, at: at}, len(g.bodies)
	if e.parse(value); e.lines == 0 {
		g.bodies = append(g.bodies, e.body...)
	} else if g.bodies, err = e.appendWithLines(g.bodies, g.lines); err != nil {
		return err
	}
	e.body = slices.Clip(g.bodies[start:])
	if e.unstamped && !e.skipped {
		e.accepted = max(e.accepted, g.log.shards[shard].timelineAt(at.Offset).DayEnd)
	}
	if n := len(g.histories); n == 0 || g.histories[n-1].id != string(id) {
		g.histories, g.spare = append(g.histories, history{string(id), g.spare}), nil
	}
	last := &g.histories[len(g.histories)-1]
	last.entries = append(last.entries, e)
	return nil
}

func (g *gatherer) flush() error {
	if len(g.histories) == 0 {
		return nil
	}
	err := g.do(g.histories)
	g.spare, g.histories, g.bodies = g.histories[0].entries[:0], g.histories[:0], g.bodies[:0]
	return err
}

// planner writes the histories of the new log. Most are the old entries. It rehearses the others,
// because:
//
//   - the warehouse and the log of each shard end at another moment, so a relay may be in the
//     receiver's history and its cause missing in the sender's, or the other way round;
//   - the history in the relay of a merge has the bytes of the old fold version;
//   - guests expire with the ends of days, which the histories do not have.
type planner struct {
	old       *oldLog
	rehearsal *fold.Rehearsal
	to        *logWriter
	// added is the change of orders and spend by events and relays that the warehouse lacks.
	added warehouse.Totals

	// The fields below belong to the current person.

	// relays has the relays in the histories, and recorded the same by key. received counts the ones
	// that were written.
	relays   []*footfallv1.Relay
	recorded map[relayKey][]*footfallv1.Relay
	received map[relayKey]int
	// sent has the relays that the rehearsal has caused, and outbox the same in order.
	sent   map[relayKey][]delivery
	outbox []sentRelay
	past   footfallv1.PastEvent
}

// relayKey identifies the relays that an event causes between two IDs.
type relayKey struct {
	from, to, kind, event string
	at                    int64
}

func keyOf(from, to string, ev *footfallv1.Event) relayKey {
	return relayKey{from, to, messages.KindName(ev), ev.GetEventId(), timeOf(ev)}
}

func keyOfRelay(r *footfallv1.Relay) relayKey {
	return keyOf(r.GetFrom(), r.GetCustomerId(), r.GetEvent())
}

func timeOf(ev *footfallv1.Event) int64 { return ev.GetTime().AsTime().UnixMilli() }

// delivery is a relay, or the parts of a merged history.
type delivery []*footfallv1.Relay

func (d delivery) last() *footfallv1.Relay { return d[len(d)-1] }

// isPart reports whether a relay is a part of a merged history, but not the last one.
func isPart(r *footfallv1.Relay) bool { return len(r.GetPages()) > 0 && r.MergeState == nil }

// sentRelay is the nth delivery with a key. n is -1 if it must not be delivered.
type sentRelay struct {
	sender string
	key    relayKey
	n      int
}

// write writes the histories of a person. alone means that it has one ID and no relays.
func (p *planner) write(all []history, alone bool) error {
	if h := &all[0]; alone && h.isFinal() {
		for i := range h.entries {
			h.entries[i].setPast(&p.past)
			p.to.addPast(h.id, h.entries[i].shard, &p.past)
		}
		return p.to.flushIfFull()
	}
	p.recorded, p.received, p.sent = map[relayKey][]*footfallv1.Relay{}, map[relayKey]int{}, map[relayKey][]delivery{}
	p.outbox, p.relays = nil, nil
	// A history moves to the ID that sorts first, so its sender is rehearsed before its receiver.
	slices.SortFunc(all, func(a, b history) int {
		if fold.SortsFirst(a.id, b.id) {
			return 1
		}
		return -1
	})
	for _, h := range all {
		for i := range h.entries {
			if r := h.entries[i].relay(); r != nil && !isPart(r) {
				key := keyOfRelay(r)
				p.recorded[key], p.relays = append(p.recorded[key], r), append(p.relays, r)
			}
		}
	}
	for i := range all {
		p.rehearse(&all[i])
	}
	p.redirectSenders()
	p.deliverOutbox()
	for id, rec := range p.rehearsal.Records {
		addTotals(&p.added, *rec, 1)
		delete(p.rehearsal.Records, id)
	}
	return p.to.flushIfFull()
}

// relay returns the entry's relay, unless the receiver had it before.
func (e *entry) relay() *footfallv1.Relay {
	var c footfallv1.Control
	if e.kind != messages.ControlRecord || e.skipped && e.outcome != behavior.Refused || c.UnmarshalVT(e.body) != nil {
		return nil
	}
	return c.GetRelay()
}

// addTotals adds the orders and the spend of a record, or subtracts them with a sign of -1.
func addTotals(to *warehouse.Totals, rec behavior.Record, sign int64) {
	if len(rec) > 0 && !rec.IsPage() {
		l := rec.Lifetime()
		to.Orders, to.Spend = to.Orders+sign*int64(l.Purchases), to.Spend+sign*l.Spend
	}
}

// rehearse folds and writes the entries of an ID.
func (p *planner) rehearse(h *history) {
	var (
		early   []entry // not released yet
		parts   delivery
		counted bool
	)
	subtractWarehouse := func() {
		if !counted {
			addTotals(&p.added, p.rehearsal.Record(h.id), -1)
		}
		counted = true
	}
	defer subtractWarehouse()
	p.rehearsal.JustErased = false
	for i := range h.entries {
		e := &h.entries[i]
		if e.fromLog {
			subtractWarehouse()
		}
		if e.outcome == behavior.Early {
			if e.kind != messages.ControlRecord { // the release of a relay follows in any case
				early = append(early, *e)
			}
			continue
		}
		early = p.release(e, early)
		switch r := e.relay(); {
		case r != nil && isPart(r):
			parts = append(parts, r)
		case r != nil:
			own := slices.DeleteFunc(slices.Clone(parts), func(part *footfallv1.Relay) bool { return r.MergeState == nil || part.GetFrom() != r.GetFrom() })
			parts = slices.DeleteFunc(parts, func(part *footfallv1.Relay) bool { return slices.Contains(own, part) })
			p.receive(e, append(own, r))
		case e.kind == messages.ControlRecord && e.outcome == behavior.Repeated: // a relay that came twice
		default:
			p.writeEvent(h.id, e)
		}
		if p.rehearsal.JustErased {
			early, p.rehearsal.JustErased = nil, false
		}
	}
	for i := range early {
		early[i].distrust()
		p.to.addEarly(h.id, &early[i])
	}
}

// release removes an entry that the end of a day has released from the early ones. The warehouse has
// the time and the origin of such an event only in its first row.
func (p *planner) release(e *entry, early []entry) []entry {
	if len(early) == 0 {
		return nil
	}
	_, afterControl := p.old.shards[e.shard].controls[e.at.Offset]
	key := keyOf("", "", e.event())
	i := slices.IndexFunc(early, func(first entry) bool {
		return keyOf("", "", first.event()) == key && (afterControl || first.fromLog && bytes.Equal(first.body, e.body))
	})
	if i < 0 {
		return early
	}
	if first := &early[i]; !e.fromLog {
		e.trusted, e.accepted = first.trusted, first.accepted
		if first.unstamped && !e.skipped {
			e.accepted = max(first.accepted, p.old.shards[e.shard].timelineAt(e.at.Offset).DayEnd)
		}
	}
	return slices.Delete(early, i, i+1)
}

// distrust removes the flag merge from an identify event whose publisher might lack that role, since
// all events of a history come from a node.
func (e *entry) distrust() {
	if e.trusted {
		return
	}
	if ev := e.event(); ev.GetIdentify().GetMerge() {
		ev.GetIdentify().Merge = false
		e.kind = messages.EventRecord
		e.body, _ = ev.MarshalVT() // never fails
	}
}

// writeEvent writes an entry that is no relay.
func (p *planner) writeEvent(id string, e *entry) {
	if e.skipped {
		e.setPast(&p.past)
		if ev := e.event(); ev.GetTime() == nil || !p.rehearsal.ErasedAt(id, timeOf(ev)) {
			p.to.addPast(id, e.shard, &p.past)
		}
		return
	}
	ev := e.event()
	if t := p.old.shards[e.shard].timelineAt(e.at.Offset); ev != nil && t.Expired(id, p.rehearsal.Record(id)) {
		p.replace(&footfallv1.Replacement{CustomerId: id}, t.DayEnd)
	}
	e.distrust()
	e.setPast(&p.past)
	p.try(id, &p.past, true)
}

// redirects reports whether a relay shows that its sender redirects to its receiver.
func redirects(r *footfallv1.Relay) bool {
	return r.GetFrom() != "" && r.GetFrom() != r.GetCustomerId() && !r.GetLink() && !r.GetLinkRefused() && r.GetEvent().GetIdentify() != nil
}

// receive writes a relay of the old log. It prefers a merged history that was folded anew.
func (p *planner) receive(e *entry, d delivery) {
	key := keyOfRelay(d.last())
	n := p.received[key]
	p.received[key]++
	if e.skipped {
		e.setPast(&p.past)
		p.past.Body = encodeRelay(d.last())
		p.try(key.to, &p.past, false)
		return
	}
	if again := p.sent[key]; n < len(again) && again[n].last().MergeState != nil && d.last().MergeState != nil {
		d = again[n]
	}
	p.deliver(d, e.accepted)
}

// deliver writes relays, and returns the result of the last one.
func (p *planner) deliver(d delivery, accepted int64) (result fold.Result) {
	for _, r := range d {
		plain := !r.GetLink() && r.MergeState == nil
		result = p.try(r.GetCustomerId(), &footfallv1.PastEvent{Type: uint32(messages.ControlRecord), Body: encodeRelay(r), Accepted: accepted}, plain)
	}
	return result
}

// encodeRelay returns the control record of a relay, without the sequence that it had in the old log.
func encodeRelay(r *footfallv1.Relay) []byte {
	r.Source, r.Sequence = 0, 0
	return encodeControl(&footfallv1.Control{Kind: &footfallv1.Control_Relay{Relay: r}})
}

func (p *planner) replace(r *footfallv1.Replacement, at int64) {
	body := encodeControl(&footfallv1.Control{Kind: &footfallv1.Control_Replacement{Replacement: r}})
	p.try(r.GetCustomerId(), &footfallv1.PastEvent{Type: uint32(messages.ControlRecord), Body: body, Accepted: at}, false)
}

// try folds an event, writes it, and keeps the relays that it causes. With omitErased it does not
// write an event that predates the erasure of its customer.
func (p *planner) try(id string, e *footfallv1.PastEvent, omitErased bool) fold.Result {
	result, relays := p.rehearsal.Try(e)
	if !result.Erased || !omitErased {
		p.to.addPast(id, 0, e)
	}
	if p.rehearsal.JustErased {
		p.forget(id)
	}
	for len(relays) > 0 {
		n := 1 + slices.IndexFunc(relays, func(r *footfallv1.Relay) bool { return !isPart(r) })
		key := keyOfRelay(relays[n-1])
		p.outbox = append(p.outbox, sentRelay{id, key, len(p.sent[key])})
		p.sent[key], relays = append(p.sent[key], relays[:n]), relays[n:]
	}
	return result
}

// forget keeps the events that an erased ID has passed on from being delivered. Their receiver's
// rows are gone if it was erased first.
func (p *planner) forget(id string) {
	for i := range p.outbox {
		if r := &p.outbox[i]; r.sender == id && r.key.kind != behavior.Erase.String() {
			r.n = -1
		}
	}
}

// redirectSenders makes the IDs redirects whose relays have arrived although their own histories
// lack the cause. Otherwise their orders would count under both IDs.
func (p *planner) redirectSenders() {
	slices.SortStableFunc(p.relays, func(a, b *footfallv1.Relay) int { return cmp.Compare(a.GetAccepted(), b.GetAccepted()) })
	for _, r := range p.relays {
		key := keyOfRelay(r)
		if !redirects(r) || len(p.sent[key]) >= len(p.recorded[key]) || p.rehearsal.ErasedAt(key.from, key.at) {
			continue
		}
		rec := p.rehearsal.Record(key.from)
		if to := rec.Redirect(); to == "" || to != key.to && isGuest(key.from) && rec.RedirectedAt() < key.at {
			p.replace(&footfallv1.Replacement{CustomerId: key.from, Redirect: key.to, Since: key.at}, r.GetAccepted())
		}
	}
}

// deliverOutbox delivers the relays that are in no history, and the ones that these cause.
func (p *planner) deliverOutbox() {
	for i := 0; i < len(p.outbox); i++ {
		key, n := p.outbox[i].key, p.outbox[i].n
		if n < p.received[key] {
			continue
		}
		d, answer := p.sent[key][n], key
		answer.from, answer.to = key.to, key.from
		switch r := d.last(); {
		case r.GetLink() && slices.ContainsFunc(p.recorded[answer], (*footfallv1.Relay).GetLinkRefused): // it has arrived at somebody who was erased later
		case r.GetEvent().GetErase() != nil && p.rehearsal.ErasedBy(key.to, key.event):
		case p.deliver(d, r.GetAccepted()).Erased && r.MergeState != nil: // the erasure of the sender follows
			p.forget(key.from)
		}
	}
}
