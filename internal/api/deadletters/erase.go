package deadletters

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Erase removes the dead letters of a person; with dryRun it only counts them. unclear counts the
// dead letters that contain one of the IDs but are kept, because they also hold other customers'
// events or cannot be decoded.
func (s *Service) Erase(ctx context.Context, ids []string, dryRun bool) (removed, unclear uint64, err error) {
	unlock, err := s.lock(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer unlock()
	err = s.process(ctx, &Selection{all: true}, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		switch own, named := matchCustomer(l, ids); {
		case !own && named:
			unclear++
		case own:
			removed++
			if !dryRun {
				return messages.RemoveDeadLetter, nil
			}
		}
		return messages.KeepDeadLetter, nil
	})
	if !dryRun {
		s.logChange("erased", uint32(removed))
	}
	return removed, unclear, err
}

// BelongsTo reports whether [Service.Erase] removes a dead letter for a person with some IDs.
func BelongsTo(l *footfallv1.DeadLetter, ids []string) bool {
	own, _ := matchCustomer(l, ids)
	return own
}

// matchCustomer reports whether all events of a dead letter belong to one of the IDs (own), and
// whether any does (named).
func matchCustomer(l *footfallv1.DeadLetter, ids []string) (own, named bool) {
	if slices.Contains(ids, messages.NormalizeID(l.GetCustomerId())) {
		return true, true
	}
	events, err := Events(l)
	if err != nil {
		return false, slices.ContainsFunc(ids, func(id string) bool { return containsCustomerID(l.GetBody(), id) })
	}
	own = true
	for _, ev := range events {
		is := slices.ContainsFunc(ids, func(id string) bool { return mentions(ev, id) })
		own, named = own && is, named || is
	}
	return own, named
}

// mentions reports whether an event names a customer. An e-mail address matches in any case.
func mentions(ev messages.DecodedEvent, id string) bool {
	ev.CustomerID, ev.Raw = messages.NormalizeID(ev.CustomerID), foldCase(ev.Raw, id)
	messages.NormalizeIDs(ev.Event)
	return ev.Mentions(id)
}

// foldCase returns data in lower case if an ID is compared in lower case.
func foldCase(data []byte, id string) []byte {
	if upper := strings.ToUpper(id); messages.NormalizeID(upper) == upper {
		return data
	}
	return bytes.ToLower(data)
}

// containsCustomerID reports whether an undecodable message contains a customer ID in JSON or
// protobuf encoding.
func containsCustomerID(body []byte, id string) bool {
	body = foldCase(body, id)
	text, _ := json.Marshal(id)                    // a string never fails
	const knownAs, customerID = 1<<3 | 2, 2<<3 | 2 // field 1 of an identify, field 2 of an event, with a length
	for _, field := range []byte{knownAs, customerID} {
		if len(id) < 0x80 && bytes.Contains(body, foldCase(append([]byte{field, byte(len(id))}, id...), id)) {
			return true
		}
	}
	return bytes.Contains(body, text)
}
