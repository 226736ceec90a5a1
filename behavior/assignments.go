package behavior

import (
	"cmp"
	"slices"
	"strings"
)

// Group says where a campaign has put a customer. Records store the numbers.
type Group uint8

// The groups. The zero Group means that the campaign has not considered the customer.
const (
	Treated Group = iota + 1
	HeldOut
	// NoConsent and Capped are the reasons for leaving a customer out before the split. Such a
	// customer may be assigned later.
	NoConsent
	Capped
	// Merged is a person whose IDs were in both groups. No assignment has this group.
	Merged
)

var groupNames = [...]string{Treated: "treated", HeldOut: "held_out", NoConsent: "no_consent", Capped: "frequency_cap", Merged: "merged"}

// String returns the name of the group in events and tables: "held_out".
func (g Group) String() string { return groupNames[g] }

// Final reports whether the group is a result of the split, which no later event replaces.
func (g Group) Final() bool { return g == Treated || g == HeldOut || g == Merged }

// Assignment says that a campaign has put a customer into a group.
//
// An assignment is no activity of the customer: it changes no feature, no count of events and no
// time of the last event. Otherwise being held out would have an effect.
type Assignment struct {
	Campaign string
	Group    Group
	// Time is in Unix milliseconds.
	Time int64
}

// maxAssignments bounds the assignments of a record. Beyond it, the oldest are dropped.
const maxAssignments = 1024

func (r *reader) assignment() Assignment {
	a := Assignment{Time: int64(r.number(6)), Group: Group(r.number(1)), Campaign: r.text()}
	if a.Group < Treated || a.Group > Capped {
		r.fail()
	}
	return a
}

func (a Assignment) append(b []byte) []byte {
	return appendText(append(appendNumber(b, 6, uint64(a.Time)), byte(a.Group)), a.Campaign)
}

// Assignments yields the assignments, oldest first. A campaign has at most one for each group. The
// names point into the record.
func (r Record) Assignments(yield func(Assignment) bool) {
	for part := r.part(partAssignments); part.more(); {
		if !yield(part.assignment()) {
			return
		}
	}
}

// Participation is a customer's part in one campaign.
type Participation struct {
	Group Group
	// Received is set if the customer has a campaign_received event of the campaign. Events from
	// before a final group do not count: they come from another tool's campaign of the same name.
	Received bool
	// since is the time of the first final group.
	since int64
}

// assigned adds the next assignment.
func (p Participation) assigned(a Assignment) Participation {
	switch {
	case !p.Group.Final():
		p.Group, p.since = a.Group, a.Time
	case a.Group.Final():
		p.Group = Merged
	}
	return p
}

// received adds a received campaign, after all assignments.
func (p Participation) received(c Campaign) Participation {
	p.Received = p.Received || !p.Group.Final() || c.Received >= p.since
	return p
}

func (r Record) assignedIn(campaign string) (p Participation) {
	for a := range r.Assignments {
		if a.Campaign == campaign {
			p = p.assigned(a)
		}
	}
	return p
}

// Group returns the customer's group in a campaign.
func (r Record) Group(campaign string) Group { return r.assignedIn(campaign).Group }

// Received returns [Participation.Received] for a campaign, also one of another tool.
func (r Record) Received(campaign string) bool {
	p := r.assignedIn(campaign)
	for c := range r.Campaigns {
		if c.ID == campaign {
			p = p.received(c)
		}
	}
	return p.Received
}

// Participations fills a map with all campaigns that have considered the customer, in one pass. It
// clears the map first. The names point into the record.
func (r Record) Participations(into map[string]Participation) {
	clear(into)
	for a := range r.Assignments {
		into[a.Campaign] = into[a.Campaign].assigned(a)
	}
	if len(into) == 0 {
		return
	}
	for c := range r.Campaigns {
		if p, ok := into[c.ID]; ok {
			into[c.ID] = p.received(c)
		}
	}
}

// FinalGroups returns the number of assignments to a final group, for [Event.OtherGroups].
func (r Record) FinalGroups() (n uint32) {
	for a := range r.Assignments {
		if a.Group.Final() {
			n++
		}
	}
	return n
}

// assign applies an assignment. The first final group holds. A decision that has not seen all other
// groups has no effect, so two decisions at once cannot exceed a frequency cap. Nor is it relayed
// to another ID, for which it was not made.
func (e *Env) assign(p *person, ev *Event) Outcome {
	others := uint32(0)
	for _, a := range p.assignments {
		if a.Campaign == ev.Name && (a.Group.Final() || a.Group == ev.Group) {
			return Repeated
		}
		if a.Group.Final() {
			others++
		}
	}
	if p.redirect.id != "" || others != ev.OtherGroups {
		return Repeated
	}
	e.addAssignment(p, Assignment{ev.Name, ev.Group, ev.Time})
	return Applied
}

// addAssignment adds an assignment, unless the person has an earlier one to the same group.
func (e *Env) addAssignment(p *person, a Assignment) {
	if i := slices.IndexFunc(p.assignments, func(b Assignment) bool { return b.Campaign == a.Campaign && b.Group == a.Group }); i >= 0 {
		if p.assignments[i].Time <= a.Time {
			return
		}
		p.assignments = slices.Delete(p.assignments, i, i+1)
	}
	i, _ := slices.BinarySearchFunc(p.assignments, a, func(a, b Assignment) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), strings.Compare(a.Campaign, b.Campaign), cmp.Compare(a.Group, b.Group))
	})
	if p.assignments = slices.Insert(p.assignments, i, a); len(p.assignments) > maxAssignments {
		p.assignments = slices.Delete(p.assignments, 0, 1)
	}
	p.dirty++
	if e.Changes != nil && a.Group.Final() {
		e.Changes.Assignments = a.append(e.Changes.Assignments)
	}
}

// DecodeAssignments decodes [Changes.Assignments]. The names point into b. An error is a
// *messages.CorruptError.
func DecodeAssignments(b []byte) (all []Assignment, err error) {
	r := reader{b: b}
	for r.more() {
		all = append(all, r.assignment())
	}
	if r.bad {
		return nil, corrupt("has assignments that cannot be read")
	}
	return all, nil
}
