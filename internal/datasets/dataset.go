package datasets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"strings"
	"time"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/messages/footfallv1"
)

// Options configure Open. The zero value is valid.
type Options struct {
	// Cache is the directory for downloads and converted files. The default is $FOOTFALL_CACHE,
	// then .cache in the working directory.
	Cache string
	// Python is the interpreter that runs pip for downloads. The default is the first one with pip
	// among $FOOTFALL_PYTHON, .venv in the working directory, and PATH.
	Python string
	// Progress receives the output of pip; nil discards it.
	Progress io.Writer

	// ShiftTo moves the history by whole weeks, so that it ends within the seven days before
	// ShiftTo. Zero does not move it.
	ShiftTo time.Time
	// ShiftDays moves the history by this number of days, a multiple of 7, if ShiftTo is zero. Set
	// it to Dataset.Shift of an earlier pass to resume it.
	ShiftDays int

	// Location is the time zone of a file or of synthetic events; nil means UTC. The real data sets
	// have their own.
	Location *time.Location
	// Currency is the currency of a file or of synthetic events; empty means USD.
	Currency string
}

// Dataset is a stream of events sorted by time. It is immutable and safe for concurrent use.
type Dataset struct {
	// Name is completejourney, cdnow, cdnow-sample, synthetic, or the path of a file.
	Name string
	// Digest identifies the data: the SHA-256, in hex, of the source file or of the parameters of
	// synthetic events.
	Digest string
	// Producer is set on every event that has no producer of its own. Its sequence is then its
	// position in the stream, from 1.
	Producer string
	// Location and Currency are the time zone and the currency of the retailer.
	Location *time.Location
	Currency string
	// FirstDay and LastDay are the local days of the first and the last event after shifting, as
	// days since 1970-01-01.
	FirstDay, LastDay int32
	// Shift is the number of days by which the history is moved.
	//
	// All shifted histories have the same Producer, whatever their Shift. So if a system that
	// already has the history reads it again in another week, all events are duplicates, and
	// customers do not get a second set of events. To resume an interrupted replay in another week,
	// set Options.ShiftDays to the old Shift.
	Shift int
	// Total is the number of events, Customers the number of customers (0 if unknown), and Kinds
	// the number of events by kind (nil if unknown).
	Total     int64
	Customers int64
	Kinds     map[string]int64
	// RejectedTotal counts the invalid rows of a file; Rejected has the first 1,000 of them.
	RejectedTotal int64
	Rejected      []*RowError

	events   func(ctx context.Context) iter.Seq2[*footfallv1.Event, error]
	products func(ctx context.Context) ([]catalogue.Product, error) // nil without a catalogue
}

// Products returns the retailer's catalogue. Only completejourney has one.
func (d *Dataset) Products(ctx context.Context) ([]catalogue.Product, error) {
	if d.products == nil {
		return nil, nil
	}
	return d.products(ctx)
}

// RowError describes an invalid row of a file.
type RowError struct {
	// Row counts from 1: lines of NDJSON, or elements of an array.
	Row    int64  `json:"row"`
	Field  string `json:"field,omitempty"`
	Reason string `json:"reason"`
}

func (e *RowError) Error() string {
	if e.Field == "" {
		return fmt.Sprintf("row %d: %s", e.Row, e.Reason)
	}
	return fmt.Sprintf("row %d: %s: %s", e.Row, e.Field, e.Reason)
}

// ErrUnknown means that a name is neither a data set nor a file.
var ErrUnknown = errors.New("is neither a file nor one of completejourney, cdnow, cdnow-sample, synthetic")

// Open opens a data set by name, or an event file by path. It downloads and converts data that are
// not in the cache. Synthetic events can have parameters, such as
// "synthetic?customers=1000&events=100000"; see [Synthetic].
func Open(ctx context.Context, name string, opt Options) (*Dataset, error) {
	if opt.ShiftDays%7 != 0 {
		return nil, fmt.Errorf("cannot shift by %d days; use whole weeks, a multiple of 7", opt.ShiftDays)
	}
	var d *Dataset
	var err error
	switch {
	case name == "completejourney":
		d, err = openCompleteJourney(ctx, opt)
	case name == "cdnow" || name == "cdnow-sample":
		d, err = openCDNOW(ctx, name, opt)
	case name == "synthetic" || strings.HasPrefix(name, "synthetic?"):
		d, err = openSynthetic(name, opt)
	default:
		if _, statErr := os.Stat(name); errors.Is(statErr, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s %w", name, ErrUnknown)
		}
		d, err = openFile(ctx, name, opt)
	}
	if err != nil {
		return nil, err
	}
	if d.Total == 0 {
		return nil, fmt.Errorf("%s contains no valid events%s", name, firstReject(d))
	}
	d.Shift = opt.ShiftDays
	if !opt.ShiftTo.IsZero() {
		d.Shift = shiftDays(d.LastDay, behavior.NewCalendar(d.Location).DayOf(opt.ShiftTo))
	}
	if d.Shift != 0 {
		d.FirstDay += int32(d.Shift)
		d.LastDay += int32(d.Shift)
		d.Producer += "-shifted"
	}
	return d, nil
}

func firstReject(d *Dataset) string {
	if len(d.Rejected) == 0 {
		return ""
	}
	return fmt.Sprintf("; invalid rows: %d, the first: %v", d.RejectedTotal, d.Rejected[0])
}

// datasetOf returns a data set with the fields that a history file defines.
func datasetOf(h *history, loc *time.Location) *Dataset {
	cal := behavior.NewCalendar(loc)
	return &Dataset{
		Location:      loc,
		FirstDay:      cal.DayOf(h.meta.First),
		LastDay:       cal.DayOf(h.meta.Last),
		Total:         h.meta.Events,
		Customers:     h.meta.Customers,
		Kinds:         h.meta.Kinds,
		RejectedTotal: h.meta.Rejected,
		Rejected:      h.meta.Rejects,
		events:        h.Events,
	}
}

// Of returns a data set that reads its events from a function. They must be sorted by time.
func Of(d Dataset, events func(ctx context.Context) iter.Seq2[*footfallv1.Event, error]) *Dataset {
	d.events = events
	return &d
}

// Events yields all events sorted by time. The caller may keep and change them. The stream ends
// after an error: the cache is damaged, or ctx has ended.
func (d *Dataset) Events(ctx context.Context) iter.Seq2[*footfallv1.Event, error] {
	return func(yield func(*footfallv1.Event, error) bool) {
		shift := shifter{loc: d.Location, days: d.Shift}
		row := uint64(0)
		for ev, err := range d.events(ctx) {
			if err != nil {
				yield(nil, err)
				return
			}
			row++
			if ev.Producer == "" && ev.Sequence == 0 {
				ev.Producer, ev.Sequence = d.Producer, row
			}
			shift.apply(ev)
			if !yield(ev, nil) {
				return
			}
		}
	}
}
