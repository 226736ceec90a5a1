package actors

import (
	"slices"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// comparison compares all customers with the audiences: after rules have changed, at the end of a day if a rule depends on it, and if a former owner
// does not say who has changed. The residents come first, then the customers that only the store has; those become resident only if something changes.
//
// It also counts the gaps between shopping days, from which rules tell how likely a customer is to return.
type comparison struct {
	sweep
	// cause is that of transitions that have no other one.
	cause audiences.Cause
	// again are slots whose customers could not be decided, since their transitions were being committed.
	again []uint32
	// visited: every customer was compared, or is in again. last is the last transition that came of it.
	visited bool
	last    uint64
	// moments: the store gets the due moments of the customers that only it has, too.
	moments bool
	// counting: the numbers of members are counted anew, from the customers with flagCompared.
	counting bool

	// gaps and customers are counted meanwhile. counted are the ones of the last comparison, grown is how many customers had been there.
	gaps      *expression.Gaps
	customers uint64
	counted   *expression.Gaps
	grown     uint64

	imports imports
}

// imports delays decisions until an import is complete. With half of their history, customers look absent who are not.
type imports struct {
	customers uint64
	last      uint32 // as decisions.now
	// due is how many comparisons of all customers follow then: one to count the gaps, and one to decide with those of all shards. Until the last
	// one, comparisons only count.
	due int
}

// add notes a customer whom an import has changed. It reports whether the customer is decided after the import. A small import changes nothing about
// the gaps of all; its customers are decided at once.
func (i *imports) add(now uint32, of uint64) bool {
	if i.last, i.customers = now, i.customers+1; i.customers > of/16 {
		i.customers, i.due = 0, 2
	}
	return i.due > 0
}

// importQuiet is the pause after which an import counts as complete. A caller that waits for the decisions has published all of it.
const importQuiet = 5 * time.Second

// compares reports whether the next comparison of all customers is due: the import is complete, and then all shards have had time to count. awaited: a
// caller waits for the decisions.
func (i *imports) compares(now uint32, awaited bool) bool {
	quiet := time.Duration(now-i.last) * time.Millisecond
	return i.due > 0 && quiet >= decideWithin && (i.due == 1 || awaited || quiet >= importQuiet)
}

// passed reports whether the scan of the store has passed an ID.
func (p *comparison) passed(id string) bool { return p.after != "" && id <= p.after }

// dayEnded has all customers compared if a rule depends on the day.
func (d *decisions) dayEnded() {
	if d.set != nil && d.set.Daily() {
		d.compareAll(audiences.Time)
	}
}

// begin starts from the beginning.
func (d *decisions) begin(cause audiences.Cause) {
	d.comparison = comparison{
		sweep: sweep{running: true, run: d.comparison.run + 1}, cause: cause, moments: d.moments, gaps: new(expression.Gaps),
		counting: d.comparison.counting, counted: d.comparison.counted, grown: d.comparison.grown, imports: d.comparison.imports,
	}
	d.moments = false
	for c := range d.shard.residents.All {
		c.Unset(residents.Compared)
	}
	if d.comparison.counting {
		for _, a := range d.audiences {
			a.customers = 0
		}
	}
}

// beginComparison begins a comparison if one is necessary, and none is under way.
func (d *decisions) beginComparison() {
	if d.comparison.running {
		return
	}
	switch i := &d.comparison.imports; {
	case i.compares(d.now, d.shard.awaited()):
		i.due--
		// The cause is the import, also if midnight has passed since: otherwise destinations would get every imported customer.
		d.moments, d.missed = true, audiences.Import
	case i.due == 0 && d.set.Daily() && d.shard.residents.Customers > 2*d.comparison.grown+minGrown: // the gaps of the few first customers say little
		d.compareAll(audiences.Import)
	}
	if d.missed != audiences.NoCause {
		d.begin(d.missed)
		d.missed = audiences.NoCause
	}
}

// compareSome continues the comparison. It reports whether it has done all that is possible now.
func (d *decisions) compareSome(began time.Time) (finished bool) {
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
		d.compare(p.next)
		p.next++
	}
	if s.residents.Complete || p.scanned {
		d.finishComparison()
	}
	return true
}

