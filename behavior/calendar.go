package behavior

import (
	"fmt"
	"math"
	"time"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	dayMillis = 86_400_000
	// Times outside the years 1 to 9999 count as the nearest time inside.
	minMillis = -62_135_596_800_000
	maxMillis = 253_402_300_799_999
	minDay    = minMillis/dayMillis - 2
	maxDay    = maxMillis/dayMillis + 2
	// The table of a calendar covers 1970 to 2200, the range that the validator of events accepts.
	tableEnd = 7_289_654_400_000
	// hintShift makes the table's buckets 99 days long: few zones change their offset more often.
	hintShift = 33
	// Offsets change on a quarter of an hour in all years without listed transitions.
	minStep = 900_000
	isoDate = "2006-01-02"
)

// Calendar converts times to calendar days of a time zone. It is immutable, so any number of
// goroutines may share it. A day is the number of days since 1970-01-01.
//
// It consists of the zone's offsets from 1970 to 2200 and nothing else: calendars with the same
// offsets have the same days on every machine. Before 1970 the first offset applies, after 2200 the
// last one.
//
// When clocks go back at midnight, a zone returns to a day that had ended, and some zones have
// skipped a day. So days do not always follow each other in time; EndOfDay defines the end of a
// day.
type Calendar struct {
	// spans are the offsets. Neighbours differ.
	spans []span
	// hint[i] is the index of the span at the time i<<hintShift.
	hint [tableEnd>>hintShift + 1]uint16
}

// span is a period with a constant offset.
type span struct {
	until  int64 // its end, Unix milliseconds; the last one has no end
	offset int64 // local time minus UTC, milliseconds
}

// NewCalendar returns the calendar of a time zone by this machine's time zone data. Data differ
// between machines and change with updates: the fold takes its calendar from the log (CalendarOf).
func NewCalendar(loc *time.Location) *Calendar {
	var spans []span
	for from := int64(0); from < tableEnd; {
		t := time.UnixMilli(from).In(loc)
		_, offset := t.Zone()
		until := int64(tableEnd)
		if _, end := t.ZoneBounds(); !end.IsZero() {
			// After the zone's last listed transition, ZoneBounds may return an end of the year
			// that is not after the given time. Then continue in small steps; equal neighbours are
			// joined below.
			until = min(max(end.UnixMilli(), from+minStep), tableEnd)
		}
		spans = appendSpan(spans, span{until, int64(offset) * 1000})
		// On the last day of some years ZoneBounds returns the given time itself: step over it.
		from = max(until, from+dayMillis/24)
	}
	return newCalendar(spans)
}

// CalendarOf returns the calendar with the offsets of rules. It fails with *messages.FieldError if
// they are invalid.
func CalendarOf(rules *footfallv1.Rules) (*Calendar, error) {
	starts, offsets := rules.GetZoneStarts(), rules.GetZoneOffsets()
	switch {
	case len(starts) == 0 || starts[0] != 0:
		return nil, &messages.FieldError{Field: "zone_starts", Reason: "must begin with 0, the start of 1970"}
	case len(starts) > math.MaxUint16:
		return nil, &messages.FieldError{Field: "zone_starts", Reason: fmt.Sprintf("must have at most %d entries, not %d", math.MaxUint16, len(starts))}
	case len(starts) != len(offsets):
		return nil, &messages.FieldError{Field: "zone_offsets", Reason: fmt.Sprintf("must have one entry for each of the %d zone_starts, not %d", len(starts), len(offsets))}
	}
	var spans []span
	for i, offset := range offsets {
		if starts[i] >= tableEnd/1000 || i > 0 && starts[i] <= starts[i-1] {
			return nil, &messages.FieldError{Field: fmt.Sprintf("zone_starts[%d]", i), Reason: "must be later than the start before it, and not after 2200"}
		}
		if offset <= -dayMillis/1000 || offset >= dayMillis/1000 {
			return nil, &messages.FieldError{Field: fmt.Sprintf("zone_offsets[%d]", i), Reason: fmt.Sprintf("must be less than a day, not %d seconds", offset)}
		}
		if i > 0 {
			spans[len(spans)-1].until = starts[i] * 1000
		}
		spans = appendSpan(spans, span{tableEnd, int64(offset) * 1000})
	}
	return newCalendar(spans), nil
}

// appendSpan appends the next span, and joins it with the one before if both have the same offset.
func appendSpan(spans []span, s span) []span {
	if n := len(spans); n > 0 && spans[n-1].offset == s.offset {
		spans[n-1].until = s.until
		return spans
	}
	return append(spans, s)
}

