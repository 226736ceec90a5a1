package behavior

import (
	"encoding/binary"
	"maps"
	"slices"
)

// settle assigns refunds to orders again after an item has changed, and updates the summary.
// numbers are the order numbers that the item had and has.
//
// A refund that names an order only depends on the items with that number. One that names none
// depends on all earlier orders, so a change up to its day settles the whole history.
func (l *ledger) settle(changed *item, numbers []uint64) {
	p := l.person
	for _, number := range numbers {
		if number == 0 {
			continue
		}
		refunds := l.find(func(it *item) bool { return it.isLive(Refund) && it.version().number == number }, indexKeyOf(keyRefunds, number))
		if len(refunds) == 0 && changed.kind == Purchase {
			continue
		}
		l.settleNumber(l.find(func(it *item) bool { return it.isLive(Purchase) && it.version().number == number },
			indexKeyOf(keyOrder, number), indexKeyOf(keyNumber, number)), refunds)
	}
	shared, t := p.shared, p.refundTotals
	reachesUnnamed := slices.ContainsFunc(l.touched, func(it *item) bool {
		return slices.ContainsFunc([]effect{it.stored, it.effect()}, func(e effect) bool {
			return e.unnamed || e.live && it.kind == Purchase && t.unnamed > 0 && e.at.day() <= t.lastUnnamedDay
		})
	})
	if shared || !reachesUnnamed {
		if l.summarize(); p.shared == shared || p.refundTotals.unnamed == 0 {
			return
		}
	}
	l.settleAll()
}

// settleAll assigns all refunds to orders, and updates the summary.
func (l *ledger) settleAll() {
	type group struct{ orders, refunds []*item }
	var all group
	byNumber := map[uint64]*group{}
	items := l.all()
	for _, it := range items {
		l.touch(it)
		it.settlement = settlement{}
		switch {
		case it.isLive(Purchase):
			all.orders = append(all.orders, it)
		case !it.isLive(Refund):
		case it.version().number == 0:
			all.refunds = append(all.refunds, it)
		case byNumber[it.version().number] == nil:
			byNumber[it.version().number] = &group{refunds: []*item{it}}
		default:
			g := byNumber[it.version().number]
			g.refunds = append(g.refunds, it)
		}
	}
	for _, o := range all.orders {
		if g := byNumber[o.version().number]; g != nil {
			g.orders = append(g.orders, o)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(byNumber)) {
		l.settleNumber(byNumber[number].orders, byNumber[number].refunds)
	}
	settleUnnamed(all.orders, all.refunds)
	l.summarize()
}

// settleNumber assigns the refunds that name a number to the orders that have it. An order that was
// delivered in several parts has several events.
func (l *ledger) settleNumber(orders, refunds []*item) {
	for _, it := range slices.Concat(orders, refunds) {
		l.touch(it)
		it.settlement = settlement{}
	}
	slices.SortFunc(orders, compareItems)
	slices.SortFunc(refunds, compareItems)
	rankRefunds(refunds)
	for _, r := range refunds {
		if r.matched = len(orders) > 0; !r.outranked {
			repay(r, orders)
		}
	}
}

// rankRefunds finds the refunds of an order whose money is reported twice, under different IDs.
// Refunds from web pages (revision 0) yield to all others. Single imported refunds cover live ones.
// An imported total, whose ID is the order's number, covers both: a live refund becomes an imported
// one when an import moves it to another customer.
func rankRefunds(refunds []*item) {
	served := slices.ContainsFunc(refunds, func(r *item) bool { return r.version().revision > 0 })
	for _, r := range refunds {
		r.outranked = served && r.version().revision == 0
	}
	isLive := func(r *item) bool { return r.version().source == 0 }
	isTotal := func(r *item) bool { return !isLive(r) && r.id == r.version().number }
	coverRefunds(refunds, func(r *item) bool { return !isLive(r) && !isTotal(r) }, isLive)
	coverRefunds(refunds, isTotal, func(r *item) bool { return !isTotal(r) })
}

// coverRefunds compares imported refunds with the other ones up to the time of their export, and
// lets the larger sum count.
func coverRefunds(refunds []*item, isImported, isOther func(*item) bool) {
	var imported, covered, asOf int64
	for _, r := range refunds {
		if v := r.version(); isImported(r) {
			imported, asOf = imported+v.amount, max(asOf, v.asOf)
		}
	}
	isCovered := func(r *item) bool { return isOther(r) && r.version().at.time() <= asOf && !r.outranked }
	for _, r := range refunds {
		if isCovered(r) {
			covered += r.version().amount
		}
	}
	for _, r := range refunds {
		if imported > covered && isCovered(r) || imported <= covered && isImported(r) {
			r.outranked = true
		}
	}
}

// settleUnnamed assigns the refunds that name no order, by time. Each reduces the newest order up
// to its time that is large enough, or else several orders. Refunds of a shared ID reduce none.
func settleUnnamed(orders, refunds []*item) {
	if len(refunds) == 0 {
		return
	}
	perDay := map[int32]int{}
	for _, o := range orders {
		if v := o.version(); counts(v.amount, o.repaid) {
			if perDay[v.at.day()]++; perDay[v.at.day()] > SharedOrders {
				return
			}
		}
	}
	slices.SortFunc(orders, compareItems)
	slices.SortFunc(refunds, compareItems)
	earlier := 0
	for _, r := range refunds {
		for earlier < len(orders) && orders[earlier].version().at <= r.version().at {
			earlier++
		}
		candidates := orders[:earlier]
		for i, o := range slices.Backward(candidates) {
			if o.rest() >= r.version().amount {
				candidates = candidates[i : i+1]
				break
			}
		}
		repay(r, candidates)
		r.matched = r.repaid > 0
	}
}

// rest returns the amount of an order that was not repaid, or the held amount of a refund.
func (it *item) rest() int64 { return it.version().amount - it.repaid }

// repay lets a refund reduce orders, which are sorted by time: first the lines that it names, then
// whole orders, the newest first.
func repay(refund *item, orders []*item) {
	var named Order
	refund.order(&named)
	if wanted := named.Lines(nil); len(wanted) > 0 {
		for _, o := range slices.Backward(orders) {
			returnLines(refund, wanted, o)
		}
	}
	for _, o := range slices.Backward(orders) {
		part := max(0, min(refund.rest(), o.rest()))
		o.repaid += part
		refund.repaid += part
	}
}

// returnLines takes the wanted lines of a refund back from an order, and reduces wanted by them.
func returnLines(refund *item, wanted []OrderLine, o *item) {
	var order Order
	o.order(&order)
	lines, returns := order.linesWithReturns(nil), []byte(o.returns)
	for k := range wanted {
		w := &wanted[k]
		for i := range lines {
			l := &lines[i]
			if l.ProductID != w.ProductID {
				continue
			}
			amount := max(0, min(w.Amount, l.Amount-l.Repaid, o.rest(), refund.rest()))
			quantity := min(w.Quantity, l.Quantity-l.Returned)
			if amount == 0 && quantity == 0 {
				continue
			}
			returns = appendScaled(appendScaled(binary.AppendUvarint(returns, uint64(i)), amount, cent), quantity, piece)
			l.Repaid, l.Returned = l.Repaid+amount, l.Returned+quantity
			w.Amount, w.Quantity = w.Amount-amount, w.Quantity-quantity
			o.repaid, refund.repaid = o.repaid+amount, refund.repaid+amount
		}
	}
	o.returns = string(returns)
}
