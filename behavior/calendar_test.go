package behavior

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/behavior/behaviortest"
	"footfall/messages/footfallv1"
)

// hardZones have unusual days: offsets of quarter hours, clocks that change at midnight or a minute
// after it, half-hour summer times, a skipped day.
var hardZones = []string{
	"UTC", "America/New_York", "Asia/Kolkata", "Asia/Kathmandu", "Australia/Lord_Howe", "Pacific/Apia", "Pacific/Kiritimati",
	"America/St_Johns", "America/Sao_Paulo", "America/Havana", "Africa/Casablanca", "Asia/Gaza", "America/Scoresbysund", "Antarctica/Troll",
}

// TestCalendarDay compares days with package time, mostly near transitions. Outside the
// years 1970 to 2200 the nearest offset applies.
func TestCalendarDay(t *testing.T) {
	for _, name := range hardZones {
		t.Run(name, func(t *testing.T) {
			loc := zone(t, name)
			cal := NewCalendar(loc)
			rapid.Check(t, func(t *rapid.T) {
				ms := rapid.OneOf(
					rapid.Int64Range(0, tableEnd-1),
					rapid.Custom(func(t *rapid.T) int64 {
						s := cal.spans[rapid.IntRange(0, len(cal.spans)-1).Draw(t, "span")]
						return min(s.until, tableEnd-1-2*hour) + rapid.Int64Range(-2*hour, 2*hour).Draw(t, "off")
					}),
					rapid.Custom(func(t *rapid.T) int64 {
						return rapid.Int64Range(1, tableEnd/dayMillis-1).Draw(t, "day")*dayMillis + rapid.Int64Range(-15*4, 15*4).Draw(t, "quarter")*900_000
					}),
				).Draw(t, "ms")
				require.Equal(t, behaviortest.Day(ms, loc), int(cal.Day(ms)))
				require.Equal(t, cal.Day(ms), cal.DayOf(time.UnixMilli(ms)))
			})
		})
	}
	cal := NewCalendar(time.UTC)
	require.Equal(t, cal.Day(minMillis), cal.Day(-1<<63))
	require.Equal(t, cal.Day(maxMillis), cal.Day(1<<63-1))
}

// TestEndOfDay checks for every minute after the end of a day that it belongs to a later day, and
// compares known ends.
func TestEndOfDay(t *testing.T) {
	for _, name := range hardZones {
		t.Run(name, func(t *testing.T) {
			cal := NewCalendar(zone(t, name))
			rapid.Check(t, func(t *rapid.T) {
				day := rapid.Int32Range(0, 60_000).Draw(t, "day")
				if len(cal.spans) > 1 && rapid.Bool().Draw(t, "at a transition") {
					day = cal.Day(cal.spans[rapid.IntRange(0, len(cal.spans)-2).Draw(t, "span")].until) + rapid.Int32Range(-2, 2).Draw(t, "off")
				}
				end := cal.EndOfDay(day).UnixMilli()
				require.Greater(t, cal.Day(end), day)
				require.LessOrEqual(t, cal.Day(end-1), day)
				require.Equal(t, end-1, cal.LastMilli(day))
				for ms := end; ms < end+2*dayMillis; ms += 60_000 {
					if cal.Day(ms) <= day {
						t.Fatalf("day %d ends at %d, but %d belongs to it", day, end, ms)
					}
				}
			})
		})
	}
	for _, c := range []struct{ zone, day, end string }{
		{"UTC", "2017-01-31", "2017-02-01T00:00:00Z"},
		{"America/New_York", "2017-03-11", "2017-03-12T05:00:00Z"},
		{"America/New_York", "2017-03-12", "2017-03-13T04:00:00Z"},  // 23 hours
		{"America/New_York", "2017-11-05", "2017-11-06T05:00:00Z"},  // 25 hours
		{"America/Sao_Paulo", "2017-10-14", "2017-10-15T03:00:00Z"}, // the next day begins at 01:00
		{"America/Sao_Paulo", "2018-02-17", "2018-02-18T03:00:00Z"}, // 23:00 to 24:00 twice
		{"America/St_Johns", "2010-11-06", "2010-11-07T03:30:00Z"},  // at 00:01 back to 23:01
		{"Pacific/Apia", "2011-12-29", "2011-12-30T10:00:00Z"},
		{"Pacific/Apia", "2011-12-30", "2011-12-30T10:00:00Z"}, // skipped
		{"UTC", "1969-12-31", "1970-01-01T00:00:00Z"},
		{"UTC", "1901-05-01", "1901-05-02T00:00:00Z"},
		{"America/New_York", "2300-07-01", "2300-07-02T05:00:00Z"}, // after the table: the last offset
	} {
		day, err := ParseDate(c.day)
		require.NoError(t, err)
		end := NewCalendar(zone(t, c.zone)).EndOfDay(day)
		require.Equal(t, c.end, end.UTC().Format(time.RFC3339), "%s in %s", c.day, c.zone)
	}
}

