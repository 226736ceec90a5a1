package imports

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/spill"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// group has the orders with one number and their refunds, of both sides. A number may belong to
// several orders, such as the receipts of several tills.
type group struct {
	records []*record
	// fileOrders are sorted by time.
	fileOrders, fileRefunds, clusterOrders, clusterRefunds []*record
	// byKey finds the cluster's records in a large group, and byID the files' orders. Both are nil in
	// a small one.
	byKey map[uint64]*record
	byID  map[string][]*record
}

// smallGroup is the number of records up to which a linear search is faster than a map.
const smallGroup = 16

func (g *group) set(records []*record) {
	g.records, g.byKey, g.byID = append(g.records[:0], records...), nil, nil
	g.fileOrders, g.fileRefunds, g.clusterOrders, g.clusterRefunds = g.fileOrders[:0], g.fileRefunds[:0], g.clusterOrders[:0], g.clusterRefunds[:0]
	if len(records) > smallGroup {
		g.byKey, g.byID = map[uint64]*record{}, map[string][]*record{}
	}
	for _, r := range records {
		switch {
		case r.origin == inFiles && r.refund:
			g.fileRefunds = append(g.fileRefunds, r)
		case r.origin == inFiles:
			if g.fileOrders = append(g.fileOrders, r); g.byID != nil {
				g.byID[r.id] = append(g.byID[r.id], r)
			}
		case r.refund:
			g.clusterRefunds = append(g.clusterRefunds, r)
		default:
			g.clusterOrders = append(g.clusterOrders, r)
		}
		if r.origin != inFiles && g.byKey != nil {
			for id := range strings.SplitSeq(r.customer+"\x00"+r.otherIDs, "\x00") {
				if key := eventKey(id, r.id, r.refund); id != "" && (g.byKey[key] == nil || r.precedes(g.byKey[key])) {
					g.byKey[key] = r
				}
			}
		}
	}
	if len(g.fileOrders) > 1 {
		slices.SortFunc(g.fileOrders, func(a, b *record) int { return cmp.Compare(a.at, b.at) })
	}
}

// precedes chooses among a customer's orders with one number and several event IDs.
func (r *record) precedes(other *record) bool {
	return cmp.Or(cmp.Compare(r.state, other.state), cmp.Compare(r.eventID, other.eventID)) < 0
}

// inCluster returns the cluster's order or refund with a customer and an ID, or nil.
func (g *group) inCluster(customer, id string, refund bool) (found *record) {
	if g.byKey != nil {
		return g.byKey[eventKey(customer, id, refund)]
	}
	list := g.clusterOrders
	if refund {
		list = g.clusterRefunds
	}
	for _, r := range list {
		if r.id == id && r.belongsTo(customer) && (found == nil || r.precedes(found)) {
			found = r
		}
	}
	return found
}

// fileOrdersAround returns the files' orders within a day and a bit of a time.
func (g *group) fileOrdersAround(at int64) []*record {
	const reach = 26 * int64(time.Hour/time.Millisecond)
	byTime := func(r *record, at int64) int { return cmp.Compare(r.at, at) }
	from, _ := slices.BinarySearchFunc(g.fileOrders, at-reach, byTime)
	to, _ := slices.BinarySearchFunc(g.fileOrders, at+reach, byTime)
	return g.fileOrders[from:to]
}

// fileOrderOf returns the files' order that a refund of the files belongs to, or nil.
func (g *group) fileOrderOf(refund *record) *record {
	return g.findFileOrder(refund.order, func(o *record) bool { return o.customer == refund.customer })
}

// findFileOrder returns an order of the files with an ID for which match is true, or nil.
func (g *group) findFileOrder(id string, match func(*record) bool) *record {
	list := g.fileOrders
	if g.byID != nil {
		list = g.byID[id]
	}
	return find(list, func(o *record) bool { return o.id == id && match(o) })
}

func find(list []*record, match func(*record) bool) *record {
	if n := slices.IndexFunc(list, match); n >= 0 {
		return list[n]
	}
	return nil
}

// Clocks of a shop and of its tracker differ, and exports round times. These tolerances are in
// milliseconds.
const (
	timeTolerance = 60_000
	dayTolerance  = 600_000
)

func distance(a, b *record) int64 { return max(a.at-b.at, b.at-a.at) }

