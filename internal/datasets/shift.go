package datasets

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// shiftDays returns by how many days, a multiple of seven, a history must move to end within the
// seven days before today. It ends yesterday at the latest, because today's events could be in the
// future.
func shiftDays(last, today int32) int {
	days := int(today) - 1 - int(last)
	if days < 0 {
		return (days - 6) / 7 * 7
	}
	return days / 7 * 7
}

// ShiftTo returns by how many days, a multiple of seven, orders must move so that the last of them
// falls into the seven days before today. Both are local days since 1970-01-01.
func ShiftTo(last, today int32) int { return shiftDays(last, today) }

// Shift moves a time by whole days in local time.
func Shift(t *timestamppb.Timestamp, days int, loc *time.Location) *timestamppb.Timestamp {
	s := shifter{loc: loc, days: days}
	return timestamppb.New(s.move(t))
}

// shifter moves times by whole days in local time. If daylight saving skips the hour on the new
// day, the time moves on by one hour. If the clock goes back there, times stand still until it
// catches up, which keeps the order of events.
type shifter struct {
	loc    *time.Location
	days   int
	latest time.Time
}

func (s *shifter) move(t *timestamppb.Timestamp) time.Time {
	l := t.AsTime().In(s.loc)
	return time.Date(l.Year(), l.Month(), l.Day()+s.days, l.Hour(), l.Minute(), l.Second(), l.Nanosecond(), s.loc)
}

func (s *shifter) apply(ev *footfallv1.Event) {
	if s.days == 0 {
		return
	}
	if t := s.move(ev.Time); t.After(s.latest) {
		s.latest = t
	}
	ev.Time = timestamppb.New(s.latest)
	if c := ev.GetCampaignReceived(); c.GetEnds() != nil {
		c.Ends = timestamppb.New(s.move(c.Ends))
	}
}
