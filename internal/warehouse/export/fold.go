package export

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// History is a stream of events, such as a data set.
type History struct {
	// Name appears in error messages.
	Name     string
	Location *time.Location
	Currency string
	// Events are sorted by time and end after an error.
	Events iter.Seq2[*footfallv1.Event, error]
	// FirstDay and LastDay are set for a part of a history, which has the days of the whole; else 0.
	FirstDay, LastDay int32
}

// Fold has the customers of a history, as a node would have them.
type Fold struct {
	calendar *behavior.Calendar
	events   *fold.Memory
	rows     uint64
}

// apply applies one event. An invalid event is an error, because a node would reject it and
// training data must not silently differ from production.
func (f *Fold) apply(ev *footfallv1.Event) error {
	f.rows++
	if err := f.events.Apply(ev); err != nil {
		return fmt.Errorf("event %d (%s of customer %s): %w", f.rows, ev.GetEventId(), ev.GetCustomerId(), err)
	}
	return nil
}

// Customers yields every customer that exists, in order of ID, without guests.
func (f *Fold) Customers() iter.Seq2[string, behavior.Record] { return sorted(f.events.Customers()) }

// sorted yields customers in order of ID.
func sorted(customers iter.Seq2[string, behavior.Record]) iter.Seq2[string, behavior.Record] {
	return func(yield func(string, behavior.Record) bool) {
		all := maps.Collect(customers)
		for _, id := range slices.Sorted(maps.Keys(all)) {
			if !yield(id, all[id]) {
				return
			}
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

// FoldHistory applies all events of h. At the end of each selected day it calls dayEnded, which may
// be nil; first is the day of the first event. An event of a day that has already ended is an
// error.
func FoldHistory(ctx context.Context, h History, days Days, dayEnded func(f *Fold, first, day int32) error) (*Fold, error) {
	events, err := fold.NewMemory(h.Location, h.Currency)
	if err != nil {
		return nil, err
	}
	f := &Fold{calendar: behavior.NewCalendar(h.Location), events: events}
	first, day := h.FirstDay, h.FirstDay
	end := func() error {
		if err := f.events.EndDay(day); err != nil || dayEnded == nil || !days.includes(day) {
			return err
		}
		return dayEnded(f, first, day)
	}
	for ev, err := range h.Events {
		if err != nil {
			return nil, err
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		d := f.calendar.Day(ev.GetTime().AsTime().UnixMilli())
		switch {
		case day == 0:
			first, day = d, d
		case d < day:
			return nil, fmt.Errorf("event %d (%s) is of %s, but that day has ended; sort the events by time",
				f.rows+1, ev.GetEventId(), behavior.FormatDate(d))
		}
		for ; day < d; day++ {
			if err := end(); err != nil {
				return nil, err
			}
		}
		if days.To != 0 && day > days.To {
			return f, nil
		}
		if err := f.apply(ev); err != nil {
			return nil, err
		}
	}
	if day == 0 {
		return nil, fmt.Errorf("%s contains no events", h.Name)
	}
	for ; day < h.LastDay; day++ {
		if err := end(); err != nil {
			return nil, err
		}
	}
	return f, end()
}
