package actors

import (
	"slices"

	"footfall/actors/audiences"
	"footfall/actors/residents"
)

// audienceMembers tracks the members of one audience in a shard.
type audienceMembers struct {
	name string
	key  uint32
	// digest identifies the rule with which all customers were last compared, 0 before the first
	// comparison.
	digest uint64
	// customers counts the members, including passivated ones. members has the slots of the
	// resident ones.
	customers uint64
	members   residents.SlotSet
}

func (a *audienceMembers) count(entered bool) {
	if entered {
		a.customers++
	} else {
		a.customers--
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
	if len(st) == 0 {
		return
	}
	st.Members(func(m *audiences.Member) bool {
		if a := d.audiences[m.Key]; a != nil {
			do(a)
		}
		return true
	})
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
			continue
		}
		changed = changed || d.membersOf(a.Key, a.Name).digest != a.Digest
		if d.comparison.running { // some customers are compared with other rules already
			before := d.set.Of(a.Key)
			changed = changed || before == nil || before.Digest != a.Digest
		}
	}
	changed = changed || !slices.Equal(d.purposes, set.Purposes())
	d.purposes = set.Purposes()
	var removed []string
	for key, a := range d.audiences {
		if set.Of(key) == nil {
			removed = append(removed, a.name)
		}
	}
	d.set = set.With(removed...)
	if changed || len(removed) > 0 {
		if d.comparison.running {
			d.comparison.running = false
			d.markMissed(d.comparison.cause)
		}
		d.markMissed(audiences.Time)
	}
	d.publishSizes()
}

// audienceSizes are the numbers of members by audience.
type audienceSizes struct {
	customers map[string]uint64
	// evaluating is set while customers are being compared with changed rules.
	evaluating bool
}

// publishSizes updates the sizes that other goroutines read.
func (d *decisions) publishSizes() {
	if d.set == nil {
		return
	}
	sizes := &audienceSizes{customers: make(map[string]uint64, len(d.audiences)), evaluating: d.comparison.counting}
	for key, a := range d.audiences {
		now := d.set.Of(key)
		if now != nil && !now.Removed {
			sizes.customers[a.name] = a.customers
		}
		sizes.evaluating = sizes.evaluating || now == nil || now.Removed || now.Err == nil && now.Digest != a.digest
	}
	d.shard.sizes.Store(sizes)
}