func newCalendar(spans []span) *Calendar {
	spans[len(spans)-1].until = math.MaxInt64
	c := &Calendar{spans: spans}
	i := 0
	for k := range c.hint {
		for int64(k)<<hintShift >= spans[i].until {
			i++
		}
		c.hint[k] = uint16(i)
	}
	return c
}

// Offsets returns the offsets as [footfallv1.Rules] has them: zone_starts and zone_offsets.
func (c *Calendar) Offsets() (starts []int64, offsets []int32) {
	start := int64(0)
	for _, s := range c.spans {
		starts, offsets = append(starts, start/1000), append(offsets, int32(s.offset/1000))
		start = s.until
	}
	return starts, offsets
}

// Splice returns a calendar with the days of before up to and including ended, the last day that
// has ended, and the offsets of after from then on. No later time belongs to an ended day: if after
// returns to it, the offset of before applies until after reaches the next day.
func Splice(before, after *Calendar, ended int32) *Calendar {
	cut := max(before.EndOfDay(ended).UnixMilli(), after.EndOfDay(ended).UnixMilli())
	var spans []span
	for _, s := range before.spans {
		spans = appendSpan(spans, span{min(s.until, cut), s.offset})
		if s.until >= cut {
			break
		}
	}
	for _, s := range after.spans {
		if s.until > cut {
			spans = appendSpan(spans, s)
		}
	}
	return newCalendar(spans)
}

// DiffersFrom returns the first day on which the offsets of two calendars differ, if there is one.
func (c *Calendar) DiffersFrom(other *Calendar) (day int32, differs bool) {
	from := int64(0)
	for i := range min(len(c.spans), len(other.spans)) {
		a, b := c.spans[i], other.spans[i]
		if a.offset != b.offset {
			return c.Day(from), true
		}
		if from = min(a.until, b.until); a.until != b.until {
			return c.Day(from), true
		}
	}
	return 0, false
}

// Day returns the calendar day of a time in Unix milliseconds.
func (c *Calendar) Day(ms int64) int32 {
	if uint64(ms) >= tableEnd {
		return c.farDay(ms)
	}
	i := c.hint[ms>>hintShift]
	for ms >= c.spans[i].until {
		i++
	}
	return localDay(ms + c.spans[i].offset)
}

// localDay returns the day of a local time. Adding two days keeps the dividend positive, since no
// offset is that large.
func localDay(local int64) int32 {
	return int32(uint64(local+2*dayMillis)/dayMillis) - 2
}

// farDay is Day for times outside the table.
func (c *Calendar) farDay(ms int64) int32 {
	nearest := c.spans[0]
	if ms > 0 {
		nearest = c.spans[len(c.spans)-1]
	}
	local := clampMillis(ms) + nearest.offset
	day := local / dayMillis
	if local < day*dayMillis {
		day--
	}
	return int32(day)
}

// DayOf returns the calendar day of t.
func (c *Calendar) DayOf(t time.Time) int32 { return c.Day(t.UnixMilli()) }

// EndOfDay returns the first time after a day, in UTC: no later time belongs to the day or to an
// earlier one. A day that the zone skipped ends with the day before it.
func (c *Calendar) EndOfDay(day int32) time.Time {
	midnight := (int64(day) + 1) * dayMillis // in local time
	// Find the last time whose local time is before midnight, in the last span that has one. No span
	// that begins two days later has one.
	late := max(0, min(midnight+2*dayMillis, tableEnd-1))
	i := int(c.hint[late>>hintShift])
	for late >= c.spans[i].until {
		i++
	}
	for ; i > 0; i-- {
		if end := min(midnight-c.spans[i].offset, c.spans[i].until); end > c.spans[i-1].until {
			return time.UnixMilli(end).UTC()
		}
	}
	return time.UnixMilli(min(midnight-c.spans[0].offset, c.spans[0].until)).UTC()
}

// LastMilli returns the last millisecond of a day. Features at the end of a day are computed for
// this time.
func (c *Calendar) LastMilli(day int32) int64 { return c.EndOfDay(day).UnixMilli() - 1 }

// ParseDate parses an ISO 8601 date such as "2017-01-31".
func ParseDate(s string) (int32, error) {
	t, err := time.Parse(isoDate, s)
	if err != nil || t.Year() < 1 {
		return 0, fmt.Errorf("%q is not a date such as 2017-01-31", s)
	}
	return int32(t.Unix() / (dayMillis / 1000)), nil
}

// FormatDate formats a day as an ISO 8601 date.
func FormatDate(day int32) string {
	return time.Unix(int64(day)*(dayMillis/1000), 0).UTC().Format(isoDate)
}

func clampMillis(ms int64) int64 { return max(minMillis, min(ms, maxMillis)) }
