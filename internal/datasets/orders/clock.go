package orders

import (
	"bytes"
	"time"
)

// clock parses the times of a table, and records what they show about its dates and zone.
type clock struct {
	loc    *time.Location
	format string
	order  DateOrder
	// guessed is set while neither the mapping nor a date has decided the order of day and month,
	// and wrongOrder once a date has shown the guess to be wrong.
	guessed, wrongOrder bool
	// ambiguous is the first date that allows both orders. spans has the first and the last such
	// date as yyyymmdd: as read, and with day and month swapped.
	ambiguous string
	spans     [2]struct{ first, last int }
	// otherOrder counts the times that are valid only in the other order.
	otherOrder int
	offsets    offsets
	// times counts the parsed times, and midnights those at 00:00 UTC.
	times, midnights int

	// latest is the last accepted time and newest the latest one so far, in Unix milliseconds.
	latest, newest int64

	// lastText, lastZone and lastAt cache the last time, which the rows of an order usually share.
	lastText, lastZone []byte
	lastAt             int64
}

// parse returns a time in Unix milliseconds. zone is the value of a column of zones, if any.
func (c *clock) parse(text, zone []byte) (at int64, ok bool) {
	if bytes.Equal(text, c.lastText) && bytes.Equal(zone, c.lastZone) {
		return c.lastAt, true
	}
	var m timestamp
	if c.format != "" {
		m, ok = parseFormatted(text, c.format)
	} else if m, ok = parseTime(text, c.order); m.ordered {
		c.checkOrder(text, &m, ok)
	} else if !ok {
		m, ok = parseFormatted(text, SpreadsheetFormat)
		ok = ok && m.year >= 2000 && m.year < 2100
	}
	if !ok || len(zone) > 0 && !m.zoned && !m.setZone(stringOf(zone)) {
		return 0, false
	}
	t := m.in(c.loc)
	c.lastText, c.lastZone, c.lastAt = append(c.lastText[:0], text...), append(c.lastZone[:0], zone...), t.UnixMilli()
	if c.times++; m.zoned && m.hasTime {
		c.offsets.add(&m, t)
		if m.offset == 0 && t.Unix()%86_400 == 0 {
			c.midnights++
		}
	}
	if c.lastAt <= c.latest {
		if !m.hasTime {
			t = time.Date(m.year, time.Month(m.month), m.day+1, 0, 0, 0, 0, c.loc).Add(-time.Millisecond)
		}
		c.newest = max(c.newest, t.UnixMilli())
	}
	return c.lastAt, true
}

// checkOrder compares the order of day and month with a date that depends on it.
func (c *clock) checkOrder(text []byte, m *timestamp, ok bool) {
	switch {
	case !ok:
		if _, valid := parseTime(text, c.order.other()); valid {
			c.wrongOrder = c.guessed
			c.otherOrder++
		}
	case !c.guessed:
	case !m.ambiguous:
		c.guessed = m.day == m.month
	case bytes.IndexByte(text[:3], '.') < 0: // dates with dots have the day first everywhere
		if c.ambiguous == "" {
			date, _, _ := bytes.Cut(text, []byte{' '})
			c.ambiguous = string(date)
		}
		for i, date := range [...]int{m.year*10_000 + m.month*100 + m.day, m.year*10_000 + m.day*100 + m.month} {
			if s := &c.spans[i]; s.first == 0 {
				s.first, s.last = date, date
			} else {
				s.first, s.last = min(s.first, date), max(s.last, date)
			}
		}
	}
}
