package fold

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// A person may have several IDs: guest IDs, and customer IDs that were merged. The primary ID holds
// the history, and the records of the others redirect to it. The primary is the ID that sorts
// first, with guests last, so redirects cannot form a cycle in whatever order the shards learn of a
// merge. The shard of a redirecting ID forwards its state and all later events to the primary's
// log, as relays. Sequences let the receiver drop repeated relays.

// SortsFirst reports whether a becomes the primary ID if a and b are merged.
func SortsFirst(a, b string) bool {
	guestA, guestB := strings.HasPrefix(a, messages.GuestPrefix), strings.HasPrefix(b, messages.GuestPrefix)
	if guestA != guestB {
		return guestB
	}
	return a < b
}

// sendRelay sends a relay to the shard of a customer. It fills in the source, the sequence and, if
// the relay has none, the current event.
func (f *Fold) sendRelay(customer string, r *footfallv1.Relay, to Customers) {
	if f.past && f.onPastRelay == nil { // the receiver's history has it
		return
	}
	r.CustomerId, r.From, r.Accepted = strings.Clone(customer), strings.Clone(r.GetFrom()), f.event.AsOf
	if r.Event == nil {
		r.Event = f.Message()
	}
	if f.past {
		f.onPastRelay(r)
		return
	}
	shard := messages.ShardOf(customer, f.validator.Shards)
	r.Source, r.Sequence = uint32(f.shard), f.sent.next(shard)
	f.result.Shard, f.result.Sequence = shard, r.GetSequence()
	to.SendRelay(shard, r)
}

// Message returns the event that is being folded.
func (f *Fold) Message() *footfallv1.Event {
	if f.relay != nil {
		return f.relay.GetEvent()
	}
	if f.kind == messages.JSONRecord {
		ev, _ := messages.DecodeJSONEvent(f.raw) // it was decoded before
		return ev
	}
	ev := &footfallv1.Event{}
	_ = ev.UnmarshalVT(f.raw) // it was decoded before
	return ev
}

// identify folds an event that says that a customer is known under another ID.
func (f *Fold) identify(id string, to Customers) {
	rec, as := to.Record(id), strings.Clone(f.event.Name)
	guest := strings.HasPrefix(id, messages.GuestPrefix)
	merge := f.fromNode && f.Message().GetIdentify().GetMerge() // the API has checked the publisher's role
	switch primary := rec.Redirect(); {
	case primary == as && f.event.Revision == 0: // trackers send it with every page view
		f.result.Outcome = behavior.Repeated
	case primary == as:
		f.result.Outcome = behavior.Redirected
		f.sendRelay(primary, &footfallv1.Relay{From: id}, to)
	case primary != "" && guest:
		// Another person now uses the device. The guest's earlier events stay with the first
		// customer.
		if f.event.Time < rec.RedirectedAt() {
			f.result.Outcome = behavior.Repeated
			return
		}
		to.Update(id, func(behavior.Record) behavior.Record { return behavior.RedirectTo(as, f.event.Time, f.Calendar) })
		f.result.Outcome = behavior.Redirected
		f.sendRelay(as, &footfallv1.Relay{From: id}, to)
	case primary != "" && merge:
		f.link(id, "", to)
	case primary != "": // the primary's shard knows whether the other ID belongs to the same person
		f.result.Outcome = behavior.Redirected
		f.sendRelay(primary, &footfallv1.Relay{From: id}, to)
	case !guest && !merge && f.isKnownAsAnother(id, rec, as):
		f.refuse("identify.known_as", fmt.Sprintf("%q is a known customer: only a publisher with the role merge can merge it with %q", id, as))
	case rec.Shared():
		f.refuseShared(id, as)
	default:
		f.link(id, "", to)
	}
}

// isSamePerson reports whether other is one of the IDs of the customer with the given ID and
// record.
func isSamePerson(id string, rec behavior.Record, other string) bool {
	return other == id || rec.KnownAs() == other || slices.Contains(rec.Aliases(), other)
}

// isKnownAsAnother reports whether a customer is known, or about to be, and as is none of its IDs.
func (f *Fold) isKnownAsAnother(id string, rec behavior.Record, as string) bool {
	pending, waits := f.pendingLinks[id]
	return (rec.Known() || waits) && pending != as && !isSamePerson(id, rec, as)
}