func (c *comparison) sameDay(a, b *record) bool {
	return distance(a, b) < dayTolerance || c.midnight(a.at).Equal(c.midnight(b.at))
}

// sameTime reports whether two records have the same time. A date without a time equals every
// time of its day.
func (c *comparison) sameTime(a, b *record) bool {
	return distance(a, b) < timeTolerance || (c.isDate(a.at) || c.isDate(b.at)) && c.sameDay(a, b)
}

// isDate reports whether a time stands for a whole day: package orders reads a date as noon, and
// exports write it as midnight.
func (c *comparison) isDate(at int64) bool {
	hour, minute, second := time.UnixMilli(at).In(c.zone()).Clock()
	return hour%12 == 0 && minute == 0 && second == 0 && at%1000 == 0
}

func sameStore(a, b *record) bool { return a.store == b.store || a.store == "" || b.store == "" }

// isNewer reports whether the cluster's record would overrule a restatement of the import.
func (c *comparison) isNewer(r *record) bool { return r.version > c.asOfMs }

// reconcile decides about the records of a group, and accounts for their money.
func (c *comparison) reconcile(g *group) {
	for _, f := range g.records {
		if f.origin == inFiles {
			if f.match = g.inCluster(f.customer, f.id, f.refund); f.match != nil && (f.match.match == nil || f.state == counts) {
				f.match.match = f
			}
			if f.state == excluded && f.match != nil && !c.sameTime(f, f.match) {
				f.state = unknown // a later row with the order's number, such as a fee
			}
		}
	}
	for _, r := range g.clusterOrders {
		if r.match == nil && r.state == counts {
			c.reconcileStray(g, r)
		}
	}
	for _, f := range g.fileOrders {
		c.reconcileOrder(f)
	}
	for _, r := range g.clusterRefunds {
		if r.match == nil && r.state == counts {
			c.reconcileStrayRefund(g, r)
		}
	}
	for _, f := range g.fileRefunds {
		c.reconcileRefund(g, f)
	}
	c.repeatVoids(g)
	// An order is voided after its refunds, so that an interrupted import finds the move again.
	for _, r := range g.clusterOrders {
		if r.fate == isMoved || r.fate == isWithdrawn {
			c.void(r)
		}
	}
	for _, f := range g.fileOrders {
		if f.state == counts && f.fate == isNew {
			c.fresh++
			if c.checkOutdated(f); c.refused[f.id] == reasonErased {
				c.erased++
			}
		} else if f.state == counts && f.fate == isUnchanged {
			c.unchanged++
		}
	}
	c.account(g)
}

// reconcileStray decides about an order of the cluster that the files lack under its customer.
func (c *comparison) reconcileStray(g *group, r *record) {
	f := c.findTwin(g, r)
	switch r.twin = f; {
	case f == nil && r.origin == earlierReading:
		c.withdraw(nil, r)
	case f == nil:
		if g.findFileOrder(r.id, func(f *record) bool { return f.state == unknown }) == nil {
			c.checkMissing(r)
		}
	case c.isNewer(r) || f.match != nil && c.isNewer(f.match) && (f.match.state == counts) != (f.state == counts):
		c.overrule(f, r)
		if f.match != nil {
			c.newestVersion = max(c.newestVersion, f.match.version)
		}
	case f.state != counts:
		c.withdraw(f, r)
	default:
		r.fate, f.fate = isMoved, isMoved
		c.list(movedList, f, r, "")
		if !r.belongsTo(f.customer) && len(c.movedTo) < maxLookup {
			c.movedTo[strings.Clone(r.customer)] = strings.Clone(f.customer)
		}
	}
}

// repeatVoids restates the voids of other imports that the files agree with. Otherwise undoing such
// an import would bring back an order that this one has as unpaid, or under another customer.
func (c *comparison) repeatVoids(g *group) {
	for _, r := range g.records {
		if r.origin != otherImport || r.state != cancelled || c.isNewer(r) || r.refund && r.match != nil {
			continue
		}
		order := r
		if r.refund { // which has the order's ID if it is its refunded total
			if order = g.inCluster(r.customer, r.id, false); order == nil {
				continue
			}
		}
		var agreed bool
		switch f := order.match; {
		case f == nil:
			agreed = slices.ContainsFunc(g.fileOrdersAround(order.at), func(f *record) bool {
				return f.state != unknown && !f.unnumbered && f.fate != isOverruled && c.sameTime(f, order)
			})
		case f.state == counts:
			agreed = r.refund && c.readsRefunds && r.at <= c.asOfMs
		default:
			agreed = f.state != unknown
		}
		if agreed {
			c.void(r)
		}
	}
}

