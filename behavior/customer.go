package behavior

import (
	"slices"
	"strings"
)

// Lifetime has totals over all events of a customer. Money is in ten-thousandths, times are in Unix
// milliseconds, days are days since 1970-01-01. An order that was repaid in full counts in Events
// only.
type Lifetime struct {
	// Events is the number of events of all kinds.
	Events    uint64
	Purchases uint64
	// Refunds counts the refunds that have found their order.
	Refunds     uint64
	PageViews   uint64
	CartAdds    uint64
	CartRemoves uint64
	Campaigns   uint64
	Redemptions uint64
	// Updates counts profile, consent and identify events.
	Updates uint64
	// TooLate counts corrections and voids of orders that had left the record.
	TooLate uint64

	// Spend is what was paid for all orders, without Refunded, which was repaid.
	Spend, Refunded, Discount int64

	// The following fields are 0 without a purchase.
	ShoppingDays                      uint64
	FirstShoppingDay, LastShoppingDay int32
	// FirstDaySpend is what was paid on the first shopping day, without what was repaid.
	FirstDaySpend int64
	LastPurchase  int64

	// The latest time of any event, and of events of some kinds; 0 for none.
	LastEvent, LastPageView, LastCartAdd, LastCartRemove, LastCampaign, LastRedemption int64
}

// Lifetime returns the totals.
func (r Record) Lifetime() (l Lifetime) {
	if len(r) == 0 {
		return l
	}
	v := r.View()
	defer v.Close()
	return v.Lifetime()
}

// lifetime returns the totals of a person but for LastEvent.
func (p *person) lifetime() (l Lifetime) {
	left := &p.left
	l = Lifetime{
		Events:    uint64(left.orders) + uint64(left.refunds) + uint64(len(p.refunds)),
		Purchases: uint64(left.purchases), Refunds: uint64(left.refunds), TooLate: uint64(p.tooLate),
		Spend: left.spend, Refunded: left.refunded, Discount: left.discount,
	}
	for day := range leftDays(p.days) {
		if l.ShoppingDays++; l.ShoppingDays == 1 {
			l.FirstShoppingDay, l.FirstDaySpend = day, left.firstDaySpend
		}
		l.LastShoppingDay = day
	}
	for j, i := range p.match {
		switch {
		case p.refunds[j].outranked:
			l.Events--
		case i >= 0:
			l.Refunds++
		}
	}
	for i := range p.orders {
		o, count := &p.orders[i], uint64(1)
		if o.busy {
			count = o.number
		}
		l.Events += count
		l.Spend = addSaturated(l.Spend, o.paid)
		l.Refunded = addSaturated(l.Refunded, p.repaid[i])
		if !p.counts(i) {
			continue
		}
		l.Purchases += count
		l.Discount = addSaturated(l.Discount, o.discount)
		l.LastPurchase = o.at.time()
		day := o.at.day()
		if l.ShoppingDays == 0 || day != l.LastShoppingDay {
			if l.ShoppingDays++; l.ShoppingDays == 1 {
				l.FirstShoppingDay = day
			}
			l.LastShoppingDay = day
		}
		if day == l.FirstShoppingDay && len(p.days) == 0 {
			l.FirstDaySpend = addSaturated(l.FirstDaySpend, o.paid-p.repaid[i])
		}
	}
	l.Spend = subSaturated(l.Spend, l.Refunded)
	var activity [Kinds]activity
	copy(activity[:], p.activity[:])
	for i := range p.touches {
		activity[p.touches[i].kind].add(p.touches[i].at)
	}
	for i := range p.campaigns {
		activity[CampaignReceived].add(p.campaigns[i].at)
	}
	for i := range p.redemptions {
		activity[CouponRedeemed].add(p.redemptions[i].at)
	}
	l.setActivity(&activity)
	return l
}

// setActivity sets what does not follow from orders and refunds.
func (l *Lifetime) setActivity(activity *[Kinds]activity) {
	for i := range activity {
		l.Events += uint64(activity[i].count)
	}
	l.PageViews, l.LastPageView = uint64(activity[PageView].count), activity[PageView].latest
	l.CartAdds, l.LastCartAdd = uint64(activity[CartAdd].count), activity[CartAdd].latest
	l.CartRemoves, l.LastCartRemove = uint64(activity[CartRemove].count), activity[CartRemove].latest
	l.Campaigns, l.LastCampaign = uint64(activity[CampaignReceived].count), activity[CampaignReceived].latest
	l.Redemptions, l.LastRedemption = uint64(activity[CouponRedeemed].count), activity[CouponRedeemed].latest
	l.Updates = uint64(activity[Profile].count) + uint64(activity[Consent].count) + uint64(activity[Identify].count)
}

