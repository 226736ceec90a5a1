package api

import (
	"fmt"
	"strings"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// deadLetterFilter matches dead letters by every field that is not empty.
type deadLetterFilter struct{ reason, customerID, source string }

func (f *deadLetterFilter) empty() bool { return *f == deadLetterFilter{} }

func (f *deadLetterFilter) matches(l *footfallv1.DeadLetter) bool {
	if f.customerID != "" && f.customerID != l.GetCustomerId() || f.source != "" && f.source != l.GetSource() {
		return false
	}
	if f.reason == "" {
		return true
	}
	fault := messages.FieldError{Field: l.GetField(), Reason: l.GetReason()}
	return strings.Contains(strings.ToLower(fault.Error()), strings.ToLower(f.reason))
}

// selection selects dead letters by their IDs, or all that match a filter.
type selection struct {
	all    bool
	filter deadLetterFilter
	// ids are in the order of the request; left holds the IDs that were not found yet.
	ids  []string
	left map[string]bool
}

// newSelection validates the selection of a request.
func newSelection(ids []string, all bool, f deadLetterFilter) (*selection, error) {
	switch {
	case all && len(ids) > 0:
		return nil, &messages.FieldError{Field: "ids", Reason: "must be empty if all is set"}
	case all:
		return &selection{all: true, filter: f}, nil
	case !f.empty():
		return nil, &messages.FieldError{Field: "all", Reason: "must be set to select by reason, customer_id or source"}
	case len(ids) == 0 || len(ids) > maxDeadLetters:
		return nil, &messages.FieldError{Field: "ids", Reason: fmt.Sprintf("must name 1 to %d dead letters, not %d; or set all", maxDeadLetters, len(ids))}
	}
	s := &selection{ids: ids, left: make(map[string]bool, len(ids))}
	for i, id := range ids {
		if id == "" {
			return nil, &messages.FieldError{Field: fmt.Sprintf("ids[%d]", i), Reason: "is empty"}
		}
		s.left[id] = true
	}
	return s, nil
}

func selectOne(id string) (*selection, error) {
	if id == "" {
		return nil, &messages.FieldError{Field: "id", Reason: "is required"}
	}
	return newSelection([]string{id}, false, deadLetterFilter{})
}

// done reports whether the selection can match no further dead letter.
func (s *selection) done() bool { return !s.all && len(s.left) == 0 }

// take reports whether the selection contains a dead letter; each ID matches once.
func (s *selection) take(l *footfallv1.DeadLetter) bool {
	if s.all {
		return s.filter.matches(l)
	}
	if !s.left[l.GetId()] {
		return false
	}
	delete(s.left, l.GetId())
	return true
}

// missing returns the IDs for which there was no dead letter.
func (s *selection) missing() []string {
	var out []string
	for _, id := range s.ids {
		if s.left[id] {
			delete(s.left, id)
			out = append(out, id)
		}
	}
	return out
}
