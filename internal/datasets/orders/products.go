package orders

import (
	"strings"

	"footfall/internal/datasets/orders/lexicon"
	"footfall/internal/datasets/tables"
)

// Recognize reports whether the names of a file's columns say that it has orders rather than
// products: it names an order or a customer, or a time and an amount paid.
func Recognize(f *tables.File) bool {
	score := func(meanings ...string) (best lexicon.Score) {
		for _, column := range f.Columns {
			for _, meaning := range meanings {
				best = max(best, lexicon.Parse(column).Match(meaning))
			}
		}
		return best
	}
	customer := score("customer id", "customer", "email")
	return score("order").Exact() || customer.Exact() || score("order time", "time") > 0 && (customer > 0 || score("amount", "paid").Exact())
}

// ProductID returns the ID that a line item gets for a field, so that a catalogue has the same IDs.
// rounded means that a spreadsheet has destroyed it.
func ProductID(field []byte) (id string, rounded bool) {
	field = parseID(field)
	return strings.Clone(text(field)), isRounded(field)
}
