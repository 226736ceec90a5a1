package orders

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParseTime(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	for _, tt := range []struct {
		text  string
		order DateOrder
		want  string // in UTC, "" for an error
	}{
		{"2026-03-04T15:00:00Z", "", "2026-03-04T15:00:00Z"},
		{"2026-03-04T15:00:00.25", "", "2026-03-04T14:00:00.25Z"},
		{"2026-03-04 15:00:00 +0000", "", "2026-03-04T15:00:00Z"},
		{"2026-03-04 15:00:00 -0500", "", "2026-03-04T20:00:00Z"},
		{"2026-03-04 15:00+05:30", "", "2026-03-04T09:30:00Z"},
		{"2026-03-04 15:00:00 UTC", "", "2026-03-04T15:00:00Z"},
		{"2026-07-04 15:00", "", "2026-07-04T13:00:00Z"},
		{"2026-03-04", "", "2026-03-04T11:00:00Z"},
		{"2026/3/4 8:05", "", "2026-03-04T07:05:00Z"},
		{"04.03.2026", DayFirst, "2026-03-04T11:00:00Z"},
		{"03/04/2026 15:00", DayFirst, "2026-04-03T13:00:00Z"},
		{"03/04/2026 15:00", MonthFirst, "2026-03-04T14:00:00Z"},
		{"3/4/26 3:05 PM", MonthFirst, "2026-03-04T14:05:00Z"},
		{"3/4/2026 12:05:09 am", MonthFirst, "2026-03-03T23:05:09Z"},
		{"12/1/2010 8:26", MonthFirst, "2010-12-01T07:26:00Z"},
		{"4-Mar-2026", "", "2026-03-04T11:00:00Z"},
		{"4. März 2026, 15:00", "", "2026-03-04T14:00:00Z"},
		{"March 4, 2026 3:00 PM", "", "2026-03-04T14:00:00Z"},
		{"4 août 2026", "", "2026-08-04T10:00:00Z"},
		{"15 juil. 2026", "", "2026-07-15T10:00:00Z"},
		{"20260304", "", "2026-03-04T11:00:00Z"},
		{"1772636400", "", "2026-03-04T15:00:00Z"},
		{"1772636400000", "", "2026-03-04T15:00:00Z"},
		{"Mon, 2 Mar, 2026, 10:38 pm IST", "", "2026-03-02T17:08:00Z"},
		{"Fri, 4 Sept, 2026, 9:05 am IST", "", "2026-09-04T03:35:00Z"},
		{"Wed Mar 04 2026 15:00:00 GMT+0100 (Central European Time)", "", "2026-03-04T14:00:00Z"},
		{"Wed Mar  4 15:00:00 PST 2026", "", "2026-03-04T23:00:00Z"},
		{"Wednesday, March 4th, 2026 at 3:00\u202fp.m.", "", "2026-03-04T14:00:00Z"},
		{"mar. 3 de marzo de 2026", "", "2026-03-03T11:00:00Z"},
		{"Mi., 04.03.2026 15:00 Uhr", "", "2026-03-04T14:00:00Z"},
		{"2026-07-04 15:00:00 PDT", "", "2026-07-04T22:00:00Z"},
		{"2026-07-04 15:00:00 AEST", "", "2026-07-04T05:00:00Z"},
		{"2026-07-04 15:00:00 America/New_York", "", "2026-07-04T19:00:00Z"},
		{"2026年3月4日 15:00", "", "2026-03-04T14:00:00Z"},
		{"20260304150000", "", "2026-03-04T14:00:00Z"},
		{"20260304T150000Z", "", "2026-03-04T15:00:00Z"},
		{"20260304 15:00", "", "2026-03-04T14:00:00Z"},
		{"1772636400.25", "", "2026-03-04T15:00:00Z"},
		{"INV 2026-03-04", "", ""},
		{"31/02/2026", DayFirst, ""},
		{"13/25/2026", DayFirst, ""},
		{"2026-03-04 25:00", "", ""},
		{"2026-03-04 15:61", "", ""},
		{"2026-03-04 15:00 Mars", "", ""},
		{"", "", ""},
		{"yesterday", "", ""},
		{"12.50", "", ""},
		{"17850", "", ""},
		{"536365", "", ""},
	} {
		m, ok := parseTime([]byte(tt.text), tt.order)
		if !ok {
			require.Empty(t, tt.want, "%q", tt.text)
			continue
		}
		require.Equal(t, tt.want, m.in(berlin).UTC().Format(time.RFC3339Nano), "%q", tt.text)
	}
}

func TestParseFormatted(t *testing.T) {
	for _, tt := range []struct{ text, format, want string }{
		{"26-03-04", "%y-%m-%d", "2026-03-04T12:00:00Z"},
		{"15.00 04|03|2026", "%H.%M %d|%m|%Y", "2026-03-04T15:00:00Z"},
		{"04032026 1500 -0500", "%d%m%Y %H%M %z", "2026-03-04T20:00:00Z"},
		{"04032026 1500 PST", "%d%m%Y %H%M %Z", "2026-03-04T23:00:00Z"},
		{"46085.625", SpreadsheetFormat, "2026-03-04T15:00:00Z"},
		{"04032026 1500 XYZ", "%d%m%Y %H%M %Z", ""},
		{"26-3-3 10:31", "%y-%m-%d %H:%M", "2026-03-03T10:31:00Z"},
		{"26-02-31", "%y-%m-%d", ""},
		{"2026-03-04", "%d%m%Y", ""},
	} {
		have := ""
		if m, ok := parseFormatted([]byte(tt.text), tt.format); ok {
			have = m.in(time.UTC).UTC().Format(time.RFC3339)
		}
		assert.Equal(t, tt.want, have, tt.text)
	}
}

func TestLike(t *testing.T) {
	for _, tt := range []struct {
		text, pattern string
		want          bool
	}{
		{"c536379", "c*", true},
		{"536379", "c*", false},
		{"post", "post", true},
		{"post", "pos", false},
		{"a", "*", true},
		{"gift_0001_20", "gift*20", true},
		{"gift_0001_20", "gift*30", false},
		{"abcabc", "a*c", true},
		{"abcd", "a*b*d", true},
		{"abd", "a*c*d", false},
	} {
		require.Equal(t, tt.want, Like(tt.text, tt.pattern), "%v", tt)
	}
}