// link merges a customer of this shard with the ID that has agreed to it. If none has yet, it asks
// the ID that the identify event names, because that one may refuse; only a guest does not ask. The
// ID that sorts first becomes the primary, and applies the event when it has the other's history.
func (f *Fold) link(id, agreed string, to Customers) {
	rec, other := to.Record(id), cmp.Or(agreed, strings.Clone(f.event.Name))
	asks := agreed == "" && !strings.HasPrefix(id, messages.GuestPrefix)
	switch primary := rec.Redirect(); {
	case primary != "":
		f.result.Outcome = behavior.Redirected
		f.sendRelay(primary, &footfallv1.Relay{From: agreed, Link: true}, to)
	case id == other, slices.Contains(rec.Aliases(), other):
		f.result.Outcome = to.Apply(id, &f.event, f.place) // the name of the last identify
	case rec.Shared():
		f.refuseShared(id, other)
	case asks, SortsFirst(id, other):
		if _, waits := f.pendingLinks[id]; asks && !waits {
			f.pendingLinks[strings.Clone(id)] = other
		}
		f.result.Outcome = behavior.Redirected
		f.sendRelay(other, &footfallv1.Relay{From: id, Link: true}, to)
	default:
		delete(f.pendingLinks, id)
		from := to.Pages(id)
		state, pages := append([]byte{}, rec...), clonePages(rec, from)
		to.Update(id, func(rec behavior.Record) behavior.Record {
			f.Env(from).Clear(rec)
			return behavior.RedirectTo(other, f.event.Time, f.Calendar)
		})
		f.sendHistory(other, id, state, pages, to)
	}
}

// receiveLink folds a link relay. from is empty if an alias has passed its identify event on.
// answer is set if the customer has waited for the relay.
func (f *Fold) receiveLink(id, from string, answer bool, to Customers) {
	switch until, erased := f.tombstones.erasedUntil(id, f.event.Time); {
	case !erased:
		f.link(id, from, to)
	case SortsFirst(id, from) && !to.Record(id).Shared(): // mergeState erases the history
		f.result.Outcome = behavior.Redirected
		f.sendRelay(from, &footfallv1.Relay{From: id, Link: true}, to)
	case answer && from != "" && from != id: // the erase came after the identify, so it covers both IDs
		f.sendErase(from, id, until, nil, to)
		f.refuseErased(until)
	default: // the other ID stays a customer of its own
		f.refuseErased(until)
	}
	if result := f.result; result.Outcome == behavior.Refused && from != "" {
		f.sendRelay(from, &footfallv1.Relay{From: id, LinkRefused: true}, to)
		f.result = result // the publisher gets this result, not the relay's
	}
}

func clonePages(rec behavior.Record, from behavior.Pages) (pages [][]byte) {
	for n := range rec.OrderPages {
		pages = append(pages, slices.Clone(from.Page(n)))
	}
	return pages
}

func (f *Fold) refuseShared(id, other string) {
	f.refuse("customer_id", fmt.Sprintf("%q had hundreds of orders on one day, so it stands for many people and can't be merged with %q", id, other))
}

// maxPartBytes is the size at which the pages of a merged history continue in another relay.
const maxPartBytes = 256 << 10

// sendHistory sends the record and the pages of an ID to the customer that it is merged into.
func (f *Fold) sendHistory(customer, from string, state []byte, pages [][]byte, to Customers) {
	r, size := &footfallv1.Relay{From: from}, 0
	for _, page := range pages {
		if size >= maxPartBytes {
			f.sendRelay(customer, r, to)
			r, size = &footfallv1.Relay{From: from, Part: r.GetPart() + 1}, 0
		}
		r.Pages, size = append(r.Pages, page), size+len(page)
	}
	r.MergeState = state
	f.result.Outcome = behavior.Redirected
	f.sendRelay(customer, r, to)
}