// HasEvent reports whether the record knows an event with this [EventID], of any kind.
func (r Record) HasEvent(id uint64) bool {
	if len(r) == 0 {
		return false
	}
	p := decoded(r)
	defer p.release()
	for kind := range Kinds {
		key := keyOf(kind, id)
		if p.find(key) != nil || position(p.voids, key) >= 0 {
			return true
		}
		if _, ok := p.leftKey(key); ok {
			return true
		}
	}
	return false
}

// Attributes returns the attributes of the customer, sorted by key.
func (r Record) Attributes() (out []Attribute) {
	for part := r.part(partAttributes); len(part.b) > 0; {
		if a := part.attribute(); a.value != "" {
			out = append(out, Attribute{strings.Clone(a.key), strings.Clone(a.value)})
		}
	}
	return out
}

// Decision says whether a customer agrees to a purpose. Times are in Unix milliseconds; Until is 0
// if the consent does not end.
type Decision struct {
	Purpose   string
	Granted   bool
	Until, At int64
}

// Consents returns the decisions of the customer, sorted by purpose.
func (r Record) Consents() (out []Decision) {
	for part := r.part(partConsents); len(part.b) > 0; {
		c := part.consent()
		out = append(out, Decision{strings.Clone(c.purpose), c.granted, c.until, c.at})
	}
	return out
}

// Consent reports whether the customer consents to a purpose at a time, and until when; 0 means
// without an end. Times are in Unix milliseconds. A missing decision means no.
func (r Record) Consent(purpose string, at int64) (granted bool, until int64) {
	for part := r.part(partConsents); len(part.b) > 0; {
		if c := part.consent(); c.purpose == purpose && c.granted && (c.until == 0 || at < c.until) {
			return true, c.until
		}
	}
	return false, 0
}

// Day is a day whose orders were too many to keep one by one.
type Day struct {
	Day    int32
	Orders uint64
	Spend  int64
}

// Busy reports whether there are such days.
func (r Record) Busy() bool { return len(r) > 0 && r.head().u8(hFlags)&flagBusy != 0 }

// BusyDays returns the kept days of which only the sums are known, oldest first.
func (r Record) BusyDays() (out []Day) {
	if !r.Busy() {
		return nil
	}
	p := decoded(r)
	defer p.release()
	for i := range p.orders {
		if o := &p.orders[i]; o.busy {
			out = append(out, Day{o.at.day(), o.number, o.paid - p.repaid[i]})
		}
	}
	return out
}

// KnownAs returns the customer ID of the last identify event; "" for none.
func (r Record) KnownAs() string {
	part := r.part(partName)
	return strings.Clone(part.name().id)
}

// Known reports whether the customer was identified, or another ID as this customer.
func (r Record) Known() bool { return len(r) > 0 && r.head().u8(hFlags)&flagKnown != 0 }

// NewestDay returns the day of the newest event that ever arrived.
func (r Record) NewestDay() int32 { return r.head().i32(hNewestDay) }

// HasOrders reports whether the customer ever had an order.
func (r Record) HasOrders() bool {
	if len(r) == 0 {
		return false
	}
	left, _, _ := r.left()
	return r.head().u32(hOrders) > 0 || left.u32(lOrders) > 0
}

