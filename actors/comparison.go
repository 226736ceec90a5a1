package actors

import (
	"cmp"
	"slices"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/actors/resync"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// comparison evaluates the audiences for all customers: after rules have changed, at the end of a
// day if a rule depends on the day, and if the previous owner did not list the changed customers.
// Residents come first, then passivated customers, which are loaded only if a membership changes.
//
// It also counts the gaps between shopping days, from which rules estimate how likely a customer is
// to return.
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

	// gaps and customers are the counts of the running comparison, lastGaps and lastCustomers the
	// counts of the previous one.
	gaps          *expression.Gaps
	customers     uint64
	lastGaps      *expression.Gaps
	lastCustomers uint64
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
		sweep: sweep{running: true, run: d.comparison.run + 1}, cause: cause, rewriteDue: d.rewriteDue, gaps: new(expression.Gaps),
		counting: d.comparison.counting, lastGaps: d.comparison.lastGaps, lastCustomers: d.comparison.lastCustomers,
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
	afterImport := d.imports.Advance(d.now, !d.comparison.running, d.shard.isAwaited())
	switch {
	case d.comparison.running:
		return
	case afterImport:
		// The cause is the import even if midnight has passed since. Otherwise destinations would
		// receive every imported customer.
		d.rewriteDue, d.rulesOnly, d.missed = true, false, audiences.Import
	case d.imports.Comparisons == 0 && d.set.Daily() && d.shard.residents.Customers > 2*d.comparison.lastCustomers+minGapCustomers: // the gaps of the first few customers are not representative
		d.requestComparison(audiences.Import)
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
	if s.residents.Complete || p.scanned {
		d.finishComparison()
	}
	return true
}

// minGapCustomers is the number of customers above which a shard first counts their gaps.
const minGapCustomers = 32

// onlyCounts reports whether the running comparison only counts the gaps for a later one.
func (d *decisions) onlyCounts() bool {
	return d.imports.Comparisons > 0 || d.resync.Phase == resync.Counting
}

func (d *decisions) compare(slot uint32) {
	r, p := d.shard.residents, &d.comparison
	if !r.InUse(slot) {
		return
	}
	c := r.At(slot)
	if fold.IsCustomer(bytesString(c.ID()), c.Record()) {
		d.countGaps(c.Value())
	} else if c.MembershipsLen() == 0 {
		c.Set(residents.Compared)
		return
	}
	if c.Has(residents.Compared) {
		return
	}
	if d.onlyCounts() {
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

func (d *decisions) countGaps(v fold.Value) {
	f := d.shard.fold
	d.comparison.customers++
	d.comparison.gaps.Add(v.Record, f.Calendar.Day(f.AsOf(v.Record.LastEvent(), d.shard.host.cfg.Now().UnixMilli())))
}

// needsScan reports whether the comparison waits for customers that are not resident.
func (d *decisions) needsScan() bool {
	s, p := d.shard, &d.comparison
	return p.running && s.state == messages.ShardActive && !s.residents.Complete && !p.scanned && p.next >= s.residents.Slots() &&
		!d.full() && !s.loader.overBudget()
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
	d.countGaps(v)
	if d.onlyCounts() {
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
	if !d.onlyCounts() {
		if d.markRulesCompared(); p.repeats {
			d.endResync()
		}
	}
	p.lastGaps, p.lastCustomers = p.gaps, p.customers
	s.host.gaps.Set(s.id, p.lastGaps)
	d.imports.Compared(d.now)
	*p = comparison{
		sweep: sweep{run: p.run}, lastGaps: p.lastGaps, lastCustomers: p.lastCustomers, counting: p.counting && d.onlyCounts(),
	}
	if d.resync.Phase == resync.Counting {
		d.resync.Phase = resync.Scoring
	}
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

// save stores the state of the comparison in a checkpoint.
func (p *comparison) save(m *footfallv1.CheckpointMeta) {
	m.CountMembers, m.GapsCustomers = p.counting, p.lastCustomers
	if p.lastGaps == nil {
		return
	}
	n := len(p.lastGaps)
	for n > 0 && p.lastGaps[n-1] == 0 {
		n--
	}
	m.Gaps = slices.Clone(p.lastGaps[:n])
}

func (p *comparison) restore(s *shard, m *footfallv1.CheckpointMeta) {
	p.counting, p.lastCustomers = m.GetCountMembers(), m.GetGapsCustomers()
	if len(m.GetGaps()) > 0 {
		p.lastGaps = &expression.Gaps{}
		copy(p.lastGaps[:], m.GetGaps())
		s.host.gaps.Set(s.id, p.lastGaps)
	}
}