// takePages returns the pages of a history whose last part has arrived, and forgets its parts.
func (f *Fold) takePages(last *footfallv1.Relay) (pages [][]byte, err error) {
	n := uint32(0)
	f.parts = slices.DeleteFunc(f.parts, func(r *footfallv1.Relay) bool {
		if r.GetCustomerId() != last.GetCustomerId() || r.GetFrom() != last.GetFrom() || r.GetPart() != n || n == last.GetPart() {
			return false
		}
		pages, n = append(pages, r.GetPages()...), n+1
		return true
	})
	if n < last.GetPart() {
		return nil, fmt.Errorf("part %d of the history of %q has not arrived", n, last.GetFrom())
	}
	return append(pages, last.GetPages()...), nil
}

// loadHistory checks the record and the pages of a merged ID.
func loadHistory(state []byte, pages [][]byte) (h behavior.History, err error) {
	if len(state) == 0 {
		return h, nil
	}
	if h.Record, err = behavior.Load(state); err != nil {
		return h, err
	}
	numbers, byNumber := slices.Collect(h.Record.OrderPages), behavior.PageMap{}
	if len(numbers) != len(pages) {
		return h, fmt.Errorf("a merged history has %d pages, and its record names %d", len(pages), len(numbers))
	}
	for i, n := range numbers {
		if byNumber[n], err = behavior.Load(pages[i]); err != nil {
			return h, err
		}
	}
	h.Pages = byNumber
	return h, nil
}

// receiveRelay folds a relay from another shard.
func (f *Fold) receiveRelay(r *footfallv1.Relay, to Customers) error {
	if !f.past && !f.received.advance(r.GetSource(), r.GetSequence()) {
		f.Repeated++
		f.Outcomes.add(f.at, &Result{Outcome: behavior.Repeated, Resent: true})
		return nil
	}
	if err := behavior.Flatten(r.GetEvent(), &f.event); err != nil {
		return err
	}
	f.relay = r
	f.imported = strings.HasPrefix(r.GetEvent().GetProducer(), ImportProducer) || f.event.Import != 0
	f.event.AsOf = r.GetAccepted()
	defer func() { f.relay = nil }()
	f.place = NotPrefetched
	id, event := r.GetCustomerId(), r.GetEvent().GetEventId()
	if f.admit != nil {
		f.admit(id)
		return nil
	}
	answer := f.endPendingLink(r)
	switch {
	case KeepsNewer(r):
		f.result = Result{Outcome: behavior.Applied}
		f.addTombstone(id, f.event.Time, to)
		f.result.kept = describeRedirect(to.Record(id))
	case len(r.GetErased()) > 0:
		f.eraseAlias(id, r, to)
		if f.result.Outcome == behavior.Applied {
			f.result.kept = describeRedirect(to.Record(id))
		}
	case r.GetLink():
		f.result = Result{}
		f.receiveLink(id, r.GetFrom(), answer, to)
	case r.GetLinkRefused():
		f.result = Result{Outcome: behavior.Repeated}
		f.Outcomes.add(f.at, &f.result) // the other shard has reported the event
		return nil
	case r.MergeState != nil:
		f.result = Result{}
		if err := f.mergeState(id, r, to); err != nil {
			return err
		}
	case len(r.GetPages()) > 0:
		f.parts = append(f.parts, r)
		f.result = Result{Outcome: behavior.Held}
		f.Outcomes.add(f.at, &f.result) // it is no event yet
		return nil
	default:
		rec := to.Record(id)
		until, erased := f.tombstones.erasedUntil(id, f.event.Time)
		if from := r.GetFrom(); erased && f.event.Kind == behavior.Identify && f.event.Name == id && rec.Redirect() == "" && !isSamePerson(id, rec, from) {
			f.eraseAliases([]string{from}, id, until, to) // the guest of a shared device redirects here already
		}
		own := f.event.Kind == behavior.Identify && !erased && rec.Redirect() == ""
		if !own || isSamePerson(id, rec, f.event.Name) {
			if own {
				f.merge(id, behavior.History{}, r.GetFrom(), 0, to)
			}
			f.applyEvent(id, event, to)
			return nil
		}
		f.refuse("identify.known_as", fmt.Sprintf("%q is already customer %q, and can't also be %q: a publisher with the role merge can merge the two customers",
			r.GetFrom(), id, f.event.Name))
	}
	f.Count(f.result.Outcome)
	f.report(f.at, id, event, to)
	return nil
}