// minGrown is how many customers a shard has before their gaps are counted first.
const minGrown = 32

func (d *decisions) compare(slot uint32) {
	r, p := d.shard.residents, &d.comparison
	if !r.InUse(slot) {
		return
	}
	c := r.At(slot)
	if fold.IsCustomer(bytesString(c.ID()), c.Record()) {
		d.count(c.Value())
	} else if c.MembershipsLen() == 0 {
		c.Set(residents.Compared)
		return
	}
	if c.Has(residents.Compared) {
		return
	}
	if p.imports.due > 0 {
		c.Set(residents.Compared)
		return
	}
	if c.Has(residents.Deciding) {
		p.again = append(p.again, slot)
	}
	d.decide(slot, p.cause)
}

func (d *decisions) count(v fold.Value) {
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

// compareStored compares a customer that the scan of the store has found. It reports whether the shard still works.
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
	d.count(v)
	if p.imports.due > 0 {
		return true
	}
	if changes, due := d.evaluate(found.ID, v, audiences.NoCause); len(changes) == 0 {
		if p.counting {
			d.eachMember(v.Memberships, func(a *audienceMembers) { a.customers++ })
		}
		if p.moments {
			d.due.add(due, found.ID)
		}
		return true
	}
	if !s.loader.add(found.ID, found.Value, false) {
		return false
	}
	slot, _ := s.residents.Find(found.ID)
	d.decide(slot, p.cause)
	return true
}

// finishComparison ends the comparison once its transitions are committed. From then on the present rules are those that everybody was compared with.
func (d *decisions) finishComparison() {
	s, p := d.shard, &d.comparison
	p.again = slices.DeleteFunc(p.again, func(slot uint32) bool {
		return !s.residents.InUse(slot) || s.residents.At(slot).Has(residents.Compared)
	})
	if len(p.again) > 0 {
		return
	}
	if !p.visited {
		p.visited, p.last = true, d.drawn
	}
	if d.applied < p.last {
		return
	}
	if p.imports.due == 0 {
		d.compared()
	}
	p.counted, p.grown = p.gaps, p.customers
	s.host.setGaps(s.id, p.counted)
	p.imports.last = d.now
	*p = comparison{
		sweep: sweep{run: p.run}, counted: p.counted, grown: p.grown, imports: p.imports, counting: p.counting && p.imports.due > 0,
	}
	d.publish()
}

// compared notes that every customer was compared with the present rules.
func (d *decisions) compared() {
	for i := range d.set.Audiences() {
		if a := &d.set.Audiences()[i]; a.Err == nil {
			d.of(a.Key, a.Name).digest = a.Digest
		}
	}
	for key, a := range d.audiences {
		if now := d.set.Of(key); a.customers == 0 && (now == nil || now.Removed) {
			delete(d.audiences, key)
			d.shard.host.cfg.Metrics.forget(a.name)
		}
	}
}

// meta stores the state of the comparison in a checkpoint.
func (p *comparison) meta(m *footfallv1.CheckpointMeta) {
	m.CountMembers, m.GapsCustomers = p.counting, p.grown
	if p.counted == nil {
		return
	}
	n := len(p.counted)
	for n > 0 && p.counted[n-1] == 0 {
		n--
	}
	m.Gaps = slices.Clone(p.counted[:n])
}

func (p *comparison) restore(s *shard, m *footfallv1.CheckpointMeta) {
	p.counting, p.grown = m.GetCountMembers(), m.GetGapsCustomers()
	if len(m.GetGaps()) > 0 {
		p.counted = &expression.Gaps{}
		copy(p.counted[:], m.GetGaps())
		s.host.setGaps(s.id, p.counted)
	}
}

// setGaps replaces the gaps of a shard, and adds up those of the node.
func (h *Host) setGaps(shard int, gaps *expression.Gaps) {
	h.gapsMu.Lock()
	defer h.gapsMu.Unlock()
	h.shardGaps[shard] = gaps
	sum := &expression.Gaps{}
	for _, one := range h.shardGaps {
		if one != nil {
			for i, n := range one {
				sum[i] += n
			}
		}
	}
	h.gaps.Store(sum)
}
