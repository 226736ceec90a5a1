package datasets

import (
	"context"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// Sorter sorts any number of events by time. It keeps up to 64 MiB of them in memory and the rest
// in temporary files.
type Sorter struct {
	w     *historyWriter
	total int64
}

// NewSorter returns an empty Sorter with its files in dir; empty means os.TempDir. The caller must
// Close it.
func NewSorter(dir string) *Sorter {
	w := newHistoryWriter(dir)
	w.seen, w.withdrawn = nil, nil // a Sorter counts no customers
	return &Sorter{w: w}
}

// Add adds an event that is sorted by the time at, which may differ from the event's own time.
// Events with the same time are sorted by rank.
func (s *Sorter) Add(ev *footfallv1.Event, at time.Time, rank byte) error {
	s.total++
	return s.w.addAt(ev, nanos(timestamppb.New(at)), rank)
}

// Events yields the sorted events. The caller may keep and change them. The stream ends after an
// error. No event can be added afterwards, and only one goroutine may read at a time.
func (s *Sorter) Events(ctx context.Context) iter.Seq2[*footfallv1.Event, error] {
	return func(yield func(*footfallv1.Event, error) bool) {
		s.w.sort()
		for _, body := range s.w.merged() {
			ev, err := new(footfallv1.Event), ctx.Err()
			if err == nil {
				err = ev.UnmarshalVTUnsafe(slices.Clone(body))
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if !yield(ev, nil) {
				return
			}
		}
		if s.w.readErr != nil {
			yield(nil, s.w.readErr)
		}
	}
}

// Total returns the number of events.
func (s *Sorter) Total() int64 { return s.total }

// Close removes the files.
func (s *Sorter) Close() error { return s.w.Close() }
