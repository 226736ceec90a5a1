package deadletters

import (
	"fmt"
	"strings"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Filter matches dead letters by every field that is not empty.
type Filter struct{ Reason, CustomerID, Source string }

func (f *Filter) empty() bool { return *f == Filter{} }

func (f *Filter) matches(l *footfallv1.DeadLetter) bool {
	if f.CustomerID != "" && messages.NormalizeID(f.CustomerID) != messages.NormalizeID(l.GetCustomerId()) || f.Source != "" && f.Source != l.GetSource() {
		return false
	}
	if f.Reason == "" {
		return true
	}
	fieldErr := messages.FieldError{Field: l.GetField(), Reason: l.GetReason()}
	return strings.Contains(strings.ToLower(fieldErr.Error()), strings.ToLower(f.Reason))
}

// Selection selects dead letters by their IDs, or all that match a filter.
type Selection struct {
	all    bool
	filter Filter
	// ids are in the order of the request; left holds the IDs that were not found yet.
	ids       []string
	unmatched map[string]bool
}

// Select validates and returns the selection of a request: either IDs, or all with a filter.
func Select(ids []string, all bool, f Filter) (*Selection, error) {
	switch {
	case all && len(ids) > 0:
		return nil, &messages.FieldError{Field: "ids", Reason: "must be empty if all is set"}
	case all:
		return &Selection{all: true, filter: f}, nil
	case !f.empty():
		return nil, &messages.FieldError{Field: "all", Reason: "must be set to select by reason, customer_id or source"}
	case len(ids) == 0 || len(ids) > MaxPerCall:
		return nil, &messages.FieldError{Field: "ids", Reason: fmt.Sprintf("must name 1 to %d dead letters, not %d; or set all", MaxPerCall, len(ids))}
	}
	s := &Selection{ids: ids, unmatched: make(map[string]bool, len(ids))}
	for i, id := range ids {
		if id == "" {
			return nil, &messages.FieldError{Field: fmt.Sprintf("ids[%d]", i), Reason: "is empty"}
		}
		s.unmatched[id] = true
	}
	return s, nil
}

func selectOne(id string) (*Selection, error) {
	if id == "" {
		return nil, &messages.FieldError{Field: "id", Reason: "is required"}
	}
	return Select([]string{id}, false, Filter{})
}

// done reports whether the selection can match no further dead letter.
func (s *Selection) done() bool { return !s.all && len(s.unmatched) == 0 }

// take reports whether the selection contains a dead letter; each ID matches once.
func (s *Selection) take(l *footfallv1.DeadLetter) bool {
	if s.all {
		return s.filter.matches(l)
	}
	if !s.unmatched[l.GetId()] {
		return false
	}
	delete(s.unmatched, l.GetId())
	return true
}

// missing returns the IDs for which there was no dead letter.
func (s *Selection) missing() []string {
	var out []string
	for _, id := range s.ids {
		if s.unmatched[id] {
			delete(s.unmatched, id)
			out = append(out, id)
		}
	}
	return out
}
