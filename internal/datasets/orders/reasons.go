package orders

import (
	"cmp"
	"fmt"
	"slices"
)

// reason identifies why a row is not imported: an index into [reasons], 0 for none.
type reason uint8

// Skip counts the rows that were left out for one reason.
type Skip struct {
	Reason string `json:"reason"`
	Rows   int64  `json:"rows"`
	// Invalid is set if the rows cannot be read. Otherwise the mapping excludes them.
	Invalid bool `json:"invalid"`
	// File and Line locate the first such row.
	File string `json:"file"`
	Line int64  `json:"line"`
}

// skippedRow is the position of a row that is not imported.
type skippedRow struct {
	row    int64
	file   uint32
	reason reason
}

func (s skippedRow) compare(other skippedRow) int {
	return cmp.Or(cmp.Compare(s.file, other.file), cmp.Compare(s.row, other.row))
}

// maxSkipped bounds the recorded rows, and so the size of their file; all are counted.
const maxSkipped = 1_000_000

// reasons counts why rows are not imported. There are at most 255 reasons, because none has a value
// of a row in it; the last one stands for all others.
type reasons struct {
	list []count
	rows []skippedRow
}

type count struct {
	text    string
	invalid bool
	// damaged is set if the rows have no columns, only a text.
	damaged bool
	rows    int64
	first   skippedRow
}

func (r *reasons) add(text string, invalid bool) reason {
	if len(r.list) == 0 {
		r.list = append(r.list, count{})
	}
	if i := slices.IndexFunc(r.list, func(c count) bool { return c.text == text }); i >= 0 {
		return reason(i)
	}
	if len(r.list) == 255 {
		text, invalid = "another error", true
	} else if len(r.list) > 255 {
		return 255
	}
	r.list = append(r.list, count{text: text, invalid: invalid})
	return reason(len(r.list) - 1)
}

// invalid returns a reason for invalid rows.
func (r *reasons) invalid(format string, args ...any) reason {
	return r.add(fmt.Sprintf(format, args...), true)
}

// excluded returns a reason for rows that the mapping excludes.
func (r *reasons) excluded(format string, args ...any) reason {
	return r.add(fmt.Sprintf(format, args...), false)
}

// skip counts a row.
func (r *reasons) skip(file int, row int64, why reason) {
	c, at := &r.list[why], skippedRow{row: row, file: uint32(file), reason: why}
	if c.rows == 0 || at.compare(c.first) < 0 {
		c.first = at
	}
	c.rows++
	if len(r.rows) < maxSkipped {
		r.rows = append(r.rows, at)
	}
}
