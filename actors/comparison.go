package actors

import (
	"cmp"
	"slices"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/actors/resync"
	"footfall/messages"
)

// comparison evaluates the audiences for all customers: after rules have changed, at the end of a
// day if a rule depends on the day, and if the previous owner did not list the changed customers.
// Residents come first, then passivated customers, which are loaded only if a membership changes.
type comparison struct {
	sweep
	// cause is the default cause of the comparison's transitions.
	cause audiences.Cause
	// rules has the changed rules if only they have to be evaluated; otherwise it is nil.
	rules *audiences.Set
	// retry has the slots whose customers could not be decided because their transitions were being
	// committed.
	retry []uint32
	// visited is set once every customer was compared. last is the sequence of the last resulting
	// transition.
	visited bool
	last    uint64
	// rewriteDue also writes the due times of passivated customers.
	rewriteDue bool
	// repeats is set if the comparison belongs to a resynchronisation.
	repeats bool
	// counting is set while the audience sizes are recounted, from the customers with the flag
	// Compared.
	counting bool

	// customers and lastCustomers count the customers of the running and of the previous comparison.
	customers, lastCustomers uint64
}

// passed reports whether the scan of the store has passed an ID.
func (p *comparison) passed(id string) bool { return p.after != "" && id <= p.after }

// onDayEnded requests a comparison of all customers if a rule depends on the day.
func (d *decisions) onDayEnded() {
	if d.set != nil && d.set.Daily() {
		d.requestComparison(audiences.Time)
	}
}

// startComparison starts a comparison at the first slot.
func (d *decisions) startComparison(cause audiences.Cause) {
	d.comparison = comparison{
		sweep: sweep{running: true, run: d.comparison.run + 1}, cause: cause, rewriteDue: d.rewriteDue,
		counting: d.comparison.counting, lastCustomers: d.comparison.lastCustomers,
		repeats: d.resync.Phase == resync.Deciding,
	}
	if d.rulesOnly {
		d.comparison.rules = d.set.Only(func(a *audiences.Audience) bool { return d.membersOf(a.Key, a.Name).digest != a.Digest })
	}
	d.rewriteDue, d.rulesOnly = false, false
	for c := range d.shard.residents.All {
		c.Unset(residents.Compared)
	}
	if d.comparison.counting {
		for _, a := range d.audiences {
			a.customers.Store(0)
		}
	}
}

// startComparisonIfNeeded starts a comparison if one was requested and none is running.
func (d *decisions) startComparisonIfNeeded() {
	afterImport := d.imports.Advance(d.now, !d.comparison.running && d.shard.host.fits.Load() == 0, d.shard.isAwaited())
	if d.comparison.running {
		return
	}
	if afterImport {
		// The cause is the import even if midnight has passed since. Otherwise destinations would
		// receive every imported customer.
		d.rewriteDue, d.rulesOnly, d.missed = true, false, audiences.Import
	}
	if d.missed != audiences.NoCause {
		d.startComparison(d.missed)
		d.missed = audiences.NoCause
	}
}

// continueComparison compares more residents. It reports false if the time slice ended first.
func (d *decisions) continueComparison(began time.Time) (finished bool) {
	s, p := d.shard, &d.comparison
	if !p.running {
		return true
	}
	for n := 0; p.next < s.residents.Slots(); n++ {
		if d.full() {
			return true
		}
		if d.sliceEnded(began, n) {
			return false
		}
		s.residents.PrefetchAfter(p.next)
		d.compare(p.next)
		p.next++
	}
	// The comparison after a large import scans the store anyway.
	if s.residents.Complete || p.scanned || d.imports.Large && !s.loader.scanning {
		d.finishComparison()
	}
	return true
}

func (d *decisions) compare(slot uint32) {
	r, p := d.shard.residents, &d.comparison
	if !r.InUse(slot) {
		return
	}
	c := r.At(slot)
	if fold.IsCustomer(bytesString(c.ID()), c.Record()) {
		p.customers++
	} else if c.MembershipsLen() == 0 {
		c.Set(residents.Compared)
		return
	}
	if c.Has(residents.Compared) {
		return
	}
	if d.imports.Large { // the comparison after the import decides the customer
		c.Set(residents.Compared)
		return
	}
	if c.Has(residents.Deciding) {
		p.retry = append(p.retry, slot)
	}
	if p.rules != nil && c.Cause() == audiences.NoCause {
		d.decideRules(p.rules, slot, p.cause)
	} else {
		d.decide(slot, p.cause)
	}
}

// needsScan reports whether the comparison waits for customers that are not resident.
func (d *decisions) needsScan() bool {
	s, p := d.shard, &d.comparison
	return p.running && s.state == messages.ShardActive && !s.residents.Complete && !p.scanned && p.next >= s.residents.Slots() &&
		!d.imports.Large && !d.full() && !s.loader.overBudget()
}

// compareStored compares a customer from the scan of the store. It reports false if the shard has
// failed.
func (d *decisions) compareStored(found messages.CustomerRecord) bool {
	s, p := d.shard, &d.comparison
	if slot, ok := s.residents.Find(found.ID); ok {
		if !s.residents.At(slot).Has(residents.Compared) {
			d.compare(slot)
		}
		return true
	}
	v, err := fold.ParseValue(found.ID, found.Value)
	if err != nil {
		s.fail(err)
		return false
	}
	if !fold.IsCustomer(found.ID, v.Record) && len(v.Memberships) == 0 {
		return true
	}
	if p.customers++; d.imports.Large {
		return true
	}
	rules := cmp.Or(p.rules, d.set)
	if changes, due := d.evaluate(rules, found.ID, v, 0); len(d.repeat(found.ID, v, changes)) == 0 && !d.imports.Has(found.ID) {
		if p.counting {
			d.eachMember(v.Memberships, func(a *audienceMembers) { a.count(true) })
		}
		if p.rewriteDue {
			d.due.add(due, found.ID)
		}
		return true
	}
	if !s.loader.add(found.ID, found.Value, false) {
		return false
	}
	slot, _ := s.residents.Find(found.ID)
	d.decideRules(rules, slot, p.cause)
	return true
}

// finishComparison ends the comparison once its transitions are committed.
func (d *decisions) finishComparison() {
	s, p := d.shard, &d.comparison
	p.retry = slices.DeleteFunc(p.retry, func(slot uint32) bool {
		return !s.residents.InUse(slot) || s.residents.At(slot).Has(residents.Compared)
	})
	if len(p.retry) > 0 {
		return
	}
	if !p.visited {
		p.visited, p.last = true, d.lastDecided
	}
	if d.lastApplied < p.last {
		return
	}
	if !d.imports.Large {
		if d.markRulesCompared(); p.repeats {
			d.endResync()
		}
	}
	d.imports.Compared()
	*p = comparison{sweep: sweep{run: p.run}, lastCustomers: p.customers, counting: p.counting && d.imports.Large}
	d.publishSizes()
}

// markRulesCompared settles the current rules, and forgets deleted audiences without members.
func (d *decisions) markRulesCompared() {
	d.settleRules()
	for key, a := range d.audiences {
		if now := d.set.Of(key); a.customers.Load() == 0 && (now == nil || now.Removed) {
			delete(d.audiences, key)
			d.shard.host.cfg.Metrics.deleteAudience(a.name)
		}
	}
}
