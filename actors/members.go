package actors

import (
	"slices"
	"sync/atomic"

	"footfall/actors/audiences"
	"footfall/actors/residents"
)

// audienceMembers tracks the members of one audience in a shard.
type audienceMembers struct {
	name string
	key  uint32
	// digest identifies the rule with which all customers were last compared, 0 from a change
	// of the rule until the comparison has ended.
	digest uint64
	// settled identifies the rule that is no longer the cause of transitions. It differs from digest
	// while a comparison is repeated after a crash: see settledValue.
	settled uint64
	// customers counts the members, including passivated ones; any goroutine may read it. members
	// has the slots of the resident ones.
	customers atomic.Uint64
	members   residents.SlotSet
}

func (a *audienceMembers) count(entered bool) {
	if entered {
		a.customers.Add(1)
	} else {
		a.customers.Add(^uint64(0))
	}
}

// membersOf returns the entry of an audience, and creates it if necessary.
func (d *decisions) membersOf(key uint32, name string) *audienceMembers {
	a := d.audiences[key]
	if a == nil {
		a = &audienceMembers{name: name, key: key}
		d.audiences[key] = a
	}
	return a
}

// eachMember calls do with each audience of a customer.
func (d *decisions) eachMember(st audiences.State, do func(*audienceMembers)) {
	for key := range st.Keys {
		if a := d.audiences[key]; a != nil {
			do(a)
		}
	}
}

// setAudiences replaces the rules. All customers are compared with changed ones.
func (d *decisions) setAudiences(set *audiences.Set) {
	if set == nil {
		return
	}
	changed := false
	for i := range set.Audiences() {
		a := &set.Audiences()[i]
		if a.Err != nil {
			if m := d.audiences[a.Key]; m != nil { // it misses changes until its rule is fixed
				m.digest, m.settled = 0, 0
			}
			continue
		}
		// Some customers may be decided by this rule before another replaces it, even the previous one.
		if m := d.membersOf(a.Key, a.Name); m.digest != a.Digest {
			if m.digest = 0; m.settled != a.Digest {
				m.settled = 0
			}
			changed = changed || d.set == nil || !d.set.Has(a)
		}
	}
	samePurposes := slices.Equal(d.purposes, set.Purposes())
	d.purposes = set.Purposes()
	var removed []string
	for key, a := range d.audiences {
		if set.Of(key) == nil { // it may return with the same rule after some members have left
			removed, a.digest, a.settled = append(removed, a.name), 0, 0
		}
	}
	d.given, d.set = set, set.With(removed...)
	d.scored, d.unscored = d.set.SplitByScores(d.churnServes)
	if p := &d.comparison; changed || len(removed) > 0 || !samePurposes {
		rulesOnly := samePurposes && (d.missed == audiences.NoCause || d.rulesOnly) && (!p.running || p.rules != nil)
		if p.running {
			p.running = false
			d.markMissed(p.cause)
		}
		d.markMissed(audiences.Time)
		d.rulesOnly = rulesOnly
	}
	d.publishSizes()
}

// audienceSizes are the numbers of members by audience.
type audienceSizes struct {
	customers map[string]*atomic.Uint64
	// evaluating is set while customers are being compared with changed rules.
	evaluating bool
	set        *audiences.Set // as decisions.given
}

// publishSizes updates the list of audiences whose sizes other goroutines read.
func (d *decisions) publishSizes() {
	if d.set == nil {
		return
	}
	sizes := &audienceSizes{customers: make(map[string]*atomic.Uint64, len(d.audiences)), evaluating: d.comparison.counting || d.resync.Running() || d.settling.unsaved != nil, set: d.given}
	for key, a := range d.audiences {
		now := d.set.Of(key)
		if now != nil && !now.Removed {
			sizes.customers[a.name] = &a.customers
		}
		sizes.evaluating = sizes.evaluating || now == nil || now.Removed || now.Err == nil && now.Digest != a.digest
	}
	d.shard.sizes.Store(sizes)
}
