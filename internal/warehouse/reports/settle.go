package reports

import (
	"cmp"
	"slices"

	"footfall/behavior"
)

// orderVersion is one version of an order or refund, from a row of the table events.
type orderVersion struct {
	// kind is behavior.Purchase or behavior.Refund, also for a void of one.
	kind behavior.Kind
	void bool
	// alone: no other row says something about the same order.
	alone bool
	// id is a hash of the event_id. number is one of the order's number; for a refund, of the order
	// that it names, or 0.
	id, number uint64
	revision   int32
	// at is the time in Unix milliseconds.
	at, amount int64
	// joined is the offset at which the customer got it from another ID; 0 for an own report.
	joined int64
	logPosition
}

// compareKnown compares since when the customer's record has two reports.
func compareKnown(a, b *orderVersion) int {
	p, q := a.logPosition, b.logPosition
	if a.joined > 0 {
		p.offset = a.joined
	}
	if b.joined > 0 {
		q.offset = b.joined
	}
	return cmp.Or(p.compare(&q), a.compare(&b.logPosition))
}

// logPosition is where a row comes from. Rows of the logs of different shards, or of a restored
// cluster, are in the order in which they were written.
type logPosition struct {
	written, offset int64
	shard, index    int32
}

func (p *logPosition) compare(other *logPosition) int {
	return cmp.Or(cmp.Compare(p.written, other.written), cmp.Compare(p.offset, other.offset), cmp.Compare(p.index, other.index))
}

// settle appends the orders of a person that count to a list, the oldest first. It follows
// docs/reference/events.md, except for changes that came too late for the customer's record: they
// do not count there. It modifies versions.
func settle(versions []orderVersion, cal *behavior.Calendar, to []Order) []Order {
	orders, refunds := latest(versions)
	slices.SortFunc(orders, func(a, b orderVersion) int { return cmp.Or(cmp.Compare(a.at, b.at), a.compare(&b.logPosition)) })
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

// latest returns the last version of each order and refund, except for withdrawn ones. Of equal
// revisions a void counts, or else what came last.
func latest(versions []orderVersion) (orders, refunds []orderVersion) {
	if !slices.ContainsFunc(versions, func(c orderVersion) bool { return !c.alone }) {
		return versions, nil
	}
	slices.SortFunc(versions, func(a, b orderVersion) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.id, b.id), cmp.Compare(b.revision, a.revision), compareBool(b.void, a.void), compareKnown(&b, &a))
	})
	versions = slices.CompactFunc(versions, func(a, b orderVersion) bool { return a.kind == b.kind && a.id == b.id })
	versions = slices.DeleteFunc(versions, func(c orderVersion) bool { return c.void })
	n := 0
	for n < len(versions) && versions[n].kind == behavior.Purchase {
		n++
	}
	return versions[:n], versions[n:]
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
func repay(refunds, orders []orderVersion, paid []Order) {
	slices.SortFunc(refunds, func(a, b orderVersion) int { return cmp.Or(cmp.Compare(a.at, b.at), a.compare(&b.logPosition)) })
	parts := map[uint64][]int{} // the orders with a number
	days, maxOrders := map[int32]int{}, 0
	for i := range orders {
		parts[orders[i].number] = append(parts[orders[i].number], i)
		days[paid[i].Day]++
		maxOrders = max(maxOrders, days[paid[i].Day])
	}
	served := map[uint64]bool{} // the orders of which servers have reported refunds: refunds from web pages do not count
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
	if maxOrders > behavior.BusyOrders { // an ID for many people: its refunds belong to other people's orders
		return
	}
	for i := range refunds {
		r := &refunds[i]
		if r.number != 0 {
			continue
		}
		until, _ := slices.BinarySearchFunc(orders, r.at+1, func(o orderVersion, at int64) int { return cmp.Compare(o.at, at) })
		for order := until - 1; order >= 0; order-- {
			if paid[order].Paid >= Money(r.amount) {
				paid[order].Paid -= Money(r.amount)
				break
			}
		}
	}
}