// findTwin returns the files' order that is the cluster's under another customer or ID, or nil. It
// notes a doubt if the files have the number for an order that the cluster lacks, and that differs
// in more than its customer.
func (c *comparison) findTwin(g *group, r *record) *record {
	if len(g.fileOrders) == 0 || g.fileOrders[0].unnumbered {
		return nil
	}
	near := g.fileOrdersAround(r.at)
	f := find(near, func(f *record) bool {
		// Exports may clear the amount of a cancelled order. Then only an exact time identifies it.
		cleared := f.state != counts && f.amount == 0 && !c.isDate(f.at) && !c.isDate(r.at)
		sameOrder := f.id == r.id && r.belongsTo(f.customer) // under a second event ID
		return f.state != unknown && (f.amount == r.amount || cleared || sameOrder) && sameStore(f, r) && c.sameTime(f, r)
	})
	if f != nil {
		return f
	}
	onItsDay := slices.ContainsFunc(near, func(f *record) bool { return c.sameDay(f, r) })
	f = g.findFileOrder(r.id, func(f *record) bool {
		return f.state == counts && (f.match == nil || f.match.state != counts) && (!onItsDay || c.sameDay(f, r) && sameStore(f, r))
	})
	if c.numbers == orders.Unique {
		return f
	}
	if f != nil && c.mayDoubt(r) {
		c.collide(f, r)
	}
	return nil
}

// mayDoubt reports whether it is a doubt that the cluster's record has the number of a different order.
// It is not if the mapping or an earlier run has settled that, or if the files are the same.
func (c *comparison) mayDoubt(r *record) bool {
	return c.numbers == "" && c.known.previous == nil && r.origin != earlierReading && r.origin != thisImport
}

// checkMissing lists a record that the files lack, if they should have it.
func (c *comparison) checkMissing(r *record) {
	switch {
	case !c.days.has(r.at), !r.refund && !c.files.orders.set:
	case r.origin == live && r.at > c.exported:
	case !r.refund && !c.files.coversStore(r.store):
		c.otherStores++
	case c.options.WithdrawMissing:
		c.withdraw(nil, r)
	case r.at < c.times.first && !c.isDate(c.times.first):
		r.fate = isMissing
		c.list(missingList, nil, r, "; the files begin later that day")
	case r.at > c.times.last && !c.isDate(c.times.last):
		r.fate = isMissing
		c.list(missingList, nil, r, "; the files end earlier that day")
	default:
		r.fate = isMissing
		c.list(missingList, nil, r, "")
	}
}

func (c *comparison) withdraw(file, cluster *record) {
	cluster.fate = isWithdrawn
	c.list(withdrawnList, file, cluster, "")
}

// overrule records that the cluster's version stays, although the files' differs.
func (c *comparison) overrule(file, cluster *record) {
	if cluster.fate = isOverruled; file != nil {
		file.fate = isOverruled
	}
	c.newestVersion = max(c.newestVersion, cluster.version)
	c.list(newerList, file, cluster, "")
}

// reconcileOrder decides about an order of the files.
func (c *comparison) reconcileOrder(f *record) {
	r := f.match
	switch {
	case f.state == unknown:
		if r != nil && r.state == counts && r.origin == earlierReading {
			c.withdraw(f, r)
		}
		return
	case f.fate != undecided: // by its twin
	case r == nil:
		f.fate = isNew
	case r.match != f: // the files have the order again, and there it counts
	case r.state != counts && f.state != counts:
	case f.state != counts && c.isNewer(r), r.state != counts && c.isNewer(r):
		c.overrule(f, r)
	case f.state != counts:
		c.withdraw(f, r)
	case r.state == counts && f.amount == r.amount && c.sameTime(f, r) && sameStore(f, r):
		f.fate = isUnchanged
	case !c.isNewer(r):
		f.fate = isChanged
		c.list(changedList, f, r, "")
	case f.amount == r.amount && c.sameDay(f, r) && sameStore(f, r):
		f.fate = isUnchanged // it came live, a little after its own time
	default:
		c.overrule(f, r)
	}
	if r != nil && r.state == counts && c.mayDoubt(r) && (!c.sameDay(f, r) || !sameStore(f, r) && (f.amount != r.amount || !c.sameTime(f, r))) {
		c.collide(f, r)
	}
	if f.state == counts || f.state == cancelled {
		// Sending an order that cannot move would count it twice.
		c.decideSending(f, nil, f.fate == isOverruled && (r == nil || r.state != counts))
	}
}

