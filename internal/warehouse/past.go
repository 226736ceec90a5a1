package warehouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Past answers for customers as of earlier times.
type Past struct {
	*Writer
	// Host reads the events that are not in files yet.
	Host interface {
		ReadCustomerEvents(ctx context.Context, shard int, from messages.LogPosition, customers map[string]bool, each func(*logscan.Event) error) error
	}
	// ShardCount is the cluster's number of shards.
	ShardCount int
}

// pastEvent is an event of a person, from a file or from the log.
type pastEvent struct {
	at       messages.Position
	customer string
	// from is the other ID of a relayed event or merged history.
	from, outcome string
	event         *footfallv1.Event
}

// attempts is how often a reader begins again because files were merged, or written from the log,
// meanwhile.
const attempts = 5

// CustomerAt returns the state that a customer had at a time, Unix milliseconds: from all events
// dated up to then, as they are known today, under all IDs of the person. today is the current
// answer with its pages. It has the orders, refunds, campaigns and coupons; the warehouse adds the
// other events. scores and members are the values stored at that time; members has nil for audiences
// that the customer was not in. partial is set if the warehouse lacks events of the person.
func (p *Past) CustomerAt(ctx context.Context, today *actors.Answer, at int64) (state *behavior.Past, scores []*footfallv1.Score, members map[string]*footfallv1.Membership, partial bool, err error) {
	for try := 1; ; try++ {
		state, scores, members, partial, err = p.customerAt(ctx, today, at)
		switch again := errors.Is(err, logscan.ErrDropped) || errors.Is(err, fs.ErrNotExist); {
		case !again:
			return state, scores, members, partial, err
		case try == attempts: // as after an upgrade or a restore, until the shard's log was replayed
			return nil, nil, nil, false, &messages.UnavailableError{What: "warehouse", Reason: "it is being filled from the log: try again in a minute"}
		}
	}
}

func (p *Past) customerAt(ctx context.Context, today *actors.Answer, at int64) (state *behavior.Past, scores []*footfallv1.Score, members map[string]*footfallv1.Membership, partial bool, err error) {
	person := person{Past: p, ids: append(today.Record.Aliases(), today.CustomerID), byID: map[string][]pastEvent{}, manifests: map[int]*Manifest{}}
	slices.Sort(person.ids)
	if err := person.readLog(ctx); err != nil {
		return nil, nil, nil, false, err
	}
	if err := person.readFiles(ctx); err != nil {
		return nil, nil, nil, false, err
	}
	events := person.join(nil, today.CustomerID)
	if state, err = foldUntil(today, lastVersions(events, at), at); err != nil {
		return nil, nil, nil, false, err
	}
	if person.partial {
		if partial, err = lacksEvents(today, events); err != nil {
			return nil, nil, nil, false, err
		}
	}
	if len(state.Record) == 0 {
		return state, nil, nil, partial, nil
	}
	if scores, err = person.scores(ctx, today.CustomerID, at, today.Calendar); err != nil {
		return nil, nil, nil, false, err
	}
	members, err = person.members(ctx, today.CustomerID, at)
	return state, scores, members, partial, err
}

// foldUntil folds the history of a customer up to a time, and then further events.
func foldUntil(today *actors.Answer, events []*footfallv1.Event, until int64) (*behavior.Past, error) {
	state := today.History().Past()
	state.Advance(until, today.Calendar)
	var flat behavior.Event
	for _, ev := range events {
		if err := behavior.Flatten(ev, &flat); err != nil {
			return nil, err
		}
		state.Apply(&flat, today.Calendar)
	}
	return state, nil
}

// lacksEvents reports whether the current record has more than all known events of the person give.
func lacksEvents(today *actors.Answer, known []pastEvent) (bool, error) {
	events := lastVersions(known, math.MaxInt64)
	for _, e := range known {
		if e.event.GetIdentify() != nil && (e.outcome == applied || e.outcome == behavior.Joined.String()) {
			events = append(events, e.event)
		}
	}
	state, err := foldUntil(today, events, math.MaxInt64)
	if err != nil {
		return false, err
	}
	have, want := state.Record, today.Record
	return len(have) == 0 || have.Lifetime().Events < want.Lifetime().Events ||
		len(have.Attributes()) < len(want.Attributes()) || len(have.Consents()) < len(want.Consents()), nil
}

