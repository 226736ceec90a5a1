package warehouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/fold"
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
	person := person{Past: p, ids: append(today.Record.Aliases(), today.CustomerID), journal: fold.Journal{}, manifests: map[int]*Manifest{}}
	slices.Sort(person.ids)
	if err := person.readLog(ctx); err != nil {
		return nil, nil, nil, false, err
	}
	if err := person.readFiles(ctx); err != nil {
		return nil, nil, nil, false, err
	}
	events := person.journal.Take(nil, today.CustomerID)
	if state, err = foldUntil(today, fold.LastVersions(events, at), at); err != nil {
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
func lacksEvents(today *actors.Answer, known []fold.JournalEntry) (bool, error) {
	events := fold.LastVersions(known, math.MaxInt64)
	for _, e := range known {
		if e.Event.GetIdentify() != nil && (e.Outcome == applied || e.Outcome == behavior.Joined.String()) {
			events = append(events, e.Event)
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
	ids     []string
	files   []File
	journal fold.Journal
	// manifests has the manifests of the person's shards, by the shard in their names.
	manifests map[int]*Manifest
	// partial is set if the files of one of these shards lack events.
	partial bool
}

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
			p.journal.Add(ev.CustomerID, fold.JournalEntry{At: ev.Position, From: ev.Control.GetRelay().GetFrom(), Outcome: ev.Outcome, Event: ev.Event})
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
				e, ok, err := rows[i].JournalEntry()
				if err != nil {
					return err
				}
				if ok {
					p.journal.Add(strings.Clone(rows[i].CustomerID), e)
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

// JournalEntry returns a row as an entry of a [fold.Journal]. ok is false for orders, and for events
// that were not folded.
func (r *Event) JournalEntry() (e fold.JournalEntry, ok bool, err error) {
	if !r.counted() || r.Kind == behavior.Purchase.String() || r.Kind == replacementKind {
		return e, false, nil
	}
	e = fold.JournalEntry{At: messages.Position{Offset: uint64(r.LogOffset), Index: uint32(r.LogIndex)}, From: text(r.FromID), Outcome: r.Result}
	if r.RawType == nil || messages.RecordType(*r.RawType) != messages.ControlRecord {
		e.Event, err = r.Message(nil)
		return e, err == nil, err
	}
	var c footfallv1.Control
	if err := c.UnmarshalVT(r.Raw); err != nil {
		return e, false, fmt.Errorf("the relay at %d.%d: %w", r.LogOffset, r.LogIndex, err)
	}
	e.Event = c.GetRelay().GetEvent()
	return e, true, nil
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