// decideSending omits the event of a record if it is blocked, or if this import has written it. order
// is the cluster's order of a refund, if there is one.
func (c *comparison) decideSending(f, order *record, blocked bool) {
	r := f.match
	written := r != nil && r.origin == thisImport && r.version >= c.asOfMs && r.state == f.state &&
		(f.state == cancelled || r.amount == f.amount && r.at == f.at)
	// A live order with its own event ID stays as it is, so that renamed does not grow with the files.
	if blocked || written || f.fate == isUnchanged && r.origin == live && r.eventID != "" {
		c.omit = append(c.omit, eventKey(f.customer, f.id, f.refund))
		return
	}
	c.wanted++
	var ids eventIDs
	if r := cmp.Or(r, order); r != nil && r.customer != f.customer && strings.HasPrefix(f.customer, messages.GuestPrefix) {
		ids.customer = strings.Clone(r.customer)
	}
	if r != nil {
		ids.event = strings.Clone(r.eventID)
	}
	if ids != (eventIDs{}) {
		c.renamed[eventKey(f.customer, f.id, f.refund)] = ids
	}
}

// reconcileRefund decides about a refund of the files.
func (c *comparison) reconcileRefund(g *group, f *record) {
	r, order := f.match, g.fileOrderOf(f)
	if order != nil && order.fate == isOverruled && (order.match == nil || order.match.state != counts) {
		f.fate = isOverruled // like its order
	}
	blocked := f.fate == isOverruled
	switch {
	case f.fate != undecided:
	case r != nil && r.state == counts && r.amount == f.amount:
	case r != nil && c.isNewer(r):
		c.overrule(f, r)
	case r != nil, order != nil && order.fate == isUnchanged && order.match.applied < f.amount:
		if c.list(changedList, f, r, ""); order != nil && order.fate == isUnchanged {
			order.fate = isChanged
		}
	}
	if order == nil && r != nil && r.state == counts && c.mayDoubt(r) && !c.sameDay(f, r) {
		c.collide(f, r)
	}
	c.decideSending(f, g.inCluster(f.customer, f.order, false), blocked)
}

// reconcileStrayRefund decides about a refund of the cluster that the files lack under its customer.
func (c *comparison) reconcileStrayRefund(g *group, r *record) {
	var order, file *record // the refund's order in the cluster and in the files
	if r.order != "" {
		if order = g.inCluster(r.customer, r.order, false); order != nil {
			file = order.match
		}
	}
	switch {
	case order != nil && order.fate == isMoved:
		if c.moveRefund(g, r, order) {
			return
		}
	case r.origin == earlierReading:
		c.withdraw(nil, r)
	case order != nil && order.fate == isWithdrawn && (r.origin != live || order.twin == nil && file == nil):
		r.fate = isWithdrawn // with its order
	case order != nil && file != nil && file.state == counts && order.state == counts:
		c.checkRefundGone(r, file)
	case order != nil:
	default:
		f := find(g.fileRefunds, func(f *record) bool { return f.id == r.id && !f.unnumbered && f.amount == r.amount && c.sameTime(f, r) })
		switch r.twin = f; {
		case f != nil && c.isNewer(r):
			c.overrule(f, r)
		case f != nil:
			r.fate, f.fate = isMoved, isMoved
			c.list(movedList, f, r, "")
		case c.days.has(r.at):
			c.buffer = r.encode(c.buffer[:0])
			c.loose.Add(nil, c.buffer)
		}
	}
	if r.fate == isMoved || r.fate == isWithdrawn {
		c.void(r)
	}
}

