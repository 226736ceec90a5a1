package orders

import (
	"strings"

	"footfall/internal/datasets/tables"
)

// Recognize reports whether the names of a file's columns say that it has orders rather than
// products: it names an order or a customer, or a time and an amount paid.
func Recognize(f *tables.File) bool {
	p := proposal{table: &tables.Table{Files: []tables.File{*f}}}
	score := func(role string) (best int) {
		for _, column := range f.Columns {
			best = max(best, p.nameScore(role, column))
		}
		return best
	}
	exact := func(role string) bool { return score(role) > partialScore }
	return exact("order") || exact("customer") || score("time") > 0 && (score("customer") > 0 || exact("amount") || exact("total"))
}

// ProductID returns the ID that a line item gets for a field, so that a catalogue has the same IDs.
// rounded means that a spreadsheet has destroyed it.
func ProductID(field []byte) (id string, rounded bool) {
	field = parseID(field)
	return strings.Clone(text(field)), isRounded(field)
}
