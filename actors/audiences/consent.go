package audiences

import (
	"slices"

	"footfall/actors/audiences/expression"
	"footfall/messages/footfallv1"
)

// ConsentCause is the cause of a transition that reports a member's changed consent.
const ConsentCause = "consent"

// WithPurposes returns a set that also tracks the consent of members to the purposes of
// destinations.
//
// A destination with a purpose sees an audience as its consenting members. Each membership lists
// the purposes that lack consent, and a change of that list is a transition of its own, which only
// destinations with that purpose receive. So the list is as durable as the membership.
func (s *Set) WithPurposes(purposes []string) *Set {
	out := *s
	out.purposes = slices.Compact(slices.Sorted(slices.Values(purposes)))
	return &out
}

// Purposes returns the tracked purposes, sorted.
func (s *Set) Purposes() []string { return s.purposes }

// routeExits gives the exits among changes the routing of their entries, so that a destination
// that has received an entry also receives its exit.
func routeExits(st State, changes []Change) {
	for i := range changes {
		if c := &changes[i]; !c.Entered && c.Routing == nil {
			e := st.find(c.Audience.Key)
			m, _ := e.decode()
			c.Routing = &footfallv1.TransitionRouting{Entry: m.Entry, EntryCause: m.Cause.String(), WithoutConsent: m.WithoutConsent}
		}
	}
}

func indexOfChange(changes []Change, key uint32) int {
	return slices.IndexFunc(changes, func(c Change) bool { return c.Audience.Key == key })
}

// decideConsent sets the routing of the entries from index first on, and appends a change for each
// remaining membership and each purpose whose consent has changed. expires is when the first of a
// member's consents ends, in Unix milliseconds; 0 for never.
func (s *Set) decideConsent(st State, f *expression.Facts, changes []Change, first int) (_ []Change, expires int64) {
	if len(st) == 0 && len(changes) == first {
		return changes, 0
	}
	var lacking []string
	for _, purpose := range s.purposes {
		if granted, until := f.Consent(purpose); granted {
			expires = earliest(expires, until)
		} else {
			lacking = append(lacking, purpose)
		}
	}
	for i := first; i < len(changes); i++ {
		if changes[i].Entered && len(lacking) > 0 {
			changes[i].Routing = &footfallv1.TransitionRouting{WithoutConsent: lacking}
		}
	}
	for e := range st.entries() {
		a := find(s.rules, e.key)
		if !e.member() || a == nil || indexOfChange(changes[first:], e.key) >= 0 {
			continue
		}
		m, _ := e.decode()
		for _, purpose := range s.purposes {
			granted := !slices.Contains(lacking, purpose)
			if had := !slices.Contains(m.WithoutConsent, purpose); had == granted {
				continue
			}
			c := Change{Audience: a, Entered: granted, Routing: &footfallv1.TransitionRouting{
				Purpose: purpose, Entry: m.Entry, EntryCause: m.Cause.String(),
			}}
			if granted && a.Err == nil {
				c.Values = a.where.Values(f, nil)
			}
			changes = append(changes, c)
		}
	}
	return changes, expires
}

// earliest returns the earlier of two moments, of which 0 means never.
func earliest(a, b int64) int64 {
	if a == 0 || b > 0 && b < a {
		return b
	}
	return a
}

// applyConsent returns the state after a transition that reports a changed consent.
func applyConsent(st State, t *footfallv1.Transition) State {
	key, purpose := KeyOf(t.GetAudience()), t.GetRouting().GetPurpose()
	var out State
	for e := range st.entries() {
		if e.key != key || !e.member() {
			out = append(out, e.whole...)
			continue
		}
		m, values := e.decode()
		m.WithoutConsent = slices.DeleteFunc(m.WithoutConsent, func(p string) bool { return p == purpose })
		if t.GetChange() == Left {
			m.WithoutConsent = append(m.WithoutConsent, purpose)
			slices.Sort(m.WithoutConsent)
		}
		out = appendEntry(out, key, e.cause, e.since, append(m.appendHeader(nil), values...))
	}
	return slices.Clip(out)
}
