package reports

import (
	"fmt"
	"time"

	"footfall/behavior"
)

// holidays are the days before which people buy more, as far as a rule gives them.
var holidays = []struct {
	name string
	day  func(year int) time.Time
}{
	{"Easter Sunday", easter},
	{"Black Friday", func(year int) time.Time {
		first := date(year, time.November, 1)
		return first.AddDate(0, 0, (int(time.Thursday-first.Weekday())+7)%7+3*7+1) // after the fourth Thursday
	}},
	{"Christmas Eve", func(year int) time.Time { return date(year, time.December, 24) }},
}

func date(year int, month time.Month, day int) time.Time {
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
}

// easter returns Easter Sunday in the Gregorian calendar, by the algorithm of Meeus, Jones and
// Butcher.
func easter(year int) time.Time {
	a, b, c := year%19, year/100, year%100
	h := (19*a + b - b/4 - (b-(b+8)/25+1)/3 + 15) % 30
	l := (32 + 2*(b%4) + 2*(c/4) - h - c%4) % 7
	n := h + l - 7*((a+11*h+22*l)/451) + 114
	return date(year, time.Month(n/31), n%31+1)
}

// holidays returns a note for each holiday that only this time or only the weeks of last year have.
func (c *compared) holidays() (notes []string) {
	for _, h := range holidays {
		var in [periods]int32 // the day in the period; 0 if there is none
		for period, last := range c {
			for _, day := range []int32{last, c.first(period)} {
				year := time.Unix(int64(day)*86_400, 0).UTC().Year()
				if on := int32(h.day(year).Unix() / 86_400); c.first(period) <= on && on <= last {
					in[period] = on
				}
			}
		}
		switch {
		case in[thisTime] != 0 && in[yearAgo] == 0:
			notes = append(notes, fmt.Sprintf("%s (%s) is in these four weeks, but not in the same weeks of last year. Set year_ago to compare other weeks.", h.name, behavior.FormatDate(in[thisTime])))
		case in[thisTime] == 0 && in[yearAgo] != 0:
			notes = append(notes, fmt.Sprintf("%s (%s) is in the four weeks of last year, but not in these. Set year_ago to compare other weeks.", h.name, behavior.FormatDate(in[yearAgo])))
		}
	}
	return notes
}
