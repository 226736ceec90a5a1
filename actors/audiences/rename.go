package audiences

import (
	"cmp"

	"footfall/actors/audiences/expression"
	"footfall/messages/footfallv1"
)

// decideRenames appends an exit and an entry for each membership that began under another ID than
// the visible one, unless the changes from index first on end it. A receiver's list of IDs then
// follows an identify event as it follows any other change.
func (s *Set) decideRenames(st State, f *expression.Facts, changes []Change, first int) []Change {
	if len(st) == 0 || s.partial {
		return changes
	}
	visible, record := f.IDs()
	for e := range st.entries() {
		if !e.member() {
			continue
		}
		if m, _ := e.decode(); cmp.Or(m.CustomerID, record) == visible {
			continue
		}
		a := find(s.rules, e.key)
		if a == nil || indexOfChange(changes[first:], e.key) >= 0 {
			continue
		}
		var values []expression.Value
		if a.Err == nil {
			values = a.where.Values(f, nil)
		}
		changes = append(changes, Change{Audience: a, Values: values}, Change{Audience: a, Entered: true, Values: values})
	}
	return changes
}

// SetCustomerID sets the customer ID of a transition that was decided for a customer with this state.
// An entry gets the visible ID, and all other transitions the ID of their entry.
func (st State) SetCustomerID(t *footfallv1.Transition, visible string) {
	t.CustomerId = visible
	e := st.find(KeyOf(t.GetAudience()))
	if !e.member() {
		return
	}
	m, _ := e.decode()
	entered := cmp.Or(m.CustomerID, t.GetRecordId())
	if t.GetChange() == Entered && t.GetRouting().GetPurpose() == "" && !t.GetRouting().GetRepeat() {
		t.PreviousCustomerId = entered
	} else {
		t.CustomerId = entered
	}
}