// reconcileLoose decides about a refund of the files' days that belongs to none of their orders. It
// has no store, so it only concerns files that cover all stores.
func (c *comparison) reconcileLoose(r *record) {
	if r.origin == otherImport && c.files.refunds.set {
		c.checkMissing(r)
	}
	switch {
	case r.fate == isWithdrawn:
		c.void(r)
	case r.fate == isMissing:
		c.count(r, reasonMissing, false)
	case r.order == "":
		c.count(r, reasonRefunds, false)
	}
}

// isTotal reports whether a refund is the refunded total of an imported order.
func (r *record) isTotal() bool { return r.origin != live && r.id == r.order }

// checkRefundGone decides about a refund that the files lack, although they have its order. Live
// refunds stay: the fold weighs them against imported ones.
func (c *comparison) checkRefundGone(r, order *record) {
	switch {
	case r.origin != otherImport || !c.readsRefunds || r.at > c.asOfMs:
	case !r.isTotal():
		if c.files.refunds.set {
			c.checkMissing(r)
		}
	case c.isNewer(r):
		c.overrule(nil, r)
	default:
		if c.withdraw(nil, r); order.fate == isUnchanged {
			order.fate = isChanged
		}
	}
}

// moveRefund lets a refund follow its order, unless the files have their own version of it. The copy
// is a restatement, so that an undo takes it back. If only the order's number changes, the copy
// replaces the refund, which then must not be voided.
func (c *comparison) moveRefund(g *group, r, from *record) (replaced bool) {
	r.fate = isMoved
	to := from.twin
	inFiles := func(r *record) bool {
		return slices.ContainsFunc(g.fileRefunds, func(f *record) bool { return f.id == r.id && f.customer == to.customer })
	}
	if r.origin == earlierReading || r.isTotal() && c.readsRefunds || inFiles(r) {
		return false
	}
	refund := &footfallv1.Refund{}
	amount := r.amount
	if r.origin == live && r.at <= c.asOfMs {
		// Single imported refunds cover live ones, but would not cover their copies.
		var covering int64
		for _, f := range g.fileRefunds {
			if f.order == to.id && f.customer == to.customer && !f.isTotal() {
				covering += f.amount
			}
		}
		for _, other := range g.clusterRefunds {
			switch {
			case other.customer != r.customer || other.order != r.order || other.state != counts || other.isTotal():
			case other.origin == otherImport && !inFiles(other):
				covering += other.amount
			case other.origin == live && other.at <= c.asOfMs && other.id < r.id && !inFiles(other):
				covering -= other.amount
			}
		}
		amount -= max(covering, 0)
	}
	if amount <= 0 {
		return false
	}
	if amount == r.amount {
		c.err = cmp.Or(c.err, refund.UnmarshalVT([]byte(r.lines)))
	}
	refund.BasketId, refund.Amount = to.id, messages.FormatMoney(amount)
	customer, asOf := to.customer, c.asOfMs
	if replaced = r.belongsTo(customer); replaced {
		customer, asOf = r.customer, max(asOf, r.version)
	}
	c.addEvent(c.copies, &footfallv1.Event{
		EventId: r.id, CustomerId: customer, Time: timestamppb.New(time.UnixMilli(r.at)), Kind: &footfallv1.Event_Refund{Refund: refund},
	}, asOf)
	return replaced
}

// void withdraws a record of the cluster, unless another step does. The void is as new as the
// record, because the decision to withdraw it has already considered its age.
func (c *comparison) void(r *record) {
	if r.origin == earlierReading || r.match != nil && r.match.state == cancelled {
		return
	}
	void := &footfallv1.Void{}
	if r.refund {
		void.Kind = "refund"
	}
	c.addEvent(c.voids, &footfallv1.Event{
		EventId: cmp.Or(r.eventID, r.id), CustomerId: r.customer, Time: timestamppb.New(time.UnixMilli(r.at)), Kind: &footfallv1.Event_Void{Void: void},
	}, max(c.asOfMs, r.version))
}

func (c *comparison) addEvent(to *spill.List, ev *footfallv1.Event, asOf int64) {
	ev.Import = &footfallv1.Import{Id: c.id, AsOf: timestamppb.New(time.UnixMilli(asOf))}
	encoded, err := ev.MarshalVT()
	c.err = cmp.Or(c.err, err)
	to.Add(nil, encoded)
}