// eraseAlias folds a relay that erases another ID of a person. If the outcome is Applied, the
// warehouse deletes all rows of the ID, so it must not keep a history of its own then.
func (f *Fold) eraseAlias(id string, r *footfallv1.Relay, to Customers) {
	f.result = Result{Outcome: behavior.Applied}
	rec := to.Record(id)
	own := len(rec) > 0 && rec.Redirect() == ""
	switch {
	case own && f.ErasureMark(id) != 0: // it was erased before, and is a new customer
		f.result.Outcome = behavior.Repeated
	case own: // a guest whose redirect has expired
		f.eraseID(id, max(f.event.Time, rec.LastEvent()), to)
	case slices.Contains(r.GetErased(), rec.Redirect()):
		f.eraseID(id, f.event.Time, to)
	}
}

const redirectFormat = "redirects to %q since %d"

// describeRedirect returns the reason from which [KeptRedirect] reads a record's redirect, or "".
func describeRedirect(rec behavior.Record) string {
	if rec.Redirect() == "" {
		return ""
	}
	return fmt.Sprintf(redirectFormat, rec.Redirect(), rec.RedirectedAt())
}

// KeptRedirect returns the redirect that an ID still has after an applied erase event with a reason,
// or nil. The warehouse deletes the rows that have caused it, so it has to record it.
func KeptRedirect(id, reason string) *footfallv1.Replacement {
	r := &footfallv1.Replacement{CustomerId: id}
	if _, err := fmt.Sscanf(reason, redirectFormat, &r.Redirect, &r.Since); err != nil {
		return nil
	}
	return r
}

// endPendingLink reports whether a relay is the answer that its customer has waited for, and ends
// the wait then.
func (f *Fold) endPendingLink(r *footfallv1.Relay) bool {
	id := r.GetCustomerId()
	answer := (r.GetLink() || r.GetLinkRefused() || r.MergeState != nil) && f.pendingLinks[id] == r.GetEvent().GetIdentify().GetKnownAs()
	if answer {
		delete(f.pendingLinks, id)
	}
	return answer
}

// mergeState merges the state of another ID into a customer.
func (f *Fold) mergeState(id string, r *footfallv1.Relay, to Customers) error {
	pages, err := f.takePages(r)
	if err != nil {
		return err
	}
	primary := to.Record(id).Redirect()
	until, erased := f.tombstones.erasedUntil(id, f.event.Time)
	if primary != "" && !erased {
		f.sendHistory(primary, r.GetFrom(), r.GetMergeState(), pages, to)
		return nil
	}
	other, err := loadHistory(r.GetMergeState(), pages)
	if err != nil {
		return err
	}
	if erased {
		f.mergeErased(id, other, r.GetFrom(), until, to)
		return nil
	}
	f.merge(id, other, r.GetFrom(), 0, to)
	to.Apply(id, &f.event, f.place) // the name of the last identify
	f.result.Outcome = behavior.Joined
	return nil
}

// mergeErased erases the history of another ID of an erased person up to the erasure, and merges
// the newer events.
func (f *Fold) mergeErased(id string, other behavior.History, from string, until int64, to Customers) {
	aliases := append(other.Record.Aliases(), from)
	if other.Record.LastEvent() <= until {
		f.Erased++
		f.eraseAliases(aliases, id, until, to)
		f.refuseErased(until)
		return
	}
	for _, alias := range aliases {
		f.sendErase(alias, id, until, []string{alias}, to)
	}
	if primary := to.Record(id).Redirect(); primary != "" { // its shard does not have the tombstone
		env := behavior.Env{Calendar: f.Calendar, Pages: behavior.PageMap{}}
		newer := env.Merge(nil, other, from, until)
		f.sendHistory(primary, from, newer, clonePages(newer, env.Pages), to)
		return
	}
	f.merge(id, other, from, until, to)
	f.result = Result{Outcome: behavior.Joined}
}