func TestDates(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		day := rapid.Int32Range(-719162, 2932896).Draw(t, "day")
		back, err := ParseDate(FormatDate(day))
		require.NoError(t, err)
		require.Equal(t, day, back)
	})
	day, err := ParseDate("2017-01-01")
	require.NoError(t, err)
	require.Equal(t, int32(17167), day)
	require.Equal(t, "1969-12-31", FormatDate(-1))
	for _, s := range []string{"", "2017-02-29", "2017-1-1", "20170101", "2017-01-01T00:00:00Z", "0000-01-01"} {
		_, err := ParseDate(s)
		require.ErrorContains(t, err, "is not a date", s)
	}
}

// TestCalendarOf reads calendars back from the offsets that they give.
func TestCalendarOf(t *testing.T) {
	for _, name := range hardZones {
		cal := NewCalendar(zone(t, name))
		got, err := CalendarOf(rulesOf(cal))
		require.NoError(t, err)
		require.Equal(t, cal, got, name)
	}
	for name, c := range map[string]struct {
		starts  []int64
		offsets []int32
		err     string
	}{
		"nothing":          {nil, nil, "zone_starts: must begin with 0, the start of 1970"},
		"a late start":     {[]int64{5}, []int32{0}, "zone_starts: must begin with 0, the start of 1970"},
		"too few offsets":  {[]int64{0, 5}, []int32{0}, "zone_offsets: must have one entry for each of the 2 zone_starts, not 1"},
		"too many offsets": {[]int64{0}, []int32{0, 1}, "zone_offsets: must have one entry for each of the 1 zone_starts, not 2"},
		"wrong order":      {[]int64{0, 9, 9}, []int32{0, 1, 2}, "zone_starts[2]: must be later than the start before it, and not after 2200"},
		"after 2200":       {[]int64{0, tableEnd / 1000}, []int32{0, 1}, "zone_starts[1]: must be later than the start before it, and not after 2200"},
		"a huge time":      {[]int64{0, math.MaxInt64}, []int32{0, 1}, "zone_starts[1]: must be later than the start before it, and not after 2200"},
		"a huge offset":    {[]int64{0, 9}, []int32{0, 86400}, "zone_offsets[1]: must be less than a day, not 86400 seconds"},
		"too many":         {make([]int64, 1<<16), make([]int32, 1<<16), "zone_starts: must have at most 65535 entries, not 65536"},
	} {
		_, err := CalendarOf(&footfallv1.Rules{ZoneStarts: c.starts, ZoneOffsets: c.offsets})
		require.EqualError(t, err, c.err, name)
	}
}

func rulesOf(c *Calendar) *footfallv1.Rules {
	r := &footfallv1.Rules{}
	r.ZoneStarts, r.ZoneOffsets = c.Offsets()
	return r
}

// drawCalendar returns a calendar whose offsets change by up to a day, often at the times of
// another's.
func drawCalendar(t *rapid.T) *Calendar {
	starts := rapid.SliceOfNDistinct(rapid.Int64Range(1, 400), 0, 8, rapid.ID).Draw(t, "starts")
	r := &footfallv1.Rules{ZoneStarts: append([]int64{0}, starts...)}
	slices.Sort(r.ZoneStarts)
	for i := range r.ZoneStarts {
		r.ZoneStarts[i] *= 6 * 3600
		r.ZoneOffsets = append(r.ZoneOffsets, rapid.Int32Range(-95, 95).Draw(t, "offset")*900)
	}
	cal, err := CalendarOf(r)
	require.NoError(t, err)
	return cal
}

// TestSplice checks that an ended day keeps its times, gets no later ones, and that the new offsets
// apply as soon as they can.
func TestSplice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		before, after, ended := drawCalendar(t), drawCalendar(t), rapid.Int32Range(0, 100).Draw(t, "ended")
		cal, end := Splice(before, after, ended), before.EndOfDay(ended).UnixMilli()
		require.Equal(t, end, cal.EndOfDay(ended).UnixMilli())
		for ms := int64(0); ms < 110*dayMillis; ms += 900_000 {
			switch day := cal.Day(ms); {
			case ms < end:
				require.Equal(t, before.Day(ms), day)
			case ms >= after.EndOfDay(ended).UnixMilli():
				require.Equal(t, after.Day(ms), day)
			default:
				require.Greater(t, day, ended)
			}
		}
		again, err := CalendarOf(rulesOf(cal))
		require.NoError(t, err)
		require.Equal(t, cal, again)
		require.Equal(t, cal, Splice(cal, after, ended), "the same change again changes nothing")

		day, differs := before.DiffersFrom(cal)
		require.Equal(t, !slices.Equal(before.spans, cal.spans), differs)
		if differs {
			require.Greater(t, day, ended)
		}
	})
}

func TestDiffersFrom(t *testing.T) {
	old, berlin := NewCalendar(zone(t, "Europe/London")), NewCalendar(zone(t, "Europe/Berlin"))
	_, differs := old.DiffersFrom(NewCalendar(zone(t, "Europe/Belfast"))) // an alias
	require.False(t, differs)
	ended, err := ParseDate("2026-06-30")
	require.NoError(t, err)
	day, differs := old.DiffersFrom(Splice(old, berlin, ended))
	require.True(t, differs)
	require.Equal(t, "2026-07-01", FormatDate(day))
	day, differs = old.DiffersFrom(berlin)
	require.True(t, differs)
	require.Equal(t, "1971-10-31", FormatDate(day)) // until then London had British Standard Time
}
