package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"footfall/messages"
	"footfall/store"
)

// drainedName is the name of the document that lists the drained members. One document lists them
// all, so draining several members is atomic.
const drainedName = messages.DrainedMembers

// drainedList is the content of that document.
type drainedList struct {
	Members []string `json:"members"`
}

// readDrained returns the names of the drained members.
func readDrained(ctx context.Context, s store.DocumentStore) ([]string, error) {
	documents, err := s.Documents(ctx, messages.ClusterDocument)
	for _, d := range documents {
		if d.Name == drainedName {
			return decodeDrained(d.Body)
		}
	}
	return nil, err
}

func decodeDrained(body []byte) ([]string, error) {
	var list drainedList
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, &messages.CorruptError{What: "list of drained members", Reason: err.Error()}
	}
	return list.Members, nil
}

// UnknownMemberError reports names that belong to no current or recent member.
type UnknownMemberError struct{ Names []string }

func (e *UnknownMemberError) Error() string {
	return fmt.Sprintf("there is no member %s: 'footfall cluster' lists the members", strings.Join(e.Names, ", "))
}

// LastOwnerError reports that no active member would be left to own shards.
type LastOwnerError struct{ Names []string }

func (e *LastOwnerError) Error() string {
	return fmt.Sprintf("without %s no active member is left that owns shards, and no customer is served: start or admit another member first, or use --force",
		strings.Join(e.Names, ", "))
}

// DrainMembers makes members hand over all their shards and get no new ones until AdmitMembers. The
// members need not be running. With force, the last member that owns shards can be drained, too.
// The call is idempotent.
func (m *Members) DrainMembers(ctx context.Context, names []string, force bool) error {
	return m.changeDrained(ctx, func(drained []string) ([]string, error) {
		drained = nameSet(append(drained, names...))
		unknown, left := names, false
		for _, o := range m.Members() {
			unknown = slices.DeleteFunc(slices.Clone(unknown), func(name string) bool { return name == o.Name })
			left = left || o.Owns() && o.State == MemberActive && !slices.Contains(drained, o.Name)
		}
		switch {
		case len(unknown) > 0:
			return nil, &UnknownMemberError{unknown}
		case !left && !force:
			return nil, &LastOwnerError{names}
		}
		return drained, nil
	})
}

// AdmitMembers lets drained members own shards again.
func (m *Members) AdmitMembers(ctx context.Context, names []string) error {
	return m.changeDrained(ctx, func(drained []string) ([]string, error) {
		var unknown []string
		for _, name := range names {
			if !slices.Contains(drained, name) && !slices.ContainsFunc(m.Members(), func(o Member) bool { return o.Name == name }) {
				unknown = append(unknown, name)
			}
		}
		if len(unknown) > 0 {
			return nil, &UnknownMemberError{unknown}
		}
		return slices.DeleteFunc(drained, func(name string) bool { return slices.Contains(names, name) }), nil
	})
}

// changeDrained replaces the list of drained members, and notifies all nodes.
func (m *Members) changeDrained(ctx context.Context, change func(drained []string) ([]string, error)) error {
	err := store.ChangeDocument(ctx, m.store, messages.ClusterDocument, drainedName, func(body []byte) ([]byte, error) {
		var before []string
		if body != nil {
			var err error
			if before, err = decodeDrained(body); err != nil {
				return nil, err
			}
		}
		after, err := change(slices.Clone(before))
		if err != nil || slices.Equal(before, after) {
			return nil, err
		}
		return json.Marshal(drainedList{after})
	})
	if err == nil {
		m.gossip.NotifyPlaces()
	}
	return err
}
