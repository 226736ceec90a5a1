package fold

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Journal has folded events with their outcomes, by the ID under which they were folded. A record
// keeps only the current attributes and the newest custom events, so past states take these from a
// journal.
type Journal map[string][]JournalEntry

// JournalEntry is a folded event.
type JournalEntry struct {
	At messages.Position
	// From is the other ID of a relayed event or merged history.
	From string
	// Outcome is the name of a [behavior.Outcome].
	Outcome string
	Event   *footfallv1.Event
}

// Add adds an entry of an ID. Entries may be added in any order.
func (j Journal) Add(id string, e JournalEntry) { j[id] = append(j[id], e) }

// Take removes the entries of an ID, and appends the ones since its last erasure in the order of
// the log. Before each merge it puts the entries of the merged ID.
func (j Journal) Take(to []JournalEntry, id string) []JournalEntry {
	own := j[id]
	delete(j, id)
	slices.SortFunc(own, func(a, b JournalEntry) int {
		return cmp.Or(cmp.Compare(a.At.Offset, b.At.Offset), cmp.Compare(a.At.Index, b.At.Index))
	})
	for i, e := range slices.Backward(own) {
		if e.Event.GetErase() != nil && e.Outcome == behavior.Applied.String() { // later events belong to a new customer
			own = own[i+1:]
			break
		}
	}
	for _, e := range own {
		if e.Outcome == behavior.Joined.String() {
			to = j.Take(to, e.From)
		}
		to = append(to, e)
	}
	return to
}

// ByPerson empties the journal, and returns the [LastVersions] of each person's events. person
// returns the key for the ID of a record, or false to leave it out.
func (j Journal) ByPerson(person func(id string) (key string, ok bool)) map[string][]*footfallv1.Event {
	out := map[string][]*footfallv1.Event{}
	for _, id := range slices.Sorted(maps.Keys(j)) { // the ID of a record sorts before the customer IDs that were merged into it
		if key, ok := person(id); ok && len(j[id]) > 0 {
			out[key] = append(out[key], LastVersions(j.Take(nil, id), math.MaxInt64)...)
		}
	}
	return out
}

// Revises reports whether an event may withdraw others or move them to another ID. A journal needs
// these events beside the ones of interest.
func Revises(ev *footfallv1.Event) bool {
	return ev.GetVoid() != nil || ev.GetRetract() != nil || ev.GetErase() != nil || ev.GetIdentify() != nil
}

// LastVersions returns the views, cart changes, updates and custom events that are dated up to a
// time, in order of time. Of each it returns the last version that the fold has applied, unless a
// void or a retract was applied later.
func LastVersions(all []JournalEntry, until int64) []*footfallv1.Event {
	type key struct{ kind, id, source string }
	last := map[key]*footfallv1.Event{}
	for _, e := range all {
		if e.Outcome != behavior.Applied.String() && e.Outcome != behavior.Corrected.String() {
			continue
		}
		switch of := (key{messages.KindName(e.Event), e.Event.GetEventId(), e.Event.GetImport().GetId()}); of.kind {
		case "void":
			delete(last, key{kind: e.Event.GetVoid().GetKind(), id: of.id})
		case "retract":
			maps.DeleteFunc(last, func(k key, _ *footfallv1.Event) bool { return k.source == e.Event.GetRetract().GetImportId() })
		case "page_view", "cart_add", "cart_remove", "profile", "consent", "custom":
			last[of] = e.Event
		}
	}
	var out []*footfallv1.Event
	for _, ev := range last {
		if ev.GetTime().AsTime().UnixMilli() <= until {
			out = append(out, ev)
		}
	}
	slices.SortFunc(out, func(a, b *footfallv1.Event) int {
		return cmp.Or(a.GetTime().AsTime().Compare(b.GetTime().AsTime()), cmp.Compare(a.GetEventId(), b.GetEventId()), cmp.Compare(messages.KindName(a), messages.KindName(b)))
	})
	return out
}