// Aliases returns the other IDs whose history is part of this record, sorted.
func (r Record) Aliases() (out []string) {
	for part := r.part(partAliases); len(part.b) > 0; {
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
	p.arrived(cal.Day(at), false)
	return slices.Clone(p.encode())
}

// Merge adds the history of another ID of the same person to a record. The result depends only on
// the events of both, as far as both records have them one by one. It owns rec as Apply does.
func Merge(rec, other Record, id string) Record { return MergePaged(rec, other, id, nil) }

// MergePaged is Merge for a customer who may have pages. The other record must have none.
func MergePaged(rec, other Record, id string, pages Pages) Record {
	p, q := decoded(rec), decoded(other)
	defer p.release()
	defer q.release()
	p.pages = pages
	p.known = true
	p.addAlias(id, q.newest)
	p.arrived(q.newest, false)
	p.arrived(q.newestOrder, true)
	for _, a := range q.aliases {
		p.addAlias(a.id, a.day)
	}
	p.tooLate += min(q.tooLate, ^uint32(0)-p.tooLate)
	p.mergeLeft(q)
	p.removeLeft(q)
	for _, v := range q.voids {
		if e := p.find(v.key); e == nil || e.revision <= v.revision {
			p.remove(v.key)
			if i := position(p.voids, v.key); i < 0 {
				p.voids = insert(p.voids, v)
			} else if old := &p.voids[i]; v.revision > old.revision || v.revision == old.revision && v.at > old.at {
				p.voids = insert(slices.Delete(p.voids, i, i+1), v)
			}
		}
	}
	p.settle()
	for i := range q.orders {
		o := q.orders[i]
		var departments []uint32
		for bit, name := range q.departments {
			if q.masks[int(o.mask)+bit>>5]&(1<<(bit&31)) != 0 {
				departments = append(departments, name)
			}
		}
		if o.busy {
			o.mask = p.addMask(departments)
			p.orders = insert(p.orders, o)
			p.settle()
			p.collapse(o.at.day())
			continue
		}
		p.putOrder(o, departments)
	}
	for _, r := range q.refunds {
		p.putRefund(r)
	}
	for _, t := range q.touches {
		put(p, &p.touches, t)
	}
	for _, c := range q.campaigns {
		put(p, &p.campaigns, c)
	}
	for _, e := range q.redemptions {
		put(p, &p.redemptions, e)
	}
	for _, c := range q.changes {
		p.mergeChange(c)
	}
	for kind, a := range q.activity {
		b := &p.activity[kind]
		b.count += min(a.count, ^uint32(0)-b.count)
		b.latest = max(b.latest, a.latest)
	}
	for _, a := range q.attributes {
		ev := Event{Revision: 1, Time: a.at, Attributes: []Attribute{{a.key, a.value}}}
		if a.public {
			ev.Revision = 0
		}
		p.setAttributes(&ev, a.source, false)
	}
	for _, c := range q.consents {
		p.setConsent(&Event{Time: c.at, Name: c.purpose, Granted: c.granted, Until: c.until}, c.source, false)
	}
	p.setName(q.name.id, q.name.at)
	p.expire()
	if p.paged && p.pages != nil {
		p.mergePages(q)
	}
	return p.store(rec)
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
	p.note(c.key, e.revision, earlier)
}

// mergeLeft adds what has left the other record.
func (p *person) mergeLeft(q *person) {
	l, m := &p.left, &q.left
	l.orders += m.orders
	l.purchases += m.purchases
	l.refunds += m.refunds
	l.spend = addSaturated(l.spend, m.spend)
	l.refunded = addSaturated(l.refunded, m.refunded)
	l.discount = addSaturated(l.discount, m.discount)
	first := m.firstDaySpend
	for day := range leftDays(q.days) {
		p.leaveDay(day, first)
		first = 0
	}
	for b := q.keys; len(b) > 0; b = b[keySize:] {
		p.addKey(leftKeyOf(b))
	}
}

// removeLeft removes the orders that have left the other record: they are in its totals.
func (p *person) removeLeft(q *person) {
	n := len(p.orders)
	p.orders = slices.DeleteFunc(p.orders, func(o order) bool {
		if _, left := q.leftKey(o.key); !left || o.busy {
			return false
		}
		p.note(o.key, 0, nil)
		return true
	})
	if len(p.orders) == n {
		return
	}
	p.settle()
	for i := range slices.Backward(p.refunds) {
		if p.match[i] < 0 {
			p.repayLeft(i)
		}
	}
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

// Forget returns a record without what happened up to a time, in Unix milliseconds, and nil if
// nothing remains. Where it removes something, it also removes what has left the record, whose
// times are not known one by one.
func Forget(rec Record, until int64) Record {
	p := decoded(rec)
	defer p.release()
	day := firstDay(p.days)
	forgot := day != noDay && (int64(day)-1)*dayMillis <= until
	p.orders = forget(p.orders, until, &forgot)
	p.refunds = forget(p.refunds, until, &forgot)
	p.touches = forget(p.touches, until, &forgot)
	p.campaigns = forget(p.campaigns, until, &forgot)
	p.redemptions = forget(p.redemptions, until, &forgot)
	p.voids = forget(p.voids, until, &forgot)
	for _, a := range p.activity {
		forgot = forgot || a.count > 0 && a.latest <= until
	}
	if !forgot {
		return rec
	}
	if len(p.orders)+len(p.refunds)+len(p.touches)+len(p.campaigns)+len(p.redemptions)+len(p.voids) == 0 {
		return nil
	}
	p.left, p.keys, p.days, p.activity, p.tooLate = totals{baseDay: noDay}, nil, nil, [Kinds]activity{}, 0
	p.changes = slices.DeleteFunc(p.changes, func(c change) bool { return p.find(c.key) == nil })
	p.attributes = slices.DeleteFunc(p.attributes, func(a attribute) bool { return a.at <= until })
	p.consents = slices.DeleteFunc(p.consents, func(c consent) bool { return c.at <= until })
	if p.name.at <= until {
		p.name = name{}
	}
	p.settle()
	return slices.Clone(p.encode())
}

// forget removes the events up to a time from a list, and sets forgot if there are any.
func forget[E any, P hasEntry[E]](list []E, until int64, forgot *bool) []E {
	n := len(list)
	list = slices.DeleteFunc(list, func(e E) bool { return P(&e).ref().at.time() <= until })
	*forgot = *forgot || len(list) < n
	return list
}
