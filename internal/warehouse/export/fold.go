package export

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"footfall/behavior"
	"footfall/internal/datasets"
	"footfall/messages/footfallv1"
)

// History is a stream of events, such as a data set.
type History struct {
	// Name appears in error messages.
	Name     string
	Location *time.Location
	Currency string
	// Events are in the order of a log, and end after an error.
	Events iter.Seq2[*footfallv1.Event, error]
	// FirstDay and LastDay are set for a part of a history, which has the days of the whole; else 0.
	FirstDay, LastDay int32
	// Expressions are the expression features of the rows.
	Expressions Expressions

	folded *datasets.Folded
}

// fold folds all events of the history, once.
func (h *History) fold(ctx context.Context) (*datasets.Folded, error) {
	if h.folded != nil {
		return h.folded, nil
	}
	e := &h.Expressions
	journaled := e.Features
	if e.events != nil {
		journaled = nil
	}
	known, err := datasets.FoldEvents(ctx, h.Events, h.Location, h.Currency, journaled)
	if err != nil {
		return nil, err
	}
	if e.events != nil {
		known.Events = maps.Clone(e.events)
	}
	if err := checkImportedSettings(known, e.Features); err != nil {
		return nil, err
	}
	h.folded = known
	return known, nil
}

// Fold has the customers of a history at the end of a day. They have the events dated up to then, as
// these are known at the end of the history: a later correction or void applies from the start.
type Fold struct {
	calendar *behavior.Calendar
	// ids is sorted, and customers has the same order.
	ids       []string
	customers []*behavior.Past
	// further has the events of [datasets.Folded.Events] that are not applied yet.
	further map[string][]*footfallv1.Event
}

// Customers yields every customer that exists, in order of ID, without guests.
func (f *Fold) Customers() iter.Seq2[string, behavior.Record] {
	return func(yield func(string, behavior.Record) bool) {
		for id, h := range f.histories() {
			if !yield(id, h.Record) {
				return
			}
		}
	}
}

// histories is Customers with the pages of the records.
func (f *Fold) histories() iter.Seq2[string, behavior.History] {
	return func(yield func(string, behavior.History) bool) {
		for i, c := range f.customers {
			if len(c.Record) > 0 && !yield(f.ids[i], behavior.History{Record: c.Record, Pages: c.Pages}) {
				return
			}
		}
	}
}

// advance applies the events up to the end of a day.
func (f *Fold) advance(day int32) {
	until := f.calendar.LastMilli(day)
	var flat behavior.Event
	for i, c := range f.customers {
		c.Advance(until, f.calendar)
		for events := f.further[f.ids[i]]; len(events) > 0 && events[0].GetTime().AsTime().UnixMilli() <= until; events = events[1:] {
			_ = behavior.Flatten(events[0], &flat) // it was folded before
			c.Apply(&flat, f.calendar)
			f.further[f.ids[i]] = events[1:]
		}
	}
}

// Days selects the days to export.
type Days struct {
	Every Interval
	// From and To are the first and last day, as days since 1970-01-01. 0 means the first and last
	// of the history.
	From, To int32
}

// Interval is the time between two exported days.
type Interval uint8

const (
	// Weekly selects Sundays.
	Weekly Interval = iota
	// Daily selects all days.
	Daily
)

func (d Days) includes(day int32) bool {
	return (d.From == 0 || day >= d.From) && (d.To == 0 || day <= d.To) && (d.Every == Daily || isSunday(day))
}

// isSunday relies on 1970-01-01 being a Thursday.
func isSunday(day int32) bool { return day%7 == 3 }

// FoldHistory folds h. At the end of each selected day it calls dayEnded, which may be nil; first is
// the day of the first event. It returns the customers at the end of the last day.
func FoldHistory(ctx context.Context, h History, days Days, dayEnded func(f *Fold, first, day int32) error) (*Fold, error) {
	known, err := h.fold(ctx)
	if err != nil {
		return nil, err
	}
	return replayDays(ctx, h, known, days, dayEnded)
}

// replayDays is FoldHistory for a history whose events are folded already.
func replayDays(ctx context.Context, h History, known *datasets.Folded, days Days, dayEnded func(f *Fold, first, day int32) error) (*Fold, error) {
	first, last := cmp.Or(h.FirstDay, known.FirstDay), max(h.LastDay, known.LastDay)
	if first == 0 {
		return nil, fmt.Errorf("%s contains no events", h.Name)
	}
	last = min(last, cmp.Or(days.To, last))
	f := &Fold{calendar: behavior.NewCalendar(h.Location), ids: slices.Sorted(maps.Keys(known.Customers)), further: known.Events}
	for _, id := range f.ids {
		f.customers = append(f.customers, known.Customers[id].Past())
	}
	for day := first; day <= last && dayEnded != nil; day++ {
		if !days.includes(day) {
			continue
		}
		f.advance(day)
		if err := cmp.Or(ctx.Err(), dayEnded(f, first, day)); err != nil {
			return nil, err
		}
	}
	f.advance(last)
	return f, nil
}
