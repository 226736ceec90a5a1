package behavior

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"footfall/messages"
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
	// TooLate: the event would change an order that has left the record. It does not count.
	TooLate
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
	Applied: "applied", Repeated: "repeated", Corrected: "corrected", Held: "held", TooLate: "too_late", Redirected: "redirected",
	Refused: "refused", Early: "early", Joined: "joined",
}

// String returns the name of the outcome in the API: "too_late".
func (o Outcome) String() string {
	if int(o) >= len(outcomeNames) || outcomeNames[o] == "" {
		return "unknown"
	}
	return outcomeNames[o]
}

// Bounds of what a record keeps. Events beyond them leave early, the oldest first.
const (
	maxTouches = 4096
	maxDated   = 1024
	maxHeld    = 256
	maxEarlier = 64
	maxAliases = 1000
)

// Apply applies an event to a record and returns the new record. rec must be empty, or come from
// Apply, [Merge] or [Load].
//
// Apply owns rec up to its capacity. It changes rec in place, and allocates a larger record only if
// the capacity does not suffice. It keeps no reference to ev.
func Apply(rec Record, ev *Event, cal *Calendar) (Record, Outcome) {
	r, out, _ := ApplyPaged(rec, ev, cal, nil)
	return r, out
}

// ApplyPaged is Apply for customers who may have so many orders that their keys are kept in pages.
// changed reports whether the record has other bytes than before: a repeated event may do that,
// too, such as a withdrawn order that is the newest.
func ApplyPaged(rec Record, ev *Event, cal *Calendar, pages Pages) (_ Record, out Outcome, changed bool) {
	if ev.Kind == Erase {
		clear(rec[:cap(rec)]) // no erased data stays in memory
		return rec[:0], Applied, true
	}
	at := stampOf(cal.Day(ev.Time), ev.Time)
	if r, ok := rec.extend(ev, at, pages); ok {
		return r, Applied, true
	}
	p := decoded(rec)
	defer p.release()
	p.pages = pages
	before := p.dirty
	out = p.apply(ev, at)
	if p.dirty == before {
		return rec, out, false
	}
	return p.store(rec), out, true
}

// store writes the person over its old record, whose memory it uses if that suffices.
func (p *person) store(rec Record) Record {
	b := p.encode()
	if len(b) > cap(rec) {
		rec = make(Record, len(b), grownCapacity(len(b)))
	}
	rec = rec[:len(b)]
	copy(rec, b)
	return rec
}

// apply changes the person. It raises dirty if the record has to be written.
func (p *person) apply(ev *Event, at stamp) (out Outcome) {
	p.arrived(at.day(), ev.Kind == Purchase)
	if p.redirect.id != "" {
		return Redirected
	}
	e := entry{at: at, key: keyOf(ev.Kind, ev.ID), digest: ev.Digest, revision: ev.Revision}
	switch ev.Kind {
	case Purchase:
		out = p.putOrder(order{
			entry: e, number: ev.numberKey(), paid: clampMoney(ev.Spend), discount: clampMoney(ev.Discount),
		}, ev.Departments)
	case Refund:
		r := refund{entry: e, amount: clampMoney(ev.Spend)}
		if ev.Order != 0 {
			r.number = keyOf(orderNumber, ev.Order)
		}
		out = p.putRefund(r)
	case PageView, CartAdd, CartRemove:
		out = put(p, &p.touches, touch{e, ev.Kind})
	case CampaignReceived:
		out = put(p, &p.campaigns, campaign{entry: e, until: ev.Until, kind: ev.Campaign})
	case CouponRedeemed:
		out = put(p, &p.redemptions, e)
	case Profile:
		if out = put(p, &p.touches, touch{e, ev.Kind}); out != Repeated {
			p.setAttributes(ev, e.key, out == Corrected)
		}
	case Consent:
		if out = put(p, &p.touches, touch{e, ev.Kind}); out != Repeated {
			p.setConsent(ev, e.key, out == Corrected)
		}
	case Identify:
		if out = put(p, &p.touches, touch{e, ev.Kind}); out != Repeated {
			p.known = true
			p.setName(ev.Name, ev.Time)
		}
	case Void:
		out = p.void(entry{at: at, key: keyOf(ev.Voids, ev.ID), revision: ev.Revision})
	default:
		return Repeated // Flatten gives every event a kind
	}
	p.expire()
	p.fillPages(ev, out)
	return out
}

