package listing

import (
	"strconv"
	"strings"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/recommend"
)

// The columns that only a list of likely buyers has.
const (
	ScoreColumn  = "score"
	ReasonColumn = "reason"
)

// Column is a column of a list.
type Column struct {
	// Name is the column's heading.
	Name string
	// Value is a result of [expression.Column], or nil if Name is [ScoreColumn] or [ReasonColumn].
	Value *expression.Expression
}

// Type returns the type of the column's cells.
func (c Column) Type() expression.ColumnType {
	switch {
	case c.Value != nil:
		return c.Value.ColumnType()
	case c.Name == ScoreColumn:
		return expression.NumberColumn
	default:
		return expression.TextColumn
	}
}

// appendCells appends a customer's value of each column.
func appendCells(cells []string, columns []Column, f *expression.Facts, prospect recommend.Prospect) []string {
	for _, c := range columns {
		switch {
		case c.Value != nil:
			cells = append(cells, c.Value.Cell(f))
		case c.Name == ScoreColumn:
			cells = append(cells, strconv.FormatFloat(prospect.Score, 'g', 6, 64))
		default:
			cells = append(cells, prospect.Reason())
		}
	}
	return cells
}

// collate returns a key that sorts texts regardless of case, and numbers in them by value: c2
// before C10. No key is a prefix of another, so inverting its bytes reverses the order.
func collate(text string, ascending bool) string {
	key := make([]byte, 0, len(text)+8)
	for text = strings.ToLower(text); text != ""; {
		rest := strings.TrimLeft(text, "0123456789")
		if len(rest) == len(text) {
			key, text = append(key, max(text[0], 1)), text[1:]
			continue
		}
		digits := strings.TrimLeft(text[:len(text)-len(rest)], "0")
		key, text = append(append(key, '0', byte(min(len(digits)+1, 255))), digits...), rest
	}
	key = append(key, 0)
	if !ascending {
		for i := range key {
			key[i] = ^key[i]
		}
	}
	return string(key)
}

// hasWords reports whether each of some lower-case words is in an ID or attribute of a customer.
func hasWords(words []string, id string, rec behavior.Record) bool {
	texts := append([]string{id, rec.KnownAs()}, rec.Aliases()...)
	for _, a := range rec.Attributes() {
		texts = append(texts, a.Value)
	}
	all := strings.ToLower(strings.Join(texts, "\n"))
	for _, word := range words {
		if !strings.Contains(all, word) {
			return false
		}
	}
	return true
}
