package input

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/lexicon"
	"footfall/internal/datasets/tables"
)

// link is a possible join: a column of one table has the keys of another.
type link struct {
	from   *table
	column string
	key    string
	names  agreement
	unique float64
	tried  int
	found  map[string]bool
}

// agreement says how well the names of two columns suggest a join.
type agreement int

const (
	unrelated agreement = iota
	// sameMeaning is Lineitem sku and Product ID, or product_id and the id of a table of products.
	sameMeaning
	sameName
)

// probes is the number of a column's values that are looked up.
const probes = 200

// findLink returns the best way to join a table to one of those that are read, or nil. It takes
// values from their samples, and looks for them in the whole table.
func findLink(ctx context.Context, read []*table, to *table) (*link, error) {
	var links []*link
	wanted := make([]map[string][]*link, len(to.Columns))
	for k, key := range to.Columns {
		unique := to.uniqueness(key)
		if unique < .5 {
			continue
		}
		for _, from := range read {
			for _, column := range from.Columns {
				l := &link{from: from, column: column, key: key, names: agree(from, column, to, key), unique: unique, found: map[string]bool{}}
				// Small numbers, dates and amounts are equal by chance.
				unknown := subject(to, key) == orders.OrdersKind && !from.has("order") && lexicon.Parse(column).Unknown()
				if l.names == unrelated && !unknown && (unique < 1 || to.share(key, isDistinctive) < .9 || from.share(column, isDistinctive) < .9) {
					continue
				}
				if wanted[k] == nil {
					wanted[k] = map[string][]*link{}
				}
				values := from.values(column)
				for i := 0; i < len(values); i += len(values)/probes + 1 {
					if v := string(values[i]); !slices.Contains(wanted[k][v], l) {
						wanted[k][v] = append(wanted[k][v], l)
						l.tried++
					}
				}
				links = append(links, l)
			}
		}
	}
	if len(links) == 0 {
		return nil, nil
	}
	err := to.Rows(ctx, func(row *tables.Row) error {
		for k, values := range wanted {
			if values == nil {
				continue
			}
			key := tables.NormalizeKey(row.Fields[k])
			for _, l := range values[string(key)] {
				l.found[string(key)] = true
			}
		}
		return nil
	})
	links = slices.DeleteFunc(links, func(l *link) bool {
		return l.share() <= [...]float64{unrelated: .8, sameMeaning: .3, sameName: 0}[l.names]
	})
	if err != nil || len(links) == 0 {
		return nil, err
	}
	return slices.MaxFunc(links, func(a, b *link) int { return cmp.Compare(a.score(to), b.score(to)) }), nil
}

// share is the share of the values that were found.
func (l *link) share() float64 { return float64(len(l.found)) / float64(max(l.tried, 1)) }

func (l *link) score(to *table) float64 {
	score := l.share() + l.unique + float64(l.names)/2
	if isBareID(l.key) || mentions(l.key, "id", "number", "sku") {
		score += .2 // rather than a name or an address
	}
	if subject(l.from, l.column) == to.kind && to.kind != "" {
		score += .2
	}
	return score
}

var distinctiveValue = regexp.MustCompile(`^(\S+@\S+|\d{5,}|[\w-]*(\d[\w-]*[A-Za-z]|[A-Za-z][\w-]*\d)[\w-]*)$`)

// isDistinctive reports whether a value is unlikely to be in two tables by chance.
func isDistinctive(v []byte) bool { return distinctiveValue.Match(v) }

// subject returns the kind of thing that a column identifies, or "".
func subject(t *table, column string) orders.Kind {
	fits := func(meanings ...string) bool {
		return slices.ContainsFunc(meanings, func(meaning string) bool { return fit(column, meaning) > 0 })
	}
	switch {
	case isCount(column):
	case isBareID(column):
		if t.kind == orders.OrdersKind && (t.hasLines() || t.has("order") && !t.isAbout("order") || t.isSecondary()) {
			return "" // of a line or a payment
		}
		return t.kind
	case fits("order"):
		return orders.OrdersKind
	case fits("customer id", "customer", "email"):
		return orders.CustomersKind
	case fits("product"):
		return orders.ProductsKind
	}
	return ""
}

// agree compares the name of a column with the name of another table's key. A key must identify what
// its table lists: the customer_id of a table of orders is none, even if no customer comes twice.
func agree(from *table, column string, to *table, key string) agreement {
	name, keyName := strings.ReplaceAll(lexicon.Normalize(column), " ", ""), strings.ReplaceAll(lexicon.Normalize(key), " ", "")
	keySubject := subject(to, key)
	switch {
	case keySubject != "" && to.kind != "" && keySubject != to.kind:
	case name == keyName && !isBareID(key):
		if keySubject != "" || mentions(key, "id", "number", "reference") || to.kind == "" && key == to.Columns[0] {
			return sameName
		}
	case isBareID(key) && isStem(to.name, column):
		return sameName
	case keySubject != "" && keySubject == subject(from, column):
		return sameMeaning
	case to.kind == "" && key == cmp.Or(to.ownID(), to.Columns[0]):
		for _, concept := range []string{"category", "department", "brand"} {
			if to.isAbout(concept) && mentions(column, concept) {
				return sameMeaning
			}
		}
	}
	return unrelated
}

// isStem reports whether a column such as category_id is named after a table such as categories.
func isStem(tableName, column string) bool {
	words := strings.Fields(lexicon.Normalize(tableName))
	return len(words) > 0 && slices.ContainsFunc(strings.Fields(lexicon.Normalize(column)), func(word string) bool {
		last := words[len(words)-1]
		return len(word) > 3 && len(last) <= len(word)+3 && strings.HasPrefix(last, word[:len(word)-1])
	})
}

// isSecondary reports whether the table's name says that it has further facts about orders.
func (t *table) isSecondary() bool {
	return t.isRefunds() || t.isPayments() || t.isAbout("shipping", "measure", "remark", "discount", "tax", "fee", "status")
}
