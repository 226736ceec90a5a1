package audiences

import (
	"slices"

	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// Repetition selects the memberships that [Set.Repeat] tells receivers about.
type Repetition struct {
	// First is the first sequence of the resynchronisation. Later entries are not repeated.
	First uint64
	// Exits reports whether a customer outside an audience gets an exit. nil means never.
	Exits func(audience string) bool
}

// Repeat appends changes that say how a customer's memberships stand at a time, in Unix
// milliseconds, and leave them as they are. It omits the audiences that the customer enters or
// leaves by the given changes.
func (s *Set) Repeat(st State, rec behavior.Record, at int64, r Repetition, changes []Change) []Change {
	lacking := slices.DeleteFunc(slices.Clone(s.purposes), func(purpose string) bool {
		granted, _ := rec.Consent(purpose, at)
		return granted
	})
	decided := changes
	for _, all := range [...][]*Audience{s.rules, s.removed} {
		for _, a := range all {
			if slices.ContainsFunc(decided, func(c Change) bool { return c.Audience.Key == a.Key && c.Routing.GetPurpose() == "" }) {
				continue
			}
			if e := st.find(a.Key); e.member() {
				if m, values := e.decode(); m.Entry < r.First {
					changes = append(changes, Change{Audience: a, Entered: true, Since: m.Since, Values: readValues(values), Routing: &footfallv1.TransitionRouting{
						Repeat: true, WithoutConsent: lacking, Entry: m.Entry, EntryCause: m.Cause.String(),
					}})
				}
			} else if r.Exits != nil && r.Exits(a.Name) {
				changes = append(changes, Change{Audience: a, Routing: &footfallv1.TransitionRouting{Repeat: true, WithoutConsent: lacking}})
			}
		}
	}
	return changes
}

// OnlyInforms reports whether a transition is for receivers alone, and changes nothing in the state
// of a customer.
func OnlyInforms(t *footfallv1.Transition) bool {
	return t.GetRouting().GetRepeat() || t.GetChange() == Resynced || t.GetCampaign() != ""
}