// NewerPart returns a copy of a relay with a merged history, without the events up to a time in
// Unix milliseconds. It returns nil if there are no newer events, or if the history has several parts.
func NewerPart(r *footfallv1.Relay, until int64, cal *behavior.Calendar) *footfallv1.Relay {
	other, err := loadHistory(r.GetMergeState(), r.GetPages())
	if err != nil || other.Record.LastEvent() <= until {
		return nil
	}
	env := behavior.Env{Calendar: cal, Pages: behavior.PageMap{}}
	out, newer := proto.CloneOf(r), env.Merge(nil, other, r.GetFrom(), until)
	out.MergeState, out.Pages = newer, clonePages(newer, env.Pages)
	return out
}

// KeepsNewer reports whether a relay erases only the events up to its time, because newer ones of
// its ID were merged into a customer. It lists no other ID as erased, so the redirect stays.
func KeepsNewer(r *footfallv1.Relay) bool { return len(r.GetErased()) == 1 }

// merge merges the events of another ID that are dated after a time into a customer.
func (f *Fold) merge(id string, other behavior.History, from string, after int64, to Customers) {
	to.Update(id, func(rec behavior.Record) behavior.Record { return f.Env(to.Pages(id)).Merge(rec, other, from, after) })
}

// erase erases a person under all IDs. A repeat of the event does not erase later events.
func (f *Fold) erase(id string, to Customers) {
	if f.tombstones.erasedBy(id, f.event.ID) {
		f.result.Outcome = behavior.Repeated
		return
	}
	rec := to.Record(id)
	if primary := rec.Redirect(); primary != "" {
		f.result.Outcome = behavior.Redirected
		f.sendRelay(primary, &footfallv1.Relay{From: id}, to)
		return
	}
	until := max(f.event.Time, rec.LastEvent())
	aliases := rec.Aliases()
	f.eraseID(id, until, to)
	f.eraseAliases(aliases, id, until, to)
	f.result = Result{Outcome: behavior.Applied}
}

// eraseAliases ends the redirects of the other IDs of an erased person.
func (f *Fold) eraseAliases(aliases []string, id string, until int64, to Customers) {
	all := append(slices.Clone(aliases), strings.Clone(id))
	for _, alias := range aliases {
		f.sendErase(alias, id, until, all, to)
	}
}

// sendErase relays an erase event to a customer. Without erased IDs, it is folded like a published one.
func (f *Fold) sendErase(customer, from string, until int64, erased []string, to Customers) {
	f.sendRelay(customer, &footfallv1.Relay{From: from, Erased: erased, Event: &footfallv1.Event{
		EventId: f.Message().GetEventId(), CustomerId: customer, Time: timestamppb.New(time.UnixMilli(until)),
		Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}},
	}}, to)
}

// eraseID erases one ID of a person with its early events. A pending link stays, so that the answer
// erases the other ID.
func (f *Fold) eraseID(id string, until int64, to Customers) {
	to.Update(id, f.Env(to.Pages(id)).Clear)
	f.addTombstone(id, until, to)
	f.early.remove(id)
	if f.Observer != nil {
		f.Observer.Remove(id)
	}
}

// addTombstone drops the dead letters of an ID. From now on, its events up to until are refused.
func (f *Fold) addTombstone(id string, until int64, to Customers) {
	f.tombstones.add(id, until, f.event.ID)
	f.AfterErase = f.at.Offset + 1
	to.DropDeadLetters(id)
}

// relaySequences are the last sequences of relays, by shard.
type relaySequences map[uint32]uint64

func (m relaySequences) next(shard int) uint64 {
	m[uint32(shard)]++
	return m[uint32(shard)]
}

// advance reports whether a sequence is new, and records it then.
func (m relaySequences) advance(shard uint32, sequence uint64) bool {
	if sequence <= m[shard] {
		return false
	}
	m[shard] = sequence
	return true
}

func (m relaySequences) list() (out []*footfallv1.RelayMark) {
	for _, shard := range slices.Sorted(maps.Keys(m)) {
		out = append(out, &footfallv1.RelayMark{Shard: shard, Sequence: m[shard]})
	}
	return out
}

func (m relaySequences) restore(marks []*footfallv1.RelayMark) {
	clear(m)
	for _, mark := range marks {
		m[mark.GetShard()] = mark.GetSequence()
	}
}
