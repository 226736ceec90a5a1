package reports

import (
	"cmp"
	"slices"

	"footfall/behavior"
)

// claim is what a row of the table events says about an order or a refund.
type claim struct {
	// kind is behavior.Purchase or behavior.Refund, also for a void of one.
	kind behavior.Kind
	void bool
	// alone: no other row says something about the same order.
	alone bool
	// id is a hash of the event_id. number is one of the order's number; for a refund that of the order that it names, or 0.
	id, number uint64
	revision   int32
	// at is the time in Unix milliseconds.
	at, amount int64
	// joined is the offset at which the customer got it from another ID; 0 for an own report.
	joined int64
	place
}

// compareKnown compares since when the customer's record has two reports.
func compareKnown(a, b *claim) int {
	p, q := a.place, b.place
	if a.joined > 0 {
		p.offset = a.joined
	}
	if b.joined > 0 {
		q.offset = b.joined
	}
	return cmp.Or(p.compare(&q), a.compare(&b.place))
}

// place is where a row comes from. Rows of the logs of different shards, or of a restored cluster, are in the order in which they were written.
type place struct {
	written, offset int64
	shard, index    int32
}

func (p *place) compare(other *place) int {
	return cmp.Or(cmp.Compare(p.written, other.written), cmp.Compare(p.offset, other.offset), cmp.Compare(p.index, other.index))
}

// settle appends the orders of a person that count to a list, the oldest first. The rules are those of docs/reference/events.md, but for changes that came too
// late for the customer's record: they do not count there. It changes the claims.
func settle(claims []claim, cal *behavior.Calendar, to []Order) []Order {
	orders, refunds := latest(claims)
	slices.SortFunc(orders, func(a, b claim) int { return cmp.Or(cmp.Compare(a.at, b.at), a.compare(&b.place)) })
	start := len(to)
	for i := range orders {
		o := &orders[i]
		to = append(to, Order{Day: cal.Day(o.at), Paid: Money(o.amount), Shard: o.shard, Offset: o.offset, Index: o.index})
	}
	if len(refunds) == 0 {
		return to
	}
	repay(refunds, orders, to[start:])
	kept := to[:start]
	for i := range orders {
		if o := to[start+i]; o.Paid > 0 || orders[i].amount == 0 { // not repaid in full
			kept = append(kept, o)
		}
	}
	return kept
}

// latest returns the last version of each order and refund, except for withdrawn ones. Of equal revisions a void counts, or else what came
// last.
func latest(claims []claim) (orders, refunds []claim) {
	if !slices.ContainsFunc(claims, func(c claim) bool { return !c.alone }) {
		return claims, nil
	}
	slices.SortFunc(claims, func(a, b claim) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.id, b.id), cmp.Compare(b.revision, a.revision), compareBool(b.void, a.void), compareKnown(&b, &a))
	})
	claims = slices.CompactFunc(claims, func(a, b claim) bool { return a.kind == b.kind && a.id == b.id })
	claims = slices.DeleteFunc(claims, func(c claim) bool { return c.void })
	n := 0
	for n < len(claims) && claims[n].kind == behavior.Purchase {
		n++
	}
	return claims[:n], claims[n:]
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	default:
		return 1
	}
}

// repay takes refunds off what was paid for orders, which are sorted by time.
func repay(refunds, orders []claim, paid []Order) {
	slices.SortFunc(refunds, func(a, b claim) int { return cmp.Or(cmp.Compare(a.at, b.at), a.compare(&b.place)) })
	parts := map[uint64][]int{} // the orders with a number
	days, most := map[int32]int{}, 0
	for i := range orders {
		parts[orders[i].number] = append(parts[orders[i].number], i)
		days[paid[i].Day]++
		most = max(most, days[paid[i].Day])
	}
	served := map[uint64]bool{} // the orders of which servers have reported refunds: those of web pages do not count
	for i := range refunds {
		served[refunds[i].number] = served[refunds[i].number] || refunds[i].revision > 0
	}
	for i := range refunds {
		left := Money(refunds[i].amount)
		if refunds[i].number == 0 || refunds[i].revision == 0 && served[refunds[i].number] {
			continue
		}
		for _, order := range slices.Backward(parts[refunds[i].number]) {
			part := min(left, paid[order].Paid)
			paid[order].Paid -= part
			left -= part
		}
	}
	if most > behavior.BusyOrders { // an ID for many people: its refunds belong to other people's orders
		return
	}
	for i := range refunds {
		r := &refunds[i]
		if r.number != 0 {
			continue
		}
		until, _ := slices.BinarySearchFunc(orders, r.at+1, func(o claim, at int64) int { return cmp.Compare(o.at, at) })
		for order := until - 1; order >= 0; order-- {
			if paid[order].Paid >= Money(r.amount) {
				paid[order].Paid -= Money(r.amount)
				break
			}
		}
	}
}