// arrived moves what the age of events is measured against.
func (p *person) arrived(day int32, order bool) {
	if day > p.newest {
		p.newest = day
		p.dirty++
	}
	if order && day > p.newestOrder {
		p.newestOrder = day
		p.dirty++
	}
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
		p.note(e.key, e.revision, nil)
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
	p.note(e.key, e.revision, earlier)
	return Corrected
}

func (p *person) changeOf(key uint64) (i int, ok bool) {
	return slices.BinarySearchFunc(p.changes, key, func(c change, key uint64) int { return int(int64(c.key) - int64(key)) })
}

// note records the revision and the earlier contents of an event. The usual ones need no memory.
func (p *person) note(key uint64, revision uint32, earlier []uint32) {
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

// putOrder adds or corrects an order.
func (p *person) putOrder(o order, departments []uint32) Outcome {
	if position(p.orders, o.key) < 0 && position(p.voids, o.key) < 0 {
		if out := p.afterLeaving(&o.entry); out != 0 {
			return out
		}
	}
	o.mask = p.addMask(departments)
	out := put(p, &p.orders, o)
	if out != Repeated {
		p.settle()
		p.collapse(o.at.day())
	}
	return out
}

// putRefund adds or corrects a refund.
func (p *person) putRefund(r refund) Outcome {
	if position(p.refunds, r.key) < 0 && position(p.voids, r.key) < 0 {
		if out := p.afterLeaving(&r.entry); out != 0 {
			return out
		}
	}
	out := put(p, &p.refunds, r)
	if out == Repeated {
		return out
	}
	p.settle()
	i := position(p.refunds, r.key)
	if p.match[i] >= 0 {
		return out
	}
	if p.repayLeft(i) {
		return out
	}
	return Held
}

// repayLeft lets a refund reduce the totals if the order that it names has left.
func (p *person) repayLeft(i int) bool {
	r := p.refunds[i]
	if r.number == 0 || !p.hasLeft(r.number, orderNumber) {
		return false
	}
	p.refunds = slices.Delete(p.refunds, i, i+1)
	p.leaveRefund(&r)
	p.left.refunded = addSaturated(p.left.refunded, r.amount)
	p.settle()
	return true
}

// hasLeft reports whether an order, named by a key of some kind, has left the record.
func (p *person) hasLeft(key uint64, kind Kind) bool {
	for _, as := range []Kind{kind, Purchase} {
		if digest, ok := p.leftKey(rekey(key, kind, as)); ok && (as != Purchase || digest != 0) {
			return true
		}
	}
	return false
}

// rekey returns the key that the same ID has for another kind.
func rekey(key uint64, from, to Kind) uint64 { return key ^ keyOf(from, 0) ^ keyOf(to, 0) }

// afterLeaving returns the outcome of an event that has left the record, 0 for another one.
func (p *person) afterLeaving(e *entry) Outcome {
	digest, ok := p.leftKey(e.key)
	switch {
	case !ok:
		return 0
	case digest == 0 || e.revision == 0 || e.revision == 1 && digest == shortDigest(e.digest):
		return Repeated
	default:
		return p.late()
	}
}

func (p *person) late() Outcome {
	if p.tooLate++; p.tooLate == 0 {
		p.tooLate--
	}
	p.dirty++
	return TooLate
}

// void withdraws an event. v has the time of the void and the key of the event.
func (p *person) void(v entry) Outcome {
	if i := position(p.voids, v.key); i >= 0 {
		old := p.voids[i]
		if v.revision < old.revision || v.revision == old.revision && v.at <= old.at {
			return Repeated
		}
		p.voids = insert(slices.Delete(p.voids, i, i+1), v)
		p.dirty++
		if v.revision == old.revision {
			return Repeated
		}
		return Held
	}
	out := Held
	if e := p.find(v.key); e != nil {
		if e.revision > v.revision {
			return Repeated
		}
		p.remove(v.key)
		out = Applied
	} else if digest, ok := p.leftKey(v.key); ok {
		if digest == 0 {
			return Repeated
		}
		return p.late()
	}
	if p.removeSettings(v.key) {
		out = Applied
	}
	p.voids = insert(p.voids, v)
	p.settle()
	p.dirty++
	return out
}

// removeSettings removes the attributes and consents that an event has set. What they were before
// is not known.
func (p *person) removeSettings(source uint64) bool {
	n := len(p.attributes) + len(p.consents)
	p.attributes = slices.DeleteFunc(p.attributes, func(a attribute) bool { return a.source == source })
	p.consents = slices.DeleteFunc(p.consents, func(c consent) bool { return c.source == source })
	return len(p.attributes)+len(p.consents) < n
}

// remove removes a kept event.
func (p *person) remove(key uint64) {
	p.note(key, 0, nil)
	p.orders = slices.DeleteFunc(p.orders, func(o order) bool { return o.key == key })
	p.touches = slices.DeleteFunc(p.touches, func(t touch) bool { return t.key == key })
	p.refunds = slices.DeleteFunc(p.refunds, func(r refund) bool { return r.key == key })
	p.campaigns = slices.DeleteFunc(p.campaigns, func(c campaign) bool { return c.key == key })
	p.redemptions = slices.DeleteFunc(p.redemptions, func(e entry) bool { return e.key == key })
}

// settle assigns the refunds to the orders. One that names an order reduces it, at most to zero.
// Then, by time, each of the others reduces the newest order up to its time that is large enough.
func (p *person) settle() {
	p.repaid = append(p.repaid[:0], make([]int64, len(p.orders))...)
	p.match = append(p.match[:0], make([]int32, len(p.refunds))...)
	if len(p.refunds) == 0 {
		return
	}
	p.findNamed()
	p.rankRefunds()
	for j := range p.refunds {
		p.match[j] = -1
		if r := &p.refunds[j]; r.number != 0 {
			p.repayNamed(j, r)
		}
	}
	for j := range p.refunds {
		if r := &p.refunds[j]; r.number == 0 {
			p.repayNewest(j, r)
		}
	}
}

// rankRefunds finds the refunds that don't count. Shops report a refund from a web page, with
// revision 0, and from a server, each under an ID of its own. So once a server has reported refunds
// of an order, only server refunds count.
func (p *person) rankRefunds() {
	public := func(r *refund) bool { return r.revision == 0 && r.number != 0 }
	if !slices.ContainsFunc(p.refunds, func(r refund) bool { return public(&r) }) {
		return
	}
	p.served = p.served[:0]
	for j := range p.refunds {
		if r := &p.refunds[j]; !public(r) {
			p.served = append(p.served, r.number)
		}
	}
	slices.Sort(p.served)
	for j := range p.refunds {
		r := &p.refunds[j]
		_, served := slices.BinarySearch(p.served, r.number)
		r.outranked = served && public(r)
	}
}

// findNamed finds the orders that refunds name. It looks at each order once: a till's number may
// have thousands of both.
func (p *person) findNamed() {
	var named [1 << 14 / 64]uint64 // a set of the numbers' lowest bits
	bit := func(number uint64) (word *uint64, mask uint64) {
		return &named[number>>6%uint64(len(named))], 1 << (number & 63)
	}
	for j := range p.refunds {
		word, mask := bit(p.refunds[j].number)
		*word |= mask
	}
	p.named = p.named[:0]
	for i, o := range slices.Backward(p.orders) {
		if word, mask := bit(o.number); *word&mask != 0 && !o.busy {
			p.named = append(p.named, int32(i))
		}
	}
	slices.SortFunc(p.named, func(a, b int32) int {
		return cmp.Or(cmp.Compare(p.orders[a].number, p.orders[b].number), cmp.Compare(b, a))
	})
}

func (p *person) repayNamed(j int, r *refund) {
	left := r.repays()
	at, _ := slices.BinarySearchFunc(p.named, r.number, func(i int32, number uint64) int { return cmp.Compare(p.orders[i].number, number) })
	for _, i := range p.named[at:] { // orders of several parts share a number
		o := &p.orders[i]
		if o.number != r.number {
			break
		}
		if p.match[j] < 0 {
			p.match[j] = i
		}
		part := min(left, o.paid-p.repaid[i])
		p.repaid[i] += part
		left -= part
	}
}

// repayNewest reduces the newest order up to the refund's time that is large enough.
func (p *person) repayNewest(j int, r *refund) {
	later, _ := slices.BinarySearchFunc(p.orders, r.at+1, func(o order, at stamp) int { return cmp.Compare(o.at, at) })
	for i := later - 1; i >= 0; i-- {
		o := &p.orders[i]
		if o.paid-p.repaid[i] >= r.repays() {
			p.repaid[i] += r.repays()
			p.match[j] = int32(i)
			return
		}
	}
}

// counts reports whether an order counts: it was not repaid in full.
func (p *person) counts(i int) bool { return p.repaid[i] == 0 || p.repaid[i] < p.orders[i].paid }

// gaps returns gap_ewma over all shopping days, and how many of them the orders have.
func (p *person) gaps() (gap float64, days int) {
	gap, last := p.left.baseGap, p.left.baseDay
	for i := range p.orders {
		day := p.orders[i].at.day()
		if !p.counts(i) || day == last {
			continue
		}
		if last != noDay {
			gap = ewma(gap, day-last)
		}
		last = day
		days++
	}
	return gap, days
}

// expire removes the events that are too old for the record. It depends only on the customer's
// events.
func (p *person) expire() {
	today := p.newest
	p.touches = p.touches[leaving(p.touches, today-TouchDays, maxTouches, func(t *touch) { p.leaveActivity(&t.entry, t.kind) }):]
	p.campaigns = p.campaigns[leaving(p.campaigns, today-KeptDays, maxDated, func(c *campaign) { p.leaveActivity(&c.entry, CampaignReceived) }):]
	p.redemptions = p.redemptions[leaving(p.redemptions, today-KeptDays, maxDated, func(e *entry) { p.leaveActivity(e, CouponRedeemed) }):]
	p.voids = p.voids[leaving(p.voids, noDay, maxHeld, func(v *entry) { p.addKey(v.key, 0) }):]
	p.expireHeld()
	p.expireOrders()
}

// leaving calls leave for the events before a day, and for those beyond the largest number. It
// returns how many they are.
func leaving[E any, P hasEntry[E]](list []E, before int32, limit int, leave func(P)) (n int) {
	for n < len(list) && (P(&list[n]).ref().at.day() < before || len(list)-n > limit) {
		leave(P(&list[n]))
		n++
	}
	return n
}

func (p *person) leaveActivity(e *entry, kind Kind) {
	p.activity[kind].add(e.at)
	p.note(e.key, 0, nil)
}

// expireHeld removes the oldest refunds without an order if there are too many.
func (p *person) expireHeld() {
	held := 0
	for _, i := range p.match {
		if i < 0 {
			held++
		}
	}
	for j := 0; held > maxHeld; {
		if p.match[j] >= 0 {
			j++
			continue
		}
		p.addKey(p.refunds[j].key, shortDigest(p.refunds[j].digest))
		p.note(p.refunds[j].key, 0, nil)
		p.refunds = slices.Delete(p.refunds, j, j+1)
		p.match = slices.Delete(p.match, j, j+1)
		held--
	}
}

// expireOrders removes the orders that are too old, whole days at a time.
func (p *person) expireOrders() {
	n := len(p.orders)
	if n == 0 {
		return
	}
	first := p.orders[0].at.day()
	limit, days, last := p.newestOrder-KeptDays, 0, int32(noDay)
	if first >= limit && first > p.left.baseDay {
		return
	}
	for i := n - 1; i >= 0 && days < SequenceDays; i-- {
		if day := p.orders[i].at.day(); p.counts(i) && day != last {
			last = day
			days++
		}
	}
	if days < SequenceDays {
		limit = noDay
	}
	limit = min(limit, last)
	if p.left.baseDay != noDay {
		limit = max(limit, p.left.baseDay+1) // the days that have left stay older than all others
	}
	leave := 0
	for leave < n && p.orders[leave].at.day() < limit {
		p.leaveOrder(leave)
		leave++
	}
	if leave == 0 {
		return
	}
	if len(p.refunds) > 0 {
		kept := p.refunds[:0]
		for j := range p.refunds {
			if i := p.match[j]; i >= 0 && int(i) < leave {
				p.leaveRefund(&p.refunds[j])
				continue
			}
			kept = append(kept, p.refunds[j])
		}
		p.refunds = kept
	}
	p.orders = slices.Delete(p.orders, 0, leave)
	p.settle()
}

// leaveOrder adds an order to the totals, and its day to the shopping days.
func (p *person) leaveOrder(i int) {
	o, l := &p.orders[i], &p.left
	l.spend = addSaturated(l.spend, o.paid)
	l.refunded = addSaturated(l.refunded, p.repaid[i])
	count := uint32(1)
	if o.busy {
		count = uint32(o.number)
	} else {
		p.leaveKeys(o)
	}
	l.orders += count
	if p.counts(i) {
		l.purchases += count
		l.discount = addSaturated(l.discount, o.discount)
		p.leaveDay(o.at.day(), o.paid-p.repaid[i])
	}
}

func (p *person) leaveKeys(o *order) {
	p.addKey(o.key, shortDigest(o.digest))
	if o.number != rekey(o.key, Purchase, orderNumber) {
		p.addKey(o.number, 0)
	}
	p.note(o.key, 0, nil)
}

func (p *person) leaveRefund(r *refund) {
	if !r.outranked {
		p.left.refunds++
	}
	p.addKey(r.key, shortDigest(r.digest))
	p.note(r.key, 0, nil)
}

// leaveDay adds a day to the shopping days that have left. spend belongs to it.
func (p *person) leaveDay(day int32, spend int64) {
	l := &p.left
	switch first := firstDay(p.days); {
	case l.baseDay == noDay || day < first:
		l.firstDaySpend = spend
	case day == first:
		l.firstDaySpend = addSaturated(l.firstDaySpend, spend)
	}
	switch {
	case day == l.baseDay:
	case l.baseDay == noDay:
		p.days = binary.AppendUvarint(p.days, uint64(day+stampBias))
		l.baseDay = day
	case day > l.baseDay:
		p.days = binary.AppendUvarint(p.days, uint64(day-l.baseDay))
		l.baseGap = ewma(l.baseGap, day-l.baseDay)
		l.baseDay = day
	default:
		all := slices.Collect(leftDays(p.days))
		i, found := slices.BinarySearch(all, day)
		if !found {
			all = slices.Insert(all, i, day)
			first := l.firstDaySpend
			p.days, l.baseDay, l.baseGap = p.days[:0], noDay, 0
			for _, d := range all {
				p.leaveDay(d, 0)
			}
			l.firstDaySpend = first
		}
	}
}

// leftDays yields the shopping days of a record's section of days.
func leftDays(b []byte) func(yield func(int32) bool) {
	return func(yield func(int32) bool) {
		for day := int32(-stampBias); len(b) > 0; {
			gap, n := binary.Uvarint(b)
			if n <= 0 {
				return
			}
			b = b[n:]
			if day += int32(gap); !yield(day) {
				return
			}
		}
	}
}

// firstDay returns the first of these days, noDay without one.
func firstDay(b []byte) int32 {
	for day := range leftDays(b) {
		return day
	}
	return noDay
}

// collapse replaces the orders of a day by their sum if they are too many. Orders that come later
// are added to the sum at once.
func (p *person) collapse(day int32) {
	from, _ := slices.BinarySearchFunc(p.orders, stampOf(day, (int64(day)-1)*dayMillis), func(o order, at stamp) int {
		if o.at < at {
			return -1
		}
		return 1
	})
	to, singles, busy := from, 0, false
	for ; to < len(p.orders) && p.orders[to].at.day() == day; to++ {
		if !p.orders[to].busy {
			singles++
		} else {
			busy = true
		}
	}
	if singles == 0 || !busy && singles <= BusyOrders {
		return
	}
	sum := order{entry: entry{revision: 1}, busy: true, mask: int32(len(p.masks))}
	p.masks = append(p.masks, make([]uint32, p.words)...)
	kept := slices.Clone(p.orders[:from])
	for i := from; i < to; i++ {
		o := p.orders[i]
		sum.at = max(sum.at, o.at)
		count := uint64(1)
		if o.busy {
			count = o.number
		} else {
			p.leaveKeys(&o)
		}
		if !p.counts(i) {
			p.left.orders += uint32(count)
		} else {
			sum.number = min(sum.number+count, keyMask)
			sum.discount = min(sum.discount+o.discount, maxMoney)
			for w := range p.words {
				p.masks[int(sum.mask)+w] |= p.masks[int(o.mask)+w]
			}
		}
		sum.paid = min(sum.paid+o.paid-p.repaid[i], maxMoney)
		p.left.spend = addSaturated(p.left.spend, p.repaid[i])
		p.left.refunded = addSaturated(p.left.refunded, p.repaid[i])
	}
	refunds := p.refunds[:0]
	for j := range p.refunds {
		if i := int(p.match[j]); i >= from && i < to {
			p.leaveRefund(&p.refunds[j])
			continue
		}
		refunds = append(refunds, p.refunds[j])
	}
	p.refunds = refunds
	kept = append(kept, p.orders[to:]...)
	p.orders = insert(kept, sum)
	p.settle()
}

// shortDigest returns the part of a digest that stays when an event leaves: 1 to 255. 0 stands for
// a withdrawn event, and for one whose content is not known.
func shortDigest(digest uint32) byte { return byte(digest%255) + 1 }

// leftKey finds a key among the keys that have left.
func (p *person) leftKey(key uint64) (digest byte, ok bool) {
	keys := p.keys
	if p.paged && p.pages != nil {
		keys = p.pages.Page(pageOf(key)).pageKeys()
	}
	i, ok := findKey(keys, key)
	if !ok {
		return 0, false
	}
	return keys[i+5], true
}

// addKey records that an event has left.
func (p *person) addKey(key uint64, digest byte) {
	if p.paged {
		return // it was recorded on arrival
	}
	if i, ok := findKey(p.keys, key); !ok {
		var b [keySize]byte
		putLeftKey(b[:], key, digest)
		p.keys = slices.Insert(p.keys, i, b[:]...)
	}
}

// leftKeyOf reads the first key of a section of keys, and its digest. putLeftKey writes it.
func leftKeyOf(b []byte) (key uint64, digest byte) {
	b = b[:keySize]
	return uint64(binary.LittleEndian.Uint32(b)) | uint64(b[4])<<32, b[5]
}

func putLeftKey(b []byte, key uint64, digest byte) {
	b = b[:keySize]
	binary.LittleEndian.PutUint32(b, uint32(key))
	b[4], b[5] = byte(key>>32), digest
}

// findKey returns the place of a key in a record's section of keys, or where it belongs. Keys are
// hashes, so their values say where they are, nearly.
func findKey(keys []byte, key uint64) (at int, ok bool) {
	n := len(keys) / keySize
	value := func(i int) uint64 {
		key, _ := leftKeyOf(keys[i*keySize:])
		return key
	}
	from, to := 0, n
	if i := int(key * uint64(n) >> 40); n > 0 {
		const near = 24
		if value(i) < key {
			for from = i + 1; from < n && from <= i+near; from++ {
				if v := value(from); v >= key {
					return from * keySize, v == key
				}
			}
		} else {
			for to = i; to > 0 && to > i-near; to-- {
				if value(to-1) < key {
					return to * keySize, value(to) == key
				}
			}
			if to == 0 {
				return 0, value(0) == key
			}
		}
	}
	for from < to {
		if middle := int(uint(from+to) / 2); value(middle) < key {
			from = middle + 1
		} else {
			to = middle
		}
	}
	return from * keySize, from < n && value(from) == key
}

// setAttributes applies the attributes of a profile event. Each follows the newest event that names
// it, where revision 0 counts as older than all others. A correction also removes what the event no
// longer says.
func (p *person) setAttributes(ev *Event, source uint64, corrected bool) {
	if corrected {
		p.attributes = slices.DeleteFunc(p.attributes, func(a attribute) bool { return a.source == source })
	}
	for _, c := range ev.Attributes {
		a := attribute{
			c.Key[:min(len(c.Key), messages.MaxAttributeKey)], c.Value[:min(len(c.Value), messages.MaxAttributeValue)], ev.Time, source, ev.Revision == 0,
		}
		i, ok := slices.BinarySearchFunc(p.attributes, a.key, func(a attribute, key string) int { return strings.Compare(a.key, key) })
		switch {
		case a.key == "":
		case !ok:
			p.attributes = slices.Insert(p.attributes, i, a)
		case a.replaces(&p.attributes[i]):
			p.attributes[i] = a
		}
	}
	for len(p.attributes) > messages.MaxAttributes { // the oldest leaves, public and removed ones first
		oldest := 0
		for i := range p.attributes {
			if p.attributes[i].leavesBefore(&p.attributes[oldest]) {
				oldest = i
			}
		}
		p.attributes = slices.Delete(p.attributes, oldest, oldest+1)
	}
}

func (a *attribute) replaces(old *attribute) bool {
	if a.public != old.public {
		return old.public
	}
	return cmp.Or(cmp.Compare(a.at, old.at), strings.Compare(a.value, old.value), cmp.Compare(a.source, old.source)) > 0
}

// leavesBefore reports whether an attribute has to make room before another one.
func (a *attribute) leavesBefore(b *attribute) bool {
	switch {
	case a.public != b.public:
		return a.public
	case (a.value == "") != (b.value == ""):
		return a.value == ""
	default:
		return a.at < b.at
	}
}

// setConsent applies a decision unless there is a newer one. Of two at the same time, the refusal
// counts. A correction replaces what the event said before.
func (p *person) setConsent(ev *Event, source uint64, corrected bool) {
	if corrected {
		p.consents = slices.DeleteFunc(p.consents, func(c consent) bool { return c.source == source })
	}
	c := consent{ev.Name[:min(len(ev.Name), messages.MaxAttributeKey)], ev.Granted, ev.Until, ev.Time, source}
	i, ok := slices.BinarySearchFunc(p.consents, c.purpose, func(c consent, purpose string) int { return strings.Compare(c.purpose, purpose) })
	if !ok {
		if len(p.consents) < messages.MaxAttributes {
			p.consents = slices.Insert(p.consents, i, c)
		}
		return
	}
	if old := &p.consents[i]; c.newer(old) {
		*old = c
	}
}

func (c *consent) newer(old *consent) bool {
	switch {
	case c.at != old.at:
		return c.at > old.at
	case c.granted != old.granted:
		return old.granted
	case c.until != old.until:
		return c.until != 0 && (old.until == 0 || c.until < old.until)
	default:
		return c.source > old.source
	}
}

func (p *person) setName(id string, at int64) {
	if id != "" && (at > p.name.at || at == p.name.at && id > p.name.id) {
		p.name = name{id[:min(len(id), messages.MaxID)], at}
	}
}
