package orders

import (
	"bytes"
	"time"

	"footfall/internal/datasets/tables"
)

// SampleRows is a good number of rows for a proposal.
const SampleRows = 10_000

// Complete infers the order of day and month from the rows, if the mapping does not set it.
func (m *Mapping) Complete(t *tables.Table, sample []tables.Row) {
	if m.Name != "" {
		m.LimitTo(t.Columns)
	}
	if m.Dates == "" && m.Check(t.Columns) == nil {
		m.guessDates(t, sample)
	}
}

// guessDates finds out whether 03/04/2026 is in March or in April. If the sample allows both,
// [Convert] looks at the whole file.
func (m *Mapping) guessDates(t *tables.Table, sample []tables.Row) {
	r := newReader(m, t, time.UTC, new(reasons))
	if len(r.at) == 0 {
		return
	}
	failures := func(order DateOrder) (failed int) {
		for i := range sample {
			if _, ok := parseTime(r.joined(&sample[i], r.at, ' ', bytes.TrimSpace), order); !ok {
				failed++
			}
		}
		return failed
	}
	dayFailed, monthFailed := failures(DayFirst), failures(MonthFirst)
	if dayFailed < monthFailed {
		m.Dates = DayFirst
	} else if monthFailed < dayFailed {
		m.Dates = MonthFirst
	}
}

// ParseTime reads a date, perhaps with a time of day, as [Convert] does without a format. A time
// without a zone is in UTC. clock reports whether the text has a time of day.
func ParseTime(text string, order DateOrder) (t time.Time, clock, ok bool) {
	m, ok := parseTime([]byte(text), order)
	if !ok {
		return t, false, false
	}
	return m.in(time.UTC), m.hasTime, true
}

// Value returns a field as [Convert] reads it, and reports whether it stands for a missing ID.
func Value(field []byte) (text string, missing bool) {
	field = trim(field)
	return string(field), isMissing(field)
}