// isRestore reports whether an event is the record with which a restore begins a new log.
func isRestore(e *logscan.Event) bool { return e.Position.Offset == 0 && e.Control.GetClock() != nil }

// person gathers the events of a person.
type person struct {
	*Past
	ids   []string
	files []File
	byID  map[string][]pastEvent
	// manifests has the manifests of the person's shards, by the shard in their names.
	manifests map[int]*Manifest
	// partial is set if the files of one of these shards lack events.
	partial bool
}

func (p *person) add(e pastEvent) { p.byID[e.customer] = append(p.byID[e.customer], e) }

// readLog reads the events that the person's shards have folded since their files were written.
func (p *person) readLog(ctx context.Context) error {
	shards := map[int]map[string]bool{}
	for _, id := range p.ids {
		shard := messages.ShardOf(id, p.ShardCount)
		if shards[shard] == nil {
			shards[shard] = map[string]bool{"": true} // control records
		}
		shards[shard][id] = true
	}
	for shard, ids := range shards {
		at, err := p.position(ctx, shard)
		if err != nil {
			return err
		}
		p.partial = p.partial || at.Partial
		err = p.Host.ReadCustomerEvents(ctx, shard, at.Log, ids, func(ev *logscan.Event) error {
			if ev.CustomerID == "" {
				p.partial = p.partial || isRestore(ev)
				return nil
			}
			p.add(pastEvent{
				at: ev.Position, customer: ev.CustomerID,
				from: ev.Control.GetRelay().GetFrom(), outcome: ev.Outcome, event: ev.Event,
			})
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// position returns how far a shard is written, by whatever node, and adds its files to p.files.
func (p *person) position(ctx context.Context, shard int) (Position, error) {
	of := p.fileShardOf(shard)
	if p.manifests[of] == nil {
		m, err := p.Warehouse.newestManifest(ctx, of)
		if err != nil || m == nil {
			return Position{}, err
		}
		if err := p.checkIdentity(m); err != nil {
			return Position{}, err
		}
		p.manifests[of], p.partial = m, p.partial || m.TrimmedBefore != ""
		for _, f := range m.Files {
			p.files = append(p.files, f.File)
		}
	}
	for _, at := range p.manifests[of].Positions {
		if at.Shard == shard {
			return at, nil
		}
	}
	return Position{}, nil
}

// readFiles reads the rows of the person.
func (p *person) readFiles(ctx context.Context) error {
	for _, f := range p.files {
		if f.Table != Events.Name {
			continue
		}
		err := Read(ctx, p.Warehouse, f, p.ids, func(rows []Event) error {
			for i := range rows {
				if err := p.addRow(&rows[i]); err != nil {
					return err
				}
			}
			clear(rows) // the events have their memory now
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *person) addRow(r *Event) error {
	e := pastEvent{
		at: messages.Position{Offset: uint64(r.LogOffset), Index: uint32(r.LogIndex)}, customer: strings.Clone(r.CustomerID),
		from: text(r.FromID), outcome: r.Result,
	}
	if !r.counted() || r.Kind == behavior.Purchase.String() || r.Kind == replacementKind {
		return nil
	}
	if r.RawType != nil && messages.RecordType(*r.RawType) == messages.ControlRecord {
		var c footfallv1.Control
		if err := c.UnmarshalVT(r.Raw); err != nil {
			return fmt.Errorf("the relay at %d.%d: %w", r.LogOffset, r.LogIndex, err)
		}
		e.event = c.GetRelay().GetEvent()
	} else {
		var err error
		if e.event, err = r.Message(nil); err != nil {
			return err
		}
	}
	p.add(e)
	return nil
}

// join appends the events of an ID, and before each join the events of the merged ID.
func (p *person) join(to []pastEvent, id string) []pastEvent {
	own := p.byID[id]
	delete(p.byID, id)
	slices.SortFunc(own, func(a, b pastEvent) int {
		return cmp.Or(cmp.Compare(a.at.Offset, b.at.Offset), cmp.Compare(a.at.Index, b.at.Index))
	})
	for i, e := range slices.Backward(own) {
		if e.event.GetErase() != nil && e.outcome == applied { // later events belong to a new customer
			own = own[i+1:]
			break
		}
	}
	for _, e := range own {
		if e.outcome == behavior.Joined.String() {
			to = p.join(to, e.from)
		}
		to = append(to, e)
	}
	return to
}

// lastVersions returns the views, cart changes, updates and custom events that are dated up to a time,
// in order of time. Of each it returns the last version that the fold has applied, unless a void or a
// retract was applied later.
func lastVersions(all []pastEvent, until int64) []*footfallv1.Event {
	type key struct{ kind, id, source string }
	last := map[key]*footfallv1.Event{}
	for _, e := range all {
		if e.outcome != applied && e.outcome != behavior.Corrected.String() {
			continue
		}
		switch of := (key{messages.KindName(e.event), e.event.GetEventId(), e.event.GetImport().GetId()}); of.kind {
		case "void":
			delete(last, key{kind: e.event.GetVoid().GetKind(), id: of.id})
		case "retract":
			maps.DeleteFunc(last, func(k key, _ *footfallv1.Event) bool { return k.source == e.event.GetRetract().GetImportId() })
		case "page_view", "cart_add", "cart_remove", "profile", "consent", "custom":
			last[of] = e.event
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

// scores returns the stored scores of the day of a time, as far as they were computed by then.
func (p *person) scores(ctx context.Context, id string, at int64, cal *behavior.Calendar) (out []*footfallv1.Score, err error) {
	last := map[string]Score{}
	for _, f := range p.files {
		if f.Table != Scores.Name {
			continue
		}
		err := Read(ctx, p.Warehouse, f, []string{id}, func(rows []Score) error {
			for _, r := range rows {
				if computed := r.Computed.UnixMilli(); computed <= at && cal.Day(computed) == cal.Day(at) && !r.Computed.Before(last[r.Model].Computed) {
					last[r.Model] = r
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for _, r := range last {
		out = append(out, &footfallv1.Score{
			Model: r.Model, Version: r.Version, Value: float64(r.Score), Offset: r.LogOffset - 1, Time: timestamppb.New(r.Computed),
		})
	}
	slices.SortFunc(out, func(a, b *footfallv1.Score) int { return strings.Compare(a.GetModel(), b.GetModel()) })
	return out, nil
}

// members derives a customer's audiences at a time from the transitions: the last one before, or
// else the reverse of the first one after.
func (p *person) members(ctx context.Context, id string, at int64) (map[string]*footfallv1.Membership, error) {
	var all []Transition
	for _, f := range p.files {
		if f.Table != Transitions.Name {
			continue
		}
		err := Read(ctx, p.Warehouse, f, []string{id}, func(rows []Transition) error {
			all = append(all, rows...)
			clear(rows)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(all, func(a, b Transition) int { return cmp.Or(a.AsOf.Compare(b.AsOf), cmp.Compare(a.Sequence, b.Sequence)) })
	out := map[string]*footfallv1.Membership{}
	for _, t := range all {
		entered := t.Change == "entered"
		_, known := out[t.Audience]
		switch before := t.AsOf.UnixMilli() <= at; {
		case before && entered:
			out[t.Audience] = &footfallv1.Membership{
				Audience: t.Audience, Since: timestamppb.New(t.AsOf), Offset: t.LogOffset, Cause: t.Cause, Values: t.Numbers, Texts: t.Texts,
			}
		case before, !known && entered:
			out[t.Audience] = nil
		case !known:
			out[t.Audience] = &footfallv1.Membership{Audience: t.Audience} // since when is not known
		}
	}
	return out, nil
}
